/**
 * Write rules per row. A member receives records, not calls of `insert` or `update`. So the operation follows from what
 * the batch does to the row's `id` (definition.ts), and a raw write is validated like one from a collection:
 *
 *     the row exists    before   after   asked
 *                       no       yes     insert
 *                       yes      yes     update; also insert if `id` is written again
 *                       yes      no      delete
 *                       no       no      nothing: a removal or a take is allowed, and a value is refused
 *
 * A delete, a restore and a purge change the row's marks, and the member says which it is (delete-rules.ts). An edit that has met a
 * delete is validated against the row in the trash. A removal of `id` without a mark is the erasing delete of 0.6.0. It is refused,
 * because its undo would have to insert other users' rows.
 *
 * The last line lets any device remove leftovers (leftovers.ts). It refuses an edit that was concurrent with a purge,
 * because no function could validate its values, and they would become part of the next row with that id. A second `id`
 * outlives a concurrent delete, which is why writing it needs the right to insert.
 *
 * `update` is not asked about a write of `id` that leaves every value as it is. Two users have then inserted the same row, or
 * somebody has resolved that conflict.
 *
 * relation-rules.ts adds what references and unique fields need, move-rules.ts what a new parent does, trash-rules.ts what the trash of
 * 0.6.0 does, and seed-rules.ts what seeds do.
 *
 * Known limit: a member validates against its own copy. Batches that two members accept at the same time are both kept.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { EDITED_SUFFIX, ORDER } from '../../../../crdts/rows/row-layout.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import type { AppClaims, Grant } from '../../../core/cluster/grants.ts';
import type { SpaceReader } from '../../../core/replica/rules/validation/reader.ts';
import {
  type BatchRule,
  type Change,
  type ProposedBatch,
  type Question,
  numberedRule,
  type Marking,
} from '../../../core/replica/rules/validation/rule.ts';
import { type Column, type Definition, isDefinition } from '../schema/definition.ts';
import type { Fields, Row } from '../schema/fields.ts';
import { keepIndexes } from '../indexes/member-indexes.ts';
import { describeCollection } from '../schema-description/describe.ts';
import { checkMove, type DeleteRule } from './move-rules.ts';
import { isRemoval, ProposedRow, proposedRows, RowDecoder, type RowState } from './proposed-row.ts';
import { checkParents, checkUnique, isLostOrphan } from './relation-rules.ts';
import { acceptsLateSeed } from './seed-rules.ts';
import { checkPurge, isTrashRemains, onlyMarks, trashActionsOf, RESTORED } from './trash-rules.ts';
import { PURGED_REASON, snapshotOf } from '../relations/relations.ts';
import { describe, type Issue } from '../schema/validation.ts';
import { NO_ROW_REASON } from '../../../core/cluster/notices.ts';
import { ERASES } from '../../../core/schema/deleting.ts';
import { actionsOf, withoutFollowers } from './delete-rules.ts';
import { existsAt } from '../../../core/schema/row-records.ts';
import { isTrashed } from '../../../core/schema/row-state.ts';
import { nameAt } from '../../../../crdts/encoding/path.ts';

export interface RowRequest {
  /** The user that the writer's token names, or null. */
  readonly user: string | null;
  /** The custom claims in the writer's token, or an empty object. */
  readonly claims: AppClaims;
  readonly token: Grant | null;
  /** Undefined in the default space. */
  readonly space: string | undefined;
  /** The row is in `definition.under(prefix)`. Empty for the definition itself. */
  readonly prefix: string;
  readonly id: string;
  /** The space before the batch. `reader.after` includes the batch. */
  readonly reader: SpaceReader;
}

export interface RowInsert<F extends Fields> extends RowRequest {
  readonly after: Row<F>;
  /** Names the stock fields that have a take with `hasHappened` in this batch. Undefined if there is none. */
  readonly happened?: readonly (keyof F & string)[];
}

export interface RowRestore<F extends Fields> extends RowInsert<F> {
  /** Always true: a restore copies nothing. */
  readonly isExact: boolean;
}

export interface RowDelete<F extends Fields> extends RowRequest {
  /** If the stored row does not fit the schema, an invalid field has its default, or is undefined. */
  readonly before: Row<F>;
  /** The row is deleted, restored, or purged. */
  readonly action: 'trash' | 'restore' | 'erase';
}

export interface RowUpdate<F extends Fields> extends RowInsert<F>, Omit<RowDelete<F>, 'action'> {
  /**
   * What the batch writes: the names of fields, `~order` for a move, `/body` for the key `<row>/body`, and `/` for a
   * file or document at the row's own key.
   */
  readonly changed: Changed<F>;
}

/** A field that the schema lacks, which another version of the app may write, appears under its stored name. */
export type ChangedName<F extends Fields> = (keyof F & string) | 'id' | '~order' | `/${string}`;

