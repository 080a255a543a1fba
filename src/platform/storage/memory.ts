/**
 * In-memory storage for tests, caches and replicas that need no persistence. It keeps the whole storage contract except
 * durability, so code that works with it also works on disk. In particular, commits resolve asynchronously and in
 * order.
 */
import { storageReadOnly } from './refusals.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { Key, RangeOptions } from '../../../crdts/ordered/store.ts';
import type { Snapshot, Storage } from './contract.ts';

/** Creates an empty in-memory storage. Its data is lost when it is closed. */
export function memoryStorage(): Storage {
  return new MemoryStorage();
}

class MemoryStorage implements Storage {
  readonly kind = 'memory';
  #store: MemoryStore | undefined = new MemoryStore();
  #pendingBytes = 0;
  #committingBytes = 0;
  #failure: HearsayError | undefined;
  readonly #snapshots = new Set<Snapshot>();
  /** The previous values of the keys in the open batch. */
  readonly #before = new Map<Key, Uint8Array | undefined>();

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  get(key: Key): Uint8Array | undefined {
    return this.#opened().get(key);
  }

  put(key: Key, value: Uint8Array): void {
    const store = this.#writable();
    const before = store.get(key);
    store.put(key, value);
    if (!this.#before.has(key)) this.#before.set(key, before);
    this.#pendingBytes += key.length + value.length;
  }

  delete(key: Key): void {
    const store = this.#writable();
    if (!this.#before.has(key)) this.#before.set(key, store.get(key));
    store.delete(key);
    this.#pendingBytes += key.length;
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<readonly [Key, Uint8Array]> {
    return this.#opened().range(start, end, options);
  }

  async commit(): Promise<void> {
    this.#writable();
    this.#before.clear();
    const bytes = this.#pendingBytes - this.#committingBytes;
    this.#committingBytes += bytes;
    await Promise.resolve();
    this.#committingBytes -= bytes;
    this.#pendingBytes -= bytes;
  }

  abandon(error: HearsayError): void {
    this.#failure ??= error;
    this.#pendingBytes = this.#committingBytes;
  }

  snapshot(): Snapshot {
    const snapshot = new MemorySnapshot(this.range('', '\u0100'), this.#before, (closed) =>
      this.#snapshots.delete(closed),
    );
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  async close(): Promise<void> {
    if (this.#store === undefined) return;
    const committed = this.#failure === undefined ? this.commit() : undefined;
    this.#store = undefined;
    for (const snapshot of [...this.#snapshots]) snapshot.close();
    await committed;
  }

  #writable(): MemoryStore {
    if (this.#failure !== undefined && this.#store !== undefined) throw this.#failure;
    return this.#opened();
  }

  #opened(): MemoryStore {
    return this.#store ?? refuseClosed();
  }
}

export class MemorySnapshot implements Snapshot {
  #store: MemoryStore | undefined;
  readonly #closed: (snapshot: Snapshot) => void;

  constructor(
    entries: Iterable<readonly [Key, Uint8Array]>,
    before: ReadonlyMap<Key, Uint8Array | undefined>,
    closed: (snapshot: Snapshot) => void,
  ) {
    const store = new MemoryStore();
    for (const [key, value] of entries) store.put(key, value);
    for (const [key, value] of before) {
      if (value === undefined) store.delete(key);
      else store.put(key, value);
    }
    this.#store = store;
    this.#closed = closed;
  }

  get(key: Key): Uint8Array | undefined {
    return (this.#store ?? refuseClosed()).get(key);
  }

  *range(start: Key, end: Key, options?: RangeOptions): Generator<readonly [Key, Uint8Array], void> {
    for (const entry of (this.#store ?? refuseClosed()).range(start, end, options)) {
      if (this.#store === undefined) refuseClosed();
      yield entry;
    }
  }

  put(): never {
    throw storageReadOnly('This snapshot');
  }

  delete(): never {
    throw storageReadOnly('This snapshot');
  }

  close(): void {
    this.#store = undefined;
    this.#closed(this);
  }
}

function refuseClosed(): never {
  throw new HearsayError('StorageClosed', 'This storage is closed. Open a new one.');
}
