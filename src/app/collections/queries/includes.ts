/**
 * Adds the values of `include` to the rows of a live result (include.ts).
 *
 * Each included name follows its collection with one cursor, however many rows the result has. A change is traced to
 * the rows that it concerns, and only their values are read again.
 *
 * Invariant: a row, and a list of children, keeps its identity until something in it changes.
 */
import type { Hub } from '../../live/hub.ts';
import { type Follow, type Live, LiveValue } from '../../live/live.ts';
import { isSameArray, reuseArray } from '../../live/sharing.ts';
import type { IncludePlan } from './include.ts';
import { parentsOf } from '../relations/parents.ts';
import { type Parts, partsOf } from '../parts.ts';
import { isSelected } from './query.ts';
import { type QueryPlan, withCondition } from './query-plan.ts';
import { parentIdOf } from '../relations/relations.ts';
import type { AnyRow } from '../reading/rows.ts';
import type { TableCursor } from '../reading/table.ts';

type Rows = readonly AnyRow[];

/** With this many more changed rows than the result has, reading all its values again is cheaper than tracing them. */
const CHANGES_MAX = 200;

const NO_ROWS: Rows = Object.freeze([]);

export class Includes {
  readonly #names: readonly string[];
  readonly #columns: readonly Included[];
  #last: { readonly rows: Rows; readonly values: readonly (readonly unknown[])[]; readonly result: Rows } | undefined;
  /** The rows of the last result, by the row that they were made from. */
  #made = new Map<AnyRow, AnyRow>();

  constructor(hub: Hub, plans: readonly IncludePlan[]) {
    this.#names = plans.map(({ name }) => name);
    this.#columns = plans.map((plan) => new Included(hub, plan));
  }

  readonly follow: Follow = (wake) => followAll(this.#columns, wake);

  /** Returns `rows` with their values. It is cheap, and returns the same array, if `rows` and those are unchanged. */
  attach(rows: Rows): Rows {
    const last = this.#last;
    const values = this.#columns.map((column) => column.valuesOf(rows));
    if (last?.rows === rows && isSameArray(last.values, values)) return last.result;
    const made = new Map<AnyRow, AnyRow>();
    const next = rows.map((row, at) => {
      const known = made.get(row) ?? this.#made.get(row);
      const own = this.#names.map((name, i) => [name, values[i]![at]] as const);
      const isSame = known !== undefined && own.every(([name, value]) => known[name] === value);
      return made.set(row, isSame ? known : Object.freeze({ ...row, ...Object.fromEntries(own) })).get(row)!;
    });
    this.#made = made;
    this.#last = { rows, values, result: reuseArray(last?.result, next) };
    return this.#last.result;
  }

  /** Returns the parts of a live value whose result is `rows` with their values. */
  over(rows: () => Rows, follow: Follow): { get: () => Rows; follow: Follow } {
    return { get: () => this.attach(rows()), follow: (wake) => followAll([this, { follow }], wake) };
  }

  /** Like `over`, for a result that has more than its rows. */
  within<Result extends { readonly rows: Rows }>(live: Live<Result>): Live<Result> {
    const { get, follow } = this.over(
      () => live.get().rows,
      (wake) => live.subscribe(wake),
    );
    let [base, shown]: (Result | undefined)[] = [];
    return new LiveValue(() => {
      const rows = get();
      if (base !== live.get() || shown?.rows !== rows) shown = Object.freeze({ ...(base = live.get()), rows });
      return shown;
    }, follow);
  }
}

function followAll(sources: readonly { readonly follow: Follow }[], wake: () => void): () => void {
  const stops = sources.map(({ follow }) => follow(wake));
  return () => stops.forEach((stop) => stop());
}

/** The values of one included name. A *group* has the related rows for one id of a parent: that row, or its children. */
class Included {
  readonly #plan: IncludePlan;
  readonly #parts: Parts;
  readonly #cursor: TableCursor;
  readonly #inner: Includes | undefined;
  /** By the parent's id, the rows by theirs, in order. A count has only the ids. */
  readonly #groups = new Map<string, Map<string, AnyRow | undefined>>();
  /** The group of each child. */
  readonly #owners = new Map<string, string>();
  #rows: Rows | undefined;
  /** The rows of all groups, and the same with their own included values. */
  #related = NO_ROWS;
  #attached: Rows | undefined;
  #lists = new Map<string, Rows>();
  #values: readonly unknown[] = [];

  constructor(hub: Hub, plan: IncludePlan) {
    this.#plan = plan;
    this.#parts = partsOf(hub, plan.definition);
    this.#cursor = this.#parts.table.cursor();
    this.#inner = plan.inner.length === 0 ? undefined : new Includes(hub, plan.inner);
  }

