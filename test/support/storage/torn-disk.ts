/**
 * Simulates a power loss on a disk with log files and LMDB. Each sector that was not fsynced may or may not survive, in
 * any order.
 */
import type { Key } from '../../../crdts/ordered/store.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import { storageFull } from '../../../src/platform/storage/storage-errors.ts';
import type { LogFiles } from '../../../src/platform/storage/wal/log-files.ts';
import type { CheckpointPosition } from '../../../src/platform/storage/wal/log-frames.ts';
import { type Entry, TOMBSTONE } from '../../../crdts/ordered/overlay.ts';
import type { Tree, TreeSnapshot } from '../../../src/platform/storage/wal/tree.ts';
import type { Random } from '../../../src/testing/kit/random.ts';

const SECTOR_BYTES = 64;
const NO_SPACE = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });

interface State {
  readonly entries: ReadonlyMap<Key, Uint8Array>;
  readonly checkpointPosition: CheckpointPosition | null;
}

/** The state that survives the end of a run. */
export interface Platter {
  readonly files: readonly [Buffer, Buffer] | null;
  /** Set if the operating system keeps running: the fsynced contents. Anything newer may still be lost. */
  readonly synced?: readonly [Buffer, Buffer] | null;
  readonly tree: State;
}

export const EMPTY: Platter = { files: null, tree: { entries: new Map(), checkpointPosition: null } };

/** How a run ends: a power loss, a killed process on a running system, or a failed call in a running process. */
export type End = 'power cut' | 'kill' | 'failure';

/** One run of a machine. It ends at a randomly chosen call, and earlier calls complete in random order. */
export class TornDisk {
  /** Asked before each call that needs room. */
  isFull = (): boolean => false;
  readonly #random: Random;
  readonly #end: End;
  #callsLeft: number;
  #isOff = false;
  /** The files as programs read them, and as they are on the disk. */
  #files: [Buffer, Buffer] | null;
  #synced: [Buffer, Buffer] | null;
  #tree: State;
  /** Submitted transactions that are not durable yet, oldest first. */
  readonly #transactions: (() => void)[] = [];
  constructor(platter: Platter, random: Random, end: End, callsLeft: number) {
    this.#random = random;
    this.#end = end;
    this.#callsLeft = callsLeft;
    this.#files = copyOf(platter.files);
    this.#synced = copyOf(platter.synced ?? platter.files);
    this.#tree = platter.tree;
  }

  #call(): void {
    if (!this.#isOff && this.#callsLeft-- !== 0) return;
    this.#isOff = this.#end !== 'failure';
    throw Object.assign(new Error(this.#end), { code: 'EIO' });
  }

  async #later(): Promise<void> {
    for (let turns = this.#random.int(4); turns > 0; turns--) await Promise.resolve();
  }

  readonly files: LogFiles = {
    open: async () => {
      this.#call();
      if (this.#files === null && this.isFull()) throw NO_SPACE;
      this.#files ??= [Buffer.alloc(0), Buffer.alloc(0)];
      this.#synced ??= [Buffer.alloc(0), Buffer.alloc(0)];
      await this.#later();
    },
    write: (turn, parts, at) => {
      this.#call();
      const files = this.#files as [Buffer, Buffer];
      const bytes = Buffer.concat(parts);
      const fitting = this.isFull() ? this.#random.int(bytes.length) : bytes.length;
      files[turn] = written(files[turn], bytes.subarray(0, fitting), at);
      if (fitting < bytes.length) throw NO_SPACE;
      return this.#random.int(2) === 0 ? undefined : this.#later();
    },
    cut: async (turn, bytes) => {
      this.#call();
      const files = this.#files as [Buffer, Buffer];
      files[turn] = files[turn].subarray(0, bytes);
      await this.#later();
    },
    sync: async (turn) => {
      this.#call();
      const bytes = Buffer.from((this.#files as [Buffer, Buffer])[turn]);
      await this.#later();
      this.#call();
      (this.#synced as [Buffer, Buffer])[turn] = bytes;
    },
    read: () => copyOf(this.#files),
    close: async () => {},
    remove: async () => {
      this.#call();
      [this.#files, this.#synced] = [null, null];
    },
  };

  readonly tree: Tree = {
    isPacked: true,
    whenCorrupt: () => {},
    get: (key) => this.#tree.entries.get(key),
    range: (start, end, options) => storeOf(this.#tree).range(start, end, options),
    write: async (entries, position) => {
      this.#call();
      if (this.isFull()) throw storageFull('/data', NO_SPACE);
      const list: readonly Entry[] = [...entries];
      let isDone = false;
      this.#transactions.push(() => {
        isDone = true;
        this.#tree = changed(this.#tree, list, position);
      });
      await this.#later();
      this.#call();
      // All earlier transactions complete too.
      while (!isDone) this.#transactions.shift()?.();
    },
    refuseFull: () => {},
    refuseDamaged: () => {},
    snapshot: () => snapshotOf(this.#tree),
    close: async () => {},
  };

  /** The state of the disk after the run has ended. */
  platter(): Platter {
    // Transactions are atomic, and survive in order.
    for (let count = this.#random.int(this.#transactions.length + 1); count > 0; count--)
      this.#transactions.shift()?.();
    const [files, synced] = [this.#files, this.#synced];
    if (this.#end === 'kill') return { files, synced, tree: this.#tree };
    if (files === null || synced === null) return { files: null, tree: this.#tree };
    const torn = ([0, 1] as const).map((turn) => this.#torn(files[turn], synced[turn])) as [Buffer, Buffer];
    return { files: torn, tree: this.#tree };
  }

  #torn(file: Buffer, synced: Buffer): Buffer {
    const torn = Buffer.alloc(Math.max(file.length, synced.length));
    synced.copy(torn);
    const share = this.#random.int(3);
    for (let at = 0; at < file.length; at += SECTOR_BYTES)
      if (share === 0 || this.#random.int(share + 1) === 0) file.copy(torn, at, at, at + SECTOR_BYTES);
    return torn;
  }
}

const copyOf = (files: readonly [Buffer, Buffer] | null): [Buffer, Buffer] | null =>
  files && [Buffer.from(files[0]), Buffer.from(files[1])];

function written(file: Buffer, bytes: Uint8Array, at: number): Buffer {
  const next = Buffer.alloc(Math.max(file.length, at + bytes.length));
  file.copy(next);
  next.set(bytes, at);
  return next;
}

function changed(state: State, changes: readonly Entry[], position: CheckpointPosition | null | undefined): State {
  const entries = new Map(state.entries);
  for (const [key, value] of changes) {
    if (value === TOMBSTONE) entries.delete(key);
    else entries.set(key, Buffer.from(value));
  }
  return { entries, checkpointPosition: position === undefined ? state.checkpointPosition : position };
}

function storeOf({ entries }: State): MemoryStore {
  const store = new MemoryStore();
  for (const [key, value] of entries) store.put(key, value);
  return store;
}

function snapshotOf(state: State): TreeSnapshot {
  const store = storeOf(state);
  const refuse = (): never => {
    throw new Error('a snapshot is not written');
  };
  return {
    checkpointPosition: () => state.checkpointPosition,
    refuseClosed: () => {},
    get: (key) => store.get(key),
    range: (start, end, options) => store.range(start, end, options),
    put: refuse,
    delete: refuse,
    close: () => {},
  };
}
