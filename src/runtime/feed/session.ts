/**
 * One consumer's session at one member. docs/internals/FEED.md explains the design.
 *
 *     finder.ts ──▶ pending spaces ──holder.ts reads a page──▶ outbox.ts ──next──▶ the consumer ──ack──▶ stored marks
 *
 * Several spaces are read at once, and one space never twice at once. Reading pauses while the outbox is full, so a slow
 * consumer costs little memory, and gets only the latest state of each key. backlog.ts has the exception.
 *
 * A *mark* says how far one space has been delivered, and the *head* is the feed's stored status (src/core/feed/marks.ts).
 * A *listing* delivers all keys of a space, and a *walk* only those that changed after the mark (src/core/feed/page.ts).
 * Each piece of work carries `sinceMs`, the wall-clock time from which its changes may date (backlog.ts).
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { setRegister } from '../../../crdts/types/register.ts';
import { type Head, type Mark, pathOfHead, staleSinceMs } from '../../core/feed/marks.ts';
import type { Page } from '../../core/feed/page.ts';
import { unlessAborted } from '../../platform/system/abort.ts';
import { onAbort } from '../../platform/system/on-abort.ts';
import { check } from '../../platform/system/checks.ts';
import { Task } from '../../platform/system/task.ts';
import type { ReservableLease } from '../coordination/lease.ts';
import { Backlog } from './backlog.ts';
import type { FeedSession, SessionBatch } from './contract.ts';
import { Finder, type Found } from './finder.ts';
import { LocalHolder } from './holder.ts';
import type { FeedMember } from './member.ts';
import { Outbox } from './outbox.ts';
import { encodePosition, type Position } from './position.ts';
import { NO_SLOT, Progress } from './progress.ts';

/** The exclusive right to a feed. */
export type FeedLease = Pick<ReservableLease, 'signal' | 'isHeld' | 'release' | 'reserve'>;

export interface SessionParts {
  readonly member: FeedMember;
  readonly name: string;
  /** The head at the start of the session. It is never updated: `#head()` computes the current one. */
  readonly head: Head;
  readonly lease: FeedLease;
  /** The position that the consumer has saved. If it is ahead of `head`, its marks replace the stored ones. */
  readonly from: Position | undefined;
  /** Whether named spaces are enabled. If not, the session covers them from the time that they are. */
  readonly areSpacesOn: boolean;
  readonly changesMax: number | undefined;
}

/** The spaces that are read at once. Each read may hold a page. */
const READS_MAX = 8;
/** The most batches that may be delivered but not acknowledged. Each keeps its marks in memory. */
const UNACKNOWLEDGED_MAX = 100;
/** The records in one write. */
const EDITS_MAX = 2_000;

/** The longest time for which `reserve` guarantees the feed to a remote consumer. A lease rarely has much more left. */
export const RESERVED_MS_MAX = 5_000;

/** Null is the default space. */
type SpaceName = string | null;

export class Session implements FeedSession {
  readonly signal: AbortSignal;
  readonly #parts: SessionParts;
  readonly #task: Task;
  readonly #progress: Progress;
  readonly #outbox: Outbox;
  readonly #backlog: Backlog;
  /** Undefined if the feed covers no named spaces, or while they are not enabled. */
  #finder: Finder | undefined;
  readonly #unwatch: () => void;
  /** The spaces that wait to be read. A space that changes during its read is both here and in `#reading`. */
  readonly #pending = new Map<SpaceName, Found>();
  readonly #reading = new Map<SpaceName, Found>();
  /** The spaces whose unfinished listing this session has read from. */
  readonly #listings = new Set<SpaceName>();
  /** See `Head`. It lasts until everything is acknowledged. */
  #isRelisting: boolean;
  /** Whether the default space waits for the next tick, because its read has failed. */
  #isDefaultPaused = false;
  /** Whether a call of `#advance` is scheduled. */
  #isWoken = false;
  /** Makes a waiting `next` check again. */
  #wakeConsumer: (() => void) | undefined;
  /** The `isCaughtUp` of the last batch. While it is false, `next` may return an empty batch just to report true. */
  #isCaughtUpSaid = false;
  /** The last failure of a read or of the finder. The head shows it for `sweepMs`, and only while the feed is behind. */
  #error: { readonly text: string; readonly monoMs: number } | undefined;
  /** The monotonic time at which the head is stored again, even if nothing has changed. */
  #nextReportMs = 0;
  /** The latest `#store`. It resolves only after all earlier ones. */
  #storing: Promise<unknown> = Promise.resolve();
  /** What the latest `#store` wrote. A tick stores the head again if these fields have changed. */
  #reported: Pick<Head, 'behindMs' | 'error'> | undefined;
  #ended: Promise<void> = Promise.resolve();
  /** Set from the first `reserve` until `close`. It resolves once the head says so. */
  #reserved: Promise<void> | undefined;

