/**
 * `--lookup list=name`: the cells of the reference `list` have the `name` of a parent instead of its id.
 *
 * The command reads the parents as the app shows them, once. A name must be that of exactly one. Case counts only if
 * several names differ in nothing else.
 */
import { type FileColumn, type JsonRow, STORED_SUFFIX } from '../../../src/api/text/collection-file.ts';
import type { Source } from '../../access/source.ts';
import { usageFailure } from '../../output/failure.ts';
import { textLines } from '../../input/text.ts';
import { withoutSlashes } from '../keys.ts';
import { type Cell, listOf, quoted, refusal, type Table, type TableOptions } from '../table.ts';
import { columnsFor } from './file.ts';

export interface LookupOptions extends TableOptions {
  readonly lookup?: readonly string[];
}

export interface Lookup {
  readonly column: FileColumn;
  /** The parent's field. */
  readonly field: string;
  /** Its value in each stored parent, by id. */
  readonly stored: ReadonlyMap<string, unknown>;
}

/** Reads the parents for each `--lookup`. */
export async function readLookups(
  source: Source,
  columns: readonly FileColumn[],
  { lookup = [] }: LookupOptions,
): Promise<Lookup[]> {
  const references = columns.filter(({ reference }) => reference !== undefined);
  const lookups: Lookup[] = [];
  for (const flag of lookup) {
    const [, name = '', field = ''] = /^(.+?)=(.+)$/.exec(flag) ?? [];
    const [column] = columnsFor(name, references);
    if (column?.parent === undefined)
      throw usageFailure(
        `--lookup needs a reference and a field of its parent, such as list=name, not ${quoted(flag)}.`,
        `The references of the collection are: ${listOf(references.map((each) => each.name)) || 'none'}.`,
      );
    lookups.push({ column, ...(await readParents(source, column.parent, field)) });
  }
  return lookups;
}

async function readParents(source: Source, collection: string, wanted: string): Promise<Omit<Lookup, 'column'>> {
  const stored = new Map<string, unknown>();
  let key: string | undefined;
  let field = wanted;
  for await (const lines of textLines(await source.data.bytes('GET', '/v1/export', { query: { collection } }), true)) {
    for (const line of lines) {
      const json = JSON.parse(line) as JsonRow;
      if (key === undefined) {
        const { name } = columnOfParent(json['columns'] as readonly FileColumn[], collection, wanted);
        field = name.replace(STORED_SUFFIX, '');
        key = name.replace(/^\$/, '$$$$');
      } else if (typeof json['id'] === 'string') stored.set(json['id'], json[key]);
    }
  }
  return { field, stored };
}

function columnOfParent(columns: readonly FileColumn[], collection: string, wanted: string): FileColumn {
  // A member without the app's code has only the stored form of a transformed field.
  const [column] = [wanted, wanted + STORED_SUFFIX].flatMap((name) => columnsFor(name, columns));
  if (column !== undefined) return column;
  throw usageFailure(
    `${quoted(collection)} has no field ${quoted(wanted)}. Its fields are ${listOf(columns.map(({ name }) => name))}.`,
    'Check --lookup.',
  );
}

/** Returns the rows of `table` with ids in place of the names. Reading them throws for an unknown or ambiguous name. */
export function withIds(table: Table, lookups: readonly Lookup[], options: TableOptions): Table['rows'] {
  const finders = new Map(lookups.map((lookup) => [lookup.column.name, finderOf(table, lookup, options)]));
  return function* () {
    for (const row of table.rows()) {
      const withId = (cell: Cell): Cell => {
        const find = finders.get(cell.fields?.[0] ?? '');
        if (find === undefined || typeof cell.value !== 'string' || cell.value === '') return cell;
        return { ...cell, value: find(cell.value, `Line ${row.line}, row ${quoted(row.key)}`) };
      };
      yield { ...row, cells: row.cells.map(withId) };
    }
  };
}

function finderOf(
  table: Table,
  { column, field, stored }: Lookup,
  options: TableOptions,
): (name: string, place: string) => string {
  const values = new Map(stored);
  // The file may bring or rename the parents of its own rows.
  for (const { key, cells } of column.reference === 'other' ? [] : table.rows()) {
    const value = cells.find(({ fields }) => fields?.[0] === field)?.value;
    if (value !== undefined) values.set(key, value);
  }
  // `--replace-slash` has changed the cells of references.
  const tidied = (name: string): string => withoutSlashes(name, options).normalize().replace(/\s+/g, ' ').trim();
  const parents = new Map<string, { readonly id: string; readonly name: string }[]>();
  for (const [id, value] of values) {
    if (typeof value !== 'string' && typeof value !== 'number') continue;
    const name = tidied(String(value));
    const alike = parents.get(name.toLowerCase()) ?? [];
    alike.push({ id, name });
    parents.set(name.toLowerCase(), alike);
  }
  return (given, place) => {
    const name = tidied(given);
    const alike = parents.get(name.toLowerCase()) ?? [];
    const exact = alike.filter((parent) => parent.name === name);
    const ids = (exact.length > 0 ? exact : alike).map(({ id }) => id);
    if (ids.length === 1) return ids[0]!;
    const start = `${place}, field ${quoted(column.name)}: ${quoted(given)} is the ${field} of`;
    const collection = quoted(column.parent ?? '');
    if (ids.length === 0)
      throw refusal(`${start} no row of ${collection}.`, 'Correct the cell, or import that row first.');
    throw refusal(
      `${start} several rows of ${collection}: ${listOf(ids)}.`,
      'Rename all but one, or look up another field.',
    );
  };
}
