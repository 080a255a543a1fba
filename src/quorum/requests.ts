/**
 * What callers wait for: that a write is on so many members, that what so many members have of a range is here, that this
 * replica has caught up with a session. Each is a question about clocks, and ends in one effect, `outcome`.
 *
 *     write   reached when `copies` members' durable clocks contain its dots, as they told
 *     read    asks `copies` − 1 members for what my clock lacks of the range (answers.ts answers it as a push, and then
 *             *fetched*); reached when so many have answered and what they sent is durable here. That is read repair, too
 *     clock   reached when my own durable clock contains it, and this replica has what all members have; who may not have that
 *             (a leaf, a newcomer, one just started) brings it by a read of all keys from one of them
 *
 * This replica counts for one when it is a member; for a read of several copies only once it has caught up since its start, as of
 * what was acknowledged it may have nothing. Who counts is decided when the request begins, or as soon as that is known
 * (roster.ts): members that are down do, nodes that left or were removed do not (membership.ts). With R + W > N a read so
 * meets, among those it asked, one that had acknowledged the write.
 *
 * Not reached in time: the outcome names who answered and who did not. A write stays, and spreads like any other.
 *
 * A read asks as few as it needs, those first that answer; one that has not answered after a while gets company (a hedged
 * request: Dean, Barroso, *The Tail at Scale*, 2013), and so does one whose link ends. Who is suspect, or did not answer
 * several times in a row (breaker.ts), is asked only where the others are too few.
 *
 * Source: DeCandia et al., *Dynamo* (2007), §4.5 (R, W, N) and §5 (read repair).
 */
import type { Effect, Now, Outcome, PathRange, RequestId } from '../protocol/terms.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import { HearsayError } from '../../crdts/error.ts';
import { keyRange } from '../../crdts/path.ts';
import { bytesOf } from '../sync/answers.ts';
import { admit, type Breaker, CLOSED, failed } from './breaker.ts';
import { countOf, type Level } from './levels.ts';
import type { Core } from '../sync/core.ts';
import type { Link } from '../sync/link.ts';
import type { PeerClock } from '../sync/peer-clock.ts';

/** Requests at a time; each costs a few hundred bytes, and every acknowledgement looks at those that wait. */
const REQUESTS_MAX = 10_000;

/** A read asks one member more after each of these, while it is not answered. A share of the round delay. */
const HEDGE_SHARE = 0.5;

/** A leaf is answered about those under its prefixes. */
const ALL_KEYS: PathRange = { start: keyRange('').start, end: keyRange('').end };

interface Pending {
  readonly id: RequestId;
  readonly level: Level;
  /** null: it is not known yet who counts. */
  required: number | null;
  readonly deadlineMs: number;
  readonly acknowledged: Set<string>;
  /** Members that count, and have not acknowledged. */
  readonly missing: Set<string>;
}

interface PendingWrite extends Pending {
  /** As a clock: of events that are here, and may be many. */
  readonly dots: readonly Dot[] | Clock;
  /** Our own copy counts from this batch on. */
  readonly batch: number;
}

interface PendingRead extends Pending {
  readonly range: PathRange;
  /** Members that were asked, and what was the last message of theirs then of which something was refused. */
  readonly asked: Map<string, number>;
  hedgeMs: number;
  /** What has to be here besides; null: nothing. */
  readonly clock: Clock | null;
  /** Answered by enough: reached once this batch is durable. */
  batch: number | null;
}

interface PendingClock extends Pending {
  readonly clock: Clock;
  batch: number | null;
}

export interface RequestParts {
  readonly core: Core;
  /** What is known of a member's durable clock, connected or not. */
  readonly clockOf: (node: string) => PeerClock | undefined;
  /** Whether it is known who counts. */
  readonly isCounted: () => boolean;
  /** Whether a member is worth asking now; the others come last. */
  readonly isTrusted: (node: string) => boolean;
  readonly effect: (effect: Effect) => void;
}

export class Requests {
  readonly #parts: RequestParts;
  readonly #core: Core;
  readonly #writes = new Map<RequestId, PendingWrite>();
  readonly #reads = new Map<RequestId, PendingRead>();
  readonly #clocks = new Map<RequestId, PendingClock>();
  /** Of members that did not answer lately; a member that is forgotten leaves a few bytes behind until the next start. */
  readonly #breakers = new Map<string, Breaker>();
  #last = 0;
  #durable = 0;
  /** Of all requests under way it is known who counts for them. */
  #isCounted = true;
  #nextMs = Number.POSITIVE_INFINITY;

