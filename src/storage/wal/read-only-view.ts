/**
 * A store that is looked into where it lies, whether or not somebody writes it: log and tree as one state.
 *
 *     1. the log's files are read        all that was durable by now is in them, or in the tree
 *     2. the tree, of one instant        it says which frames it lacks, and of which it may have a half
 *     3. those frames are laid over it
 *
 * ⚑ half-moved: one that is missing then was written over between 1 and 2, or began to be moved there, and all is read once more. What is damaged is
 * missing again.
 */
import type { HearsayError } from '../../../crdts/error.ts';
import type { Key, RangeOptions } from '../../../crdts/store.ts';
import { soon } from '../../system/timers.ts';
import type { Snapshot, Storage } from '../contract.ts';
import { SnapshotWithLog } from './layers.ts';
import { readLogged } from './log-frames.ts';
import type { LogFiles } from './log-files.ts';
import type { Entry } from './overlay.ts';
import { Pending } from './pending.ts';
import { storageClosed, storageReadOnly } from '../refusals.ts';
import { corruptLogError, logMissing } from '../storage-errors.ts';
import type { Tree } from './tree.ts';

/** It may have begun since. */
const NO_LOG = { entries: new Pending(), lost: 0 };

/** Throws `PageDamaged` where the log is damaged, `StorageTorn` where it is not there, and as the tree does. */
export function snapshotOf(dir: string, tree: Tree, files: Pick<LogFiles, 'read'>): Snapshot {
  for (let lostBefore: number | null = null; ; ) {
    const read = files.read();
    const snapshot = tree.snapshot();
    try {
      const note = snapshot.note();
      if (note === null) return snapshot;
      const { entries, lost } = read === null ? NO_LOG : readLogged(note, read);
      if (lost === null) return entries.size === 0 ? snapshot : new SnapshotWithLog(snapshot, [entries]);
      if (lost === lostBefore) throw read === null ? logMissing(dir) : corruptLogError(dir);
      lostBefore = lost;
    } catch (error) {
      snapshot.close();
      throw error;
    }
    snapshot.close();
  }
}

export class ReadOnlyView implements Storage {
  readonly kind = 'lmdb';
  readonly pendingBytes = 0;
  readonly #dir: string;
  readonly #tree: Tree;
  readonly #files: LogFiles;
  /** What is read in this turn of the event loop. */
  #now: Snapshot | undefined;
  #isClosed = false;
  readonly refuseDamaged: () => void;
  readonly damage: Promise<HearsayError>;

  /** Takes over the tree. */
  constructor(dir: string, tree: Tree, files: LogFiles) {
    this.#dir = dir;
    this.#tree = tree;
    this.#files = files;
    this.refuseDamaged = () => tree.refuseDamaged();
    this.damage = new Promise((resolve) => (tree.whenCorrupt = resolve));
  }

  get(key: Key): Uint8Array | undefined {
    return this.#current().get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<Entry> {
    return this.#current().range(start, end, options);
  }

  #current(): Snapshot {
    if (this.#isClosed) throw storageClosed(this.#dir);
    if (this.#now !== undefined) return this.#now;
    const snapshot = this.snapshot();
    this.#now = snapshot;
    soon(() => {
      this.#now = undefined;
      snapshot.close();
    });
    return snapshot;
  }

  snapshot(): Snapshot {
    if (this.#isClosed) throw storageClosed(this.#dir);
    return snapshotOf(this.#dir, this.#tree, this.#files);
  }

  put(): never {
    throw this.#refusal();
  }

  delete(): never {
    throw this.#refusal();
  }

  commit(): Promise<void> {
    return Promise.reject(this.#refusal());
  }

  abandon(): void {}

  #refusal(): HearsayError {
    return storageReadOnly(`The store in ${this.#dir}`, { dir: this.#dir });
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#tree.close();
  }
}
