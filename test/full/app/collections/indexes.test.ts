/** The indexes of a collection: what they spare, and that nothing which happens to a store makes them wrong. */
import 'fake-indexeddb/auto';
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { type } from 'arktype';
import * as v from 'valibot';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { z } from 'zod';
import {
  collection,
  type Definition,
  defineCollection,
  type DefinitionOptions,
  type Fields,
  set,
} from '../../../../src/app/collections/index.ts';
import { Layout } from '../../../../src/app/collections/indexes/layout.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { sourceOf } from '../../../../src/app/live/source.ts';
import { open as openTab } from '../../../../src/browser/open.ts';
import { IndexSets } from '../../../../src/core/replica/data/index-sets.ts';
import { compact, restore, type Store } from '../../../../src/index.ts';
import { compileChild } from '../../../support/processes/compile-child.ts';
import { indexed, indexKeysOf, observedOf, reading } from '../../../support/features/indexes.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { startValve, writeWithGap } from '../../../support/network/valve.ts';
import { MARKS_MAX } from '../../../../src/core/schema/index-keys.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const fields = { done: false, rank: 0 };
const tasks = defineCollection('tasks', fields, { indexes: [['done', 'rank']] });
const plain = defineCollection('tasks', fields);
const FIRST = { where: { done: false }, orderBy: 'rank', limit: 3 } as const;

type Space = Pick<Store, 'flush' | 'map'> & Parameters<typeof undoHistory>[0];

/** Every third row is done, so the first open ones are t1, t2 and t4. */
async function fill(store: Space, count: number, definition = tasks): Promise<void> {
  const { insert } = collection(store, definition);
  for (let rank = 0; rank < count; rank++) void insert({ id: `t${rank}`, rank, done: rank % 3 === 0 });
  await indexed(store);
}

/** Runs the query in a table of its own, and returns its ids and the number of rows that it read. */
function first(store: Space, definition: Definition<typeof fields> = tasks): [ids: string, rowCount: number] {
  const { name, fields, indexes, indexVersion } = definition;
  const { query } = collection(store, defineCollection(name, fields, { indexes: indexes as never, indexVersion }));
  const { result, rowCount } = reading(store, query(FIRST).ids.get);
  return [result.join(), rowCount];
}

const SCAN = Number.POSITIVE_INFINITY;
/** A row is also read while one of its tombstones is being dropped. */
const FEW: unknown = expect.toBeOneOf([3, 4]);

async function closedWith(count: number, definition = tasks): Promise<string> {
  const dir = temporaryDir();
  const store = await openStore({ dir });
  await fill(store, count, definition);
  await store.close();
  return dir;
}

