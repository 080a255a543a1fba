/**
 * Stands between one link's receiver and the engine. If the peer is a leaf whose writes must be judged, it joins or
 * reverts one batch after the other. For every peer, it reports joined records to the corrections.
 *
 * An upload brings whole batches in order (src/core/sync/upload/). Pushes and rounds bring records in any order:
 * ⚑ refusal-whole: the events of one batch have one actor and one timestamp (writing.ts). So such records are held, and
 * not acknowledged, until all of the leaf's events have arrived or its round completes.
 * ⚑ refusal-removals: a leaf can remove a value without any event, by covering its dot or by leaving it out of an
 * `alive` list. That is judged as a delete.
 * ⚑ refusal-waits: a correction can restore only what this member has. So while the leaf has events of others that are
 * missing here, a batch that is not allowed is *postponed*: its message is refused, and the leaf sends it again later.
 * This also keeps a write that the leaf only forwards from being refused in its name.
 * ⚑ refusal-once: a leaf pushes a write to all of its members, and would add up their copies of a counter. So they take
 * turns to refuse a reset. An upload goes to one member.
 *
 * A batch is also postponed while the rules' reads have spent the leaf's budget (src/core/sync/rewrite-budget.ts), or
 * if they meet a corrupt record. The batches after it are then postponed too (waiting-batches.ts).
 */
import { Clock, clockOf, type DotSet } from '../../../../crdts/clock.ts';
import type { Dot } from '../../../../crdts/dot.ts';
import { isCorruptionError } from '../../../../crdts/engine.ts';
import { nameAt, type Path, SYSTEM } from '../../../../crdts/path.ts';
import { type Entry, join, ofKind, type SentRecord } from '../../../../crdts/record.ts';
import { chainBegin } from '../../../../crdts/types/counter.ts';
import { WideContext } from '../../../../crdts/wide-context.ts';
import type { Grant } from '../../cluster/grants.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { Apply, Gate, ReceiveHooks } from '../../sync/receiver.ts';
import type { Seen } from '../../sync/trust.ts';
import type { Batch } from '../../sync/upload/format.ts';
import { isNote } from './notes.ts';
import { READS_MAX } from './reader.ts';
import { type Change, isCounter, type Refusal } from './rule.ts';
import { CORRECTION_TIME, except, type PreJoinState } from './values.ts';
import { WaitingBatches } from './waiting-batches.ts';

/** Bytes held for one leaf, and for all together. Each leaf may always use `HELD_BYTES_MIN`. */
const HELD_BYTES_MAX = 2 ** 20;
const ALL_HELD_BYTES_MAX = 64 * 2 ** 20;
const HELD_BYTES_MIN = 128 * 1024;
/** Records and messages held for one leaf. The largest batch has 10,000 records. */
const HELD_RECORDS_MAX = 10_000;
const HELD_MESSAGES_MAX = 1_000;
/** If a leaf sends no records for this long, what has arrived is judged. Its round may be unable to complete. */
const HOLD_MS = 10_000;
/** How long to wait for events that no connected member reports. */
const MISSING_EVENTS_WAIT_MS = 5_000;
/** How long a member leaves the refusal of a reset to each member before it. A leaf has at most three members. */
const TURN_MS = 5_000;
const TURNS_MAX = 2;
/** Dots read from the index at a time. */
const WALK_DOTS = 2_000;

const NOTHING = new Clock();

/** The reasons for refusing a batch without asking the rules. */
const REASONS = {
  split: 'The same batch changed data that this user may not write any more.',
  surplus: 'The change that this would undo was refused.',
  unread: 'The write rules have read too many records for these deletes. Delete it again.',
} as const;

/** How a batch has arrived: in an upload (the first three), as held records, or as the dead dots of a full round (the last two). */
type ArrivalKind = 'whole' | 'split' | 'surplus' | 'held' | 'dead' | 'unread';

