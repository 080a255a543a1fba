/** A query that cannot match its field's type throws, and no other query does. */
import { type } from 'arktype';
import * as v from 'valibot';
import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import * as mini from 'zod/mini';
import {
  collection,
  counter,
  defineCollection,
  field,
  type Fields,
  has,
  not,
  oneOf,
  ref,
  set,
  startsWith,
} from '../../../../src/app/collections/index.ts';
import { afterEachTidy, codeThrown, openStore } from '../../../support/stores.ts';

afterEachTidy();

const DATE = new Date(5);

async function rowsWith(n: Fields[string]) {
  return collection(await openStore({ storage: 'memory' }), defineCollection<Fields>('rows', { n }));
}

test.each<[string, Fields[string], right: unknown, wrong: unknown]>([
  ['a default', 0, 1, '1'],
  ['a boolean', false, true, 'true'],
  ['a counter', counter(), 1.5, '1'],
  ['a reference', ref(defineCollection('lists', {}), { onDelete: 'cascade' }), '', 1],
  ['a zod number', z.int().min(5).nullish(), 1, '1'],
  ['a coerced number', z.coerce.number(), 1, '1'],
  ['a zod date', z.date().optional(), DATE, 5],
  ['a zod enum', z.enum(['a']).default('a'), 'b', 0],
  ['a date as text', z.iso.datetime(), '2030', DATE],
  ['a zod/mini date', mini.nullable(mini.date()), DATE, '2030'],
  ['a valibot number', v.optional(v.pipe(v.number(), v.minValue(5))), 1, '1'],
  ['a valibot date', v.date(), DATE, 5],
  ['an arktype number', type('number | null'), 1, '1'],
  ['an arktype date', type('Date'), DATE, 5],
])('%s is compared only with its type', async (_, n, right, wrong) => {
  const { count } = await rowsWith(n);
  const queriesOf = (value: unknown): object[] => [
    ...[value, not(value), oneOf([value])].map((match) => ({ where: { n: match } })),
    { range: { n: { gt: value } } },
  ];
  for (const query of queriesOf(wrong)) expect(() => count(query)).toThrow('Convert the value');
  const lenient = [null, oneOf([]), oneOf([wrong, right])].map((match): object => ({ where: { n: match } }));
  for (const query of [...queriesOf(right), ...lenient]) expect(count(query).get()).toBe(0);
});

test.each<[string, Fields[string], input: unknown, shown: unknown]>([
  ['field()', field(0), 'a', 'a'],
  ['a zod union', z.union([z.date(), z.email()]), 'a@b.example', 'a@b.example'],
  ['a zod transform', z.number().transform((n) => (n > 99 ? 'many' : n)), 100, 'many'],
  ['a zod codec', z.stringbool(), 'yes', true],
  ['a fallback of another type', z.number().catch('none' as never), undefined, 'none'],
  ['a valibot union', v.union([v.number(), v.literal('all')]), 'all', 'all'],
  ['a nested valibot transform', v.pipe(v.pipe(v.string(), v.transform(Number)), v.minValue(1)), '7', 7],
  ['an arktype morph', type('string').pipe((text) => text.length), 'ab', 2],
  ['an arktype parser', type('string.date.parse'), DATE.toISOString(), DATE],
  ['an arktype object', type('object'), DATE, DATE],
])('%s is found by the value that it shows', async (_, n, input, shown) => {
  const { insert, count } = await rowsWith(n);
  await insert({ n: input } as never);
  expect(count({ where: { n: shown } } as never).get()).toBe(1);
  expect(count({ range: { n: { gte: shown } } } as never).get()).toBe(1);
});

test('ids and the elements of a set have a type too, and a reference is text', async () => {
  const { count } = await rowsWith(set(z.number()));
  for (const where of [{ id: 1 }, { n: has(1, '2') }, { n: ['1'] }, { n: not(has(oneOf(['1']))) }])
    expect(codeThrown(() => count({ where } as never))).toBe('InvalidOption');
  const referring = await rowsWith(ref(defineCollection('lists', {}), { onDelete: 'cascade' }));
  expect(referring.count({ where: { n: startsWith('a') } } as never).get()).toBe(0);
});

test('a sum needs a field that can show a number or a bigint', async () => {
  for (const n of [z.date(), z.coerce.date(), v.nullable(v.date()), type('Date')]) {
    const { sum } = await rowsWith(n);
    expect(() => sum('n' as never)).toThrow('not a number');
  }
  for (const n of [z.coerce.bigint(), z.union([z.date(), z.number().min(7)])]) {
    const { sum, insert } = await rowsWith(n);
    await insert({ n: 7 } as never);
    expect(sum('n' as never).get()).toBe(7);
  }
});

test('a field without text is warned of in search, and throws if it is the only one', async () => {
  using warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  const store = await openStore({ storage: 'memory' });
  const numbers = collection(store, defineCollection('a', { n: 0 }, { search: ['n'] }));
  expect(() => numbers.query({ search: '1' })).toThrow('no text in n');
  const mixed = collection(store, defineCollection('b', { n: 0, title: 'tea' }, { search: ['n', 'title'] }));
  await mixed.insert({});
  expect(mixed.count({ search: 'tea' }).get()).toBe(1);
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('of b finds nothing in the field n'));
});
