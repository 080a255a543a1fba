/**
 * Runs the app's write rules on one batch, for evaluator.ts. rule.ts defines what a rule is given and may answer.
 *
 *     check ─▶ #runOnce ─┬─▶ #withEffectOnCompensatingValues, #viewOf    what the rules see of each record
 *                        ├─▶ #propose                                    the `ProposedBatch`, with its reader
 *                        └─▶ #firstRefusal                               asks the questions of `questionsOf` in turn
 *
 * The rules are the app's code, and may have bugs. A rule that throws, or gives no valid answer, refuses the batch.
 * Their reads are counted here, because a leaf pays for them (src/core/sync/validation/rewrite-budget.ts).
 *
 * This file joins and reverts nothing (batch-validator.ts). What is special about a stock or a deadline comes from features.ts.
 * test/full/api/store/rules.test.ts tests the answers of rules, and test/full/testing/rules.test.ts runs the races.
 */
import { nameAt, type Path } from '../../../../../crdts/encoding/path.ts';
import { type Edit, isCorruptionError } from '../../../../../crdts/engine/engine.ts';
import { unlessCorrupt } from '../../../../../crdts/errors/corruption.ts';
import { type Entry, ofKind } from '../../../../../crdts/records/record.ts';
import type { Grant } from '../../../cluster/grants.ts';
import type { Core } from '../../../sync/core.ts';
import type { CounterCompensations } from '../compensation/counters.ts';
import type { Notes } from '../compensation/compensation-notes.ts';
import { type BatchView, type Features, type DeletesView } from './features.ts';
import {
  indexNotReady,
  type ValidationState,
  overlaid,
  type PathEntries,
  readerOf,
  READS_MAX,
  type RecordSource,
  type RuleIndexes,
  type BatchRecords,
} from './reader.ts';
import type { Restores } from './restores.ts';
import {
  type AgreementCall,
  type AnyRule,
  type BatchRule,
  type Change,
  isCounter,
  type ProposedBatch,
  type Question,
  type Refusal,
} from './rule.ts';
import { hasCode } from '../../../../../crdts/errors/error.ts';
import { isMarkPath } from '../../../../../crdts/deletes/mark-path.ts';

/** Longer reasons are cut. */
const REASON_CHARACTERS_MAX = 500;

/** Reads for each changed record that a leaf does not pay for. They cost about as much as joining the record. */
const FREE_READS = 32;

/** How many runs of the rules on one batch may discard changes: one for rows, and the next for their children. See `check`. */
const DISCARDING_RUNS_MAX = 2;

/** The reason that the writer gets if a rule throws. The error itself may contain secrets. */
const FAILED = 'A write rule failed. The log of the member has the error.';

export interface RuleRunnerParts {
  readonly core: Core;
  readonly wallMs: () => number;
  /** Tells which values are *compensating values*: those that a member wrote again after it refused the write that had replaced them. */
  readonly notes: Notes;
  /** Tells what a reset of a counter does to such compensating values. */
  readonly counters: CounterCompensations;
  /** Null unless a rule has `needsRestores`. */
  readonly restores: Restores | null;
  readonly features: Features;
  /** Returns the records as users see them at that wall clock time. */
  readonly recordsAt: (nowMs: number) => RecordSource;
}

/** The writer of some changes, and the state that they are validated against. */
interface ValidationContext {
  /** Null if the writer has no token. */
  readonly token: Grant | null;
  /** The id of the node that sends the batch. Undefined for a client. */
  readonly leaf: string | undefined;
  /** The parts of the batch that were allowed already (forwarded.ts). They count as stored. */
  readonly earlier: readonly Change[];
  /** The changes of the whole batch. It is the very array that `check` gets, unless the batch is validated in parts. */
  readonly whole: readonly Change[];
  /** The wall clock time that decides which values have expired. */
  readonly nowMs: number;
}

export class RuleRunner {
  /** The reads of all rules so far, without the free ones. It only grows: a caller charges the leaf for the difference. */
  chargedReadCount = 0;
  /** Set when the space starts, if a rule names collections. */
  indexes: RuleIndexes | undefined;
  readonly #parts: RuleRunnerParts;
  readonly #core: Core;
  readonly #rules: readonly AnyRule[];
  /**
   * The `added` arrays of the changes that a rule has discarded. The rules may get copies of the changes, but a copy shares
   * that array with its original. Each validation result computes new arrays, so a mark never affects a later validation result.
   */
  readonly #discarded = new WeakSet<Change['added']>();
  #isRunning = false;

