/** `queryAcross`: its rows, and whether it says that they are complete. In React: test/daily/e2e/browser/react-across.test.ts. */
import 'fake-indexeddb/auto';
import fc from 'fast-check';
import { describe, expect, expectTypeOf, test } from 'vitest';
import { WebSocket } from 'ws';
import {
  childCount,
  collection,
  defineCollection,
  has,
  queryAcross,
  ref,
  type RowsAcross,
  set,
  anything,
} from '../../../../src/app/collections/index.ts';
import type { Live } from '../../../../src/app/live/index.ts';
import { open as openTab } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type Space, type Store } from '../../../../src/index.ts';
import { runs } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { openProxied } from '../../../support/features/files.ts';
import { indexed, reading } from '../../../support/features/indexes.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { holdersOf, openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
Object.defineProperty(globalThis, 'navigator', { value: { locks: new FakeLocks() }, configurable: true });
afterEachTidy();

const fields = { title: '', rank: 0, tags: set<string>() };
const tasks = defineCollection('tasks', fields, { indexes: ['rank', ['tags', 'rank']] });

async function openSpaces(...names: string[]): Promise<Space[]> {
  const [member] = await openCluster(1);
  return Promise.all(names.map((name) => member!.space(name)));
}

/** The answer as a subscriber has it. */
function following<R>(live: Live<R>): { value: R; all: R[]; stop: () => void } {
  const seen = { value: live.get(), all: [] as R[], stop: () => {} };
  seen.stop = live.subscribe((value) => void seen.all.push((seen.value = value)));
  return seen;
}

const textOf = ({ rows, count, isLoading, missing }: RowsAcross<{ id: string }>): string =>
  [
    ...rows.map(({ space, row }) => `${space.name}/${row.id}`),
    `of ${count}`,
    ...(isLoading ? ['loading'] : []),
    ...missing.map(({ name, reason }) => `${name}:${reason}`),
  ].join(' ');

test('it equals a plain evaluation over arrays while rows change, and unchanged parts keep their identity', async () => {
  const names = ['b', 'a', 'é', 'Z'];
  const spaces = await openSpaces(...names);
  const values = fc.record({
    title: fc.constantFrom('tea', 'rice', 'salt'),
    rank: fc.nat(3),
    tags: fc.subarray(['x', 'y']),
  });
  const change = fc.record({ at: fc.nat(3), id: fc.constantFrom('p', 'q', 'r', 's', 't'), to: fc.option(values) });
  const query = fc.record({
    list: fc.array(fc.nat(3), { maxLength: 6 }),
    tag: fc.option(fc.constantFrom('x', 'y'), { nil: undefined }),
    least: fc.nat(2),
    order: fc.constantFrom('id', 'rank', 'title', 'function'),
    sign: fc.constantFrom(1, -1),
    limit: fc.option(fc.nat(7), { nil: undefined, freq: 3 }),
  });
  const compare = (a: string | number, b: string | number): number => (a < b ? -1 : a > b ? 1 : 0);
  let runCount = 0;
  await fc.assert(
    fc.asyncProperty(
      query,
      fc.array(change, { minLength: 10, maxLength: 40 }),
      fc.boolean(),
      async (q, changes, isIndexed) => {
        const definition = (isIndexed ? tasks : defineCollection('tasks', fields)).under(`${runCount++}/`);
        const tables = spaces.map((space) => collection(space, definition));
        await Promise.all(spaces.map(indexed));
        const { list, tag, least, order, sign, limit } = q;
        const live = queryAcross(
          list.map((at) => spaces[at]!),
          definition,
          {
            where: tag === undefined ? {} : { tags: has(tag) },
            range: { rank: { gte: least ?? anything() } },
            orderBy: order === 'function' ? (a, b) => sign * (a.rank - b.rank) : [order, sign === 1 ? 'asc' : 'desc'],
            limit,
          },
        );
        const seen = following(live);
        const model = new Map<string, { name: string; id: string; title: string; rank: number; tags: string[] }>();
        for (const { at, id, to } of changes) {
          const [before, key] = [seen.value, `${names[at]}/${id}`];
          if (to === null) void tables[at]!.delete(id);
          else void (model.has(key) ? tables[at]!.update(id, to) : tables[at]!.insert({ id, ...to }));
          if (to === null) model.delete(key);
          else model.set(key, { name: names[at]!, id, ...to });

          const by = order === 'function' ? 'rank' : order;
          const matching = [...model.values()]
            .filter(({ name }) => list.includes(names.indexOf(name)))
            .filter(({ tags, rank }) => (tag === undefined || tags.includes(tag)) && rank >= least)
            .sort((a, b) => sign * compare(a[by], b[by]) || compare(a.id, b.id) || compare(a.name, b.name));
          const plain = ({ rows }: typeof before): object[] =>
            rows.map(({ space, row }) => ({ name: space.name, ...row, tags: [...row.tags].sort() }));
          const after = seen.value;
          expect({ ...after, rows: plain(after) }).toEqual({
            rows: matching.slice(0, limit),
            count: matching.length,
            isLoading: false,
            missing: [],
          });
          expect(live.get()).toBe(after);
          const isSame = JSON.stringify(plain(before)) === JSON.stringify(plain(after));
          expect([after.rows === before.rows, after === before]).toEqual([
            isSame,
            isSame && before.count === after.count,
          ]);
          for (const item of after.rows) {
            const earlier = before.rows.find(({ space, row }) => space === item.space && row.id === item.row.id);
            if (earlier !== undefined && `${item.space.name}/${item.row.id}` !== key) expect(item).toBe(earlier);
          }
        }
        seen.stop();
      },
    ),
    { numRuns: runs(40) },
  );
});