/** Comparing an item with a name that is not a field is a type error, so renaming a field cannot disable its rule. */
export interface Changed<F extends Fields> extends ReadonlyArray<ChangedName<F>> {
  includes<Name extends string>(name: Name & (string extends Name ? unknown : ChangedName<F>)): boolean;
}

/** Each function answers like a `Rule`. Without a function, that operation is refused. */
export interface RowRules<F extends Fields> {
  readonly insert?: ((request: RowInsert<F>) => boolean | string) | undefined;
  readonly update?: ((request: RowUpdate<F>) => boolean | string) | undefined;
  readonly delete?: ((request: RowDelete<F>) => boolean | string) | undefined;
  /**
   * Asked about a restore that `delete` allows. Without it, the restore of another device's delete also needs `insert`, unless
   * the collection has the option `trash`. It is also asked if a user undoes their delete of a key under the row.
   */
  readonly restore?: ((request: RowRestore<F>) => boolean | string) | undefined;
}

export interface RowRulesOptions {
  /** Also validates the rows of `definition.under(prefix)`, for every prefix that ends with a slash. Default: true. */
  readonly isUnderAnyPrefix?: boolean | undefined;
  /** It has no effect: a restore copies nothing. */
  readonly allowsInexactRestores?: boolean | undefined;
}

const PARTICIPLES = { insert: 'inserted', update: 'changed', delete: 'deleted', restore: 'restored' } as const;

const NO_CLAIMS: AppClaims = Object.freeze({});

/**
 * Returns a rule for the option `validate` that validates whole rows. Before it calls a function, it refuses a row that
 * lacks a required field, is given an invalid value, or whose cascading reference leads to no row. It also refuses a
 * unique value that is taken. Throws `InvalidOption`.
 *
 *     rowRules(todos, {
 *       insert: ({ user, after }) => after.author === user,
 *       update: ({ user, before, after }) => before.author === user && after.author === user,
 *     });
 */
export function rowRules<F extends Fields>(
  definition: Definition<F>,
  rules: RowRules<F>,
  { isUnderAnyPrefix = true }: RowRulesOptions = {},
): BatchRule {
  if (!isDefinition(definition) || typeof rules !== 'object' || rules === null)
    throw new HearsayError('InvalidOption', 'rowRules() takes a definition and { insert, update, delete }.');
  for (const [name, rule] of Object.entries(rules))
    if (!Object.hasOwn(PARTICIPLES, name) || (rule !== undefined && typeof rule !== 'function'))
      throw new HearsayError(
        'InvalidOption',
        `Invalid row rule ${name}. Pass the functions insert, update, delete and restore.`,
      );
  const decoder = new RowDecoder(definition);
  return numberedRule<BatchRule & DeleteRule>({
    needsRestores: rules.restore !== undefined,
    definitions: [definition],
    keepIndexes,
    describeCollections: () => [describeCollection(definition, { isUnderAnyPrefix, hasRowRules: true })],
    questionsAbout(batch) {
      const rows = proposedRows(decoder, batch.changes, batch.reader, isUnderAnyPrefix);
      return new RowChecker(definition, rules as RowRules<Fields>, batch).questions(rows);
    },
    refusesDelete({ collection: { name }, id }, action, batch) {
      const isOwn = name === definition.name || (isUnderAnyPrefix && name.endsWith(`/${definition.name}`));
      if (!isOwn) return false;
      const row = new ProposedRow(decoder, batch.reader, name.slice(0, -definition.name.length), id);
      const checker = new RowChecker(definition, rules as RowRules<Fields>, batch);
      return row.before === null || checker.askDelete(row, row.before, action) !== true;
    },
  });
}

/** Validates the rows of one collection in one batch. An answer is whatever the app's function returned. */
class RowChecker {
  readonly #definition: Definition;
  readonly #rules: RowRules<Fields>;
  readonly #batch: ProposedBatch;

  constructor(definition: Definition, rules: RowRules<Fields>, batch: ProposedBatch) {
    this.#definition = definition;
    this.#rules = rules;
    this.#batch = batch;
  }

