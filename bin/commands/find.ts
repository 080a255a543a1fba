/**
 * `hearsay find`: lists records that have conflicts, are large, or expire soon. bin/definitions/inspect.ts defines its
 * options. `GET /v1/find` does the search, and has the defaults of `--bytes` and `--within`.
 *
 * With `--json`, it prints each item as the route returns it. Scripts rely on that output (docs/reference/CLI.md).
 */
import type { Found } from '../../src/api/client/index.ts';
import { counted } from '../../src/api/diagnosis/text.ts';
import { bytesText } from '../formats/format.ts';
import { isTerminal, note, paint, print, printJson } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import { itemsOf, type PageOptions, placeText, rowsText, timeText, valueText, writerText } from '../formats/records.ts';
import { sourceOf, type NodeOptions } from '../access/source.ts';
import { warnOfWildcards } from '../input/wildcards.ts';
import { checkFreshness } from '../access/freshness.ts';

export interface FindOptions extends NodeOptions, PageOptions {
  readonly prefix?: string;
  /** For `find large`: the minimum size of a record. */
  readonly bytes?: number;
  /** For `find expiring`: how far to look ahead, in ms. */
  readonly within?: number;
}

/** `what` is `conflicts`, `large` or `expiring`. */
export async function find(what: string, { json, prefix, bytes, within, ...options }: FindOptions): Promise<void> {
  await using source = await sourceOf(options);
  await checkFreshness(source, options);
  using progress = new Progress('find', 'records read');
  let scanned = 0;
  const items = itemsOf(async (page) => {
    const query = { what, prefix, bytes, withinMs: within, ...page };
    const answer = await source.ask<Found>('GET', '/v1/find', query);
    progress.show((scanned += answer.scanned));
    return answer;
  }, options);
  const rows: string[][] = [];
  for await (const item of items) {
    if (json) await printJson(item);
    else if (what === 'conflicts') rows.push(conflictRow(item));
    else rows.push([placeText(item), item.type, bytesText(item.bytes), detailOf(item)]);
  }
  progress.end();
  if (json) return;
  if (what === 'conflicts') await printConflicts(rows);
  else
    for (const line of rowsText(['WHERE', 'TYPE', 'SIZE', what === 'large' ? '' : 'EXPIRES'], rows)) await print(line);
  if (rows.length > 0) return;
  note(`No matches in ${scanned.toLocaleString('en-US')} records.`);
  warnOfWildcards(prefix ?? '', 'hearsay find --prefix');
}

type Item = Found['items'][number];

const conflictRow = (item: Item): string[] => {
  const [key, whole] = [placeText({ key: item.key, type: item.type }), placeText(item)];
  return [key, whole.slice(key.length).replace(/^ (→ )?/, ''), detailOf(item)];
};

/** A terminal gets a paragraph for each key, because a table would cut off the values to choose from. */
async function printConflicts(rows: readonly string[][]): Promise<void> {
  for (const [at, [key = '', field, values]] of rows.entries()) {
    if (isTerminal && key !== rows[at - 1]?.[0]) await print(paint(key, 'bold'));
    await print(isTerminal ? `  ${field ? `${field}: ` : ''}${values}` : `${key}\t${field}\t${values}`);
  }
  if (rows.length === 0) return;
  const keys = counted(new Set(rows.map(([key]) => key)).size, 'row or key', 'rows or keys');
  note(
    `${counted(rows.length, 'conflict')} in ${keys}. Reads return the first value. Write the right one to settle it.`,
  );
}

/** Returns the last column. `versions` counts all concurrent values, and `values` has those that fit the response. */
function detailOf({ values, dots = [], versions = 0, expiresMs, isDamaged }: Item): string {
  if (isDamaged === true) return '(damaged)';
  if (expiresMs !== undefined) return timeText(expiresMs);
  if (values === undefined) return '';
  const shown = values.map((value, at) => `${valueText({ value })}${dots[at] ? ` by ${writerText(dots[at])}` : ''}`);
  const left = versions - values.length;
  return `${shown.join(' | ')}${left === 0 ? '' : ` and ${left} more`}`;
}
