/**
 * `hearsay feed`: reads, lists and deletes change feeds.
 *
 * Invariant: a batch is acknowledged only after the operating system has taken all of its lines.
 */
import { type FeedBatch, type FeedChange, type FeedStatus, toJson } from '../../src/api/client/index.ts';
import { connect } from '../access/client.ts';
import { confirm } from '../input/confirm.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { FEED_HEAD, feedRows } from '../formats/feeds-text.ts';
import { withoutOmitted } from '../formats/internal-fields.ts';
import { isTerminal, note, oneLine, print, printJson, table, valueCell } from '../output/output.ts';
import { onStopSignal } from '../system/stop-signal.ts';
import type { NodeOptions } from '../access/source.ts';

export interface ReadFeedOptions extends NodeOptions {
  readonly spaces?: string;
  readonly defaultSpace?: boolean;
  readonly prefix?: string;
  readonly untilCaughtUp?: boolean;
  readonly ifAvailable?: boolean;
}

export interface DeleteFeedOptions extends NodeOptions {
  readonly yes?: boolean;
}

/** The output is written in parts of about this size, so that it stops soon after the feed is lost. */
const PART_CHARACTERS = 16_384;

export async function read(name: string, options: ReadFeedOptions): Promise<void> {
  const { json, spaces, defaultSpace, prefix, untilCaughtUp, ifAvailable } = options;
  const client = connect(options);
  // A feed waits through outages. This request fails at once if the URL is wrong.
  const known = (await client.feeds.list()).find((feed) => feed.name === name);
  const isScopeOmitted = [spaces, defaultSpace, prefix].every((each) => each === undefined);
  const scope = isScopeOmitted && known !== undefined ? scopeOf(known) : { spaces, defaultSpace, prefix };
  if (typeof known?.node === 'string' && !ifAvailable && !json) note('Another process has the feed. Waiting for it.');
  const stopping = new AbortController();
  using _ = onStopSignal(() => stopping.abort());
  const onError = (error: Error): void => note(`${error.message} Reconnecting; changes may be printed again.`);
  let wasCaughtUp = false;
  try {
    for await (const batch of client.feed(name, { ...scope, ifAvailable, signal: stopping.signal, onError })) {
      const lines = batch.changes.map(json ? jsonOf : lineOf);
      const hasCaughtUp = batch.isCaughtUp && !wasCaughtUp;
      if (hasCaughtUp && json) lines.push(jsonText({ type: 'caught-up' }));
      if (!(await writeLines(lines, batch))) continue;
      if (hasCaughtUp && !json) note('Caught up.');
      wasCaughtUp = batch.isCaughtUp;
      if ((await batch.ack()) && batch.isCaughtUp && untilCaughtUp) return;
    }
  } catch (error) {
    if (!stopping.signal.aborted) throw error;
  }
  if (untilCaughtUp) throw new Failure(EXIT.failed, 'Cancelled', 'Stopped before the feed had caught up.');
}

const scopeOf = ({ spaces, defaultSpace, prefix }: FeedStatus) => ({
  spaces: spaces ?? undefined,
  defaultSpace,
  prefix,
});

/** Resolves with false if the batch's session ended or the output failed before all lines were written. */
async function writeLines(lines: readonly string[], { signal }: FeedBatch): Promise<boolean> {
  for (let next = 0; next < lines.length; ) {
    let part = '';
    while (next < lines.length && part.length < PART_CHARACTERS) part += `${lines[next++]}\n`;
    if (signal.aborted || (await new Promise<unknown>((resolve) => void process.stdout.write(part, resolve))))
      return false;
  }
  return true;
}

/** Formats a change as the HTTP API does. */
function jsonOf(change: FeedChange): string {
  if (change.type !== 'set') return jsonText(change);
  const { value, otherValues } = change;
  return jsonText({ ...change, value: toJson(value), ...(otherValues && { otherValues: toJson(otherValues) }) });
}

/** The fields are the type, the space, the key, the user and the value. The default space has no name. */
function lineOf(change: FeedChange): string {
  if (change.type === 'reset') return change.type;
  const fields = [change.type, oneLine(change.space ?? '')];
  if ('key' in change) fields.push(oneLine(change.key), oneLine(change.writer.user ?? ''));
  if (change.type === 'set') fields.push(valueCell(withoutOmitted(change.key, change.valueType, toJson(change.value))));
  if (change.type === 'unreadable') fields.push(oneLine(change.reason));
  return fields.join('\t');
}

export async function list({ json, ...options }: NodeOptions): Promise<void> {
  const client = connect(options);
  const feeds = await client.feeds.list();
  if (json) {
    for (const feed of feeds) await printJson(feed);
    return;
  }
  if (feeds.length === 0) return note('No feeds.');
  const rows = feedRows(feeds, await client.members());
  for (const line of isTerminal ? table(FEED_HEAD, rows) : rows.map((row) => row.join('\t'))) await print(line);
}

export async function remove(name: string, { json, yes, ...options }: DeleteFeedOptions): Promise<void> {
  const client = connect(options);
  if (!yes) {
    if (!json) note(`This forgets the position of the feed ${jsonText(name)}. Its next consumer gets all data again.`);
    await confirm('Deleting a feed', 'delete');
  }
  if (!(await client.feeds.delete(name)))
    throw new Failure(EXIT.failed, 'NotFound', `There is no feed ${jsonText(name)}.`, {
      hint: 'See: hearsay feed list',
    });
  if (json) return printJson({ name, isDeleted: true });
  note(`Deleted the feed ${jsonText(name)}.`);
}
