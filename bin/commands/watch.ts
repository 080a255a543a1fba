/** `hearsay watch`: prints changes under a prefix as they happen, and resumes after a broken connection. */
import { ORDER } from '../../src/api/text/internal-fields.ts';
import { dataOf, type NodeOptions } from '../access/source.ts';
import { toJson, type WatchItem } from '../../src/api/client/index.ts';
import { connect } from '../access/client.ts';
import { jsonText } from '../output/controls.ts';
import { kindOf } from '../formats/documents.ts';
import { isOmitted } from '../formats/internal-fields.ts';
import { note, oneLine, paint, print, valueCell } from '../output/output.ts';
import { warnOfWildcards } from '../input/wildcards.ts';
import { onStopSignal } from '../system/stop-signal.ts';

export interface WatchOptions extends NodeOptions {
  readonly since?: string;
  /** Exit after this many changes. Default: no limit. */
  readonly count?: number;
}

export async function watch(
  prefix: string,
  { json, since, count = Number.POSITIVE_INFINITY, ...options }: WatchOptions,
): Promise<void> {
  const stopping = new AbortController();
  using _ = onStopSignal(() => stopping.abort());
  let left = count;
  if (!json) warnOfWildcards(prefix, 'hearsay watch');
  const items = dataOf(connect(options), options.space).watch(prefix, {
    since,
    signal: stopping.signal,
    interrupted: (interruption) => {
      const how =
        interruption.since === undefined
          ? 'Watching again from now; changes in between may be missed.'
          : 'Resuming from the last change.';
      note(`The connection was lost. ${how}`);
    },
  });
  for await (const item of items) {
    const line = json ? jsonOf(item) : lineOf(item);
    if (line !== undefined) await print(line);
    if (item.event === 'change' && line !== undefined && --left === 0) return;
  }
}

/** Formats an item as in the event stream (docs/backend/HTTP-API.md). */
function jsonOf(item: WatchItem): string {
  if (item.event !== 'change') return jsonText(item);
  const { event, key, fields, type, element, isPresent, value, isDamaged, clock } = item;
  return jsonText({
    event,
    key,
    ...(fields.length > 0 && { fields }),
    type,
    ...(element !== undefined && { element: toJson(element) }),
    isPresent,
    ...(value !== undefined && { value: toJson(value) }),
    ...(isDamaged === true && { isDamaged }),
    ...(clock !== undefined && { clock }),
  });
}

/** Returns undefined if there is nothing to print. */
function lineOf(item: WatchItem): string | undefined {
  if (item.event === 'listing-begins') note('Current values (anything not listed no longer exists):');
  if (item.event === 'listing-ends') note('Changes from now on:');
  if (item.event !== 'change') return undefined;
  // A move changes only internal fields, and would otherwise go unreported.
  if (isOmitted(item.key, item.fields) && item.isDamaged !== true)
    return item.fields[0] === ORDER && item.isPresent
      ? [oneLine(item.key), 'row', paint('(new position)', 'dim')].join('\t')
      : undefined;
  const kind = kindOf(item.fields.at(-1) ?? '');
  // A document's chunks are not readable, so only report that it changed.
  if (kind !== undefined)
    return [
      [item.key, ...item.fields.slice(0, -1)].map(oneLine).join(' → '),
      `${kind} document`,
      paint('(changed)', 'dim'),
    ].join('\t');
  const place = [item.key, ...item.fields].map(oneLine).join(' → ');
  return [place, item.type, stateOf(item)].join('\t');
}

function stateOf({ element, value, isPresent, isDamaged }: WatchItem & { event: 'change' }): string {
  if (isDamaged === true) return paint('(damaged)', 'dim');
  if (element !== undefined) return `${isPresent ? '+' : '-'} ${valueCell(toJson(element))}`;
  if (!isPresent) return paint('(deleted)', 'dim');
  return valueCell(value === undefined ? undefined : toJson(value));
}
