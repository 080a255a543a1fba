/** Imports a CSV or JSON file: checks all of it, then writes its rows or, with `--dry-run`, shows them. */
import { type Json, toJson } from '../../src/api/client/index.ts';
import type { ImportResult, Value } from '../../src/index.ts';
import { harmless, jsonText } from '../controls.ts';
import { failureOf, usageFailure } from '../failure.ts';
import { cutLine, note, oneLine, print, printJson } from '../output.ts';
import { Progress } from '../progress.ts';
import { type NodeOptions, type Source, sourceOf } from '../source.ts';
import { withAmounts } from './amounts.ts';
import { csvTable } from './csv.ts';
import { decodeFile } from './decode.ts';
import { jsonTable } from './json.ts';
import { Skipped } from './skipped.ts';
import { checkRows, count, type Row, type Table, type TableOptions } from './table.ts';

export interface LoadOptions extends NodeOptions, TableOptions {
  readonly dryRun?: boolean;
}

/** Limits for one request, which the node writes as one batch. */
export const ITEMS_A_REQUEST = 500;
export const CHARS_A_REQUEST = 512 * 1024;

export const ROWS_SHOWN = 5;
export const SHOWN_COLUMNS = 200;

export interface CheckedTable extends Table {
  readonly encoding: string;
  readonly warnings: readonly string[];
  readonly rowCount: number;
}

/** Decodes, parses and checks a whole file. Throws `InvalidText` or `InvalidItem`. */
export function readTable(file: string, bytes: Buffer, options: TableOptions): CheckedTable {
  const { text, encoding, warning } = decodeFile(bytes, options.encoding);
  const { delimiter, headerLine, lastLine, allowShortRows, lastRow, totals, decimal, text: texts, number } = options;
  const hasCsvOption =
    (delimiter ?? headerLine ?? lastLine ?? allowShortRows ?? lastRow ?? totals ?? decimal ?? texts ?? number) !==
    undefined;
  const format = options.format ?? formatOf(file, text);
  if (format !== 'csv' && hasCsvOption)
    throw usageFailure(
      '--delimiter, --header-line, --last-line, --allow-short-rows, --last-row, --totals, --decimal, --text and --number apply only to CSV.',
      'If the file is CSV, add --format csv.',
    );
  const read = format === 'csv' ? csvTable(text, options) : jsonTable(text, options, format === 'jsonl');
  const table = withAmounts(read, options);
  const warnings = [...(warning === undefined ? [] : [warning]), ...(table.warnings ?? [])];
  return { ...table, encoding, warnings, rowCount: checkRows(table, options.prefix ?? '') };
}

function formatOf(file: string, text: string): 'csv' | 'json' | 'jsonl' {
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
  if (options.dryRun) {
    const first: { key: string; value: Json }[] = [];
    for (const row of table.rows()) if (first.push({ key: prefix + row.key, value: shown(row) }) === ROWS_SHOWN) break;
    return json ? await printJson({ ...summary, first }) : await printPreview(table, first);
  }
  await using source = await sourceOf(options);
  const skipped = new Skipped();
  const { written, unchanged } = await write(source, table, prefix, skipped);
  skipped.report();
  if (json) return await printJson({ ...summary, written, unchanged, ...skipped.json() });
  const rows = `${count(rowCount)} ${rowCount === 1 ? 'row' : 'rows'}`;
  note(`${rows}: ${count(written)} values written, ${count(unchanged)} unchanged`);
}

/** Returns the items that `POST /v1/import` takes. */
export const itemsOf = ({ key, cells }: Row, prefix: string): Json[] =>
  cells.map((cell) => toJson({ key: prefix + key, ...cell } as unknown as Value));

async function write(
  source: Source,
  table: CheckedTable,
  prefix: string,
  skipped: Skipped,
): Promise<Omit<ImportResult, 'expired'>> {
  const all = { written: 0, unchanged: 0 };
  let items: Json[] = [];
  let chars = 0;
  let rowCount = 0;
  let doneCount = 0;
  using progress = new Progress('import', 'rows');
  let keep: string | undefined = table.detected.format === 'csv export' ? 'expiry' : 'types';
  const post = (): Promise<ImportResult> =>
    source.ask<ImportResult>('POST', '/v1/import', {}, { items, keep }).catch((error: unknown) => {
      const { code, message } = failureOf(error);
      if (keep === undefined || code !== 'InvalidRequest' || !/\bkeep\b/.test(message)) throw error;
      note(`The node is of an earlier release, so existing fields do not keep their ${keep}.`);
      keep = undefined;
      return post();
    });
  const send = async (): Promise<void> => {
    const result = await post();
    skipped.add(result);
    all.written += result.written;
    all.unchanged += result.unchanged;
    [items, chars, doneCount] = [[], 0, rowCount];
    progress.show(doneCount, table.rowCount);
  };
  try {
    for (const row of table.rows()) {
      const sized = itemsOf(row, prefix).map((item) => ({ item, length: JSON.stringify(item).length }));
      const rowChars = sized.reduce((sum, { length }) => sum + length, 0);
      // A row is split only if it is larger than a request, so apps see whole rows.
      if (items.length > 0 && (items.length + sized.length > ITEMS_A_REQUEST || chars + rowChars > CHARS_A_REQUEST))
        await send();
      for (const { item, length } of sized) {
        if (items.length >= ITEMS_A_REQUEST || chars >= CHARS_A_REQUEST) await send();
        items.push(item);
        chars += length;
      }
      rowCount++;
    }
    if (items.length > 0) await send();
  } catch (error) {
    progress.end();
    if (doneCount > 0) note(`The first ${count(doneCount)} rows were imported. It is safe to repeat the import.`);
    throw error;
  }
  return all;
}

/** Returns a row as one value. */
function shown({ cells }: Row): Json {
  const values = new Map<string | undefined, Value>();
  for (const { fields: [name] = [], element, value = true } of cells) {
    const elements = values.get(name);
    if (element === undefined) values.set(name, value);
    else if (Array.isArray(elements)) elements.push(element);
    else values.set(name, [element]);
  }
  return toJson(values.has(undefined) ? (values.get(undefined) as Value) : (Object.fromEntries(values) as Value));
}

async function printPreview(table: CheckedTable, first: readonly { key: string; value: Json }[]): Promise<void> {
  const { format, delimiter, headerLine, keyColumn, columns } = table.detected;
  const facts = {
    format,
    encoding: table.encoding,
    delimiter: delimiter && jsonText(delimiter),
    header: headerLine && `line ${headerLine}`,
    key: keyColumn && oneLine(keyColumn),
    columns: columns?.map(({ name, type }) => `${oneLine(name)} (${type})`).join(', '),
    rows: count(table.rowCount),
  };
  for (const [name, fact] of Object.entries(facts))
    if (fact !== undefined) await print(harmless(`${name.padEnd(10)} ${fact}`));
  await print('');
  for (const { key, value } of first)
    await print(`${oneLine(key)}  ${cutLine(jsonText(value).slice(0, 4 * SHOWN_COLUMNS), SHOWN_COLUMNS)}`);
  note('Dry run: nothing was written.');
}