test('each space reads at most `limit` rows, and none again for another list', async () => {
  const spaces = await openSpaces('a', 'b', 'c');
  for (const space of spaces) {
    const { insert } = collection(space, tasks);
    await space.batch(() => Array.from({ length: 200 }, (_, rank) => insert({ id: `t${rank}`, rank, tags: ['x'] })));
    await indexed(space);
  }
  const options = { where: { tags: has('x') }, orderBy: 'rank', limit: 4 } as const;
  const first = queryAcross(spaces, tasks, options);
  const { result, rowCount } = reading(spaces[1]!, first.get);
  expect([textOf(result), rowCount]).toEqual(['a/t0 b/t0 c/t0 a/t1 of 600', 4]);
  expect(queryAcross(spaces.toReversed(), tasks, { ...options })).toBe(first);
  const second = reading(spaces[1]!, queryAcross(spaces.slice(1), tasks, options).get);
  expect([textOf(second.result), second.rowCount]).toEqual(['b/t0 c/t0 b/t1 c/t1 of 400', 0]);
  expect(second.result.rows[0]).toBe(first.get().rows[1]);

  const after = collection(spaces[0]!, tasks)
    .page({ ...options, limit: 199 })
    .get().next;
  expect(textOf(queryAcross(spaces, tasks, { ...options, after }).get())).toBe('a/t199 b/t199 c/t199 of 600');
});

test('it searches, includes from the same space, and follows the manual order', async () => {
  const notes = defineCollection('notes', { text: '' }, { search: ['text'], isOrdered: true });
  const stars = defineCollection('stars', { note: ref(notes, { onDelete: 'cascade' }) });
  const [a, b] = (await openSpaces('a', 'b')) as [Space, Space];
  for (const space of [a, b])
    for (const text of ['Tea', 'Rice', 'Téapot']) void collection(space, notes).insert({ id: text, text });
  const live = queryAcross([a, b], notes, {
    search: 'tea',
    orderBy: 'id',
    limit: 3,
    include: { n: childCount(stars) },
  });
  const seen = following(live);
  const before = seen.value;
  expect(textOf(before)).toBe('a/Tea b/Tea a/Téapot of 4');
  void collection(b, stars).insert({ note: 'Tea' });
  expectTypeOf(seen.value.rows[0]!.row.n).toEqualTypeOf<number>();
  expect(seen.value.rows.map(({ row }) => row.n)).toEqual([0, 1, 0]);
  expect(seen.value.rows.map((item, at) => item === before.rows[at])).toEqual([true, false, true]);

  const ordered = following(queryAcross([a, b], notes, { where: { id: 'Rice' } }));
  void collection(a, notes).move('Rice', { after: 'Téapot' });
  expect(textOf(ordered.value)).toBe('b/Rice a/Rice of 2');
});

test('it refuses wrong arguments, also with an empty list', async () => {
  const [[a], [otherA]] = [await openSpaces('a'), await openSpaces('a')];
  const store = await openStore();
  for (const call of [
    () => queryAcross(['a'] as never, tasks),
    () => queryAcross([store] as never, tasks),
    () => queryAcross(a as never, tasks),
    () => queryAcross([a!, otherA!], tasks),
    () => queryAcross([a!], 'tasks' as never),
    () => queryAcross([], tasks, { include: { n: childCount(tasks) } }),
    () => queryAcross([], tasks, { limit: -1 }),
    () => queryAcross([], tasks, { where: { nothing: 1 } as never }),
  ])
    expect(codeThrown(call)).toBe('InvalidOption');
});

