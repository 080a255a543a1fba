/**
 * Group commit: writes made at about the same time become durable together.
 *
 *     writes ─▶ open ──close──▶ in flight ──on disk──▶ durable      peers are notified, then the writers
 *                │                  │
 *                └── the disk or the replica fails ──▶ failed       all commits at once
 *
 * The open commit collects the writes of one turn of the event loop and closes when the turn ends. But if `COMMITS_MAX`
 * commits are already in flight, the open one stays open and keeps growing. So the slower the disk, the more writes
 * share a commit: 256 waiting writers can share one fsync. During a long turn, the open commit closes early if the disk
 * is idle, so that the CPU and the disk do not wait for each other.
 *
 * Invariants: exactly one commit is open. Commits are closed, submitted and reported durable in the same order.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Meter } from '../../platform/telemetry/meter.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { soon } from '../../platform/system/timers.ts';
import type { Now } from '../../core/protocol/terms.ts';
import type { ReplicaOutput } from '../../core/replica/contract.ts';
import { COMMITS_MAX, BATCH_CLOSE_EARLY_MS_MIN, SLOW_DISK_RATIO } from './limits.ts';

export interface Follower {
  batchClosed(): void;
  settled(error?: HearsayError): void;
}

/** Returns a promise like `wait` that rejects early if the storage stalls (stall.ts). */
export type WaitLimit = <Result>(wait: Promise<Result>) => Promise<Result>;

/**
 * A group of writes that become durable together. They share one lazily created promise, and the commit counts how many
 * of them are not awaited.
 */
export class Commit {
  #followers: Follower[] | undefined;
  #state: 'pending' | 'durable' | HearsayError = 'pending';
  #promise: Promise<void> | undefined;
  #limited: Promise<void> | undefined;
  #resolve: (() => void) | undefined;
  #reject: ((error: HearsayError) => void) | undefined;
  #writeCount = 0;
  #awaitedCount = 0;

