/**
 * `hearsay find`: lists records that have conflicts, are large, or expire soon. bin/definitions/inspect.ts defines its
 * options. `GET /v1/find` does the search, and has the defaults of `--bytes` and `--within`.
 *
 * With `--json`, it prints each item as the route returns it. Scripts rely on that output (docs/reference/CLI.md).
 */
import type { Found } from '../../src/api/client/index.ts';
import { bytesText } from '../formats/format.ts';
import { note, print, printJson } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import { itemsOf, jsonCell, type PageOptions, placeText, rowsText, timeText } from '../formats/records.ts';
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
    else rows.push([placeText(item), item.type, bytesText(item.bytes), detailOf(item)]);
  }
  progress.end();
  if (json) return;
  for (const line of rowsText(['WHERE', 'TYPE', 'SIZE', HEADS[what] ?? ''], rows)) await print(line);
  if (rows.length > 0) return;
  note(`No matches in ${scanned.toLocaleString('en-US')} records.`);
  warnOfWildcards(prefix ?? '', 'hearsay find --prefix');
}

/** The heading of the last column, by `what`. `find large` has none. */
const HEADS: Readonly<Record<string, string>> = { conflicts: 'VALUES', expiring: 'EXPIRES' };

/** Returns the last column. `versions` counts all concurrent values, and `values` has those that fit the response. */
function detailOf({ values, versions = 0, expiresMs, isDamaged }: Found['items'][number]): string {
  if (isDamaged === true) return '(damaged)';
  if (expiresMs !== undefined) return timeText(expiresMs);
  if (values === undefined) return '';
  const left = versions - values.length;
  return `${values.map((value) => jsonCell(value)).join(' | ')}${left === 0 ? '' : ` and ${left} more`}`;
}
