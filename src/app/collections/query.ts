/** Live queries on one collection. A change moves its row within the sorted result, and leaves the other rows alone. */
import { type Live, LiveValue } from '../live/live.ts';
import type { Fields } from './fields.ts';
import { type Compare, planOf, type QueryOptions } from './query-plan.ts';
import { RowList, type ValidRow } from './row-list.ts';
import type { AnyRow, StoredRow } from './rows.ts';
import type { Table, TableCursor } from './table.ts';

export interface Query<R> extends Live<readonly R[]> {
  /** The ids of the rows. They change only when rows enter, leave or move. */
  readonly ids: Live<readonly string[]>;
}

/** The matching rows in order, kept up to date. */
export class Sorted {
  readonly cursor: TableCursor;
  readonly #table: Table;
  readonly #matches: (row: AnyRow) => boolean;
  readonly #compare: Compare<ValidRow>;
  readonly #limit: number;
  readonly #members = new Map<string, ValidRow>();
  #list: RowList;
  #shownRows: readonly AnyRow[] = Object.freeze([]);
  #shownIds: readonly string[] = Object.freeze([]);

  /** Throws `InvalidOption`. */
  constructor(table: Table, options: QueryOptions<Fields>) {
    const { matches, compare, limit } = planOf(table.definition, options);
    this.#table = table;
    this.cursor = table.cursor();
    this.#limit = limit;
    this.#matches = matches;
    this.#compare = compare;
    this.#list = new RowList(this.#compare);
  }

  /** All matching rows. The list changes in place. */
  list(): RowList {
    this.cursor.pull(this.#apply);
    return this.#list;
  }

  readonly rows = (): readonly AnyRow[] => {
    this.cursor.pull(this.#apply);
    return (this.#shownRows = this.#list.snapshot('rows', this.#limit, this.#shownRows));
  };

  readonly ids = (): readonly string[] => {
    this.cursor.pull(this.#apply);
    return (this.#shownIds = this.#list.snapshot('ids', this.#limit, this.#shownIds));
  };

  #isMatch(stored: StoredRow | undefined): stored is ValidRow {
    return stored?.row !== undefined && this.#matches(stored.row);
  }

  readonly #apply = (ids: ReadonlySet<string> | null): void => {
    const all = this.#table.all();
    if (ids === null) {
      const items = [...all.values()].filter((stored) => this.#isMatch(stored));
      this.#members.clear();
      for (const item of items) this.#members.set(item.id, item);
      this.#list = new RowList(this.#compare, items);
    }
    for (const id of ids ?? []) {
      const stored = all.get(id);
      const before = this.#members.get(id);
      const after = this.#isMatch(stored) ? stored : undefined;
      if (before === after) continue;
      if (after === undefined) this.#members.delete(id);
      else this.#members.set(id, after);
      this.#list.replace(before, after);
    }
  };
}

export class LiveQuery extends LiveValue<readonly AnyRow[]> implements Query<AnyRow> {
  readonly ids: Live<readonly string[]>;

  constructor(sorted: Sorted) {
    super(sorted.rows, sorted.cursor.follow);
    // Referring to `this` keeps the query cached while an app holds only its ids.
    this.ids = Object.assign(new LiveValue(sorted.ids, sorted.cursor.follow), { query: this });
  }
}
