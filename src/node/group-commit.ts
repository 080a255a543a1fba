/**
 * Group commit: what is written in one moment becomes durable together.
 *
 *     writes ─▶ open ──seal──▶ under way ──the disk has it──▶ durable      peers are told, then those who wrote
 *                │                 │
 *                └───── the disk fails, or the replica ─────▶ failed       all of them at once
 *
 * The open commit collects the writes of one turn of the event loop, and is sealed when the turn ends. While `COMMITS_MAX` are
 * under way, it stays open and grows. So the disk sets the pace, and 256 writers who wait share its every sync. A long turn
 * seals before its end when the disk has nothing to do: else the two would wait for each other.
 *
 * Always true: one commit is open; commits are sealed, handed to the disk and told as durable in one order.
 */
import type { HearsayError } from '../../crdts/error.ts';
import type { Path } from '../../crdts/path.ts';
import type { Meter } from '../telemetry/meter.ts';
import type { Storage } from '../storage/contract.ts';
import { soon } from '../system/timers.ts';
import type { Now } from '../protocol/terms.ts';
import type { ReplicaCore } from '../replica/contract.ts';
import { COMMITS_MAX, BATCH_CLOSE_EARLY_MS_MIN, SLOW_DISK_RATIO } from './limits.ts';

export interface Follower {
  batchClosed(): void;
  settled(error?: HearsayError): void;
}

/**
 * Writes that become durable together. They share one promise, made only when somebody asks for it, and the commit knows how many
 * of them nobody awaits.
 */
export class Commit {
  #followers: Follower[] | undefined;
  #state: 'pending' | 'durable' | HearsayError = 'pending';
  #promise: Promise<void> | undefined;
  #resolve: (() => void) | undefined;
  #reject: ((error: HearsayError) => void) | undefined;
  #writeCount = 0;
  #awaitedCount = 0;

