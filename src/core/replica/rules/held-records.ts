/**
 * Finds the batches among the records of a leaf's pushes and rounds, which come in any order. Leaves of earlier releases
 * send their writes this way, and so does a leaf that has lost their history (src/core/sync/upload/history.ts).
 *
 * ⚑ refusal-whole: the events of one batch have one actor and one timestamp (writing.ts). So such records are held, and
 * not acknowledged, until all of the leaf's events have arrived or its round completes.
 * ⚑ refusal-removals: a leaf can remove a value without any event, by covering its dot or by leaving it out of an
 * `alive` list. That is judged as a delete.
 * ⚑ refusal-once: a leaf pushes a write to all of its members, and would add up their reissues of a counter. So they take
 * turns to refuse a reset. An upload goes to one member.
 *
 * If the rules cannot judge a batch, the batches after it are postponed too (waiting-batches.ts). A take from a
 * stock may depend on a later batch (take-covers.ts).
 */
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { nameAt, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { type Entry, type SentRecord } from '../../../../crdts/records/record.ts';
import { WideContext } from '../../../../crdts/engine/wide-context.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { byDot } from './values.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { sendPostponed } from '../../sync/upload/receive.ts';
import { endsChain } from './forwarded.ts';
import type { Arrival, Judge, JudgeParts, Verdict } from './judge.ts';
import { READS_MAX } from './reader.ts';
import { TakeCovers, type VerdictOn } from './take-covers.ts';
import { WaitingBatches } from './waiting-batches.ts';

/** Bytes held for one leaf, and for all together. Each leaf may always use `HELD_BYTES_MIN`. */
const HELD_BYTES_MAX = 2 ** 20;
const ALL_HELD_BYTES_MAX = 64 * 2 ** 20;
const HELD_BYTES_MIN = 128 * 1024;
/** Records and messages held for one leaf. The largest batch has 10,000 records. */
const HELD_RECORDS_MAX = 10_000;
const HELD_MESSAGES_MAX = 1_000;
/**
 * A round ends without `complete` if the leaf has lost the right to send a part. So what has arrived is judged when no
 * record has come for this many limits of silence. A stalled connection closes sooner, and its records are sent again.
 */
const HOLD_SILENCES = 4;
/** How long a member leaves the refusal of a reset to each member before it. A leaf has at most three members. */
const REFUSAL_WAIT_MS = 5_000;
const TURNS_MAX = 2;
/** Dots read from the index at a time. */
const WALK_DOTS = 2_000;

const NOTHING = new Clock();

const UNREAD = 'The write rules have read too many records for these deletes. Delete it again.';

export interface HeldRecordsParts extends JudgeParts {
  /** Those of all links that hold records. They share a limit. */
  readonly holding: Set<HeldRecords>;
}

/** A message that is not acknowledged yet. */
interface Message {
  readonly number: number;
  readonly bytes: number;
  /** Its records that are still held. */
  heldCount: number;
  isRefused: boolean;
}

interface Held extends Arrival {
  readonly message: Message;
  /** Its latest new event. */
  event: Entry | undefined;
}

const lastMessageOf = (batch: readonly Held[]): number =>
  batch.reduce((last, { message }) => Math.max(last, message.number), 0);

/** Gives each default the timestamp of its batch, which is that of the event before it (crdts/records/origin.ts). */
function withBatchTimes(held: readonly Held[]): readonly Held[] {
  let last: Entry | undefined;
  for (const each of held.filter(({ event }) => event).sort((a, b) => byDot(a.event!, b.event!))) {
    const event = each.event!;
    if (isEntered(event)) last = event;
    else each.event = { ...event, time: last?.actor === event.actor ? last.time : event.time };
  }
  return held;
}

export class HeldRecords {
  readonly #parts: HeldRecordsParts;
  readonly #core: Core;
  readonly #link: Link;
  readonly #evaluator: JudgeParts['evaluator'];
  readonly #judge: Judge;
  #messages: Message[] = [];
  #held: Held[] = [];
  /** The number of dots in the held records, by path. */
  readonly #heldCounts = new Map<Path, number>();
  #heldMs = 0;
  /** The dots of the held records. */
  #dots: Clock | null = null;
  /** The leaf's unsent events when a refusal was first left to another member. */
  #turn: { readonly events: Clock; readonly sinceMs: number } | null = null;
  readonly #waiting = new WaitingBatches();
  readonly #covers: TakeCovers;
  /** Whether `#dots` may have events that were postponed while others stayed held. */
  #hasPostponedDots = false;

  constructor(parts: HeldRecordsParts, judge: Judge) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#link = parts.link;
    this.#evaluator = parts.evaluator;
    this.#judge = judge;
    this.#covers = new TakeCovers(parts, judge);
  }

  countAt(path: Path): number {
    return this.#heldCounts.get(path) ?? 0;
  }

  #countHeld({ path, entries }: SentRecord, sign: 1 | -1): void {
    const count = (this.#heldCounts.get(path) ?? 0) + sign * entries.filter(({ kind }) => kind !== 'omitted').length;
    if (count === 0) this.#heldCounts.delete(path);
    else this.#heldCounts.set(path, count);
  }

  /** Holds the records of one message, except system records. */
  add(records: readonly SentRecord[], number: number, bytes: number): void {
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

  /** Judges what is held. */
  releaseAll(): void {
    if (this.#held.length > 0) this.#release(() => false);
  }

  /** The leaf's own events that are neither applied nor held. */
  #missingEvents(): Clock {
    const own = new Clock();
    this.#link.peer.ahead.forEach((actor, from, to) => {
      if (this.#mayBeOwn(actor)) own.add(actor, from, to);
    });
    return own.minus(this.#dots ?? NOTHING);
  }

  /** Until the leaf's node record has arrived, its actors are unknown. */
  #mayBeOwn(actor: Dot['actor']): boolean {
    const node = this.#core.identity.nodeOf(actor);
    return node === null || node === this.#link.info?.node;
  }

  /** Such records wait for none of the leaf's events. And the leaf uploads none until they are acknowledged. */
  get #isAllForwarded(): boolean {
    return (
      this.#held.length > 0 && this.#held.every(({ event }) => event !== undefined && !this.#mayBeOwn(event.actor))
    );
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
    const quietMs = monoMs - Math.max(this.#heldMs, this.#link.lastPartMs);
    const isSilent = quietMs >= HOLD_SILENCES * this.#core.pace.silenceMs;
    if (this.#link.state === 'closed') this.#parts.holding.delete(this);
    else if (isSilent || this.#isAllForwarded) {
      this.#release(() => false);
      if (isSilent) this.#covers.roundEnded(false);
      this.#flush();
    }
  }

  mayComplete(target: Clock, acked: number, hasFailed: boolean): boolean {
    // A failed round may have lost the awaited batch before it got here.
    if (!hasFailed) this.#waiting.roundEnded(acked);
    if (this.#held.length > 0) this.#endRound(target, !hasFailed && acked >= this.#link.refused);
    this.#covers.roundEnded(!hasFailed && acked >= this.#link.refused);
    return acked >= this.#link.refused;
  }

  /** With `isWhole`, the leaf has overwritten the events of `target` that have not arrived. */
  #endRound(target: Clock, isWhole: boolean): void {
    // A batch that was written during the round may have arrived in part.
    const isOpen = !this.#missingEvents().minus(target).isEmpty;
    const isLate = ({ event }: Held): boolean => event !== undefined && !target.has(event.actor, event.n);
    this.#release((batch) => isOpen && batch.some(isLate), isWhole && !isOpen);
    for (const arrival of this.#held.splice(0)) this.#done(arrival, true);
    this.#dots = null;
    this.#hasPostponedDots = false;
  }

  /** Judges the held batches in the order of writing, except those that `isKept` selects. With `isWhole`, no more is to come. */
  #release(isKept: (batch: readonly Held[]) => boolean, isWhole = this.#missingEvents().isEmpty): void {
    const batches = new Map<string, Held[]>();
    for (const arrival of withBatchTimes(this.#held).toSorted((a, b) => (a.event?.time ?? 0) - (b.event?.time ?? 0))) {
      const { event, record } = arrival;
      const name = event === undefined ? record.path : event.actor + event.time;
      if (batches.get(name)?.push(arrival) === undefined) batches.set(name, [arrival]);
    }
    const isUndone = this.#undoneElsewhere();
    const uncheckedCount = this.#judge.uncheckedCount;
    let isWaiting = false;
    let postponed: Entry | undefined;
    const judged = [...batches.values()].filter((batch) => !isKept(batch) && !isUndone(batch));
    const isPartial = !isWhole || this.#hasPostponedDots || judged.length < batches.size;
    const verdictOn = this.#covers.among(judged, () => isPartial || postponed !== undefined);
    this.#held = [];
    for (const batch of batches.values()) {
      if (isKept(batch)) this.#held = this.#held.concat(batch);
      else {
        const events = batch.flatMap(({ event }) => event ?? []);
        isWaiting = this.#waiting.postpones(events, this.#core.engine.clock, isWaiting) || isWaiting;
        const isPostponed =
          isWaiting ||
          this.#judge.uncheckedCount > uncheckedCount ||
          isUndone(batch) ||
          !this.#decide(batch, verdictOn);
        if (!isWaiting && this.#judge.uncheckedCount > uncheckedCount)
          this.#waiting.beginWith(events, lastMessageOf(batch));
        if (isPostponed) postponed ??= events[0];
        for (const arrival of batch) this.#done(arrival, isPostponed);
      }
    }
    if (postponed !== undefined) sendPostponed(this.#core, this.#link, clockOf([postponed]), this.#judge.takeAwaited());
    if (this.#held.length === 0) this.#dots = null;
    this.#hasPostponedDots = this.#dots !== null && (this.#hasPostponedDots || postponed !== undefined);
    // The receiver acknowledges the newest message itself.
    this.#flush(1);
  }

  /**
   * ⚑ refusal-whole: another member may have refused a batch, and its corrections may have replaced only part of it on
   * the leaf. So if the leaf forwards corrections, a batch that borders on a missing event waits for that member.
   */
  #undoneElsewhere(): (batch: readonly Held[]) => boolean {
    const { engine } = this.#core;
    const missing = this.#missingEvents();
    const isCorrection = ({ record: { path, entries } }: Held): boolean => {
      const added = entries.filter(({ kind, actor, n }) => kind !== 'omitted' && !engine.clock.has(actor, n));
      return this.#judge.mayBeCorrection({ before: engine.read(path).entries, added });
    };
    if (missing.isEmpty || !this.#held.some(isCorrection) || !this.#judge.mustWait([], this.#link.peer.ahead))
      return () => false;
    const isAtGap = ({ actor, n }: Dot): boolean => missing.has(actor, n - 1) || missing.has(actor, n + 1);
    return (batch) => batch.some(({ event }) => event !== undefined && isAtGap(event));
  }

  #done({ message, record }: Held, isPostponed: boolean): void {
    this.#countHeld(record, -1);
    message.heldCount--;
    if (!isPostponed) return;
    message.isRefused = true;
    this.#link.refused = Math.max(this.#link.refused, message.number);
  }

  /** Joins or reverts one batch. Returns false if it is postponed. */
  #decide(batch: readonly Held[], verdictOn: VerdictOn): boolean {
    const verdict = this.#judge.mayAskRules() ? this.#unlessPostponed(verdictOn(batch)) : null;
    if (verdict === null || (verdict.refusal !== null && !this.#coverSkipped(verdict.batch))) return false;
    this.#judge.carryOut(verdict);
    return true;
  }

  /** Returns null if the batch is postponed. */
  #verdictOn(batch: readonly Arrival[], reason?: string): Verdict | null {
    return this.#unlessPostponed(this.#judge.verdictOn(batch, reason));
  }

  #unlessPostponed(verdict: Verdict | null): Verdict | null {
    if (verdict === null) return null;
    const isEarly = verdict.refusal !== null && verdict.changed.some(endsChain) && !this.#hasTurn();
    if (!(this.#judge.isPostponed(verdict, this.#link.peer.ahead) || isEarly)) return verdict;
    this.#core.count('rules: postponed');
    return null;
  }

  /**
   * ⚑ refusal-covers: a round skips the leaf's overwritten events, and adds them to the clock when it completes. Another
   * member may hold one. So a correction must carry them as causal context. Returns false if that copy is too costly now.
   */
  #coverSkipped(batch: readonly Arrival[]): boolean {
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

  /** The leaf's members go by id. Once one has answered, the others lack its events and wait for them. */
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
    return monoMs - this.#turn.sinceMs >= REFUSAL_WAIT_MS * Math.min(earlier.length, TURNS_MAX);
  }

  /** ⚑ dead-last: an allowed removal of dead dots is left to the round, which may still fail. Each key is judged whole. */
  mayRemove(dead: Clock, isOwn: boolean): boolean {
    const { engine } = this.#core;
    const paths = new Set<Path>();
    for (const rest = dead.clone(); !rest.isEmpty; )
      for (const { path } of engine.walk(rest, WALK_DOTS)) if (path[0] !== SYSTEM) paths.add(path);
    if (paths.size > 0 && !this.#judge.mayAskRules()) return false;
    // A retry would judge all of them again and get no further. So they share the limit of one batch.
    const readsEnd = this.#evaluator.chargedReadCount + READS_MAX;
    const byKey = new Map<string, Path[]>();
    for (const path of paths) {
      const key = nameAt(path, 0);
      if (byKey.has(key)) byKey.get(key)?.push(path);
      else byKey.set(key, [path]);
    }
    return [...byKey.values()].every((ofKey) => {
      const verdict = this.#verdictOn(
        ofKey.map((path) => ({ record: { path, entries: [], causalContext: null }, ahead: NOTHING, covered: dead })),
        this.#evaluator.chargedReadCount < readsEnd ? undefined : UNREAD,
      );
      if (verdict?.refusal) this.#judge.carryOut({ ...verdict, refusal: { ...verdict.refusal, isForeign: !isOwn } });
      return verdict !== null;
    });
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
}
