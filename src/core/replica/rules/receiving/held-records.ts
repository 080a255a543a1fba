/**
 * Finds the batches among the records of a leaf's pushes and rounds, which come in any order. A leaf sends its writes this way
 * if it has no history of them (src/core/sync/upload/history.ts).
 *
 * ⚑ refusal-whole: a batch is accepted or refused whole.
 *
 * 1. Ann writes an order and its line in one batch. The two records arrive in different messages.
 * 2. If the member validated each on arrival, it could accept the order and refuse the line.
 * 3. So it *holds* records, and does not acknowledge them, until all of Ann's events have arrived or her round
 *    completes. It then *releases* them: it groups them into batches by actor and timestamp (held-batches.ts), and
 *    validates each.
 *
 *     add ─▶ held ──release──┬─▶ decided: joined or reverted
 *                            └─▶ postponed: dropped here, and sent again by the leaf
 *
 * Messages are acknowledged in order, once none of their records is held. One postponed record refuses its message,
 * which only asks the leaf to send it again. So a refused *message* is not a refused *batch*, which is reverted.
 *
 * ⚑ refusal-removals: a leaf can remove a value without any event, by covering its dot or by leaving it out of an
 * `alive` list. That is validated as a delete.
 *
 * ⚑ refusal-once: a leaf pushes a write to all of its members, and would add up their compensating values of a counter. So they
 * take turns to refuse a reset (refusal-turns.ts). An upload goes to one member.
 *
 * If the rules cannot validate a batch, the batches after it are postponed too (waiting-batches.ts). A take from a stock
 * may depend on a later batch (take-covers.ts), and so may a batch that was partly overwritten (torn-batches.ts).
 */
import { Clock, clockOf } from '../../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import { nameAt, type Path, SYSTEM } from '../../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../../crdts/ordered/groups.ts';
import { type Entry, type SentRecord } from '../../../../../crdts/records/record.ts';
import { WideContext } from '../../../../../crdts/engine/wide-context.ts';
import type { Core, Now } from '../../../sync/core.ts';
import type { Link } from '../../../sync/link.ts';
import { sendPostponed } from '../../../sync/upload/receive.ts';
import { DEPENDS_ON_REFUSED } from '../validation/evaluator.ts';
import { endsChain } from '../validation/forwarded.ts';
import { assignBatchTimes, batchesOf, type RecordWithEvent } from './held-batches.ts';
import type { BatchValidator, BatchValidatorParts } from '../validation/batch-validator.ts';
import type { Arrival, ValidationResult } from '../validation/result.ts';
import type { NextStep } from '../validation/missing-events.ts';
import { READS_MAX } from '../validation/reader.ts';
import { RefusalTurns } from './refusal-turns.ts';
import { TakeCovers, type ResultOf } from '../../stock/take-covers.ts';
import { TornBatches } from './torn-batches.ts';
import { WaitingBatches } from './waiting-batches.ts';

/** Bytes held for one leaf, and for all together. Each leaf may always use `HELD_BYTES_MIN`. */
const HELD_BYTES_MAX = 2 ** 20;
const ALL_HELD_BYTES_MAX = 64 * 2 ** 20;
const HELD_BYTES_MIN = 128 * 1024;
/** Records and messages held for one leaf. The largest batch has 10,000 records. */
const HELD_RECORDS_MAX = 10_000;
const HELD_MESSAGES_MAX = 1_000;
/**
 * A round ends without `complete` if the leaf has lost the right to send a part. So the held records are released when
 * none has arrived for this many times `pace.silenceMs`. A stalled connection is closed sooner than that, so half a
 * batch is not validated just because the network is slow.
 */
const HOLD_SILENCES = 4;
/** Dots read from the index at a time. */
const WALK_DOTS = 2_000;

const NOTHING = new Clock();

const TOO_MANY_READS = 'The write rules have read too many records for these deletes. Delete it again.';

export interface HeldRecordsParts extends BatchValidatorParts {
  /** The `HeldRecords` of all links that hold records now. They share `ALL_HELD_BYTES_MAX`. */
  readonly holding: Set<HeldRecords>;
}

/** A message that is not acknowledged yet. */
interface Message {
  /** The message's sequence number on the link. */
  readonly number: number;
  /** The size that counts towards the limit of held bytes. */
  readonly bytes: number;
  /** How many of the message's records are still held. */
  heldCount: number;
  /** Whether the leaf will be told that the message was refused, and must send its records again. */
  isRefused: boolean;
}