  /** If this throws, the caller must release the lease. */
  constructor(parts: SessionParts) {
    const { member, head, lease, from } = parts;
    const sinceMs = staleSinceMs(head);
    this.#parts = parts;
    this.#isRelisting = head.isRelisting === true;
    this.#progress = new Progress(member.home.engine, head.generation);
    this.#outbox = new Outbox(from?.sequence ?? head.sequence, member.limits.batchChanges, parts.changesMax);
    this.#backlog = new Backlog(this.#outbox, sinceMs, () => this.#unread());
    // A feed whose sequence is still 0 begins with a reset.
    if (this.#outbox.taken === 0) this.#outbox.add({ changes: [{ type: 'reset' }], updates: [], sinceMs });
    this.#finder = head.spaces === null || !parts.areSpacesOn ? undefined : this.#newFinder(head.spaces, sinceMs);
    this.#unwatch = head.defaultSpace ? member.home.watch(head.prefix, () => this.#defaultChanged(true)) : () => {};
    if (head.defaultSpace) this.#found(null, { sinceMs, isUnsure: false, agreed: null });
    this.#task = new Task(member.environment, new Set(), lease.signal);
    this.signal = this.#task.signal;
    onAbort(this.signal, () => void (this.#ended = this.#end()));
    this.#guard(() => {
      for (const [space, mark] of from !== undefined && from.sequence > head.sequence ? from.marks : [])
        this.#outbox.add({ changes: [], updates: this.#progress.setMark(this.#slotOf(space), space, mark), sinceMs });
      this.#tick();
    });
  }

  #newFinder(prefix: string, sinceMs: number): Finder {
    const { member } = this.#parts;
    return new Finder({
      member,
      prefix,
      sinceMs,
      progress: this.#progress,
      outbox: this.#outbox,
      nowMs: () => this.#nowMs(),
      hasRoom: () => this.#pending.size < member.limits.pendingMax,
      found: (space, found) => this.#found(space, found),
      failed: (error) => this.#failed(error),
      wake: () => this.#wake(),
    });
  }

