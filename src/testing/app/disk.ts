/**
 * A simulated disk for a real store, in the layout of a data file. A commit takes time, and a crash keeps only the
 * commits that have finished.
 */
import { Engine } from '../../../crdts/engine/engine.ts';
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { memoryStorage } from '../../platform/storage/memory.ts';
import { packedSnapshot } from '../../platform/storage/packed/packed-snapshot.ts';
import { guardedRows } from '../../../crdts/rows/row-access.ts';
import { PackedStore } from '../../../crdts/packed/packed-store.ts';
import { storageClosed } from '../../platform/storage/refusals.ts';
import type { Process } from './scheduler.ts';

/** Long enough that a crash can fall between a write and its commit. */
export const COMMIT_MS = 4;

export class Disk {
  readonly #durable = new Map<Key, Uint8Array>();
  /** Commits are numbered from 1. */
  #begunCount = 0;
  #finishedCount = 0;
  /** The process that has opened the storage, until it has closed it. */
  #user: Process | undefined;

  /** The number of the commit that will contain a write made now. */
  get nextCommit(): number {
    return this.#begunCount + 1;
  }

  isDurable(commit: number): boolean {
    return commit <= this.#finishedCount;
  }

  get isOpen(): boolean {
    return this.#user?.isDead === false;
  }

  get bytes(): number {
    return [...this.#durable].reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  }

  /** What is durable. */
  read(): Engine {
    return new Engine(new PackedStore(this.#read()));
  }

  #read(): Storage {
    const memory = memoryStorage();
    for (const [key, value] of this.#durable) memory.put(key, value);
    void memory.commit();
    return memory;
  }

  /** The disk must not be open. */
  open(process: Process): Storage {
    const memory = this.#read();
    this.#user = process;
    this.#begunCount = this.#finishedCount;
    let changes = new Map<Key, Uint8Array | undefined>();
    const packed = new PackedStore({
      get: (key) => memory.get(key),
      range: (start, end, options) => memory.range(start, end, options),
      put: (key, value) => {
        memory.put(key, value);
        changes.set(key, value.slice());
      },
      delete: (key) => {
        memory.delete(key);
        changes.set(key, undefined);
      },
    });
    let failure: HearsayError | undefined;
    let isClosed = false;
    const readable = (): PackedStore => {
      if (isClosed) throw storageClosed('the simulated disk');
      return packed;
    };
    const writable = (): PackedStore => {
      if (failure !== undefined) throw failure;
      return readable();
    };
    const commit = async (): Promise<void> => {
      packed.closeBatch();
      const committed = changes;
      changes = new Map();
      const number = ++this.#begunCount;
      await Promise.all([memory.commit(), process.sleep(COMMIT_MS)]);
      for (const [key, value] of committed) {
        if (value === undefined) this.#durable.delete(key);
        else this.#durable.set(key, value);
      }
      this.#finishedCount = number;
    };
    let closing: Promise<void> | undefined;
    return {
      kind: 'simulated',
      get pendingBytes() {
        return memory.pendingBytes + packed.heldBytes;
      },
      rowAccess: guardedRows(packed.rowAccess, readable, writable),
      get: (key) => readable().get(key),
      range: (start, end, options) => readable().range(start, end, options),
      put: (key, value) => writable().put(key, value),
      delete: (key) => writable().delete(key),
      commit,
      abandon: (error) => {
        failure ??= error;
        packed.forget();
        memory.abandon(error);
      },
      snapshot: () => packedSnapshot(memory.snapshot()),
      close: () =>
        (closing ??= commit()
          .then(() => {
            isClosed = true;
            return memory.close();
          })
          .finally(() => (this.#user = undefined))),
    };
  }
}
