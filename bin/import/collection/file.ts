/** Reads a CSV or JSON file as the rows of a collection: it matches the headers with the fields, and converts the cells. */
import { KEY_HEADER } from '../../../src/api/text/cells.ts';
import { type FileColumn, markedText } from '../../../src/api/text/collection-file.ts';
import type { Value } from '../../../src/index.ts';
import { jsonText } from '../../output/controls.ts';
import { shellQuote } from '../../formats/format.ts';
import { chosenAmong } from '../chosen-columns.ts';
import { COMMA_STYLE, groupingIn } from '../column-types.ts';
import { gridOf, idReader } from '../csv.ts';
import { type JsonOptions, jsonTable } from '../json.ts';
import { detectedKey, isKeyName, withoutSlashes } from '../keys.ts';
import { layoutOf } from '../layout.ts';
import {
  type Cell,
  CellError,
  flagsFor,
  isListed,
  listOf,
  quoted,
  refusal,
  type Row,
  SLASH_HINT,
  type Table,
} from '../table.ts';
import { Doubts } from './doubts.ts';
import { withFieldsLifted } from './nested-fields.ts';
import { type Cells, type ValueOptions, ValueReader } from './values.ts';

/** A file whose cells have no types yet. */
interface RawTable extends Omit<Table, 'rows'> {
  readonly sources: readonly Cells[];
  rows(): Iterable<{
    readonly line: number;
    readonly key: string;
    readonly cells: readonly (readonly [string, Value])[];
  }>;
}

/** Each cell of the result has the name of a `FileColumn` as its field. An empty one has no value. `warnings` is complete once the rows have been read. */
export function collectionTable(
  text: string,
  format: string,
  columns: readonly FileColumn[],
  given: ValueOptions,
): Table {
  // The key column defaults to `id` and is not guessed, because a collection may have a field called `key`.
  const options = given.makeIds ? given : { key: 'id', ...given };
  const raw = format === 'csv' ? rawCsv(text, columns, options) : rawJson(text, columns, options, format === 'jsonl');
  const matches = matchHeaders(raw, columns, options);
  const warnings = new Map<string, string>();
  const cellOf = ({ line, key }: Pick<Row, 'line' | 'key'>, header: string, cell: Value): Cell[] => {
    const { column, reader, doubts } = matches.get(header) ?? {};
    if (column === undefined || reader === undefined) return [];
    const textOf = ({ message }: CellError): string =>
      `Line ${line}, row ${quoted(key)}: ${quoted(typeof cell === 'string' ? cell : jsonText(cell))} in column ${quoted(header)} ${message}.`;
    try {
      const read =
        format === 'csv' ? reader.fromCsv(cell as string) : reader.fromJson(column.reference ? withoutOid(cell) : cell);
      const value = column.reference && typeof read === 'string' ? withoutSlashes(read, options) : read;
      const doubt = doubts?.about(cell, value);
      if (doubt !== undefined && !options.isExport && (format === 'csv' || column.type === 'set')) throw doubt;
      // A value in JSON has its type, so it is no guess. Nor is one in an export.
      if (doubt !== undefined && !warnings.has(header)) warnings.set(header, `${textOf(doubt)} ${doubt.hint}`);
      return [{ fields: [column.name], type: 'register', value }];
    } catch (error) {
      if (!(error instanceof CellError)) throw error;
      throw refusal(textOf(error), error.hint);
    }
  };
  const merged =
    new Set(raw.sources.map(({ header }) => header)).size < raw.sources.length
      ? withSetsMerged
      : (cells: Cell[]) => cells;
  const types = Array.from(matches.values(), ({ column }) => ({ name: column.name, type: typeNameOf(column) }));
  return {
    detected: { ...raw.detected, columns: types },
    get warnings() {
      return [...(raw.warnings ?? []), ...warnings.values()];
    },
    *rows() {
      for (const row of raw.rows()) {
        const { line, key } = row;
        if (key.includes('/'))
          throw refusal(
            `Line ${line}: the id ${quoted(key)} has a slash, which the id of a row cannot have.`,
            SLASH_HINT,
          );
        yield { line, key, cells: merged(row.cells.flatMap(([header, cell]) => cellOf(row, header, cell))) };
      }
    },
  };
}