describe('a query that fits an index', () => {
  test('reads only its rows after a restart, and one more when a row leaves', async () => {
    const store = await openStore({ dir: await closedWith(300) });
    const c = collection(store, tasks);
    const query = c.query(FIRST);
    expect(reading(store, query.ids.get)).toEqual({ result: ['t1', 't2', 't4'], rowCount: 3 });
    expect(reading(store, c.count({ where: { done: false } }).get)).toEqual({ result: 200, rowCount: 0 });
    const [, second] = query.get();
    await c.update('t1', { done: true });
    expect(reading(store, query.ids.get)).toEqual({ result: ['t2', 't4', 't5'], rowCount: 2 });
    expect(query.get()[0]).toBe(second);
    expect(c.get('t2')).toBe(second);
  });

  test('reads a few rows per write while a loop deletes its first row', async () => {
    const store = await openStore();
    await fill(store, 900);
    const c = collection(store, tasks);
    const { get } = c.query(FIRST).ids;
    const deleted: string[] = [];
    const { rowCount } = reading(store, () => {
      for (let [id] = get(); id !== undefined; [id] = get()) void c.delete(deleted[deleted.push(id) - 1]!);
    });
    expect([deleted.length, deleted.at(-1)]).toEqual([600, 't899']);
    expect(rowCount).toBeLessThan(4 * 600);
  });

  test('reads each row of a batch once, however many queries the batch makes', async () => {
    const store = await openStore();
    await fill(store, 30);
    const c = collection(store, tasks);
    const { rowCount } = reading(store, () =>
      store.batch(() => {
        for (let rank = 0; rank < 130; rank++)
          if (c.query({ where: { done: false, rank }, limit: 1 }).get().length === 0) void c.insert({ rank });
      }),
    );
    expect([c.count({ where: { done: false } }).get(), rowCount]).toEqual([130, 129]);
  });

  test('finds a row that a batch has deleted and inserted again', async () => {
    const store = await openStore({ dir: await closedWith(30) });
    const c = collection(store, tasks);
    const idsUpTo = (limit: number): string =>
      c
        .query({ ...FIRST, limit })
        .ids.get()
        .join();
    const seen: string[] = [];
    await store.batch(() => {
      void store.map('tasks/t1').clear();
      seen.push(idsUpTo(1));
      void c.insert({ id: 't1', rank: 1 });
      seen.push(idsUpTo(2));
    });
    expect(seen).toEqual(['t2', 't1,t2']);
  });

  test('keeps no row that has left its result, nor those of a scan while the index was built', async () => {
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc') as () => void;
    const store = await openStore({ dir: await closedWith(30, plain) });
    const c = collection(store, tasks);
    const rows: WeakRef<object>[] = [];
    const query = c.query({
      ...FIRST,
      where: (row) => rows.push(new WeakRef(row)) > 0,
      range: { done: { lt: true } },
      orderBy: ['done', 'rank'],
    });
    later(query.subscribe(() => {}));
    await indexed(store);
    await c.update('t1', { rank: 100 });
    const kept = (): unknown[] => [...new Set(rows.map((row) => row.deref()))].filter(Boolean);
    await until(() => (collect(), kept().length <= 3));
    expect(query.ids.get()).toEqual(['t2', 't4', 't5']);
  });

  test('sorts text in any locale without reading the other rows', async () => {
    const store = await openStore();
    const c = collection(store, defineCollection('words', { text: '' }, { indexes: ['text'] }));
    for (const text of ['z', 'ä', 'B', 'a', '10', '9']) void c.insert({ id: text, text });
    await indexed(store);
    const sorted = (locale?: string, limit = 6): string =>
      c.query({ orderBy: 'text', locale, limit }).ids.get().join(' ');
    expect(reading(store, () => sorted('en-u-kn', 2))).toEqual({ result: '9 10', rowCount: 2 });
    expect([sorted(), sorted('sv'), sorted('binary')]).toEqual(['10 9 a ä B z', '10 9 a B z ä', '10 9 B a z ä']);
    expect(c.count({ range: { text: { gte: 'a', lt: 'b' } } }).get()).toBe(2);
  });

  test('shows a batch in one step, and its own writes meanwhile', async () => {
    const member = await openStore({ storage: 'memory', listen: { port: 0 } });
    const valve = await startValve(member);
    const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [valve.url] });
    collection(leaf, tasks);
    await fill(member, 30);
    await until(() => leaf.has('tasks/t29') && sourceOf(leaf).isSettled && !sourceOf(leaf).isLoading);
    await indexed(leaf);
    // No wait ends on a busy machine.
    vi.spyOn(performance, 'now').mockReturnValue(performance.now());
    valve.shutAtComplete();
    const theirs = collection(member, tasks);
    await writeWithGap(member, () => [theirs.update('t1', { rank: 50 }), theirs.update('t20', { rank: 0 })]);
    await until(() => leaf.map('tasks/t20').get('rank') === 0);
    await collection(leaf, tasks).update('t2', { done: true });
    expect(first(leaf)).toEqual(['t1,t4,t5', 5]);
    vi.restoreAllMocks();
    valve.open();
    await until(() => sourceOf(leaf).isSettled);
    expect(first(leaf)[0]).toBe('t20,t4,t5');
  });

  test('follows an undo, an expiry and a large delete', async () => {
    const store = await openStore();
    await fill(store, 30);
    const history = undoHistory(store, { groupMs: 0 });
    await collection(store, tasks).delete('t1');
    expect(first(store)[0]).toBe('t2,t4,t5');
    await history.undo();
    await store.map('tasks/t2').set('id', 't2', { ttlMs: 60_000 });
    expect(first(store)[0]).toBe('t1,t2,t4');
    vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 120_000);
    vi.spyOn(console, 'warn').mockImplementation(() => {});
    expect(first(store)[0]).toBe('t1,t4,t5');
    await store.batch(() => Array.from({ length: 300 }, (_, i) => store.map('tasks/t1').set(`${i}`, i)));
    const removal = collection(store, tasks).delete('t1');
    expect([
      first(store)[0],
      collection(store, tasks)
        .count({ where: { done: false } })
        .get(),
    ]).toEqual(['t4,t5,t7', 18]);
    await removal;
  });

  test('follows a leaf that drops the rows and fetches them again', async () => {
    const member = await openStore({ storage: 'memory', listen: { port: 0 } });
    await fill(member, 30);
    const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [member.address!], interests: ['tasks/'] });
    collection(leaf, tasks);
    for (const [prefix, ids] of [
      ['tasks/t2', 't2,t20,t22'],
      ['tasks/', 't1,t2,t4'],
    ] as const) {
      await leaf.hold([prefix]);
      await leaf.synced();
      await until(() => sourceOf(leaf).isSettled && leaf.has('tasks/t1') === (prefix === 'tasks/'));
      await indexed(leaf);
      expect(first(leaf)).toEqual([ids, 3]);
    }
  });

  test('works in a named space of a member', async () => {
    const member = await openMember();
    await member.spaces.enable();
    const team = await member.space('team:1');
    await fill(team, 30);
    expect(first(team)).toEqual(['t1,t2,t4', 3]);
    expect(indexKeysOf(member)).toEqual([]);
  });

  test('works in a follower tab, with writes that the leader lacks, and after that tab takes over', async () => {
    Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
    const [leader, follower] = [await openTab({ name: 'indexes' }), await openTab({ name: 'indexes' })] as [
      Store,
      Store,
    ];
    for (const tab of [leader, follower]) later(() => tab.close());
    await fill(leader, 30);
    await until(() => indexKeysOf(follower).length === indexKeysOf(leader).length);
    expect(first(follower)).toEqual(['t1,t2,t4', 3]);
    const write = collection(follower, tasks).update('t20', { rank: -1 });
    expect(first(follower)).toEqual(['t20,t1,t2', 4]);
    await write;
    await leader.close();
    await until(() => observedOf(follower).isMirror !== true);
    await collection(follower, tasks).update('t1', { done: true });
    await indexed(follower);
    expect(first(follower)).toEqual(['t20,t2,t4', 3]);
  });
});

