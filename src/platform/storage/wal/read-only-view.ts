/**
 * Reads a store in place, even while another process writes it. It combines the write-ahead log (WAL) and LMDB into one
 * consistent state:
 *
 *     1. read the WAL files         everything durable so far is in them or in LMDB
 *     2. take an LMDB snapshot      it records which WAL frames LMDB lacks, and which it may hold only in part
 *     3. overlay those frames       their entries take precedence over the snapshot's
 *
 * ⚑ half-moved: the writer keeps working between steps 1 and 2. It may overwrite a frame, or write a new one and begin
 * to checkpoint it, so the snapshot can need a frame that step 1 did not find. The reader then starts again. If the
 * same frame is missing twice in a row, the WAL is corrupt.
 *
 * log-frames.ts defines *frames* and the *checkpoint position*.
 */
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { RowAccess } from '../../../../crdts/rows/row-access.ts';
import type { Key, RangeOptions } from '../../../../crdts/ordered/store.ts';
import { soon } from '../../system/timers.ts';
import type { Snapshot, Storage } from '../contract.ts';
import { packedSnapshot } from '../packed/packed-snapshot.ts';
import { SnapshotWithLog } from './layers.ts';
import { readLogged } from './log-frames.ts';
import type { LogFiles } from './log-files.ts';
import type { Entry } from '../../../../crdts/ordered/overlay.ts';
import { Pending } from './pending.ts';
import { storageClosed, storageReadOnly } from '../refusals.ts';
import { corruptLogError, logMissing } from '../storage-errors.ts';
import type { Tree } from './tree.ts';

/** Stands in for missing files. The writer may have started the WAL after step 1. */
const NO_LOG = { entries: new Pending(), lost: 0 };

/** Throws `PageDamaged` if the WAL is corrupt, `StorageTorn` if it is missing, and any error from LMDB. */
export function snapshotOf(dir: string, tree: Tree, files: Pick<LogFiles, 'read'>): Snapshot {
  for (let lostBefore: number | null = null; ; ) {
    const read = files.read();
    const snapshot = tree.snapshot();
    try {
      const position = snapshot.checkpointPosition();
      if (position === null) return snapshot;
      const { entries, lost } = read === null ? NO_LOG : readLogged(position, read);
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
  readonly rowAccess: RowAccess | undefined;
  readonly #dir: string;
  readonly #tree: Tree;
  readonly #files: LogFiles;
  /** The snapshot for reads in the current turn of the event loop. */
  #now: Snapshot | undefined;
  #isClosed = false;
  readonly refuseDamaged: () => void;
  readonly damage: Promise<HearsayError>;

  /** Takes ownership of `tree`. */
  constructor(dir: string, tree: Tree, files: LogFiles) {
    this.#dir = dir;
    this.#tree = tree;
    this.#files = files;
    this.rowAccess = tree.isPacked
      ? {
          get: (map) => this.#current().rowAccess!.get(map),
          put: () => false,
          packs: () => this.#current().rowAccess!.packs(),
          range: (start, end, options) => this.#current().rowAccess!.range(start, end, options),
        }
      : undefined;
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
    const stored = snapshotOf(this.#dir, this.#tree, this.#files);
    return this.#tree.isPacked ? packedSnapshot(stored) : stored;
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