  constructor(parts: RuleRunnerParts, rules: readonly AnyRule[]) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#rules = rules;
  }

  get hasRules(): boolean {
    return this.#rules.length > 0;
  }

  /**
   * True while a rule runs, which is in the middle of the replica's work. If the rule reads the app's store, live values then
   * read the replica itself instead of their consistent view of it, and indexes are not updated.
   */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Whether the rules and the quotas are asked about the change. */
  readonly needsValidation = ({ path, isAllowed }: Change): boolean =>
    !isAllowed && !this.#parts.features.isExempt(path);

  // ---------------------------------------------------------------- running the rules

  /**
   * Returns null if all rules allow the changes. Throws `RecordDamaged`, and `indexNotReady`.
   *
   * A rule may *discard* a change instead of refusing the batch (`ProposedBatch.discard`). All rules then run again:
   *
   * 1. Bob deletes a task. Ann has not seen that, and deletes its project with all tasks and their comments.
   * 2. Ann undoes her delete. That batch also brings back the task, which she may not create.
   * 3. A refusal would revert her whole undo, so a rule discards only the task.
   * 4. In that run, `reader.after` still had the task. So a rule may have allowed its comment.
   * 5. The next run lacks the task, and validates the comment again.
   */
  check(submitted: readonly Change[], context: ValidationContext): Refusal | null {
    if (!this.hasRules) return null;
    let { earlier } = context;
    for (const phase of this.deletesIn(earlier, submitted, context.nowMs)?.phases() ?? [submitted]) {
      const refusal = this.#checkPhase(phase, { ...context, earlier });
      if (refusal !== null) return refusal;
      earlier = earlier.concat(phase);
    }
    return null;
  }

  /** See `Features.deletesIn`. */
  deletesIn(earlier: readonly Change[], changes: readonly Change[], nowMs: number): DeletesView | undefined {
    return this.#parts.features.deletesIn(() => this.#parts.recordsAt(nowMs), earlier, changes);
  }

  #checkPhase(submitted: readonly Change[], context: ValidationContext): Refusal | null {
    // A batch with several writers is validated in parts (forwarded.ts). Each part has its own `Change` objects, but the join uses
    // the originals. Discarding one would have no effect. Nor would it for a client, whose edits are applied whole or not at all.
    const isWholeBatchOfLeaf = submitted === context.whole && context.leaf !== undefined;
    for (let changes = submitted, run = 0; ; run++) {
      const refusal = this.#runOnce(changes, context, isWholeBatchOfLeaf && run < DISCARDING_RUNS_MAX);
      if (refusal !== null || !changes.some((change) => this.isDiscarded(change))) return refusal;
      changes = changes.filter((change) => !this.isDiscarded(change));
    }
  }

  #runOnce(submitted: readonly Change[], context: ValidationContext, mayDiscard: boolean): Refusal | null {
    if (!submitted.some(this.needsValidation)) return null;
    const settled = this.#withEffectOnCompensatingValues(submitted);
    const view = this.#viewOf(context.whole, context.nowMs);
    const changes = view?.forRules(settled) ?? settled;
    // The view may have left out all changes that need validation.
    const first = changes.find(this.needsValidation);
    if (first === undefined) return null;

    const earlier = view?.forRules(context.earlier) ?? context.earlier;
    const batch = this.#propose(changes, { ...context, earlier }, mayDiscard);
    this.#isRunning = true;
    try {
      return this.#firstRefusal(batch, first.path);
    } finally {
      this.#isRunning = false;
      this.#chargeReads(batch.reader.judging.readCount, changes);
    }
  }

  /**
   * Adds to each reset of a counter what the member will do after joining it (compensation/counters.ts):
   *
   * 1. Ann adds 5 to a counter.
   * 2. Bob resets it, and is refused. The member writes the 5 again, as an addition of its own.
   * 3. Cat has seen only Ann's addition, and resets the counter. Her reset does not name the compensating value.
   * 4. So the join alone leaves 5, and the rules would allow what looks like no change.
   * 5. But the member then applies her reset to the compensating value too. The rules must see that result, which is no amount.
   */
  #withEffectOnCompensatingValues(changes: readonly Change[]): Change[] {
    const { notes, counters } = this.#parts;
    return changes.map((each) => (notes.mayExist && isCounter(each.path) ? counters.settled(each) : each));
  }

  /** Returns what the rules are given. `reader.after` has all `changes`, also those that need no validation. */
  #propose(stored: readonly Change[], context: ValidationContext, mayDiscard: boolean): ProposedBatch {
    const { token, leaf, earlier, nowMs } = context;
    const { features, restores, recordsAt } = this.#parts;
    const records = recordsAt(nowMs);
    const deletes = features.deletesIn(() => records, earlier, stored);
    const changes = deletes?.forRules() ?? stored;
    const before = earlier.length === 0 ? records : (deletes?.before ?? overlaid(records, recordsAfter(earlier)));
    const after = (): RecordSource => deletes?.after ?? overlaid(before, recordsAfter(changes));
    const withTrash = (): BatchRecords => deletes?.withTrash ?? features.withTrash(records, earlier, stored);
    this.indexes?.prepare();
    const judging: ValidationState = { indexes: this.indexes, readCount: 0, awaitsIndex: false };
    const reader = readerOf(before, after, withTrash, nowMs, judging);
    return {
      token,
      space: this.#core.space?.name,
      changes: changes.filter(this.needsValidation),
      reader,
      isOwn: (entry) => this.#writerOf(entry) === leaf,
      isRestored: restores?.in(stored, token),
      discard: mayDiscard ? this.#markDiscarded : undefined,
      rules: this.#rules,
    };
  }

  /**
   * ⚑ refusal-closed: only `true` allows a write. If a rule throws before its first question, the refusal names `firstPath`.
   *
   * An answer does not count if the rule could not read what it needed:
   *
   * 1. A rule looks for a row with the same name, in an index that is still being built. The reader throws.
   * 2. The rule catches that error, or throws another. It may even answer `true`.
   * 3. But the reader has set `awaitsIndex`. So this throws `indexNotReady`, and the writer sends the batch again later.
   *
   * `unlessCorrupt` does the same for a rule that catches the error for a corrupt record.
   */
  #firstRefusal(batch: ProposedBatch, firstPath: Path): Refusal | null {
    const { judging } = batch.reader;
    let path = firstPath;
    try {
      for (const question of questionsOf(batch, this.#parts.features)) {
        path = question.path;
        const reason = unlessCorrupt(() => reasonIn(question.ask()));
        if (judging.awaitsIndex) throw indexNotReady();
        if (reason !== null) return { path, key: nameAt(path, 0), reason, lacksRow: question.lacksRow?.() };
      }
      return null;
    } catch (error) {
      if (judging.awaitsIndex && hasCode(error, ['VersionMismatch']))
        this.#core.log('error', 'a write rule cannot read; the write waits', { reason: error.message });
      if (judging.awaitsIndex) throw indexNotReady();
      return this.#refusalFor(error, path);
    }
  }

  /**
   * Returns the id of the node that wrote the value. A compensating value counts as its original:
   *
   * 1. Ann's leaf writes a value.
   * 2. Bob overwrites it, and is refused. The member writes the value again, under a dot of its own.
   * 3. Ann undoes her write. A rule that lets her remove only her own values must still allow that.
   */
  #writerOf(entry: Entry): string | null {
    const { actor } = this.#parts.notes.originalOf(entry) ?? entry;
    return this.#core.identity.nodeOf(actor);
  }

  /** Logs what a rule has thrown. Rethrows the error for a corrupt record: that fault is this member's, not the writer's. */
  #refusalFor(error: unknown, path: Path): Refusal {
    const key = nameAt(path, 0);
    if (isCorruptionError(error)) {
      this.#core.log('warn', 'a write rule read a corrupt record; the write waits for its repair', { key });
      throw error;
    }
    this.#logFailure(error, key);
    return { path, key, reason: FAILED };
  }

  #logFailure(error: unknown, key: string): void {
    const reason = error instanceof Error ? (error.stack ?? error.message) : typeof error === 'string' ? error : '';
    this.#core.count('rules: failed');
    this.#core.log('error', 'a write rule failed; the write is refused', { key, reason });
  }

  /** The count may be far beyond `READS_MAX` if a rule catches the reader's error. The reader has refused those reads. */
  #chargeReads(readCount: number, changes: readonly Change[]): void {
    this.chargedReadCount += Math.max(0, Math.min(readCount, READS_MAX) - FREE_READS * changes.length);
  }

  /** Returns the reason to refuse a user's call, or null if there are no rules or an `allowAgreement` allows it. */
  checkCall(call: AgreementCall): string | null {
    if (!this.hasRules) return null;
    let reason = `The app's rules do not allow users the action "${call.action}" on ${JSON.stringify(call.name)}. Do it on the server, or add allowAgreement() to the rules.`;
    try {
      for (const rule of this.#rules) {
        const answer = typeof rule === 'function' || rule.allowsCall === undefined ? false : rule.allowsCall(call);
        const refusal = answer === false ? reason : reasonIn(answer);
        if (refusal === null) return null;
        reason = refusal;
      }
      return reason;
    } catch (error) {
      this.#logFailure(error, call.name);
      return FAILED;
    }
  }

  // ---------------------------------------------------------------- discarded changes

  readonly #markDiscarded = (changes: readonly Change[]): void => {
    for (const { added } of changes) this.#discarded.add(added);
  };

  /** Whether a rule has discarded the change. If its batch is accepted, batch-validator.ts joins it and then removes what it has added. */
  isDiscarded({ added }: Change): boolean {
    return this.#discarded.has(added);
  }

  // ---------------------------------------------------------------- what the rules have not seen

  /**
   * Whether an allowed batch must wait, like a refused one, for the events that its leaf has and this member lacks:
   *
   * 1. Ann creates a row. It reaches Bob through another member, and has yet to arrive here.
   * 2. Bob deletes the row, and sends that batch here. Its records have no value, before or after.
   * 3. A rule per row finds no row to validate, so it refuses nothing.
   * 4. If the batch were joined now, it would remove Ann's row on arrival, although no rule has allowed that.
   *
   * Only a `BatchRule` has this gap. A rule per record is asked about a delete even if that finds nothing. With a mark,
   * all rules have it, because they see only what the mark covers here.
   */
  mayBeEarly(changes: readonly Change[]): boolean {
    const findsNothing = ({ before, after }: Change): boolean => ofKind([...before, ...after], 'live').length === 0;
    if (this.hasRules && changes.some(({ path }) => isMarkPath(path))) return true;
    return this.#rules.some((rule) => typeof rule !== 'function') && changes.some(findsNothing);
  }

  /**
   * Returns up to `limit` edits that remove the hidden values which the batch would bring back. Throws `RecordDamaged`.
   *
   * 1. A key expires. Its values stay stored, but users and rules no longer see them.
   * 2. A leaf had deleted the key in time, and that batch arrives only now.
   * 3. The batch removes the deadline, but not the values that the leaf had not seen.
   * 4. Those would show again, although no rule has allowed that. So the caller removes them, or refuses the batch.
   */
  revivalsBy(changes: readonly Change[], limit: number, nowMs = this.#parts.wallMs()): Edit[] {
    const view = this.#viewOf(changes, nowMs);
    if (view === undefined) return [];
    const removals: Edit[] = [];
    for (const removal of view.revivals()) {
      removals.push(removal);
      if (removals.length === limit) break;
    }
    this.#chargeReads(view.readCount, changes);
    return removals;
  }

  #viewOf(whole: readonly Change[], nowMs: number): BatchView | undefined {
    return this.hasRules ? this.#parts.features.viewOf(whole, nowMs) : undefined;
  }
}