interface Held extends Arrival, RecordWithEvent {
  /** The message that brought the record. */
  readonly message: Message;
}

/** How a record stops being held. See the diagram above. */
type Outcome = 'decided' | 'postponed';

/** Makes `#release` release every batch. */
const KEEP_NONE = (): boolean => false;

const lastMessageOf = (batch: readonly Held[]): number =>
  batch.reduce((last, { message }) => Math.max(last, message.number), 0);

/**
 * Whether one of the `missing` events directly precedes or follows an event of the batch. The events of a batch have
 * consecutive numbers, so the missing one may belong to it.
 */
const bordersOn = (missing: Clock, batch: readonly Held[]): boolean =>
  batch.some(({ event }) => event && (missing.has(event.actor, event.n - 1) || missing.has(event.actor, event.n + 1)));

export class HeldRecords {
  readonly #parts: HeldRecordsParts;
  readonly #core: Core;
  readonly #link: Link;
  readonly #validator: BatchValidator;
  /** The unacknowledged messages, oldest first. */
  #messages: Message[] = [];
  /** The records that wait for the rest of their batch. */
  #held: Held[] = [];
  /** The number of dots in the held records, by path. */
  readonly #heldCounts = new Map<Path, number>();
  /** The monotonic time of the last `add`. */
  #lastArrivalMs = 0;
  /** The new dots of the records that have arrived since nothing was held. */
  #arrivedDots: Clock | null = null;
  /** Postpones the refusal of a reset while another member has its turn. */
  readonly #turns: RefusalTurns;
  /** Postpones the batches that follow a batch that the rules could not validate. */
  readonly #waiting = new WaitingBatches();
  /** Validates a take from a stock together with the later batches that cover the take. */
  readonly #covers: TakeCovers;
  /** Whether `#arrivedDots` may have events that were postponed while others stayed held. */
  #hasPostponedDots = false;