  /**
   * Placing a row also gives positions to rows that had none (order.ts), and those may belong to other users. So one
   * allowed placement in a collection allows the first position of its other rows, and the undo of that.
   */
  *questions(rows: readonly ProposedRow[]): Generator<Question> {
    const placedPrefixes = new Set<string>();
    const carried = new Map<string, ProposedRow[]>();
    for (const row of rows) {
      row.changes = withoutFollowers(row.key, row.changes, () =>
        existsAt(this.#batch.reader.after.recordHost, row.key),
      );
      if (row.changes.length === 0) continue;
      if (this.#definition.isOrdered && row.isCarriedAlong(this.#batch.isOwn)) {
        addToGroup(carried, row.prefix, row);
        continue;
      }
      yield questionAbout([row], () => this.#checkOrDiscard(row));
      if (row.changed.includes(ORDER) && row.existsAfter) placedPrefixes.add(row.prefix);
    }
    for (const [prefix, group] of carried)
      if (!placedPrefixes.has(prefix)) yield questionAbout(group, () => this.#checkAny(group));
  }

  #checkAny(rows: readonly ProposedRow[]): unknown {
    let answer: unknown;
    for (const row of rows) {
      answer = this.#check(row);
      if (!isRefusal(answer)) break;
    }
    return answer;
  }

  #checkOrDiscard(row: ProposedRow): unknown {
    if (acceptsLateSeed(row, this.#batch, (after) => this.#ask('insert', row, { after }) === true)) return true;
    return this.#check(row);
  }

  #check(row: ProposedRow): unknown {
    const { name } = this.#definition;
    const { before, existsAfter, idChange, marking } = row;
    if (marking !== undefined && marking.actions.length + marking.follows.length > 0)
      return this.#checkMarking(row, marking);
    if (row.changes.every((change) => change.marking !== undefined)) return true;
    if (writesToNoRow(row)) {
      if (trashActionsOf(row).includes('restore')) return PURGED_REASON;
      const reason = `${name} ${NO_ROW_REASON}`;
      // Apps show the reason for a collection's update, or for a row's document or file, to their users.
      const isUpdate = row.changes.some(({ path }) => path.endsWith(EDITED_SUFFIX));
      return isUpdate || row.changed.every((each) => each.startsWith('/') && each !== '/')
        ? reason
        : `${reason} A new row needs the field id, set to the last part of its key.`;
    }
    // When the value expired, the row would change without any rule being asked.
    if (row.hasTtl) return `The rows of ${name} cannot have a time to live.`;
    if (!existsAfter && row.changes.every(isRemoval) && isLostOrphan(row, this.#batch)) return true;
    const asPurge = checkPurge(row, this.#batch);
    if (asPurge !== true) return asPurge;
    const isMerge = existsAfter && row.changes.every((change) => change === idChange || !isRemoval(change));
    if (before !== null && !isMerge && idChange !== undefined && isRemoval(idChange)) {
      const answer = this.askDelete(row, before, 'erase');
      if (answer !== true) return answer;
      if (!isTrashed(snapshotOf(this.#batch.reader.recordHost), row.definition, row.id)) return ERASES;
    }
    const actions = before !== null && existsAfter ? trashActionsOf(row) : [];
    for (const action of actions) {
      const answer = this.askDelete(row, before!, action);
      if (answer !== true) return answer;
    }
    if (actions.length > 0 && onlyMarks(row)) return true;
    for (const after of existsAfter ? row.outcomes() : []) {
      const answer = this.#checkOutcome(row, after);
      if (answer !== true) return answer;
    }
    return true;
  }

  /** Its other changes are only the effect of the marks, and what a restore or a purge writes beside them. */
  #checkMarking(row: ProposedRow, marking: Marking): unknown {
    const actions = actionsOf(row, marking, this.#batch);
    const [after] = row.existsAfter ? row.outcomes() : [];
    const state = row.before ?? after;
    if (marking.isTooLate || (state === undefined && actions.includes('restore'))) return PURGED_REASON;
    if (marking.hasMetRestore && state !== undefined) return RESTORED;
    const others = row.changes.filter(
      (change) => nameAt(change.path, 0) !== row.key && !this.#isRestoredKey(row, change),
    );
    // Without a row, the marks hide only leftovers.
    if (state === undefined) return others.every(isRemoval) || `${this.#definition.name} ${NO_ROW_REASON}`;
    const isShown = existsAt(this.#batch.reader.after.recordHost, row.key);
    // A seed that has outlived a delete counts as deleted, so any user may add it to that delete.
    const onlyAdds = actions.every((action) => action === 'erase') && others.length === 0;
    if (onlyAdds && row.before === null && !isShown) return true;
    for (const action of actions) {
      const answer = (action === 'trash' && isLostOrphan(row, this.#batch)) || this.askDelete(row, state, action);
      if (answer !== true) return answer;
    }
    const asRestore = !actions.includes('restore') || this.#askRestore(row, state, marking);
    if (asRestore !== true) return asRestore;
    const goWithRow = !row.existsAfter && others.every(isRemoval);
    const asUpdate =
      others.length === 0 ||
      goWithRow ||
      this.#ask('update', row, { before: state.row, after: state.row, changed: row.namesOf(others) });
    if (asUpdate !== true) return asUpdate;
    if (!isShown || after === undefined) return true;
    // A mark that hides some fields and no `id` is an update.
    const isUpdate = actions.includes('trash') && row.idChange === undefined && row.changed.length > 0;
    return isUpdate ? this.#checkOutcome(row, after) : checkUnique(row, after.row, this.#batch);
  }

  /** Otherwise a user could bring back the post that a moderator has deleted, even if they may not post any more. */
  #askRestore(row: ProposedRow, { row: after }: RowState, { undone }: Marking): unknown {
    if (this.#rules.restore !== undefined) return this.#ask('restore', row, { after, isExact: true });
    return (
      this.#definition.trash !== undefined || undone.every(this.#batch.isOwn) || this.#ask('insert', row, { after })
    );
  }

  /** A key under the row that the collection does not declare is deleted by itself, and so is restored by a copy. */
  #isRestoredKey(row: ProposedRow, { path }: Change): boolean {
    return this.#rules.restore !== undefined && nameAt(path, 0) !== row.key && this.#batch.isRestored?.(path) === true;
  }

  /**
   * A rule for a collection without the option `trash` may ignore `action`, and test what the delete leaves, such as no children. So
   * for a restore, its `reader.after` still has the row deleted.
   */
  askDelete(row: ProposedRow, before: RowState, action: RowDelete<Fields>['action']): unknown {
    const { reader } = this.#batch;
    const isAsDelete = action === 'restore' && this.#definition.trash === undefined;
    return this.#ask('delete', row, { before: before.row, action, reader: isAsDelete ? reader.withoutBatch : reader });
  }

  #checkOutcome(row: ProposedRow, after: RowState): unknown {
    const { before } = row;
    const issues = before === null ? after.issues : row.columns.flatMap((column) => newIssues(column, before, after));
    if (issues.length > 0) return `Invalid row for ${this.#definition.name}: ${describe(issues)}.`;
    const asChild = checkParents(row, after.row, this.#batch);
    if (asChild !== true) return asChild;
    const answer = this.#checkWrite(row, after);
    if (answer !== true) return answer;
    const asMove = checkMove(row, after.row, this.#batch);
    // This comes last, so that only a permitted write learns which values are taken.
    return asMove === true ? checkUnique(row, after.row, this.#batch) : asMove;
  }

  #checkWrite(row: ProposedRow, after: RowState): unknown {
    const { before, idChange, happened } = row;
    const outcome = { after: after.row, ...(happened.length > 0 && { happened }) };
    const isRestore = before !== null && row.changes.every((change) => this.#isRestoredKey(row, change));
    if (isRestore && this.#ask('restore', row, { after: after.row, isExact: true }) === true) return true;
    if (before !== null) {
      const isRepeat = idChange !== undefined && row.keepsValues;
      const answer = isRepeat || this.#ask('update', row, { before: before.row, ...outcome, changed: row.changed });
      if (answer !== true || idChange === undefined || isRemoval(idChange)) return answer;
    }
    return this.#ask('insert', row, outcome);
  }

  #ask(operation: keyof typeof PARTICIPLES, { prefix, id }: ProposedRow, rows: Partial<AnyRequest>): unknown {
    const rule = this.#rules[operation];
    if (rule === undefined) return `The rows of ${this.#definition.name} cannot be ${PARTICIPLES[operation]}.`;
    const { token, space, reader } = this.#batch;
    const request = { user: token?.user ?? null, claims: token?.claims ?? NO_CLAIMS, token, space, prefix, id, reader };
    return rule({ ...request, ...rows } as AnyRequest);
  }
}

type AnyRequest = RowUpdate<Fields> & RowRestore<Fields> & RowDelete<Fields>;

/**
 * A take from a stock is allowed although its row was deleted concurrently. A refusal would revert the rest of its
 * batch too, such as the order for a deleted product. The take spends only the writer's own share.
 */
const isTake = ({ path }: Change): boolean => stockRecordAt(path)?.line?.sign === '-';

const isRefusal = (answer: unknown): boolean => answer === false || typeof answer === 'string';

const writesToNoRow = (row: ProposedRow): boolean =>
  !row.existsAfter &&
  !row.changes.every((change) => isRemoval(change) || isTake(change) || isTrashRemains(row, change));

/** A refusal names the first row, and has the reason of the last. */
function questionAbout(rows: readonly ProposedRow[], ask: () => unknown): Question {
  const last = rows.at(-1)!;
  const lacksRow = (): boolean => writesToNoRow(last) && !trashActionsOf(last).includes('restore');
  return { path: rows[0]!.changes[0]!.path, ask, lacksRow };
}

/** The issues of a written field. A set may keep the invalid elements that it had. */
function newIssues({ name, type }: Column, before: RowState, after: RowState): Issue[] {
  const issuesIn = ({ issues }: RowState): Issue[] => issues.filter(({ field }) => `${field}.`.startsWith(`${name}.`));
  return issuesIn(after).slice(type === 'set' ? issuesIn(before).length : 0);
}
