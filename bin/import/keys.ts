/**
 * Finds the key columns of a table, and makes the id of a row from its cells in them.
 *
 * The cells of several columns are joined with colons. Inside a cell, `%`, `:` and `/` are then escaped as in a URL, so
 * different cells never give the same id: `apron` and `S/M` give `apron:S%2FM`.
 *
 * Stored rows have these ids. If the same cells gave another id, the next import of a file would duplicate its rows.
 */
import { checkNotNumbered } from './made-ids.ts';
import { flagsFor, listOf, quoted, refusal, type Table, type TableOptions } from './table.ts';

type Wanted = TableOptions['key'];

/** Whether a column can be a key column. */
export const isKeyName = (name: string, wanted: Wanted): boolean =>
  wanted === undefined
    ? /^(?:id|key)$/i.test(name)
    : [wanted].flat().some((each) => name.toLowerCase() === each.trim().toLowerCase());

/** Which columns identify a row. */
export interface Key {
  /** None with `--make-ids`. */
  readonly keyColumns: readonly string[];
  /** Only with `--make-ids`. */
  readonly idsMadeFrom?: readonly string[];
}

/** Yields the cells of a column, so that a check can stop at the first that fails. */
type ColumnOf = (name: string) => Iterable<unknown>;

/** Finds the columns that `--key` names, or else the only column called `id` or `key`. `--make-ids` takes all by default. */
export function keyOf(names: readonly string[], columnOf: ColumnOf, { key, makeIds }: TableOptions, line: number): Key {
  if (makeIds && key === undefined) {
    checkNotNumbered(names, columnOf);
    return { keyColumns: [], idsMadeFrom: names };
  }
  const columns = [...new Set([key].flat().map((each) => keyColumnOf(names, columnOf, each, line)))];
  return makeIds ? { keyColumns: [], idsMadeFrom: columns } : { keyColumns: columns };
}

function keyColumnOf(names: readonly string[], columnOf: ColumnOf, wanted: string | undefined, line: number): string {
  if (wanted !== undefined && names.includes(wanted)) return wanted;
  const [first, second] = names.filter((name) => isKeyName(name, wanted));
  if (first !== undefined && second === undefined) return first;
  const problem =
    first !== undefined && second !== undefined
      ? `both ${quoted(first)} and ${quoted(second)} could be the key column`
      : `no column is called ${wanted === undefined ? '"id" or "key"' : quoted(wanted)}`;
  throw refusal(
    `Line ${line}: ${problem}. The columns are ${listOf(names)}.`,
    wanted?.includes(',') ? 'For a key of several columns, give each its own --key.' : adviceOnKey(names, columnOf),
  );
}

/** The end of a name such as `Card ID`, `taskId` or `Issue key`. */
const ID_NAME = /(?:^|[\s_.-])(?:[gu]?u?id|key|pk|sku|ean|isbn|e-?mail|handle|slug)$|^(?:code|number)$/i;

/**
 * A column is suggested only if its name is that of an id. The dates of one bank statement may all differ by chance, and
 * the next statement would then overwrite rows.
 */
function adviceOnKey(names: readonly string[], columnOf: ColumnOf): string {
  const column = names.find((name) => {
    if (!ID_NAME.test(name.replace(/(?<=[a-z])(?=I[dD]$)/, ' '))) return false;
    const ids = new Set(['']);
    for (const cell of columnOf(name)) {
      const id = typeof cell === 'string' || typeof cell === 'number' ? `${cell}`.trim() : '';
      if (ids.has(id)) return false;
      ids.add(id);
    }
    return true;
  });
  return column === undefined
    ? 'If the rows have no ids, add --make-ids to derive them from the cells. Otherwise name their column with --key.'
    : `Name the column that identifies a row, such as ${flagsFor('--key', [column])}. If none does, add --make-ids.`;
}

/** The part of `Table.detected` that names the key. */
export const detectedKey = ({ keyColumns, idsMadeFrom }: Key): Omit<Table['detected'], 'format'> =>
  idsMadeFrom === undefined
    ? { keyColumn: keyColumns.join(' + '), ...(keyColumns.length > 1 && { keyColumns }) }
    : { idsMadeFrom };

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
    'Fill it in, remove the row, or choose another column with --key. If the rows have no ids, use --make-ids without --key.',
  );
