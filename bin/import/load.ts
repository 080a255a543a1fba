/** Imports a CSV or JSON file: checks all of it, then writes its rows or, with `--dry-run`, shows them. */
import { type Json, toJson } from '../../src/api/client/index.ts';
import type { Value } from '../../src/index.ts';
import { harmless, jsonText } from '../output/controls.ts';
import { usageFailure } from '../output/failure.ts';
import { cutLine, note, oneLine, print, printJson } from '../output/output.ts';
import { type NodeOptions, sourceOf } from '../access/source.ts';
import { withAmounts } from './amounts.ts';
import { checkShown } from './collection/shown.ts';
import { csvTable } from './csv.ts';
import { decodeFile } from './decode.ts';
import { jsonTable } from './json.ts';
import { newRowsOf, noteKnownRows } from './known-rows.ts';
import { type Checked, checkPrefix, checkRows, count, type Row, type Table, type TableOptions } from './table.ts';
import { StockImport, type StockOptions } from './stocks.ts';
import { Upload } from './upload.ts';

export interface LoadOptions extends NodeOptions, TableOptions, StockOptions {
  readonly dryRun?: boolean;
}

export const ROWS_SHOWN = 5;
export const SHOWN_COLUMNS = 200;

export type CheckedTable = Table & Checked & { readonly encoding: string };

export const CSV_OPTIONS = [
  'delimiter',
  'headerLine',
  'lastLine',
  'allowShortRows',
  'lastRow',
  'totals',
  'decimal',
  'missing',
  'text',
  'number',
] as const;

/** Decodes, parses and checks a whole file. Throws `InvalidText` or `InvalidItem`. */
export function readTable(file: string, bytes: Buffer, options: TableOptions): CheckedTable {
  const { text, encoding } = decodeFile(bytes, options.encoding);
  const hasCsvOption = CSV_OPTIONS.some((name) => options[name] !== undefined);
  const format = options.format ?? formatOf(file, text);
  if (format !== 'csv' && hasCsvOption)
    throw usageFailure(
      '--delimiter, --header-line, --last-line, --allow-short-rows, --last-row, --totals, --decimal, --missing, --text and --number apply only to CSV.',
      'If the file is CSV, add --format csv.',
    );
  const read = format === 'csv' ? csvTable(text, options) : jsonTable(text, options, format === 'jsonl');
  const table = withAmounts(read, options);
  const checked = checkRows(table, options.prefix ?? '');
  checkPrefix(table.rows(), options);
  const warnings = [...(table.warnings ?? []), ...checked.warnings];
  return { ...table, ...checked, encoding, warnings };
}

export function formatOf(file: string, text: string): 'csv' | 'json' | 'jsonl' {
  if (/\.(?:jsonl|ndjson)$/i.test(file)) return 'jsonl';
  if (/\.[ct]sv$/i.test(file)) return 'csv';
  return /\.json$/i.test(file) || /^\s*[[{]/.test(text) ? 'json' : 'csv';
}

export async function importTable(file: string, bytes: Buffer, options: LoadOptions): Promise<void> {
  const { json, prefix = '' } = options;
  const table = readTable(file, bytes, options);
  const { detected, encoding, warnings, rowCount } = table;
  if (!json) for (const warning of warnings) note(warning);
  const summary = { file, ...detected, encoding, rows: rowCount, warnings };
  if (options.dryRun) return await preview(table, summary, options);
  await using source = await sourceOf(options);
  const newRows = await newRowsOf(source, table, prefix, options);
  const sent = { ...table, rows: newRows.rows };
  // A CSV export is a copy of stored data, which may have hidden rows.
  const unshown = detected.format === 'csv export' ? [] : await checkShown(source, sent, options);
  if (!json) for (const warning of unshown) note(warning);
  const stocks = new StockImport(options);
  const upload = new Upload(source, sent, prefix, stocks);
  await upload.run(rowCount - newRows.leftOutCount);
  await newRows.record();
  const { written, unchanged, skipped } = upload;
  stocks.report();
  skipped.report();
  if (json)
    return await printJson({
      ...summary,
      warnings: [...warnings, ...unshown],
      written,
      unchanged,
      ...newRows.counts,
      ...skipped.json(),
      ...stocks.json(),
    });
  noteKnownRows(newRows);
  const rows = `${count(rowCount)} ${rowCount === 1 ? 'row' : 'rows'}`;
  note(`${rows}: ${count(written)} values written, ${count(unchanged)} unchanged`);
}

interface PreviewRow {
  readonly key: string;
  readonly value: Json;
  /** The fields that `--empty clear` returns to their defaults. Omitted if there are none. */
  readonly clears?: readonly string[];
}

/** Prints the result of `--dry-run`. */
export async function preview(
  table: CheckedTable,
  summary: object,
  { json, prefix = '' }: LoadOptions,
  clearedIn?: (row: Row) => string[],
): Promise<void> {
  const first: PreviewRow[] = [];
  for (const row of table.rows()) {
    const clears = clearedIn?.(row) ?? [];
    first.push({ key: prefix + row.key, value: shown(row), ...(clears.length > 0 && { clears }) });
    if (first.length === ROWS_SHOWN) break;
  }
  await (json ? printJson({ ...summary, first }) : printPreview(table, first));
}

/** Returns a row as one value. */
function shown({ cells }: Row): Json {
  const values = new Map<string | undefined, Value | undefined>();
  for (const { fields: [name] = [], type, element, value = type === 'register' ? undefined : true } of cells) {
    const elements = values.get(name);
    if (element === undefined) values.set(name, value);
    else if (Array.isArray(elements)) elements.push(element);
    else values.set(name, [element]);
  }
  return toJson(values.has(undefined) ? (values.get(undefined) as Value) : (Object.fromEntries(values) as Value));
}

async function printPreview(table: CheckedTable, first: readonly PreviewRow[]): Promise<void> {
  const { format, delimiter, headerLine, keyColumn, idsMadeFrom, columns } = table.detected;
  const facts = {
    format,
    encoding: table.encoding,
    delimiter: delimiter && jsonText(delimiter),
    header: headerLine && `line ${headerLine}`,
    key: idsMadeFrom === undefined ? keyColumn && oneLine(keyColumn) : `made from ${oneLine(idsMadeFrom.join(', '))}`,
    columns: columns?.map(({ name, type }) => `${oneLine(name)} (${type})`).join(', '),
    rows: count(table.rowCount),
  };
  for (const [name, fact] of Object.entries(facts))
    if (fact !== undefined) await print(harmless(`${name.padEnd(10)} ${fact}`));
  await print('');
  for (const { key, value, clears } of first) {
    const cleared = clears === undefined ? '' : `  clears ${clears.map((name) => oneLine(name)).join(', ')}`;
    await print(`${oneLine(key)}  ${cutLine(jsonText(value).slice(0, 4 * SHOWN_COLUMNS), SHOWN_COLUMNS)}${cleared}`);
  }
  note('Dry run: nothing was written.');
}
