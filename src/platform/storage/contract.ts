/**
 * The storage interface of a replica: an ordered store that collects writes and commits them as atomic, durable
 * batches.
 *
 * `get` and `range` see a `put` or `delete` immediately, even before it is durable. `commit()` closes the current
 * batch. Its promise resolves when that batch and all earlier ones are durable. Batches become durable in commit order.
 *
 * A failed commit rejects with `StorageFailed`, or with `StorageFull` if there is no space. All writes that are not
 * durable are dropped, so reads show the durable state. Every later write and commit fails with the same error until
 * the storage is reopened, because a store that continued after a lost write would tell its peers of events that it
 * does not have. A storage with `room` does not fail on a full disk: its commits wait. A page's storage that fails
 * with `StorageLocked` keeps showing those writes, except in snapshots (indexeddb/indexeddb.ts).
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { Stall } from './stall.ts';

export type Durability =
  /** A commit resolves once its batch is fsynced. Concurrent commits share one fsync. */
  | 'strict'
  /**
   * A commit resolves once the operating system has its batch. The batch survives a process crash, but not a power cut.
   */
  | 'relaxed';

export interface Storage extends OrderedStore {
  readonly kind: string;
  /** Bytes of keys and values that are written but not yet durable. A key written twice may count twice. */
  readonly pendingBytes: number;
  /**
   * Closes the current batch. If the batch is empty, resolves when the previous commit is durable. Concurrent commits
   * may return the same promise.
   */
  commit(): Promise<void>;
  /** Resolves once every commit that has resolved is fsynced. Needed only if commits do not wait for that themselves. */
  sync?(): Promise<void>;
  /**
   * Fails the storage as if a commit had failed with `error`. Use it when pending writes, such as half of a batch, must
   * not become durable. The memory storage cannot roll back, and only rejects further writes.
   */
  abandon(error: HearsayError): void;
  /** True if commits that are in flight still complete after `abandon`, as those of one space in a shared storage do. */
  readonly keepsCommits?: boolean;
  /**
   * Returns a view of the durable state (in memory, the committed state). It stays unchanged while writes continue.
   *
   * On disk, taking a snapshot is free, but no space is reused while it is open. The file grows by every page rewritten
   * meanwhile, in the worst case by 4 KiB or more per record written. In memory, a snapshot is a copy.
   */
  snapshot(): Snapshot;
  /**
   * Checks the whole data file, and throws `PageDamaged` if a page is corrupt. Call it before drawing conclusions from
   * missing data. Once corruption is found, writes fail, and a read that reaches it throws `PageDamaged`. The error's
   * facts give the unreadable key range, so that the caller can resume after it. Absent if there is no data file.
   */
  readonly refuseDamaged?: () => void;
  /**
   * Calls `read`, and checks each page of the data file before `read` reaches it. A corrupt page then fails the storage
   * with `PageDamaged`, where an unchecked read could crash the process. It costs about 10 µs per page. `read` must be
   * synchronous and must finish its ranges. Absent if there is no data file.
   */
  withPageChecks?(read: () => void): void;
  /** Internal: present if the storage retries a commit that may succeed later, instead of failing. */
  readonly stall?: Stall | undefined;
  /** Internal: present if the storage outlasts a full disk. A member's spaces share it, and only its owner has `stall`. */
  readonly room?: Room | undefined;
  /** Internal: true while a tab of 0.6.0 must be able to read the store (indexeddb/layout.ts). */
  readonly hasOlderFormat?: boolean;
  /** Resolves when any operation finds corruption, or finds that the data was removed. */
  readonly damage?: Promise<HearsayError>;
  /**
   * Commits pending writes and releases all resources, including snapshots. If that commit fails, it still releases
   * them and rejects with the commit's error. Idempotent. After the call, other methods throw `StorageClosed` and
   * `commit` rejects with it.
   */
  close(): Promise<void>;
}

/** The free space of a storage's disk. disk-room.ts describes the states. */
export interface Room {
  readonly stall: Stall;
  /** True while a stall has lasted too long to wait for. */
  readonly isOverdue: boolean;
  /** Set by a space that loses a caller's write for lack of room, so that the store's `close` can report it. */
  hasLostWrites: boolean;
  /** Returns the `StorageFull` that new writes must get, or undefined if there is room for them. */
  refusal(): HearsayError | undefined;
  /** Calls `listener` after the state may have changed, for as long as the storage is open. */
  follow(listener: () => void): void;
  /** Settles like `wait`, or rejects with `StorageFull` and `facts.isRetrying` while a stall is overdue. */
  readonly limit: <Result>(wait: Promise<Result>) => Promise<Result>;
  /**
   * Call when `write` has failed with `cause`. If the disk is full, stalls and repeats `write`, which must be idempotent.
   * Rejects with any other error, and with the last one if the storage closes or fails first.
   */
  retry(write: () => Promise<void> | undefined, cause: unknown): Promise<void>;
}

/**
 * A store at one instant, as read by backups, verification and read-only views. A range may stay open for any length of
 * time, because the data never changes. Writes throw `StorageReadOnly`.
 */
export interface Snapshot extends OrderedStore {
  /** See `Storage.refuseDamaged`. Present only if corruption has been found. */
  readonly refuseDamaged?: () => void;
  /** Releases the snapshot. Later reads throw `StorageClosed`. Idempotent. */
  close(): void;
}