describe('an index stays right', () => {
  test('after writes by a process without the collection', async () => {
    const dir = await closedWith(300);
    let store = await openStore({ dir });
    await Promise.all([store.map('tasks/t1').set('done', true), store.map('tasks/t200').set('rank', -1)]);
    await store.close();
    store = await openStore({ dir });
    expect(first(store)).toEqual(['t200,t2,t4', 5]);
    await indexed(store);
    expect(first(store)).toEqual(['t200,t2,t4', 3]);
  });

  test('and keeps no value of a row that is evicted by a process without the collection', async () => {
    const member = await openStore({ storage: 'memory', listen: { port: 0 } });
    await fill(member, 30);
    const options = { dir: temporaryDir(), role: 'leaf', join: [member.address!] } as const;
    let leaf = await openStore({ ...options, interests: ['tasks/'] });
    collection(leaf, tasks);
    await leaf.synced();
    await indexed(leaf);
    expect(indexKeysOf(leaf)).toHaveLength(61);
    await leaf.close();
    leaf = await openStore(options);
    await leaf.hold(['other']);
    await until(() => indexKeysOf(leaf).length === 1);
    expect(first(leaf)).toEqual(['', 0]);
  });

  test('when the value changes with which a validator replaces an invalid one', async () => {
    const [dir, indexes] = [await closedWith(30, plain), [['done', 'rank']] as const];
    for (const [fallback, ids] of [
      [99, 't1,t2,t4'],
      [-1, 't10,t11,t13'],
    ] as const) {
      const store = await openStore({ dir });
      const definition = defineCollection(
        'tasks',
        { ...fields, rank: z.number().max(9).catch(fallback) },
        { indexes },
      ) as never;
      expect(first(store, definition)).toEqual([ids, SCAN]);
      await indexed(store);
      expect(first(store, definition)).toEqual([ids, 3]);
      await store.close();
    }
  });

  test('and small after more such writes than it notes', async () => {
    const store = await openStore({ dir: await closedWith(30) });
    await store.map('tasks/t20').set('rank', -1);
    for (let i = 0; i <= MARKS_MAX; i += 1_000)
      await store.batch(() => Array.from({ length: 1_000 }, (_, j) => store.register(`tasks/x${i + j}`).set(1)));
    expect(indexKeysOf(store).length).toBeLessThan(MARKS_MAX + 100);
    expect(first(store)).toEqual(['t20,t1,t2', SCAN]);
    await indexed(store);
    expect([first(store), indexKeysOf(store).length]).toEqual([['t20,t1,t2', 3], 61]);
  });

  test('after writes by a release that knows no indexes', async () => {
    const dir = await closedWith(30);
    const save = vi.spyOn(IndexSets.prototype, 'save').mockImplementation(() => {});
    let store = await openStore({ dir });
    await store.map('tasks/t20').set('rank', -1);
    await store.close();
    save.mockRestore();
    store = await openStore({ dir });
    expect(first(store)).toEqual(['t20,t1,t2', SCAN]);
    await indexed(store);
    expect(first(store)).toEqual(['t20,t1,t2', 3]);
  });

  test('after kill -9 during its build, which then continues', { timeout: 120_000 }, async () => {
    const dir = await closedWith(3_000, plain);
    const child = spawnSync(process.execPath, [await compileChild('index-child'), dir]);
    expect(child.signal, String(child.stderr)).toBe('SIGKILL');
    const store = await openStore({ dir });
    const [head] = indexKeysOf(store);
    expect(first(store)).toEqual(['t1,t2,t4', SCAN]);
    await indexed(store);
    expect([first(store), indexKeysOf(store)[0], indexKeysOf(store).length]).toEqual([['t1,t2,t4', 3], head, 6_001]);
  });

  test('after a compaction, and in a store that is restored from a backup', async () => {
    const [dir, restored, file] = [await closedWith(30), temporaryDir(), join(temporaryDir(), 'backup')];
    await compact({ dir });
    expect(await findingsInDir(dir)).toEqual([]);
    let store = await openStore({ dir });
    expect(first(store)).toEqual(['t1,t2,t4', 3]);
    await writeFile(file, store.backup());
    await restore({ dir: restored, files: [file] });
    store = await openStore({ dir: restored, alone: true });
    expect(first(store)).toEqual(['t1,t2,t4', SCAN]);
    await indexed(store);
    expect(first(store)).toEqual(['t1,t2,t4', 3]);
  });

  test.each(['head', 'entry', 'row'])('with a corrupt %s', async (what) => {
    const dir = await closedWith(30);
    let store = await openStore({ dir });
    const keys = indexKeysOf(store);
    const key = { head: keys[0], entry: keys[1], row: keys.find((each) => each.endsWith('rt1')) }[what]!;
    const stored = observedOf(store).engine.store;
    stored.put(
      key,
      stored.get(key)!.map((byte, i) => (i === 1 ? byte ^ 1 : byte)),
    );
    await store.close();
    store = await openStore({ dir });
    if (what === 'row') await collection(store, tasks).update('t1', { rank: 0 });
    expect(first(store)[0]).toBe('t1,t2,t4');
    await indexed(store);
    expect([first(store), indexKeysOf(store).length]).toEqual([['t1,t2,t4', 3], 61]);
  });

  test('for two definitions with one name, and goes once it is unused', async () => {
    const dir = await closedWith(30);
    const negated = { done: false, rank: z.number().transform((n) => -n) };
    const other = defineCollection('tasks', negated, { indexes: [['done', 'rank']] }) as never;
    let store = await openStore({ dir });
    expect(first(store, other)).toEqual(['t29,t28,t26', SCAN]);
    await store.map('tasks/t1').set('rank', 99);
    await indexed(store);
    expect([first(store, other), first(store)[0]]).toEqual([['t1,t29,t28', 3], 't2,t4,t5']);
    await store.close();
    vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 32 * 86_400_000);
    store = await openStore({ dir });
    collection(store, plain);
    await indexed(store);
    expect(indexKeysOf(store)).toEqual([]);
  });

  test('and few after many versions of the app', async () => {
    const dir = await closedWith(30);
    for (let indexVersion = 1; indexVersion <= 4; indexVersion++) {
      const store = await openStore({ dir });
      collection(store, defineCollection('tasks', fields, { indexes: [['done', 'rank']], indexVersion }));
      await indexed(store);
      expect(indexKeysOf(store)).toHaveLength(61 * Math.min(1 + indexVersion, 3));
      await store.close();
    }
  });

  test('when a default changes that some rows show', async () => {
    const dir = await closedWith(30);
    let store = await openStore({ dir });
    collection(store, tasks);
    await store.map('tasks/t20').delete('rank');
    expect(first(store)).toEqual(['t20,t1,t2', FEW]);
    await store.close();
    store = await openStore({ dir });
    const changed = defineCollection('tasks', { ...fields, rank: 3 }, { indexes: [['done', 'rank']] });
    expect(first(store, changed)).toEqual(['t1,t2,t20', SCAN]);
    await indexed(store);
    expect(first(store, changed)).toEqual(['t1,t2,t20', FEW]);
  });

  test('with a default that differs each time, and stops rebuilding', async () => {
    const store = await openStore();
    await fill(store, 30, plain);
    let time = 0;
    const c = collection(
      store,
      defineCollection('tasks', { ...fields, at: z.number().default(() => ++time) }, { indexes: ['at'] }),
    );
    await indexed(store);
    const times = c
      .query({ orderBy: 'at', limit: 30 })
      .get()
      .map(({ at }) => at);
    expect([times.length, indexKeysOf(store)]).toEqual([30, []]);
    expect(times).toEqual(times.toSorted((a, b) => a - b));
  });
});

