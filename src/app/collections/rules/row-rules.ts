/**
 * Write rules per row. A member receives records, not calls of `insert` or `update`. So the operation follows from what
 * the batch does to the row's `id` (definition.ts), and a raw write is validated like one from a collection:
 *
 *     the row exists    before   after   asked
 *                       no       yes     insert
 *                       yes      yes     update; also insert if `id` is written again, and delete if it is removed
 *                       yes      no      delete
 *                       no       no      nothing: a removal or a take is allowed, and a value is refused
 *
 * The last line lets any device remove leftovers (leftovers.ts). It refuses an edit that was concurrent with a delete,
 * because no function could validate its values, and they would become part of the next row with that id. A second `id`
 * outlives a concurrent delete, which is why writing it needs the right to insert.
 *
 * `update` is not asked about a write of `id` that leaves every value as it is. Two users have then inserted the same row, or one
 * of them takes that back.
 *
 * `restore` is asked first about a row that returns (src/core/replica/rules/validation/restores.ts). It can only allow more.
 *
 * relation-rules.ts adds what references and unique fields need, trash-rules.ts what a trash does, and seed-rules.ts what seeds do.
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
} from '../../../core/replica/rules/validation/rule.ts';
import { type Column, type Definition, isDefinition } from '../schema/definition.ts';
import type { Fields, Row } from '../schema/fields.ts';
import { keepIndexes } from '../indexes/member-indexes.ts';
import { describeCollection } from '../schema-description/describe.ts';
import { isRemoval, type ProposedRow, proposedRows, RowDecoder, type RowState } from './proposed-row.ts';
import { checkNotMoved, checkParents, checkUnique, discardsWithRestore, followsParent } from './relation-rules.ts';
import { acceptsLateSeed } from './seed-rules.ts';
import { checkPurge, isTrashRemains, onlyMarks, trashActionsOf } from './trash-rules.ts';
import { PURGED_REASON } from '../relations/relations.ts';
import { describe, type Issue } from '../schema/validation.ts';
import { NO_ROW_REASON } from '../../../core/cluster/notices.ts';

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
  /** False if the row differs from what the member had before the delete. That needs `allowsInexactRestores`. */
  readonly isExact: boolean;
}

export interface RowDelete<F extends Fields> extends RowRequest {
  /** If the stored row does not fit the schema, an invalid field has its default, or is undefined. */
  readonly before: Row<F>;
  /**
   * Only for a collection with a trash: the row goes to the trash, leaves it, or is removed for good. That is a purge, the
   * undo of an insert, or the delete of its key.
   */
  readonly action?: 'trash' | 'restore' | 'erase';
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
   * Asked if the user brings back a row that they have deleted, or its documents and files. Unless it allows that, the
   * other functions decide.
   */
  readonly restore?: ((request: RowRestore<F>) => boolean | string) | undefined;
}

export interface RowRulesOptions {
  /** Also validates the rows of `definition.under(prefix)`, for every prefix that ends with a slash. Default: true. */
  readonly isUnderAnyPrefix?: boolean | undefined;
  /**
   * Also asks `restore` about a row that returns without an edit that had met its delete. A device can use that to take
   * back other users' edits. Default: false.
   */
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
  { isUnderAnyPrefix = true, allowsInexactRestores = false }: RowRulesOptions = {},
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
  return numberedRule<BatchRule>({
    needsRestores: rules.restore !== undefined || definition.references.length > 0,
    definitions: [definition],
    keepIndexes,
    describeCollections: () => [describeCollection(definition, { isUnderAnyPrefix, hasRowRules: true })],
    questionsAbout(batch) {
      const rows = proposedRows(decoder, batch.changes, batch.reader, isUnderAnyPrefix);
      return new RowChecker(definition, rules as RowRules<Fields>, batch, allowsInexactRestores).questions(rows);
    },
  });
}

