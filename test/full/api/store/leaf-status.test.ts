/** A leaf's status: where its writes are, and since when it has been offline. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { open, type Store } from '../../../../src/index.ts';
import type { Config } from '../../../../src/runtime/options/options.ts';
import type { Node } from '../../../../src/runtime/node/node.ts';
import { Readiness } from '../../../../src/api/store/space/readiness.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

test('a leaf whose node was replaced is in sync with the new one, and both say so', async () => {
  const first = await open({ storage: 'memory', alone: true, listen: { port: 0 } });
  const port = first.port as number;
  const leaf = await open({ storage: 'memory', role: 'leaf', join: [first.address as string] });
  later(() => leaf.close());
  await leaf.counter('n').add(1);
  await leaf.synced();
  await first.close();

  const second = await open({ storage: 'memory', alone: true, listen: { port } });
  await eventually(() => expect(second.counter('n').get()).toBe(1));
  // The leaf has seen who the first one was, which is not its own to tell.
  await second.synced({ timeoutMs: 20_000 });
  await leaf.synced({ timeoutMs: 20_000 });
  const saved = { onlyHere: 0, savedOn: 1, offlineSinceMs: null };
  await eventually(() => expect(leaf.status().leaf).toEqual(saved));

  await second.close();
  await eventually(() => expect(leaf.status().links).toEqual([]));
  expect(leaf.status().leaf).toEqual({ ...saved, offlineSinceMs: expect.any(Number) });
  await leaf.counter('n').add(1);
  expect(leaf.status().leaf).toMatchObject({ onlyHere: 1, savedOn: 0 });
});

test('connections that end in the handshake do not restart the time offline', async () => {
  const member = await openStore({ storage: 'memory', listen: { port: 0 } });
  const seen: unknown[] = [];
  let isRefusing = false;
  const proxy = new WebSocketServer({ host: '127.0.0.1', port: 0 }).on('connection', (near) => {
    const far = new WebSocket(`ws://127.0.0.1:${member.port}/v1/sync`, near.protocol || undefined);
    near.pause();
    near.on('message', (data) => isRefusing || far.send(data)).on('close', () => far.terminate());
    far.on('open', () => near.resume()).on('error', () => near.terminate());
    far.on('message', (data) => {
      near.send(data);
      if (!isRefusing) return;
      // A member sends its hello before it refuses a leaf.
      seen.push(leaf.status().leaf?.offlineSinceMs);
      near.close();
    });
  });
  later(() => proxy.close());
  await once(proxy, 'listening');
  const join = [`ws://127.0.0.1:${(proxy.address() as AddressInfo).port}`];
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join });
  await leaf.synced();
  const cutMs = Date.now();
  isRefusing = true;
  for (const client of proxy.clients) client.terminate();
  await leaf.counter('n').add(1);
  await eventually(() => expect(leaf.status().sync).toBe('cut off'));
  const sinceMs = leaf.status().leaf?.offlineSinceMs;
  expect(sinceMs).toBeGreaterThanOrEqual(cutMs);
  seen.length = 0;
  await eventually(() => expect([seen.length > 1, leaf.status().links]).toEqual([true, []]));
  expect(new Set([...seen, leaf.status().leaf?.offlineSinceMs])).toEqual(new Set([sinceMs]));
});

test('the offline time starts when a silent connection is given up, before it has closed', async () => {
  const { proxy } = await openProxied();
  const leaf = await openLeaf(proxy.url);
  const frozenMs = Date.now();
  proxy.freeze();
  const sinceMs = await new Promise((resolve) =>
    leaf.on('status', ({ sync, leaf }) => sync === 'cut off' && resolve(leaf?.offlineSinceMs)),
  );
  expect(sinceMs).toBeGreaterThanOrEqual(frozenMs);
  proxy.cut();
  await eventually(() => expect(proxy.openCount).toBe(0));
  expect(leaf.status().leaf?.offlineSinceMs).toBe(sinceMs);
});

test.each([undefined, 'team:7'])('a leaf that is reopened offline knows its last contact (space %s)', async (space) => {
  const [member] = (await openCluster(1)) as [Store];
  const options = { dir: temporaryDir(), role: 'leaf', space } as const;
  const fresh = await openStore(options);
  expect(fresh.status().leaf?.offlineSinceMs).toBeNull();
  await fresh.close();
  const online = await openStore({ ...options, join: [member.address as string] });
  await online.counter('n').add(1);
  await online.synced();
  expect(online.status().leaf?.offlineSinceMs).toBeNull();
  const closingMs = Date.now();
  await online.close();
  const closedMs = Date.now();
  await member.close();

  const offline = await openStore(options);
  const { sync, leaf } = offline.status();
  expect(sync).toBe('cut off');
  expect(leaf?.offlineSinceMs).toBeGreaterThanOrEqual(closingMs);
  expect(leaf?.offlineSinceMs).toBeLessThanOrEqual(closedMs);
  expect(leaf?.savedOn).toBe(1);
  await offline.counter('n').add(1);
  expect(offline.status().leaf?.offlineSinceMs).toBe(leaf?.offlineSinceMs);
});

test('a leaf names the member that it waits for, also if that member had confirmed all its writes', () => {
  const node = {
    status: () => ({ links: [], members: [] }),
    members: () => [],
    delivery: { unsentCount: () => 0, savedOn: () => [] },
    awaitedMembers: () => ['lost'],
    keepsLostUntilMs: () => null,
  } as unknown as Node;
  const config = { join: ['http://127.0.0.1:1'], discovery: null, swarm: null } as unknown as Config;
  expect(new Readiness(config, node).leaf()).toMatchObject({ onlyHere: 0, waitingFor: ['lost'] });
});

test('the offline time starts when a connection is lost, and not in the previous run', () => {
  const member = { link: 1, role: 'member', state: 'equal', node: 'a' };
  let links: unknown[] = [];
  const node = {
    status: () => ({ links, members: [], sync: 'in sync' }),
    members: () => [],
    freshness: () => undefined,
    get hasMember() {
      return links.length > 0;
    },
    delivery: { unsentCount: () => 0, savedOn: () => [] },
    awaitedMembers: () => [],
    keepsLostUntilMs: () => null,
    cluster: 'c',
  } as unknown as Node;
  const config = { join: ['http://127.0.0.1:1'], discovery: null, swarm: null } as unknown as Config;
  const metMs = Date.now() - 3 * 86_400_000;
  const readiness = new Readiness(config, node, { metMs });
  expect(readiness.leaf().offlineSinceMs).toBe(metMs);
  links = [member];
  readiness.moved(false);
  expect(readiness.leaf().offlineSinceMs).toBeNull();
  const lostMs = Date.now();
  links = [];
  Object.assign(node.delivery, { disconnectedMs: lostMs });
  expect(readiness.leaf().offlineSinceMs).toBe(lostMs);
});
