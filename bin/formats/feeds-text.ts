/** The table of change feeds in `hearsay status` and `hearsay feed list`. */
import type { FeedStatus, Member } from '../../src/api/client/index.ts';
import { feedScopeText } from '../../src/api/diagnosis/feeds.ts';
import { namerOf, secondsText } from './format.ts';
import { oneLine } from '../output/output.ts';

export const FEED_HEAD = ['FEED', 'COVERS', 'CONSUMER', 'LAG', 'PENDING SPACES', 'ERROR'];

export function feedRows(feeds: readonly FeedStatus[], members: readonly Member[]): string[][] {
  const nameOf = namerOf(members);
  return feeds.map((feed) => [
    oneLine(feed.name),
    oneLine(feedScopeText(feed)),
    feed.node === null ? 'none' : `at ${nameOf(feed.node)}`,
    secondsText(feed.lagMs / 1_000),
    String(feed.pendingSpaces),
    oneLine(feed.error ?? ''),
  ]);
}