const recordsAfter = (changes: readonly Change[]): PathEntries[] => changes.map(({ path, after }) => [path, after]);

/** The rules per record come first, so a rule for the batch sees only records that they allow. */
function* questionsOf(batch: ProposedBatch, features: Features): Generator<Question> {
  const { reader, rules } = batch;
  const perRecord = rules.filter((rule) => typeof rule === 'function');
  for (const [path, write] of perRecord.length === 0 ? [] : features.writesIn(batch))
    for (const rule of perRecord) yield { path, ask: () => rule(write, reader), lacksRow: () => false };
  for (const rule of rules) if (typeof rule !== 'function') yield* questionsFrom(rule, batch);
}

/** `questionsAbout` also reads records between its questions, and may catch the error for a corrupt one. So each step is guarded. */
function* questionsFrom(rule: BatchRule, batch: ProposedBatch): Generator<Question> {
  const questions = unlessCorrupt(() => rule.questionsAbout(batch)[Symbol.iterator]());
  for (;;) {
    const next = unlessCorrupt(() => questions.next());
    if (next.done === true) return;
    yield next.value;
  }
}

/** Returns null if the answer of a rule allows the write. Throws if it is no valid answer. */
function reasonIn(answer: unknown): string | null {
  if (answer === true) return null;
  if (answer === false || answer === '') return 'A write rule does not allow this.';
  // The cut may split a surrogate pair. A lone half is not valid Unicode.
  if (typeof answer === 'string') return answer.slice(0, REASON_CHARACTERS_MAX).replace(/\p{Cs}/gu, '?');
  const { then } = Object(answer) as { then?: unknown };
  if (typeof then !== 'function') throw new TypeError('A rule must return true, false or a reason as text.');
  // If the promise rejects, that must not end the process.
  then.call(answer, null, () => {});
  throw new TypeError('A rule must be synchronous, but it returned a promise.');
}