/** Jira writes a column for each element of a list, all with the same name. */
function withSetsMerged(cells: readonly Cell[]): Cell[] {
  const byField = new Map<string | undefined, Cell>();
  for (const cell of cells) {
    const { value: earlier } = byField.get(cell.fields?.[0]) ?? {};
    const value = Array.isArray(earlier) ? earlier.concat(cell.value ?? []) : cell.value;
    byField.set(cell.fields?.[0], { ...cell, value });
  }
  return [...byField.values()];
}

/** MongoDB exports an id as `{ "$oid": "65a1…" }`. */
const withoutOid = (cell: Value): Value => (cell as { readonly $oid?: Value } | null)?.$oid ?? cell;

function typeNameOf({ type, kinds, reference }: FileColumn): string {
  if (reference !== undefined) return 'reference';
  return type === 'register' ? kinds.join(' or ').replace('string', 'text') || 'any' : type;
}

const unmarked = (cell: string): string => markedText(cell) ?? cell.trim();

export const rawExport = (): Error =>
  refusal('The file is an export of stored keys, not of a collection.', 'Import it without --collection.');

function rawCsv(text: string, columns: readonly FileColumn[], options: ValueOptions): RawTable {
  const layout = layoutOf(text, options);
  if (layout.header.cells.includes(KEY_HEADER)) throw rawExport();
  // A repeated column that is no field is reported with the other unknown ones.
  const mayRepeat = (name: string): boolean =>
    name !== '' && !isKeyName(name, options.key) && (columnsFor(name, columns)[0]?.type ?? 'set') === 'set';
  const grid = gridOf(layout, options, mayRepeat);
  const { delimiter, names, records, warnings } = grid;
  const flagged = [options.text, options.number, options.date].flatMap((each) => each ?? []);
  const absent = flagged.find((name) => !isListed(grid.allNames, name));
  if (absent !== undefined)
    throw refusal(
      `Line ${grid.header.line}: no column is called ${quoted(absent)}. The columns are ${listOf(names)}.`,
      'Check --text, --number and --date.',
    );
  // The grid keeps a key column, even if it is ignored as a field.
  const isChosen = chosenAmong(grid.allNames, { ignore: options.ignore ?? [] }, grid.header.line);
  const grouping = groupingIn(records, delimiter);
  const sources = names.map((header, at) => ({
    header,
    cells: () => records.map(({ cells }) => cells[at] ?? ''),
    mayGroup: !options.isExport && grouping(at) !== 'no',
  }));
  return {
    detected: { format: 'csv', delimiter, headerLine: grid.header.line, ...detectedKey(grid) },
    warnings,
    sources: sources.filter(({ header }) => header !== '' && isChosen(header)),
    *rows() {
      const idIn = idReader(grid, options, unmarked);
      for (const record of records) {
        const { line, cells } = record;
        const key = idIn(record);
        yield { line, key, cells: names.map((header, at) => [header, cells[at] ?? ''] as const) };
      }
    },
  };
}

