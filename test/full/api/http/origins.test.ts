/**
 * Which web pages may sync with a node and use its API. Pages that it serves may, under any host name, once they
 * authenticate. A foreign page that only directs a browser to this machine may not.
 */
import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { ask } from '../../../support/api/http-fake.ts';

const LISTED = 'https://app.example';
const PROXIED = { 'x-forwarded-proto': 'https' };
const HEARD = 'heard';
const FORBIDDEN = 'OriginForbidden';

let keyed: Store;
let keyless: Store;
beforeAll(async () => {
  keyed = await open({ storage: 'memory', key: generateKey(), listen: { port: 0, cors: [LISTED] } });
  keyless = await open({ storage: 'memory', listen: { port: 0 } });
});
afterAll(() => Promise.all([keyed, keyless].map((store) => store.close())));

const portOf = (store: Store): number => store.port ?? 0;

/** What a page gets at `/v1/sync`: a node's first word, or a close with a reason. PORT stands for the node's own. */
async function synced(store: Store, headers: Readonly<Record<string, string>>): Promise<string> {
  const filled = Object.entries(headers).map(([name, value]) => [name, value.replace('PORT', String(portOf(store)))]);
  const page = new WebSocket(`ws://127.0.0.1:${portOf(store)}/v1/sync`, 'hearsay.1', {
    headers: Object.fromEntries(filled) as Record<string, string>,
  });
  const closed = once(page, 'close').then(([, reason]) => String(reason).replace(/:.*/s, ''));
  const heard = once(page, 'message').then(() => HEARD);
  const told = await Promise.race([closed, heard]);
  page.terminate();
  return told;
}

describe('which origins may sync', () => {
  test.each([
    ['of the node, by its address', { host: '127.0.0.1:PORT', origin: 'http://127.0.0.1:PORT' }, HEARD, HEARD],
    ['of the node, by localhost', { host: 'localhost:PORT', origin: 'http://localhost:PORT' }, HEARD, HEARD],
    // With a key a stranger who made his name point here has nothing to prove; without one nobody has to.
    ['of the node, by a name', { host: 'kitchen.lan:PORT', origin: 'http://kitchen.lan:PORT' }, HEARD, FORBIDDEN],
    ['of an origin in cors', { origin: LISTED, 'sec-fetch-site': 'cross-site' }, HEARD, FORBIDDEN],
    ['of another site', { origin: 'https://evil.example' }, FORBIDDEN, FORBIDDEN],
    ['of another port', { host: 'localhost:PORT', origin: 'http://localhost:1' }, FORBIDDEN, FORBIDDEN],
    ['of another scheme', { host: 'localhost:PORT', origin: 'https://localhost:PORT' }, FORBIDDEN, FORBIDDEN],
    ['behind a TLS proxy', { host: 'kv.test', origin: 'https://kv.test', ...PROXIED }, HEARD, FORBIDDEN],
    ['behind a TLS proxy', { host: 'kv.test', origin: 'https://kv.test', via: '2.0 Caddy' }, HEARD, FORBIDDEN],
    ['behind a local TLS proxy', { host: 'localhost', origin: 'https://localhost', ...PROXIED }, HEARD, FORBIDDEN],
    [
      'of another site, behind it',
      { host: 'kv.test', origin: 'https://evil.example', ...PROXIED },
      FORBIDDEN,
      FORBIDDEN,
    ],
    ['of another port, behind it', { host: 'kv.test', origin: 'https://kv.test:1', ...PROXIED }, FORBIDDEN, FORBIDDEN],
    ['of a file', { origin: 'null' }, FORBIDDEN, FORBIDDEN],
    ['that is framed', { host: 'x:1', origin: 'http://x:1', 'sec-fetch-site': 'cross-site' }, FORBIDDEN, FORBIDDEN],
  ] as const)('%s %j: with a key %s, without %s', async (_, headers, withKey, without) => {
    expect([await synced(keyed, headers), await synced(keyless, headers)]).toEqual([withKey, without]);
  });
});

