/**
 * Which web pages may sync with a node and use its API. Pages that it serves may, under any host name, once they
 * authenticate. A foreign page that only directs a browser to this machine may not.
 */
import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { ask } from '../../../support/http-fake.ts';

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