function rawJson(text: string, columns: readonly FileColumn[], options: ValueOptions, isLines: boolean): RawTable {
  const hasOwnFields = columnsFor('fields', columns).length > 0;
  const reshaped: JsonOptions['reshaped'] = (rows) => (hasOwnFields ? rows : withFieldsLifted(rows, options));
  const table = jsonTable(text, { ...options, ignore: [], reshaped }, isLines);
  const rows: RawTable['rows'] = function* () {
    for (const { line, key, cells } of table.rows()) {
      // A cell has no field if the objects have only `key` and `value`.
      const named = cells.map(
        ({ fields: [name = 'value'] = [], value }) => [name.replace(/^\$\$/, '$'), value as Value] as const,
      );
      yield { line, key, cells: named.filter(([name, value]) => name !== 'id' || value !== key) };
    }
  };
  const texts = new Map<string, string[]>();
  for (const { cells } of rows()) {
    for (const [header, value] of cells) {
      if (!texts.has(header)) texts.set(header, []);
      if (typeof value === 'string') texts.get(header)?.push(value);
    }
  }
  const sources = Array.from(texts, ([header, cells]) => ({
    header,
    cells: () => cells,
    mayGroup: cells.some((cell) => COMMA_STYLE.test(cell)),
  }));
  const isChosen = chosenAmong([...texts.keys()], { ignore: options.ignore ?? [] }, 1);
  return { ...table, sources: sources.filter(({ header }) => isChosen(header)), rows };
}

interface Match {
  readonly column: FileColumn;
  readonly reader: ValueReader;
  readonly doubts: Doubts;
}

/** By header. Throws for a column that the collection lacks, unless it is part of the key. */
function matchHeaders(
  { sources, detected, warnings = [] }: RawTable,
  columns: readonly FileColumn[],
  options: ValueOptions,
): Map<string, Match> {
  const { keyColumn, keyColumns = [keyColumn], headerLine } = detected;
  const place = headerLine === undefined ? 'The file' : `Line ${headerLine}`;
  const matches = new Map<string, Match>();
  const unknown: string[] = [];
  for (const [header, source] of new Map(sources.map((each) => [each.header, each]))) {
    if (header === 'id' && keyColumn === 'id') continue;
    const [column, rival] = columnsFor(unmarked(header), columns);
    if (column === undefined) {
      if (!keyColumns.some((key) => key === header || key?.startsWith(`${header}.`))) unknown.push(header);
      continue;
    }
    if (rival !== undefined)
      throw refusal(
        `${place} has the column ${quoted(header)}, which could be the field ${quoted(column.name)} or ${quoted(rival.name)}.`,
        'Spell it as the app does.',
      );
    const [twin] = [...matches].find(([, match]) => match.column === column) ?? [];
    if (twin !== undefined)
      throw refusal(
        `${place} has both ${quoted(twin)} and ${quoted(header)} for the field ${quoted(column.name)}.`,
        `Leave one out, such as with --ignore ${shellQuote(header)}`,
      );
    matches.set(header, {
      column,
      reader: new ValueReader(column, source, options),
      doubts: new Doubts(column, source, options),
    });
  }
  if (unknown.length === 0) return matches;
  // If the JSON is one object with arrays in it, its first warning suggests --rows, and becomes the hint. Following a
  // hint to --ignore the arrays would import the whole object, such as a task board, as one row.
  const [ofArrays] = detected.format === 'csv' ? [] : warnings;
  const isOnlyShorter = matches.size > 0 && unknown.length > Math.max(matches.size, 3);
  throw refusal(
    `${place} has columns that the collection lacks: ${listOf(unknown)}. Its fields are ${listOf(columns.map(({ name }) => name))}.`,
    ofArrays ??
      (isOnlyShorter
        ? `Rename them, or choose the others with ${flagsFor('--only', [...matches.keys()])}`
        : `Rename them, or leave them out with ${flagsFor('--ignore', unknown)}`),
  );
}

/** `Due date` and `due_date` both mean `dueDate`. */
const folded = (name: string): string =>
  name
    .normalize()
    .toLowerCase()
    .replace(/[\s_-]/g, '');

/** Returns the closest matches. A name in the app comes before a stored name. */
export function columnsFor(header: string, columns: readonly FileColumn[]): FileColumn[] {
  const tests: ((column: FileColumn) => boolean)[] = [
    ({ name }) => name === header,
    ({ name }) => folded(name) === folded(header),
    ({ storedName }) => storedName === header,
    ({ storedName }) => storedName !== undefined && folded(storedName) === folded(header),
  ];
  return tests.map((test) => columns.filter(test)).find((found) => found.length > 0) ?? [];
}
