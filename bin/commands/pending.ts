/** `hearsay pending`: lists the tombstones that a node still keeps, and what each one waits for. */
import type { PendingDeletes } from '../../src/api/client/index.ts';
import { isTerminal, note, oneLine, paint, print, printJson } from '../output/output.ts';
import { itemsOf, type PageOptions, placeText, timeText, writerText } from '../formats/records.ts';
import { sourceOf, type NodeOptions } from '../access/source.ts';

export interface PendingOptions extends NodeOptions, PageOptions {}

export async function pending({ json, ...options }: PendingOptions): Promise<void> {
  await using source = await sourceOf(options);
  let last: PendingDeletes | undefined;
  const items = itemsOf(
    async (page) => (last = await source.ask<PendingDeletes>('GET', '/v1/pending', { ...page })),
    options,
  );
  for await (const item of items) {
    if (json) await printJson(item);
    else for (const line of lines(item)) await print(line);
  }
  if (json) return;
  const count = last?.count ?? 0;
  if (count === 0) note('No tombstones are pending: every member has every delete.');
  else
    note(
      `${count}${last?.isMore === true ? ' or more' : ''} ${count === 1 ? 'tombstone is' : 'tombstones are'} pending.`,
    );
}

/** On a terminal, returns a heading with the reasons below it. In a pipe, returns one complete line per reason. */
function lines(item: PendingDeletes['items'][number]): string[] {
  const { type, kind, timeMs, waitsFor } = item;
  const [where, by, when] = [placeText(item), writerText(item), timeText(timeMs)];
  const reasons =
    waitsFor === null ? ['unknown: only a running node can tell'] : waitsFor.map(({ why }) => oneLine(why));
  if (reasons.length === 0) reasons.push('nothing: it will be pruned within a second');
  if (!isTerminal) return reasons.map((why) => [where, type, kind, by, when, why].join('\t'));
  return [`${paint(where, 'bold')}  ${type}  ${kind} by ${by}, ${when}`, ...reasons.map((why) => `    ${why}`)];
}
