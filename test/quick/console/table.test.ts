/** The logic of the console's table: its columns, its filter, and the text of an edited cell. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Value } from '../../../src/api/client/index.ts';
import { cellDraftOf, valueOfDraft } from '../../../src/console/data/table/drafts.ts';
import { type Filter, filterOf, matcherOf } from '../../../src/console/data/table/filter.ts';
import { type Cell, columnsOf, isRow, type Row } from '../../../src/console/data/table/rows.ts';
import { compareSortKeys, sortKeyOf } from '../../../src/console/data/table/sort.ts';

const rowOf = (key: string, values: Record<string, Cell['value'] & {}>, ...others: Cell[]): Row => ({
  key,
  fields: [...Object.entries(values).map(([field, value]): Cell => ({ field, type: 'register', value })), ...others],
});

test('a cell that is saved unchanged has the same value', () => {
  const text = fc.string({ unit: fc.constantFrom(...'a1" \n\r\t\0\\\u202e$'.split('')) });
  const leaf = fc.oneof(
    text,
    fc.double().filter((number) => !Object.is(number, -0)),
    fc.bigInt(),
    fc.boolean(),
    fc.date({ noInvalidDate: true }),
    fc.uint8Array(),
  );
  const values = fc.oneof(leaf, fc.array(leaf), fc.dictionary(text, leaf, { noNullPrototype: true }));
  fc.assert(
    fc.property(values, (value: Value) => {
      expect(valueOfDraft(cellDraftOf(value))).toEqual(value);
    }),
    { seed: 1, numRuns: 300 },
  );
});

test.each([
  ['number', ''],
  ['number', '"1"'],
  ['number', '9007199254740993'],
  ['bigint', '1.5'],
  ['date', '2030-02-30T00:00:00Z'],
  ['date', '2030-01-01'],
  ['bytes', '*'],
  ['array', '{}'],
  ['object', 'null'],
])('a %s cannot become %j', (kind, text) => {
  expect(() => valueOfDraft({ kind, text })).toThrow(/^Enter /);
});

const ROWS = [
  rowOf('t/a', { id: 'a', n: 9, due: { $date: '2030-01-01T00:00:00.000Z' }, meta: { who: ['Ann'] } }),
  rowOf('t/b', { n: 10, note: '' }, { field: 'tags', type: 'set', value: ['red', 'green'] }),
  rowOf('t/c', { n: { $bigint: '9007199254740993' }, note: 'Red' }, { field: 'votes', type: 'counter', value: 2 }),
];

test.each([
  ['', 'contains', 'RED', 'bc'],
  ['', 'contains', 'ann', 'a'],
  ['', 'contains', 'date', ''],
  ['', 'is', 'b', 'b'],
  ['register:n', 'above', '9', 'bc'],
  ['register:n', 'below', '9.5', 'a'],
  ['register:n', 'is', '9007199254740992', ''],
  ['register:n', 'is', '9007199254740993', 'c'],
  ['register:n', 'is', 'x', ''],
  ['register:due', 'above', '2029-12', 'a'],
  ['register:note', 'empty', '', 'ab'],
  ['set:tags', 'is', 'green', 'b'],
  ['set:tags', 'not', 'green', 'ac'],
  ['counter:votes', 'is', '0', 'ab'],
])('the filter %j %s %j matches %j', (column, name, value, ids) => {
  const isMatch = matcherOf(filterOf({ column, test: name, value }) as Filter, 't/');
  expect(ROWS.filter(isMatch).map(({ key }) => key.slice(2))).toEqual(ids.split(''));
});

test('the remains of a deleted row are hidden, and so is the bookkeeping of a collection', () => {
  const edited: Cell = { field: '~edited', type: 'flag', value: true };
  const row = rowOf('t/a', { id: 'a', title: 'x', '~order': 'a0' }, edited);
  expect([isRow(row), isRow(rowOf('t/a', { title: 'x' }, edited))]).toEqual([true, false]);
  expect(columnsOf([row]).columns).toEqual([{ field: 'title', type: 'register' }]);
});

test('of too many columns, the most common are shown', () => {
  const { columns, omitted } = columnsOf(Array.from({ length: 150 }, (_, i) => rowOf(`${i}`, { [i]: 1, z: 1 })));
  expect([columns.length, columns.at(-1)?.field, omitted]).toEqual([100, 'z', 51]);
});

test('text that spells a number is compared and sorted as one', () => {
  const prices = ['20.68', 'n/a', '', '1000', 99, '100.5'];
  const rows = prices.map((price) => rowOf(`t/${price}`, { price }));
  const filter = filterOf({ column: 'register:price', test: 'above', value: '100' }) as Filter;
  expect(rows.filter(matcherOf(filter, 't/')).map(({ key }) => key)).toEqual(['t/1000', 't/100.5']);
  const keys = rows.map((row) => sortKeyOf(row, filter.column!));
  const sorted = (isDescending: boolean) =>
    [...keys.keys()].sort((a, b) => compareSortKeys(keys[a], keys[b], isDescending)).map((at) => prices[at]);
  expect(sorted(false)).toEqual(['20.68', 99, '100.5', '1000', 'n/a', '']);
  expect(sorted(true)).toEqual(['1000', '100.5', 99, '20.68', 'n/a', '']);
});
