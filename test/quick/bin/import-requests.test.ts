/** How `hearsay import` groups rows into requests. */
import { expect, test } from 'vitest';
import { requestsOf } from '../../../bin/import/requests.ts';
import { type Row, rowCells } from '../../../bin/import/table.ts';

const rowOf = (cellCount: number, value = ''): Row => ({
  line: 1,
  key: 'a',
  cells: rowCells(
    'a',
    Array.from({ length: cellCount - 1 }, (_, i) => [`f${i}`, value] as const),
  ),
});

const sizesOf = (...rows: Row[]): number[][] =>
  Array.from(requestsOf(rows, ''), (parts) => parts.map(({ row }) => row.cells.length));

test('a row of registers is one item, with its id last', () => {
  const [parts] = requestsOf([rowOf(2, 'x')], 't/');
  expect(parts?.[0]?.items).toEqual([{ key: 't/a', type: 'row', names: ['f0', 'id'], values: ['x', 'a'] }]);
});

test('only a large row is split', () => {
  expect(sizesOf(rowOf(400), rowOf(400), rowOf(400))).toEqual([[400, 400], [400]]);
  expect(sizesOf(rowOf(1_200), rowOf(2))).toEqual([
    [500, 500],
    [200, 2],
  ]);
  expect(sizesOf(rowOf(4, 'x'.repeat(300_000)))).toEqual([[2], [2]]);
});