/** Validates the rows of one collection in one batch. An answer is whatever the app's function returned. */
class RowChecker {
  readonly #definition: Definition;
  readonly #rules: RowRules<Fields>;
  readonly #batch: ProposedBatch;
  readonly #allowsInexactRestores: boolean;

  constructor(definition: Definition, rules: RowRules<Fields>, batch: ProposedBatch, allowsInexactRestores: boolean) {
    this.#definition = definition;
    this.#rules = rules;
    this.#batch = batch;
    this.#allowsInexactRestores = allowsInexactRestores;
  }

  /**
   * Placing a row also gives positions to rows that had none (order.ts), and those may belong to other users. So one
   * allowed placement in a collection allows the first position of its other rows, and the undo of that.
   */
  *questions(rows: readonly ProposedRow[]): Generator<Question> {
    const placedPrefixes = new Set<string>();
    const carried = new Map<string, ProposedRow[]>();
    for (const row of rows) {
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
    const answer = this.#check(row);
    return (isRefusal(answer) && discardsWithRestore(row, this.#batch)) || answer;
  }

  #check(row: ProposedRow): unknown {
    const { name } = this.#definition;
    const { before, existsAfter, idChange } = row;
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
    if (followsParent(row, this.#batch, this.#allowsInexactRestores)) return true;
    const asPurge = checkPurge(row, this.#batch);
    if (asPurge !== true) return asPurge;
    if (before !== null && idChange !== undefined && isRemoval(idChange)) {
      const asCascade = checkNotMoved(row, this.#batch);
      const answer = asCascade === true ? this.#askDelete(row, before, 'erase') : asCascade;
      if (answer !== true) return answer;
    }
    const actions = before !== null && existsAfter ? trashActionsOf(row) : [];
    for (const action of actions) {
      const answer = this.#askDelete(row, before!, action);
      if (answer !== true) return answer;
    }
    if (actions.length > 0 && onlyMarks(row)) return true;
    for (const after of existsAfter ? row.outcomes() : []) {
      const answer = this.#checkOutcome(row, after);
      if (answer !== true) return answer;
    }
    return true;
  }

  #askDelete(row: ProposedRow, before: RowState, action: NonNullable<RowDelete<Fields>['action']>): unknown {
    return this.#ask('delete', row, { before: before.row, ...(this.#definition.trash && { action }) });
  }

  #checkOutcome(row: ProposedRow, after: RowState): unknown {
    const { before } = row;
    const issues = before === null ? after.issues : row.columns.flatMap((column) => newIssues(column, before, after));
    if (issues.length > 0) return `Invalid row for ${this.#definition.name}: ${describe(issues)}.`;
    const asChild = checkParents(row, after.row, this.#batch);
    if (asChild !== true) return asChild;
    const asRestore = this.#checkRestore(row, after);
    const answer = isRefusal(asRestore) ? this.#checkWrite(row, after) : asRestore;
    if (isRefusal(answer)) return asRestore || answer;
    // This comes last, so that only a permitted write learns which values are taken.
    return answer === true ? checkUnique(row, after.row, this.#batch) : answer;
  }

  /** Returns false if it is no restore. Other writes under the row are validated as if they came in the next batch. */
  #checkRestore(row: ProposedRow, { row: after }: RowState): unknown {
    const { restoreOf } = this.#batch;
    const restore = this.#rules.restore && restoreOf && row.restoreBy(restoreOf);
    if (restore === undefined || !(restore.isExact || this.#allowsInexactRestores)) return false;
    const answer = this.#ask('restore', row, { after, isExact: restore.isExact });
    if (answer !== true || restore.others.length === 0) return answer;
    return this.#ask('update', row, { before: after, after, changed: restore.others });
  }

  #checkWrite(row: ProposedRow, after: RowState): unknown {
    const { before, idChange, happened } = row;
    const outcome = { after: after.row, ...(happened.length > 0 && { happened }) };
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
