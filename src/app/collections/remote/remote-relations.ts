/**
 * What references and unique fields add to a collection over HTTP. Each function follows that of a store: includes.ts, unique.ts
 * and constraints.ts. They take several requests, which are no snapshot.
 */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import type { FieldEdit } from '../../../../crdts/rows/row-layout.ts';
import {
  cycleIssue,
  formsTree,
  type Group,
  isClaim,
  noRowIssue,
  takenIssue,
  type Values,
} from '../../../core/schema/row-checks.ts';
import { placeOf, type RowSource } from '../../../core/schema/row-state.ts';
import { equality } from '../queries/conditions.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import { invalidRow, registerOf } from '../writing/edits.ts';
import { isSame } from '../schema/equality.ts';
import type { IncludePlan } from '../queries/include.ts';
import { planOf, type QueryPlan, withCondition } from '../queries/query-plan.ts';
import type { RemotePlan } from '../indexes/remote-finder.ts';
import { FetchedRows, missingParents } from './remote-parents.ts';
import { RemoteTable } from './remote-table.ts';
import type { AnyRow } from '../reading/rows.ts';
import { compareRaw } from '../queries/sorting.ts';
import { claimsPlan, type Duplicate } from '../relations/unique.ts';
import { groupOf, keyIn, valuesIn, writtenIn, writtenValues } from '../relations/unique-groups.ts';
import type { Issue } from '../schema/validation.ts';
import type { BatchOperation, RowOperation, ReadOptions, RemoteRows } from '../../../api/client/index.ts';

/** Returns the table of a collection, which remembers what it has shown. */
export type TableOf = (definition: Definition) => RemoteTable;

export class RemoteRelations {
  readonly #rows: RemoteRows;
  readonly #tableOf: TableOf;
  readonly #options: ReadOptions;

  /** It serves one call, whose options it takes. */
  constructor(rows: RemoteRows, tableOf: TableOf, options: ReadOptions = {}) {
    this.#rows = rows;
    this.#tableOf = tableOf;
    this.#options = options;
  }

