/**
 * Stores the frames (commits) of a log (rolling-log.ts) in IndexedDB. This file handles transactions and their errors,
 * and database connections, which may close at any time.
 *
 * A frame's IndexedDB key is its number. A large frame is split into pieces with fractional keys, and its last piece
 * has the frame's number. For example, frame 7 in three pieces is at 6⅓, 6⅔ and 7. The segments of a large store
 * (segment.ts) are kept in the same way, beside the owner.
 *
 * Browsers freeze background pages. A frozen page never finishes its transactions, which would block the other tabs. So
 * transactions are aborted before a freeze and retried when the page resumes.
 *
 * Browsers may also delete a site's data while a page is open, and the next open then creates a new store. Each store
 * has a random id, so that a new store is never mistaken for the old one.
 *
 * Invariant: a store has one writer at a time. Opening a store takes ownership of it, and every write transaction
 * checks the ownership, so two tabs never write the same log. Over the quota even the owner cannot be written. The first
 * successful append then takes ownership, provided that nothing was written since the store was read.
 *
 * The database's name, and the values of `FRAMES`, `OWNER` and `STORE_ID_KEY`, are stored in users' browsers.
 * side-database.ts and src/browser/storage/erase.ts build the same name.
 */
import { concat } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Durability } from '../contract.ts';
import { messageOf } from '../refusals.ts';
import type { Frame } from './rolling-log.ts';
import { Segment } from './segment.ts';

export interface DatabaseOptions {
  /** The name of the store. The database is named `hearsay: NAME`. */
  readonly name: string;
  /** `strict`, the default, asks the browser to wait for the disk. */
  readonly durability?: Durability | undefined;
  /**
   * The id of the expected store, if it was open before. Finding a different store throws `StorageCleared` and leaves
   * it unchanged.
   */
  readonly storeId?: StoreId | undefined;
  /** If true, a missing store throws `StorageCleared`, and is not created. */
  readonly mustExist?: boolean | undefined;
  /** The store that this one is erased with. If that is gone, a missing store throws `StorageCleared` too. */
  readonly parent?: ParentStore | undefined;
  /** Called if the store is found to be deleted or taken over outside of a read or write. */
  readonly lost?: ((error: HearsayError) => void) | undefined;
  /** Called before each retry of opening or reading a store that was open before. It ends the retries by throwing. */
  readonly retrying?: ((error: HearsayError) => void) | undefined;
}

export type ParentStore = Pick<DatabaseOptions, 'name' | 'storeId'>;

/** The random id of a store. Null if the store was created by a version without ids. */
export type StoreId = string | null;

/**
 * Version 2 has grouped dot-index entries (crdts/engine/dot-index.ts). For a new format, add a version of the frames instead
 * (rolling-log.ts). An upgrade of the database waits for every hung tab, cannot be cancelled, and blocks all writes.
 */
const VERSION = 2;
const FRAMES = 'frames';
/** The key of the current writer, and the name of the object store that holds it and the store id. */
const OWNER = 'owner';
/** Another object store would need an upgrade. The segments have the numeric keys of this one. */
const SEGMENTS = OWNER;
const STORE_ID_KEY = 'birth';
/** A key that no frame has. */
const NO_FRAME = -1;

/** Chromium stores each value over 64 KiB in a separate file, which takes twice as long and uses the page's thread. */
const PIECE_BYTES_MAX = 60_000;

/** Values per read, at most 15 MB. */
const PIECES_A_READ = 256;
/** Frames are replayed in the task that reads them. So a read takes fewer values unless the last ones were small. */
const LARGE_PIECES_A_READ = 32;

type Take = (number: number, bytes: Uint8Array) => void;
type TakeSegments = (segments: readonly Segment[]) => void;

/** The pause between retries doubles between these. The maximum is how late a page notices that its storage is back. */
const RETRY_MS = { min: 50, max: 2_000 } as const;

