/**
 * Stands between one link's receiver and the engine. If the peer is a leaf whose writes must be validated, it joins or
 * reverts one batch after the other. For every peer, it reports joined records to `Compensations`.
 *
 *     an upload (src/core/sync/upload/): whole batches, in order ─▶ batch-validator.ts
 *     pushes and rounds: records in any order ─▶ held-records.ts ─▶ batch-validator.ts
 *
 * A write to the ledger of a stock is validated even without rules (../../stock/stock-validation.ts).
 *
 * Each of the two paths postpones batches in its own `#decide`, and held-records.ts also in `#release`, `#releaseRound` and
 * `validateRemovals`. The steps of batch-validator.ts do not return the cause. "Postponed validation" in
 * docs/internals/WRITE-RULES-PROTOCOL.md explains the main ones. test/quick/core/replica/outcomes.test.ts and
 * test/full/core/replica/refusal-pressure.test.ts test postponed uploads.
 */
import { Clock, clockOf, type DotSet } from '../../../../../crdts/causality/clock.ts';
import { batchTimeAt } from '../../../../../crdts/records/origin.ts';
import { type Path, SYSTEM } from '../../../../../crdts/encoding/path.ts';
import type { SentRecord } from '../../../../../crdts/records/record.ts';
import { WideContext } from '../../../../../crdts/engine/wide-context.ts';
import { isEntered } from '../../../../../crdts/causality/timestamp.ts';
import type { Link } from '../../../sync/link.ts';
import type { Apply, Gate } from '../../../sync/receiver.ts';
import type { Seen } from '../../../sync/validation/trust.ts';
import type { Batch } from '../../../sync/upload/format.ts';
import { sendPostponed } from '../../../sync/upload/receive.ts';
import { DEPENDS_ON_REFUSED } from '../validation/evaluator.ts';
import { HeldRecords, type HeldRecordsParts } from './held-records.ts';
import { either, BatchValidator } from '../validation/batch-validator.ts';
import { isNote } from '../compensation/compensation-notes.ts';
import { PreJoinStates } from './pre-join.ts';
import type { Unsettled } from '../notifying/unsettled.ts';

const NOTHING = new Clock();

/** A reason for refusing a batch without asking the rules. */
const SPLIT = 'The same batch changed data that this user may not write any more.';

export interface GateParts extends HeldRecordsParts {
  readonly wake: (link: Link) => void;
  readonly unsettled: Unsettled;
  /** Returns true, and closes the link, if the leaf must first forward lost data (../../recovery/recovery.ts). */
  readonly postponesRefusal: () => boolean;
}

export class LinkGate implements Gate {
  readonly #parts: GateParts;
  readonly #link: Link;
  readonly #preJoinStates: PreJoinStates;
  readonly #validator: BatchValidator;
  readonly #held: HeldRecords;
  /**
   * The latest inquiry about the leaf's own events, and the events that it covers. Its answers serve all their batches.
   */
  #asked: { readonly events: Clock; readonly inquiry: number } | null = null;
  /** The leaf has sent a record that is always validated, outside an upload. To find its batch, this link holds all later records. */
  #hasAlwaysValidated = false;

  constructor(parts: GateParts) {
    const { core, link, notes } = parts;
    this.#parts = parts;
    this.#link = link;
    this.#preJoinStates = new PreJoinStates(core, link, (entry) => notes.originalOf(entry));
    this.#validator = new BatchValidator(parts, this.#preJoinStates);
    this.#held = new HeldRecords(parts, this.#validator);
  }

  get hasRules(): boolean {
    return this.#validator.hasRules || this.#hasAlwaysValidated;
  }

