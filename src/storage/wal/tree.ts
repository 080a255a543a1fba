/**
 * What the log asks of the tree behind it, where everything comes to lie in order of its keys: LMDB, or in a test a disk that loses its power.
 */
import type { HearsayError } from '../../../crdts/error.ts';
import type { OrderedStore } from '../../../crdts/store.ts';
import type { Snapshot } from '../contract.ts';
import type { LogNote } from './log-frames.ts';
import type { Entry } from './overlay.ts';

export interface Tree extends Pick<OrderedStore, 'get' | 'range'> {
  /**
   * Writes all of them, or nothing, and resolves once they are on the disk, after all that was written before. A `TOMBSTONE` deletes. `note`: what it
   * has of the log from then on; null: all there was. Rejects with what a commit fails with. The values must stay as they are until then,
   * and no longer.
   */
  write(entries: Iterable<Entry>, note?: LogNote | null): Promise<void>;
  /** Throws `StorageFull` where so many bytes more are too many. */
  refuseFull(bytes: number): void;
  /** What is on the disk now, and stays as it is. */
  snapshot(): TreeSnapshot;
  /** As that of `Storage`. */
  refuseDamaged(): void;
  /** Called once, in the middle of whatever came upon the damage. */
  whenCorrupt: (error: HearsayError) => void;
  /** Idempotent. */
  close(): Promise<void>;
}

export interface TreeSnapshot extends Snapshot {
  /** What it has of the log; null: all there is. Throws `Malformed`. */
  note(): LogNote | null;
  /** Throws what a read throws once it is closed, or has failed. */
  refuseClosed(): void;
}