test.each([
  ['zod', (max: number) => z.object({ a: z.string().max(max) }).transform(({ a }) => a)],
  ['a zod refinement', (max: number) => z.string().refine(() => false, { when: max > 5 ? () => true : () => false })],
  ['valibot', (max: number) => v.pipe(v.string(), v.maxLength(max))],
  ['arktype', (max: number) => type('string').atMostLength(max)],
])('an index changes with a validator of %s that matters to it, and only then', (_, validatorOf) => {
  const signature = (fields: Fields, indexVersion?: number): string =>
    new Layout(defineCollection('rows', fields, { indexes: ['title'], indexVersion })).signature;
  const title = validatorOf(5);
  const original = signature({ title });
  for (const value of ['a', { a: 'a' }]) void title['~standard'].validate(value);
  expect([signature({ title }), signature({ added: 0, title: validatorOf(5) })]).toEqual([original, original]);
  const changed = [
    signature({ title: validatorOf(6) }),
    signature({ title, required: title }),
    signature({ title }, 2),
  ];
  expect(changed).not.toContain(original);
});

test('the types allow only fields in an index, and options that name none for any fields', () => {
  const options: DefinitionOptions = { isOrdered: true };
  expect(defineCollection('tasks', fields, options).isOrdered).toBe(true);
  // @ts-expect-error -- there is no such field
  expect(() => defineCollection('tasks', fields, { indexes: ['rnak'] })).toThrow('rnak');
});

