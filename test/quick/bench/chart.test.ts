/** The chart of `npm run bench -- --chart` shows the measured figures, and reports those that are missing. */
import { expect, test } from 'vitest';
import { chartOf, HEADLINES } from '../../../bench/harness/chart.ts';
import type { Row } from '../../../bench/harness/harness.ts';

const INSERTING = 'inserting 100000 rows';

const rowOf = (name: string, unit: string, ours: number, theirs: number): Row => ({
  name,
  unit,
  ours,
  reference: { name: 'reference', value: theirs },
});

/** The width and the caption of each bar. */
const barsOf = (row: Row): [number, string | undefined][] =>
  Array.from(
    chartOf([row], '').svg.matchAll(/<rect class="(?:ours|theirs)"[^>]* width="(\d+)"[^>]*><text[^>]*>([^<]*)/g),
    ([, width, caption]) => [Number(width), caption],
  );

test('the bars of a pair are proportional to its figures, which have units', () => {
  expect(barsOf(rowOf(INSERTING, 'ms', 5_000, 500))).toEqual([
    [290, '5 s'],
    [29, '500 ms'],
  ]);
  expect(barsOf(rowOf('compare-and-set, p50, HTTP beside gRPC', 'µs', 750, 1_500))).toEqual([
    [145, '0.75 ms'],
    [290, '1.5 ms'],
  ]);
});

test('a rate is drawn as a time, so the slower system has the longer bar', () => {
  expect(barsOf(rowOf('inserts, 256 outstanding, beside Redis', 'writes/s', 80_000, 160_000))).toEqual([
    [290, '1.25 s'],
    [145, '625 ms'],
  ]);
});

test('a complete run draws every headline', () => {
  const rows = HEADLINES.map(({ row }) => rowOf(row, 'ms', 1, 2));
  const { svg, missing } = chartOf(rows, '');
  expect(missing).toEqual([]);
  for (const { label } of HEADLINES) expect(svg).toContain(label);
});

test.each<[string, Row]>([
  ['has no reference', { name: INSERTING, unit: 'ms', ours: 1 }],
  ['has failed', { ...rowOf(INSERTING, 'ms', 1, 2), failure: 'timeout' }],
  ['lacks a figure', rowOf(INSERTING, 'ms', Number.NaN, 2)],
  ['has another size', rowOf('inserting 5000 rows', 'ms', 1, 2)],
])('a row that %s is reported and not drawn', (_, row) => {
  expect(chartOf([row], '').missing).toEqual(HEADLINES);
  expect(barsOf(row)).toEqual([]);
});

test('text is escaped', () => {
  expect(chartOf([], '<b> & c').svg).toContain('>&#60;b&#62; &#38; c</text>');
});
