/** The view behind live values, on real stores in Node. For tabs, see test/full/browser/live-tabs.test.ts. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { WAIT_MS } from '../../../../src/app/live/cause-wait.ts';
import { Source, sourceOf } from '../../../../src/app/live/source.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import { afterEachTidy, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';
import { stepsOf, viewOf } from '../../../support/features/live-view.ts';
import { startValve, type Valve, writeWithGap } from '../../../support/network/valve.ts';
import { FIRST_CONTACT_MS, FIRST_DATA_MS } from '../../../../src/app/live/first-sync.ts';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { once } from 'node:events';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const openMember = (): Promise<Store> => openStore({ storage: 'memory', listen: { port: 0 } });

async function pair(
  options: OpenOptions = { storage: 'memory' },
  timing: OpenOptions = {},
): Promise<{ member: Store; leaf: Store; valve: Valve }> {
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, ...timing });
  await member.batch(() => {
    for (const key of ['a', 'b', 'gone']) member.register(key).set('old');
  });
  const valve = await startValve(member);
  const leaf = await openStore({ role: 'leaf', join: [valve.url], ...timing, ...options });
  await leaf.synced();
  await until(() => sourceOf(leaf).isSettled && !sourceOf(leaf).isLoading);
  return { member, leaf, valve };
}

/** The leaf's store gets a batch, but not the message that says that it is whole. */
async function heldBack(options?: OpenOptions): ReturnType<typeof pair> {
  // The member must not prune the batch's tombstone before sending it. The link must outlast skipped time, or the leaf
  // would reconnect past the valve.
  const timing = { pace: { ...QUICK, sweepMs: 600_000, silenceMs: 600_000 }, detector: { heartbeatS: 60 } };
  const { member, leaf, valve } = await pair(options, timing);
  skipper();
  valve.shutAtComplete();
  await writeWithGap(member, () => {
    for (const key of ['a', 'b', 'new']) member.register(key).set('new');
    member.register('gone').delete();
    member.counter('n').add(5);
  });
  await until(() => leaf.register('a').get() === 'new');
  await leaf.flush();
  return { member, leaf, valve };
}

let skippedMs = 0;
/** Slows the monotonic clock, so that no wait ends on a busy machine unless the test adds to `skippedMs`. */
function skipper(): void {
  const real = performance.now.bind(performance);
  const fromMs = real();
  skippedMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => fromMs + (real() - fromMs) / 20 + skippedMs);
}

const all = (view: ReturnType<typeof viewOf>): unknown[] => [
  ...['a', 'b', 'gone', 'new'].map((key) => view.register(key).get()),
  view.counter('n').get(),
];
const OLD = ['old', 'old', 'old', undefined, 0];
const NEW = ['new', 'new', undefined, 'new', 5];

test.each(['memory', 'disk'])(
  'a batch appears in one step, also for a subscription that starts late: %s',
  async (kind) => {
    const { leaf, valve } = await heldBack(kind === 'disk' ? { dir: temporaryDir() } : undefined);
    const source = sourceOf(leaf);
    const steps = stepsOf(leaf, all);
    expect([all(viewOf(leaf)), source.isSettled, source.isLoading]).toEqual([OLD, false, false]);
    expect([...viewOf(leaf).keys()]).toEqual(['a', 'b', 'gone']);
    valve.open();
    await until(() => source.isSettled);
    expect(steps).toEqual([NEW]);
  },
);

test('local writes to held-back records show immediately and only once, without the remote batch', async () => {
  const { leaf, valve } = await heldBack();
  const steps = stepsOf(leaf, all);
  leaf.counter('n').add(1);
  leaf.register('a').set('mine');
  // The store has already deleted it, so this write creates no event.
  leaf.delete('gone');
  expect(() =>
    leaf.batch(() => {
      leaf.register('b').set('never');
      expect(viewOf(leaf).register('b').get()).toBe('never');
      throw new RangeError('Refused.');
    }),
  ).toThrow(RangeError);
  await leaf.flush();
  expect(steps).toEqual([
    ['old', 'old', 'old', undefined, 1],
    ['mine', 'old', 'old', undefined, 1],
    ['mine', 'old', undefined, undefined, 1],
    // The failed batch reports its paths, which are unchanged.
    ['mine', 'old', undefined, undefined, 1],
  ]);
  valve.open();
  await until(() => sourceOf(leaf).isSettled);
  expect(steps.slice(4)).toEqual([['mine', 'new', undefined, 'new', 6]]);
});

