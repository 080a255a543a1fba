/**
 * Finds the key columns of a table, and makes the id of a row from its cells in them.
 *
 * The cells of several columns are joined with colons. Inside a cell, `%`, `:` and `/` are then escaped as in a URL, so
 * different cells never give the same id: `apron` and `S/M` give `apron:S%2FM`.
 */
import { shellQuote } from '../formats/format.ts';
import { listOf, quoted, refusal, type TableOptions } from './table.ts';

type Wanted = TableOptions['key'];

/** Whether a column can be a key column. */
export const isKeyName = (name: string, wanted: Wanted): boolean =>
  wanted === undefined
    ? /^(?:id|key)$/i.test(name)
    : [wanted].flat().some((each) => name.toLowerCase() === each.trim().toLowerCase());

/** Returns the columns that `--key` names, or else the only column called `id` or `key`. */
export const keyColumnsOf = (names: readonly string[], wanted: Wanted, line: number): string[] => [
  ...new Set([wanted].flat().map((each) => keyColumnOf(names, each, line))),
];

function keyColumnOf(names: readonly string[], wanted: string | undefined, line: number): string {
  if (wanted !== undefined && names.includes(wanted)) return wanted;
  const [first, second] = names.filter((name) => isKeyName(name, wanted));
  if (first !== undefined && second === undefined) return first;
  const problem =
    first !== undefined && second !== undefined
      ? `both ${quoted(first)} and ${quoted(second)} could be the key column`
      : `no column is called ${wanted === undefined ? '"id" or "key"' : quoted(wanted)}`;
  throw refusal(
    `Line ${line}: ${problem}. The columns are ${listOf(names)}.`,
    wanted?.includes(',')
      ? 'For a key of several columns, give each its own --key.'
      : `Name the column that identifies a row, such as --key ${shellQuote((first ?? names[0] ?? 'COLUMN').slice(0, 60))}`,
  );
}

/** The part of `Table.detected` that names the key. */
export const detectedKey = (columns: readonly string[]): { keyColumn: string; keyColumns?: readonly string[] } => ({
  keyColumn: columns.join(' + '),
  ...(columns.length > 1 && { keyColumns: columns }),
});

/** `cells` are those of the key `columns`. Only the first must be filled, because not every product has a second option. */
export function idOf(
  cells: readonly string[],
  columns: readonly string[],
  line: number,
  options: TableOptions,
): string {
  const [first = ''] = cells;
  if (first.trim() === '') throw emptyKey(line, columns[0] as string);
  if (cells.length === 1) return withoutSlashes(first, options);
  return cells.map((cell) => withoutSlashes(cell, options).replace(/[%:/]/g, encodeURIComponent)).join(':');
}

/** Applies `--replace-slash`, if it is given. */
export const withoutSlashes = (id: string, { replaceSlash }: TableOptions): string =>
  replaceSlash === undefined ? id : id.split('/').join(replaceSlash);

export const emptyKey = (line: number, column: string): Error =>
  refusal(
    `Line ${line} has no value in the key column ${quoted(column)}.`,
    'Fill it in, remove the row, or choose another column with --key.',
  );
