/** `hearsay watch`: the changes under a prefix as they come; after a broken connection it goes on where it was. */
import type { NodeOptions } from '../source.ts';
import { toJson, type WatchItem } from '../../src/client/index.ts';
import { connect } from '../client.ts';
import { jsonText } from '../controls.ts';
import { kindOf } from '../documents.ts';
import { note, oneLine, paint, print, valueCell } from '../output.ts';
import { tellOfWildcards } from '../wildcards.ts';

export interface WatchOptions extends NodeOptions {
  readonly since?: string;
  /** Default: no end. */
  readonly count?: number;
}

export async function watch(
  prefix: string,
  { json, since, count = Number.POSITIVE_INFINITY, ...options }: WatchOptions,
): Promise<void> {
  const stopping = new AbortController();
  process.once('SIGINT', () => stopping.abort());
  process.once('SIGTERM', () => stopping.abort());
  let left = count;
  if (!json) tellOfWildcards(prefix, 'hearsay watch');
  const items = connect(options).watch(prefix, {
    since,
    signal: stopping.signal,
    interrupted: (interruption) => {
      const how = interruption.since === undefined ? 'watching again from now on' : 'going on where it was';
      note(`the connection ended; ${how}`);
    },
  });
  for await (const item of items) {
    const line = json ? jsonOf(item) : lineOf(item);
    if (line !== undefined) await print(line);
    if (item.event === 'change' && --left === 0) return;
  }
}

/** As the event stream has it (docs/reference/HTTP.md). */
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

/** Undefined where there is nothing to print. */
function lineOf(item: WatchItem): string | undefined {
  if (item.event === 'listing-begins') note('everything there is; what is not listed is not there any more:');
  if (item.event === 'listing-ends') note('and from here on, changes:');
  if (item.event !== 'change') return undefined;
  const kind = kindOf(item.fields.at(-1) ?? '');
  // Its pieces come and go, and say nothing to people.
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
