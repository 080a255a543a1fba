/** Whole stores with default options, in Node and as in a page, over a slow line in simulated time. */
import { describe, expect, test, vi } from 'vitest';
import { Presence } from '../../../../src/app/documents/presence.ts';
import type { Connection } from '../../../../src/platform/transport/contract.ts';
import { generateKey, open } from '../../../../src/index.ts';
import { encodeMessage } from '../../../../src/core/protocol/codec.ts';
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
import { World } from '../../../support/replicas/wire.ts';

vi.mock('../../../../src/platform/transport/ws.ts', async (original) =>
  (await import('../../../support/network/simulated-line.ts')).overCurrentLine(await original()),
);

/** 16 kbit/s. */
const SLOW = 2_000;
const FAST = 10_000_000;

inSimulatedTime();

describe.each([
  { isPage: false, hasKey: false },
  { isPage: false, hasKey: true },
  { isPage: true, hasKey: false },
  { isPage: true, hasKey: true },
])('a leaf at 16 kbit/s (page: $isPage, key: $hasKey)', (kind) => {
  test('syncs 100 kB each way at once with round trips of 5 s, and does not reconnect', async () => {
    const { hub, leaf, line } = await hubAndLeaf({ bytesPerS: SLOW, roundTripMs: 5_000, ...kind });
    writeRows(hub, 'down:', 200);
    writeRows(leaf, 'up:', 200);
    leaf.join(URL);
    await within(70, () => countOf(leaf, 'down:') > 0 && countOf(hub, 'up:') > 0);
    const { connectionCount } = line;
    await within(150, () => countOf(leaf, 'down:') === 200 && countOf(hub, 'up:') === 200);
    expect(line.connectionCount).toBe(connectionCount);
  });
});

describe('a page', () => {
  test.each(['down', 'up'] as const)('transfers a value of 500 kB %s at close to the line rate', async (direction) => {
    const { hub, leaf, line } = await hubAndLeaf({ bytesPerS: SLOW, roundTripMs: 5_000 });
    await connect(hub, leaf);
    const [from, to] = direction === 'down' ? [hub, leaf] : [leaf, hub];
    from.register('large').set('x'.repeat(500_000));
    await within(1.2 * 250, () => to.register('large').get() !== undefined);
    expect(line.bytes[direction]).toBeLessThan(550_000);
  });

  test('keeps its link when a fast line becomes slow', async () => {
    const { hub, leaf, line } = await hubAndLeaf({ bytesPerS: FAST, roundTripMs: 100 });
    writeRows(hub, 'fast:', 1_000);
    await connect(hub, leaf);
    line.bytesPerS = SLOW;
    writeRows(hub, 'slow:', 400);
    await within(150, () => countOf(leaf, 'slow:') === 400);
    expect(line.connectionCount).toBe(1);
  });

  test('reaches the full window on a fast line', async () => {
    const { hub, leaf } = await hubAndLeaf({ bytesPerS: FAST, roundTripMs: 500 });
    await connect(hub, leaf);
    writeRows(hub, 'row:', 4_000);
    // 2.1 MB are nine windows of 256 KiB.
    await within(13 * 0.5, () => countOf(leaf, 'row:') === 4_000);
  });

  test('exchanges edits promptly during a long download', async () => {
    const { hub, leaf } = await hubAndLeaf({ bytesPerS: SLOW, roundTripMs: 200 });
    await connect(hub, leaf);
    writeRows(hub, 'row:', 400);
    await vi.advanceTimersByTimeAsync(20_000);
    for (let i = 0; i < 4; i++) {
      leaf.register('typed').set(i);
      await within(10, () => hub.register('typed').get() === i);
    }
    expect(countOf(leaf, 'row:')).toBeLessThan(400);
  });

  test('sends the newest presence, and does not delay edits, when presence exceeds the line rate', async () => {
    const { hub, leaf } = await hubAndLeaf({ bytesPerS: SLOW, roundTripMs: 200 });
    await connect(hub, leaf);
    const here = new Presence<{ i: number; pad: string }>(leaf, 'room');
    const there = new Presence<{ i: number }>(hub, 'room');
    for (let i = 1; i <= 600; i++) {
      here.set({ i, pad: 'x'.repeat(400) });
      await vi.advanceTimersByTimeAsync(50);
    }
    leaf.register('typed').set(1);
    await within(3, () => hub.register('typed').get() === 1 && [...there.others.values()][0]?.i === 600);
  });

  test('notices a dead idle line within one rest and the silence limit', async () => {
    const { hub, leaf, line } = await hubAndLeaf({ bytesPerS: SLOW, roundTripMs: 200 });
    await connect(hub, leaf);
    line.isFrozen = true;
    await within(41, () => hub.status().links.length === 0 && leaf.status().links.length === 0);
  });
});

test('bytes of an unfinished message keep a link open, until they stop', async () => {
  const { hub, leaf, line } = await hubAndLeaf({ bytesPerS: SLOW, roundTripMs: 200 });
  const { accept } = line;
  let accepted: Connection | undefined;
  line.accept = (connection) => {
    accepted ??= connection;
    accept(connection);
  };
  await connect(hub, leaf);
  line.isFrozen = true;
  const trickle = setInterval(() => accepted?.onProgress?.(), 1_000);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(hub.status().links).toContainEqual(expect.objectContaining({ role: 'leaf' }));
  clearInterval(trickle);
  // The limit of silence is 15 s from the next heartbeat, whose interval is random.
  await within(17, () => hub.status().links.every(({ role }) => role === null));
});

test('a large clock extends the time for comparing clocks', () => {
  const world = new World();
  const [member, leaf] = [world.node('member'), world.node('leaf', { role: 'leaf' })];
  member.data.register('x').set(1);
  // The answer never ends: in its place the leaf gets parts at 16 kbit/s.
  world.tap = ({ to, bytes, message }) =>
    to === 'leaf' && message?.type !== 'hello' && message?.type !== 'ask' ? null : bytes;
  const link = world.connect(leaf, member);
  const part = encodeMessage({ type: 'part', bytes: new Uint8Array(SLOW), isLast: false });
  for (let second = 0; second < 60; second++) {
    world.run(1_000);
    leaf.replica.receive(link, part, world.now());
  }
  expect(leaf.replica.status(world.now()).links).toMatchObject([{ state: 'comparing' }]);
});

test('a late refusal is reported', async () => {
  await hubAndLeaf({ bytesPerS: SLOW, roundTripMs: 5_000 });
  const warn = vi.fn();
  const logger = { debug() {}, info() {}, warn, error() {} };
  await opened(open({ storage: 'memory', key: generateKey(), join: [URL], logger }));
  await within(40, () => warn.mock.calls.some(([fields]) => /WrongKey|ClusterMismatch/.test(fields.code)));
});

test.each([true, false])('bytes that trickle in do not keep an unproven connection open (key: %s)', async (hasKey) => {
  const { line } = await hubAndLeaf({ bytesPerS: SLOW, roundTripMs: 200, hasKey });
  const close = vi.fn();
  const stranger: Connection = { remote: '', bufferedBytes: 0, onMessage() {}, onClose() {}, send() {}, close };
  line.accept(stranger);
  setInterval(() => stranger.onProgress?.(), 500);
  const part = encodeMessage({ type: 'part', bytes: new Uint8Array(1_000), isLast: false });
  if (!hasKey) setInterval(() => stranger.onMessage(part), 500);
  await within(21, () => close.mock.calls.length > 0);
});
