/**
 * What references and unique fields add to a collection over HTTP. Each function follows that of a store: includes.ts, unique.ts,
 * constraints.ts and row-delete.ts. They take several requests, which are no snapshot.
 */
import { hasCode, overLimit } from '../../../crdts/error.ts';
import type { FieldEdit } from '../../../crdts/row-layout.ts';
import type { BatchOperation, RowOperation } from '../../api/client/batch.ts';
import type { ReadOptions } from '../../api/client/places.ts';
import type { RemoteRows } from '../../api/client/rows.ts';
import { equality } from './conditions.ts';
import type { Column, Definition, Reference } from './definition.ts';
import { invalidRow } from './edits.ts';
import { isSame, keyOf } from './equality.ts';
import type { IncludePlan } from './include.ts';
import { planOf, type QueryPlan, withCondition } from './query-plan.ts';
import { CYCLIC, isCascading } from './relations.ts';
import { canHave, missingParents, storedParent } from './remote-parents.ts';
import { RemoteTable } from './remote-table.ts';
import type { AnyRow } from './rows.ts';
import { compareRaw } from './sorting.ts';
import { type Duplicate, isClaim, TAKEN } from './unique.ts';
import { type Issue, readingOf } from './validation.ts';

/** That of `POST /v1/batch`. */
const OPERATIONS_MAX = 1_000;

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
    const ofAll = childrenPlan(plan, reference, rows);
    const groups = new Map<unknown, AnyRow[]>(rows.map(({ id }) => [id, []]));
    const add = ({ row }: { row: AnyRow }): unknown => groups.get(row[name])!.push(row);
    if (kind === 'childCount') await ifReadable(table.forEach(this.#rows, ofAll, this.#options, add));
    else (await ifReadable(table.query(this.#rows, ofAll, this.#options)))?.forEach(add);
    if (kind === 'childCount') return rows.map(({ id }) => groups.get(id)!.length);
    const lists = rows.map(({ id }) => groups.get(id)!.slice(0, plan.limit));
    const attached = await this.attach(lists.flat(), inner);
    let at = 0;
    return lists.map(({ length }) => Object.freeze(attached.slice(at, (at += length))));
  }

  /** Returns the rows that show the value, the winner first. */
  async holdersOf(
    definition: Definition,
    column: Column,
    value: unknown,
    table = this.#tableOf(definition),
  ): Promise<AnyRow[]> {
    if (!isClaim(value)) return [];
    const plan = withCondition(planOf(definition, {}), { ...equality(column, value), values: [value] });
    const found = await table.query(this.#rows, plan, this.#options);
    return found.map(({ row }) => row).sort((a, b) => compareRaw(a.id, b.id));
  }

  async duplicates(definition: Definition): Promise<readonly Duplicate<AnyRow>[]> {
    const table = this.#tableOf(definition);
    const duplicates: Duplicate<AnyRow>[] = [];
    for (const { name: field, isUnique } of definition.columns.values()) {
      if (!isUnique) continue;
      const values: AnyRow[] = [];
      const plan = withCondition(planOf(definition, {}), { name: field, test: isClaim });
      await table.forEach(this.#rows, plan, this.#options, ({ row }) =>
        values.push({ id: row.id, [field]: row[field] }),
      );
      const ids = sharing(values, field).flatMap((group) => group.map(({ id }) => id));
      for (const [winner, ...others] of sharing(await table.several(this.#rows, ids, this.#options), field))
        for (const row of others) duplicates.push(Object.freeze({ field, winner: winner!, row }));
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
    const isMissing = await missingParents(this.#rows, definition, parentIds, this.#options);
    const issues: Issue[] = [];
    for (const column of definition.columns.values()) {
      const parent = definition.references.find((each) => each.column === column)?.parent;
      const value = parent || column.isUnique ? writtenIn(edits, column)?.value : undefined;
      if (value === undefined) continue;
      const last = before.findLast(({ key, op }) => op !== 'update' && key === `${parent?.name}/${value as string}`);
      if (parent && (last ? last.op === 'delete' : isMissing(column, value as string)))
        issues.push({ field: column.name, message: `there is no row with the id ${value as string}` });
      else if (kind === 'update' && parent && (await this.#closesCycle(definition, id, column, value, before)))
        issues.push({ field: column.name, message: CYCLIC });
      else if (column.isUnique && (await this.#isTaken(definition, id, column, value, before)))
        issues.push({ field: column.name, message: TAKEN });
    }
    if (issues.length > 0) throw invalidRow(definition, issues);
  }

  /** True if the row would cascade from itself with this parent. It takes one request per ancestor. */
  async #closesCycle(
    definition: Definition,
    id: string,
    column: Column,
    parent: unknown,
    earlier: readonly RowOperation[],
  ): Promise<boolean> {
    const references = definition.references.filter((each) => isCascading(each) && each.parent === definition);
    const options = { ...this.#options, fields: references.map((each) => each.column.storedName) };
    const ancestors = new Set(references.some((each) => each.column === column) ? [parent] : []);
    for (const ancestor of ancestors) {
      if (ancestor === id) return true;
      if (!canHave(definition, ancestor)) continue;
      const key = `${definition.name}/${ancestor}`;
      const [row] = await this.#rows.several([key], options);
      const edits = earlier.flatMap((each) => (each.key === key && each.edits) || []).toReversed();
      for (const reference of references) {
        const written = writtenIn(edits, reference.column);
        ancestors.add(written ? written.value : row && storedParent(row, reference));
      }
    }
    return false;
  }

  async #isTaken(
    definition: Definition,
    id: string,
    column: Column,
    value: unknown,
    earlier: readonly RowOperation[],
  ): Promise<boolean> {
    const prefix = `${definition.name}/`;
    const stored = await ifReadable(this.holdersOf(definition, column, value, new RemoteTable(definition, 'stored')));
    const holders = new Set(stored?.map((row) => prefix + row.id));
    for (const { key, op, edits = [] } of earlier) {
      const written = key.startsWith(prefix) && !key.includes('/', prefix.length) && writtenIn(edits, column);
      if (written && isClaim(value) && isSame(written.value, value)) holders.add(key);
      else if (written || op === 'delete') holders.delete(key);
    }
    holders.delete(prefix + id);
    return holders.size > 0;
  }

  /** Returns the operations that delete a row with what belongs to it. Throws `BatchTooLarge`. */
  async cascade(root: Definition, rootId: string): Promise<BatchOperation[]> {
    const deleted = new Set([`${root.name}/${rootId}`]);
    const deletes: BatchOperation[] = [];
    const clears: BatchOperation[] = [];
    const operations = (): BatchOperation[] => {
      const all = [...clears.filter(({ key }) => !deleted.has(key)), ...deletes];
      if (Math.max(all.length, deleted.size) <= OPERATIONS_MAX) return all;
      throw overLimit(
        'BatchTooLarge',
        'The number of keys that the delete changes',
        OPERATIONS_MAX,
        'delete children first',
      );
    };
    // The children of a row that is not here may be waiting for it.
    const { exists } = await this.#tableOf(root).target(this.#rows, rootId, this.#options);
    const levels = [{ definition: root, ids: [rootId] }];
    for (const { definition, ids } of levels) {
      for (const id of ids) {
        deletes.push({ id, key: `${definition.name}/${id}`, type: 'row', op: 'delete' });
        for await (const key of this.#belongingsOf(definition, id, exists))
          if (deletes.push({ key, op: 'delete' }) > OPERATIONS_MAX) operations();
      }
      for (const reference of exists ? definition.referrers : []) {
        const { child, column, onDelete } = reference;
        const plan = childrenPlan(
          planOf(child, {}),
          reference,
          ids.map((id) => ({ id })),
        );
        const next: string[] = [];
        const visit = ({ id, row }: { id: string; row: AnyRow }): void => {
          const key = `${child.name}/${id}`;
          const value = row[column.name] as string;
          if (onDelete === 'clear')
            clears.push({ key, fields: [column.storedName], type: 'register', op: 'delete', value });
          else if (deleted.size < deleted.add(key).size) next.push(id);
        };
        await ifReadable(new RemoteTable(child, 'stored').forEach(this.#rows, plan, this.#options, visit));
        if (next.length > 0) levels.push({ definition: child, ids: next });
        operations();
      }
    }
    return operations();
  }

  /** The files of a row that is gone already are left to the leaf that hands them back. */
  async *#belongingsOf({ name, documents, files }: Definition, id: string, exists: boolean): AsyncGenerator<string> {
    for (const document of documents) yield `${name}/${id}/${document}`;
    for (const folder of exists ? files : []) yield* this.#rows.keys(`${name}/${id}/${folder}/`, this.#options);
  }
}

/** Returns the plan for all children of the parents, without a limit. */
function childrenPlan(plan: QueryPlan, { column }: Reference, parents: readonly AnyRow[]): QueryPlan {
  const ids = new Set<unknown>(parents.map(({ id }) => id));
  const condition = { name: column.name, test: (value: unknown) => ids.has(value), values: [...ids] };
  return { ...withCondition(plan, condition), limit: Number.POSITIVE_INFINITY };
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

/** Returns what a register shows after the edits, if they write it. */
function writtenIn(edits: readonly FieldEdit[], column: Column): { readonly value: unknown } | undefined {
  const edit = edits.find(({ field, type }) => field === column.storedName && type === 'register');
  return edit && { value: readingOf(column, edit.value)?.output };
}

/** Returns the groups of rows that share a value, each by id. */
function sharing(rows: readonly AnyRow[], field: string): AnyRow[][] {
  const groups = new Map<string, AnyRow[]>();
  for (const row of rows.filter((each) => isClaim(each[field])).sort((a, b) => compareRaw(a.id, b.id)))
    if (groups.get(keyOf(row[field]))?.push(row) === undefined) groups.set(keyOf(row[field]), [row]);
  return [...groups.values()].filter(({ length }) => length > 1);
}
