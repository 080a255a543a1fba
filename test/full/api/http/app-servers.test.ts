/** What members tell each other about their web app, and the service worker that they make for it. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import type { Status } from '../../../../src/api/types/responses.ts';
import { generateKey, type ListenOptions, open, type Store } from '../../../../src/index.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();

async function member(listen: Partial<ListenOptions>, joined?: Store, dir = temporaryDir()): Promise<Store> {
  const urls = joined === undefined ? [] : [`http://127.0.0.1:${joined.port}`];
  const store = await open({ dir, key, join: urls, listen: { port: 0, ...listen } });
  later(() => store.close());
  return store;
}

function appWith(files: Readonly<Record<string, string>>): string {
  const dir = temporaryDir();
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  return dir;
}

const get = (store: Store, path: string): Promise<Response> => fetch(`http://127.0.0.1:${store.port}${path}`);
const statusOf = async (store: Store): Promise<Status> => (await get(store, '/v1/status')).json() as Promise<Status>;

test('a member without an app sees who serves one, until that member restarts without it', async () => {
  const ann = await member({});
  const dir = temporaryDir();
  const bob = await member({ serve: appWith({ 'index.html': 'import "/hearsay/offline.js"' }) }, ann, dir);
  const expected = [{ node: bob.status().node, url: `http://127.0.0.1:${bob.port}/`, hasWorker: true, mdns: null }];
  await eventually(async () => expect((await statusOf(ann)).appServers).toMatchObject(expected));
  const contract = new Contract((await (await get(ann, '/v1/openapi.json')).json()) as Document);
  const told = { status: 200, json: await statusOf(ann), type: 'application/json' };
  expect(contract.mismatchOf(contract.operationOf('GET', '/v1/status'), told)).toBeUndefined();
  await bob.close();
  await member({}, ann, dir);
  await eventually(async () => expect((await statusOf(ann)).appServers).toBeUndefined());
});

test('members with equal files make the same worker, which lists only what is served', async () => {
  const files = { 'index.html': 'app', 'a #1.js': '', '.env': 'secret', metrics: '' };
  const [one, two] = [appWith(files), appWith(files)];
  symlinkSync(appWith({ 'outside.txt': '' }), join(one, 'link'));
  const [ann, bob] = [await member({ serve: one }), await member({ serve: two })];
  const workerOf = async (store: Store): Promise<string> => (await get(store, '/hearsay-sw.js')).text();
  const worker = await workerOf(ann);
  expect(await workerOf(bob)).toBe(worker);
  for (const url of ['./a %231.js', './hearsay/collections.js', './hearsay/offline.js']) expect(worker).toContain(url);
  expect(worker).not.toMatch(/\.env|outside|\.\/metrics|\.map"/);
  mkdirSync(join(two, 'more'));
  writeFileSync(join(two, 'more/new.css'), '');
  expect(await workerOf(bob)).toContain('./more/new.css');
  writeFileSync(join(two, 'hearsay-sw.js'), 'its own');
  expect(await workerOf(bob)).toBe('its own');
});

test('the worker does not take an older file from another member for its own', async () => {
  const ann = await member({ serve: appWith({ 'app.js': 'new' }) });
  const bob = await member({ serve: appWith({ 'app.js': 'old' }) });
  const source = `${await (await get(ann, '/hearsay-sw.js')).text()}; download(target, FILES.at(-1))`;
  const downloadFrom = ({ port }: Store): Promise<object> => {
    const scope = { registration: { scope: '/' }, addEventListener: () => {}, fetch, crypto, Response };
    return runInNewContext(source, { ...scope, target: `http://127.0.0.1:${port}/app.js` });
  };
  expect(await downloadFrom(ann)).toHaveProperty('copy');
  expect(await downloadFrom(bob)).not.toHaveProperty('copy');
});

test.each([
  ['a name outside .local', { serve: 'ops', host: '0.0.0.0', mdnsName: 'shop.example' }, /before \.local/],
  ['no app', { host: '0.0.0.0', mdnsName: 'shop.local' }, /listen\.serve/],
  ['loopback', { serve: 'ops', mdnsName: 'shop.local' }, /listen\.host/],
])('mdnsName is refused with %s', async (_, listen, message) => {
  await expect(member(listen)).rejects.toThrow(message);
});
