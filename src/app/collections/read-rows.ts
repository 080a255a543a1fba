/** Typed rows for write rules: a collection as a rule's `SpaceReader` shows it. Nothing is kept beyond one batch. */
import { HearsayError } from '../../../crdts/error.ts';
import { endOfPrefix, keyPrefix, keysPrefix, nameAt, PATH_BYTES_MAX, type Path, typed } from '../../../crdts/path.ts';
import { isId } from '../../../crdts/row-layout.ts';
import type { SpaceReader, PathEntries } from '../../core/replica/rules/reader.ts';
import { columnIn, conditionsOf, equality, meetsAll } from './conditions.ts';
import type { Definition } from './definition.ts';
import type { Fields, Row } from './fields.ts';
import { Filter, type Match } from './filter.ts';
import { type AnyRow, RowReader } from './rows.ts';

/** Testing this many decoded rows takes about as long as reading one record. */
const ROWS_PER_READ = 20;

/** Like `where` in a query, except that undefined matches only undefined. */
export type RowFilter<F extends Fields> =
  | { readonly [N in keyof Row<F>]?: Match<Row<F>[N]> }
  | ((row: Row<F>) => boolean);

/** Like a `Collection`, it leaves out an invalid row that defaults cannot repair. */
export interface ReadRows<F extends Fields> {
  /** Returns undefined if there is no such row. It reads only that row's records. */
  get(id: string | null | undefined): Row<F> | undefined;
  has(id: string | null | undefined): boolean;
  /** Returns all rows, by id. The first call for a batch reads the whole collection, and so do `find` and `filter`. */
  all(): readonly Row<F>[];
  find(where: RowFilter<F>): Row<F> | undefined;
  filter(where: RowFilter<F>): Row<F>[];
}

const listed = new WeakMap<SpaceReader, Map<Definition, readonly AnyRow[]>>();

/**
 * Returns the rows of a collection in the space that a rule judges. Throws `InvalidOption`.
 *
 *     readRows(reader, projects).get(after.project)?.owner === user
 */
export function readRows<F extends Fields>(reader: SpaceReader, definition: Definition<F>): ReadRows<F> {
  if (reader?.records === undefined || !(definition?.columns instanceof Map))
    throw new HearsayError('InvalidOption', "readRows() takes a rule's reader and the result of defineCollection().");
  const get = (id: unknown): Row<F> | undefined => {
    const map = isId(id) ? mapOrNull(`${definition.name}/${id}`) : null;
    return map === null
      ? undefined
      : (rowIn(new RowReader(definition), id as string, map, recordsOf(reader, map)) as Row<F>);
  };
  const all = (): readonly Row<F>[] => {
    const lists = listed.get(reader) ?? new Map<Definition, readonly AnyRow[]>();
    const rows = lists.get(definition) ?? Object.freeze([...scanRows(reader, definition)]);
    listed.set(reader, lists.set(definition, rows));
    reader.countReads(rows.length / ROWS_PER_READ);
    return rows as readonly Row<F>[];
  };
  return {
    get,
    has: (id) => get(id) !== undefined,
    all,
    find: (where) => all().find(matcherOf(definition, where)),
    filter: (where) => all().filter(matcherOf(definition, where)),
  };
}

export const recordsOf = (reader: SpaceReader, map: Path): PathEntries[] => [
  ...reader.records.scan(map, endOfPrefix(map)),
];

/** The id often comes from the writer. One that is too long for a key names no row. */
const mapOrNull = (key: string): Path | null =>
  keysPrefix(key).length + 2 > PATH_BYTES_MAX ? null : typed(keyPrefix(key), 'map');

function rowIn(rows: RowReader, id: string, map: Path, records: readonly PathEntries[]): AnyRow | undefined {
  const stored = rows.read(id, map, records, undefined);
  return typeof stored === 'object' ? stored.row : undefined;
}

function* scanRows(reader: SpaceReader, definition: Definition): Generator<AnyRow> {
  const start = keysPrefix(`${definition.name}/`);
  const byKey = new Map<string, PathEntries[]>();
  for (const record of reader.records.scan(start, endOfPrefix(start))) {
    const key = nameAt(record[0], 0);
    if (byKey.get(key)?.push(record) === undefined) byKey.set(key, [record]);
  }
  const rows = new RowReader(definition);
  for (const [key, records] of byKey) {
    const id = key.slice(definition.name.length + 1);
    const map = typed(keyPrefix(key), 'map');
    const own = records.filter(([path]) => path.startsWith(map));
    const row = isId(id) ? rowIn(rows, id, map, own) : undefined;
    if (row !== undefined) yield row;
  }
}

function matcherOf<F extends Fields>(definition: Definition<F>, where: RowFilter<F>): (row: Row<F>) => boolean {
  if (typeof where === 'function') return (row) => where(row);
  const conditions = Object.entries(where).flatMap(([name, match]) => {
    const column = columnIn(definition, 'The filter', name);
    // The value often comes from the writer, so a wrong type matches no row instead of failing the rule.
    return match instanceof Filter ? conditionsOf(column, match) : equality(column, match);
  });
  return (row) => meetsAll(conditions, row);
}