describe('a node with an advertised address', () => {
  const addresses = ['https://kv.test/prefix', 'wss://sync.test:8443'];

  test('accepts pages from there under any Host, but only if it has a key', async () => {
    for (const [key, outcome] of [
      [generateKey(), HEARD],
      [undefined, FORBIDDEN],
    ] as const) {
      await using store = await open({ storage: 'memory', key, addresses, listen: { port: 0 } });
      for (const origin of ['https://kv.test', 'https://sync.test:8443'])
        expect(await synced(store, { origin })).toBe(outcome);
      for (const origin of ['http://kv.test', 'https://sync.test'])
        expect(await synced(store, { origin })).toBe(FORBIDDEN);
    }
  });

  test('lets pages from there watch under any Host, but only with a token', async () => {
    await using store = await open({ storage: 'memory', key: generateKey(), addresses, listen: { port: 0 } });
    const bearer = `hearsay.bearer.${await store.createToken({ name: 'page', mode: 'read' })}`;
    const statusOf = (origin: string, ...protocols: string[]): Promise<number | undefined> => {
      const url = `ws://127.0.0.1:${portOf(store)}/v1/watch`;
      const socket = new WebSocket(url, ['hearsay.watch.1', ...protocols], { origin });
      return new Promise<number | undefined>((resolve) => {
        socket.on('error', () => {});
        socket.on('open', () => resolve(101));
        socket.on('unexpected-response', (_, { statusCode }) => resolve(statusCode));
      }).finally(() => socket.terminate());
    };
    expect(await statusOf('https://kv.test', bearer)).toBe(101);
    expect(await statusOf('https://kv.test', `${bearer}x`)).toBe(401);
    expect(await statusOf('https://kv.test')).toBe(403);
    expect(await statusOf('http://kv.test', bearer)).toBe(403);
  });
});

test('the log names a refused origin, and a flood of refusals adds only a few short lines', async () => {
  const origins: unknown[] = [];
  const warn = (fields: Readonly<Record<string, unknown>>): void => void origins.push(fields['origin']);
  const logger = { debug() {}, info() {}, warn, error: warn };
  await using store = await open({ storage: 'memory', listen: { port: 0 }, logger });
  await synced(store, { origin: 'https://first.test' });
  await Promise.all(
    Array.from({ length: 40 }, (_, i) => synced(store, { origin: `https://${i}${'x'.repeat(4_000)}` })),
  );
  expect(origins[0]).toBe('https://first.test');
  expect(origins).toHaveLength(5);
  expect(JSON.stringify(origins).length).toBeLessThan(1_200);
});

describe('a page that the node serves under a host name', () => {
  const page = { host: 'kitchen.lan', origin: 'http://kitchen.lan', 'sec-fetch-site': 'same-origin' };

  test('uses the API with a token, and never without one', async () => {
    const authorization = `Bearer ${await keyed.createToken({ name: 'phone', mode: 'read' })}`;
    expect((await ask(portOf(keyed), '/v1/status', { headers: { ...page, authorization } })).status).toBe(200);
    for (const store of [keyed, keyless]) {
      const { json } = await ask(portOf(store), '/v1/status', { headers: page });
      expect(json.code).toBe('ForeignPage');
    }
  });

  test('watches with a token in the sub-protocols, because a page cannot set WebSocket headers', async () => {
    const token = await keyed.createToken({ name: 'phone', mode: 'read' });
    const watch = (bearer: string): WebSocket =>
      new WebSocket(`ws://127.0.0.1:${portOf(keyed)}/v1/watch`, ['hearsay.watch.1', bearer], { headers: page });
    const watching = watch(`hearsay.bearer.${token}`);
    await once(watching, 'open');
    watching.terminate();
    const stranger = watch('nothing');
    stranger.on('error', () => {});
    const [, { statusCode }] = (await once(stranger, 'unexpected-response')) as [unknown, { statusCode: number }];
    expect(statusCode).toBe(403);
    stranger.terminate();
  });
});