  /** Returns the rows with their included values. Each name costs one query, however many rows there are. */
  async attach(rows: readonly AnyRow[], plans: readonly IncludePlan[]): Promise<readonly AnyRow[]> {
    if (rows.length === 0 || plans.length === 0) return Object.freeze(rows);
    const values = await Promise.all(plans.map((plan) => this.#included(rows, plan)));
    const ownOf = (at: number): object => Object.fromEntries(plans.map(({ name }, i) => [name, values[i]![at]]));
    return Object.freeze(rows.map((row, at) => Object.freeze({ ...row, ...ownOf(at) })));
  }

  async #included(
    rows: readonly AnyRow[],
    { kind, reference, definition, plan, inner }: IncludePlan,
  ): Promise<unknown[]> {
    const table = this.#tableOf(definition);
    const { name } = reference.column;
    if (kind === 'parent') {
      const found = await table.several(
        this.#rows,
        rows.map((row) => row[name]),
        this.#options,
      );
      const byId = new Map<unknown, AnyRow>((await this.attach(found, inner)).map((row) => [row.id, row]));
      return rows.map((row) => byId.get(row[name]));
    }
    const groups = new Map<unknown, AnyRow[]>(rows.map(({ id }) => [id, []]));
    const ofAll = childrenPlan(plan, reference, groups.keys());
    const add = ({ row }: { row: AnyRow }): unknown => groups.get(row[name])!.push(row);
    if (kind === 'childCount') await ifReadable(table.forEach(this.#rows, ofAll, this.#options, add));
    else (await ifReadable(table.query(this.#rows, ofAll, this.#options)))?.forEach(add);
    if (kind === 'childCount') return rows.map(({ id }) => groups.get(id)!.length);
    const lists = rows.map(({ id }) => groups.get(id)!.slice(0, plan.limit));
    const attached = await this.attach(lists.flat(), inner);
    let at = 0;
    return lists.map(({ length }) => Object.freeze(attached.slice(at, (at += length))));
  }

  /** Returns the rows that show the values of a group, the winner first. Throws `InvalidOption`. */
  async claimantsOf(definition: Definition, values: Values, table = this.#tableOf(definition)): Promise<AnyRow[]> {
    const group = groupOf(definition, values);
    if (!isClaim(group, values)) return [];
    const plan = group
      .map((name) => ({ ...equality(definition.columns.get(name)!, values[name]), values: [values[name]] }))
      .reduce(withCondition, planOf(definition, {}));
    const found = await table.query(this.#rows, plan, this.#options);
    return found.map(({ row }) => row).sort((a, b) => compareRaw(a.id, b.id));
  }

  async duplicates(definition: Definition): Promise<readonly Duplicate<AnyRow>[]> {
    const table = this.#tableOf(definition);
    const duplicates: Duplicate<AnyRow>[] = [];
    for (const fields of definition.uniqueGroups) {
      const claims: AnyRow[] = [];
      await table.forEach(this.#rows, claimsPlan(definition, fields), this.#options, ({ row }) =>
        claims.push({ ...valuesIn(fields, row), id: row.id }),
      );
      const ids = sharing(claims, fields).flatMap((rows) => rows.map(({ id }) => id));
      for (const [winner, ...others] of sharing(await table.several(this.#rows, ids, this.#options), fields))
        for (const row of others) duplicates.push(Object.freeze({ field: fields[0]!, fields, winner: winner!, row }));
    }
    return Object.freeze(duplicates);
  }

  /** Checks the references and unique values of a write, which follows the `earlier` operations of its batch. Throws `InvalidRow`. */
  async check(
    kind: 'insert' | 'update',
    definition: Definition,
    id: string,
    edits: readonly FieldEdit[],
    earlier: readonly BatchOperation[] = [],
  ): Promise<void> {
    const before = earlier.filter((each) => each.type === 'row');
    const parentIds = ({ column }: Reference): unknown[] => [writtenIn(edits, column)?.value];
    const fetched = new FetchedRows(this.#rows, this.#options);
    const { isMissing } = await missingParents(fetched, definition, parentIds);
    const issues: Issue[] = [];
    for (const reference of definition.references) {
      const { column, parent } = reference;
      const parentId = writtenIn(edits, column)?.value as string | undefined;
      if (parentId === undefined) continue;
      const last = before.findLast(({ key, op }) => op !== 'update' && key === `${parent.name}/${parentId}`);
      if (last ? last.op !== 'insert' && last.op !== 'restore' : isMissing(column, parentId))
        issues.push(noRowIssue(reference, parentId));
      else if (kind === 'update' && formsTree(reference)) {
        const source = afterOperations(fetched.source, before);
        await fetched.fetchWithAncestors([placeOf(parent, parentId)], source);
        const issue = cycleIssue(source, reference, id, parentId);
        if (issue !== undefined) issues.push(issue);
      }
    }
    for (const group of definition.uniqueGroups) {
      const written = writtenValues(definition, group, kind, edits);
      const [field] = Object.keys(written);
      if (field === undefined || issues.some((issue) => issue.field === field)) continue;
      const claimant = await this.#claimantOf(definition, group, id, written, before);
      if (claimant === undefined) continue;
      const isHidden = await this.#tableOf(definition).isHidden(this.#rows, claimant, this.#options);
      issues.push(takenIssue(group, field, isHidden));
    }
    if (issues.length > 0) throw invalidRow(definition, issues);
  }

  /** Returns the id of another row that has the values. */
  async #claimantOf(
    definition: Definition,
    group: Group,
    id: string,
    written: Values,
    earlier: readonly RowOperation[],
  ): Promise<string | undefined> {
    const table = new RemoteTable(definition, 'stored');
    const pending = pendingValues(definition, group, earlier);
    const values = { ...pending.get(id), ...written };
    const unwritten = group.filter((name) => !Object.hasOwn(values, name));
    if (unwritten.length > 0) {
      const target = await table.target(this.#rows, id, this.#options);
      for (const name of unwritten) values[name] = registerOf(target, definition.columns.get(name)!).shown?.output;
    }
    if (!isClaim(group, values)) return undefined;

    const agrees = (other: Values): boolean => Object.keys(other).every((name) => isSame(other[name], values[name]));
    const rivals = [...pending.keys()].filter((other) => other !== id && agrees(pending.get(other)!));
    const claimant = rivals.find((other) => isClaim(group, pending.get(other)!));
    if (claimant !== undefined) return claimant;
    // The batch gives these rows only some of the values. They may have the others already.
    const updated = rivals.length === 0 ? [] : await ifReadable(table.several(this.#rows, rivals, this.#options));
    const claimants = await ifReadable(this.claimantsOf(definition, values, table));
    return [...(updated ?? []), ...(claimants ?? [])].find(
      (row) => row.id !== id && agrees({ ...valuesIn(group, row), ...pending.get(row.id) }),
    )?.id;
  }
}

/** Returns a source whose registers are as the operations leave them. */
function afterOperations(source: RowSource, operations: readonly RowOperation[]): RowSource {
  const register = (key: string, storedName: string): unknown => {
    const edits = operations.flatMap((each) => (each.key === key && each.edits) || []);
    const last = edits.findLast(({ field, type }) => field === storedName && type === 'register');
    return last === undefined ? source.register(key, storedName) : last.value;
  };
  return { ...source, register };
}

/** Returns the plan for all children of the parents, without a limit. */
function childrenPlan(plan: QueryPlan, { column }: Reference, parentIds: Iterable<unknown>): RemotePlan {
  const ids = new Set(parentIds);
  const condition = { name: column.name, test: (value: unknown) => ids.has(value), values: [...ids] };
  return { ...withCondition(plan, condition), per: column.name };
}

/** A device would not hold a collection that it may not read, and would find no rows there. */
async function ifReadable<Result>(read: Promise<Result>): Promise<Result | undefined> {
  try {
    return await read;
  } catch (error) {
    if (hasCode(error, ['NotPermitted'])) return undefined;
    throw error;
  }
}

/** Returns the values that the operations give to a group, by the id of the row. A delete empties all fields. */
function pendingValues(definition: Definition, group: Group, operations: readonly RowOperation[]): Map<string, Values> {
  const prefix = `${definition.name}/`;
  const pending = new Map<string, Values>();
  for (const { key, op, edits = [] } of operations) {
    if (!key.startsWith(prefix) || key.includes('/', prefix.length)) continue;
    // The member checks the values that a restore brings back.
    if (op === 'purge' || op === 'restore') continue;
    const id = key.slice(prefix.length);
    const written =
      op === 'delete' || op === 'trash' ? valuesIn(group, {}) : writtenValues(definition, group, op, edits);
    if (Object.keys(written).length > 0) pending.set(id, { ...pending.get(id), ...written });
  }
  return pending;
}

/** Returns the lists of rows that share their values, each by id. */
function sharing(rows: readonly AnyRow[], group: Group): AnyRow[][] {
  const lists = new Map<string, AnyRow[]>();
  for (const row of rows.filter((each) => isClaim(group, each)).sort((a, b) => compareRaw(a.id, b.id))) {
    const key = keyIn(group, row);
    addToGroup(lists, key, row);
  }
  return [...lists.values()].filter(({ length }) => length > 1);
}
