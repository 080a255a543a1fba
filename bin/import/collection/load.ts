/**
 * `hearsay import --collection`. The member first checks all rows in dry runs, so a refused file writes nothing. It
 * checks each batch again as it writes it, because the data may have changed meanwhile.
 *
 * src/api/text/collection-file.ts describes the member's answers. With `--json`, their counts are printed under the
 * same names, which are public.
 */
import {
  type FileColumn,
  fileWriter,
  type ImportCounts,
  STORED_SUFFIX,
} from '../../../src/api/text/collection-file.ts';
import { usageFailure } from '../../output/failure.ts';
import { note, printJson } from '../../output/output.ts';
import { sourceOf } from '../../access/source.ts';
import { counted } from '../../formats/spaces-text.ts';
import { appSchemaOf } from '../../input/app-schema.ts';
import { decodeFile } from '../decode.ts';
import { openInput, readAll } from '../input.ts';
import { newRowsOf, noteKnownRows } from '../known-rows.ts';
import { type CheckedTable, formatOf, type LoadOptions, preview } from '../load.ts';
import { noteKeptStocks, StockImport } from '../stocks.ts';
import { type Cell, checkRows, count, listOf, type Row, type Table } from '../table.ts';
import { collectionTable, rawExport } from './file.ts';
import { type LookupOptions, readLookups, withIds } from './lookups.ts';
import { Parents } from './parents.ts';
import { postRows } from './requests.ts';
import { RowUpload } from './upload.ts';
import type { ValueOptions } from './values.ts';

export interface CollectionOptions extends LoadOptions, ValueOptions, LookupOptions {
  readonly skip?: number;
  readonly schema?: string;
  readonly empty?: 'keep' | 'clear';
}

export async function importCollection(file: string, name: string, options: CollectionOptions): Promise<void> {
  const { prefix, stock, counter, skip, format, json } = options;
  if ((prefix ?? stock ?? counter ?? skip) !== undefined || format === 'export')
    throw usageFailure(
      '--collection cannot be combined with --prefix, --stock, --counter, --skip or --format export.',
      'The schema has the types. A prefix is part of the name, as in --collection user:7/tasks',
    );
  const bytes = await readAll(await openInput(file, options.encoding));
  await using source = await sourceOf(options);
  const { columns = [] } = await postRows(source, name, [], { isDryRun: true });
  const app = options.schema === undefined ? undefined : await appSchemaOf(options.schema, name, options.space);
  const lookups = await readLookups(source, columns, options);
  const whole = readRows(file, bytes, name, columns, options);
  // Known rows go first: the parent that one of them names may have been renamed since.
  const newRows = await newRowsOf(source, whole, `${name}/`, options);
  const named = withIds({ ...whole, rows: newRows.rows }, lookups, options);
  const rows: Table['rows'] = function* () {
    for (const row of named()) yield app?.withStoredForms(row) ?? row;
  };
  const table = { ...whole, rows };
  const { detected, encoding, rowCount } = table;
  const given = new Set(detected.columns?.map((column) => column.name));
  const warnings = [
    ...table.warnings,
    ...codeWarnings(
      columns.filter((column) => !app?.converts(column)),
      given,
    ),
  ];
  if (!json) for (const warning of warnings) note(warning);
  const stocks = new StockImport(options);
  const upload = new RowUpload(source, name, table, new Parents(table, columns), { empty: options.empty, stocks });
  const expected = await upload.check(options.lookup === undefined ? columns : []);
  const sent = options.dryRun ? expected : await upload.write();
  if (!options.dryRun) await newRows.record();
  const counts = { ...sent, unchanged: sent.unchanged + newRows.leftOutCount, ...newRows.counts };
  const summary = {
    file,
    collection: name,
    ...detected,
    encoding,
    rows: rowCount,
    warnings,
    ...counts,
    ...stocks.json(),
  };
  if (!json && !options.dryRun) stocks.report();
  else if (!json && !options.stocktake) noteKeptStocks(counts.keptStocks);
  if (!json) noteKnownRows(newRows);
  if (!json) noteCounts(rowCount, counts);
  const clearedIn = (row: Row): string[] => (options.empty === 'clear' ? clearedFields(row, columns) : []);
  if (options.dryRun) await preview(table, summary, { ...options, prefix: `${name}/` }, clearedIn);
  else if (json) await printJson(summary);
}

/** A field with two columns is cleared only if neither has a value. A stock is never cleared. */
function clearedFields({ cells }: Row, columns: readonly FileColumn[]): string[] {
  const fieldOf = ({ fields: [name = ''] = [] }: Cell): string =>
    name.endsWith(STORED_SUFFIX) ? name.slice(0, -STORED_SUFFIX.length) : name;
  const fields = new Set(cells.map(fieldOf));
  for (const cell of cells) if (cell.value !== undefined) fields.delete(fieldOf(cell));
  for (const { name, type } of columns) if (type === 'stock') fields.delete(name);
  return [...fields];
}

/** Decodes, parses and converts a whole file. Throws `InvalidText` or `InvalidItem`. */
function readRows(
  file: string,
  bytes: Buffer,
  name: string,
  columns: readonly FileColumn[],
  options: ValueOptions,
): CheckedTable {
  const { text, encoding } = decodeFile(bytes, options.encoding);
  if (/^\{"export":\d+,"createdMs"/.test(text)) throw rawExport();
  const table = collectionTable(
    text,
    options.format ?? (text === '' ? 'jsonl' : formatOf(file, text)),
    columns,
    hasExportHeader(bytes, columns) ? { ...options, isExport: true } : options,
  );
  const checked = checkRows(table, `${name}/`);
  return { ...table, ...checked, encoding, warnings: table.warnings ?? [] };
}

/** Whether a file starts exactly as a CSV export does, with one or both columns of each field. */
function hasExportHeader(bytes: Buffer, columns: readonly FileColumn[]): boolean {
  const header = bytes.toString('utf8', 0, bytes.indexOf('\n') + 1);
  const names = new Set(header.trim().split(','));
  const present = columns.filter(({ name }) => names.has(name));
  const fieldCount = (some: readonly FileColumn[]): number =>
    new Set(some.map(({ name }) => name.replace(STORED_SUFFIX, ''))).size;
  return fieldCount(present) === fieldCount(columns) && header === fileWriter('csv', present).start;
}

const WITHOUT_CODE = {
  transform: 'The app may transform the values of',
  check: 'The app may refuse some values of',
  default: 'New rows store no default for',
} as const;

const codeWarnings = (columns: readonly FileColumn[], given: ReadonlySet<string>): string[] =>
  (['transform', 'check', 'default'] as const).flatMap((lack) => {
    const affected = columns.filter(
      ({ name, lacks }) => lacks?.includes(lack) && given.has(name) === (lack !== 'default'),
    );
    const names = listOf(affected.map(({ name }) => name));
    return affected.length === 0
      ? []
      : [`This member does not run the app's validators. ${WITHOUT_CODE[lack]} ${names}.`];
  });

function noteCounts(rowCount: number, { created, updated, unchanged, keptValues }: ImportCounts): void {
  if (keptValues > 0)
    note(
      `Left alone: ${counted(keptValues, 'stored value')} with an empty cell in the file. --empty clear removes such values.`,
    );
  note(`${counted(rowCount, 'row')}: ${count(created)} new, ${count(updated)} changed, ${count(unchanged)} unchanged`);
}
