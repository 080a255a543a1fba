/**
 * The questions that the write rules ask of the features that give records a meaning of their own: stocks, deadlines and
 * deletes. src/core/replica/rule-features.ts says which feature answers each.
 *
 * The rules treat all records alike, except where an answer here says otherwise. So a change to one of these features
 * needs no change to the rules, unless it raises a new question.
 */
import type { Path } from '../../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../../crdts/records/records.ts';
import type { Grant } from '../../../cluster/grants.ts';
import type { Change, ProposedBatch, ProposedWrite, Refusal } from './rule.ts';
import { type RecordSource, type BatchRecords } from './reader.ts';

export interface Features {
  // ---------------------------------------------------------------- is it validated?

  /** Whether a leaf's batch with this record gets a validation result even on a member without rules. */
  isAlwaysValidated(path: Path): boolean;
  /**
   * Whether the app's rules and the quota check skip the changes of this record. Once stored, its bytes still use up the
   * quota (quota.ts), so other writes may be refused. The other checks of evaluator.ts apply, and the record is reverted
   * if its batch is refused.
   */
  isExempt(path: Path): boolean;

  // ---------------------------------------------------------------- is it allowed?

  /** Checks the whole batch of the leaf with this id, before any rule and also without rules. Throws `RecordDamaged`. */
  checkLeafBatch(leaf: string, changes: readonly Change[]): Refusal | null;
  /** Refuses the changes that would get around the app's rules. Only a member with rules asks. */
  checkBypasses(changes: readonly Change[], token: Grant | null): Refusal | null;
  /** Refuses a leaf's delete whose undo the app's rules could refuse. Only a member with rules asks. Throws `RecordDamaged`. */
  checkErasures(changes: readonly Change[], nowMs: number): Refusal | null;
  /** Returns the stored bytes of deleted rows under these prefixes, which no quota counts. Throws `RecordDamaged`. */
  deletedBytes(prefixes: readonly Path[]): number;

  /** Says whether a batch may add to those bytes now, later or never. It begins a purge if they exceed the quota. */
  makeRoom(prefixes: readonly Path[], quota: number): 'now' | 'later' | 'never';

  // ---------------------------------------------------------------- how is it described to a rule?

  /** Returns undefined if the rules are to see the whole batch as it is, which is usual. Only a member with rules asks. */
  viewOf(whole: readonly Change[], nowMs: number): BatchView | undefined;
  /** Returns undefined if the changes concern no deleted row. The `earlier` ones count as stored. */
  deletesIn(
    records: () => RecordSource,
    earlier: readonly Change[],
    changes: readonly Change[],
  ): DeletesView | undefined;

  withTrash(records: RecordSource, earlier: readonly Change[], changes: readonly Change[]): DeletesView['withTrash'];

  /** Yields what a rule per record is asked about, with the path that a refusal names. Several records may be one write. */
  writesIn(batch: ProposedBatch): Iterable<readonly [Path, ProposedWrite]>;

  // ---------------------------------------------------------------- what follows from the validation result?

  /** Called before a leaf's allowed batch is joined. It may write. */
  accepting(changes: readonly Change[]): void;
  /** Called after a leaf's batch is joined or reverted, before the next one is validated. It may write. */
  carriedOut(): void;
  /** Whether the notice of a refusal lists this record for the leaf's user. */
  isListedInNotice(path: Path): boolean;
  /** The reason for refusing a batch whose revivals (see `BatchView`) the member does not remove. */
  readonly revivalReason: string;
}

/** One batch, where some stored values are hidden from users. Rules must not validate a write against those values. */
export interface BatchView {
  /** Returns a part of the batch as the rules are to see it. It may have fewer changes. */
  forRules(part: readonly Change[]): readonly Change[];
  /** A *revival* is a hidden value that would show again after the batch. Yields the edits that remove those. */
  revivals(): Iterable<Edit>;
  /** How many records `revivals` has read. */
  readonly readCount: number;
}

/** One batch that deletes, restores or purges rows, or writes to deleted ones. */
export interface DeletesView {
  /** The records as users see them. */
  readonly before: RecordSource;
  readonly after: RecordSource;
  /** The same, as a restore of each deleted row would show them. */
  readonly withTrash: BatchRecords;
  /** Returns the parts that must be validated one after the other. Usually that is the whole batch. */
  phases(): (readonly Change[])[];
  /** Each returns the changes by their effect on what users see. Rules also see the edits of deleted rows. */
  forRules(): Change[];
  forQuota(): Change[];
}
