/** `hearsay/client` and the command line behind real reverse proxies: names in paths, truncated streams, and errors. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Client, type Fetch } from '../../src/client/index.ts';
import { createApi } from '../../src/http/api.ts';
import { namesIntoQuery } from '../../src/http/path-names.ts';
import { ROUTES } from '../../src/http/routes.ts';
import { closeHttpServer, createHttpServer, listen } from '../../src/http/server.ts';
import type { Store } from '../../src/index.ts';
import { run } from '../support/cli-process.ts';
import { startNginx } from '../support/reverse-proxies.ts';
import { openCluster } from '../support/spaces.ts';
import { afterEachTidy, openStore } from '../support/stores.ts';
import { findTool } from '../support/tools.ts';

afterEachTidy();

const hasNginx = findTool(process.env['NGINX_BIN'], 'nginx') !== undefined;

const openNode = (): Promise<Store> => openStore({ storage: 'memory', listen: { port: 0 } });

/** Publishes a port under `/kv`, with nginx's defaults. */
const behindNginx = async (port: number | null | undefined, more = ''): Promise<string> =>
  `${(await startNginx(`location /kv/ { proxy_pass http://127.0.0.1:${port}/; ${more} }`)).url}/kv`;

describe.skipIf(!hasNginx)('names behind nginx', () => {
  /** Answers as an older node does, which takes names only in the path. */
  const asOldNode: Fetch = async (url, init) =>
    new URL(url).searchParams.has('key')
      ? Response.json({ code: 'InvalidRequest', detail: "Unknown query parameter 'key'. This route" }, { status: 400 })
      : fetch(url, init);

  test('an old node gets a name in the path only if the path arrives unchanged', async () => {
    const store = await openNode();
    const proxied = new Client(await behindNginx(store.port), { fetch: asOldNode });
    await expect(proxied.register('users/ann/../bob').set(1)).rejects.toThrow('Upgrade the node');
    await proxied.register('100%').set(1);
    await new Client(store.address ?? '', { fetch: asOldNode }).register('a/../b').set(1);
    expect([...store.keys()]).toEqual(['100%', 'a/../b']);
  });
});

test('every route that takes a name in its path can take it in the query', () => {
  for (const { path } of ROUTES.filter((route) => /\{(key|name)\}/.test(route.path)))
    expect(namesIntoQuery(path.replaceAll(/\{(key|name)\}/g, '%2F..'))?.url, path).toMatch(/^[^%]+\?/);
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
      expect(bytes.toString('latin1')).toMatch(/^hearsay backup 1\n.*end\n$/s);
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
    'of each %s is missed at every cut, even after a value that imitates it',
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
