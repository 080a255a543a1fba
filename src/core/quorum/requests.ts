/**
 * Tracks pending quorum writes, quorum reads and session waits. Each request waits for a condition on clocks, and ends
 * with one `outcome` effect. `copies` is the number of members that the request requires.
 *
 *     write   succeeds when `copies` members have reported durable clocks that contain the write's dots
 *     read    asks `copies` − 1 other members for the records that this replica lacks in a range of paths
 *             (answers.ts); succeeds when they have replied and their records are durable here, so the read
 *             also repairs this replica
 *     clock   a session wait; succeeds when the local durable clock contains the session's clock
 *
 * A partial session token omits the dots that all members have (session.ts), so its wait also needs those to be here. A
 * replica that may lack them (a leaf, or a new or restarted member) therefore reads all keys from one member as well.
 *
 * This replica counts as one copy if it is a member. But for a read of several copies, it does not count until it has
 * caught up after starting, because it may lack writes that it once acknowledged.
 *
 * The set of members is fixed when the request begins, or as soon as it is known (roster.ts). It includes members that
 * are down, but not nodes that left or were removed (membership.ts). So if the copies of a read (R) and of a write (W)
 * add up to more than the number of members (N), the read includes a member that acknowledged the write.
 *
 * sync/holders.ts decides which answers are enough. In a space, the requests start again when its holders change.
 *
 * A leaf's write must also be accepted. It fails once it is refused or withheld (replica/outcomes/outcomes.ts).
 *
 * A leaf that is linked to too few members asks those about the others (replica/leaves/leaf-quorums.ts). So does a
 * member, for a write in the default space (relays.ts).
 *
 * If the deadline passes, the outcome lists which members responded and which did not. A write is not rolled back, and
 * it replicates like any other.
 *
 * A read asks as few members as it needs, and prefers responsive ones. If a member is slow or its link closes, the read
 * asks another (a hedged request: Dean, Barroso, *The Tail at Scale*, 2013). A member that the failure detector
 * suspects, or that has failed repeatedly (breaker.ts), is asked only if there are too few others.
 *
 * A `batch` is the number of a local batch, and `durable` that of the last durable one (src/core/replica/batches.ts).
 *
 * Source: DeCandia et al., *Dynamo* (2007), §4.5 (R, W, N) and §5 (read repair).
 */
import { assert } from '../../../crdts/errors/assert.ts';
import type { Effect, Now, Outcome, PathRange, RequestId, WriteFailure } from '../protocol/terms.ts';
import { Clock, clockOf } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { keyRange } from '../../../crdts/encoding/path.ts';
import { NO_BYTES, type SentRecord } from '../../../crdts/records/record.ts';
import { readIds } from '../protocol/ids.ts';
import { encodeClock } from '../sync/clocks/wire-clock.ts';
import { bytesOf } from '../sync/answers.ts';
import { admit, type Breaker, CLOSED, failed } from './breaker.ts';
import { askRelays, relaysOf } from './relays.ts';
import type { Level } from './levels.ts';
import type { Core } from '../sync/core.ts';
import type { Quorum, RequestKind } from '../sync/holders.ts';
import { expectOnAll, type Link } from '../sync/link.ts';
import type { PeerClock } from '../sync/clocks/peer-clock.ts';

/**
 * The maximum number of pending requests. Each takes a few hundred bytes, and every acknowledgement scans those that
 * wait.
 */
const REQUESTS_MAX = 10_000;

/**
 * The hedging interval, as a fraction of the anti-entropy round delay. An unanswered read asks one more member per
 * interval.
 */
const HEDGE_SHARE = 0.5;

/** A question about other members is repeated at this interval, because a member forgets it. */
const ASK_MS = 1_000;

/** For a leaf, the reply covers only its prefixes. */
const ALL_KEYS: PathRange = { start: keyRange('').start, end: keyRange('').end };

interface Pending {
  readonly id: RequestId;
  readonly level: Level;
  readonly kind: RequestKind;
  /** Null until the members are known. */
  quorum: Quorum | null;
  readonly deadlineMs: number;
  readonly acknowledged: Set<string>;
  /** Members that count and have not acknowledged. */
  readonly missing: Set<string>;
  /** Gets the outcome, in place of an effect. */
  readonly done?: ((outcome: Outcome) => void) | undefined;
}

