/** `hearsay/client` and the command line behind real reverse proxies: names in paths, truncated streams, and errors. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../../../src/api/client/index.ts';
import { keySegment } from '../../../../src/api/client/http.ts';
import { createApi } from '../../../../src/api/http/api.ts';
import { namesIntoQuery } from '../../../../src/api/http/path-names.ts';
import { ROUTES } from '../../../../src/api/http/routes.ts';
import { closeHttpServer, createHttpServer, listen } from '../../../../src/api/http/server/server.ts';
import type { Store } from '../../../../src/index.ts';
import { soleVoter } from '../../../support/agreement/agreed-http.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { startCaddy, startNginx } from '../../../support/servers/reverse-proxies.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';
import { findTool } from '../../../support/tools.ts';

afterEachTidy();

const hasNginx = findTool(process.env['NGINX_BIN'], 'nginx') !== undefined;
const hasCaddy = findTool(process.env['CADDY'], 'caddy') !== undefined;

const openNode = (): Promise<Store> => openStore({ storage: 'memory', listen: { port: 0 } });

/** Publishes a port under `/kv`, with nginx's defaults. */
const behindNginx = async (port: number | null | undefined, more = ''): Promise<string> =>
  `${(await startNginx(`location /kv/ { proxy_pass http://127.0.0.1:${port}/; ${more} }`)).url}/kv`;

/** Each proxy returns the URL under which it publishes the port. */
const PROXIES: readonly (readonly [name: string, isInstalled: boolean, (port: number) => Promise<string>])[] = [
  ['nginx with a prefix', hasNginx, behindNginx],
  [
    'nginx with a regular expression',
    hasNginx,
    async (port) =>
      `${(await startNginx(`location ~ ^/kv/(.*)$ { proxy_pass http://127.0.0.1:${port}/$1$is_args$args; }`)).url}/kv`,
  ],
  [
    'Caddy with a prefix',
    hasCaddy,
    async (port) => `${(await startCaddy(`handle_path /kv/* {\nreverse_proxy 127.0.0.1:${port}\n}`)).url}/kv`,
  ],
];

const KEYS = [
  ...'plain/key users/ann/../bob a/./b ../../status https://example.org/a /a a/ / . .. - ~ ~/../a'.split(' '),
  ...['', 'a%41', 'a%2Fb', 'a?field=b&c', 'a#b', 'a+b', 'a;b', 'a\\..\\b', 'a\r\nb', 'a\0b', 'é/../🦉 +&='],
];
const SPACES = ['a/b', '/a', 'a/', 'a/keys/b', '../keys/a', 'a%41', 'a?b', '-'];

describe.each(PROXIES)('behind %s', (_, isInstalled, publish) => {
  test.skipIf(!isInstalled)('every key and field reaches the node unchanged', async () => {
    const store = await soleVoter();
    const client = new Client(await publish(store.port ?? 0), {
      token: await store.createToken({ name: 'a', mode: 'admin' }),
    });
    for (const key of KEYS) {
      await client.map(key).set(key, key);
      expect(store.map(key).toObject()).toEqual({ [key]: key });
      expect(await client.map(key).get(key)).toBe(key);
    }
    expect([...store.keys()].toSorted()).toEqual(KEYS.toSorted());
  });

  test.skipIf(!isInstalled)(
    'agreed keys, leases and queues keep their names, and an id reaches no other route',
    async () => {
      const store = await soleVoter();
      const client = new Client(await publish(store.port ?? 0), {
        token: await store.createToken({ name: 'a', mode: 'admin' }),
      });
      const name = 'users/ann/../bob';
      await client.request('PUT', `/v1/agreed/${keySegment(name)}`, { body: { value: 1 } });
      await client.request('POST', `/v1/leases/${keySegment(name)}`, { body: { op: 'acquire' } });
      await client.queue(name).add(1);
      expect((await store.agreed(name).get()).value).toBe(1);
      expect(await store.lease(name).holder()).not.toBeNull();
      expect((await client.request('GET', `/v1/queues/${keySegment(name)}`)).json).toMatchObject({
        items: [{ value: 1 }],
      });
      await store.register('a').set(1);
      await expect(client.removeMember('../keys/a')).rejects.toMatchObject({ status: expect.any(Number) });
      await expect(client.revokeToken('../keys/a')).rejects.toMatchObject({ status: expect.any(Number) });
      expect(store.register('a').get()).toBe(1);
    },
  );
});

describe.skipIf(!hasNginx)('names behind nginx', () => {
  test('every space is reached, also through a member that forwards, and only the named one is deleted', async () => {
    const [store] = (await openCluster(2, { copies: 1 })) as [Store];
    const upgrades =
      'proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;';
    const [client, direct] = [new Client(await behindNginx(store.port)), new Client(store.address ?? '')];
    for (const name of ['a', ...SPACES]) await client.space(name).register('x/../y').set(name);
    for (const name of SPACES) expect(await direct.space(name).register('x/../y').get()).toBe(name);
    expect((await direct.spaces.list()).names.toSorted()).toEqual(['a', ...SPACES].toSorted());
    const watcher = new Client(await behindNginx(store.port, upgrades), { WebSocket });
    for await (const item of watcher.space('a/b').watch('', { since: 'start', transport: 'websocket' }))
      if (item.event === 'change') {
        expect(item).toMatchObject({ key: 'x/../y', value: 'a/b' });
        break;
      }
    expect(await client.spaces.delete('/a')).toMatchObject({ name: '/a' });
    expect(await client.space('a').register('x/../y').get()).toBe('a');
  });

  test('the command line writes the named key', async () => {
    const store = await openNode();
    const outcome = await run(['set', 'users/ann/../bob', '1', '--url', await behindNginx(store.port)]);
    expect(outcome).toMatchObject({ code: 0 });
    expect([...store.keys()]).toEqual(['users/ann/../bob']);
  });
});

test('every route that takes a name in its path can take it in the query', () => {
  for (const { path } of ROUTES.filter((route) => /\{(key|name)\}/.test(route.path)))
    expect(namesIntoQuery(path.replaceAll(/\{(key|name)\}/g, '%2F..')), path).toMatch(/^[^%]+\?/);
});

test("a token's prefixes apply to a key in the query, which cannot override a key in the path", async () => {
  const store = await soleVoter();
  const token = await store.createToken({ name: 'a', mode: 'write', prefixes: ['-', 'users/ann/'] });
  const client = new Client(store.address ?? '', { token });
  const put = (path: string): Promise<unknown> => client.request('PUT', path, { body: { value: 1 } });
  await put('/v1/keys/-?key=users/ann/a+b');
  await expect(put('/v1/keys/-?key=users/bob')).rejects.toMatchObject({ code: 'NotPermitted' });
  await expect(put('/v1/keys/-a?key=-b')).rejects.toMatchObject({ code: 'InvalidRequest' });
  await expect(put('/v1/keys/-?key=-a&key=-b')).rejects.toMatchObject({ code: 'InvalidRequest' });
  expect([...store.keys()]).toEqual(['users/ann/a b']);
});

// ---------------------------------------------------------------- truncated streams

const TRUNCATED = { code: 'Unreachable', facts: { hasBegun: true } };

async function filled(): Promise<Store> {
  const store = await openNode();
  await store.batch(() => {
    for (let i = 0; i < 30; i++) void store.register(`k${i}`).set('x'.repeat(50_000));
  });
  return store;
}

/** Returns the port of a relay that closes each connection normally after `bytesMax` of the response, as a crash does. */
async function crashing(store: Store, bytesMax: number): Promise<number> {
  const server = createServer((near) => {
    const far = connect(store.port ?? 0, '127.0.0.1');
    let left = bytesMax;
    for (const socket of [near, far]) socket.on('error', () => {});
    near.on('close', () => far.destroy()).pipe(far);
    far.on('end', () => near.end());
    far.on('data', (chunk: Buffer) => {
      if (left > 0) near.write(chunk.subarray(0, left));
      if ((left -= chunk.length) <= 0) near.end();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

describe.skipIf(!hasNginx)('a stream that is cut short behind nginx', () => {
  test('fails in the client, in the command line and as a download', async () => {
    const store = await filled();
    const url = await behindNginx(await crashing(store, 200_000));
    const client = new Client(url);
    await expect(buffer(await client.backup())).rejects.toMatchObject(TRUNCATED);
    await expect(buffer(await client.export())).rejects.toMatchObject(TRUNCATED);
    await expect(client.request('GET', '/v1/keys?values')).rejects.toMatchObject(TRUNCATED);
    await expect((await fetch(await client.backupUrl())).arrayBuffer()).rejects.toThrow('terminated');
    for (const command of [['backup', '-'], ['export'], ['export', '--format', 'csv']])
      expect(await run([...command, '--url', url])).toMatchObject({
        code: 3,
        err: expect.stringContaining('Truncated'),
      });
  });

  test('is listed again by a watch, up to the end of the listing', async () => {
    const store = await filled();
    const [cut, whole] = [await behindNginx(await crashing(store, 200_000)), await behindNginx(store.port)];
    let requests = 0;
    const client = new Client(cut, {
      fetch: (url, init) => fetch(requests++ === 0 ? url : url.replace(cut, whole), init),
    });
    const listed = new Set<string>();
    for await (const item of client.watch('', { since: 'start' })) {
      if (item.event === 'listing-ends') break;
      if (item.event === 'change') listed.add(item.key);
      else listed.clear();
    }
    expect([listed.size, requests]).toEqual([30, 2]);
  });

  test('is not confused with a whole one', async () => {
    const client = new Client(await behindNginx((await filled()).port));
    const download = Buffer.from(await (await fetch(await client.backupUrl())).arrayBuffer());
    for (const bytes of [await buffer(await client.backup()), download])
      expect(bytes.toString('latin1')).toMatch(/^hearsay backup 3\n.*end\n$/s);
    expect(String(await buffer(await client.export()))).toMatch(/"end":30\}\n$/);
  });

  test('fails in any HTTP client if the node itself gives up', async () => {
    const store = await openNode();
    const hasBegun = new AbortController();
    store.backup = async function* () {
      yield new Uint8Array(2 ** 20);
      await once(hasBegun.signal, 'abort');
      throw new Error('The disk has failed.');
    };
    const api = createApi(store);
    const server = createHttpServer(api);
    const { port } = await listen(server, { host: '127.0.0.1', port: 0 });
    onTestFinished(() => closeHttpServer(server, api));
    const response = await fetch(`${await behindNginx(port)}/v1/backup`);
    hasBegun.abort();
    await expect(response.arrayBuffer()).rejects.toThrow('terminated');
  });
});

describe('the end marker', () => {
  /** A client that gets `bytes` as a response that ends normally, in chunks of `size`. */
  function receiving(bytes: Uint8Array, size: number): Client {
    async function* body(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
    }
    return new Client('http://node', { fetch: async () => ({ status: 200, headers: new Headers(), body: body() }) });
  }

  test.each(['backup', 'export'] as const)(
    'of each %s is found missing after any truncation, even after a value that imitates it',
    async (method) => {
      const [store] = (await openCluster(1)) as [Store];
      const client = new Client(store.address ?? '');
      for (const space of [client, client.space('s')]) await space.register('end\n').set('\n{"end":1}\nend\n');
      const whole = await buffer(await client[method]());
      for (const size of [1, 3, 7, whole.length])
        expect(await buffer(await receiving(whole, size)[method]())).toEqual(whole);
      for (let length = 0; length < whole.length; length++)
        await expect(buffer(await receiving(whole.subarray(0, length), 500)[method]())).rejects.toMatchObject(
          TRUNCATED,
        );
    },
  );

  test('of a verification is its report', async () => {
    const events = receiving(Buffer.from('event: progress\ndata: {}\n\nevent: report\ndata: {'), 100).verify();
    expect((await events.next()).value).toMatchObject({ event: 'progress' });
    await expect(events.next()).rejects.toMatchObject(TRUNCATED);
  });
});

// ---------------------------------------------------------------- a proxy's own errors

describe.skipIf(!hasNginx)("a proxy's own error", () => {
  const ofProxy = (code: string, status: number): object => ({
    code,
    status,
    message: expect.stringMatching(`^A proxy .* status ${status}`),
  });

  test('says what the proxy has refused, or that it reaches no node', async () => {
    const store = await openNode();
    const client = new Client(await behindNginx(store.port, 'client_max_body_size 1k;'));
    await expect(client.register('a').set('x'.repeat(2_000))).rejects.toMatchObject(ofProxy('BodyTooLarge', 413));
    await expect(client.set('a').has('x'.repeat(9_000))).rejects.toMatchObject(ofProxy('HeadersTooLarge', 414));
    await store.close();
    await expect(client.status()).rejects.toMatchObject(ofProxy('Unreachable', 502));
  });

  test('says that the proxy has stopped waiting', async () => {
    const silent = createServer((socket) => void socket.resume());
    await once(silent.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void silent.close());
    const client = new Client(await behindNginx((silent.address() as AddressInfo).port, 'proxy_read_timeout 10ms;'));
    await expect(client.counter('a').add()).rejects.toMatchObject(ofProxy('Unreachable', 504));
  });
});