export interface RuleEvaluator {
  readonly hasNotes: boolean;
  readonly chargedReadCount: number;
  applyTo(token: Grant | null): boolean;
  evaluate(changes: readonly Change[], token: Grant | null, leaf?: string): Refusal | null;
  mayRefuse(link: Link): boolean;
  mayBeEarly(changes: readonly Change[]): boolean;
  revert(changes: readonly Change[], refusal: Refusal, link: Link): void;
  follow(preJoinState: PreJoinState): void;
  followed(change: Change, preJoinState: PreJoinState): Change;
  noted(notes: readonly Path[]): void;
  originalOf(entry: Entry): Dot | undefined;
}

export interface GateParts {
  readonly core: Core;
  readonly now: () => Now;
  readonly wake: (link: Link) => void;
  readonly evaluator: RuleEvaluator;
  readonly holding: Set<LinkGate>;
  readonly link: Link;
  readonly receiveHooks: ReceiveHooks;
}

/** A message that is not acknowledged yet. */
interface Message {
  readonly number: number;
  readonly bytes: number;
  /** Its records that are still held. */
  heldCount: number;
  isRefused: boolean;
}

/** A held record. The leaf's clock moves on, so what it covered on arrival is kept with it. */
interface Arrival {
  readonly record: SentRecord;
  readonly message: Message;
  /** The dots that the leaf covered and this member lacked. `covered` has those that this member knew. */
  readonly ahead: Clock;
  readonly covered: DotSet;
  /** Set if `ahead` is too wide to copy for each record of the message. */
  readonly wide?: WideContext | null;
  /** Its latest new event. */
  readonly event: Entry | undefined;
}

const lastMessageOf = (batch: readonly Arrival[]): number =>
  batch.reduce((last, { message }) => Math.max(last, message.number), 0);

export class LinkGate implements Gate {
  readonly #parts: GateParts;
  readonly #core: Core;
  readonly #link: Link;
  readonly #evaluator: RuleEvaluator;
  #messages: Message[] = [];
  #held: Arrival[] = [];
  /** The number of dots in the held records, by path. */
  readonly #heldCounts = new Map<Path, number>();
  #heldMs = 0;
  /** The dots of the held records. */
  #dots: Clock | null = null;
  /** The leaf's unsent events when the link opened, and what it had not seen by then. */
  #start: { readonly ahead: Clock; readonly behind: Clock } | null = null;
  /** What the leaf had and this member lacked when a batch was first postponed, and the leaf's events at that time. */
  #wait: { readonly awaited: Clock; readonly events: Clock; readonly sinceMs: number } | null = null;
  /** The leaf's unsent events when a refusal was first left to another member. */
  #turn: { readonly events: Clock; readonly sinceMs: number } | null = null;
  /** How often a batch was postponed because the rules could not judge it. */
  #uncheckedCount = 0;
  readonly #waiting = new WaitingBatches();

  constructor(parts: GateParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#link = parts.link;
    this.#evaluator = parts.evaluator;
  }

