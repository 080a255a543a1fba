/** Typed collections: validation, merging, versions of an app, and the manual order. */
import { type } from 'arktype';
import * as v from 'valibot';
import { describe, expect, expectTypeOf, test, vi } from 'vitest';
import { z } from 'zod';
import {
  collection,
  counter,
  defineCollection,
  field,
  type RowOf,
  set,
  storedAs,
} from '../../../../src/app/collections/index.ts';
import { openPair } from '../../../support/features/pair.ts';
import { afterEachTidy, codeThrown, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const todos = defineCollection('todos', {
  title: z.string().min(1),
  done: false,
  votes: counter(),
  tags: set<string>(),
});

test('a row is an ordinary map, with defaults and a generated id', async () => {
  const store = await openStore();
  const { insert, get } = collection(store, todos);
  const write = insert({ title: 'tea', tags: ['b', 'a'] });
  const { id } = write;
  expect(get(id)).toEqual({ id, title: 'tea', done: false, votes: 0, tags: ['a', 'b'] });
  expect(store.map(`todos/${id}`).toObject()).toEqual({ id, title: 'tea', done: false, tags: ['a', 'b'] });
  expect((await write).dots).toHaveLength(5);
  expect(insert({ title: 'later' }).id > id).toBe(true);
});

test('types follow from the schema, and the same mistakes are refused at run time', async () => {
  const store = await openStore();
  const c = collection(store, todos);
  expectTypeOf<RowOf<typeof todos>>().toEqualTypeOf<{
    readonly id: string;
    readonly title: string;
    readonly done: boolean;
    readonly votes: number;
    readonly tags: readonly string[];
  }>();
  c.insert({ id: 'x', title: 'tea' });
  const mistakes = [
    // @ts-expect-error
    () => c.insert({}),
    // @ts-expect-error
    () => c.insert({ title: 'a', titel: 5 }),
    // @ts-expect-error
    () => c.update('x', { done: 'yes' }),
    // @ts-expect-error
    () => c.update('x', { tags: 'a' }),
    // @ts-expect-error
    () => c.update('x', { id: 'y' }),
    // @ts-expect-error
    () => c.insert(null),
    () => c.update('x', { done: true, votes: 0.5 }),
    () => c.insert({ id: 'a/b', title: 'a' }),
  ];
  expect(mistakes.map(codeThrown)).toEqual(mistakes.map(() => 'InvalidRow'));
  expect(codeThrown(() => c.insert({ id: 'x', title: 'again' }))).toBe('RowExists');
  expect(c.query().get()).toEqual([{ id: 'x', title: 'tea', done: false, votes: 0, tags: [] }]);
});

test('a schema with reserved or clashing names is refused', () => {
  const bad = [{ id: '' }, { '~x': '' }, { a: '', b: storedAs('a', '') }, { a: null }, { a: [] }, z.object({})];
  for (const fields of bad) expect(codeThrown(() => defineCollection('c', fields as never))).toBe('InvalidOption');
});

describe.each([
  ['zod', z.number().min(1), z.string().default('none')],
  ['valibot', v.pipe(v.number(), v.minValue(1)), v.optional(v.string(), 'none')],
  ['arktype', type('number >= 1'), type('string | undefined').pipe((text) => text ?? 'none')],
] as const)('%s', (_, size, note) => {
  test('checks writes and gives defaults', async () => {
    const c = collection(await openStore(), defineCollection('c', { size, note }));
    c.insert({ id: 'x', size: 2 });
    expect(() => c.update('x', { size: 0 })).toThrow(/^Invalid row for c: size: /);
    expect(c.get('x')).toEqual({ id: 'x', size: 2, note: 'none' });
  });
});

test('the store keeps the input of a transform, and a default is computed once', async () => {
  const store = await openStore();
  let count = 0;
  const fields = {
    at: z.string().transform((text) => new URL(text)),
    serial: z.number().default(() => ++count),
    due: field<Date | undefined>(undefined),
  };
  const c = collection(store, defineCollection('c', fields));
  c.insert({ id: 'x', at: 'http://example.com/a', due: new Date(7) });
  c.update('x', { due: undefined });
  expect(c.get('x')).toEqual({ id: 'x', at: new URL('http://example.com/a'), serial: 1, due: undefined });
  expect(store.map('c/x').get('at')).toBe('http://example.com/a');
});

test('fields merge one by one, and saving a whole row overwrites only what changed', async () => {
  const { a, b, sync } = await openPair();
  const [ca, cb] = [collection(a, todos), collection(b, todos)];
  ca.insert({ id: 'x', title: 'tea', votes: 1, tags: ['old', 'kept'] });
  await sync();
  ca.update('x', { title: 'green tea', votes: { add: 2 }, tags: { add: ['a'] } });
  cb.update('x', { ...cb.get('x'), done: true, votes: 2, tags: ['kept', 'b'] });
  await sync();
  const merged = { id: 'x', title: 'green tea', done: true, votes: 4, tags: ['a', 'b', 'kept'] };
  expect([ca.get('x'), cb.get('x')]).toEqual([merged, merged]);
});

test('a delete beats a concurrent edit, the row is never partial, and its leftovers are removed', async () => {
  const { a, b, sync } = await openPair();
  const [ca, cb] = [collection(a, todos), collection(b, todos)];
  ca.insert({ id: 'x', title: 'tea' });
  await sync();
  const titles = new Set<string>();
  for (const c of [ca, cb]) later(c.query().subscribe((rows) => rows.forEach(({ title }) => titles.add(title))));
  ca.delete('x');
  cb.update('x', { done: true, votes: { add: 1 }, tags: ['late'] });
  await sync();
  expect([ca.get('x'), cb.get('x'), ca.problems.get(), [...titles]]).toEqual([undefined, undefined, [], ['tea']]);
  await until(() => !a.has('todos/x') && !b.has('todos/x'));
  expect((await cb.update('x', { done: true })).dots).toEqual([]);
});

test('an insert does not inherit the leftovers of an earlier row with its id', async () => {
  const store = await openStore();
  const map = store.map('todos/x');
  map.field('~edited').flag().enable();
  map.field('votes').counter().add(5);
  map.field('tags').set().add('old');
  map.set('title', 'old');
  const c = collection(store, todos);
  await c.insert({ id: 'x', title: 'new', votes: 1 });
  await new Promise(setImmediate);
  expect(map.toObject()).toEqual({ id: 'x', title: 'new', done: false, votes: 1 });
});

test('two versions of an app work together', async () => {
  const { a, b, sync } = await openPair();
  const old = collection(a, defineCollection('todos', { name: '' }));
  const next = collection(b, defineCollection('todos', { title: storedAs('name', z.string()), stars: 3 }));
  old.insert({ id: 'x', name: 'tea' });
  await sync();
  expect(next.get('x')).toEqual({ id: 'x', title: 'tea', stars: 3 });
  next.update('x', { stars: 5 });
  old.update('x', { name: 'offline edit' });
  await sync();
  old.update('x', { ...old.get('x') });
  await sync();
  expect(next.get('x')).toEqual({ id: 'x', title: 'offline edit', stars: 5 });
  old.delete('x');
  expect(a.has('todos/x')).toBe(false);
});

test('invalid rows are reported and kept, and an update repairs them', async () => {
  const store = await openStore();
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  later(() => warn.mockRestore());
  const c = collection(store, todos);
  for (const id of ['x', 'y']) c.insert({ id, title: id });
  store.map('todos/x').set('title', 5);
  store.map('todos/y').set('done', 'maybe');
  store.map('todos/z').set('title', 'written by hand');
  store.register('todos/count').set(3);
  store.map('todos/x/notes/1').set('id', '1');
  expect(c.query().get()).toEqual([{ id: 'y', title: 'y', done: false, votes: 0, tags: [] }]);
  expect(warn).toHaveBeenCalledOnce();
  const problems = c.problems.get();
  expect(problems.map(({ id, issues }) => `${id} ${issues[0]?.field}`)).toEqual(['x title', 'y done', 'z id']);
  expect(problems[0]?.stored).toEqual({ id: 'x', title: 5, done: false });
  await new Promise(setImmediate);
  c.update('x', { title: 'fixed' });
  c.update('y', { done: false });
  store.map('todos/z').set('id', 'z');
  expect(c.problems.get()).toEqual([]);
  expect(c.query().ids.get()).toEqual(['x', 'y', 'z']);
});

test('a validator that throws or is asynchronous refuses writes and never breaks a read', async () => {
  const store = await openStore();
  store.map('c/x').set('id', 'x');
  store.map('c/x').set('a', 'text');
  for (const a of [z.string().refine(async () => true), z.string().refine(() => JSON.parse('{'))]) {
    const c = collection(store, defineCollection('c', { a }));
    expect(c.problems.get()).toHaveLength(1);
    expect(c.query().get()).toEqual([]);
    expect(codeThrown(() => c.insert({ a: 'text' }))).toBe('InvalidRow');
  }
});

test('writes join a batch, see its earlier writes, and vanish if it fails', async () => {
  const store = await openStore();
  const c = collection(store, todos);
  const ids: string[] = [];
  const compose = (): void => {
    const inserted = [c.insert({ title: 'a' }), c.insert({ title: 'b' })];
    ids.push(...inserted.map(({ id }) => id));
    c.update(ids.at(-1)!, { votes: 2 });
    expect(c.get(ids.at(-1)!)?.votes).toBe(2);
    c.query().get();
  };
  expect(() => store.batch(() => [compose(), JSON.parse('{')])).toThrow(SyntaxError);
  expect(c.query().get()).toEqual([]);
  await store.batch(compose);
  expect(c.query().ids.get()).toEqual(ids.slice(2));
});

test('a prefix separates collections, and a view applies its options', async () => {
  const store = await openStore();
  expect(collection(store, todos.under('u1/'))).toBe(collection(store, todos.under('u1/')));
  collection(store, todos.under('u1/')).insert({ id: 'x', title: 'mine' });
  expect([...store.keys()]).toEqual(['u1/todos/x']);
  expect(collection(store, todos).query().get()).toEqual([]);
  expect(codeThrown(() => collection(store.with({ w: 3 }), todos).insert({ title: 'a' }))).toBe('QuorumImpossible');
});

describe('the manual order', () => {
  const ordered = defineCollection('c', {}, { isOrdered: true });

  test('follows inserts and moves, also within a batch', async () => {
    const store = await openStore();
    const c = collection(store, ordered);
    const order = (): string => c.query().ids.get().join('');
    for (const id of 'cba') c.insert({ id });
    c.move('a', { after: null });
    c.insert({ id: 'd' }, { after: 'c' });
    expect(order()).toBe('acdb');
    store.batch(() => {
      for (const id of 'zy') c.insert({ id });
      c.insert({ id: 'x' }, { after: 'z' });
      c.insert({ id: 'w' }, { after: 'z' });
      c.move('a', {});
    });
    expect(order()).toBe('cdbzwxya');
    expect(codeThrown(() => c.move('a', { after: 'nobody' }))).toBe('ItemUnknown');
    expect(codeThrown(() => collection(store, todos).insert({ title: 'a' }, { after: null }))).toBe('InvalidOption');
  });

  test('can be added to rows that have none', async () => {
    const store = await openStore();
    for (const id of 'abcd') collection(store, defineCollection('c', {})).insert({ id });
    const c = collection(store, ordered);
    c.insert({ id: '0' });
    c.move('d', { after: 'a' });
    expect(c.query().ids.get().join('')).toBe('adbc0');
  });

  test('keeps one copy of a row that two replicas move, and none of a deleted one', async () => {
    const { a, b, sync } = await openPair();
    const [ca, cb] = [collection(a, ordered), collection(b, ordered)];
    for (const id of 'abcd') ca.insert({ id });
    await sync();
    ca.move('a', { after: 'c' });
    cb.move('a', { after: 'd' });
    ca.move('b', { after: 'd' });
    cb.delete('b');
    await sync();
    expect(ca.query().ids.get()).toEqual(cb.query().ids.get());
    expect(['cad', 'cda']).toContain(ca.query().ids.get().join(''));
  });
});