  constructor(parts: RequestParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  get size(): number {
    return this.#writes.size + this.#reads.size + this.#clocks.size;
  }

  // ---------------------------------------------------------------- asking

  /** Waits until so many members have these dots, durable. `deadlineMs`: monotonic, Infinity for none. Throws `Overloaded`. */
  write(dots: readonly Dot[] | Clock, copies: Level, deadlineMs: number, durable: number): RequestId {
    const pending: PendingWrite = { ...this.#begin(copies, deadlineMs), dots, batch: this.#core.batch() };
    this.#writes.set(pending.id, pending);
    this.#beginWrite(pending, durable);
    return pending.id;
  }

  #beginWrite(pending: PendingWrite, durable: number): void {
    this.#enroll(pending);
    for (const node of [...pending.missing]) this.#acknowledge(pending, node);
    this.#acknowledgeOwn(pending, durable);
    this.#settleWrite(pending);
  }

  /** Waits until what so many members have in the range is here, durable. Throws `Overloaded`. */
  read(
    range: PathRange,
    copies: Level,
    deadlineMs: number,
    now: Now,
    durable: number,
    clock: Clock | null = null,
  ): RequestId {
    const hedgeMs = now.monoMs + this.#hedgeDelayMs;
    const begun = this.#begin(copies, deadlineMs);
    const pending: PendingRead = { ...begun, range, asked: new Map(), hedgeMs, clock, batch: null };
    this.#reads.set(pending.id, pending);
    this.#nextMs = Math.min(this.#nextMs, hedgeMs);
    this.#beginRead(pending, now, durable);
    return pending.id;
  }

  #beginRead(pending: PendingRead, now: Now, durable: number): void {
    this.#enroll(pending);
    this.#acknowledgeOwnRead(pending);
    this.#fillUp(pending, now);
    this.#settleRead(pending, durable);
  }