  /** Resolves once it is durable; made only when asked for. */
  get promise(): Promise<void> {
    return (this.#promise ??= this.#newPromise());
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

  /** How many writes wait for it, awaited or not. */
  get writeCount(): number {
    return this.#writeCount;
  }

  /** Writes that nobody awaits. */
  get unawaitedCount(): number {
    return this.#writeCount - this.#awaitedCount;
  }

  /** For `Write`: there is one more, or one more is awaited. */
  count(what: 'write' | 'awaited'): void {
    if (what === 'write') this.#writeCount++;
    else this.#awaitedCount++;
  }

  /** For those who trace it: told when it is closed, and what becomes of it. */
  follow(follower: Follower): void {
    if (this.#state !== 'pending') follower.settled(this.#state === 'durable' ? undefined : this.#state);
    else (this.#followers ??= []).push(follower);
  }

  /** It is closed, and on its way. */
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

/** What waits for nothing. */
export const DURABLE = new Commit();
DURABLE.succeed();

export interface GroupCommitParts {
  readonly storage: Storage;
  readonly replica: ReplicaCore;
  readonly meter: Meter;
  readonly now: () => Now;
  /** Carries out an action, then what follows from it. After the node's end it does nothing. */
  readonly run: (action: () => void) => void;
  /** Called last before each commit: what it puts into the storage is part of that commit. */
  readonly committing: () => void;
  /** As `NodeEvents.sealed`. */
  readonly batchClosed: (changed: readonly Path[] | null) => void;
  /** The disk has failed: `fail` is to follow. */
  readonly failed: (cause: unknown) => void;
}

export class GroupCommit {
  readonly #parts: GroupCommitParts;
  readonly #replica: ReplicaCore;
  #open = new Commit();
  #hasWrites = false;
  /** The oldest first. */
  readonly #underWay: Commit[] = [];
  #isScheduled = false;
  #batchCloseWaiters: ((commit: Commit) => void)[] = [];
  /** Who waits for `read`. */
  readonly #readers = new Set<(error: Error) => void>();

  /** When the first write of the open commit was made, and what was spent in writing since. */
  #openedMs = 0;
  #openWritingMs = 0;
  /** When the last commit became durable, what the disk took for it, and what its writes had taken. */
  #durableMs = 0;
  #commitMs = Number.POSITIVE_INFINITY;
  #writingMs = Number.POSITIVE_INFINITY;

  constructor(parts: GroupCommitParts) {
    this.#parts = parts;
    this.#replica = parts.replica;
  }

  // ---------------------------------------------------------------- the open commit

  /** What the writes of now wait for. */
  get open(): Commit {
    return this.#open;
  }

  /** What makes durable all that can be read now. */
  get current(): Commit {
    return this.#replica.isDirty ? this.#open : this.#lastBatchClosed;
  }

  get #lastBatchClosed(): Commit {
    return this.#underWay.at(-1) ?? DURABLE;
  }

  get #hasWork(): boolean {
    return this.#replica.isDirty || this.#hasWrites || this.#batchCloseWaiters.length > 0;
  }

  /** Before a write: the open commit is for somebody, even if nothing comes of it. */
  begin(): void {
    if (this.#hasWrites) return;
    this.#hasWrites = true;
    this.#openedMs = performance.now();
  }

  /** After a write that began at `beginMs`: it may have filled the open commit. */
  wrote(beginMs: number): void {
    const nowMs = performance.now();
    this.#openWritingMs += nowMs - beginMs;
    if (this.#underWay.length > 0) return;
    // Putting it together has taken as long as the last commit did. A slow disk still gets few large ones.
    const openMs = nowMs - this.#openedMs;
    if (openMs >= this.#commitMs && openMs >= BATCH_CLOSE_EARLY_MS_MIN) this.#parts.run(() => this.#closeBatch());
  }

  /** Undefined when all is durable; else resolves once all that was written up to now is. */
  flush(): Promise<void> | undefined {
    if (!this.#hasWork) return this.#underWay.at(-1)?.promise;
    this.schedule();
    return this.#open.promise;
  }

  /** Calls back when all that can be read is sealed, at once if it is, with the commit that makes it durable. */
  atBatchClose(callback: (commit: Commit) => void): void {
    if (!this.#replica.isDirty && !this.#hasWrites) return this.#parts.run(() => callback(this.#lastBatchClosed));
    this.#batchCloseWaiters.push(callback);
    this.schedule();
  }

  /** What `read` gives at such a moment, once that is durable. Rejects with what `read` throws. */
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

  // ---------------------------------------------------------------- sealing

  /** Seals at the end of this turn, if there is anything, so that everything else that is ready by then goes along. */
  schedule(): void {
    if (this.#isScheduled || !this.#isDue) return;
    this.#isScheduled = true;
    soon(() => {
      this.#isScheduled = false;
      if (this.#isDue) this.#parts.run(() => this.#closeBatch());
    });
  }

  get #isDue(): boolean {
    return this.#underWay.length < this.#underWayMax && this.#hasWork;
  }

  /**
   * Two under way keep main thread and disk busy at once, and make every commit half as large. Where most of a commit is
   * waiting for a sync, one at a time is faster.
   */
  get #underWayMax(): number {
    const isSlowDisk = this.#commitMs >= BATCH_CLOSE_EARLY_MS_MIN && this.#commitMs > SLOW_DISK_RATIO * this.#writingMs;
    return isSlowDisk ? 1 : COMMITS_MAX;
  }

  /** Hands the open commit to the disk, and opens the next one. */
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
    storage.commit().then(() => {
      this.#measure(commit, openedMs, batchClosedMs, writingMs);
      this.#durable(commit, batch);
    }, failed);
    this.#underWay.push(commit);
    this.#open = new Commit();
    this.#hasWrites = false;
    if (batch !== undefined) batchClosed(this.#replica.takeChanged());
    for (const callback of this.#batchCloseWaiters.splice(0)) callback(commit);
  }

  #measure({ writeCount }: Commit, openedMs: number, batchClosedMs: number, writingMs: number): void {
    const { meter } = this.#parts;
    const nowMs = performance.now();
    meter.commits.observe((nowMs - batchClosedMs) / 1_000);
    if (writeCount > 0) meter.durable.observe((nowMs - openedMs) / 1_000, writeCount);
    this.#writingMs = writingMs;
    // Of two that were under way at once, the second begins when the first has ended.
    this.#commitMs = nowMs - Math.max(batchClosedMs, this.#durableMs);
    this.#durableMs = nowMs;
  }

  // ---------------------------------------------------------------- what becomes of them

  #durable(commit: Commit, batch: number | undefined): void {
    if (commit.hasFailed) return;
    this.#underWay.shift();
    // Peers first: what they are told need not wait until those who wrote have gone on.
    this.#parts.run(() => {
      if (batch !== undefined) this.#replica.durable(batch, this.#parts.now());
    });
    commit.succeed();
  }

  /** All that is not durable is lost. Returns how many writes of it nobody awaits. */
  fail(error: HearsayError): number {
    let unawaitedCount = 0;
    for (const commit of [...this.#underWay.splice(0), this.#open]) {
      unawaitedCount += commit.unawaitedCount;
      commit.fail(error);
    }
    this.#batchCloseWaiters = [];
    this.rejectReaders(error);
    return unawaitedCount;
  }

  /** Nothing will be read any more. */
  rejectReaders(error: HearsayError): void {
    for (const reject of this.#readers) reject(error);
    this.#readers.clear();
  }
}
