/** Whole stores that are far apart, in simulated time. The waits are counted in round trips. */
import { describe, expect, test, vi } from 'vitest';
import { open, type OpenOptions, type Store } from '../../../../src/index.ts';
import {
  connect,
  countOf,
  hubAndLeaf,
  inSimulatedTime,
  opened,
  URL,
  within,
  writeRows,
} from '../../../support/network/line-stores.ts';

vi.mock('../../../../src/platform/transport/ws.ts', async (original) =>
  (await import('../../../support/network/simulated-line.ts')).overCurrentLine(await original()),
);

const ROUND_TRIP_MS = 200;
const DISTANT = { bytesPerS: 10_000_000, roundTripMs: ROUND_TRIP_MS };
const LAN = { bytesPerS: 10_000_000, roundTripMs: 2 };
/** simulated-line.ts counts DNS, TCP, TLS and the upgrade. */
const DIAL_ROUND_TRIPS = 5;

inSimulatedTime();

const counted = (store: Store, name: string): number => store.status().counts[name] ?? 0;

async function roundTripsUntil(holds: () => boolean): Promise<number> {
  let waitedMs = 0;
  for (; !holds() && waitedMs < 100 * ROUND_TRIP_MS; waitedMs += 10) await vi.advanceTimersByTimeAsync(10);
  return waitedMs / ROUND_TRIP_MS;
}

/** Writes the numbers from 1 to `count`, each to two keys in one batch. Returns when it wrote each. */
async function type(store: Store, count: number, gapMs: number): Promise<number[]> {
  const typedMs = [];
  for (let i = 1; i <= count; i++) {
    typedMs[i] = performance.now();
    void store.batch(() => ['left', 'right'].map((key) => store.register(key).set(i)));
    await vi.advanceTimersByTimeAsync(gapMs);
  }
  return typedMs;
}

function writeTasks(store: Store, count: number): void {
  for (let i = 0; i < count; i++)
    void store.register(`task${i}`).set({ title: `Task number ${i}`, state: 'open', note: 'To be done by Friday.' });
}

describe.each([false, true])('typing (with rules: %s)', (hasRules) => {
  test('reaches another device in about one round trip, in order and in whole batches', async () => {
    const validated: unknown[] = [];
    const validate: OpenOptions['validate'] = ({ key, newValue }) => key !== 'left' || validated.push(newValue) > 0;
    const { hub, leaf, newLeaf } = await hubAndLeaf({ ...DISTANT, ...(hasRules && { validate }) });
    const reader = await newLeaf();
    for (const each of [leaf, reader]) await connect(hub, each);
    const shownMs: number[] = [0];
    const halves: unknown[] = [];
    const poll = setInterval(() => {
      const [left, right] = ['left', 'right'].map((key) => reader.register<number>(key).get() ?? 0) as [number, number];
      if (left !== right) halves.push([left, right]);
      while (shownMs.length <= left) shownMs.push(performance.now());
    }, 1);
    const typedMs = await type(leaf, 100, 37);
    await within(2, () => shownMs.length > 100);
    clearInterval(poll);
    const meanMs = typedMs.reduce((sum, atMs, i) => sum + (shownMs[i] as number) - atMs, 0) / 100;
    expect(meanMs / ROUND_TRIP_MS).toBeLessThan(1.25);
    expect(halves).toEqual([]);
    expect(validated).toEqual(hasRules ? Array.from({ length: 100 }, (_, i) => i + 1) : []);
  });
});

describe('the pushes in flight', () => {
  test('are one on a LAN', async () => {
    const { hub, leaf } = await hubAndLeaf(LAN);
    await connect(hub, leaf);
    await type(leaf, 200, 1);
    await within(1, () => hub.register('left').get() === 200);
    expect(counted(leaf, 'push: several in flight')).toBe(0);
  });

  test.each(['leaf', 'hub'] as const)('are limited if the %s gets no acknowledgements', async (name) => {
    const stores = await hubAndLeaf(DISTANT);
    await connect(stores.hub, stores.leaf);
    await vi.advanceTimersByTimeAsync(1_000);
    stores.line.isFrozen = true;
    await type(stores[name], 100, 30);
    expect(counted(stores[name], 'push: several in flight')).toBe(8);
  });

  test('do not repeat a large paste into a document for each keystroke', async () => {
    const { hub, leaf, line } = await hubAndLeaf(DISTANT);
    await connect(hub, leaf);
    writeRows(hub, 'opens the window', 2_000);
    await vi.advanceTimersByTimeAsync(5_000);
    const chunkOf = (store: Store, i: number) => store.map('note').field(`~doc:yjs:a.${i}`).register();
    const before = line.bytes.down;
    for (let i = 0; i <= 20; i++) {
      void chunkOf(hub, i).set('x'.repeat(i === 0 ? 40_000 : 1));
      await vi.advanceTimersByTimeAsync(40);
    }
    await within(2, () => chunkOf(leaf, 20).get() === 'x');
    expect(line.bytes.down - before).toBeLessThan(100_000);
  });

  test('do not queue up on a line that is too slow for one push per write', async () => {
    const { hub, leaf } = await hubAndLeaf({ bytesPerS: 2_000, roundTripMs: ROUND_TRIP_MS });
    await connect(hub, leaf);
    await type(hub, 1_000, 20);
    expect(await roundTripsUntil(() => leaf.register('left').get() === 1_000)).toBeLessThan(4);
  });
});

test('a new device, and one that reconnects, have the data two round trips after the connection opens', async () => {
  const { hub, leaf, line } = await hubAndLeaf(DISTANT);
  writeTasks(hub, 200);
  leaf.join(URL);
  expect(await roundTripsUntil(() => countOf(leaf, 'task') === 200)).toBeLessThan(DIAL_ROUND_TRIPS + 2.5);
  line.isFrozen = true;
  await within(60, () => leaf.status().links.length === 0);
  void hub.register('missed').set(1);
  line.isFrozen = false;
  const { connectionCount } = line;
  await roundTripsUntil(() => line.connectionCount > connectionCount);
  expect(await roundTripsUntil(() => leaf.register('missed').get() === 1)).toBeLessThan(2.5);
  expect(counted(hub, 'link: offered clock read')).toBe(2);
});

test.each(['leaf', 'member'])('a first sync of a %s fills the window with compressed bytes', async (role) => {
  const { hub, leaf, key } = await hubAndLeaf(DISTANT);
  writeTasks(hub, 20_000);
  const joiner = role === 'leaf' ? leaf : await opened(open({ storage: 'memory', key }));
  joiner.join(URL);
  await roundTripsUntil(() => joiner.register('task0').get() !== undefined);
  // The records take 2.2 MB, which are nine windows.
  expect(await roundTripsUntil(() => joiner.register('task19999').get() !== undefined)).toBeLessThan(6);
});

test.each([
  ['compressed over a distance', DISTANT, [10, 45]],
  ['plain on a LAN', LAN, [70, 150]],
] as const)('an upload is %s', async (_, setup, [bytesMin, bytesMax]) => {
  const { hub, leaf, line } = await hubAndLeaf({ ...setup, validate: () => true });
  writeTasks(leaf, 2_000);
  leaf.join(URL);
  await within(10, () => countOf(hub, 'task') === 2_000);
  expect(line.bytes.up / 2_000).toBeGreaterThan(bytesMin);
  expect(line.bytes.up / 2_000).toBeLessThan(bytesMax);
  expect(hub.register('task1999').get()).toEqual(leaf.register('task1999').get());
});