  readonly follow: Follow = (wake) => followAll(this.#inner ? [this.#cursor, this.#inner] : [this.#cursor], wake);

  /** Returns one value for each row. It is the same array if nothing has changed. */
  valuesOf(rows: Rows): readonly unknown[] {
    const { kind, reference } = this.#plan;
    const keyOf = (row: AnyRow): string | undefined =>
      kind === 'parent' ? (row[reference.column.name] as string) : row.id;
    this.#cursor.pull((ids) => this.#apply(ids));
    if (rows !== this.#rows) {
      this.#load(new Set(rows.flatMap((row) => keyOf(row) ?? [])));
      this.#rows = rows;
      this.#attached = undefined;
    }
    const attached = this.#inner?.attach(this.#related) ?? this.#related;
    if (attached === this.#attached) return this.#values;
    this.#attached = attached;
    if (kind === 'childCount') return (this.#values = rows.map(({ id }) => this.#groups.get(id)!.size));
    let at = 0;
    const listOf = (key: string, { size }: Map<string, unknown>): Rows =>
      reuseArray(this.#lists.get(key), attached.slice(at, (at += size)));
    this.#lists = new Map(Array.from(this.#groups, ([key, group]) => [key, listOf(key, group)]));
    const lists = rows.map((row) => this.#lists.get(keyOf(row) ?? ''));
    return (this.#values = kind === 'parent' ? lists.map((list) => list?.[0]) : lists);
  }

  /** Drops the groups that the changed rows leave or enter. A count is corrected instead. */
  #apply(ids: ReadonlySet<string> | null): void {
    const { kind, reference, plan } = this.#plan;
    const { table } = this.#parts;
    if (ids === null || ids.size > this.#groups.size + CHANGES_MAX) {
      for (const key of this.#groups.keys()) this.#drop(key);
      return;
    }
    for (const id of ids) {
      const before = this.#owners.get(id) ?? '';
      const after = kind === 'parent' ? id : (parentIdOf(parentsOf(table.hub).records, reference, id) ?? '');
      if (kind !== 'childCount') for (const key of [before, after]) this.#drop(key);
      else if (this.#groups.has(before) || this.#groups.has(after)) {
        this.#groups.get(before)?.delete(id);
        this.#owners.delete(id);
        const stored = table.lend(id);
        if (isSelected(plan, stored, undefined)) this.#add(stored.row[reference.column.name] as string, stored.row);
        this.#attached = undefined;
      }
    }
  }

  #drop(key: string): void {
    for (const id of this.#groups.get(key)?.keys() ?? []) this.#owners.delete(id);
    if (this.#groups.delete(key)) this.#rows = undefined;
  }

  #add(key: string, row: AnyRow): void {
    const { kind, plan } = this.#plan;
    const group = this.#groups.get(key);
    if (group === undefined || group.size >= plan.limit) return;
    group.set(row.id, kind === 'childCount' ? undefined : row);
    this.#owners.set(row.id, key);
  }

  /** Makes the groups those of `keys`. */
  #load(keys: ReadonlySet<string>): void {
    for (const key of this.#groups.keys()) if (!keys.has(key)) this.#drop(key);
    const missing = [...keys].filter((key) => !this.#groups.has(key));
    const found = missing.length === 0 ? [] : this.#find(missing);
    const { kind, reference } = this.#plan;
    for (const key of missing) this.#groups.set(key, new Map());
    for (const row of found) this.#add(kind === 'parent' ? row.id : (row[reference.column.name] as string), row);
    if (kind !== 'childCount')
      this.#related = [...this.#groups.values()].flatMap((group) => [...group.values()] as AnyRow[]);
  }

  /** Returns the related rows of these parents. Those of each parent are in order. */
  #find(keys: readonly string[]): Iterable<AnyRow> {
    const { kind, reference, plan } = this.#plan;
    const { table, indexes } = this.#parts;
    if (kind === 'parent') return keys.flatMap((id) => (table.canHave(id) && table.lend(id)?.row) || []);
    const planOf = (values: readonly string[]): QueryPlan => {
      const wanted = new Set<unknown>(values);
      return withCondition(plan, { name: reference.column.name, test: (value) => wanted.has(value), values });
    };
    if (kind === 'childCount') return indexes.finderOf(planOf(keys), 'ids')!.all();
    if (plan.limit === 0) return [];
    const first = (values: readonly string[], count: number): AnyRow[] =>
      indexes
        .finderOf(planOf(values), 'rows')!
        .rows(undefined, count)
        .map(({ row }) => row);
    // Without an index, each search is a scan.
    const isEach = Number.isFinite(plan.limit) && indexes.isReady;
    return isEach ? keys.flatMap((key) => first([key], plan.limit)) : first(keys, Number.POSITIVE_INFINITY);
  }
}
