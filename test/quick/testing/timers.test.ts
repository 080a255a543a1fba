/** The simulators drive every timer of a store, so a test sees its background work, and a seed repeats it. */
import { createHook } from 'node:async_hooks';
import { readdirSync, readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { collection, counter, defineCollection, ref, seed } from '../../../src/app/collections/index.ts';
import { document } from '../../../src/app/documents/automerge.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { currentProcess } from '../../../src/testing/app/scheduler.ts';
import { type Action, type AppStore, testApp, testConvergence } from '../../../src/testing/index.ts';

const lists = defineCollection('lists', { name: '', plays: counter() });
const songs = defineCollection('songs', { list: ref(lists, { onDelete: 'cascade' }) }, { files: ['covers'] });
const start = (store: AppStore): unknown =>
  seed(
    store,
    lists,
    ['Liked', 'Later'].map((id) => ({ id, name: id, plays: 1 })),
  );
const idsIn = (store: AppStore): readonly string[] => collection(store, lists).query().ids.get();
const onList =
  (act: (store: AppStore, id: string) => unknown): Action =>
  (store, random) =>
    idsIn(store).length > 0 && act(store, random.pick(idsIn(store)));
const remove = (store: AppStore, id: string): unknown =>
  store.batch(() => [collection(store, lists).delete(id), store.set('deleted').add(id)]);
const playlists = {
  actions: {
    start,
    remove: onList(remove),
    purge: onList((store, id) => [remove(store, id), collection(store, lists).purge(id)]),
    play: onList((store, id) => collection(store, lists).update(id, { plays: { add: 1 } })),
    add: onList((store, list) => collection(store, songs).insert({ list })),
  },
  read: (store: AppStore) => idsIn(store).filter((id) => store.set('deleted').has(id)),
  invariant: (back: readonly string[]) => back.length === 0 || 'A deleted playlist is back',
};

/** Collects the stacks of the real asynchronous work of these kinds that simulated code starts. */
function realWork(...types: string[]): string[] {
  const stacks: string[] = [];
  const init = (_: number, type: string): unknown =>
    types.includes(type) && currentProcess() !== undefined && stacks.push(String(new Error(type).stack));
  const hook = createHook({ init }).enable();
  onTestFinished(() => void hook.disable());
  return stacks;
}

const TIMERS = ['Timeout', 'Immediate', 'MESSAGEPORT', 'TickObject'];

test('testConvergence hides late seeds, counts a seeded amount once, and starts no real timer', () => {
  const real = realWork(...TIMERS, 'Microtask');
  // In the first run, a seed is concurrent with a delete. In the second, a purge meets additions that it has not seen.
  testConvergence({ ...playlists, actions: { start, remove: onList(remove) }, seed: 7, runs: 1 });
  testConvergence({ ...playlists, seed: 75, runs: 1 });
  expect(real).toEqual([]);
});

test('testConvergence takes a seed as its set-up, and fires the timers of an action', () => {
  const later: Action = (store) => [
    store.counter('due').add(1),
    setTimeout(() => store.counter('due').subtract(1), 500),
  ];
  const read = (store: AppStore): number[] => [idsIn(store).length, store.counter('due').get()];
  const invariant = (counts: number[]): boolean => counts.join() === '2,0';
  const options = { setup: start, actions: { later }, read, invariant, replicas: 1, profile: 'partitions' } as const;
  expect(testConvergence({ ...options, seed: 1, runs: 2 }).idleActions).toEqual([]);
});

test('testApp starts no real timer for the rows, files and documents of members', async () => {
  const real = realWork(...TIMERS);
  const { counts } = await testApp({
    scenario: 'members',
    users: { ann: {}, bob: {} },
    collections: { lists, songs },
    start: ({ store }) => (start(store), document(store, 'notes')),
    actions: {
      async work({ store, state, collections, random }) {
        const { id } = collections.songs.insert({ list: 'Liked' });
        state.change((draft) => void (draft[id] = true));
        await filesOf(store).put(`songs/${id}/covers/front`, new Blob([id]));
        if (random.chance(0.5)) await collections.songs.delete(id);
      },
    },
    seed: 1,
    runs: 1,
    steps: 8,
  });
  expect(counts['action work']).toBeGreaterThan(0);
  expect(real).toEqual([]);
});

test('the source uses no kind of timer that the simulators leave real', () => {
  const undriven = [
    /from 'node:timers'/,
    /import (?!\{( set(Timeout|Immediate)( as \w+)?,?)+ \}).* from 'node:timers\/promises'/,
    // A saved timer function stays the real one.
    /[=:] (setTimeout|setInterval|setImmediate|queueMicrotask)(\.bind\b|[,;]| \})/,
    /\b(requestIdleCallback|hrtime)\b/,
    /\bnextTick\b/,
  ];
  const found = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .map((name) => name.replaceAll('\\', '/'))
    .filter((name) => name.endsWith('.ts') && !/^(testing|console)\//.test(name))
    .filter((name) => undriven.some((pattern) => pattern.test(readFileSync(`src/${name}`, 'utf8'))));
  // These batch the writes to a real socket.
  expect(found.sort()).toEqual(['api/redis/connection.ts', 'platform/transport/ws.ts']);
});
