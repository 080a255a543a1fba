/** Files over distant and slow lines, in simulated time. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { BLOCK_BYTES, BLOCK_CHUNKS } from '../../../../src/app/files/blocks.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { CHUNK_BYTES, OFFERED_REQUESTS_MAX } from '../../../../src/core/protocol/files.ts';
import { generateKey, issueToken, open, type Space, type Store } from '../../../../src/index.ts';
import type { Connection } from '../../../../src/platform/transport/contract.ts';
import type * as Ws from '../../../../src/platform/transport/ws.ts';
import { contentsOf, digestOf } from '../../../support/features/files.ts';
import { SimulatedLine } from '../../../support/network/simulated-line.ts';

let line: SimulatedLine;
/** The member's ends of the file connections, in the order of their arrival. */
let fileEnds: Connection[];

vi.mock('../../../../src/platform/transport/ws.ts', async (original) => {
  const ws = await original<typeof Ws>();
  const dialWebSocket: SimulatedLine['dial'] = (...args) => line.dial(...args);
  const attachSyncServer: typeof ws.attachSyncServer = (server, options) => {
    line.accept = (connection, url) => {
      if (url?.includes('hearsay-files')) fileEnds.push(connection);
      options.accept(connection, url);
    };
    return ws.attachSyncServer(server, options);
  };
  return { ...ws, dialWebSocket, attachSyncServer };
});

const URL = 'http://127.0.0.1:1';
const ROUND_TRIP_MS = 200;
/** In bytes per second. */
const [KBIT_64, MBIT_10, GBIT] = [8_000, 1_250_000, 125_000_000];
const PICTURE = contentsOf(100_000);
const LARGE = contentsOf(10_000_000);

const stores: Store[] = [];

beforeEach(() => void vi.useFakeTimers());
afterEach(async () => {
  await settled(Promise.all(stores.splice(0).map((store) => store.close())));
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

/** Lets simulated time pass until the promise settles. */
async function settled<Result>(promise: PromiseLike<Result>): Promise<Result> {
  const state = { isOver: false };
  void Promise.allSettled([promise]).then(() => (state.isOver = true));
  while (!state.isOver) await vi.advanceTimersByTimeAsync(2);
  return promise;
}

async function roundTripsOf(work: () => PromiseLike<unknown>): Promise<number> {
  const beginMs = performance.now();
  await settled(work());
  return (performance.now() - beginMs) / ROUND_TRIP_MS;
}

/** Resolves when the leaf lists the files, which the member has stored. */
async function setUp(bytesPerS: number, files: Record<string, Uint8Array>, space?: string) {
  line = new SimulatedLine(GBIT, ROUND_TRIP_MS);
  fileEnds = [];
  const key = generateKey();
  const member = await settled(open({ storage: 'memory', listen: { port: 0 }, addresses: [URL], key, alone: true }));
  stores.push(member);
  if (space !== undefined) await settled(member.spaces.enable({ copies: 1 }));
  const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ prefix: '', mode: 'write' }] });
  const device = await settled(open({ storage: 'memory', role: 'leaf', token, join: [URL] }));
  stores.unshift(device);
  const spaceOf = async (store: Store): Promise<Store | Space> => (space ? settled(store.space(space)) : store);
  const [hub, leaf] = [await spaceOf(member), await spaceOf(device)];
  for (const [name, bytes] of Object.entries(files)) await settled(filesOf(hub).put(name, bytes));
  await settled(leaf.synced());
  while (Object.keys(files).some((name) => leaf.register(name).get() === undefined))
    await vi.advanceTimersByTimeAsync(ROUND_TRIP_MS);
  line.bytesPerS = bytesPerS;
  return { member, hub, leaf };
}

/** It reads a stream, because reading a Blob takes real time, in which the simulated time would run on. */
async function expectFile(store: Store | Space, name: string, bytes: Uint8Array, timeoutMs = 0): Promise<void> {
  const blocks: Uint8Array[] = [];
  for await (const block of (await filesOf(store).stream(name, { timeoutMs })) ?? []) blocks.push(block);
  expect(digestOf(Buffer.concat(blocks))).toBe(digestOf(bytes));
}

describe.each([
  ['the default space', undefined],
  ['a named space', 'team'],
])('in %s', (_, space) => {
  /** The leaf has fetched a picture 10 s ago. */
  async function setUpIdle() {
    const stores = await setUp(GBIT, { picture: PICTURE }, space);
    await settled(expectFile(stores.leaf, 'picture', PICTURE));
    await vi.advanceTimersByTimeAsync(10_000);
    return { ...stores, fetch: () => expectFile(stores.leaf, 'picture', PICTURE) };
  }

  test('a picture needs no handshake 10 s after the last one, and the connection closes after a minute', async () => {
    const { fetch } = await setUpIdle();
    expect(await roundTripsOf(fetch)).toBeLessThan(2.2);
    await vi.advanceTimersByTimeAsync(65_000);
    expect(fileEnds).toMatchObject([{ isClosed: true }]);
  });

  test('a request that crosses the close of an idle connection is sent again', async () => {
    const { fetch } = await setUpIdle();
    fileEnds[0]?.close('Refused', 'Too many file transfers.');
    await settled(fetch());
    expect(fileEnds).toHaveLength(2);
  });

  test('an idle connection that the network has dropped delays a picture by only a few seconds', async () => {
    const { fetch } = await setUpIdle();
    (fileEnds[0] as Connection).onMessage = () => {};
    expect((await roundTripsOf(fetch)) * ROUND_TRIP_MS).toBeLessThan(6_000);
  });

  test('a user who is revoked while the connection is idle gets no more files', async () => {
    const { member, fetch } = await setUpIdle();
    await settled(member.revokeUser('ann'));
    await expect(settled(fetch())).rejects.toThrow();
  });

  test('a fast line carries more than 1 MB per round trip, in both directions', async () => {
    const { hub, leaf } = await setUp(GBIT, { large: LARGE }, space);
    // The handshake takes up to 9 round trips here. With 512 kB in each, the chunks would take 20 more.
    expect(await roundTripsOf(() => expectFile(leaf, 'large', LARGE))).toBeLessThan(19);
    await vi.advanceTimersByTimeAsync(10_000);
    expect(await roundTripsOf(() => filesOf(leaf).put('copy', LARGE))).toBeLessThan(10);
    await settled(expectFile(hub, 'copy', LARGE));
  });
});

