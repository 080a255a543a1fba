/** Live queries on one collection. A change moves its row within the sorted result, and leaves the other rows alone. */
import { HearsayError } from '../../../crdts/error.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { isEqual } from '../live/sharing.ts';
import type { Fields, Row } from './fields.ts';
import { RowList, type ValidRow } from './row-list.ts';
import type { AnyRow, StoredRow } from './rows.ts';
import type { Table, TableCursor } from './table.ts';

type Name<F extends Fields> = (keyof F & string) | 'id';
type Sort<F extends Fields> = Name<F> | readonly [name: Name<F>, direction: 'asc' | 'desc'];

export interface QueryOptions<F extends Fields> {
  /**
   * The values that fields must equal, where undefined matches anything and is warned of in development. Or a function, whose result must depend only
   * on the row.
   */
  readonly where?: { readonly [N in keyof Row<F>]?: Row<F>[N] | undefined } | ((row: Row<F>) => boolean) | undefined;
  /**
   * A field, a field with a direction, a list of those, or a comparison function. Ties, and the default, follow the
   * manual order if there is one, and otherwise the ids.
   */
  readonly orderBy?: Sort<F> | readonly Sort<F>[] | ((a: Row<F>, b: Row<F>) => number) | undefined;
  readonly limit?: number | undefined;
}

export interface Query<R> extends Live<readonly R[]> {
  /** The ids of the rows. They change only when rows enter, leave or move. */
  readonly ids: Live<readonly string[]>;
}

type Compare<T> = (a: T, b: T) => number;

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
  constructor(table: Table, { where, orderBy, limit = Number.POSITIVE_INFINITY, ...rest }: QueryOptions<Fields>) {
    const [unknown] = Object.keys(rest);
    if (unknown !== undefined) throw invalid(`Unknown query option ${unknown}. Use where, orderBy or limit.`);
    if (!(limit >= 0) || Math.floor(limit) !== limit) throw invalid('limit must be an integer, 0 or more.');
    this.#table = table;
    this.cursor = table.cursor();
    this.#limit = limit;
    this.#matches = typeof where === 'function' ? where : matcherOf(table, where ?? {});
    const byFields = typeof orderBy === 'function' ? orderBy : comparerOf(table, orderBy ?? []);
    const { isOrdered } = table.definition;
    this.#compare = (a, b) =>
      byFields(a.row, b.row) || (isOrdered ? compareRaw(a.position, b.position) : 0) || compareRaw(a.id, b.id);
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

const invalid = (text: string): HearsayError => new HearsayError('InvalidOption', text);

function checkName({ definition }: Table, option: string, name: unknown): void {
  if (name !== 'id' && !definition.columns.has(name as string))
    throw invalid(`${option} names ${String(name)}, which is not a field of ${definition.name}.`);
}

function matcherOf(table: Table, where: object): (row: AnyRow) => boolean {
  for (const name of Object.keys(where)) checkName(table, 'where', name);
  const wanted = Object.entries(where).filter(([, value]) => value !== undefined);
  return (row) => wanted.every(([name, value]) => row[name] === value || isEqual(row[name], value));
}

function comparerOf(table: Table, orderBy: Sort<Fields> | readonly Sort<Fields>[]): Compare<AnyRow> {
  const isOne = typeof orderBy === 'string' || orderBy[1] === 'asc' || orderBy[1] === 'desc';
  const sorts = ((isOne ? [orderBy] : orderBy) as readonly Sort<Fields>[]).map((sort) => {
    const [name, direction] = typeof sort === 'string' ? [sort, 'asc'] : sort;
    checkName(table, 'orderBy', name);
    if (direction !== 'asc' && direction !== 'desc') throw invalid("The direction of orderBy must be 'asc' or 'desc'.");
    return { name, sign: direction === 'asc' ? 1 : -1, compare: name === 'id' ? compareRaw : compareValues };
  });
  return (a, b) => {
    for (const { name, sign, compare } of sorts) {
      const order = compare(a[name], b[name]);
      if (order !== 0) return sign * order;
    }
    return 0;
  };
}

const compareRaw = (a: unknown, b: unknown): number =>
  (a as string) < (b as string) ? -1 : (a as string) > (b as string) ? 1 : 0;

/** A fixed locale, so that every device and a rendering server agree. */
const collator = new Intl.Collator('en');

/** Absent values sort first, then booleans and numbers, dates, and text. Anything else is a tie. */
function rankOf(value: unknown): number {
  if (value === undefined || value === null || Number.isNaN(value)) return 0;
  if (typeof value === 'object') return value instanceof Date ? 2 : 4;
  return typeof value === 'string' ? 3 : 1;
}

function compareValues(a: unknown, b: unknown): number {
  if (a === b) return 0;
  const rank = rankOf(a);
  if (rank !== rankOf(b)) return rank - rankOf(b);
  if (rank === 3) return collator.compare(a as string, b as string);
  return rank === 1 || rank === 2 ? compareRaw(a, b) : 0;
}
