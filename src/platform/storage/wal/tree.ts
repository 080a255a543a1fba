/**
 * The interface of the ordered store behind the write-ahead log (WAL). LMDB implements it. Tests substitute a disk that
 * can lose power.
 *
 * A *checkpoint* copies entries from the WAL into the tree. With them, the tree stores the *checkpoint position*
 * (log-frames.ts), which tells recovery which frames the tree already has.
 */
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import type { Snapshot } from '../contract.ts';
import type { CheckpointPosition } from './log-frames.ts';
import type { Entry } from '../../../../crdts/ordered/overlay.ts';

export interface Tree extends Pick<OrderedStore, 'get' | 'range'> {
  /**
   * True if the entries have the layout of crdts/packed/packed-store.ts, as in every store that is open for writing. The
   * tree itself stores them as it gets them.
   */
  readonly isPacked: boolean;
  /**
   * Writes the entries atomically, after all earlier writes, and resolves once they are on disk. A `TOMBSTONE` value
   * deletes its key. `position` is the new checkpoint position, or null if no WAL is needed any more. If it is omitted,
   * the stored position stays. Rejects with the same errors as a commit. The values must not change until the promise
   * settles.
   */
  write(entries: Iterable<Entry>, position?: CheckpointPosition | null): Promise<void>;
  /** Throws `StorageFull` if this many more bytes do not fit. */
  refuseFull(bytes: number): void;
  /** Returns an immutable view of what is on disk. */
  snapshot(): TreeSnapshot;
  /** Checks the whole data file, and throws `PageDamaged`. See `Storage.refuseDamaged` in ../contract.ts. */
  refuseDamaged(): void;
  /** Calls `read`, and checks each page before `read` reaches it. See `Storage.withPageChecks` in ../contract.ts. */
  withPageChecks?(read: () => void): void;
  /** Called once, synchronously, by the operation that finds corruption. */
  whenCorrupt: (error: HearsayError) => void;
  /** Idempotent. */
  close(): Promise<void>;
}

export interface TreeSnapshot extends Snapshot {
  /** Returns the checkpoint position, or null if no WAL is needed. Throws `Malformed`. */
  checkpointPosition(): CheckpointPosition | null;
  /** Throws the error that a read would throw if the snapshot is closed or has failed. */
  refuseClosed(): void;
}
