/**
 * The two jobs that read every row under a prefix: the search for a filter's matches or an order, and the CSV download. They run in
 * the page, one request at a time, so the node does no more for them than for any listing. A scan is not a snapshot.
 */
import type { Json, RemoteSpace } from '../../../api/client/index.ts';
import { ROWS_MAX, Sheet } from '../../../api/text/sheet.ts';
import { formatCount, plural } from '../../format.ts';
import { isReserved } from '../place.ts';
import { type Filter, matcherOf } from './filter.ts';
import { EDITED, isSame, isSet, isWhole, type Row, scan } from './rows.ts';
import { compareSortKeys, type Sort, type SortKey, sortKeyOf } from './sort.ts';

export interface Selection {
  readonly space: RemoteSpace;
  readonly prefix: string;
  readonly filter: Filter | undefined;
}

export interface Progress {
  readonly readCount: number;
  /** What the job could not cover so far, as sentences. */
  readonly warnings: readonly string[];
}

/** Yields the matching rows of each page. */
async function* matching({ space, prefix, filter }: Selection, signal: AbortSignal) {
  const isMatch = filter === undefined ? () => true : matcherOf(filter, prefix);
  let [readCount, skippedCount] = [0, 0];
  for await (const page of scan(space, prefix, signal)) {
    const whole = page.filter(isWhole);
    readCount += page.length;
    skippedCount += page.length - whole.length;
    const warnings = skippedCount > 0 ? [`Rows left out as corrupt or too wide: ${formatCount(skippedCount)}.`] : [];
    yield { whole, rows: whole.filter(isMatch), readCount, warnings };
  }
}

export interface Matches extends Progress {
  /** Only keys are kept, so that a filter that matches everything does not load all values into memory. */
  readonly keys: readonly string[];
  readonly matchCount: number;
}

/** With `sort`, only the last result has keys. */
export async function* search(selection: Selection, signal: AbortSignal, sort?: Sort): AsyncGenerator<Matches, void> {
  const keys: string[] = [];
  const sortKeys: SortKey[] = [];
  let last: Matches = { keys, matchCount: 0, readCount: 0, warnings: [] };
  const searched = selection.filter?.column;
  let largeCount = 0;
  for await (const { whole, rows, readCount, warnings } of matching(selection, signal)) {
    keys.push(...rows.map(({ key }) => key));
    if (sort) sortKeys.push(...rows.map((row) => sortKeyOf(row, sort.column)));
    for (const { fields } of whole)
      largeCount += fields.filter((cell) => cell.value === undefined && isSame(cell, searched ?? cell)).length;
    if (largeCount > 0) warnings.push(`Nested maps too large to search: ${formatCount(largeCount)}.`);
    yield (last = { keys: sort ? [] : keys, matchCount: keys.length, readCount, warnings });
    if (keys.length > ROWS_MAX)
      throw new Error(`More than ${plural(ROWS_MAX, 'row')} match. Use a longer prefix or a narrower filter.`);
  }
  if (sort === undefined) return;
  const order = [...keys.keys()].sort((a, b) => compareSortKeys(sortKeys[a], sortKeys[b], sort.isDescending));
  yield { ...last, keys: order.map((at) => keys[at] as string) };
}

export interface Csv extends Progress {
  /** Present in the last result. */
  readonly file?: { readonly text: string; readonly rowCount: number };
}

/** Builds the file that `hearsay export --format csv` writes. Throws past the limits of `hearsay import`. */
export async function* csvOf(selection: Selection, signal: AbortSignal): AsyncGenerator<Csv, void> {
  const sheet = new Sheet((message) => new Error(`${message} Use a longer prefix or a filter.`));
  let last: Progress = { readCount: 0, warnings: [] };
  let [nestedCount, conflictCount] = [0, 0];
  for await (const { rows, readCount, warnings } of matching(selection, signal)) {
    for (const row of rows) {
      addRow(sheet, row);
      if (row.fields.some(({ field, type }) => type === 'map' || isReserved(field))) nestedCount++;
      conflictCount += row.fields.filter(({ hasConflict }) => hasConflict).length;
    }
    yield (last = { readCount, warnings });
  }
  const warnings = [...last.warnings];
  if (nestedCount > 0)
    warnings.push(
      `CSV cannot hold nested maps, lists or documents. They are missing in ${plural(nestedCount, 'row')}.`,
    );
  if (conflictCount > 0)
    warnings.push(`Only the winning version is included for ${plural(conflictCount, 'conflict')}.`);
  yield { ...last, warnings, file: sheet.finish() };
}

function addRow(sheet: Sheet, { key, fields }: Row): void {
  for (const cell of fields) {
    const { field, type, value } = cell;
    if (type === 'map' || value === undefined || isSame(cell, EDITED)) continue;
    const place = { key, fields: [field], type };
    if (isSet(cell)) for (const element of value as readonly Json[]) sheet.add({ ...place, element });
    else sheet.add({ ...place, value });
  }
}
