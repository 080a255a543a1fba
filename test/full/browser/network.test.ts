/** Which addresses a page dials. */
import { afterEach, expect, test, vi } from 'vitest';
import { PageNetwork, type PageNetworkOptions } from '../../../src/browser/platform/network.ts';
import { silent } from '../../../src/runtime/node/logger.ts';

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test.each([
  ['https:', ['ws://localhost:7717/v1/sync', 'wss://b.example/v1/sync']],
  ['http:', ['ws://a.internal:7717/v1/sync', 'ws://b.internal:7717/v1/sync', 'ws://localhost:7717/v1/sync']],
])('a page from %s dials its join URL, and the advertised addresses that it may use', async (protocol, expected) => {
  vi.useFakeTimers();
  vi.stubGlobal('location', { protocol });
  const members = [
    { node: 'a', role: 'member', status: 'up', addresses: ['http://a.internal:7717'] },
    { node: 'b', role: 'member', status: 'up', addresses: ['http://b.internal:7717', 'https://b.example'] },
  ];
  const dialled: string[] = [];
  const network = new PageNetwork({
    config: { role: 'leaf', join: ['http://localhost:7717'], logger: silent },
    node: { id: 'page', members: () => members, dialFailed: () => {} },
    dialAs: () => (url: string) => {
      dialled.push(url);
      return { cancel: () => {} };
    },
  } as unknown as PageNetworkOptions);
  network.start();
  vi.advanceTimersByTime(1_000);
  await network.stop();
  expect(dialled.toSorted()).toEqual(expected);
});