  /** Resolves when the commit is durable. Created on first access. */
  get promise(): Promise<void> {
    return (this.#promise ??= this.#newPromise());
  }

  /** Returns `promise` under the storage's limit. The writes share one wait, because each costs four more promises. */
  limitedBy(limit: WaitLimit): Promise<void> {
    if (this.#state !== 'pending') return this.promise;
    if (this.#limited !== undefined) return this.#limited;
    this.#limited = limit(this.promise);
    // A caller who awaits the write again gets a new wait.
    this.#limited.catch(() => {
      this.#limited = undefined;
    });
    return this.#limited;
  }

  #newPromise(): Promise<void> {
    if (this.#state === 'durable') return Promise.resolve();
    if (this.#state !== 'pending') return Promise.reject(this.#state);
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  get isDurable(): boolean {
    return this.#state === 'durable';
  }

  get hasFailed(): boolean {
    return this.#state !== 'pending' && this.#state !== 'durable';
  }

  /** The number of writes in the commit, awaited or not. */
  get writeCount(): number {
    return this.#writeCount;
  }

  /** The number of writes that are not awaited. */
  get unawaitedCount(): number {
    return this.#writeCount - this.#awaitedCount;
  }

  /** Called by `Write` to count a new write or a newly awaited one. */
  count(what: 'write' | 'awaited'): void {
    if (what === 'write') this.#writeCount++;
    else this.#awaitedCount++;
  }

  /** For tracing: notifies `follower` when the commit closes and when it succeeds or fails. */
  follow(follower: Follower): void {
    if (this.#state !== 'pending') follower.settled(this.#state === 'durable' ? undefined : this.#state);
    else (this.#followers ??= []).push(follower);
  }

  /** Notifies followers that the commit has closed. */
  batchClosed(): void {
    for (const follower of this.#followers ?? []) follower.batchClosed();
  }

  succeed(): void {
    this.#state = 'durable';
    this.#resolve?.();
    for (const follower of this.#followers ?? []) follower.settled();
  }

  fail(error: HearsayError): void {
    this.#state = error;
    this.#reject?.(error);
    for (const follower of this.#followers ?? []) follower.settled(error);
  }
}

/** A commit that is already durable. */
export const DURABLE = new Commit();
DURABLE.succeed();

export interface GroupCommitParts {
  readonly storage: Storage;
  readonly replica: ReplicaOutput;
  readonly meter: Meter;
  readonly now: () => Now;
  /** Runs an action and then its effects. Does nothing once the node has closed or failed. */
  readonly run: (action: () => void) => void;
  /** Called just before each commit. Whatever it writes to the storage is part of that commit. */
  readonly committing: () => void;
  /** See `NodeEvents.batchClosed`. */
  readonly batchClosed: (changed: readonly Path[] | null) => void;
  /** Called when the disk fails. The owner must then call `fail`. */
  readonly failed: (cause: unknown) => void;
}

export class GroupCommit {
  readonly #parts: GroupCommitParts;
  readonly #replica: ReplicaOutput;
  #open = new Commit();
  #hasWrites = false;
  #isKeptOpen = false;
  /** Commits in flight, oldest first. */
  readonly #inFlight: Commit[] = [];
  #isScheduled = false;
  #batchCloseWaiters: ((commit: Commit) => void)[] = [];
  /** The reject functions of pending `read` calls. */
  readonly #readers = new Set<(error: Error) => void>();

  /** When the open commit got its first write, and the time spent in writes since. */
  #openedMs = 0;
  #openWritingMs = 0;
  /** For the last commit: when it became durable, how long the disk took, and how long its writes took. */
  #durableMs = 0;
  #commitMs = Number.POSITIVE_INFINITY;
  #writingMs = Number.POSITIVE_INFINITY;

  constructor(parts: GroupCommitParts) {
    this.#parts = parts;
    this.#replica = parts.replica;
  }

  // ---------------------------------------------------------------- the open commit

  /** The commit that new writes join. */
  get open(): Commit {
    return this.#open;
  }

  /** The commit that makes all currently readable data durable. */
  get current(): Commit {
    return this.#replica.isDirty ? this.#open : this.#lastBatchClosed;
  }

  /** Whether a caller's write is not durable yet. The replica's own records and those of peers do not count. */
  get hasPendingWrites(): boolean {
    return [this.#open, ...this.#inFlight].some(({ writeCount }) => writeCount > 0);
  }

  get #lastBatchClosed(): Commit {
    return this.#inFlight.at(-1) ?? DURABLE;
  }

  get #hasWork(): boolean {
    return this.#replica.isDirty || this.#hasWrites || this.#batchCloseWaiters.length > 0;
  }

  /** Call before a write. The open commit must then run, even if the write changes nothing. */
  begin(): void {
    if (this.#hasWrites) return;
    this.#hasWrites = true;
    this.#openedMs = performance.now();
  }

  /** Keeps the open commit from closing early, so that what follows a write in the same turn is part of it. */
  keepOpen(): void {
    this.#isKeptOpen = true;
  }

  /** Call after a write that started at `beginMs`. May close the open commit early. */
  afterWrite(beginMs: number): void {
    const nowMs = performance.now();
    this.#openWritingMs += nowMs - beginMs;
    if (this.#inFlight.length > 0 || this.#isKeptOpen) return;
    // Close once the batch has been open for as long as the last commit took. A slow disk still gets few, large
    // commits.
    const openMs = nowMs - this.#openedMs;
    if (openMs >= this.#commitMs && openMs >= BATCH_CLOSE_EARLY_MS_MIN) this.#parts.run(() => this.#closeBatch());
  }

  /** Resolves when all earlier writes are durable. Returns undefined if they already are. */
  flush(): Promise<void> | undefined {
    if (!this.#hasWork) return this.#inFlight.at(-1)?.promise;
    this.schedule();
    return this.#open.promise;
  }

  /** Calls back as soon as no batch is open, with the commit that makes all readable data durable. */
  atBatchClose(callback: (commit: Commit) => void): void {
    if (!this.#replica.isDirty && !this.#hasWrites) return this.#parts.run(() => callback(this.#lastBatchClosed));
    this.#batchCloseWaiters.push(callback);
    this.schedule();
  }

  /** Runs `read` when no batch is open, and resolves once the data it read is durable. Rejects if `read` throws. */
  read<Value>(read: () => Value): Promise<Value> {
    return new Promise((resolve, reject) => {
      this.#readers.add(reject);
      this.atBatchClose((commit) => {
        this.#readers.delete(reject);
        let value: Value;
        try {
          value = read();
        } catch (error) {
          return reject(error as Error);
        }
        commit.promise.then(() => resolve(value), reject);
      });
    });
  }

  // ---------------------------------------------------------------- closing a batch

  /**
   * If there is work, closes the batch at the end of this turn, so that it includes everything that is ready by then.
   */
  schedule(): void {
    if (this.#isScheduled || !this.#isDue) return;
    this.#isScheduled = true;
    soon(() => {
      this.#isScheduled = false;
      if (this.#isDue) this.#parts.run(() => this.#closeBatch());
    });
  }

  get #isDue(): boolean {
    return this.#inFlight.length < this.#inFlightMax && this.#hasWork;
  }

  /**
   * Two commits in flight keep both the main thread and the disk busy, but halve the size of each commit. If most of a
   * commit's time is spent waiting for fsync, one at a time is faster.
   */
  get #inFlightMax(): number {
    const isSlowDisk = this.#commitMs >= BATCH_CLOSE_EARLY_MS_MIN && this.#commitMs > SLOW_DISK_RATIO * this.#writingMs;
    return isSlowDisk ? 1 : COMMITS_MAX;
  }

  /** Submits the open commit to the disk and opens the next one. */
  #closeBatch(): void {
    const { storage, now, committing, batchClosed, failed } = this.#parts;
    const commit = this.#open;
    commit.batchClosed();
    const openedMs = this.#openedMs;
    const batchClosedMs = performance.now();
    const writingMs = this.#openWritingMs;
    this.#openWritingMs = 0;
    const batch = this.#replica.isDirty ? this.#replica.closeBatch(now()) : undefined;
    committing();
    storage.commit().then(
      () => {
        this.#measure(commit, openedMs, batchClosedMs, writingMs);
        this.#durable(commit, batch);
      },
      (cause: HearsayError) => {
        failed(cause);
        if (!commit.hasFailed) commit.fail(cause);
      },
    );
    this.#inFlight.push(commit);
    this.#open = new Commit();
    this.#hasWrites = this.#isKeptOpen = false;
    if (batch !== undefined) batchClosed(this.#replica.takeChanged());
    for (const callback of this.#batchCloseWaiters.splice(0)) callback(commit);
  }

  #measure({ writeCount }: Commit, openedMs: number, batchClosedMs: number, writingMs: number): void {
    const { meter } = this.#parts;
    const nowMs = performance.now();
    meter.commits.observe((nowMs - batchClosedMs) / 1_000);
    if (writeCount > 0) meter.durable.observe((nowMs - openedMs) / 1_000, writeCount);
    this.#writingMs = writingMs;
    // With two commits in flight, the second starts when the first ends.
    this.#commitMs = nowMs - Math.max(batchClosedMs, this.#durableMs);
    this.#durableMs = nowMs;
  }

  // ---------------------------------------------------------------- outcomes

  #durable(commit: Commit, batch: number | undefined): void {
    if (commit.hasFailed) return;
    this.#inFlight.shift();
    // Notify peers first, so that messages do not wait for the writers' continuations.
    this.#parts.run(() => {
      if (batch !== undefined) this.#replica.durable(batch, this.#parts.now());
    });
    commit.succeed();
  }

  /**
   * Fails every commit that will not become durable. Returns how many of the lost writes were not awaited. With
   * `isStorageIntact`, the commits in flight are left to the storage, which may still complete them.
   */
  fail(error: HearsayError, { isStorageIntact = false } = {}): number {
    const keepsInFlight = isStorageIntact || this.#parts.storage.keepsCommits === true;
    let unawaitedCount = 0;
    for (const commit of [...(keepsInFlight ? [] : this.#inFlight.splice(0)), this.#open]) {
      unawaitedCount += commit.unawaitedCount;
      commit.fail(error);
    }
    this.#batchCloseWaiters = [];
    this.rejectReaders(error);
    return unawaitedCount;
  }

  /** Rejects all pending `read` calls. */
  rejectReaders(error: HearsayError): void {
    for (const reject of this.#readers) reject(error);
    this.#readers.clear();
  }
}