test('a change whose causal dependency never arrives is shown as loading, and then delays nothing', async () => {
  const { leaf, valve } = await heldBack();
  const source = sourceOf(leaf);
  const flags: unknown[] = [];
  source.onStep(() => flags.push([source.isLoading, source.isSettled]));
  const steps = stepsOf(leaf, all);
  skippedMs += WAIT_MS;
  await until(() => source.isLoading);
  expect(steps).toEqual([NEW]);
  skippedMs += WAIT_MS;
  await until(() => !source.isLoading);
  valve.open();
  await until(() => source.isSettled);
  expect(flags).toEqual([
    [true, false],
    [false, false],
    [false, true],
  ]);
});

test('a source that starts in the middle of a catch-up is loading', async () => {
  const { leaf, valve } = await heldBack();
  const source = new Source(leaf);
  expect([source.isLoading, all(viewOf(leaf))]).toEqual([true, NEW]);
  valve.open();
  await until(() => !source.isLoading);
});

test('after synced(), refresh() or session() the view shows what has arrived', async () => {
  const { member, leaf } = await pair();
  const waits = [
    () => member.synced().then(() => leaf.synced()),
    () => leaf.refresh('a', { r: 1 }),
    async () => leaf.session({ token: await (await member.session()).token() }),
  ];
  for (const [i, wait] of waits.entries()) {
    await writeWithGap(member, () => member.register('a').set(i));
    await wait();
    expect(viewOf(leaf).register('a').get()).toBe(i);
  }
});

test('an empty store is loading until its first data arrives, or for a limited time', async () => {
  const member = await openMember();
  expect(sourceOf(member).isLoading).toBe(false);
  await member.register('a').set(1);
  skipper();
  const [online, offline] = await Promise.all(
    [0, 1].map(() => openStore({ storage: 'memory', role: 'leaf', alone: false })),
  );
  const [first, second] = [sourceOf(online as Store), sourceOf(offline as Store)];
  expect([first.isLoading, second.isLoading]).toEqual([true, true]);
  online!.join(member.address as string);
  await until(() => !first.isLoading);
  expect([viewOf(online!).register('a').get(), second.isLoading]).toEqual([1, true]);
  const step = vi.fn();
  second.onStep(step);
  skippedMs += FIRST_DATA_MS;
  await until(() => !second.isLoading);
  expect(step.mock.calls).toEqual([[[]]]);
});

test('an empty store is loading while its first dial is slow, and until that fails', async () => {
  skipper();
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const dialled = once(server, 'connection');
  const join = [`ws://127.0.0.1:${(server.address() as AddressInfo).port}`];
  const source = sourceOf(await openStore({ storage: 'memory', role: 'leaf', join }));
  const [socket] = (await dialled) as [Socket];
  server.close();
  skippedMs += FIRST_DATA_MS;
  source.pathsChanged([], false);
  await Promise.resolve();
  const { isLoading } = source;
  socket.destroy();
  expect(isLoading).toBe(true);
  await until(() => !source.isLoading);
});

test('an empty store is loading for as long as its token function takes', async () => {
  skipper();
  const key = generateKey();
  const member = await openStore({ storage: 'memory', key, listen: { host: '127.0.0.1', port: 0 } });
  let give = (_: string): void => {};
  const token = new Promise<string>((resolve) => (give = resolve));
  const join = [member.address as string];
  const source = sourceOf(await openStore({ storage: 'memory', role: 'leaf', join, token: () => token }));
  skippedMs += FIRST_CONTACT_MS;
  source.pathsChanged([], false);
  await Promise.resolve();
  expect(source.isLoading).toBe(true);
  give(issueToken(key, { user: 'ann', write: [''] }));
  await until(() => !source.isLoading);
  expect(source.store.isReady).toBe(true);
});