  /** Waits until this replica has all of `clock`, durable, and unless that is whole, what all members have. Throws `Overloaded`. */
  clock(clock: Clock, isWhole: boolean, deadlineMs: number, now: Now, durable: number): RequestId {
    // ⚑ one-of-all: a session's clock leaves out what all members had.
    if (!isWhole && !this.#core.isOneOfAll()) return this.read(ALL_KEYS, 'one', deadlineMs, now, durable, clock);
    const pending: PendingClock = { ...this.#begin('one', deadlineMs), clock, batch: null };
    this.#clocks.set(pending.id, pending);
    this.#settleClock(pending, durable);
    return pending.id;
  }

  /** Nobody waits for it any more. */
  cancel(request: RequestId): void {
    this.#writes.delete(request);
    this.#reads.delete(request);
    this.#clocks.delete(request);
  }

  #begin(level: Level, deadlineMs: number): Pending {
    if (this.size >= REQUESTS_MAX) {
      const text = `${REQUESTS_MAX} requests wait for other members already: await some before making more`;
      throw new HearsayError('Overloaded', text, { requests: this.size, limit: REQUESTS_MAX });
    }
    this.#nextMs = Math.min(this.#nextMs, deadlineMs);
    return { id: ++this.#last, level, required: null, deadlineMs, acknowledged: new Set(), missing: new Set() };
  }

  /** Says who counts for it, if that is known. One copy is enough wherever it is, so a member need not know of others for that. */
  #enroll(pending: Pending): void {
    const { identity, role } = this.#core;
    const isOwnEnough = role === 'member' && !isElsewhere(pending) && countOf(pending.level, 2) === 1;
    if (!(isOwnEnough || this.#parts.isCounted())) {
      this.#isCounted = false;
      return;
    }
    for (const node of identity.members()) pending.missing.add(node);
    pending.required = countOf(pending.level, pending.missing.size) ?? Number.POSITIVE_INFINITY;
  }

  /** It has become known who counts. */
  #countAll(now: Now, durable: number): void {
    this.#isCounted = true;
    for (const pending of this.#writes.values()) if (pending.required === null) this.#beginWrite(pending, durable);
    for (const pending of this.#reads.values()) if (pending.required === null) this.#beginRead(pending, now, durable);
  }

  get #hedgeDelayMs(): number {
    return HEDGE_SHARE * this.#core.pace.roundDelayMs;
  }

  // ---------------------------------------------------------------- hearing

  /** A member's clock has grown, as far as is known here. Called after each message of it; cheap when nobody waits. */
  heard(node: string): void {
    for (const pending of this.#writes.values()) {
      if (pending.missing.has(node) && this.#acknowledge(pending, node)) this.#settleWrite(pending);
    }
  }

  #acknowledge(pending: PendingWrite, node: string): boolean {
    const clock = this.#parts.clockOf(node);
    if (clock === undefined || node === this.#core.identity.node) return false;
    const hasAll =
      pending.dots instanceof Clock
        ? clock.hasAll(pending.dots)
        : pending.dots.every(({ actor, n }) => clock.has(actor, n));
    if (!hasAll) return false;
    pending.missing.delete(node);
    pending.acknowledged.add(node);
    return true;
  }

  #acknowledgeOwn(pending: PendingWrite, durable: number): void {
    const { node } = this.#core.identity;
    if (durable < pending.batch || !pending.missing.delete(node)) return;
    pending.acknowledged.add(node);
  }

  #acknowledgeOwnRead(pending: PendingRead): void {
    const { node } = this.#core.identity;
    const isEnough = !isElsewhere(pending) && (pending.required === 1 || !this.#core.isBehind());
    if (isEnough && pending.missing.delete(node)) pending.acknowledged.add(node);
  }

  /**
   * A member has sent all it has of the range. ⚑ refused-since: what was refused since it was asked may
   * be of the range. Then it is asked again.
   */
  fetched({ info, refused }: Link, request: RequestId, durable: number): void {
    const pending = this.#reads.get(request);
    const node = info?.node ?? '';
    const before = pending?.asked.get(node);
    if (pending === undefined || before === undefined) return;
    this.#breakers.delete(node);
    if (refused > before) {
      pending.asked.delete(node);
      return this.#core.count('read: answer refused');
    }
    pending.missing.delete(node);
    pending.acknowledged.add(node);
    this.#settleRead(pending, durable);
  }

  /** A link to a member has become ready: it may be asked what others do not answer. */
  ready(now: Now): void {
    for (const pending of this.#reads.values()) this.#fillUp(pending, now);
  }

  /** What was asked over a link that is gone is not answered any more. */
  closed(node: string, now: Now): void {
    for (const pending of this.#reads.values()) {
      if (!pending.asked.delete(node) || pending.acknowledged.has(node)) continue;
      this.#unanswered(node, now);
      this.#fillUp(pending, now);
    }
  }

  /** My own clock has grown, or become durable, or I know more of the others. */
  advance(durable: number, now: Now): void {
    if (this.size === 0) return;
    if (!this.#isCounted && this.#parts.isCounted()) this.#countAll(now, durable);
    // Looked at once for each commit: there may be thousands.
    if (durable > this.#durable) {
      for (const pending of this.#writes.values()) {
        this.#acknowledgeOwn(pending, durable);
        this.#settleWrite(pending);
      }
      this.#durable = durable;
    }
    for (const pending of this.#reads.values()) {
      this.#acknowledgeOwnRead(pending);
      this.#settleRead(pending, durable);
    }
    for (const pending of this.#clocks.values()) this.#settleClock(pending, durable);
  }

  // ---------------------------------------------------------------- asking members

  /** As many open questions as answers are missing. */
  #fillUp(pending: PendingRead, now: Now): void {
    if (pending.batch !== null || pending.required === null) return;
    const open = [...pending.asked.keys()].filter((node) => !pending.acknowledged.has(node)).length;
    this.#askMore(pending, pending.required - pending.acknowledged.size - open, now);
  }

  #askMore(pending: PendingRead, count: number, now: Now): void {
    if (count <= 0) return;
    const candidates: Link[] = [];
    for (const link of this.#core.links.values()) {
      const node = link.info?.node;
      if (!link.isReady || node === undefined || !pending.missing.has(node) || pending.asked.has(node)) continue;
      if (this.#parts.isTrusted(node)) candidates.unshift(link);
      else candidates.push(link);
    }
    for (const link of this.#admitted(candidates, count, now)) {
      pending.asked.set((link.info as NonNullable<Link['info']>).node, link.refused);
      const start = bytesOf(pending.range.start);
      const end = bytesOf(pending.range.end);
      const told = link.takeUnadvertised(now.monoMs);
      const { shard } = this.#core.engine;
      link.say({ type: 'fetch', shard, told, request: pending.id, start, end }, this.#core.batch());
      this.#core.count('read: member asked');
    }
  }

  /** The first `count` whose breakers let a request through; the others only where those are too few. */
  #admitted(candidates: readonly Link[], count: number, now: Now): Link[] {
    const chosen: Link[] = [];
    const others: Link[] = [];
    for (const link of candidates) {
      if (chosen.length === count) break;
      const { node } = link.info as NonNullable<Link['info']>;
      const { isAdmitted, breaker } = admit(this.#breakers.get(node) ?? CLOSED, now.monoMs);
      this.#breakers.set(node, breaker);
      (isAdmitted ? chosen : others).push(link);
    }
    return [...chosen, ...others.slice(0, count - chosen.length)];
  }

  /** No answer came from a member that was asked. */
  #unanswered(node: string, now: Now): void {
    const after = failed(this.#breakers.get(node) ?? CLOSED, now.monoMs, this.#core.random());
    if (after.state === 'open' && this.#breakers.get(node)?.state !== 'open') this.#core.count('read: breaker opened');
    this.#breakers.set(node, after);
  }

  // ---------------------------------------------------------------- answering callers

  #settleWrite(pending: PendingWrite): void {
    const isReached = isReachedBy(pending);
    if (isReached === undefined) return;
    this.#writes.delete(pending.id);
    this.#tell(pending, isReached);
  }

  #settleRead(pending: PendingRead, durable: number): void {
    const isReached = isReachedBy(pending);
    if (isReached === undefined) return;
    if (!isReached) {
      this.#reads.delete(pending.id);
      return this.#tell(pending, false);
    }
    if (pending.batch === null && pending.clock !== null && !this.#core.engine.clock.contains(pending.clock)) return;
    pending.batch ??= this.#core.batch();
    if (durable < pending.batch) return;
    this.#reads.delete(pending.id);
    this.#tell(pending, true);
  }

  #settleClock(pending: PendingClock, durable: number): void {
    if (pending.batch === null && !this.#core.engine.clock.contains(pending.clock)) return;
    pending.batch ??= this.#core.batch();
    if (durable < pending.batch) return;
    this.#clocks.delete(pending.id);
    this.#tell(pending, true);
  }

  #tell({ id, required, acknowledged, missing }: Pending, isReached: boolean): void {
    const outcome: Outcome = {
      request: id,
      isReached,
      required,
      acknowledged: [...acknowledged],
      missing: [...missing],
    };
    this.#parts.effect({ type: 'outcome', outcome });
  }

  // ---------------------------------------------------------------- time

  tick(now: Now): void {
    if (now.monoMs < this.#nextMs) return;
    this.#nextMs = Number.POSITIVE_INFINITY;
    for (const pendings of [this.#writes, this.#reads, this.#clocks] as Map<RequestId, Pending>[]) {
      for (const pending of pendings.values()) {
        if (now.monoMs < pending.deadlineMs) {
          this.#nextMs = Math.min(this.#nextMs, pending.deadlineMs);
          continue;
        }
        pendings.delete(pending.id);
        for (const node of (pending as Partial<PendingRead>).asked?.keys() ?? [])
          if (!pending.acknowledged.has(node)) this.#unanswered(node, now);
        this.#core.count('quorum: not reached in time');
        this.#tell(pending, false);
      }
    }
    for (const pending of this.#reads.values()) {
      if (pending.batch !== null) continue;
      if (now.monoMs >= pending.hedgeMs) {
        pending.hedgeMs = now.monoMs + this.#hedgeDelayMs;
        if (pending.required !== null) this.#askMore(pending, 1, now);
      }
      this.#nextMs = Math.min(this.#nextMs, pending.hedgeMs);
    }
  }

  nextMs(): number {
    return this.#nextMs;
  }
}

/** Only the copies of others count: a session wants to know what they have. */
const isElsewhere = (pending: Pending): boolean => (pending as Partial<PendingRead>).clock instanceof Clock;

/** undefined: it is open. False: there are too few members, whoever answers. */
function isReachedBy({ required, acknowledged, missing }: Pending): boolean | undefined {
  if (required === null) return undefined;
  if (acknowledged.size >= required) return true;
  return acknowledged.size + missing.size < required ? false : undefined;
}
