/**
 * Live queries on one collection. A change moves its row within the sorted result, and leaves the other rows alone.
 *
 * A query that fits no index holds all matching rows. One that fits an index holds only those up to its limit, and asks
 * the index for more when some leave. If that happens again and again, it also reads some spare rows ahead.
 */
import { type Live, LiveValue } from '../../live/live.ts';
import { viewOf, withView } from '../../live/view.ts';
import { type Page, pageOf } from './page-cursor.ts';
import type { QueryPlan } from './query-plan.ts';
import { RowList, type ValidRow } from './row-list.ts';
import type { AnyRow, StoredRow } from '../reading/rows.ts';
import type { Table, TableCursor } from '../reading/table.ts';

export interface Query<R> extends Live<readonly R[]> {
  /** The ids of the rows. They change only when rows enter, leave or move. */
  readonly ids: Live<readonly string[]>;
}

/** With this many more changed rows than a query holds, asking the index again is cheaper than reading them. */
const CHANGES_MAX = 200;

/** The spare rows double with each refill, up to this number. A refill may have to sort many entries. */
const SPARES_MAX = 127;

/** Finds the rows that match a query without holding the others. */
export interface Finder {
  /** False if finding the first rows costs as much as finding all. */
  readonly canStop: boolean;
  /** Returns the first `count` matching rows after `after`, in order. */
  rows(after: ValidRow | undefined, count: number): ValidRow[];
  /** Returns all matching rows in any order. Each has at least its id and the fields of the plan's conditions. */
  all(): Iterable<AnyRow>;
}

/** True if the row matches and follows `after`. */
export const isSelected = (
  { matches, compare }: QueryPlan,
  stored: StoredRow | undefined,
  after: ValidRow | undefined,
): stored is ValidRow =>
  stored?.row !== undefined && matches(stored.row) && (after === undefined || compare(stored as ValidRow, after) > 0);

/** Returns the function by which a query reads one row. */
export function readerOf(table: Table, finder: Finder | undefined): (id: string) => StoredRow | undefined {
  if (finder !== undefined) return (id) => table.lend(id);
  const all = table.all();
  return (id) => all.get(id);
}

/** What the live values of a query read. */
export type SortedRows = Pick<Sorted, 'rows' | 'ids' | 'page' | 'first' | 'changeCount'> & {
  readonly cursor: Pick<TableCursor, 'follow'>;
};

/** The matching rows in order, kept up to date. */
export class Sorted {
  readonly cursor: TableCursor;
  readonly #table: Table;
  readonly plan: QueryPlan;
  readonly #finder: Finder | undefined;
  /** The number of rows to hold. */
  #room: number;
  /** The number of rows to hold besides. */
  #spareCount = 0;
  readonly #members = new Map<string, ValidRow>();
  #list: RowList;
  /** The list has exactly the matching rows that do not sort after this one. Undefined if it has all. */
  #end: ValidRow | undefined;
  #shownRows: readonly AnyRow[] = Object.freeze([]);
  #shownIds: readonly string[] = Object.freeze([]);
  #shownPage: Page<AnyRow> | undefined;
  #changeCount = 0;
  #pageChangeCount = -1;

  constructor(table: Table, plan: QueryPlan, finder?: Finder) {
    this.#table = table;
    this.cursor = table.cursor();
    this.plan = plan;
    this.#finder = finder;
    this.#room = finder?.canStop === true ? Math.max(1, plan.limit) : Number.POSITIVE_INFINITY;
    this.#list = new RowList(plan.compare);
  }

  /** The rows that are held. The list changes in place. */
  list(): RowList {
    this.cursor.pull(this.#apply);
    return this.#list;
  }

  readonly rows = (): readonly AnyRow[] =>
    (this.#shownRows = this.list().snapshot('rows', this.plan.limit, this.#shownRows));

  readonly ids = (): readonly string[] =>
    (this.#shownIds = this.list().snapshot('ids', this.plan.limit, this.#shownIds));

  readonly page = (): Page<AnyRow> => {
    if (this.#pageChangeCount !== this.changeCount()) {
      this.#shownPage = pageOf(this.first(this.plan.limit), this.plan, this.#shownPage);
      this.#pageChangeCount = this.#changeCount;
    }
    return this.#shownPage!;
  };

  /** Rises whenever the rows may have changed. */
  changeCount(): number {
    this.list();
    return this.#changeCount;
  }

  /** Returns the first `count` rows, which is 1 or more. From now on it holds that many. */
  first(count: number): ValidRow[] {
    const list = this.list();
    if (count > this.#room) {
      this.#room = count;
      this.#refill();
    }
    const found: ValidRow[] = [];
    for (const item of list) if (found.push(item) === count) break;
    return found;
  }

  readonly #apply = (ids: ReadonlySet<string> | null): void => {
    this.#changeCount++;
    if (ids === null || ids.size > this.#room + CHANGES_MAX) return this.#load();
    const plan = this.plan;
    const read = readerOf(this.#table, this.#finder);
    for (const id of ids) {
      const stored = read(id);
      const isIn =
        isSelected(plan, stored, plan.after) && (this.#end === undefined || plan.compare(stored, this.#end) <= 0);
      this.#replace(id, isIn ? stored : undefined);
    }
    while (this.#members.size > this.#room + this.#spareCount) {
      this.#replace(this.#list.last!.id, undefined);
      this.#end = this.#list.last;
    }
    this.#refill();
  };

  #refill(): void {
    if (this.#end === undefined || this.#members.size >= this.#room) return;
    const count = this.#room + this.#spareCount - this.#members.size;
    for (const item of this.#find(this.#end, count)) this.#replace(item.id, item);
    this.#spareCount = Math.min(2 * this.#spareCount + 1, SPARES_MAX);
  }

  #load(): void {
    const plan = this.plan;
    const items =
      this.#finder === undefined
        ? [...this.#table.all().values()].filter((stored) => isSelected(plan, stored, plan.after))
        : this.#find(plan.after, this.#room);
    this.#members.clear();
    for (const item of items) this.#members.set(item.id, item);
    this.#list = new RowList(plan.compare, items);
  }

  #find(after: ValidRow | undefined, count: number): ValidRow[] {
    const items = this.#finder!.rows(after, count);
    this.#end = items[count - 1];
    return items;
  }

  #replace(id: string, after: ValidRow | undefined): void {
    const before = this.#members.get(id);
    if (before === after) return;
    if (after === undefined) this.#members.delete(id);
    else this.#members.set(id, after);
    this.#list.replace(before, after);
  }
}

export class LiveQuery extends LiveValue<readonly AnyRow[]> implements Query<AnyRow> {
  readonly ids: Live<readonly string[]>;

  /** `rows` is the result if that is more than the sorted rows. */
  constructor(sorted: SortedRows, rows = { get: sorted.rows, follow: sorted.cursor.follow }) {
    super(rows.get, rows.follow);
    // Referring to `this` keeps the query cached while an app holds only its ids.
    const ids: Live<readonly string[]> = Object.assign(new LiveValue(sorted.ids, sorted.cursor.follow), {
      query: this,
    });
    this.ids = withView(ids, () => viewOf(this).ids);
  }
}
