/** Downloads that lose their connection. */
import 'fake-indexeddb/auto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { open as openPage } from '../../../../src/browser/open.ts';
import { BLOCK_BYTES } from '../../../../src/app/files/blocks.ts';
import { filesOf, type Progress } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { FileContents } from '../../../../src/runtime/files/contents.ts';
import { chunkCountOf, REQUESTS_MAX } from '../../../../src/core/protocol/files.ts';
import { contentsOf, digestOf, digestOfBlob, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const key = generateKey();
const bytes = contentsOf(2 * BLOCK_BYTES);
let pageCount = 0;

async function openTab(options: OpenOptions): Promise<Store> {
  const tab = await openPage({ name: `download ${++pageCount}`, ...options });
  later(() => tab.close());
  return tab;
}

/** Returns a function that moves the monotonic clock ahead, as a slow line would. */
function slowness(): (ms: number) => void {
  const realNow = performance.now.bind(performance);
  let aheadMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => realNow() + aheadMs);
  return (ms) => void (aheadMs += ms);
}

/** Calls `action` at each of these reports of progress. */
function at(counts: readonly number[], action: () => void): (progress: Progress) => void {
  let count = 0;
  return () => void (counts.includes(++count) && action());
}

describe.each([
  ['a leaf in Node', (options: OpenOptions) => openStore({ storage: 'memory', role: 'leaf', ...options })],
  ['a page', openTab],
])('%s', (_, open) => {
  async function setUp() {
    const { member, proxy } = await openProxied({ key });
    await filesOf(member).put('a', bytes);
    const leaf = await open({
      join: [proxy.url],
      user: 'ann',
      token: async () => issueToken(key, { user: 'ann', write: [''] }),
    });
    await leaf.synced();
    return { member, proxy, leaf };
  }

  test('continues a download that has run for longer than its timeout, and keeps the chunks that it has', async () => {
    const { proxy, leaf } = await setUp();
    const asked = vi.spyOn(FileContents.prototype, 'ask');
    const spend = slowness();
    const onProgress = at([1, 20], () => {
      spend(11_000);
      proxy.cut();
      proxy.mend();
    });
    expect(await digestOfBlob(await filesOf(leaf).get('a', { onProgress, timeoutMs: 10_000 }))).toBe(digestOf(bytes));
    const reads = asked.mock.calls.filter(([{ type }]) => type === 'read');
    expect(reads.length).toBeLessThanOrEqual(chunkCountOf(bytes.length) + 2 * REQUESTS_MAX);
  });

  test('continues at another member', async () => {
    const { member, proxy, leaf } = await setUp();
    const other = await openProxied({ key, join: [member.address as string] });
    await other.member.synced();
    await until(() => leaf.status().peers.targets.filter(({ state }) => state === 'linked').length === 2);
    // The leaf prefers the member that served its last chunk.
    other.proxy.cut();
    const onProgress = at([1], () => {
      proxy.cut();
      other.proxy.mend();
    });
    expect(await digestOfBlob(await filesOf(leaf).get('a', { onProgress, timeoutMs: 20_000 }))).toBe(digestOf(bytes));
  });

  test('gives up after the timeout, or at once when the caller aborts', async () => {
    const { proxy, leaf } = await setUp();
    const controller = new AbortController();
    const waiting = { signal: controller.signal, timeoutMs: Number.POSITIVE_INFINITY };
    const patient = filesOf(leaf).get('a', { ...waiting, onProgress: at([1], () => proxy.cut()) });
    await expect(filesOf(leaf).get('a', { timeoutMs: 50 })).rejects.toMatchObject({ code: 'FileUnavailable' });
    controller.abort(new Error('stop'));
    await expect(patient).rejects.toThrow('stop');
  });
});