/** The status of a request, and the origin that may read the response. */
async function called(store: Store, headers: Record<string, string>, method = 'GET'): Promise<unknown[]> {
  const answer = await ask(portOf(store), '/v1/status', { method, headers });
  return [answer.status, answer.headers['access-control-allow-origin']];
}

const PREFLIGHT = { 'access-control-request-method': 'GET' };

describe('a page of another member', () => {
  test.each([
    ['with', 'leaves', HEARD],
    ['with', 'is removed', HEARD],
    ['without', 'is removed', FORBIDDEN],
  ])('syncs %s a key, and after that member %s: %s', async (keying, end, outcome) => {
    const options = {
      storage: 'memory',
      key: keying === 'with' ? generateKey() : undefined,
      listen: { port: 0 },
    } as const;
    await using survivor = await open({ ...options, alone: true });
    expect(await synced(survivor, { origin: 'http://127.0.0.1:1' })).toBe(FORBIDDEN);
    await using server = await open({ ...options, join: [survivor.address as string] });
    const [page, { node }] = [{ origin: server.address as string }, server.status()];
    await server.synced();
    await eventually(async () => expect(await synced(survivor, page)).toBe(HEARD));
    if (end === 'leaves') await server.leave();
    await server.close();
    if (end === 'is removed') await survivor.remove(node, { isForced: true });
    expect(await synced(survivor, page)).toBe(outcome);
  });

  test.each([true, false])('calls the API only with a token (key: %s)', async (hasKey) => {
    const options = { storage: 'memory', key: hasKey ? generateKey() : undefined, listen: { port: 0 } } as const;
    await using server = await open({ ...options, alone: true });
    await using other = await open({ ...options, join: [server.address as string] });
    await other.synced();
    const origin = server.address as string;
    expect(await called(other, { origin })).toEqual([403, hasKey ? origin : undefined]);
    expect(await called(other, { origin, ...PREFLIGHT }, 'OPTIONS')).toEqual(hasKey ? [204, origin] : [405, undefined]);
    const authorization = `Bearer ${hasKey ? await other.createToken({ name: 'page', mode: 'read' }) : 'ht1_x'}`;
    expect(await called(other, { origin, authorization })).toEqual(hasKey ? [200, origin] : [401, undefined]);
    expect(await called(other, { origin: LISTED, authorization })).toEqual([403, undefined]);
    // A member's own page on its machine needs a token only if there is a key.
    expect((await called(server, { origin }))[0]).toBe(hasKey ? 401 : 200);
  });
});

describe('a packaged app', () => {
  const schemes = ['capacitor://localhost', 'tauri://localhost', 'app://.', 'chrome-extension://abcdefghijklmnop'];

  test.each([...schemes.map((each) => [each, each]), ['file://', 'file://'], ['file://', 'null'], ['null', 'file://']])(
    'that is listed as %s and sends %s is accepted, but only with a token',
    async (listed, origin) => {
      const options = { storage: 'memory', listen: { port: 0, cors: [listed] } } as const;
      await expect(open(options)).rejects.toMatchObject({ code: 'InvalidOption' });
      await using store = await open({ ...options, key: generateKey() });
      const outcomes = await Promise.all([store, keyed, keyless].map((each) => synced(each, { origin })));
      expect(outcomes).toEqual([HEARD, FORBIDDEN, FORBIDDEN]);
      expect(await synced(store, { origin: 'app://other' })).toBe(FORBIDDEN);

      const authorization = `Bearer ${await store.createToken({ name: 'app', mode: 'read' })}`;
      expect(await called(store, { origin, ...PREFLIGHT }, 'OPTIONS')).toEqual([204, origin]);
      expect(await called(store, { origin, authorization })).toEqual([200, origin]);
      expect(await called(store, { origin })).toEqual([401, origin]);
      const watch = new WebSocket(`ws://127.0.0.1:${portOf(store)}/v1/watch`, 'hearsay.watch.1', { origin });
      await expect(once(watch, 'open')).rejects.toThrow('401');
    },
  );
});
