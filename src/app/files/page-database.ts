/**
 * The IndexedDB database in which a page keeps file contents. It is separate from the store's database, because tabs
 * load that one into memory. All tabs use it directly, and transactions keep them consistent.
 *
 *     uploads   files that this browser has stored and no member has yet (outbox.ts)
 *     cached    files that members have, and that may be dropped here (cache.ts)
 *     blocks    the contents of both, under [name, index]
 *
 * A fourth, empty table has a random name. It distinguishes the database from one that replaces it after `destroy`.
 *
 * Invariant: blocks exist only while `uploads` or `cached` has an entry with their name.
 *
 * Tabs of other releases open the same database. So its name and version, the tables, `nameOf` and `HASH_LIST` are a
 * stored format. blocks.ts explains blocks.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { removeUnlessStoreExists } from '../../platform/storage/indexeddb/side-database.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';

const TABLES = ['uploads', 'cached', 'blocks'] as const;

/** The index under which the hash list is kept among a file's blocks. */
export const HASH_LIST = -1;

export type Tables = Readonly<Record<(typeof TABLES)[number], IDBObjectStore>>;

export const databaseNameOf = (store: string): string => `hearsay files: ${store}`;

/** The name of a file's entry and blocks. */
export const nameOf = (key: string, file: string): string => file + key;

export const blocksNamed = (name: string): IDBKeyRange => IDBKeyRange.bound([name, HASH_LIST], [name, Infinity]);

export const resultOf = <T>(request: IDBRequest): Promise<T> =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result as T);
    request.onerror = () => reject(request.error);
  });

export class PageDatabase {
  readonly #store: string;
  #opened: Promise<IDBDatabase> | undefined;
  #isClosed = false;
  /** The names of the tables, once the database has been opened. */
  #tables: string | undefined;

  constructor(store: string) {
    this.#store = store;
    // The connection of a frozen tab would block `destroy` in another.
    globalThis.addEventListener?.('freeze', this.#disconnect, true);
  }

  /**
   * Runs `work` in one transaction, and resolves when that has committed. `work` may await only `resultOf`, and may run
   * twice. `durable` also waits for the disk. Throws `StorageFull`, `StorageFailed`, `StorageCleared` or
   * `StorageClosed`.
   */
  async run<T>(mode: 'read' | 'write' | 'durable', work: (tables: Tables) => T | Promise<T>): Promise<T> {
    for (let isRetry = false; ; isRetry = true) {
      if (this.#isClosed) throw storeClosed();
      try {
        return await transact(await (this.#opened ??= this.#open()), mode, work);
      } catch (error) {
        if (error instanceof HearsayError) throw error;
        if ((error as Error | null)?.name === 'QuotaExceededError')
          throw new HearsayError('StorageFull', 'The browser has no room for the file. Evict some files.', {}, error);
        if (isRetry) throw new HearsayError('StorageFailed', "The browser's file storage failed.", {}, error);
        // Browsers close connections without notice, as iOS does in the background.
        this.#disconnect();
      }
    }
  }

  async #open(): Promise<IDBDatabase> {
    const request = indexedDB.open(databaseNameOf(this.#store), 1);
    let isNew = false;
    request.onupgradeneeded = () => {
      // `destroy` has removed the database. Do not bring it back.
      if (this.#isClosed || this.#tables !== undefined) return request.transaction?.abort();
      isNew = true;
      for (const table of TABLES)
        request.result.createObjectStore(table, table === 'blocks' ? {} : { keyPath: 'name' });
      request.result.createObjectStore(crypto.getRandomValues(new Uint32Array(2)).join('-'));
    };
    const database = await resultOf<IDBDatabase>(request);
    const tables = Array.from(database.objectStoreNames).join();
    if ((this.#tables ??= tables) !== tables) {
      database.close();
      throw new HearsayError('StorageCleared', 'The files of the store were removed. Open it again.');
    }
    // Never block a tab that deletes or upgrades the database.
    database.onversionchange = () => this.#disconnect();
    if (isNew) await removeUnlessStoreExists(database, this.#store);
    return database;
  }

  readonly #disconnect = (): void => {
    this.#opened?.then((database) => database.close()).catch(() => {});
    this.#opened = undefined;
  };

  /** Transactions that have begun still commit. */
  close(): void {
    this.#isClosed = true;
    globalThis.removeEventListener?.('freeze', this.#disconnect, true);
    this.#disconnect();
  }
}

async function transact<T>(database: IDBDatabase, mode: string, work: (tables: Tables) => T | Promise<T>): Promise<T> {
  const durability = mode === 'durable' ? 'strict' : 'relaxed';
  const transaction = database.transaction([...TABLES], mode === 'read' ? 'readonly' : 'readwrite', { durability });
  const committed = new Promise<void>((resolve, reject) => {
    transaction.oncomplete = () => resolve();
    transaction.onabort = () => reject(transaction.error);
  });
  const tables = Object.fromEntries(TABLES.map((table) => [table, transaction.objectStore(table)])) as Tables;
  const worked = (async () => work(tables))().catch((error: unknown) => {
    if (transaction.error === null) transaction.abort();
    throw transaction.error ?? error;
  });
  return (await Promise.all([worked, committed]))[0];
}