test('a line of 10 Mbit/s stays full between blocks, and its queue stays short', async () => {
  const { leaf } = await setUp(MBIT_10, { picture: PICTURE, large: LARGE });
  await settled(expectFile(leaf, 'picture', PICTURE));
  const floor = (1_000 * LARGE.length) / MBIT_10 / ROUND_TRIP_MS;
  expect(await roundTripsOf(() => expectFile(leaf, 'large', LARGE))).toBeLessThan(floor + 3);
  let aheadBytes = 0;
  const before = line.bytes.up;
  const onProgress = ({ bytes }: { bytes: number }): void =>
    void (aheadBytes = Math.max(aheadBytes, line.bytes.up - before - bytes));
  expect(await roundTripsOf(() => filesOf(leaf).put('copy', LARGE, { onProgress }))).toBeLessThan(floor + 4);
  expect(aheadBytes).toBeLessThan(12 * CHUNK_BYTES);
});

test('a picture does not wait behind the queued chunks of a large file', async () => {
  const { leaf } = await setUp(MBIT_10, { picture: PICTURE, large: LARGE });
  const large = expectFile(leaf, 'large', LARGE);
  await vi.advanceTimersByTimeAsync(3_000);
  expect(await roundTripsOf(() => expectFile(leaf, 'picture', PICTURE))).toBeLessThan(7);
  await settled(large);
});

test('a line of 64 kbit/s carries one chunk at a time, even if it was fast before', async () => {
  const bytes = contentsOf(6 * CHUNK_BYTES);
  const { leaf } = await setUp(GBIT, { picture: PICTURE });
  await settled(expectFile(leaf, 'picture', PICTURE));
  line.bytesPerS = KBIT_64;
  const before = line.bytes.up;
  const aheadBytes: number[] = [];
  const onProgress = (progress: { bytes: number }): void =>
    void aheadBytes.push(line.bytes.up - before - progress.bytes);
  await settled(filesOf(leaf).put('a', bytes, { onProgress }));
  expect(Math.max(...aheadBytes.slice(2))).toBeLessThan(2 * CHUNK_BYTES);
  expect(fileEnds).toHaveLength(1);
});

test('a stream that nobody reads stops, and continues after the network was away', async () => {
  const bytes = contentsOf(16 * BLOCK_BYTES);
  const { leaf } = await setUp(GBIT, { large: bytes });
  const reader = (await filesOf(leaf).stream('large', { timeoutMs: 0 }))?.getReader() as ReadableStreamDefaultReader;
  const blocks = [(await settled(reader.read())).value];
  while (line.bytes.down < 2 * BLOCK_BYTES + CHUNK_BYTES) await vi.advanceTimersByTimeAsync(2);
  await vi.advanceTimersByTimeAsync(30_000);
  expect(line.bytes.down).toBeLessThan((3 + OFFERED_REQUESTS_MAX / BLOCK_CHUNKS) * BLOCK_BYTES);
  // The third block has arrived, so only the read-ahead behind the fourth is interrupted.
  blocks.push((await settled(reader.read())).value);
  await vi.advanceTimersByTimeAsync(10);
  fileEnds[0]?.close('Lost', '');
  await vi.advanceTimersByTimeAsync(30_000);
  while (blocks.length < 16) blocks.push((await settled(reader.read())).value);
  expect(digestOf(Buffer.concat(blocks))).toBe(digestOf(bytes));
});

test('a cancelled stream requests nothing more, and its connection closes', async () => {
  const { leaf } = await setUp(MBIT_10, { large: LARGE });
  const reader = (await filesOf(leaf).stream('large'))?.getReader() as ReadableStreamDefaultReader;
  await settled(reader.read());
  await settled(reader.cancel());
  // The requests that were on their way reach the member.
  await vi.advanceTimersByTimeAsync(ROUND_TRIP_MS);
  const before = line.bytes.down;
  await vi.advanceTimersByTimeAsync(65_000);
  expect(line.bytes.down - before).toBeLessThan(CHUNK_BYTES);
  expect(fileEnds).toMatchObject([{ isClosed: true }]);
});

test.each(['freeze', 'pagehide'])('an idle connection closes at the event %s', async (type) => {
  const { leaf } = await setUp(GBIT, { picture: PICTURE });
  const page = new EventTarget();
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
  vi.stubGlobal('removeEventListener', page.removeEventListener.bind(page));
  await settled(expectFile(leaf, 'picture', PICTURE));
  await vi.advanceTimersByTimeAsync(3_000);
  page.dispatchEvent(new Event(type));
  await vi.advanceTimersByTimeAsync(ROUND_TRIP_MS);
  expect(fileEnds).toMatchObject([{ isClosed: true }]);
});
