/**
 * The metrics of change feeds. Every member reports every feed. The limit on feeds bounds the label.
 *
 * Their names, labels and label values are public (src/platform/telemetry/metrics.ts).
 */
import { gauge, type Metric, type Read } from './metric.ts';
import type { ObservedFeed } from './observed.ts';

const perFeed =
  (read: (feed: ObservedFeed) => number | boolean): Read =>
  ({ feeds = [] }) =>
    feeds.map((feed) => ({ labels: { feed: feed.name }, value: Number(read(feed)) }));

const labels = ['feed'];

export const FEEDS: readonly Metric[] = [
  gauge(
    'feed_lag_seconds',
    'The age of the oldest unacknowledged change. Without a consumer, the time since the feed was last caught up.',
    perFeed(({ lagMs }) => lagMs / 1_000),
    { unit: 'seconds', labels },
  ),
  gauge(
    'feed_pending_spaces',
    'Spaces that are known to have unacknowledged changes.',
    perFeed(({ pendingSpaces }) => pendingSpaces),
    { labels },
  ),
  gauge(
    'feed_connected',
    '1 if a consumer has the feed.',
    perFeed(({ node }) => node !== null),
    { labels },
  ),
  gauge(
    'feed_blocked',
    '1 if some changes cannot be read now. `hearsay feed list` says why.',
    perFeed(({ error }) => error !== null),
    { labels },
  ),
].map((each) => ({ ...each, isPresent: ({ feeds = [] }) => feeds.length > 0 }));