/** The IndexedDB database of one store. It reconnects when necessary. */
export class Database {
  readonly #options: DatabaseOptions;
  /** A random, private id for this instance. */
  readonly #owner = randomName();
  #isOwner = false;
  /** True if the store has been read before. Otherwise an error may mean that the browser denies storage to this page. */
  #hasWorked: boolean;
  #hasGivenUp = false;
  #endPause = (): void => {};
  /** Undefined until it is known. */
  #storeId: StoreId | undefined;
  #connection: IDBDatabase | null = null;
  #hasConnected = false;
  /** The highest number among the segments that were read. */
  #lastSegment = 0;
  /** This instance has deleted the frames before this one. */
  #firstFrame = 1;
  #isClosed = false;
  readonly #transactions = new Set<IDBTransaction>();
  #freezeCount = 0;
  /** Resolves when the page resumes. Undefined if the page is not frozen. */
  #resumed: Promise<void> | undefined;
  #resume = (): void => {};

  constructor(options: DatabaseOptions) {
    this.#options = options;
    this.#storeId = options.storeId;
    this.#hasWorked = options.storeId !== undefined;
    this.#listen('addEventListener');
  }

  get storeId(): StoreId | undefined {
    return this.#storeId;
  }

  /** Makes this instance the only writer. Over the quota, it leaves that to `append`. */
  takeOver(): Promise<void> {
    const take = async (): Promise<void> => {
      const transaction = this.#begin(await this.#connected(), [OWNER], 'readwrite');
      await this.#checkStoreId(transaction);
      try {
        transaction.objectStore(OWNER).put(this.#owner, OWNER);
        await completed(transaction);
        this.#isOwner = true;
      } catch (error) {
        if (!isFull(error)) throw error;
      }
    };
    return this.retried(() => this.again(take));
  }

  /** Repeats `work` while it fails for a reason that may pass. Throws `StorageLocked` instead after `giveUp` or `close`. */
  async retried(work: () => Promise<void>, retrying = this.#options.retrying): Promise<void> {
    for (let pauseMs: number = RETRY_MS.min; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS.max)) {
      try {
        return await work();
      } catch (error) {
        this.#disconnect();
        if (!this.#hasWorked || !mayPass(error)) throw error;
        if (!this.#hasGivenUp) retrying?.(stalled(this.#options.name, error));
      }
      if (!this.#hasGivenUp) await this.#pause(pauseMs);
      if (this.#hasGivenUp) throw takenOver(this.#options.name);
    }
  }

  #pause(pauseMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, pauseMs);
      this.#endPause = () => resolve(clearTimeout(timer));
    });
  }

  /** See `Stall.giveUp`. */
  readonly giveUp = (): void => {
    this.#hasGivenUp = true;
    this.#endPause();
  };

  /** Throws `StorageCleared` if the store has been replaced by a new one. */
  async #checkStoreId(transaction: IDBTransaction): Promise<void> {
    const storeId = ((await answered(transaction.objectStore(OWNER).get(STORE_ID_KEY))) as StoreId | undefined) ?? null;
    if (this.#storeId === undefined) this.#storeId = storeId;
    if (this.#storeId !== storeId) throw cleared(this.#options.name);
  }

  /**
   * Calls `take` with each frame after number `last`, oldest first. A retry continues after the last one taken.
   * `takeSegments` gets all segments, from the same transaction as the first frame. So a retry may call it again.
   */
  async read(last: number, take: Take, takeSegments?: TakeSegments): Promise<void> {
    let taken = last;
    await this.retried(() =>
      this.#read(taken, (number, bytes) => take((taken = number), bytes), taken === last ? takeSegments : undefined),
    );
    this.#hasWorked = true;
  }

  async #read(last: number, take: Take, takeSegments?: TakeSegments): Promise<void> {
    const transaction = this.#begin(await this.#connected(), [FRAMES, OWNER], 'readonly');
    await this.#checkStoreId(transaction);
    if (takeSegments) {
      const segments: Segment[] = [];
      await readPieces(transaction.objectStore(SEGMENTS), 0, PIECES_A_READ, (number, bytes) =>
        segments.push(new Segment(number, bytes)),
      );
      this.#lastSegment = segments.at(-1)?.number ?? 0;
      takeSegments(segments);
    }
    await readPieces(transaction.objectStore(FRAMES), last, LARGE_PIECES_A_READ, take);
  }

  /** Returns the unused quota. It is infinite if the browser does not say. */
  async freeBytes(): Promise<number> {
    const estimate = await globalThis.navigator?.storage?.estimate?.().catch(() => undefined);
    return (estimate?.quota ?? Infinity) - (estimate?.usage ?? 0);
  }

  /** Atomic, and safe to repeat. `lastFrame` is the number of the last durable frame. */
  replaceSegments(removed: readonly Segment[], added: readonly Segment[], lastFrame: number): Promise<void> {
    return this.#write(lastFrame + 1, (transaction) => {
      const store = transaction.objectStore(SEGMENTS);
      for (const { number } of removed) store.delete(IDBKeyRange.bound(number - 1, number, true));
      for (const { number, bytes } of added) putPieces(store, number, bytes);
    });
  }

  /** Resolves once the frames are durable. */
  async append(frames: readonly Frame[]): Promise<void> {
    const from = frames.at(-1)?.from ?? 0;
    await this.#write(frames[0]?.number ?? 0, (transaction) => {
      const store = transaction.objectStore(FRAMES);
      for (const { number, bytes } of frames) putPieces(store, number, bytes);
      // Deleting a range takes time even if it is empty.
      if (from > this.#firstFrame) store.delete(IDBKeyRange.upperBound(from - 1));
    });
    this.#firstFrame = Math.max(this.#firstFrame, from);
  }

  /** Makes a change as the owner. `next` is the number of the first frame that is not stored yet. */
  async #write(next: number, change: (transaction: IDBTransaction) => void): Promise<void> {
    try {
      await this.again(() => this.#writeOnce(next, change));
    } catch (error) {
      if (isFull(error)) await this.#refreshUsage().catch(() => {});
      // Browsers close connections without warning, in background pages or when their storage process exits.
      if (error instanceof HearsayError || isFull(error) || this.#isClosed) throw error;
      this.#disconnect();
      await this.again(() => this.#writeOnce(next, change));
    }
  }

  /**
   * Chromium frees the room of a deleted database in the background, and measures the site again only after a commit. Over
   * the quota every write fails, so the site could stay full for good. A transaction that only deletes commits even then.
   */
  async #refreshUsage(): Promise<void> {
    const transaction = this.#begin(await this.#connected(), [FRAMES], 'readwrite');
    transaction.objectStore(FRAMES).delete(NO_FRAME);
    await completed(transaction);
  }

  async #writeOnce(next: number, change: (transaction: IDBTransaction) => void): Promise<void> {
    const { durability = 'strict' } = this.#options;
    const transaction = this.#begin(await this.#connected(), [FRAMES, OWNER], 'readwrite', { durability });
    const done = completed(transaction);
    const checked = this.#checkOwner(transaction, next);
    const put = async (): Promise<void> => {
      // The check of a new owner must see the store without this change.
      if (!this.#isOwner) await checked;
      change(transaction);
    };
    try {
      await Promise.all([checked, put(), done]);
      this.#isOwner = true;
    } catch (error) {
      abort(transaction);
      throw transaction.error ?? error;
    }
  }

  /** Throws unless this instance may append the frame `next`. */
  async #checkOwner(transaction: IDBTransaction, next: number): Promise<void> {
    const { name } = this.#options;
    const owners = transaction.objectStore(OWNER);
    const owner: unknown = await answered(owners.get(OWNER), (found) => {
      // Not after the `await`: with a dialog open, Firefox delivers events but runs no promise callbacks.
      if (this.#isOwner && found !== this.#owner) abort(transaction);
    });
    if (owner === this.#owner) return;
    if (this.#isOwner) throw owner === undefined ? cleared(name) : takenOver(name);
    await this.#checkStoreId(transaction);
    const hasFrom = async (store: string, number: number): Promise<boolean> =>
      (await answered(transaction.objectStore(store).count(IDBKeyRange.bound(number, Infinity)))) > 0;
    if ((await hasFrom(FRAMES, next)) || (await hasFrom(SEGMENTS, this.#lastSegment + 1))) throw takenOver(name);
    owners.put(this.#owner, OWNER);
  }

  // ---------------------------------------------------------------- frozen pages

  /** Runs `work`, and retries if it fails after the page was frozen. */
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
    for (const transaction of this.#transactions) abort(transaction);
    // The connection would block a tab that deletes the database.
    this.#disconnect();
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
    // Promise callbacks still run between the freeze event and the actual freeze.
    while (this.#resumed !== undefined) await this.#resumed;
    return this.#connection ?? this.#connect();
  }

  async #connect(): Promise<IDBDatabase> {
    const request = indexedDB.open(`hearsay: ${this.#options.name}`, VERSION);
    let isGone = false;
    let isNew = false;
    request.onupgradeneeded = ({ oldVersion }) => {
      if (oldVersion > 0) return;
      // The store was deleted. Do not leave an empty one in its place.
      if ((isGone = this.#options.mustExist ?? this.#storeId !== undefined)) return request.transaction?.abort();
      isNew = true;
      request.result.createObjectStore(FRAMES);
      request.result.createObjectStore(OWNER).put(randomName(), STORE_ID_KEY);
    };
    const connection = await answered(request).catch((error: unknown) => {
      throw isGone ? cleared(this.#options.name) : error;
    });
    this.#hasConnected = true;
    const forget = (): void => {
      if (this.#connection === connection) this.#connection = null;
    };
    connection.onclose = () => {
      forget();
      void this.#checkExists();
    };
    // The database is being deleted or upgraded, and this connection must not block that.
    connection.onversionchange = ({ newVersion }) => {
      connection.close();
      forget();
      if (newVersion === null) void this.#checkExists();
    };
    // A commit and a pass may have connected at the same time.
    this.#disconnect();
    this.#connection = connection;
    // A check before the creation could be outdated by now. After it, `destroy` finds this store if its parent still exists.
    if (isNew && this.#options.parent && (await this.#isGone(this.#options.parent))) {
      this.close();
      await answered(indexedDB.deleteDatabase(`hearsay: ${this.#options.name}`));
      throw cleared(this.#options.name);
    }
    if (this.#isClosed) this.close();
    return connection;
  }

  async #isGone(store: ParentStore): Promise<boolean> {
    const parent = new Database({ ...store, mustExist: true });
    return parent
      .#read(Number.MAX_SAFE_INTEGER, () => {})
      .then(() => false, isCleared)
      .finally(() => parent.close());
  }

  /** Checks whether the data still exists after the connection was closed externally. */
  async #checkExists(): Promise<void> {
    if (this.#isClosed) return;
    try {
      await (this.#isOwner ? this.append([]) : this.read(Number.MAX_SAFE_INTEGER, () => {}));
    } catch (error) {
      // The next read or write reports any other error.
      if (error instanceof HearsayError && !this.#isClosed) this.#options.lost?.(error);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.giveUp();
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
      const text = `The store ${name} has reached the browser's storage quota. Earlier commits are kept.`;
      return new HearsayError('StorageFull', text, { name }, error);
    }
    if (isNamed(error, 'VersionError')) {
      const text = `A newer version of this app has opened the store ${name}. Reload the page.`;
      return new HearsayError('FormatTooNew', text, { name }, error);
    }
    // Browsers disagree on the error: SecurityError, InvalidStateError, UnknownError, or no `indexedDB` at all.
    if (!this.#hasConnected) return denied(name, 'IndexedDB', error);
    const text = `The browser store ${name} failed (${messageOf(error)}). Earlier commits are kept.`;
    return new HearsayError('StorageFailed', text, { name }, error);
  }
}

function putPieces(store: IDBObjectStore, number: number, bytes: Uint8Array): void {
  const count = Math.ceil(bytes.length / PIECE_BYTES_MAX);
  for (let i = 0; i < count; i++) {
    // Store an exact copy. Storing a view would copy its whole underlying buffer.
    const { buffer } = bytes.slice(i * PIECE_BYTES_MAX, (i + 1) * PIECE_BYTES_MAX);
    store.put(buffer, number - 1 + (i + 1) / count);
  }
}

/** Reads what `putPieces` stored after number `last`. Large pieces are read `largeCount` at a time. */
async function readPieces(store: IDBObjectStore, last: number, largeCount: number, take: Take): Promise<void> {
  let parts: Uint8Array[] = [];
  for (let from = last, count = largeCount; ; ) {
    const range = IDBKeyRange.bound(from, Infinity, true);
    const [keys, pieces] = await Promise.all([
      answered(store.getAllKeys(range, count)),
      answered(store.getAll(range, count) as IDBRequest<ArrayBuffer[]>),
    ]);
    for (const [i, piece] of pieces.entries()) {
      parts.push(new Uint8Array(piece));
      from = Number(keys[i]);
      if (!Number.isInteger(from)) continue;
      take(from, parts.length === 1 ? parts[0]! : concat(parts));
      parts = [];
    }
    if (pieces.length < count) return;
    count = pieces.some(({ byteLength }) => byteLength === PIECE_BYTES_MAX) ? largeCount : PIECES_A_READ;
  }
}

function abort(transaction: IDBTransaction): void {
  try {
    transaction.abort();
  } catch {
    // The transaction has ended, but its event may not have fired yet.
  }
}

const randomName = (): string => crypto.getRandomValues(new Uint32Array(4)).join('-');

const isNamed = (error: unknown, name: string): boolean => (error as { name?: unknown } | null)?.name === name;
const isFull = (error: unknown): boolean => isNamed(error, 'QuotaExceededError');
const mayPass = (error: unknown): boolean => error instanceof DOMException && !isNamed(error, 'VersionError');

function stalled(name: string, cause: unknown): HearsayError {
  const why = isFull(cause) ? 'is full' : `is unavailable (${messageOf(cause)})`;
  const text = `The browser's storage ${why}. Keep this page open: its changes are saved as soon as possible.`;
  return new HearsayError(isFull(cause) ? 'StorageFull' : 'StorageFailed', text, { name }, cause);
}

/** `feature` names the browser API that is blocked or missing. */
export function denied(name: string, feature: string, cause: unknown): HearsayError {
  const text = `Cannot open the store ${name}: ${feature} is not available to this page (${messageOf(cause)}). Allow cookies and site data for this site, add allow-same-origin to a sandboxed frame, or open the store with storage: 'memory'.`;
  // Edge runtimes load the browser build. Pages and their workers have a location.
  const advice = globalThis.location ? '' : ' If this ran on a server, call open() only in the browser instead.';
  return new HearsayError('StorageFailed', text + advice, { name, denied: feature }, cause);
}

function cleared(name: string): HearsayError {
  const text = `The store ${name} was cleared by the user, or evicted by the browser to free space. Reopen it to start empty.`;
  return new HearsayError('StorageCleared', text, { name });
}

export const isCleared = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && error.code === 'StorageCleared';

function takenOver(name: string): HearsayError {
  const text = `The store ${name} was opened elsewhere in this browser and cannot be written here.`;
  return new HearsayError('StorageLocked', text, { name });
}

/** `atOnce` is called within the request's event. */
export function answered<Result>(request: IDBRequest<Result>, atOnce?: (result: Result) => void): Promise<Result> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => {
      resolve(request.result);
      atOnce?.(request.result);
    };
    request.onerror = () => reject(request.error as DOMException);
  });
}

function completed(transaction: IDBTransaction): Promise<void> {
  return new Promise((resolve, reject) => {
    transaction.oncomplete = () => resolve();
    transaction.onabort = () =>
      reject(transaction.error ?? new DOMException('the transaction was aborted', 'AbortError'));
  });
}