test('a misspelt option is warned of', () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  defineCollection('tasks', fields, { index: ['rank'] } as never).under('team/');
  expect(warn.mock.calls).toEqual([[expect.stringContaining('the option index of the collection tasks')]]);
});

test('bad indexes, ranges, locales and cursors are refused', async () => {
  for (const indexes of [
    'rank',
    ['nope'],
    [['rank', 'rank']],
    [['tags', 'marks']],
    [null],
    [[['rank', 'up']]],
    Array(17).fill('rank'),
  ])
    expect(
      codeThrown(() => defineCollection('a', { rank: 0, tags: set(), marks: set() }, { indexes: indexes as never })),
    ).toBe('InvalidOption');
  const store = await openStore();
  await fill(store, 9);
  const c = collection(store, tasks);
  const { next } = c.page(FIRST).get();
  expect(next).toMatch(/^[\w-]+$/);
  const ranges = [
    1,
    { nope: {} },
    { rank: 1 },
    { rank: { over: 1 } },
    { rank: { gt: null } },
    { rank: { gt: Number.NaN } },
  ];
  for (const bad of [
    ...ranges.map((range) => ({ range })),
    ...['', 'no such', 'qq', 1].map((locale) => ({ locale })),
    ...['', 'x', 1, null].map((after) => ({ after })),
    { after: next, orderBy: ['rank', 'desc'] },
    { after: next, locale: 'sv' },
    { orderBy: () => 0 },
    { limit: 0 },
    { limit: undefined },
  ])
    expect([bad, codeThrown(() => c.page({ ...FIRST, ...bad } as never))]).toEqual([bad, 'InvalidOption']);
  expect(codeThrown(() => c.count(FIRST))).toBe('InvalidOption');
});
