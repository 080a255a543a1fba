/**
 * Stands between one link's receiver and the engine. If the peer is a leaf whose writes must be judged, it joins or
 * reverts one batch after the other. For every peer, it reports joined records to the corrections.
 *
 *     an upload (src/core/sync/upload/): whole batches, in order ─▶ judge.ts
 *     pushes and rounds: records in any order ─▶ held-records.ts ─▶ judge.ts
 *
 * A write to the ledger of a stock is judged even without rules (../../stock/stock-judging.ts).
 *
 * Each of the two paths postpones batches in its own `#decide`, and held-records.ts also in `#release`, `#releaseRound` and
 * `judgeRemovals`. The steps of judge.ts do not return the cause. "Postponed validation" in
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
import { DEPENDS_ON_REFUSED } from '../judging/evaluator.ts';
import { HeldRecords, type HeldRecordsParts } from './held-records.ts';
import { either, Judge } from '../judging/judge.ts';
import { isNote } from '../correcting/correction-notes.ts';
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
  readonly #judge: Judge;
  readonly #held: HeldRecords;
  /**
   * The latest inquiry about the leaf's own events, and the events that it covers. Its answers serve all their batches.
   */
  #asked: { readonly events: Clock; readonly inquiry: number } | null = null;
  /** The leaf has sent a record that is always judged, outside an upload. To find its batch, this link holds all later records. */
  #hasAlwaysJudged = false;

  constructor(parts: GateParts) {
    const { core, link, notes } = parts;
    this.#parts = parts;
    this.#link = link;
    this.#preJoinStates = new PreJoinStates(core, link, (entry) => notes.originalOf(entry));
    this.#judge = new Judge(parts, this.#preJoinStates);
    this.#held = new HeldRecords(parts, this.#judge);
  }

  get hasRules(): boolean {
    return this.#judge.hasRules || this.#hasAlwaysJudged;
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
   * 3. The rules would judge the first batch against the result of the second, and might refuse what A has accepted.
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

  /** Returns the other members that may have judged this batch already, and asks them (../judging/inquiries.ts). */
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
    if (!this.hasRules && !isSplit && !dependsOnRefused && !this.#isAlwaysJudged(records)) {
      this.joinAll(records, apply, covered);
      return null;
    }
    this.#parts.wake(this.#link);
    // Records that were pushed before this upload are judged first.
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
    const judge = this.#judge;
    const reason = isSplit ? SPLIT : dependsOnRefused ? DEPENDS_ON_REFUSED : undefined;
    if (reason === undefined && judge.admitToRules() === 'postpone') return [];
    const verdict = judge.reachVerdict(arrivals, reason);
    if (verdict === null) return [];
    if (verdict.refusal !== null && reason === undefined && this.#parts.postponesRefusal()) return [];
    const possibleJudges =
      verdict.refusal !== null && this.#isOvertaken(batch, later) ? this.#possibleHolders(batch) : [];
    const step = judge.scheduleVerdict(verdict, ahead);
    if (step === 'postpone' || possibleJudges.length > 0) {
      this.#parts.core.count('rules: postponed');
      const awaitedMembers = judge.missingEvents.takeAwaitedMembers();
      return [...possibleJudges, ...awaitedMembers];
    }
    const own = judge.spareOthers(verdict, reason);
    if (own === null) return [];
    judge.carryOut(own);
    return null;
  }

  // ---------------------------------------------------------------- pushes and rounds

  records(records: readonly SentRecord[], number: number, bytes: number, apply: Apply): void {
    const join = (): void => this.joinAll(records, apply, this.#link.peer);
    if (this.#link.rights === null) return this.#parts.unsettled.around(this.#link, records, join);
    this.#hasAlwaysJudged ||= this.#isAlwaysJudged(records);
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
    const isSettled = this.#judge.declines.settleRound(target);
    return isDecided && isSettled;
  }

  judgeRemovals(dead: Clock, isOwn: boolean): boolean {
    this.#preJoinStates.forgetStart();
    for (const rest = dead.clone(); this.#link.rights !== null && !this.hasRules && !rest.isEmpty; )
      this.#hasAlwaysJudged = this.#isAlwaysJudged(this.#parts.core.engine.walk(rest, 2_000));
    return !this.hasRules || this.#held.judgeRemovals(dead, isOwn);
  }

  acknowledge(number: number, isRefused: boolean): void {
    this.#held.acknowledge(number, isRefused);
  }

  // ---------------------------------------------------------------- corrections

  /**
   * Joins records without a verdict, as those of another member. If there are corrections, it applies to them the
   * concurrent writes among these records (`Corrections.follow`).
   */
  joinAll(records: readonly SentRecord[], apply: Apply, covered: DotSet): void {
    const { corrections } = this.#parts;
    const notes = this.#link.rights === null ? records.filter(({ path }) => path[0] === SYSTEM && isNote(path)) : [];
    if (notes.length === 0 && !this.#parts.notes.mayExist) return apply(records);
    // The notes come first, because they tell which of the other dots are reissues.
    if (notes.length > 0) apply(notes);
    const others = notes.length === 0 ? records : records.filter(({ path }) => !isNote(path));
    const arrivals = others.filter(({ path }) => path[0] !== SYSTEM).map((record) => ({ record }));
    const stateOf = this.#preJoinStates.among(arrivals, ({ record }) =>
      either(covered, record.causalContext ?? NOTHING),
    );
    const preJoinStates = arrivals.map(stateOf);
    apply(others);
    for (const preJoinState of preJoinStates) if (preJoinState !== null) corrections.follow(preJoinState);
    corrections.noted(notes.map(({ path }) => path));
  }

  #isAlwaysJudged(records: readonly { readonly path: Path }[]): boolean {
    return records.some(({ path }) => this.#parts.features.isAlwaysJudged(path));
  }
}