interface PendingWrite extends Pending {
  /** A clock is used for a potentially large set of local events. */
  readonly dots: readonly Dot[] | Clock;
  /** The local copy counts once this batch is durable. */
  readonly batch: number;
  /** On a leaf: tells the write's outcome. */
  readonly outcome: (() => string) | undefined;
}

interface PendingRead extends Pending {
  readonly range: PathRange;
  /** The members that were asked, each with its link's `refused` value (the last rejected message) at that time. */
  readonly asked: Map<string, number>;
  /** The members that were asked before a record arrived that may be outdated. See `taken`. */
  readonly overtaken: Set<string>;
  /** Per member: `#aliveCount` when it was last asked. */
  readonly aliveCounts: Map<string, number>;
  hedgeMs: number;
  /** A clock that this replica must also contain, or null. */
  readonly clock: Clock | null;
  /** Set once enough members have replied. The read succeeds when this batch is durable. */
  batch: number | null;
}

interface PendingClock extends Pending {
  readonly clock: Clock;
  batch: number | null;
}

export interface RequestParts {
  readonly core: Core;
  /** Returns the last known durable clock of a member, whether or not it is connected. */
  readonly clockOf: (node: string) => PeerClock | undefined;
  /** Whether a member is likely to respond. Other members are asked last. */
  readonly isTrusted: (node: string) => boolean;
  /** Undefined on a member. */
  readonly outcomes: { watch(dots: Clock): () => string; failureOf(dots: Clock): WriteFailure | undefined } | undefined;
  readonly effect: (effect: Effect) => void;
}

export class Requests {
  readonly #parts: RequestParts;
  readonly #core: Core;
  readonly #writes = new Map<RequestId, PendingWrite>();
  readonly #reads = new Map<RequestId, PendingRead>();
  readonly #clocks = new Map<RequestId, PendingClock>();
  /** Circuit breakers by member. A removed member's entry, a few bytes, stays until the next restart. */
  readonly #breakers = new Map<string, Breaker>();
  #last = 0;
  #durable = 0;
  /** The lists of live dots that answers have brought. */
  #aliveCount = 0;
  /** True if the members are known for every pending request. */
  #isCounted = true;
  #nextMs = Number.POSITIVE_INFINITY;
  /** On a leaf: all dots up to those of the pending writes, which keeps the clock small, and the most copies required. */
  #wanted = { dots: new Clock(), required: 0 };
  /** When to ask about them next, and the batch that the last question waits for. */
  #askMs = 0;
  #askedBatch = 0;