  constructor(parts: HeldRecordsParts, validator: BatchValidator) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#link = parts.link;
    this.#validator = validator;
    this.#turns = new RefusalTurns(parts);
    this.#covers = new TakeCovers(parts, validator);
  }

  /** Returns the number of dots that are held for this path. */
  countAt(path: Path): number {
    return this.#heldCounts.get(path) ?? 0;
  }

  #countHeld({ path, entries }: SentRecord, sign: 1 | -1): void {
    const count = (this.#heldCounts.get(path) ?? 0) + sign * entries.filter(({ kind }) => kind !== 'omitted').length;
    if (count === 0) this.#heldCounts.delete(path);
    else this.#heldCounts.set(path, count);
  }

  /**
   * Holds the records of message `number`, except system records. Releases everything if the leaf has no more to send.
   */
  add(records: readonly SentRecord[], number: number, bytes: number): void {
    const { peer } = this.#link;
    const { engine } = this.#core;
    const { notes } = this.#parts;
    const message = { number, bytes, heldCount: 0, isRefused: false };
    // The leaf's clock may grow while the records are held. The join needs it as it is now, in two parts: `ahead` is
    // what this member lacks, and `covered` is what the leaf has seen of each stored record and of its compensating values'
    // originals.
    const ahead = peer.ahead.clone();
    const wide = WideContext.of(records, ahead, engine.clock);
    this.#arrivedDots ??= new Clock();
    for (const record of records) {
      const { path, entries, isPartial } = record;
      if (path[0] === SYSTEM) continue;
      const covered = record.causalContext?.clone() ?? new Clock();
      for (const entry of isPartial ? [] : engine.read(path).entries) {
        const original = notes.mayExist ? notes.originalOf(entry) : undefined;
        for (const { actor, n } of [entry, original ?? entry]) if (peer.has(actor, n)) covered.add(actor, n);
      }
      let event: Entry | undefined;
      for (const entry of entries) {
        if (entry.kind === 'omitted' || engine.clock.has(entry.actor, entry.n)) continue;
        this.#arrivedDots.add(entry.actor, entry.n);
        if (entry.time >= (event?.time ?? 0)) event = entry;
      }
      this.#held.push({ record, message, ahead, covered, wide, event });
      message.heldCount++;
      this.#countHeld(record, 1);
    }
    this.#messages.push(message);
    this.#lastArrivalMs = this.#parts.now().monoMs;
    this.#parts.holding.add(this);
    if (this.#outstandingEvents().isEmpty) return this.#release(KEEP_NONE);
    // The acknowledgement must wait for the validation result. `arrived` lets the leaf go on sending meanwhile.
    this.#link.sendNow({ type: 'arrived', upTo: number });
    if (this.#isFull) this.#makeRoom();
  }

  /** Validates what is held. */
  releaseAll(): void {
    if (this.#held.length > 0) this.#release(KEEP_NONE);
  }

  /** The leaf's own events that are neither applied, held here, nor held back. */
  #outstandingEvents(): Clock {
    const own = new Clock();
    this.#link.peer.ahead.forEach((actor, from, to) => {
      if (this.#mayBeOwn(actor)) own.add(actor, from, to);
    });
    return own.minus(this.#arrivedDots ?? NOTHING).minus(this.#link.held);
  }

  /** Until the leaf's node record has arrived, its actors are unknown. */
  #mayBeOwn(actor: Dot['actor']): boolean {
    const node = this.#core.identity.nodeOf(actor);
    return node === null || node === this.#link.info?.node;
  }

  /**
   * Whether every held record is another node's write. Holding such records would stall the leaf: it uploads none of
   * its own events until they are acknowledged.
   */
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

  /**
   * Releases batches early to stay within the limits. A round sends events in order, so only the last batch may be
   * incomplete. That batch stays held if it fits.
   */
  #makeRoom(): void {
    const last = this.#held.at(-1);
    if (last !== undefined) this.#release((batch) => batch.includes(last));
    if (this.#isFull) this.#release(KEEP_NONE);
  }

  /** Call periodically. Releases the records if the leaf has fallen silent, or if it only forwards them. */
  sweep({ monoMs }: Now): void {
    const quietMs = monoMs - Math.max(this.#lastArrivalMs, this.#link.lastPartMs);
    const isSilent = quietMs >= HOLD_SILENCES * this.#core.pace.silenceMs;
    if (this.#link.state === 'closed') this.#parts.holding.delete(this);
    else if (isSilent || this.#isAllForwarded) {
      this.#release(KEEP_NONE);
      if (isSilent) this.#covers.roundEnded(false);
      this.#acknowledgeFinished();
    }
  }

  /**
   * Releases all records at the end of the leaf's round. `target` is the leaf's clock when the round began, and `acked`
   * the last message whose result it knew then. Returns whether the round may complete. It may not if a later message
   * was refused, because the round has not sent those records again.
   */
  endRound(target: Clock, acked: number, hasFailed: boolean): boolean {
    // A failed round may have lost the batch that the others wait for, so it does not end that wait.
    if (!hasFailed) this.#waiting.roundEnded(acked);
    if (this.#held.length > 0) this.#releaseRound(target, !hasFailed && acked >= this.#link.refused);
    this.#covers.roundEnded(!hasFailed && acked >= this.#link.refused);
    return acked >= this.#link.refused;
  }

  /**
   * Validates the batches that the round has delivered, and postpones those that may be incomplete:
   *
   * 1. Ann's leaf begins a round with her events up to 10.
   * 2. During the round she writes a batch with the events 11 and 12. Only 11 has arrived when the round ends.
   * 3. The batches up to 10 are validated. That of 11 is postponed, and the leaf sends it again.
   *
   * `isAllSent` says that no message of the round has failed. An event of `target` that has not arrived was then
   * overwritten on the leaf, and will never come.
   */
  #releaseRound(target: Clock, isAllSent: boolean): void {
    // The events after `target` that are still to come.
    const later = this.#outstandingEvents().minus(target);
    // With `isAllSent`, the round has brought the leaf's node record, which lists its actors. An actor that is still
    // unknown is then another node's, and its events may never come.
    const expectsMoreEvents = !(isAllSent ? (this.#link.rights?.ownOf(later) ?? later) : later).isEmpty;
    // After such a round only the leaf's own batches wait. A forwarded event does not, nor does one of an actor that
    // the leaf has disowned (`Identity.disown`): the rest of those may be only on a member that is off.
    const mayWait = ({ actor }: Entry): boolean =>
      !isAllSent || this.#core.identity.nodeOf(actor) === this.#link.info?.node;
    const isWrittenDuringRound = ({ event }: Held): boolean =>
      event !== undefined && !target.has(event.actor, event.n) && mayWait(event);
    this.#release((batch) => expectsMoreEvents && batch.some(isWrittenDuringRound), isAllSent && !expectsMoreEvents);
    for (const arrival of this.#held) this.#stopHolding(arrival, 'postponed');
    this.#held = [];
    this.#arrivedDots = null;
    this.#hasPostponedDots = false;
  }

  /**
   * Validates the held batches in the order of writing. Those that `isKept` selects stay held. `isAllSent` says that none
   * of the leaf's events is still on its way.
   */
  #release(isKept: (batch: readonly Held[]) => boolean, isAllSent = this.#outstandingEvents().isEmpty): void {
    assignBatchTimes(this.#held);
    const batches = batchesOf(this.#held);
    const awaitsRefusalElsewhere = this.#waitForRefusalsElsewhere(isAllSent);
    const uncheckedCountBefore = this.#validator.uncheckedCount;
    // Once the rules could not validate a batch, all later batches are postponed, because they may depend on that batch.
    const hasUncheckedBatch = (): boolean => this.#validator.uncheckedCount > uncheckedCountBefore;
    // The same holds once a batch has to wait behind an earlier batch in `#waiting`.
    let isWaiting = false;
    let firstPostponed: Entry | undefined;
    const validated = batches.filter((batch) => !isKept(batch) && !awaitsRefusalElsewhere(batch));
    // A take may be covered by a batch that is not validated here: one that is to come, stays held, or was postponed.
    const mayLackBatches = !isAllSent || this.#hasPostponedDots || validated.length < batches.length;
    const withCovers = this.#covers.among(validated, () => mayLackBatches || firstPostponed !== undefined);
    const resultOf = this.#withTornRetries(validated, withCovers);

    this.#held = [];
    for (const batch of batches) {
      if (isKept(batch)) {
        this.#held = this.#held.concat(batch);
        continue;
      }
      const events = batch.flatMap(({ event }) => event ?? []);
      const isQueued = this.#waiting.queueIfBlocked(events, this.#core.engine.clock, isWaiting);
      if (isQueued) isWaiting = true;
      // A batch is postponed without being validated in three cases. It or an earlier one is queued in `#waiting`, the rules could
      // not validate an earlier one, or another member may have refused it.
      const isBlocked = isWaiting || hasUncheckedBatch() || awaitsRefusalElsewhere(batch);
      const outcome = isBlocked ? 'postponed' : this.#decide(batch, resultOf);
      if (!isWaiting && hasUncheckedBatch()) this.#waiting.beginWith(events, lastMessageOf(batch));
      if (outcome === 'postponed') firstPostponed ??= events[0];
      for (const arrival of batch) this.#stopHolding(arrival, outcome);
    }

    if (firstPostponed !== undefined) {
      const awaitedMembers = this.#validator.missingEvents.takeAwaitedMembers();
      sendPostponed(this.#core, this.#link, clockOf([firstPostponed]), awaitedMembers);
    }
    if (this.#held.length === 0) this.#arrivedDots = null;
    this.#hasPostponedDots = this.#arrivedDots !== null && (this.#hasPostponedDots || firstPostponed !== undefined);
    // The receiver acknowledges the newest message itself.
    this.#acknowledgeFinished(1);
  }

  /**
   * Wraps `resultOf`. If it refuses a batch of the leaf that borders on a missing event, a later write may have
   * overwritten part of that batch. It is then validated again together with the later ones (torn-batches.ts).
   */
  #withTornRetries(batches: readonly (readonly Held[])[], resultOf: ResultOf): ResultOf {
    const missing = this.#outstandingEvents();
    if (missing.isEmpty) return resultOf;
    const isOwn = ({ event }: Held): boolean =>
      event !== undefined && this.#core.identity.nodeOf(event.actor) === this.#link.info?.node;
    const own = batches.filter((batch) => batch.every(isOwn));
    const torn = new Set<readonly Arrival[]>(own.filter((batch) => bordersOn(missing, batch)));
    const tornBatches = new TornBatches(this.#validator, this.#parts.runner, own);
    return (batch) => {
      const alone = resultOf(batch);
      return alone?.refusal && torn.has(batch) ? tornBatches.validateWithOverwrites(batch, alone) : alone;
    };
  }

  /**
   * ⚑ refusal-whole: keeps this member from accepting the rest of a batch that another member has refused.
   *
   * 1. Ann sets a price and a title in one batch. Member A refuses it because of the price, and corrects both.
   * 2. Her leaf has received only the compensating write of the price when it syncs with this member. It sends that compensating write
   *    and her title. Her event for the price is missing, because the compensating write has replaced it.
   * 3. The rules would allow the title on its own.
   *
   * So if a held record may be a compensating write, each batch that borders on a missing event waits until A's events have
   * arrived (missing-events.ts). This advances that wait, and returns a test for the batches that must be postponed.
   */
  #waitForRefusalsElsewhere(isAllSent: boolean): (batch: readonly Held[]) => boolean {
    const { engine } = this.#core;
    const outstanding = this.#outstandingEvents();
    // Once all is sent, the leaf's node record has arrived. An actor that is still unknown is then another node's.
    const missing = isAllSent ? (this.#link.rights?.ownOf(outstanding) ?? outstanding) : outstanding;
    const isCompensation = ({ record: { path, entries } }: Held): boolean => {
      const added = entries.filter(({ kind, actor, n }) => kind !== 'omitted' && !engine.clock.has(actor, n));
      return this.#validator.mayBeCompensation({ before: engine.read(path).entries, added });
    };
    if (missing.isEmpty || !this.#held.some(isCompensation)) return () => false;
    const step = this.#validator.missingEvents.advance([], this.#link.peer.ahead);
    if (step !== 'postpone') return () => false;
    return (batch) => bordersOn(missing, batch);
  }

  #stopHolding({ message, record }: Held, outcome: Outcome): void {
    this.#countHeld(record, -1);
    message.heldCount--;
    if (outcome === 'decided') return;
    message.isRefused = true;
    this.#link.refused = Math.max(this.#link.refused, message.number);
  }

  /** Joins or reverts one batch, unless one of the steps postpones the batch. */
  #decide(batch: readonly Held[], resultOf: ResultOf): Outcome {
    if (this.#validator.admitToRules() === 'postpone') return 'postponed';
    const result = resultOf(batch);
    if (result === null) return 'postponed';
    if (this.#scheduleResult(result) === 'postpone') return 'postponed';
    const own = this.#validator.spareLost(result);
    if (own === null) return 'postponed';
    if (own.refusal !== null) {
      const hasContext = this.#addSkippedToContext(own.batch);
      if (!hasContext) return 'postponed';
    }
    this.#validator.carryOut(own);
    return 'decided';
  }

  /** Advances the wait for this member's turn and the wait for missing events. The two waits run at the same time. */
  #scheduleResult(result: ValidationResult): NextStep {
    const refusesReset = result.refusal !== null && result.changed.some(endsChain);
    const turnStep = refusesReset ? this.#turns.advance() : 'proceed';
    const validatorStep = this.#validator.scheduleResult(result, this.#link.peer.ahead);
    if (validatorStep === 'proceed' && turnStep === 'proceed') return 'proceed';
    this.#core.count('rules: postponed');
    return 'postpone';
  }

  /**
   * ⚑ refusal-covers: call before a batch is reverted. Adds to its records' causal context the leaf's events that this
   * member has not received, so that the compensating writes replace those too.
   *
   * 1. Ann writes "b" as event 1, and member A accepts it. She then overwrites it with "c" as event 2.
   * 2. Her round to this member skips event 1, and sends only "c". This member refuses that, and corrects it at once.
   * 3. If the compensating write did not cover event 1, A would keep "b" beside it.
   * 4. The round completes, and adds event 1 to this member's clock. The members would differ with equal clocks.
   *
   * Returns false if the leaf's budget (rewrite-budget.ts) cannot pay for the copy of that context now.
   */
  #addSkippedToContext(batch: readonly Arrival[]): boolean {
    const { engine } = this.#core;
    const { rights, rewrites } = this.#link;
    const sent = clockOf(batch.flatMap(({ record }) => record.entries));
    for (const ahead of new Set(batch.map((arrival) => arrival.ahead))) {
      const skipped = (rights?.ownOf(ahead) ?? NOTHING).minus(sent).minus(engine.clock);
      if (skipped.isEmpty) continue;
      const isPaid = rewrites?.chargeForCopy(skipped.intervalCount) ?? true;
      if (!isPaid) return false;
      const records = batch
        .filter((arrival) => arrival.ahead === ahead && !arrival.record.isPartial)
        .map(({ record: { path } }) => ({ path, entries: [], causalContext: null }));
      engine.receive(records, NOTHING, skipped, WideContext.of(records, skipped, engine.clock));
    }
    return true;
  }

  /**
   * Validates the removals in a leaf's full round. `dead` are the dots that the leaf has seen and does not list as live.
   * They are validated as deletes, one whole key at a time. Returns false if a key is postponed.
   *
   * - An allowed delete is not applied here. ⚑ dead-last: the round may still fail, so it removes the dots itself.
   * - A refused delete is reverted. Without `isOwn`, other nodes made it, so the leaf gets no notice.
   * - While the leaf awaits authors, the delete may be theirs. It is then declined instead of refused, and its dots are
   *   taken out of `dead` (../compensation/declines.ts). With `isOwn`, the round's `target` may have that delete, and is held back.
   */
  validateRemovals(dead: Clock, isOwn: boolean, target: Clock): boolean {
    const { engine } = this.#core;
    const { compensations, notes, runner } = this.#parts;
    const { declines } = this.#validator;
    declines.spareReplaced(dead);
    const paths = new Set<Path>();
    for (const rest = dead.clone(); !rest.isEmpty; )
      for (const { path } of engine.walk(rest, WALK_DOTS)) if (path[0] !== SYSTEM) paths.add(path);
    if (paths.size > 0 && this.#validator.admitToRules() === 'postpone') return false;
    // All keys share the limit on reads of one batch, and those beyond it are refused. Postponing them would not help:
    // the next round would begin with the same keys, and get no further.
    const readsEnd = runner.chargedReadCount + READS_MAX;
    const byKey = new Map<string, Path[]>();
    for (const path of paths) addToGroup(byKey, nameAt(path, 0), path);
    const wasRefusedBlindly = notes.blindRefusalsOf(this.#link.info?.node ?? '');
    const reasonAgainst = (ofKey: readonly Path[]): string | undefined => {
      // 1. A restore has lost Cat's title "a". Bob's leaf has it, and overwrites it.
      // 2. The member refuses that *blindly*: it lacks "a", so it cannot write it again.
      // 3. Cat's leaf returns and sends "a". Bob's leaf covers that dot and lacks it, so his round counts it as dead.
      // 4. Bob has deleted nothing. So the removal is not allowed, even if he may delete titles.
      if (ofKey.some(wasRefusedBlindly)) return DEPENDS_ON_REFUSED;
      return runner.chargedReadCount < readsEnd ? undefined : TOO_MANY_READS;
    };
    for (const ofKey of byKey.values()) {
      const result = this.#validator.computeResult(
        ofKey.map((path) => ({ record: { path, entries: [], causalContext: null }, ahead: NOTHING, covered: dead })),
        reasonAgainst(ofKey),
      );
      if (result === null) return false;
      if (this.#scheduleResult(result) === 'postpone') return false;
      if (result.refusal === null) compensations.preventRevivals(result.revivals);
      else if (this.#link.awaitsAuthors) {
        declines.declineRemovals(ofKey, dead);
        if (isOwn && declines.isHolding && !this.#link.held.contains(target)) declines.holdEvents(target);
      } else if (this.#validator.awaitsOperator()) return false;
      else this.#validator.carryOut({ ...result, refusal: { ...result.refusal, isForeign: !isOwn } });
    }
    return true;
  }

  /** Acknowledges a message, or queues the acknowledgement behind the messages whose records are held. */
  acknowledge(number: number, isRefused: boolean): void {
    const last = this.#messages.at(-1);
    if (last === undefined) return this.#sendResult(number, isRefused);
    if (last.number === number) last.isRefused ||= isRefused;
    else this.#messages.push({ number, bytes: 0, heldCount: 0, isRefused });
    if (this.#messages.length > HELD_MESSAGES_MAX) this.#release(KEEP_NONE);
    this.#acknowledgeFinished();
  }

  /** Acknowledges the oldest messages while none of their records is held. Leaves at least `keptCount` messages. */
  #acknowledgeFinished(keptCount = 0): void {
    while (this.#messages.length > keptCount && this.#messages[0]?.heldCount === 0) {
      const { number, isRefused } = this.#messages.shift() as Message;
      this.#sendResult(number, isRefused);
    }
    if (this.#messages.length === 0) this.#parts.holding.delete(this);
  }

  #sendResult(number: number, isRefused: boolean): void {
    this.#link.acknowledge(number, isRefused, this.#core.batch());
  }
}
