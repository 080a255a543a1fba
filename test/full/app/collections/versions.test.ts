/**
 * Each row of the table in docs/apps/VERSIONS.md, and the changes that it warns of. The member has version 2's rules, `two`
 * is on a device with version 2, and `one` on a device with version 1 that works offline.
 */
import { beforeEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import {
  backfill,
  clearable,
  collection,
  converted,
  defineCollection,
  type Fields,
  type Input,
  ref,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { afterEachTidy } from '../../../support/stores.ts';
import { expectRefused, expectRows, openVersions } from '../../../support/features/versions.ts';

afterEachTidy();
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

/** The rows `a` and `b` have the values `old`, and were stored before version 2 was deployed. */
async function ship<One extends Fields, Two extends Fields>(first: One, second: Two, old: Input<One>) {
  const [v1, v2] = [defineCollection('jobs', first), defineCollection('jobs', second)];
  const { member, online, away, disconnect, reconnect } = await openVersions(v2);
  for (const id of ['a', 'b']) await collection(member, v1).insert({ ...old, id });
  await disconnect();
  const meet = async (shown: { one: Record<string, object>; two: Record<string, object>; refused?: object[] }) => {
    const listed = (rows: Record<string, object>) => Object.entries(rows).map(([id, row]) => ({ id, ...row }));
    await reconnect();
    await expectRows(away, v1, listed(shown.one));
    for (const store of [member, online]) await expectRows(store, v2, listed(shown.two));
    await expectRefused(away, v1, shown.refused ?? []);
    await expectRefused(online, v2, []);
  };
  return { one: collection(away, v1), two: collection(online, v2), member, v2, meet };
}

const name = z.string();
const [tea, rice] = [{ name: 'Tea' }, { name: 'Rice' }];

test('add a field', async () => {
  const { one, two, meet } = await ship({ name }, { name, done: false }, tea);
  await two.update('a', { done: true });
  await one.update('a', { ...one.get('a'), ...rice });
  await one.insert({ id: 'c', ...tea });
  const open = { ...tea, done: false };
  await meet({ one: { a: rice, b: tea, c: tea }, two: { a: { ...rice, done: true }, b: open, c: open } });
});

test('add a required field: optional, backfilled, and then required', async () => {
  const { one, two, member, v2, meet } = await ship({ name }, { name, code: clearable(name.optional()) }, tea);
  await two.update('a', { code: 'mine' });
  await one.insert({ id: 'c', ...rice });
  const old = { a: tea, b: tea, c: rice };
  await meet({ one: old, two: { ...old, a: { ...tea, code: 'mine' } } });
  await backfill(member, v2, { code: ({ id }) => id });
  await meet({ one: old, two: { a: { ...tea, code: 'mine' }, b: { ...tea, code: 'b' }, c: { ...rice, code: 'c' } } });
  expect(
    collection(member, defineCollection('jobs', { name, code: name }))
      .count()
      .get(),
  ).toBe(3);
});

test('add a required reference: optional, backfilled, and then required', async () => {
  const lists = defineCollection('lists', {});
  const list = clearable(ref(lists, { onDelete: 'cascade', isOptional: true }));
  const { one, member, v2, meet } = await ship({ name }, { name, list }, tea);
  await collection(member, lists).insert({ id: 'inbox' });
  await one.insert({ id: 'c', ...tea });
  const [old, filled] = [
    { a: tea, b: tea, c: tea },
    { ...tea, list: 'inbox' },
  ];
  await backfill(member, v2, { list: () => 'inbox' });
  await meet({ one: old, two: { a: filled, b: filled, c: tea } });
  await backfill(member, v2, { list: () => 'inbox' });
  const v3 = defineCollection('jobs', { name, list: ref(lists, { onDelete: 'cascade' }) });
  expect(collection(member, v3).count().get()).toBe(3);
  await collection(member, lists).delete('inbox');
  await meet({ one: {}, two: {} });
});

test.each(['field', 'reference'])(
  'a %s that is required at once hides old rows and refuses old inserts',
  async (kind) => {
    const lists = defineCollection('lists', {});
    const list = kind === 'field' ? name : ref(lists, { onDelete: 'cascade' });
    const { one, member, v2, meet } = await ship({ name }, { name, list }, tea);
    await collection(member, lists).insert({ id: 'inbox' });
    await one.update('a', rice);
    await one.insert({ id: 'c', ...tea });
    const old = { one: { a: rice, b: tea }, refused: [tea] };
    await meet({ ...old, two: {} });
    await backfill(member, v2, { list: () => 'inbox' });
    await meet({ ...old, two: { a: { ...rice, list: 'inbox' }, b: { ...tea, list: 'inbox' } } });
  },
);

test('add a unique field', async () => {
  const { one, two, meet } = await ship({ name }, { name, code: unique('') }, tea);
  await two.update('a', { code: 'A' });
  await one.insert({ id: 'c', ...tea });
  const empty = { ...tea, code: '' };
  await meet({ one: { a: tea, b: tea, c: tea }, two: { a: { ...tea, code: 'A' }, b: empty, c: empty } });
  expect(two.duplicates.get()).toEqual([]);
});

test('make a field unique', async () => {
  const { one, two, meet } = await ship(
    { name, note: name.optional() },
    { name: unique(name), note: name.optional() },
    tea,
  );
  await two.insert({ id: 'c', ...rice });
  await one.update('b', { note: 'green' });
  await one.insert({ id: 'd', ...tea });
  const rows = { a: tea, b: { ...tea, note: 'green' }, c: rice };
  await meet({ one: rows, two: rows, refused: [tea] });
  expect(two.duplicates.get()).toMatchObject([{ winner: { id: 'a' }, row: { id: 'b' } }]);
});

test('rename a field', async () => {
  const { one, two, meet } = await ship({ name }, { title: storedAs('name', name) }, tea);
  await one.update('a', rice);
  await two.update('b', { title: 'Salt' });
  await meet({ one: { a: rice, b: { name: 'Salt' } }, two: { a: { title: 'Rice' }, b: { title: 'Salt' } } });
});

test('change a type', async () => {
  const hours = converted({ stored: z.string(), shown: z.number(), toShown: Number, toStored: String });
  const done = converted({
    stored: false,
    shown: z.enum(['open', 'done']),
    toShown: (is) => (is ? 'done' : 'open'),
    toStored: (state) => state === 'done',
  });
  const { one, two, meet } = await ship({ hours: z.string(), done: false }, { hours, done }, { hours: '2' });
  await two.update('a', { hours: 3, done: 'done' });
  await two.insert({ id: 'c', hours: 0.5 });
  await one.update('b', { hours: '4.0', done: true });
  await one.insert({ id: 'd', hours: 'a while' });
  await meet({
    one: { a: { hours: '3', done: true }, b: { hours: '4.0', done: true }, c: { hours: '0.5', done: false } },
    two: { a: { hours: 3, done: 'done' }, b: { hours: 4, done: 'done' }, c: { hours: 0.5, done: 'open' } },
    refused: [{ hours: 'a while' }],
  });
});

test.each([true, false])('remove a field (version 1 has a default: %s)', async (hasDefault) => {
  const old = { ...tea, note: 'green' };
  const { one, two, meet } = await ship({ name, note: hasDefault ? name.default('') : name }, { name }, old);
  await one.update('a', { note: 'black' });
  await two.update('a', { ...two.get('a'), ...rice });
  await two.insert({ id: 'c', ...tea });
  await meet({
    one: { a: { ...rice, note: 'black' }, b: old, ...(hasDefault && { c: { ...tea, note: '' } }) },
    two: { a: rice, b: tea, c: tea },
  });
});

test.each([true, false])('add a choice (version 1 has a default: %s)', async (hasDefault) => {
  const [state, open] = [z.enum(['open', 'done']), { ...tea, state: 'open' } as const];
  const { one, two, meet } = await ship(
    { name, state: hasDefault ? state.default('open') : state },
    { name, state: z.enum(['open', 'done', 'blocked']) },
    open,
  );
  await two.update('a', { state: 'blocked' });
  await one.update('b', { state: 'done' });
  const b = { ...tea, state: 'done' };
  await meet({ one: { ...(hasDefault && { a: open }), b }, two: { a: { ...tea, state: 'blocked' }, b } });
  await one.update('a', { ...one.get('a'), ...rice });
  await meet({
    one: { ...(hasDefault && { a: { ...open, ...rice } }), b },
    two: { a: { ...rice, state: 'blocked' }, b },
  });
});

test('remove a choice', async () => {
  const stored = z.enum(['open', 'later', 'done']);
  const state = converted({
    stored,
    shown: z.enum(['open', 'done']),
    toShown: (old) => (old === 'later' ? 'open' : old),
    toStored: (same) => same,
  });
  const [open, later, done] = [{ state: 'open' }, { state: 'later' }, { state: 'done' }] as const;
  const { one, two, meet } = await ship({ state: stored }, { state }, later);
  await one.insert({ id: 'c', ...later });
  await two.update('a', open);
  await two.update('b', done);
  await meet({ one: { a: later, b: done, c: later }, two: { a: open, b: done, c: open } });
});
