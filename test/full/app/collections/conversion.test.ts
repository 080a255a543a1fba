/** A converted field has the new type wherever the app meets it, and the old one in the store. */
import { type } from 'arktype';
import * as v from 'valibot';
import { beforeEach, expect, expectTypeOf, test, vi } from 'vitest';
import { z } from 'zod';
import { Client } from '../../../../src/api/client/index.ts';
import {
  asInput,
  collection,
  converted,
  counter,
  defineCollection,
  type Definition,
  type Fields,
  has,
  ref,
  type RowOf,
  set,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { signatureOf } from '../../../../src/app/collections/indexes/signature.ts';
import { OptimisticRows } from '../../../../src/app/collections/optimistic-rows.ts';
import { traitsOf, typeOfField } from '../../../../src/app/mirror/field-types.ts';
import { Draft } from '../../../../src/app/binding/draft.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';
import { expectRefused, openVersions } from '../../../support/features/versions.ts';

afterEachTidy();
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

const numeric = { toShown: Number, toStored: String };
const hours = converted({ stored: z.string().max(4), shown: z.number(), ...numeric });
/** Both forms are numbers, so mixing them up passes every validator. */
const euros = converted({
  stored: 500,
  shown: z.number(),
  toShown: (cents) => cents / 100,
  toStored: (amount) => Math.round(amount * 100),
});
const fields = { hours: unique(hours), price: storedAs('cents', euros), tips: set(euros) };
const jobs = defineCollection('jobs', fields, { indexes: ['price', 'tips'] });

const invalid = (field: string) =>
  expect.objectContaining({ code: 'InvalidRow', message: expect.stringContaining(`${field}: `) });

async function openRows<F extends Fields>(definition: Definition<F>) {
  const store = await openStore({ storage: 'memory' });
  const raw = (name: string) => store.map('jobs/a').field(name);
  return { rows: collection(store, definition), raw };
}

test('writes take the new type, and store the old one', async () => {
  const { rows, raw } = await openRows(jobs);
  expectTypeOf<RowOf<typeof jobs>>().toEqualTypeOf<
    Readonly<{ id: string; hours: number; price: number; tips: readonly number[] }>
  >();
  await rows.insert({ id: 'a', hours: 2, tips: [1, 2] });
  expect([raw('hours').register().get(), raw('cents').register().get()]).toEqual(['2', 500]);
  await rows.update('a', { price: 500, hours: asInput(3), tips: { remove: [100, 2], add: [3] } });
  expect(rows.get('a')).toEqual({ id: 'a', hours: 3, price: 500, tips: [1, 3] });
  expect([raw('cents').register().get(), ...raw('tips').set()]).toEqual([50_000, 100, 300]);
  await raw('hours').register().set('3.0');
  await rows.update('a', { ...rows.get('a'), price: undefined });
  expect([raw('hours').register().get(), rows.editable('a', 'price').get()]).toEqual(['3.0', 5]);
  // @ts-expect-error The old type is no input.
  expect(() => rows.update('a', { hours: '4' })).toThrow(invalid('hours'));
  // @ts-expect-error Neither form has a default.
  expect(() => rows.insert({})).toThrow(invalid('hours'));
});

test('a value that the old type cannot hold is refused', async () => {
  const big = converted({ stored: z.bigint(), shown: 0, toShown: Number, toStored: BigInt });
  const note = converted({ stored: z.string(), shown: z.number().optional(), ...numeric });
  const { rows } = await openRows(defineCollection('jobs', { ...fields, big, note }));
  await rows.insert({ id: 'a', hours: 1, note: 1 });
  for (const change of [{ price: 0.001 }, { hours: 12_345 }, { tips: [0.001] }, { big: 0.5 }, { note: undefined }]) {
    expect(() => rows.update('a', change)).toThrow(invalid(Object.keys(change)[0]!));
    expect(() => rows.insert({ hours: 2, note: 1, ...change })).toThrow(invalid(Object.keys(change)[0]!));
  }
  expect(rows.query().get()).toEqual([{ id: 'a', hours: 1, price: 5, tips: [], big: 0, note: 1 }]);
});

test('empty values, dates and transforms convert, with any library', async () => {
  const { rows, raw } = await openRows(
    defineCollection('jobs', {
      size: converted({ stored: v.optional(v.string()), shown: type('number | undefined'), ...numeric }),
      due: converted({
        stored: '',
        shown: z.date().optional(),
        toShown: (text) => (text === '' ? undefined : new Date(text)),
        toStored: (date) => date?.toISOString() ?? '',
      }),
      tags: converted({
        stored: 'x',
        shown: z.array(z.string().trim()),
        toShown: (text) => text.split(','),
        toStored: (tags) => tags.join(),
      }),
    }),
  );
  await rows.insert({ id: 'a', size: 1, due: new Date(0), tags: [' a', 'b '] });
  expect(rows.get('a')).toEqual({ id: 'a', size: 1, due: new Date(0), tags: ['a', 'b'] });
  await rows.update('a', { size: undefined, due: undefined, tags: ['b', ' c'] });
  expect(rows.get('a')).toEqual({ id: 'a', tags: ['b', 'c'] });
  expect([raw('size').register().get(), raw('tags').register().get()]).toEqual([undefined, 'b,c']);
  expect(() => rows.update('a', { tags: ['a,b'] })).toThrow(invalid('tags'));
});

test('queries and unique values use the new type, in a store and over HTTP', async () => {
  const { member, as } = await openVersions(jobs);
  const [rows, remote] = [
    collection(member, jobs),
    collection(new Client(`http://127.0.0.1:${member.port}`, as('ann')), jobs),
  ];
  await collection(member, defineCollection('jobs', { hours: '' })).insert({ id: 'a', hours: '10.0' });
  await remote.insert({ id: 'b', hours: 8, tips: [2] });
  await remote.update('b', { hours: 9, price: 1.5 });
  for (const [query, ids] of [
    [{ orderBy: 'hours' }, ['b', 'a']],
    [{ where: { hours: 10 } }, ['a']],
    [{ range: { price: { lt: 2 } } }, ['b']],
    [{ where: { tips: has(2) } }, ['b']],
  ] as const) {
    expect(rows.query(query).ids.get()).toEqual(ids);
    expect((await remote.query(query)).map(({ id }) => id)).toEqual(ids);
  }
  expect([rows.sum('hours').get(), await remote.sum('price'), rows.getBy('hours', 10)?.id]).toEqual([19, 6.5, 'a']);
  expect(() => rows.insert({ hours: 10 })).toThrow(invalid('hours'));
  await expect(remote.insert({ hours: 10 })).rejects.toEqual(invalid('hours'));
  await expect(remote.update('b', { price: 0.001 })).rejects.toEqual(invalid('price'));
  expect(() => rows.query({ where: { hours: '10' as never } })).toThrow(/has the type number/);
});

test('conflicts, drafts and refused actions have the new type', async () => {
  const { online, away, disconnect, reconnect, lock } = await openVersions(jobs);
  const rows = collection(online, jobs);
  await rows.insert({ id: 'a', hours: 1 });
  await disconnect();
  await collection(away, defineCollection('jobs', { cents: 500 })).update('a', { cents: 200 });
  await rows.update('a', { price: 3 });
  await reconnect();
  await eventually(() => expect(new Set(rows.conflicts('a').get().price)).toEqual(new Set([2, 3])));
  await rows.resolve('a', { price: 2 });
  await reconnect();
  const draft = new Draft(online, collection(online, jobs as Definition), 'a', 'price');
  later(draft.shown.subscribe(() => {}));
  expect([draft.shown.get().value, rows.conflicts('a').get()]).toEqual([2, {}]);
  lock();
  draft.set(7, '7');
  await eventually(() => expect(draft.shown.get()).toMatchObject({ value: 7, issue: 'Locked.' }));
  await rows.update('a', { tips: { add: [1] } });
  await expectRefused(online, jobs, [{ price: 7 }, { tips: { add: [1] } }]);
});

test('a mutation of TanStack DB is converted once', async () => {
  const { rows } = await openRows(jobs as Definition);
  const pending = new OptimisticRows(rows);
  expect(pending.rowOf({ id: 'a', hours: 1, price: 2 })).toMatchObject({ value: { hours: 1, price: 2 } });
  await rows.insert({ id: 'a', hours: 1, price: pending.inputOf('a', jobs.columns.get('price')!, 2) } as never);
  expect(rows.get('a')).toMatchObject({ price: 2 });
});

test('indexes and the mirror notice a change of either form or of toShown', () => {
  const base = { stored: z.string().min(30), shown: z.number(), ...numeric };
  const changes = [{}, {}, { stored: z.string().min(31) }, { shown: z.number().max(9) }, { toShown: parseFloat }];
  const all = changes.map((change) => defineCollection('jobs', { hours: converted({ ...base, ...change }) }));
  const columns = all.map((each) => each.columns.get('hours')!);
  expect(new Set(columns.map((column) => signatureOf(all[0]!, [column]))).size).toBe(4);
  expect(new Set(columns.map((column) => JSON.stringify(traitsOf(column)))).size).toBe(4);
  expect(typeOfField(columns[0]!)).toBe('float8');
});

test('what cannot be converted is refused in the definition', () => {
  for (const stored of [counter(), set(), ref(jobs, { onDelete: 'clear' }), hours, undefined])
    expect(() => converted({ stored, shown: 0, ...numeric } as never)).toThrow(/option stored of converted/);
  expect(() => converted({ stored: '', shown: 0, toShown: Number } as never)).toThrow(/toShown and toStored/);
});