test('a dropped prefix disappears in one step, and the store is not settled half way', async () => {
  const { member, leaf } = await pair({ storage: 'memory', interests: ['a', 'x'] });
  await member.batch(() => {
    for (let i = 0; i < 1_200; i++) member.set('x').add(i);
  });
  await until(() => viewOf(leaf).set('x').has(1_199));
  skipper();
  const sizes = stepsOf(leaf, (view) => [...view.set('x').values()].length);
  await leaf.hold(['a']);
  await until(() => {
    const size = [...leaf.set('x').values()].length;
    expect(size % 1_200 === 0 || !sourceOf(leaf).isSettled).toBe(true);
    return size === 0 && sourceOf(leaf).isSettled;
  });
  expect(sizes).toEqual([0]);
});

test('a newly held prefix is loading until it has arrived', async () => {
  const { leaf, valve } = await pair({ storage: 'memory', interests: ['a'] });
  const source = sourceOf(leaf);
  skipper();
  valve.shutAtComplete();
  await leaf.hold(['a', 'b']);
  expect([source.isLoading, source.isSettled]).toEqual([true, false]);
  vi.restoreAllMocks();
  valve.open();
  await until(() => source.isSettled);
  expect([source.isLoading, viewOf(leaf).register('b').get()]).toEqual([false, 'old']);
});

test('a large delete is one step, although the store removes it in slices', async () => {
  const store = await openStore();
  await store.batch(() => {
    for (let i = 0; i < 1_000; i++) store.set('x').add(i);
  });
  const sizes = stepsOf(store, (view) => [...view.set('x').values()].length);
  const removal = store.delete('x');
  expect(sizes).toEqual([0]);
  await removal;
  await nextTurn();
  expect(sizes).toEqual([0]);
});

test('an expiry is a step', async () => {
  const store = await openStore();
  const steps = stepsOf(store, (view) => view.register('a').get());
  await store.register('a').set(1, { ttlMs: 600_000 });
  const realNow = Date.now;
  vi.spyOn(Date, 'now').mockImplementation(() => realNow() + 600_000);
  await until(() => steps.length > 1);
  expect(steps).toHaveLength(2);
  expect(sourceOf(store).isSettled).toBe(true);
});

test('writes that a failed disk has lost disappear in a step', async () => {
  const storage = new FaultStorage(await openLmdb({ dir: temporaryDir() }));
  const store = await openStore({ storage });
  store.on('error', () => {});
  const steps = stepsOf(store, (view) => view.register('a').get());
  // Otherwise the commit may begin, and fail, before the step that shows the write.
  storage.hold();
  const write = store.register('a').set(1);
  storage.fail();
  await expect(write).rejects.toMatchObject({ code: 'StorageFailed' });
  await nextTurn();
  expect([steps, sourceOf(store).isSettled]).toEqual([[1, undefined], false]);
});

test('a listener that throws harms neither the store nor other listeners', async () => {
  const { member, leaf } = await pair();
  const error = vi.spyOn(console, 'error').mockImplementation(() => {});
  const fail = (): never => {
    throw new RangeError('A bug in the app.');
  };
  sourceOf(leaf).onStep(fail);
  sourceOf(leaf).onWrite(fail);
  const steps = stepsOf(leaf, (view) => view.register('a').get());
  await leaf.register('a').set('mine');
  await leaf.synced();
  member.register('a').set('theirs');
  await until(() => steps.length > 1);
  expect([steps, leaf.status().state]).toEqual([['mine', 'theirs'], 'open']);
  expect(error).toHaveBeenCalled();
});

test('closing ends the steps and the timer', async () => {
  const store = await openStore();
  const [set, clear] = [vi.spyOn(globalThis, 'setInterval'), vi.spyOn(globalThis, 'clearInterval')];
  const step = vi.fn();
  sourceOf(store).onStep(step);
  store.on('closing', () => void store.register('a').set(1));
  await store.close();
  expect(step).not.toHaveBeenCalled();
  expect(set).toHaveBeenCalledOnce();
  expect(clear).toHaveBeenCalledWith(set.mock.results[0]?.value);
});