  constructor(parts: RequestParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  get size(): number {
    return this.#writes.size + this.#reads.size + this.#clocks.size;
  }

  // ---------------------------------------------------------------- starting requests

  /**
   * Waits until `copies` members have these dots durably. `deadlineMs` is a monotonic time, or Infinity for none.
   * Throws `Overloaded`.
   */
  write(
    dots: readonly Dot[] | Clock,
    copies: Level,
    deadlineMs: number,
    durable: number,
    isSloppy: boolean,
  ): RequestId {
    const pending: PendingWrite = {
      ...this.#begin(copies, isSloppy ? 'sloppy' : 'write', deadlineMs),
      dots,
      batch: this.#core.batch(),
      outcome: this.#parts.outcomes?.watch(asClock(dots)),
    };
    if (this.#writes.size === 0 && this.#wanted.required > 0) this.#wanted = { dots: new Clock(), required: 0 };
    if (this.#parts.outcomes?.failureOf(asClock(dots)) !== undefined) {
      this.#report(pending, false);
      return pending.id;
    }
    this.#writes.set(pending.id, pending);
    this.#beginWrite(pending, durable);
    if (this.#writes.has(pending.id)) this.#core.space?.demand(isSloppy);
    return pending.id;
  }

  #beginWrite(pending: PendingWrite, durable: number): void {
    this.#enroll(pending);
    for (const node of [...pending.missing]) this.#acknowledge(pending, node);
    this.#acknowledgeOwn(pending, durable);
    this.#settleWrite(pending);
    const { dots, quorum } = pending;
    // The dots may be those of other members, as for a change feed.
    if (this.#writes.has(pending.id)) expectOnAll(this.#core.memberLinks, () => asClock(dots));
    if (quorum === null || quorum.required < 2) return;
    this.#askMs = 0;
    if (this.#core.role === 'member') return;
    asClock(dots).forEach((actor, _, to) => this.#wanted.dots.add(actor, 1, to));
    this.#wanted.required = Math.max(this.#wanted.required, quorum.required);
  }

  /** With too few links: asks who else has the pending writes. It asks once per commit at most. */
  askForCopies(durable: number, { monoMs }: Now): void {
    const { memberLinks } = this.#core;
    const { dots, required } = this.#wanted;
    const isLeaf = this.#core.role === 'leaf';
    if (this.#writes.size === 0 || monoMs < this.#askMs || durable < this.#askedBatch) return;
    if (isLeaf ? required <= memberLinks.size : this.#core.space) return;
    this.#askMs = monoMs + ASK_MS;
    this.#askedBatch = this.#core.batch();
    if (!isLeaf) return this.#askRelays();
    const question = { type: 'holds', dots: encodeClock(dots), node: NO_BYTES } as const;
    for (const link of memberLinks) if (link.isReady) link.send(question, this.#askedBatch);
  }

  #askRelays(): void {
    const relays = relaysOf(this.#core, this.#parts.isTrusted);
    if (relays.links.length === 0) return;
    const [dots, nodes] = [new Clock(), new Set<string>()];
    for (const pending of this.#writes.values()) {
      const unreached = [...pending.missing].filter((node) => relays.unreached.has(node));
      // The members that this one reaches may be enough.
      if (pending.missing.size - unreached.length >= (pending.quorum?.lacking(pending.acknowledged) ?? 0)) continue;
      for (const node of unreached) nodes.add(node);
      asClock(pending.dots).forEach((actor, _, to) => dots.add(actor, 1, to));
    }
    askRelays(this.#core, relays, encodeClock(dots), nodes);
  }

  /** Waits until the records that `copies` members have in the range are durable here. Throws `Overloaded`. */
  read(
    range: PathRange,
    copies: Level,
    deadlineMs: number,
    now: Now,
    durable: number,
    clock: Clock | null = null,
    done?: Pending['done'],
  ): RequestId {
    const hedgeMs = now.monoMs + this.#hedgeDelayMs;
    const begun = this.#begin(copies, clock === null ? 'read' : 'session', deadlineMs);
    const pending: PendingRead = {
      ...begun,
      range,
      asked: new Map(),
      overtaken: new Set(),
      aliveCounts: new Map(),
      hedgeMs,
      clock,
      done,
      batch: null,
    };
    this.#reads.set(pending.id, pending);
    this.#nextMs = Math.min(this.#nextMs, hedgeMs);
    this.#beginRead(pending, now, durable);
    if (this.#reads.has(pending.id) && pending.batch === null) this.#core.space?.demand();
    return pending.id;
  }

  #beginRead(pending: PendingRead, now: Now, durable: number): void {
    this.#enroll(pending);
    this.#acknowledgeOwnRead(pending);
    this.#fillUp(pending, now);
    this.#settleRead(pending, durable, now);
  }

  /**
   * Waits until this replica durably has all of `clock`. Unless `isWhole`, it must also have everything that all
   * members have. Throws `Overloaded`.
   */
  clock(clock: Clock, isWhole: boolean, deadlineMs: number, now: Now, durable: number): RequestId {
    // ⚑ one-of-all: a partial token omits the dots that all members had.
    if (!isWhole && !this.#core.holders.isOneOfAll())
      return this.read(ALL_KEYS, 'one', deadlineMs, now, durable, clock);
    // The read tells a member that this leaf is waiting for its clock to advance.
    if (this.#core.role === 'leaf' && !this.#core.engine.clock.contains(clock) && !this.#core.holders.isOneOfAll())
      return this.read(ALL_KEYS, 'one', deadlineMs, now, durable, clock);
    const pending: PendingClock = { ...this.#begin('one', 'session', deadlineMs), clock, batch: null };
    this.#clocks.set(pending.id, pending);
    this.#settleClock(pending, durable);
    if (pending.batch === null) this.#core.space?.demand();
    return pending.id;
  }

  /** Drops a request without producing an outcome. */
  cancel(request: RequestId): void {
    this.#writes.delete(request);
    this.#reads.delete(request);
    this.#clocks.delete(request);
  }

  /** Forgets all answers. The requests start again with the next `advance`, among the holders of that time. */
  reset(): void {
    this.#isCounted = false;
    for (const pending of [...this.#writes.values(), ...this.#reads.values()]) {
      pending.quorum = null;
      pending.acknowledged.clear();
      pending.missing.clear();
    }
    for (const pending of this.#reads.values()) {
      pending.asked.clear();
      pending.batch = null;
    }
    // A read that had its answers has no hedging timer.
    this.#nextMs = 0;
  }

  #begin(level: Level, kind: RequestKind, deadlineMs: number): Pending {
    if (this.size >= REQUESTS_MAX) {
      const text = `${REQUESTS_MAX} requests are waiting for other members. Await some before making more.`;
      throw new HearsayError('Overloaded', text, { requests: this.size, limit: REQUESTS_MAX });
    }
    this.#nextMs = Math.min(this.#nextMs, deadlineMs);
    return { id: ++this.#last, level, kind, quorum: null, deadlineMs, acknowledged: new Set(), missing: new Set() };
  }

  /** Sets the members that count for the request, if they are known. */
  #enroll(pending: Pending): void {
    pending.quorum = this.#core.holders.quorumOf(pending.level, pending.kind);
    if (pending.quorum === null) this.#isCounted = false;
    else for (const node of pending.quorum.nodes) pending.missing.add(node);
  }

  /** Starts the requests that were waiting for the members to be known. */
  #countAll(now: Now, durable: number): void {
    this.#isCounted = true;
    for (const pending of this.#writes.values()) if (pending.quorum === null) this.#beginWrite(pending, durable);
    for (const pending of this.#reads.values()) if (pending.quorum === null) this.#beginRead(pending, now, durable);
  }

  get #hedgeDelayMs(): number {
    return HEDGE_SHARE * this.#core.pace.roundDelayMs;
  }

  // ---------------------------------------------------------------- events

  /** Called after each message from a member, whose known clock may have grown. Cheap if no write is pending. */
  peerAdvanced(node: string): void {
    for (const pending of this.#writes.values()) {
      const isCounted = pending.missing.has(node) || pending.quorum?.isSloppy !== undefined;
      const isNew = isCounted && this.#acknowledge(pending, node);
      if (isNew || (pending.outcome !== undefined && pending.acknowledged.size > 0)) this.#settleWrite(pending);
    }
  }

  /** A member reports that `node` has these dots durably. */
  held(node: string, dots: Clock): void {
    for (const pending of this.#writes.values())
      if (pending.missing.has(node) && this.#acknowledge(pending, node, dots)) this.#settleWrite(pending);
  }

  #acknowledge(
    pending: PendingWrite,
    node: string,
    clock: Pick<PeerClock, 'has' | 'contains'> | undefined = this.#parts.clockOf(node),
  ): boolean {
    if (clock === undefined || node === this.#core.identity.node) return false;
    const { dots } = pending;
    if (!(dots instanceof Clock ? clock.contains(dots) : dots.every(({ actor, n }) => clock.has(actor, n))))
      return false;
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
    const isEnough = pending.kind === 'read' && (pending.quorum?.required === 1 || !this.#core.holders.isBehind());
    if (isEnough && pending.missing.delete(node)) pending.acknowledged.add(node);
  }

  /**
   * Called when a member has sent everything that it has in the range. ⚑ refused-since: any record rejected since the
   * member was asked may belong to the range, so the member is then asked again.
   */
  fetched(
    { info, refused }: Link,
    request: RequestId,
    durable: number,
    now: Now,
    members: Uint8Array = NO_BYTES,
  ): void {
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
    for (const other of readIds(members)) if (pending.missing.delete(other)) pending.acknowledged.add(other);
    this.#settleRead(pending, durable, now);
  }

  /** Called when an answer lists live dots, because this replica lacks deletes whose tombstones are dropped. */
  aliveListed(): void {
    this.#aliveCount++;
  }

  /**
   * Called after records from a link are applied.
   * ⚑ late-record: an answer with a list of live dots removes only the values that were here when it was asked for. In
   * a space, a member that does not serve may send another deleted value meanwhile. The members are then asked again.
   */
  taken({ info }: Link, records: readonly SentRecord[]): void {
    const { space } = this.#core;
    const source = info?.node ?? '';
    if (this.#reads.size === 0 || !space || space.isTrusted(source) || space.isOneOfAll()) return;
    for (const { range, asked, acknowledged, overtaken } of this.#reads.values()) {
      if (!records.some(({ path }) => path >= range.start && path < range.end)) continue;
      for (const node of [...asked.keys(), ...acknowledged]) if (node !== source) overtaken.add(node);
    }
  }

  /** Called when a link to a member becomes ready, so that pending reads can ask it. */
  ready(now: Now): void {
    this.#askMs = 0;
    for (const pending of this.#reads.values()) this.#fillUp(pending, now);
  }

  /** Called when a link closes. Requests sent over it will get no reply. */
  closed(node: string, now: Now): void {
    for (const pending of this.#reads.values()) {
      if (!pending.asked.delete(node)) continue;
      // The member's second answer, for the others, is lost. It is asked again when it returns.
      if (pending.batch === null && this.#isIndirect(pending) && pending.acknowledged.delete(node))
        pending.missing.add(node);
      if (pending.acknowledged.has(node)) continue;
      this.#unanswered(node, now);
      this.#fillUp(pending, now);
    }
  }

  /** Called when the local clock has grown or become durable, or when more is known about the members. */
  advance(durable: number, now: Now): void {
    if (this.size === 0) return;
    if (!this.#isCounted && this.#core.holders.copies() !== null) this.#countAll(now, durable);
    assert(durable >= this.#durable, 'the number of the last durable batch only grows');
    // Scan only once per commit, because there may be thousands of pending writes.
    if (durable > this.#durable) {
      for (const pending of this.#writes.values()) {
        this.#acknowledgeOwn(pending, durable);
        this.#settleWrite(pending);
      }
      this.#durable = durable;
    }
    for (const pending of this.#reads.values()) {
      this.#acknowledgeOwnRead(pending);
      this.#settleRead(pending, durable, now);
    }
    for (const pending of this.#clocks.values()) this.#settleClock(pending, durable);
  }

  // ---------------------------------------------------------------- asking members

  /** Asks more members until there is one outstanding request per missing reply. */
  #fillUp(pending: PendingRead, now: Now): void {
    if (pending.batch !== null || pending.quorum === null) return;
    const open = [...pending.asked.keys()].filter((node) => !pending.acknowledged.has(node)).length;
    this.#askMore(pending, pending.quorum.lacking(pending.acknowledged) - open, now);
  }

  #askMore(pending: PendingRead, count: number, now: Now): void {
    if (count <= 0) return;
    const copies = this.#isIndirect(pending) ? pending.quorum?.required : undefined;
    const candidates: Link[] = [];
    for (const link of this.#core.memberLinks) {
      const node = link.info?.node;
      if (!link.isReady || node === undefined || !pending.missing.has(node) || pending.asked.has(node)) continue;
      if (this.#parts.isTrusted(node)) candidates.unshift(link);
      else candidates.push(link);
    }
    for (const link of this.#admitted(candidates, count, now)) {
      const { node } = link.info as NonNullable<Link['info']>;
      pending.asked.set(node, link.refused);
      pending.overtaken.delete(node);
      pending.aliveCounts.set(node, this.#aliveCount);
      const start = bytesOf(pending.range.start);
      const end = bytesOf(pending.range.end);
      const advertised = link.takeUnadvertised(now.monoMs);
      link.send({ type: 'fetch', told: advertised, request: pending.id, start, end, copies }, this.#core.batch());
      this.#core.count('read: member asked');
    }
  }

  /** Whether this is a leaf with fewer links than the read needs answers. */
  #isIndirect({ quorum }: PendingRead): boolean {
    return this.#core.role === 'leaf' && (quorum?.required ?? 0) > Math.max(1, this.#core.memberLinks.size);
  }

  /** Discards the answers of the overtaken members. A member whose answer is on its way is asked again after it. */
  #askAgain(pending: PendingRead, now: Now): void {
    for (const node of pending.overtaken) {
      const mayHaveListed = (pending.aliveCounts.get(node) ?? this.#aliveCount) < this.#aliveCount;
      if (!mayHaveListed || !pending.acknowledged.delete(node)) continue;
      pending.asked.delete(node);
      pending.missing.add(node);
      pending.batch = null;
      // A read that had its answers has no hedging timer.
      this.#nextMs = Math.min(this.#nextMs, pending.hedgeMs);
      this.#fillUp(pending, now);
    }
  }

  /** Returns the first `count` links whose breakers admit a request. Uses the other links only if those are too few. */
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

  /** Records that a member did not reply. */
  #unanswered(node: string, now: Now): void {
    const after = failed(this.#breakers.get(node) ?? CLOSED, now.monoMs, this.#core.random());
    if (after.state === 'open' && this.#breakers.get(node)?.state !== 'open') this.#core.count('read: breaker opened');
    this.#breakers.set(node, after);
  }

  // ---------------------------------------------------------------- outcomes

  #settleWrite(pending: PendingWrite): void {
    const outcome = pending.acknowledged.size === 0 ? undefined : pending.outcome?.();
    const isOpen = outcome === undefined || outcome === 'pending' || outcome === 'accepted';
    const isReached = isOpen && isReachedBy(pending);
    if (isReached === undefined || (isReached && outcome === 'pending')) return;
    this.#writes.delete(pending.id);
    this.#report(pending, isReached);
  }

  #settleRead(pending: PendingRead, durable: number, now: Now): void {
    this.#askAgain(pending, now);
    const isReached = isReachedBy(pending);
    if (isReached === undefined) return;
    if (!isReached) {
      this.#reads.delete(pending.id);
      return this.#report(pending, false);
    }
    if (pending.batch === null && pending.clock !== null && !this.#core.engine.clock.contains(pending.clock)) return;
    pending.batch ??= this.#core.batch();
    // A read with `done` does not wait until its batch is durable. Its caller answers a leaf (leaf-quorums.ts) or
    // deletes expired keys (key-expiry.ts), and neither the answer nor the deletes are sent before the commit.
    if (durable < pending.batch && !pending.done) return;
    this.#reads.delete(pending.id);
    this.#report(pending, true);
  }

  #settleClock(pending: PendingClock, durable: number): void {
    if (pending.batch === null && !this.#core.engine.clock.contains(pending.clock)) return;
    pending.batch ??= this.#core.batch();
    if (durable < pending.batch) return;
    this.#clocks.delete(pending.id);
    this.#report(pending, true);
  }

  #report(
    { id, quorum, acknowledged, missing, done, dots }: Pending & Partial<Pick<PendingWrite, 'dots'>>,
    isReached: boolean,
  ): void {
    const failure = isReached || dots === undefined ? undefined : this.#parts.outcomes?.failureOf(asClock(dots));
    const outcome: Outcome = {
      request: id,
      isReached,
      required: quorum?.required ?? null,
      acknowledged: [...acknowledged],
      missing: [...missing],
      ...(isReached && quorum?.isSloppy?.(acknowledged) === true && { isSloppy: true }),
      ...(failure && { failure }),
    };
    if (done) done(outcome);
    else this.#parts.effect({ type: 'outcome', outcome });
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
        this.#report(pending, false);
      }
    }
    for (const pending of this.#reads.values()) {
      if (pending.batch !== null) continue;
      if (now.monoMs >= pending.hedgeMs) {
        pending.hedgeMs = now.monoMs + this.#hedgeDelayMs;
        if (pending.quorum !== null) this.#askMore(pending, 1, now);
      }
      this.#nextMs = Math.min(this.#nextMs, pending.hedgeMs);
    }
  }

  nextMs(): number {
    return this.#nextMs;
  }
}

export const asClock = (dots: readonly Dot[] | Clock): Clock => (dots instanceof Clock ? dots : clockOf(dots));

/** Returns undefined while the request is undecided, and false if too few members exist for it to succeed. */
function isReachedBy({ quorum, acknowledged, missing }: Pending): boolean | undefined {
  if (quorum === null) return undefined;
  const lacking = quorum.lacking(acknowledged);
  if (lacking <= 0) return true;
  return missing.size < lacking ? false : undefined;
}