test('on a member, a guest copy loads, and a closed or deleted space is missing', async () => {
  const members = await openCluster(2, { copies: 1 });
  const { holders, others } = holdersOf(members, 'a');
  const [holder, guest] = [holders[0]!, others[0]!];
  for (const name of ['a', 'b']) {
    await using space = await holder.space(name);
    await collection(space, tasks).insert({ id: 't' });
    await space.synced();
  }
  const [a, b, again] = await Promise.all(['a', 'b', 'b'].map((name) => guest.space(name)));
  const seen = following(queryAcross([a!, b!, again!], tasks));
  await eventually(() => expect(textOf(seen.value)).toBe('a/t b/t of 2'));
  expect(new Set(seen.all.map(textOf).filter((text) => !/loading|unsynced/.test(text))).size).toBe(1);
  await b!.close();
  await eventually(() => expect(textOf(seen.value)).toBe('a/t of 1 b:failed'));
  expect(seen.value.missing[0]?.error).toMatchObject({ code: 'StorageClosed' });
  await holder.spaces.delete('a');
  await eventually(() => expect(textOf(seen.value)).toBe('of 0 a:deleted b:failed'));
  expect(textOf(following(queryAcross([a!, b!], tasks, { limit: 1 })).value)).toBe('of 0 a:deleted b:failed');
});

describe.each(['a leaf', 'a follower tab'])('in %s', (place) => {
  async function setUp() {
    const key = generateKey();
    const refused = new Set<string>();
    const { member, proxy } = await openProxied({
      key,
      authorize: ({ space }) => (refused.has(space) ? null : 'write'),
    });
    await member.spaces.enable({ copies: 1 });
    for (const name of ['a', 'b', 'c']) {
      await using space = await member.space(name);
      await collection(space, tasks).insert({ id: 't' });
    }
    const options = { join: [proxy.url], token: issueToken(key, { user: 'ann' }) };
    const dir = temporaryDir();
    let opened: Store[] = [];
    later(() => Promise.all(opened.map((store) => store.close())));
    /** Restarts the device, and follows these spaces. */
    async function start(...names: string[]) {
      for (const store of opened.toReversed()) await store.close();
      const tab = (): Promise<Store> => openTab({ ...options, name: dir });
      opened = place === 'a leaf' ? [await openStore({ ...options, role: 'leaf', dir })] : [await tab(), await tab()];
      const store = opened.at(-1)!;
      const spaces = await Promise.all(names.map((name) => store.space(name)));
      const seen = following(queryAcross(spaces, tasks));
      const shows = (text: string): Promise<void> => eventually(() => expect(textOf(seen.value)).toBe(text));
      /** The answers so far that claimed to be complete. */
      const complete = (): string[] => [...new Set(seen.all.map(textOf).filter((text) => /of \d+$/.test(text)))];
      return { store, spaces, seen, shows, complete };
    }
    return { member, proxy, refused, start };
  }

  test('a space that has never synced is missing while offline, also with own rows and after a restart', async () => {
    const { proxy, start } = await setUp();
    const first = await start('a', 'empty');
    await first.shows('a/t of 1');
    expect(first.complete()).toEqual(['a/t of 1']);

    proxy.cut();
    const second = await start('a', 'b', 'empty');
    await collection(second.spaces[1]!, tasks).insert({ id: 'own' });
    await second.shows('b/own a/t of 2 b:unsynced');
    expect(second.complete()).toEqual([]);

    const third = await start('a', 'b');
    expect(textOf(third.seen.value)).toBe('b/own a/t of 2 b:unsynced');
    proxy.mend();
    await third.shows('b/own a/t b/t of 3');
    expect(third.complete()).toEqual(['b/own a/t b/t of 3']);
    expect(third.spaces[1]!.status().hasSynced).toBe(true);
  });

  test('a lost, a deleted and a dropped space are missing, and a regained one loads again', async () => {
    const { member, refused, start } = await setUp();
    const { store, seen, shows, complete } = await start('a', 'b', 'c');
    await shows('a/t b/t c/t of 3');
    refused.add('a');
    await member.spaces.reauthorize({ user: 'ann' });
    await shows('b/t c/t of 2 a:lost');
    seen.all.length = 0;
    refused.clear();
    await member.spaces.reauthorize({ user: 'ann' });
    await shows('a/t b/t c/t of 3');
    expect(complete()).toEqual(['a/t b/t c/t of 3']);

    await member.spaces.delete('b');
    await shows('a/t c/t of 2 b:deleted');
    await store.device.drop('c');
    await shows('a/t of 1 b:deleted c:failed');
  });
});