  #findOnceEnabled(prefix: string): void {
    const { member } = this.#parts;
    const start = (): void => {
      this.#finder ??= this.#newFinder(prefix, this.#nowMs());
      this.#wake();
    };
    // If they are still off, the next tick asks again.
    void member.spaces.whenOn(this.signal).then(
      () => this.#guard(start),
      () => {},
    );
  }

  #slotOf(space: SpaceName): number {
    return space === null ? NO_SLOT : (this.#finder?.slotOf(space) ?? NO_SLOT);
  }

  // ---------------------------------------------------------------- the consumer's calls

  async next(signal?: AbortSignal, changesMax?: number): Promise<SessionBatch> {
    const outbox = this.#outbox;
    outbox.changesMax = changesMax ?? outbox.changesMax;
    for (;;) {
      signal?.throwIfAborted();
      this.#checkHeld();
      if (!outbox.isEmpty || (!this.#isCaughtUpSaid && this.#backlog.isDelivered())) break;
      await unlessAborted(this.#task.race(new Promise<void>((resolve) => (this.#wakeConsumer = resolve))), signal);
    }
    if (outbox.taken - outbox.acknowledged >= UNACKNOWLEDGED_MAX && !outbox.isEmpty) {
      const text = `${UNACKNOWLEDGED_MAX} batches of the feed are not acknowledged. Call batch.ack() after handling a batch.`;
      throw new HearsayError('FeedUnacknowledged', text, { limit: UNACKNOWLEDGED_MAX });
    }
    const changes = outbox.isEmpty ? [] : outbox.take();
    const { base, marks } = outbox.unstored();
    const position = encodePosition(this.#parts.head.generation, base, outbox.taken, marks);
    this.#isCaughtUpSaid = this.#backlog.batchTaken();
    this.#wake();
    return { changes, isCaughtUp: this.#isCaughtUpSaid, sequence: outbox.taken, position };
  }

  async ack(sequence: number): Promise<void> {
    this.#checkHeld();
    const isTaken = Number.isSafeInteger(sequence) && sequence <= this.#outbox.taken;
    check('sequence', sequence, isTaken, 'the number of a delivered batch');
    const isNew = sequence > this.#outbox.acknowledged;
    this.#outbox.acknowledge(sequence);
    await this.#task.race(isNew ? this.#store() : this.#storing);
  }

  async reserve(): Promise<number> {
    this.#checkHeld();
    if (this.#reserved === undefined) {
      // `#store` computes `isReserved` from this field before it returns, so the field needs a placeholder first.
      this.#reserved = Promise.resolve();
      this.#reserved = this.#store();
    }
    await this.#task.race(this.#reserved);
    this.#checkHeld();
    return Math.min(this.#parts.lease.reserve(), RESERVED_MS_MAX);
  }

  async close(): Promise<void> {
    this.#reserved = undefined;
    this.stop(new HearsayError('Closing', 'The session of the feed has ended.'));
    await this.#ended;
    await this.#parts.lease.release();
  }

  /** Ends the session without its consumer's consent. */
  stop(reason: Error): void {
    this.#task.abort(reason);
  }

  /** The last report says that the feed has no consumer. */
  async #end(): Promise<void> {
    this.#unwatch();
    this.#finder?.holders.close();
    await this.#store().catch(() => {});
    // A remote consumer may be cut off, and still at work.
    if (this.#reserved === undefined) await this.#parts.lease.release();
  }

  /** ⚑ feed-lease: after a pause, the lease may have ended before its timer says so. */
  #checkHeld(): void {
    if (!this.#parts.lease.isHeld()) this.#task.abort(leaseLost());
    this.signal.throwIfAborted();
  }

  // ---------------------------------------------------------------- reading

  /** The times of all work that has not reached the outbox. */
  *#unread(): Generator<number> {
    for (const spaces of [this.#reading, this.#pending]) for (const { sinceMs } of spaces.values()) yield sinceMs;
    yield* this.#finder?.doubts() ?? [];
  }

  #nowMs(): number {
    return this.#backlog.timeOf(this.#parts.member.environment.now().wallMs);
  }

  #defaultChanged(isBusy: boolean): void {
    this.#found(null, { sinceMs: this.#nowMs(), isUnsure: false, agreed: null, isBusy });
    this.#wake();
  }

  /** Queues a space for reading. If it is queued already, the entry keeps the earlier times and the flags of both. */
  #found(space: SpaceName, found: Found): void {
    const earlier = this.#pending.get(space) ?? found;
    const sinceMs = Math.min(earlier.sinceMs, found.sinceMs);
    const unlistedMs = Math.min(earlier.unlistedMs ?? earlier.sinceMs, found.unlistedMs ?? found.sinceMs);
    const [isUnsure, isBusy] = [earlier.isUnsure || found.isUnsure, earlier.isBusy || found.isBusy];
    this.#pending.set(space, { sinceMs, unlistedMs, isUnsure, isBusy, agreed: found.agreed });
  }

  /**
   * Schedules `#advance` on a timer, because the caller may be a callback of a replica. The timer also lets other work run
   * between the pages of a long listing.
   */
  #wake(): void {
    if (this.#isWoken) return;
    this.#isWoken = true;
    this.#task.after(0, () => {
      this.#isWoken = false;
      this.#guard(() => this.#advance());
    });
  }

  /** Runs the action unless the session has ended. An error ends the session. */
  #guard(action: () => void): void {
    try {
      if (!this.signal.aborted) action();
    } catch (error) {
      this.#task.abort(error);
    }
  }

  /** Starts as many reads as the limits allow. With a full outbox, it only reads ahead (backlog.ts). */
  #advance(): void {
    for (const [space, found] of this.#pending) {
      const { isFull } = this.#outbox;
      if (this.#reading.size >= READS_MAX || (isFull && !this.#backlog.canReadAhead)) break;
      if (isFull && !this.#backlog.isGrowing(found)) continue;
      if (this.#reading.has(space) || (space === null && this.#isDefaultPaused)) continue;
      this.#pending.delete(space);
      this.#reading.set(space, found);
      void this.#read(space, this.#slotOf(space), found).then(() => {
        this.#reading.delete(space);
        this.#wakeConsumer?.();
        this.#wake();
      });
    }
    this.#finder?.advance();
    this.#wakeConsumer?.();
  }

  /** Reads one page into the outbox. Never rejects: the finder retries a named space, and the next tick the default one. */
  async #read(space: SpaceName, slot: number, found: Found): Promise<void> {
    const { member, head } = this.#parts;
    const { prefix } = head;
    const { changesMax } = this.#outbox;
    const { sinceMs, isUnsure, agreed } = found;
    const finder = this.#finder as Finder;
    try {
      const mark = this.#markOf(slot, space);
      if (space === null)
        return await this.#take(
          space,
          slot,
          found,
          await new LocalHolder(member).readDefault({ prefix, mark, changesMax }),
        );
      if (mark?.isDeleted === true) return;
      finder.checkReachable(slot);
      const page = await finder.holders.read({ space, prefix, mark, changesMax, isUnsure, agreed });
      // The listing finds out whether a quorum has the deletion.
      if (page === 'deleted') finder.retry(slot, sinceMs);
      else if (page !== null) await this.#take(space, slot, found, page);
    } catch (error) {
      this.#failed(error);
      if (space !== null) {
        finder.retry(slot, Math.min(sinceMs, this.#pending.get(space)?.sinceMs ?? sinceMs));
        // A report that has arrived meanwhile does not know that the space must still catch up.
        return void this.#pending.delete(space);
      }
      this.#isDefaultPaused = true;
      this.#found(space, found);
    }
  }

  /**
   * ⚑ feed-relisted: the consumer may have seen a later listing begin, without acknowledging that. The rest of the earlier
   * one would complete it, and so delete the keys in between.
   */
  #markOf(slot: number, space: SpaceName): Mark | undefined {
    const mark = this.#progress.markOf(slot, space);
    const isInherited = mark?.cursor !== '' && !this.#listings.has(space);
    return isInherited && this.#parts.head.isRelisting === true ? undefined : mark;
  }

  /** Adds a page to the outbox, and queues the space again if it has more pages. */
  async #take(space: SpaceName, slot: number, found: Found, { changes, bytes, mark, isDone }: Page): Promise<void> {
    // A space that has a mark is being listed again. Store `isRelisting` before the consumer can see that (`#markOf`).
    if (changes[0]?.type === 'listing-begins' && this.#progress.markOf(slot, space) !== undefined) {
      const isStored = this.#isRelisting;
      this.#isRelisting = true;
      await (isStored ? this.#storing : this.#store());
    }
    if (this.signal.aborted || this.#progress.markOf(slot, space)?.isDeleted === true) return;
    this.#outbox.add({ changes, bytes, updates: this.#progress.setMark(slot, space, mark), sinceMs: found.sinceMs });
    if (mark.cursor === '') this.#listings.delete(space);
    else this.#listings.add(space);
    if (isDone) return;
    // A listing delivers all that was found before it began. The walk after it is newer work.
    const unlistedMs = changes[0]?.type === 'listing-begins' ? this.#nowMs() : (found.unlistedMs ?? found.sinceMs);
    const sinceMs = changes.at(-1)?.type === 'listing-ends' ? unlistedMs : found.sinceMs;
    this.#found(space, { ...found, sinceMs, unlistedMs, isUnsure: false });
  }

  #failed(error: unknown): void {
    const text = error instanceof Error ? error.message : String(error);
    this.#error = { text, monoMs: this.#parts.member.environment.now().monoMs };
  }

  // ---------------------------------------------------------------- storing

  #tick(): void {
    const { member, head } = this.#parts;
    const { monoMs } = member.environment.now();
    this.#checkHeld();
    this.#task.after(member.limits.tickMs, () => this.#guard(() => this.#tick()));
    this.#isDefaultPaused = false;
    const isReportDue = monoMs >= this.#nextReportMs;
    const { behindMs, error } = this.#head();
    const isNews = behindMs !== this.#reported?.behindMs || error !== this.#reported.error;
    if (isReportDue || isNews || this.#outbox.storableCount > 0) void this.#store().catch(() => {});
    this.#finder?.tick();
    if (head.spaces !== null && this.#finder === undefined) this.#findOnceEnabled(head.spaces);
    if (isReportDue) {
      this.#nextReportMs = monoMs + member.limits.sweepMs;
      // Its mark must keep up with the system records, or their tombstones would be kept for it.
      if (head.defaultSpace) this.#defaultChanged(false);
    }
    this.#advance();
  }

  /** Writes the acknowledged marks and the head. If a quorum does not confirm them, the session ends. */
  #store(): Promise<void> {
    const { member, name, lease } = this.#parts;
    const sequence = this.#outbox.acknowledged;
    const write = async (): Promise<void> => {
      if (!lease.isHeld()) throw leaseLost();
      const edits = this.#progress.editsOf(this.#outbox.takeStorable());
      edits.push(setRegister(pathOfHead(name), { ...(this.#reported = this.#head()) }, 0));
      const writes: Promise<unknown>[] = [this.#storing];
      while (edits.length > 0) writes.push(member.home.write(edits.splice(0, EDITS_MAX)));
      await Promise.all(writes);
      this.#outbox.stored(sequence);
    };
    const stored = write();
    stored.catch((error: unknown) => this.#task.abort(error));
    return (this.#storing = stored);
  }

  #head(): Head {
    const { member, head } = this.#parts;
    const { monoMs, wallMs } = member.environment.now();
    const waiting = this.#outbox.waiting();
    const found = [...this.#pending.keys(), ...this.#reading.keys()];
    const times = [...waiting.map(({ sinceMs }) => sinceMs), ...this.#unread()];
    const behindMs = times.reduce((a, b) => Math.min(a, b), Infinity);
    if (behindMs === Infinity) this.#isRelisting = false;
    const isFailing = behindMs < Infinity && monoMs - (this.#error?.monoMs ?? -Infinity) < member.limits.sweepMs;
    return {
      ...head,
      sequence: this.#outbox.acknowledged,
      node: this.signal.aborted ? null : member.node(),
      isReserved: this.#reserved !== undefined,
      isRelisting: this.#isRelisting,
      updatedMs: wallMs,
      behindMs: behindMs < Infinity ? behindMs : null,
      pendingSpaces: new Set([...waiting.flatMap(({ spaces }) => spaces), ...found]).size,
      error: isFailing ? (this.#error?.text ?? null) : null,
    };
  }
}

export const leaseLost = (): HearsayError => new HearsayError('LeaseLost', 'The lease on the feed has ended.');
