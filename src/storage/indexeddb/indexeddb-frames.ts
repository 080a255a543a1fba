/**
 * Frames of a log in IndexedDB: connections that may end at any time, transactions, and what goes wrong with them.
 *
 * A frame is a value under its number. A large one is in pieces, the last of which is there, and those before it between that number
 * and the one before: frame 7 in three is at 6⅓, 6⅔ and 7.
 *
 * Browsers freeze pages in the background. One that is frozen never ends its transactions, and the tabs that are not would wait for them. So
 * they are given up before, and done again when the page goes on.
 *
 * Browsers remove the data of a site, too, also under an open page, and the next to open the store finds a new one. Each has a *birth* of its
 * own, so that nobody takes one for the other.
 *
 * Always true: one opener at a time writes. Whoever opens the store takes it over, and each transaction looks whether it still
 * has it, so two tabs can never write one log.
 */
import { concat } from '../../../crdts/bytes.ts';
import { HearsayError } from '../../../crdts/error.ts';
import type { Durability } from '../contract.ts';
import { messageOf } from '../refusals.ts';
import type { Frame } from './rolling-log.ts';

export interface DatabaseOptions {
  /** Of the store; the database is called `hearsay: NAME`. */
  readonly name: string;
  /** `strict`, the default, asks the browser to wait for the disk. */
  readonly durability?: Durability | undefined;
  /** Of the store that is meant, where it was open before. Another one is not touched: `StorageCleared`. */
  readonly birth?: Birth | undefined;
  /** The store is gone, or another opener's: told when that is noticed while nobody reads or writes. */
  readonly lost?: ((error: HearsayError) => void) | undefined;
}

/** Random. null: of a store from before there were any. */
export type Birth = string | null;

/** Raised when an older version of this code could misread what this one writes. 2: groups of the dot index (crdts/dot-index.ts). */
const DATABASE_VERSION = 2;
const FRAMES = 'frames';
/** Who writes; and the birth, in the same table. */
const OWNER = 'owner';
const BIRTH = 'birth';

/** Chromium makes a file of each value of more than 64 KiB, which takes twice as long, and the page's own time. */
const PIECE_BYTES_MAX = 60_000;

/** Values that are read at once: 15 MB at most. */
const PIECES_A_READ = 256;

/** The database: connections that may end at any time, transactions, and what goes wrong with them. */
export class Database {
  readonly #options: DatabaseOptions;
  /** Of this opener; random, and known to nobody else. */
  readonly #owner = randomName();
  #isOwner = false;
  /** undefined: not known yet. */
  #birth: Birth | undefined;
  #connection: IDBDatabase | null = null;
  #hasConnected = false;
  #isClosed = false;
  readonly #transactions = new Set<IDBTransaction>();
  #freezeCount = 0;
  /** Resolves when the page goes on; undefined: it is not frozen. */
  #resumed: Promise<void> | undefined;
  #resume = (): void => {};

  constructor(options: DatabaseOptions) {
    this.#options = options;
    this.#birth = options.birth;
    this.#listen('addEventListener');
  }

  get birth(): Birth | undefined {
    return this.#birth;
  }