  get #token(): Grant | null {
    return this.#link.rights?.grant ?? null;
  }

  get hasRules(): boolean {
    return this.#link.rights !== null && this.#evaluator.applyTo(this.#token);
  }

  compared(): void {
    const { ahead, behind } = this.#link.peer;
    if (this.#link.rights !== null && !ahead.isEmpty && (this.hasRules || this.#evaluator.hasNotes))
      this.#start = { ahead: ahead.clone(), behind: behind.clone() };
  }

  heldCountAt(path: Path): number | null {
    return this.hasRules ? (this.#heldCounts.get(path) ?? 0) : null;
  }

  #countHeld({ path, entries }: SentRecord, sign: 1 | -1): void {
    const count = (this.#heldCounts.get(path) ?? 0) + sign * entries.filter(({ kind }) => kind !== 'omitted').length;
    if (count === 0) this.#heldCounts.delete(path);
    else this.#heldCounts.set(path, count);
  }

  records(records: readonly SentRecord[], number: number, bytes: number, apply: Apply): void {
    if (!this.hasRules) return this.#joinAll(records, apply, this.#link.peer);
    // The clock of a parked leaf is out of date.
    this.#parts.wake(this.#link);
    // The message may still be refused in part, so the leaf is told of each dot that is taken.
    apply(
      records.filter(({ path }) => path[0] === SYSTEM),
      true,
    );
    const { peer } = this.#link;
    const { engine } = this.#core;
    const message = { number, bytes, heldCount: 0, isRefused: false };
    const ahead = peer.ahead.clone();
    const wide = WideContext.of(records, ahead, engine.clock);
    const dots = (this.#dots ??= new Clock());
    for (const record of records) {
      const { path, entries, isPartial } = record;
      if (path[0] === SYSTEM) continue;
      const covered = record.causalContext?.clone() ?? new Clock();
      for (const entry of isPartial ? [] : engine.read(path).entries) {
        const original = this.#evaluator.hasNotes ? this.#evaluator.originalOf(entry) : undefined;
        for (const { actor, n } of [entry, original ?? entry]) if (peer.has(actor, n)) covered.add(actor, n);
      }
      let event: Entry | undefined;
      for (const entry of entries) {
        if (entry.kind === 'omitted' || engine.clock.has(entry.actor, entry.n)) continue;
        dots.add(entry.actor, entry.n);
        if (entry.time >= (event?.time ?? 0)) event = entry;
      }
      this.#held.push({ record, message, ahead, covered, wide, event });
      message.heldCount++;
      this.#countHeld(record, 1);
    }
    this.#messages.push(message);
    this.#heldMs = this.#parts.now().monoMs;
    this.#parts.holding.add(this);
    if (this.#missingEvents().isEmpty) return this.#release(() => false);
    this.#link.sendNow({ type: 'arrived', upTo: number });
    if (this.#isFull) this.#makeRoom();
  }

  batch({ records, isSplit, isSurplus }: Batch, { covered, ahead }: Seen, apply: Apply): boolean {
    if (!this.hasRules && !isSplit) {
      this.#joinAll(records, apply, covered);
      return true;
    }
    this.#parts.wake(this.#link);
    if (this.#held.length > 0) this.#release(() => false);
    apply(
      records.filter(({ path }) => path[0] === SYSTEM),
      true,
    );
    const wide = WideContext.of(records, ahead, this.#core.engine.clock);
    const arrivals = records.flatMap((record) => {
      const own = record.causalContext ?? NOTHING;
      return record.path[0] === SYSTEM
        ? []
        : { record, ahead, wide, covered: record.isPartial ? own : either(covered, own) };
    });
    return this.#decide(arrivals, isSplit ? 'split' : isSurplus ? 'surplus' : 'whole', ahead);
  }

  /** The leaf's own events that are neither applied nor held. */
  #missingEvents(): Clock {
    const own = new Clock();
    this.#link.peer.ahead.forEach((actor, from, to) => {
      // Until the leaf's node record has arrived, its actors are unknown.
      const node = this.#core.identity.nodeOf(actor);
      if (node === null || node === this.#link.info?.node) own.add(actor, from, to);
    });
    return own.minus(this.#dots ?? NOTHING);
  }

  get #isFull(): boolean {
    const bytes = this.#messages.reduce((sum, message) => sum + message.bytes, 0);
    const share = Math.min(HELD_BYTES_MAX, ALL_HELD_BYTES_MAX / this.#parts.holding.size);
    return (
      bytes > Math.max(HELD_BYTES_MIN, share) ||
      this.#held.length > HELD_RECORDS_MAX ||
      this.#messages.length > HELD_MESSAGES_MAX
    );
  }

  /** A round sends events in order, so the batch that arrived last is the one that may go on. */
  #makeRoom(): void {
    const last = this.#held.at(-1);
    if (last !== undefined) this.#release((batch) => batch.includes(last));
    if (this.#isFull) this.#release(() => false);
  }

  sweep({ monoMs }: Now): void {
    if (this.#link.state === 'closed') this.#parts.holding.delete(this);
    else if (monoMs - this.#heldMs >= HOLD_MS) {
      this.#release(() => false);
      this.#flush();
    }
  }

  mayComplete(target: Clock, acked: number, hasFailed: boolean): boolean {
    if (!this.hasRules) return true;
    // A failed round may have lost the awaited batch before it got here.
    if (!hasFailed) this.#waiting.roundEnded(acked);
    if (this.#held.length === 0) return acked >= this.#link.refused;
    // A batch that was written during the round may have arrived in part.
    const isOpen = !this.#missingEvents().minus(target).isEmpty;
    const isLate = ({ event }: Arrival): boolean => event !== undefined && !target.has(event.actor, event.n);
    this.#release((batch) => isOpen && batch.some(isLate));
    for (const arrival of this.#held.splice(0)) this.#done(arrival, true);
    this.#dots = null;
    return acked >= this.#link.refused;
  }

  /** Judges the held batches in the order of writing, except those that `isKept` selects. */
  #release(isKept: (batch: readonly Arrival[]) => boolean): void {
    const batches = new Map<string, Arrival[]>();
    for (const arrival of this.#held.toSorted((a, b) => (a.event?.time ?? 0) - (b.event?.time ?? 0))) {
      const { event, record } = arrival;
      const name = event === undefined ? record.path : event.actor + event.time;
      if (batches.get(name)?.push(arrival) === undefined) batches.set(name, [arrival]);
    }
    const isUndone = this.#undoneElsewhere();
    const uncheckedCount = this.#uncheckedCount;
    let isWaiting = false;
    this.#held = [];
    for (const batch of batches.values()) {
      if (isKept(batch)) this.#held = this.#held.concat(batch);
      else {
        const events = batch.flatMap(({ event }) => event ?? []);
        isWaiting = this.#waiting.postpones(events, this.#core.engine.clock, isWaiting) || isWaiting;
        const isPostponed =
          isWaiting || this.#uncheckedCount > uncheckedCount || isUndone(batch) || !this.#decide(batch, 'held');
        if (!isWaiting && this.#uncheckedCount > uncheckedCount) this.#waiting.beginWith(events, lastMessageOf(batch));
        for (const arrival of batch) this.#done(arrival, isPostponed);
      }
    }
    if (this.#held.length === 0) this.#dots = null;
    // The receiver acknowledges the newest message itself.
    this.#flush(1);
  }

  /**
   * ⚑ refusal-whole: another member may have refused a batch, and its corrections may have replaced only part of it on
   * the leaf. So if the leaf forwards corrections, a batch that borders on a missing event waits for that member.
   */
  #undoneElsewhere(): (batch: readonly Arrival[]) => boolean {
    const { engine } = this.#core;
    const missing = this.#missingEvents();
    const isCorrection = ({ record: { path, entries } }: Arrival): boolean => {
      const added = entries.filter(({ kind, actor, n }) => kind !== 'omitted' && !engine.clock.has(actor, n));
      return this.#mayBeCorrection({ before: engine.read(path).entries, added });
    };
    if (missing.isEmpty || !this.#held.some(isCorrection) || !this.#mustWait([], this.#link.peer.ahead))
      return () => false;
    const isAtGap = ({ actor, n }: Dot): boolean => missing.has(actor, n - 1) || missing.has(actor, n + 1);
    return (batch) => batch.some(({ event }) => event !== undefined && isAtGap(event));
  }

  #done({ message, record }: Arrival, isPostponed: boolean): void {
    this.#countHeld(record, -1);
    message.heldCount--;
    if (!isPostponed) return;
    message.isRefused = true;
    this.#link.refused = Math.max(this.#link.refused, message.number);
  }

  /**
   * Joins or reverts one batch. Returns false if it is postponed. `lacking` is as for `#mustWait`.
   * ⚑ dead-last: an allowed removal of dead dots is left to the round, which may still fail.
   */
  #decide(
    all: readonly Omit<Arrival, 'message' | 'event'>[],
    arrivalKind: ArrivalKind,
    lacking = this.#link.peer.ahead,
  ): boolean {
    const { engine } = this.#core;
    const { receiveHooks } = this.#parts;
    if ((arrivalKind === 'whole' || arrivalKind === 'held') && !this.#mayAskRules()) return false;
    receiveHooks.arriving(all.map(({ record }) => record));
    const changes = new Map<Path, Change>();
    const batch = all.filter(({ record: { path, entries, isPartial }, ahead, covered }) => {
      const row = engine.read(path);
      const earlier = changes.get(path);
      const seen = earlier?.after ?? row.entries;
      const after = join(
        seen,
        entries,
        engine.clock,
        engine.coverage(row, path),
        isPartial ? covered : either(ahead, covered),
      );
      const before = earlier?.before ?? seen;
      if (after !== seen) changes.set(path, { path, before, after, added: except(after, before) });
      // A record that changes nothing must not leave causal context, which would remove values that arrive later.
      return after !== seen;
    });
    const changed = this.#followed([...changes.values()], batch);
    let refusal: Refusal | null;
    try {
      refusal = this.#refusalOf(changed, arrivalKind);
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      // The consistency guard repairs the record, and the leaf sends the batch again.
      this.#core.count('rules: postponed');
      this.#uncheckedCount++;
      return false;
    }
    const isEarly =
      refusal !== null &&
      (arrivalKind === 'held' || arrivalKind === 'dead' || arrivalKind === 'unread') &&
      changed.some(endsChain) &&
      !this.#hasTurn();
    const mayWait =
      refusal !== null || this.#evaluator.mayBeEarly(changed) || changed.some((each) => this.#mayBeCorrection(each));
    const isCrowded = refusal !== null && !this.#evaluator.mayRefuse(this.#link);
    if ((mayWait && this.#mustWait(changed, lacking)) || isCrowded || isEarly) {
      this.#core.count('rules: postponed');
      return false;
    }
    if (refusal === null && arrivalKind === 'dead') return true;
    if (refusal !== null && arrivalKind === 'held' && !this.#coverSkipped(batch)) return false;
    if (refusal !== null) this.#evaluator.revert(changed, refusal, this.#link);
    else {
      for (const { record, ahead, covered, wide } of batch) {
        const coverage = either(ahead, covered);
        const preJoinState = this.#evaluator.hasNotes ? this.#preJoinStateOf(record, coverage) : null;
        engine.receive([record], coverage, ahead, wide);
        if (preJoinState !== null) this.#evaluator.follow(preJoinState);
      }
    }
    // The leaf counts every dot of an acknowledged message as held here, also one that was already replaced.
    const replaced = new Clock();
    for (const { record } of all)
      for (const { kind, actor, n } of record.entries)
        if (kind === 'live' && !engine.clock.has(actor, n)) replaced.add(actor, n);
    if (!replaced.isEmpty) engine.complete(replaced);
    receiveHooks.taken(
      this.#link,
      batch.map(({ record }) => record),
    );
    return true;
  }

  /**
   * ⚑ refusal-covers: a round skips the leaf's overwritten events, and adds them to the clock when it completes. Another
   * member may hold one. So a correction must carry them as causal context. Returns false if that copy is too costly now.
   */
  #coverSkipped(batch: readonly Pick<Arrival, 'record' | 'ahead'>[]): boolean {
    const { engine } = this.#core;
    const { rights, rewrites } = this.#link;
    const sent = clockOf(batch.flatMap(({ record }) => record.entries));
    for (const ahead of new Set(batch.map((arrival) => arrival.ahead))) {
      const skipped = (rights?.ownOf(ahead) ?? NOTHING).minus(sent).minus(engine.clock);
      if (skipped.isEmpty) continue;
      if (rewrites?.chargeForCopy(skipped.intervalCount) === false) return false;
      const records = batch
        .filter((arrival) => arrival.ahead === ahead && !arrival.record.isPartial)
        .map(({ record: { path } }) => ({ path, entries: [], causalContext: null }));
      engine.receive(records, NOTHING, skipped, WideContext.of(records, skipped, engine.clock));
    }
    return true;
  }

  #refusalOf(changes: readonly Change[], arrivalKind: ArrivalKind): Refusal | null {
    const path = changes[0]?.path;
    if (path === undefined) return null;
    if (arrivalKind === 'split' || arrivalKind === 'surplus' || arrivalKind === 'unread')
      return { path, key: nameAt(path, 0), reason: REASONS[arrivalKind] };
    const before = this.#evaluator.chargedReadCount;
    const refusal = this.#evaluator.evaluate(changes, this.#token, this.#link.info?.node);
    this.#link.rewrites?.chargeReads(this.#evaluator.chargedReadCount - before);
    return refusal;
  }

  #mayAskRules(): boolean {
    if (this.#link.rewrites?.allowsRules() !== false) return true;
    this.#core.count('refused: rules read too much');
    this.#uncheckedCount++;
    return false;
  }

  /** Adds to each change the copies that it would remove. If it is refused, they are copied again, in its name. */
  #followed(changes: Change[], batch: readonly Pick<Arrival, 'record' | 'ahead' | 'covered'>[]): Change[] {
    if (!this.#evaluator.hasNotes) return changes;
    const preJoinStates = new Map(
      batch.map(({ record, ahead, covered }) => [record.path, this.#preJoinStateOf(record, either(ahead, covered))]),
    );
    return changes.map((change) => {
      const preJoinState = preJoinStates.get(change.path);
      return preJoinState ? this.#evaluator.followed(change, preJoinState) : change;
    });
  }

  /** The leaf's members go by id. Once one has answered, the others lack its events and `#mustWait` for them. */
  #hasTurn(): boolean {
    const { engine, holders, identity, forwarding } = this.#core;
    const { monoMs } = this.#parts.now();
    const { rights, peer } = this.#link;
    const events = rights?.ownOf(peer.ahead) ?? NOTHING;
    // A removal without any event must get its turn too.
    if (this.#turn === null || (!events.isEmpty && engine.clock.contains(this.#turn.events)))
      this.#turn = { events, sinceMs: monoMs };
    const earlier = [...holders.listed()].filter(
      (node) => node < identity.node && forwarding.secondHop?.reaches(this.#link, node),
    );
    return monoMs - this.#turn.sinceMs >= TURN_MS * Math.min(earlier.length, TURNS_MAX);
  }

  /** A leaf forwards another member's correction without its note, so that member had better deliver it. */
  #mayBeCorrection({ before, added }: Pick<Change, 'before' | 'added'>): boolean {
    const { identity } = this.#core;
    const latest = before.reduce((most, { time }) => Math.max(most, time), CORRECTION_TIME);
    return added.some(({ actor, time }) => identity.nodeOf(actor) !== this.#link.info?.node && time <= latest);
  }

  /** `lacking` is what the leaf had seen and this member lacked. An upload leaves out the leaf's unsent events. */
  #mustWait(changes: readonly Change[], lacking: Clock): boolean {
    const { engine, identity } = this.#core;
    const { monoMs } = this.#parts.now();
    const own = this.#link.rights?.ownOf(this.#link.peer.ahead) ?? NOTHING;
    const missing = lacking.minus(own).minus(engine.clock);
    if (missing.isEmpty) return false;
    // A leaf of a busy cluster may always be ahead, but an event has replaced only what the leaf had seen before it.
    const earlier = this.#wait;
    const isOld = ({ added }: Change): boolean =>
      added.length > 0 && added.every(({ actor, n }) => earlier?.events.has(actor, n));
    if (earlier === null || (engine.clock.contains(earlier.awaited) && !(changes.length > 0 && changes.every(isOld))))
      this.#wait = { awaited: missing, events: own, sinceMs: monoMs };
    const { awaited, sinceMs } = this.#wait as NonNullable<typeof earlier>;
    if (engine.clock.contains(awaited)) return false;
    this.#core.space?.demand();
    const others = [...this.#core.holders.listed()].filter((node) => node !== identity.node);
    const lacksThem = (node: string): boolean =>
      [...this.#core.memberLinks].some(
        (link) => link.isReady && link.info?.node === node && link.peer.ahead.intersect(missing).isEmpty,
      );
    return monoMs - sinceMs < MISSING_EVENTS_WAIT_MS || !others.every(lacksThem);
  }

  mayRemove(dead: Clock): boolean {
    this.#start = null;
    if (!this.hasRules) return true;
    const { engine } = this.#core;
    const paths = new Set<Path>();
    for (const rest = dead.clone(); !rest.isEmpty; )
      for (const { path } of engine.walk(rest, WALK_DOTS)) if (path[0] !== SYSTEM) paths.add(path);
    if (paths.size > 0 && !this.#mayAskRules()) return false;
    // A retry would judge all of them again and get no further. So they share the limit of one batch.
    const readsEnd = this.#evaluator.chargedReadCount + READS_MAX;
    return [...paths].every((path) =>
      this.#decide(
        [{ record: { path, entries: [], causalContext: null }, ahead: NOTHING, covered: dead }],
        this.#evaluator.chargedReadCount < readsEnd ? 'dead' : 'unread',
      ),
    );
  }

  acknowledge(number: number, isRefused: boolean): void {
    const last = this.#messages.at(-1);
    if (last === undefined) return this.#sendResult(number, isRefused);
    if (last.number === number) last.isRefused ||= isRefused;
    else this.#messages.push({ number, bytes: 0, heldCount: 0, isRefused });
    if (this.#messages.length > HELD_MESSAGES_MAX) this.#release(() => false);
    this.#flush();
  }

  /** Acknowledges the messages that are done, in order, except the last `keptCount`. */
  #flush(keptCount = 0): void {
    while (this.#messages.length > keptCount && this.#messages[0]?.heldCount === 0) {
      const { number, isRefused } = this.#messages.shift() as Message;
      this.#sendResult(number, isRefused);
    }
    if (this.#messages.length === 0) this.#parts.holding.delete(this);
  }

  #sendResult(number: number, isRefused: boolean): void {
    this.#link.acknowledge(this.#core.engine.shard, number, isRefused, this.#core.batch());
  }

  // ---------------------------------------------------------------- corrections

  #joinAll(records: readonly SentRecord[], apply: Apply, covered: DotSet): void {
    const notes = this.#link.rights === null ? records.filter(({ path }) => path[0] === SYSTEM && isNote(path)) : [];
    if (notes.length === 0 && !this.#evaluator.hasNotes) return apply(records);
    // The notes come first, because they tell which of the other dots are copies.
    if (notes.length > 0) apply(notes);
    const others = notes.length === 0 ? records : records.filter(({ path }) => !isNote(path));
    const preJoinStates = others
      .filter(({ path }) => path[0] !== SYSTEM)
      .map((record) => this.#preJoinStateOf(record, either(covered, record.causalContext ?? NOTHING)));
    apply(others);
    for (const preJoinState of preJoinStates) if (preJoinState !== null) this.#evaluator.follow(preJoinState);
    this.#evaluator.noted(notes.map(({ path }) => path));
  }

  /** Call before the join. Returns null if the record brings nothing that could affect a correction. */
  #preJoinStateOf({ path, entries, isPartial }: SentRecord, theirCoverage: DotSet): PreJoinState | null {
    const { engine } = this.#core;
    const added = entries.filter(({ kind, actor, n }) => kind !== 'omitted' && !engine.clock.has(actor, n));
    if (added.length === 0 || isPartial) return null;
    const row = engine.read(path);
    const coverage = engine.coverage(row, path);
    const covered = clockOf(
      ofKind(added, 'live')
        .flatMap((entry) => this.#evaluator.originalOf(entry) ?? [])
        .filter(({ actor, n }) => coverage.has(actor, n)),
    );
    return {
      path,
      held: row.entries,
      wasCovered: ({ actor, n }) => covered.has(actor, n),
      sent: entries,
      added,
      theirCoverage,
      writerOf: ({ actor }) => this.#core.identity.nodeOf(actor),
      mayHaveSeen: (event, original) => this.#mayHaveSeen(event, original),
    };
  }

  /**
   * A leaf's unsent overwrite may be overtaken by a copy. If it was written offline, the leaf's clock of that time
   * decides. That is an estimate, so it is not used for a delete. An overwrite wins against the copy in any case.
   */
  #mayHaveSeen({ actor, n }: Dot, original: Dot): boolean {
    if (this.#link.rights === null || this.#core.identity.nodeOf(actor) !== this.#link.info?.node) return false;
    const start = this.#start;
    return start === null || !start.ahead.has(actor, n) || !start.behind.has(original.actor, original.n);
  }
}

/** Whether the correction of this change would include a copy of a counter's chain. */
function endsChain({ path, before, after }: Change): boolean {
  if (!isCounter(path)) return false;
  const nameOf = (entry: Entry): string => entry.actor + chainBegin(entry);
  const kept = new Set(ofKind(after, 'live').map(nameOf));
  return ofKind(before, 'live').some((entry) => !kept.has(nameOf(entry)));
}

const either = (a: DotSet, b: DotSet): DotSet => ({ has: (actor, n) => a.has(actor, n) || b.has(actor, n) });
