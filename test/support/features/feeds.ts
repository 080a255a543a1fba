/** A consumer of a change feed that keeps what it is told, as an app would. */
import type { Feed, FeedBatch, FeedChange } from '../../../src/index.ts';
import { FEED_LIMITS, type FeedLimits } from '../../../src/runtime/feed/member.ts';

/** For the option `limits` of `openMember`. */
export const quickFeeds = (limits: Partial<FeedLimits> = {}): object => ({
  feed: { ...FEED_LIMITS, tickMs: 50, ...limits },
});

export class Applied {
  /** By space ('' for the default one) and key. */
  readonly data: Record<string, Record<string, unknown>> = {};
  readonly #unlisted = new Map<string, Set<string>>();

  apply(changes: readonly FeedChange[]): void {
    for (const change of changes) {
      if (change.type === 'reset') {
        for (const space of Object.keys(this.data)) delete this.data[space];
        continue;
      }
      const space = change.space ?? '';
      const keys = (this.data[space] ??= {});
      if ('key' in change) this.#unlisted.get(space)?.delete(change.key);
      if (change.type === 'set') keys[change.key] = change.value;
      else if (change.type === 'delete') delete keys[change.key];
      else if (change.type === 'listing-begins') this.#unlisted.set(space, new Set(Object.keys(keys)));
      else if (change.type === 'listing-ends') for (const key of this.#unlisted.get(space) ?? []) delete keys[key];
      if (change.type === 'space-deleted' || Object.keys(keys).length === 0) delete this.data[space];
    }
  }
}

export async function nextBatch<Change>(feed: Feed<Change>): Promise<FeedBatch<Change>> {
  const { value } = await feed.next();
  if (value === undefined) throw new Error('The feed has ended.');
  return value;
}

/** Reads and acknowledges batches until the feed has caught up and `isEnough` holds. Returns their changes. */
export async function drain<Change>(
  feed: Feed<Change>,
  isEnough: (changes: readonly Change[]) => boolean = () => true,
): Promise<Change[]> {
  const changes: Change[] = [];
  for (;;) {
    const batch = await nextBatch(feed);
    for (const change of batch.changes) changes.push(change);
    await batch.ack();
    if (batch.isCaughtUp && isEnough(changes)) return changes;
  }
}

/** One short line for each change. */
export const linesOf = (changes: readonly FeedChange[]): string[] =>
  changes.map((change) =>
    [change.type, 'space' in change && change.space, 'key' in change && change.key].filter(Boolean).join(' '),
  );