  /** From now on nobody else writes to it. */
  takeOver(): Promise<void> {
    return this.again(async () => {
      const transaction = this.#begin(await this.#connected(), [OWNER], 'readwrite');
      await this.#checkBirth(transaction);
      transaction.objectStore(OWNER).put(this.#owner, OWNER);
      await completed(transaction);
      this.#isOwner = true;
    });
  }

  /** Throws `StorageCleared` where this is another store than before. */
  async #checkBirth(transaction: IDBTransaction): Promise<void> {
    const birth = ((await answered(transaction.objectStore(OWNER).get(BIRTH))) as Birth | undefined) ?? null;
    if (this.#birth === undefined) this.#birth = birth;
    if (this.#birth !== birth) throw cleared(this.#options.name);
  }

  /** Calls `take` with each frame after number `last` that is there, the oldest first. All are of one moment. */
  async read(last: number, take: (number: number, bytes: Uint8Array) => void): Promise<void> {
    try {
      await this.#read(last, take);
    } catch (error) {
      this.#disconnect();
      throw error;
    }
  }

  async #read(last: number, take: (number: number, bytes: Uint8Array) => void): Promise<void> {
    const transaction = this.#begin(await this.#connected(), [FRAMES, OWNER], 'readonly');
    await this.#checkBirth(transaction);
    const store = transaction.objectStore(FRAMES);
    let frame: ArrayBuffer[] = [];
    for (let from = last; ; ) {
      const range = IDBKeyRange.lowerBound(from, true);
      const [keys, pieces] = await Promise.all([
        answered(store.getAllKeys(range, PIECES_A_READ)),
        answered(store.getAll(range, PIECES_A_READ) as IDBRequest<ArrayBuffer[]>),
      ]);
      for (const [i, piece] of pieces.entries()) {
        frame.push(piece);
        from = Number(keys[i]);
        if (!Number.isInteger(from)) continue;
        take(from, concat(frame.map((piece) => new Uint8Array(piece))));
        frame = [];
      }
      if (pieces.length < PIECES_A_READ) return;
    }
  }

  /** Durable when it resolves. */
  async append(frames: readonly Frame[]): Promise<void> {
    try {
      await this.again(() => this.#append(frames));
    } catch (error) {
      // Browsers close connections behind one's back: in the background, or when the storage's own process has ended.
      if (error instanceof HearsayError || isFull(error) || this.#isClosed) throw error;
      this.#disconnect();
      await this.again(() => this.#append(frames));
    }
  }

  async #append(frames: readonly Frame[]): Promise<void> {
    const { durability = 'strict' } = this.#options;
    const transaction = this.#begin(await this.#connected(), [FRAMES, OWNER], 'readwrite', { durability });
    const done = completed(transaction);
    const owner = transaction.objectStore(OWNER).get(OWNER) as IDBRequest<unknown>;
    let refusal: HearsayError | undefined;
    owner.onsuccess = () => {
      if (owner.result === this.#owner) return;
      refusal = owner.result === undefined ? cleared(this.#options.name) : takenOver(this.#options.name);
      transaction.abort();
    };
    const store = transaction.objectStore(FRAMES);
    for (const { number, bytes } of frames) {
      const count = Math.ceil(bytes.length / PIECE_BYTES_MAX);
      for (let i = 0; i < count; i++) {
        // The buffer alone: of a view, all that lies behind it would be copied.
        const { buffer } = bytes.slice(i * PIECE_BYTES_MAX, (i + 1) * PIECE_BYTES_MAX);
        store.put(buffer, number - 1 + (i + 1) / count);
      }
    }
    const from = frames.at(-1)?.from ?? 0;
    if (from > 1) store.delete(IDBKeyRange.upperBound(from - 1));
    try {
      await done;
    } catch (error) {
      throw refusal ?? error;
    }
  }

  // ---------------------------------------------------------------- a page that may be frozen

  /** Does `work`, and once more where the page was frozen meanwhile. */
  async again<Result>(work: () => Promise<Result>): Promise<Result> {
    for (;;) {
      const count = this.#freezeCount;
      try {
        return await work();
      } catch (error) {
        if (count === this.#freezeCount || this.#isClosed) throw error;
      }
    }
  }

  #listen(how: 'addEventListener' | 'removeEventListener'): void {
    globalThis[how]?.('freeze', this.#onFreeze, true);
    globalThis[how]?.('resume', this.#onResume, true);
  }

  readonly #onFreeze = (): void => {
    this.#freezeCount++;
    this.#resumed ??= new Promise((resolve) => (this.#resume = resolve));
    for (const transaction of this.#transactions) {
      try {
        transaction.abort();
      } catch {
        // It is over, and that was not told yet.
      }
    }
  };

  readonly #onResume = (): void => {
    this.#resumed = undefined;
    this.#resume();
  };

  #begin(
    connection: IDBDatabase,
    stores: string[],
    mode: IDBTransactionMode,
    options?: IDBTransactionOptions,
  ): IDBTransaction {
    const transaction = connection.transaction(stores, mode, options);
    this.#transactions.add(transaction);
    const forget = (): void => void this.#transactions.delete(transaction);
    transaction.addEventListener('complete', forget);
    transaction.addEventListener('abort', forget);
    return transaction;
  }

  // ---------------------------------------------------------------- connections

  async #connected(): Promise<IDBDatabase> {
    // Between its last event and standing still a page does what was promised.
    while (this.#resumed !== undefined) await this.#resumed;
    return this.#connection ?? this.#connect();
  }

  async #connect(): Promise<IDBDatabase> {
    const request = indexedDB.open(`hearsay: ${this.#options.name}`, DATABASE_VERSION);
    request.onupgradeneeded = ({ oldVersion }) => {
      if (oldVersion > 0) return;
      request.result.createObjectStore(FRAMES);
      request.result.createObjectStore(OWNER).put(randomName(), BIRTH);
    };
    const connection = await answered(request);
    this.#hasConnected = true;
    const forget = (): void => {
      if (this.#connection === connection) this.#connection = null;
    };
    connection.onclose = () => {
      forget();
      void this.#look();
    };
    // Somebody deletes the database, or a later version of this code wants to change it: it must not wait for us.
    connection.onversionchange = ({ newVersion }) => {
      connection.close();
      forget();
      if (newVersion === null) void this.#look();
    };
    this.#connection = connection;
    if (this.#isClosed) this.close();
    return connection;
  }

  /** The connection was ended from outside: perhaps with all that there was. */
  async #look(): Promise<void> {
    if (this.#isClosed) return;
    try {
      await (this.#isOwner ? this.append([]) : this.read(Number.MAX_SAFE_INTEGER, () => {}));
    } catch (error) {
      // Of anything else the next who reads or writes hears.
      if (error instanceof HearsayError && !this.#isClosed) this.#options.lost?.(error);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#listen('removeEventListener');
    this.#onResume();
    this.#disconnect();
  }

  #disconnect(): void {
    this.#connection?.close();
    this.#connection = null;
  }

  failureOf(error: unknown): HearsayError {
    if (error instanceof HearsayError && error.code !== 'Malformed') return error;
    const { name } = this.#options;
    if (isFull(error)) {
      const text = `There is no room for more in the store ${name}: the browser's limit is reached. What was committed before is kept.`;
      return new HearsayError('StorageFull', text, { name }, error);
    }
    if (isNamed(error, 'VersionError')) {
      const text = `The store ${name} in this browser was opened by a newer version of this app: reload the page.`;
      return new HearsayError('FormatTooNew', text, { name }, error);
    }
    // Browsers disagree on the error: SecurityError, InvalidStateError, UnknownError, or no `indexedDB` at all.
    if (!this.#hasConnected) return denied(name, 'IndexedDB', error);
    const text = `The store ${name} in this browser failed (${messageOf(error)}). What was committed before is kept, the rest was dropped.`;
    return new HearsayError('StorageFailed', text, { name }, error);
  }
}

const randomName = (): string => crypto.getRandomValues(new Uint32Array(4)).join('-');

const isNamed = (error: unknown, name: string): boolean => (error as { name?: unknown } | null)?.name === name;
const isFull = (error: unknown): boolean => isNamed(error, 'QuotaExceededError');

/** `feature`: what the browser refuses to this page, or does not have. */
export function denied(name: string, feature: string, cause: unknown): HearsayError {
  const text = `Cannot open the store ${name}: ${feature} is not available to this page (${messageOf(cause)}). Allow cookies and site data for this site, add allow-same-origin to a sandboxed frame, or open the store with storage: 'memory'.`;
  return new HearsayError('StorageFailed', text, { name, denied: feature }, cause);
}

function cleared(name: string): HearsayError {
  const text = `The browser has removed the data of the store ${name}: its user has cleared it, or room was short. Open it again to begin anew.`;
  return new HearsayError('StorageCleared', text, { name });
}

export const isCleared = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && error.code === 'StorageCleared';

function takenOver(name: string): HearsayError {
  const text = `The store ${name} was opened elsewhere in this browser, and is written there from now on.`;
  return new HearsayError('StorageLocked', text, { name });
}

function answered<Result>(request: IDBRequest<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error as DOMException);
  });
}

function completed(transaction: IDBTransaction): Promise<void> {
  return new Promise((resolve, reject) => {
    transaction.oncomplete = () => resolve();
    transaction.onabort = () => reject(transaction.error ?? new Error('the transaction was given up'));
  });
}
