/** `hearsay demo`: its process, its links and the checks of its server. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../../../src/api/client/index.ts';
import { Running } from '../../../support/processes/cli-process.ts';
import { openDemo } from '../../../support/processes/demo.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

const PATIENT = { timeout: 20_000 };

async function statusOf(url: string, method = 'POST', headers = {}): Promise<number | undefined> {
  const [response] = (await once(request(url, { method, headers }).end(), 'response')) as [IncomingMessage];
  return response.resume().statusCode;
}

test('it runs without a browser, and Ctrl-C deletes its data', { timeout: 60_000 }, async () => {
  // With this PATH, there is no program that opens a browser.
  const demo = new Running(['demo', '--json'], { env: { PATH: '/nonexistent' } });
  later(() => demo.stop());
  const { nodes, dir } = JSON.parse((await demo.line()) ?? '') as { nodes: string[]; dir: string };
  await demo.errorLine('Could not open a browser');
  for (const url of nodes) expect(await new Client(url).counter('shop:visits').get()).toBe(3);
  expect(existsSync(dir)).toBe(true);
  expect((await demo.stop('SIGINT')).code).toBe(0);
  expect(existsSync(dir)).toBe(false);
});

test('a partition persists through redials and a restart, and the writes merge after it', {
  timeout: 60_000,
}, async () => {
  const { origin } = await openDemo();
  const [alpha, gamma] = [new Client(`${origin}/alpha`), new Client(`${origin}/gamma`)];
  for (const path of ['cut/alpha/gamma', 'cut/gamma/beta', 'stop/gamma'])
    expect(await statusOf(`${origin}/demo/${path}`)).toBe(200);
  await expect(gamma.status()).rejects.toMatchObject({ code: 'Unreachable' });
  await statusOf(`${origin}/demo/start/gamma`);
  await alpha.counter('shop:visits').add(1);
  await gamma.counter('shop:visits').add(10);
  // A failure is counted once every address of the peer has been tried, including the gossiped one.
  const hasTriedAll = async (): Promise<boolean> =>
    (await gamma.status()).peers.targets.every(({ failures }) => failures > 0);
  await expect.poll(hasTriedAll, PATIENT).toBe(true);
  const visits = (): Promise<unknown> => Promise.all([alpha, gamma].map((each) => each.counter('shop:visits').get()));
  expect((await gamma.status()).links).toEqual([]);
  expect(await visits()).toEqual([4, 13]);
  await statusOf(`${origin}/demo/restore/beta/gamma`);
  await expect.poll(visits, PATIENT).toEqual([14, 14]);
});

test('its server refuses other origins, other hosts and bad requests, and passes on watches', async () => {
  const { origin, cluster } = await openDemo();
  const stop = `${origin}/demo/stop/beta`;
  const before = cluster.state();
  expect(await statusOf(stop, 'POST', { origin: 'http://other.example' })).toBe(403);
  expect(await statusOf(stop, 'POST', { 'sec-fetch-site': 'same-site' })).toBe(403);
  expect(await statusOf(stop, 'POST', { host: 'other.example', origin: 'http://other.example' })).toBe(403);
  expect(await statusOf(`${origin}/alpha/v1/status`, 'GET', { origin: 'http://other.example' })).toBe(403);
  expect(await statusOf(stop, 'GET')).toBe(405);
  expect(await statusOf(`${origin}/demo/stop/delta`)).toBe(404);
  expect(await statusOf(`${origin}/alpha/demo/stop/beta`)).toBe(404);
  expect(cluster.state()).toEqual(before);

  const watch = new Client(`${origin}/beta`, { WebSocket }).watch('shop:sign', {
    since: 'start',
    transport: 'websocket',
  });
  expect((await watch.next()).done).toBe(false);
  await watch.return();

  const stops = await Promise.all(['alpha', 'beta', 'gamma'].map((id) => statusOf(`${origin}/demo/stop/${id}`)));
  expect(stops.filter((status) => status === 400)).toHaveLength(1);
  expect(cluster.state().nodes.filter(({ isRunning }) => isRunning)).toHaveLength(1);
}, 60_000);
