import { expect, test } from 'vitest';
import { History, sampleOf } from '../../../src/console/health/samples.ts';

/** `buckets` are the cumulative counts up to 1 ms, up to 10 ms, and in all. */
const scrape = (writes: number, buckets = [0, 0, 0], started = 1): string =>
  [
    '# HELP hearsay_writes_total 7',
    `process_start_time_seconds ${started}`,
    `hearsay_writes_total ${writes}`,
    'hearsay_events_received_total 0',
    'hearsay_storage_bytes 4096',
    ...['0.001', '0.01', '+Inf'].map((le, i) => `hearsay_write_durable_seconds_bucket{le="${le}"} ${buckets[i]}`),
  ].join('\n');

function pointsOf(...texts: string[]): History['points'] {
  const history = new History();
  for (const [i, text] of texts.entries()) history.add(sampleOf(text, i * 2_000));
  return history.points;
}

test('rates and percentiles come from the difference of scrapes', () => {
  const [first, second] = pointsOf(scrape(1_000, [1_000, 1_000, 1_000]), scrape(1_100, [1_000, 1_090, 1_100]));
  expect(first).toMatchObject({ writesPerS: null, medianMs: null, storedBytes: 4_096, freeBytes: null });
  expect(second).toMatchObject({ writesPerS: 50, receivedPerS: 0, medianMs: 6, p99Ms: 10 });
});

test('a latency stays for 30 s after the last write', () => {
  const points = pointsOf(scrape(0), ...Array.from({ length: 16 }, () => scrape(2, [2, 2, 2])));
  expect(points.slice(-2).map(({ medianMs }) => medianMs)).toEqual([0.5, null]);
});

test.each([
  ['a restart that lowers a counter', scrape(4), scrape(8), 2],
  ['a restart after which the counter is higher', scrape(50, [0, 0, 0], 2), scrape(54, [0, 0, 0], 2), 2],
  ['a failed scrape', '', scrape(20), null],
])('%s leaves a gap and keeps the earlier points', (_, during, after, rate) => {
  expect(pointsOf(scrape(0), scrape(10), during, after).map(({ writesPerS }) => writesPerS)).toEqual([
    null,
    5,
    null,
    rate,
  ]);
});

test('the history covers 15 minutes', () => {
  expect(pointsOf(...Array.from({ length: 600 }, (_, i) => scrape(i)))).toHaveLength(451);
});