  compared(): void {
    if (this.#link.rights === null || this.#link.peer.ahead.isEmpty) return;
    if (this.hasRules || this.#parts.notes.mayExist) this.#preJoinStates.noteStart();
  }

  batch(batch: Batch, seen: Seen, apply: Apply): boolean {
    const { core } = this.#parts;
    const awaited = this.#decide(batch, seen, apply);
    if (awaited === null) return true;
    return sendPostponed(core, this.#link, clockOf([{ actor: batch.actor, n: batch.from }]), awaited);
  }

  /**
   * Whether this member already has the start of this batch or a `later` one, which another member has passed on.
   *
   * 1. Ann uploads two batches to member A, which accepts both.
   * 2. This member gets only the second from A so far. Ann's leaf turns to it, and uploads the first again.
   * 3. The rules would validate the first batch against the result of the second, and might refuse what A has accepted.
   *
   * So such a refusal waits until the other members have delivered the batch, or are found to lack it.
   */
  #isOvertaken({ actor, from, records }: Batch, later = NOTHING): boolean {
    const { engine } = this.#parts.core;
    if (later.overlaps(engine.clock)) return true;
    const time = batchTimeAt(from - 1, (n) => {
      const path = engine.pathOf(actor, n);
      return path === null ? undefined : engine.storedEntry(path, { actor, n });
    });
    return records.some(({ entries }) =>
      entries.some(
        (each) => each.actor === actor && each.n >= from && (isEntered(each) ? each.time === time : each.n === from),
      ),
    );
  }

  /** Returns the other members that may have validated this batch already, and asks them (../validation/inquiries.ts). */
  #possibleHolders({ actor, from, to, records }: Batch): string[] {
    const { inquiries } = this.#parts;
    const events = new Clock();
    events.add(actor, records.length === 0 ? 1 : from, to);
    if (!this.#asked?.events.has(actor, from)) {
      this.#asked = { events: this.#link.peer.ahead.clone(), inquiry: inquiries.begin() };
      this.#asked.events.addAll(events);
    }
    return inquiries.possibleHolders(events, this.#asked.inquiry);
  }

  /**
   * Decides an uploaded batch. Returns null if it is joined or reverted. Otherwise it is postponed, and this returns
   * the members that it waits for. That list is empty if it waits for something else.
   */
  #decide(batch: Batch, { covered, ahead, later }: Seen, apply: Apply): string[] | null {
    const { records, isSplit, dependsOnRefused } = batch;
    // A *split* batch lacks the records that the leaf has lost the right to send, and is refused. But another member
    // may have accepted the whole batch before the right was lost. Reverting the rest would then leave half of it.
    const holders = isSplit ? this.#possibleHolders(batch) : [];
    if (holders.length > 0) {
      this.#parts.core.count('refused: split batch that another member may have');
      return holders;
    }
    if (!this.hasRules && !isSplit && !dependsOnRefused && !this.#isAlwaysValidated(records)) {
      this.joinAll(records, apply, covered);
      return null;
    }
    this.#parts.wake(this.#link);
    // Records that were pushed before this upload are validated first.
    this.#held.releaseAll();
    apply(
      records.filter(({ path }) => path[0] === SYSTEM),
      true,
    );
    const wide = WideContext.of(records, ahead, this.#parts.core.engine.clock);
    const arrivals = records.flatMap((record) => {
      const own = record.causalContext ?? NOTHING;
      return record.path[0] === SYSTEM
        ? []
        : { record, ahead, wide, covered: record.isPartial ? own : either(covered, own) };
    });
    const validator = this.#validator;
    const reason = isSplit ? SPLIT : dependsOnRefused ? DEPENDS_ON_REFUSED : undefined;
    if (reason === undefined && validator.admitToRules() === 'postpone') return [];
    const result = validator.computeResult(arrivals, reason);
    if (result === null) return [];
    if (result.refusal !== null && reason === undefined && this.#parts.postponesRefusal()) return [];
    const possibleValidators =
      result.refusal !== null && this.#isOvertaken(batch, later) ? this.#possibleHolders(batch) : [];
    const step = validator.scheduleResult(result, ahead);
    if (step === 'postpone' || possibleValidators.length > 0) {
      this.#parts.core.count('rules: postponed');
      const awaitedMembers = validator.missingEvents.takeAwaitedMembers();
      return [...possibleValidators, ...awaitedMembers];
    }
    const range = new Clock();
    range.add(batch.actor, batch.from, batch.to);
    const own = validator.spareLost(result, reason, range);
    if (own === null) return validator.missingEvents.takeAwaitedMembers();
    validator.carryOut(own);
    return null;
  }

  // ---------------------------------------------------------------- pushes and rounds

  records(records: readonly SentRecord[], number: number, bytes: number, apply: Apply): void {
    const join = (): void => this.joinAll(records, apply, this.#link.peer);
    if (this.#link.rights === null) return this.#parts.unsettled.around(this.#link, records, join);
    this.#hasAlwaysValidated ||= this.#isAlwaysValidated(records);
    if (!this.hasRules) return join();
    // The clock of a parked leaf is out of date.
    this.#parts.wake(this.#link);
    // The message may still be refused in part, so the leaf is told of each dot that is taken.
    apply(
      records.filter(({ path }) => path[0] === SYSTEM),
      true,
    );
    this.#held.add(records, number, bytes);
  }

  heldCountAt(path: Path): number | null {
    return this.hasRules ? this.#held.countAt(path) : null;
  }

  endRound(target: Clock, acked: number, hasFailed: boolean): boolean {
    if (!this.hasRules) return true;
    const isDecided = this.#held.endRound(target, acked, hasFailed);
    const isSettled = this.#validator.declines.settleRound(target);
    return isDecided && isSettled;
  }

  validateRemovals(dead: Clock, isOwn: boolean, target: Clock): boolean {
    this.#preJoinStates.forgetStart();
    for (const rest = dead.clone(); this.#link.rights !== null && !this.hasRules && !rest.isEmpty; )
      this.#hasAlwaysValidated = this.#isAlwaysValidated(this.#parts.core.engine.walk(rest, 2_000));
    return !this.hasRules || this.#held.validateRemovals(dead, isOwn, target);
  }

  acknowledge(number: number, isRefused: boolean): void {
    this.#held.acknowledge(number, isRefused);
  }

  // ---------------------------------------------------------------- compensating writes

  /**
   * Joins records without validating them, as those of another member. If there are compensating writes, it applies to them the
   * concurrent writes among these records (`Compensations.follow`).
   */
  joinAll(records: readonly SentRecord[], apply: Apply, covered: DotSet): void {
    const { compensations } = this.#parts;
    const notes = this.#link.rights === null ? records.filter(({ path }) => path[0] === SYSTEM && isNote(path)) : [];
    if (notes.length === 0 && !this.#parts.notes.mayExist) return apply(records);
    // The notes come first, because they tell which of the other dots are compensating values.
    if (notes.length > 0) apply(notes);
    const others = notes.length === 0 ? records : records.filter(({ path }) => !isNote(path));
    const arrivals = others.filter(({ path }) => path[0] !== SYSTEM).map((record) => ({ record }));
    const stateOf = this.#preJoinStates.among(arrivals, ({ record }) =>
      either(covered, record.causalContext ?? NOTHING),
    );
    const preJoinStates = arrivals.map(stateOf);
    apply(others);
    for (const preJoinState of preJoinStates) if (preJoinState !== null) compensations.follow(preJoinState);
    compensations.noted(notes.map(({ path }) => path));
  }

  #isAlwaysValidated(records: readonly { readonly path: Path }[]): boolean {
    return records.some(({ path }) => this.#parts.features.isAlwaysValidated(path));
  }
}
