/**
 * Adds the values of `include` to the rows of a live result (include.ts).
 *
 * Each included name follows its collection with one cursor, however many rows the result has. A change is traced to
 * the rows that it concerns, and only their values are read again.
 *
 * Example: a result has the posts p1, p2 and p3, and includes their comments. The comments are cached in one *group*
 * per post. Comment c2 then moves from p1 to p2:
 *
 *     before                    p1: [c1, c2]    p2: []      p3: [c3]
 *     the cursor reports c2     dropped         dropped     p3: [c3]
 *     missing groups are read   p1: [c1]        p2: [c2]    p3: [c3]
 *
 * The next result has new objects for p1 and p2, and the same object for p3, so a view need not render p3 again.
 *
 * Invariant: a row, and a list of children, keeps its identity until something in it changes.
 */
import { parentIdOf } from '../../../core/schema/row-state.ts';
import type { Hub } from '../../live/hub.ts';
import { type Follow, type Live, LiveValue } from '../../live/live.ts';
import { isSameArray, reuseArray } from '../../live/sharing.ts';
import type { IncludePlan } from './include.ts';
import { parentsOf } from '../relations/parents.ts';
import { type Parts, partsOf } from '../parts.ts';
import { isSelected } from './query.ts';
import { type QueryPlan, withCondition } from './query-plan.ts';
import type { AnyRow } from '../reading/rows.ts';
import type { TableCursor } from '../reading/table.ts';

type Rows = readonly AnyRow[];

/** With this many more changed rows than cached groups, reading all groups again is cheaper than tracing the changes. */
const CHANGES_MAX = 200;

const NO_ROWS: Rows = Object.freeze([]);

/** The inputs and the output of one call of `attach`. */
interface Attachment {
  /** The rows without included values. */
  readonly rows: Rows;
  /** For each included name, one value per row. */
  readonly values: readonly (readonly unknown[])[];
  /** The rows with their included values. */
  readonly result: Rows;
}

/** All included names of one query. */
export class Includes {
  /** The properties that are added to each row. */
  readonly #names: readonly string[];
  /** The source of the values of each name, in the order of `#names`. */
  readonly #columns: readonly Included[];
  /** The last attachment. Its result is returned again while its inputs are unchanged. */
  #last: Attachment | undefined;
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
    const values = this.#columns.map((column) => column.refresh(rows));
    if (last?.rows === rows && isSameArray(last.values, values)) return last.result;
    const made = new Map<AnyRow, AnyRow>();
    const next = rows.map((row, at) => {
      const known = made.get(row) ?? this.#made.get(row);
      const own = this.#names.map((name, i) => [name, values[i]![at]] as const);
      const isSame = known !== undefined && own.every(([name, value]) => known[name] === value);
      const withValues = isSame ? known : Object.freeze({ ...row, ...Object.fromEntries(own) });
      made.set(row, withValues);
      return withValues;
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
    // `shown` is the last result that was returned, and `base` is the result of `live` that it was made from.
    let base: Result | undefined;
    let shown: Result | undefined;
    return new LiveValue(() => {
      const rows = get();
      if (base !== live.get() || shown?.rows !== rows) {
        base = live.get();
        shown = Object.freeze({ ...base, rows });
      }
      return shown;
    }, follow);
  }
}

function followAll(sources: readonly { readonly follow: Follow }[], wake: () => void): () => void {
  const stops = sources.map(({ follow }) => follow(wake));
  return () => stops.forEach((stop) => stop());
}

/**
 * The values of one included name. The *key* of a group is always the id of a parent. The group has that parent, its
 * children, or only the ids of its children, depending on the kind of the include.
 *
 * The cache is in one of three states. `refresh` takes it through them from top to bottom:
 *
 *     groups stale    `#loadedFor` is not the result's rows: the result has changed, or a group was dropped.
 *     values stale    The groups are complete, but `#valuesFrom` is not their rows with the nested values.
 *     current         `#values` can be returned as it is.
 */
class Included {
  /** What to include, and through which reference. */
  readonly #plan: IncludePlan;
  /** The table and the indexes of the included collection. */
  readonly #parts: Parts;
  /** Reports which rows of the included collection have changed since the last refresh. */
  readonly #cursor: TableCursor;
  /** The nested includes, such as the author of each included comment. */
  readonly #inner: Includes | undefined;
  /** The groups by key. A group maps ids to rows, in the query's order. For a count, it maps ids to `undefined`. */
  readonly #groups = new Map<string, Map<string, AnyRow | undefined>>();
  /** The key of each cached row's group. After a child has moved, only this map knows which group the child left. */
  readonly #groupKeyById = new Map<string, string>();
  /** The result rows for which the groups were loaded. Dropping a group clears this field. */
  #loadedFor: Rows | undefined;
  /** The rows of all groups, one group after another, in the order of `#groups`. Empty for a count. */
  #related = NO_ROWS;
  /** `#related` with its nested values, as of the last build of `#values`. Clearing this field forces a new build. */
  #valuesFrom: Rows | undefined;
  /** The last list of each group, by key. It is kept so that an unchanged list keeps its identity. */
  #lists = new Map<string, Rows>();
  /** One value per result row: its parent, the list of its children, or their count. */
  #values: readonly unknown[] = [];

