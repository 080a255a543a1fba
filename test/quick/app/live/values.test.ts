/** Live values of handles, prefixes and the status. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import type { Store } from '../../../../src/index.ts';
import { type Live, live, liveStatus } from '../../../../src/app/live/index.ts';
import { sourceOf } from '../../../../src/app/live/source.ts';
import { runs } from '../../../support/effort.ts';
import { openPair } from '../../../support/features/pair.ts';
import { afterEachTidy, codeThrown, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

function record<T>(value: Live<T>): T[] {
  const seen: T[] = [];
  later(value.subscribe((each) => seen.push(each)));
  return seen;
}

test('a local write notifies before it returns, a batch once, and becoming durable not again', async () => {
  const store = await openStore();
  const seen = record(live(store.map('m')));
  store.map('m').set('a', 1);
  expect(seen).toEqual([{}, { a: 1 }]);
  await store.batch(() => {
    store.map('m').set('b', 2);
    store.map('m').field('c').counter().add(3);
    expect(seen).toHaveLength(2);
  });
  await store.map('other').set('a', 1);
  await store.map('m').set('a', 1);
  expect(seen).toEqual([{}, { a: 1 }, { a: 1, b: 2, c: 3 }]);
});

test('a remote batch notifies once', async () => {
  const { a, b, sync } = await openPair();
  const seen = record(live(b, 'k'));
  a.batch(() => ['k1', 'k2', 'k3'].map((key) => a.register(key).set(key)));
  await sync();
  expect(seen.map((keys) => keys.map(({ value }) => value))).toEqual([[], ['k1', 'k2', 'k3']]);
});

test('snapshots are frozen and keep their unchanged parts', async () => {
  const store = await openStore();
  type Shape = { big: { list: object[]; when: Date }; inner: object };
  const map = store.map('m');
  map.set('big', { list: [{ x: 1 }, { x: 2 }], when: new Date(5) });
  map.field('inner').map().set('n', 1);
  const first = live(map).get() as Shape;
  expect(Object.isFrozen(first) && Object.isFrozen(first.big.list[0])).toBe(true);
  map.set('big', { list: [{ x: 1 }, { x: 3 }], when: new Date(5) });
  const second = live(store.map('m')).get() as Shape;
  expect(second.big.list[1]).toEqual({ x: 3 });
  expect(first.big.list[1]).toEqual({ x: 2 });
  expect(second.inner).toBe(first.inner);
  expect(second.big.list[0]).toBe(first.big.list[0]);
  expect(second.big.when).toBe(first.big.when);
});

test('a change reads one record, with or without subscribers', async () => {
  const store = await openStore();
  store.batch(() => {
    for (let i = 0; i < 500; i++) store.list<number>('l').push(i);
  });
  const value = live(store.list<number>('l'));
  const before = value.get();
  const [scan, entries] = (['scan', 'entries'] as const).map((name) => vi.spyOn(sourceOf(store), name));
  store.list<number>('l').set(7, -7);
  expect(value.get()[7]?.value).toBe(-7);
  record(value);
  store.list<number>('l').set(8, -8);
  expect(value.get()[9]).toBe(before[9]);
  expect([scan!.mock.calls.length, entries!.mock.calls.length]).toEqual([0, 2]);
});

test('a value that nobody has read for very many changes is still right, and keeps its identity', async () => {
  const store = await openStore();
  store.map('m').set('same', { x: 1 });
  const value = live(store.map('m'));
  const { same } = value.get();
  store.map('m').set('n', 1);
  for (let round = 0; round < 3; round++)
    await store.batch(() => {
      for (let i = 0; i < 8_000; i++) store.register(`k${i}`).set(round);
    });
  expect(value.get()).toEqual({ same: { x: 1 }, n: 1 });
  expect(value.get()['same']).toBe(same);
});

test('a listener sees all values of one step, may write, and cannot harm others by throwing', async () => {
  const store = await openStore();
  const error = vi.spyOn(console, 'error').mockImplementation(() => {});
  later(() => error.mockRestore());
  const [x, y] = [live(store.counter('x')), live(store.counter('y'))];
  const pairs: number[][] = [];
  x.subscribe((value) => {
    pairs.push([value, y.get()]);
    if (value === 1) store.counter('z').add(1);
    if (value > 0) throw new Error('listener');
  });
  const [ys, zs] = [record(y), record(live(store.counter('z')))];
  await store.batch(() => ['x', 'y'].map((key) => store.counter(key).add(1)));
  expect([pairs, ys, zs]).toEqual([
    [
      [0, 0],
      [1, 1],
    ],
    [0, 1],
    [0, 1],
  ]);
  expect(error).toHaveBeenCalledOnce();
});

test('a batch that fails leaves no trace in a value that was first read inside it', async () => {
  const store = await openStore();
  const value = live(store.register('r'));
  const fail = (): unknown =>
    store.batch(() => {
      store.register('r').set('never');
      value.get();
      throw new Error('no');
    });
  expect(fail).toThrow('no');
  expect(value.get()).toBeUndefined();
});

test('a value that was read before a batch shows each of its writes, and notifies only at its end', async () => {
  const store = await openStore();
  const value = live(store.counter('n'));
  const seen = record(value);
  await store.batch(() => {
    for (let turn = 0; turn < 3; turn++) void store.counter('n').add(value.get() + 1);
  });
  expect(seen).toEqual([0, 7]);
});

test('a value disappears when it expires', async () => {
  const store = await openStore();
  const seen = record(live(store.register('r')));
  store.register('r').set('soon gone', { ttlMs: 200 });
  await until(() => seen.length === 3);
  expect(seen).toEqual([undefined, 'soon gone', undefined]);
});

test('views and list items give live values too, and anything else is refused', async () => {
  const store = await openStore();
  expect(live(store.with({ w: 'one' }).counter('c'))).toBe(live(store.counter('c')));
  const item = store.list('l').add();
  const seen = record(live(item.map()));
  item.map().set('a', 1);
  expect(seen).toEqual([{}, { a: 1 }]);
  for (const bad of [undefined, 'key', {}, store, store.key('k')])
    expect(codeThrown(() => live(bad as never))).toBe('InvalidOption');
});

test('the status is stable within a turn, and follows the connection and closing', async () => {
  const { a, b } = await openPair();
  const status = liveStatus(b);
  expect(status.get()).toBe(status.get());
  const seen = record(status);
  await a.close();
  await until(() => seen.at(-1)?.sync === 'cut off');
  await b.close();
  await until(() => seen.at(-1)?.state === 'closed');
});

const name = fc.constantFrom('a', 'ab', 'é', '__proto__');
const small = fc.nat(3);
const operation = fc.tuple(fc.boolean(), fc.nat(13), name, small, small);

function perform(store: Store, kind: number, field: string, i: number, j: number): unknown {
  const list = store.list('k:list');
  const map = store.map('k:map');
  const inList = (action: () => unknown): unknown => list.length > 0 && action();
  return [
    () => store.register('k:register').set({ i, [field]: [j] }),
    () => store.counter('k:counter').add(i - 1),
    () => store.flag('k:flag', { wins: 'off' })[i % 2 ? 'enable' : 'disable'](),
    () => store.set('k:set')[i % 3 ? 'add' : 'remove'](j % 2 ? field : j),
    () => map.set(field, i === 0 ? null : i),
    () => map.field(field).counter().add(j),
    () => map.field(field).map().field(`${i}`).set({ wins: 'off' })[j ? 'add' : 'remove'](i),
    () => map.field(field).list().insert(i, j),
    () => map.delete(field),
    () => list.insert(i, j),
    () => list.add().map().set(field, i),
    () => inList(() => list.move(i % list.length, j)),
    () => inList(() => list.delete(i % list.length)),
    () => store.delete(['k:register', 'k:counter', 'k:set', 'k:map'][i]!),
  ][kind]!();
}

const liveOf = (store: Store): Live<unknown>[] => [
  live(store.register('k:register')),
  live(store.counter('k:counter')),
  live(store.flag('k:flag', { wins: 'off' })),
  live(store.set('k:set')),
  live(store.map('k:map')),
  live(store.map('k:map').field('a').counter()),
  live(store.list('k:list')),
  live(store, 'k:'),
];

const freshOf = (store: Store): unknown[] => [
  store.register('k:register').get(),
  store.counter('k:counter').get(),
  store.flag('k:flag', { wins: 'off' }).get(),
  [...store.set('k:set')],
  store.map('k:map').toObject(),
  store.map('k:map').field('a').counter().get(),
  Array.from(store.list('k:list').items(), ({ id, value }) => ({ id, value })),
  Array.from(store.scan('k:'), ({ key, type, value }) => ({ key, type, value: value() })),
];

test('after any history of two replicas, each live value equals a fresh read', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.array(operation, { maxLength: 12 }), { minLength: 2, maxLength: 6 }),
      async (rounds) => {
        const { a, b, sync } = await openPair();
        const told = liveOf(a).map(record);
        const polled = liveOf(b);
        for (const round of rounds) {
          for (const [isA, ...rest] of round) {
            perform(isA ? a : b, ...rest);
            expect(told.map((seen) => seen.at(-1))).toEqual(freshOf(a));
          }
          await sync();
          expect(told.map((seen) => seen.at(-1))).toEqual(freshOf(a));
          expect(polled.map(({ get }) => get())).toEqual(freshOf(b));
        }
        await Promise.all([a.close(), b.close()]);
      },
    ),
    { numRuns: runs(5) },
  );
});