  constructor(hub: Hub, plan: IncludePlan) {
    this.#plan = plan;
    this.#parts = partsOf(hub, plan.definition);
    this.#cursor = this.#parts.table.cursor();
    this.#inner = plan.inner.length === 0 ? undefined : new Includes(hub, plan.inner);
  }

  readonly follow: Follow = (wake) => followAll(this.#inner ? [this.#cursor, this.#inner] : [this.#cursor], wake);

  /** Updates the cache, and returns one value for each row. It is the same array if nothing has changed. */
  refresh(rows: Rows): readonly unknown[] {
    this.#cursor.pull((ids) => this.#applyChanges(ids));
    const areGroupsStale = rows !== this.#loadedFor;
    if (areGroupsStale) {
      this.#load(new Set(rows.flatMap((row) => this.#keyOf(row) ?? [])));
      this.#loadedFor = rows;
      this.#valuesFrom = undefined;
    }
    const attached = this.#inner?.attach(this.#related) ?? this.#related;
    const areValuesStale = attached !== this.#valuesFrom;
    if (areValuesStale) {
      this.#valuesFrom = attached;
      if (this.#plan.kind !== 'childCount') this.#lists = this.#listsOf(attached);
      this.#values = rows.map((row) => this.#valueOf(row));
    }
    return this.#values;
  }

  /** Returns the key of the group that a result row needs. A row that refers to no parent has no key. */
  #keyOf(row: AnyRow): string | undefined {
    const { kind, reference } = this.#plan;
    return kind === 'parent' ? (row[reference.column.name] as string) : row.id;
  }

  /** Returns the included value of a result row. The groups and the lists must be current. */
  #valueOf(row: AnyRow): unknown {
    const { kind } = this.#plan;
    if (kind === 'childCount') return this.#groups.get(row.id)!.size;
    const list = this.#lists.get(this.#keyOf(row) ?? '');
    return kind === 'parent' ? list?.[0] : list;
  }

  /** Splits `attached`, which has the order of `#related`, into one list per group. */
  #listsOf(attached: Rows): Map<string, Rows> {
    const lists = new Map<string, Rows>();
    let start = 0;
    for (const [key, group] of this.#groups) {
      const end = start + group.size;
      lists.set(key, reuseArray(this.#lists.get(key), attached.slice(start, end)));
      start = end;
    }
    return lists;
  }

  /**
   * Drops the groups that the changed rows leave or enter. A count has no order, so its groups are corrected in place.
   * `ids` is null if any row may have changed.
   */
  #applyChanges(ids: ReadonlySet<string> | null): void {
    const { kind, reference, plan } = this.#plan;
    const { table } = this.#parts;
    if (ids === null || ids.size > this.#groups.size + CHANGES_MAX) {
      for (const key of this.#groups.keys()) this.#drop(key);
      return;
    }
    for (const id of ids) {
      // The empty key stands for "no group".
      const oldKey = this.#groupKeyById.get(id) ?? '';
      const newKey = kind === 'parent' ? id : (parentIdOf(parentsOf(table.hub).records, reference, id) ?? '');
      if (kind !== 'childCount') {
        this.#drop(oldKey);
        this.#drop(newKey);
      } else if (this.#groups.has(oldKey) || this.#groups.has(newKey)) {
        this.#groups.get(oldKey)?.delete(id);
        this.#groupKeyById.delete(id);
        const stored = table.lend(id);
        if (isSelected(plan, stored, undefined)) this.#add(stored.row[reference.column.name] as string, stored.row);
        this.#valuesFrom = undefined;
      }
    }
  }

  /** Forgets a group, if it is cached. `refresh` reads the group again if the result still needs it. */
  #drop(key: string): void {
    const group = this.#groups.get(key);
    if (group === undefined) return;
    for (const id of group.keys()) this.#groupKeyById.delete(id);
    this.#groups.delete(key);
    this.#loadedFor = undefined;
  }

  /** Appends a row to a group. Does nothing if the group is not cached, or has reached the limit. */
  #add(key: string, row: AnyRow): void {
    const { kind, plan } = this.#plan;
    const group = this.#groups.get(key);
    if (group === undefined || group.size >= plan.limit) return;
    group.set(row.id, kind === 'childCount' ? undefined : row);
    this.#groupKeyById.set(row.id, key);
  }

  /** Drops the groups that `keys` does not name, reads the missing groups, and rebuilds `#related`. */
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
    // With a limit, such as 3 comments per post, a search for each parent can stop early. Without an index, each of
    // those searches would scan the table. One search then finds all children, and `#add` applies the limit.
    const searchesEachParent = Number.isFinite(plan.limit) && indexes.isReady;
    return searchesEachParent ? keys.flatMap((key) => first([key], plan.limit)) : first(keys, Number.POSITIVE_INFINITY);
  }
}
