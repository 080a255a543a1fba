/**
 * Authorisation over HTTP: the modes, prefixes and expiry of tokens, remote machines, proxies, and cross-origin pages.
 */
import type { IncomingMessage } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { callerOf } from '../../../../src/api/http/server/callers.ts';
import { ROUTES } from '../../../../src/api/http/routes.ts';
import { NEEDS, type Route } from '../../../../src/api/http/route.ts';
import { createToken } from '../../../../src/platform/auth/issuer.ts';
import type { TokenMode } from '../../../../src/platform/auth/token.ts';
import { generateKey, open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { type Answer, ask as askPort, askAsStranger, EventReader, type Sent } from '../../../support/api/http-fake.ts';

const key = generateKey();
const PAGE = 'https://app.example';

let store: Store;
const tokens: Record<string, string> = {};

/** What comes by way of a proxy is of another machine. */
const ELSEWHERE = { 'x-forwarded-for': '203.0.113.9' };

beforeAll(async () => {
  store = await open({ storage: 'memory', name: 'ann', key, listen: { port: 0, cors: [PAGE] } });
  for (const mode of ['read', 'write', 'admin'] as const) tokens[mode] = await store.createToken({ name: mode, mode });
  tokens['users'] = await store.createToken({ name: 'users', mode: 'write', prefixes: ['user:', 'cart'] });
});

afterAll(() => store.close());

const portOf = (of: Store): number => Number(new URL(of.address ?? '').port);

const ask = (path: string, sent: Sent = {}, of = store): Promise<Answer> => askPort(portOf(of), path, sent);

const bearer = (token = ''): Record<string, string> => ({ authorization: `Bearer ${token}` });

const code = async (path: string, sent: Sent): Promise<string | number> => {
  const { status, json } = await ask(path, sent);
  return status === 200 ? 200 : (json.code as string);
};

describe('each route', () => {
  /** A query that no route knows: asked by who may, the request ends there, and does nothing. */
  const target = ({ path }: Route): string => `${path.replaceAll(/\{\w+\}/g, 'x')}?no-such-parameter=1`;
  const routes = ROUTES.map((route) => [`${route.method} ${route.path}`, route] as const);

  test.each(routes)('%s is allowed for exactly the permitted roles', async (_, route) => {
    const { method, needs } = route;
    // Of the listed tokens, only admin tokens cover named spaces.
    const least = route.path.includes('{name}') ? 'admin' : needs;
    const isMade = (mode: TokenMode): boolean => NEEDS.indexOf(mode) >= NEEDS.indexOf(least);
    for (const mode of ['read', 'write', 'admin'] as const) {
      const expected = isMade(mode) ? 'InvalidRequest' : 'NotPermitted';
      for (const headers of [bearer(tokens[mode]), { ...bearer(tokens[mode]), ...ELSEWHERE }]) {
        expect(await code(target(route), { method, headers }), mode).toBe(expected);
      }
    }
    const stranger = await askAsStranger(portOf(store), target(route), { method });
    expect(stranger.json.code).toBe(needs === 'nobody' ? 'InvalidRequest' : 'TokenRequired');
    if (needs !== 'nobody') expect(stranger).toMatchObject({ status: 401, headers: { 'www-authenticate': 'Bearer' } });
    expect(await code(target(route), { method })).toBe('InvalidRequest');
  });

  const ofKeys = ROUTES.filter(
    ({ path, query, scope }) => scope === undefined && (path.endsWith('/{key}') || query?.['prefix'] !== undefined),
  );

  test.each(ofKeys.map((route) => [`${route.method} ${route.path}`, route] as const))(
    "%s is limited to the keys under the token's prefixes",
    async (_, route) => {
      const { method, path } = route;
      const url = (name: string): string => path.replace('{key}', name) + (path.includes('{') ? '' : `?prefix=${name}`);
      const headers = bearer(tokens['users']);
      for (const name of ['user', 'users:1', 'car', 'carts', 'a%20user:', '~']) {
        expect(await code(url(name), { method, headers, body: {} }), name).toBe('NotPermitted');
      }
      if (route.answer.type === 'events') return;
      const wanted = route.needs === 'admin' ? 'admin' : 'users';
      for (const name of ['user:', 'user:1', 'cart/1', ...(path.includes('{key}') ? ['cart', '~user:1'] : [])]) {
        expect(await code(url(name), { method, headers: bearer(tokens[wanted]), body: {} }), name).not.toBe(
          'NotPermitted',
        );
      }
    },
  );

  test('the checked routes include the key routes', () => {
    expect(ofKeys.length).toBeGreaterThan(5);
  });
});

describe('a token', () => {
  test('reads and writes, from another machine as well', async () => {
    const headers = { ...bearer(tokens['users']), ...ELSEWHERE };
    expect((await ask('/v1/keys/user:1', { method: 'PUT', body: { value: 'Ann' }, headers })).status).toBe(200);
    expect((await ask('/v1/keys/user:1', { headers })).json.values).toEqual([{ type: 'register', value: 'Ann' }]);
    expect((await ask('/v1/keys?prefix=user:', { headers })).json.items).toHaveLength(1);
    expect(await code('/v1/keys', { headers })).toBe('NotPermitted');
  });

  const expired = createToken(key, { mode: 'admin', prefixes: [''], expiresMs: 1 }).text();
  const foreign = createToken(generateKey(), { mode: 'admin', prefixes: [''], expiresMs: null }).text();

  test.each([
    ['of another cluster', `Bearer ${foreign}`, 'TokenRefused'],
    ['that has expired', `Bearer ${expired}`, 'TokenExpired'],
    ['that is truncated', `Bearer ${foreign.slice(0, -2)}`, 'TokenRefused'],
    ['that is a key', `Bearer ${key.text()}`, 'TokenRefused'],
    ['that is malformed', 'Bearer x', 'TokenRefused'],
    ['of two words', 'Bearer x y', 'TokenRefused'],
    ['of another scheme', 'Basic YTpi', 'TokenRefused'],
    ['that is empty', 'Bearer ', 'TokenRefused'],
  ])('%s is refused even from this machine, and is not echoed', async (_, authorization, refusal) => {
    const { status, json, text, headers } = await ask('/v1/status', { headers: { authorization } });
    expect({ status, code: json.code }).toEqual({ status: 401, code: refusal });
    expect(headers['www-authenticate']).toBe('Bearer');
    for (const secret of [key.text(), foreign, expired]) expect(text).not.toContain(secret.slice(4, 40));
  });

  test('that was revoked is refused', async () => {
    const token = await store.createToken({ name: 'gone', mode: 'read' });
    expect(await code('/v1/status', { headers: bearer(token) })).toBe(200);
    const { id } = store.tokens().at(-1) ?? { id: '' };
    expect((await ask(`/v1/tokens/${id}`, { method: 'DELETE', headers: bearer(tokens['admin']) })).status).toBe(200);
    expect(await code('/v1/status', { headers: bearer(token) })).toBe('TokenRevoked');
  });

  test('for admin covers all keys, creates tokens, and lets a leaf write', async () => {
    const headers = { ...bearer(tokens['admin']), ...ELSEWHERE };
    const body = { name: 'x', mode: 'admin' };
    const made = await ask('/v1/tokens', { method: 'POST', body, headers });
    expect(made.json).toMatchObject({ mode: 'admin', prefixes: [''] });
    const limited = await ask('/v1/tokens', { method: 'POST', body: { ...body, prefixes: ['a'] }, headers });
    expect(limited.json).toMatchObject({ status: 400, code: 'InvalidToken' });
    expect(store.tokens().at(-1)).toMatchObject({ name: 'x', mode: 'admin' });
    const { token } = made.json as { token: string };
    const leaf = await open({ storage: 'memory', role: 'leaf', token, join: [store.address ?? ''] });
    await leaf.ready();
    await leaf.register('by-a-leaf').set(1);
    await leaf.synced();
    expect(store.register('by-a-leaf').get()).toBe(1);
    await leaf.close();
  });

  test('cannot be checked without a cluster key', async () => {
    const open1 = await open({ storage: 'memory', listen: { port: 0 } });
    const { json } = await ask('/v1/status', { headers: bearer(foreign) }, open1);
    expect(json).toMatchObject({ status: 401, code: 'TokenRefused' });
    await open1.close();
  });

  test('has idempotency keys of its own', async () => {
    const add = async (headers: Record<string, string>): Promise<number> => {
      const sent = { method: 'POST', body: { op: 'add' }, headers: { ...headers, 'idempotency-key': 'order-17' } };
      return (await ask('/v1/keys/cart?type=counter', sent)).json.value as number;
    };
    expect(await add({})).toBe(1);
    expect(await add(bearer(tokens['users']))).toBe(2);
    expect(await add(bearer(tokens['write']))).toBe(3);
    for (const headers of [{}, bearer(tokens['users']), bearer(tokens['write'])]) expect(await add(headers)).toBe(3);
  });
});

describe('a stream of events', () => {
  const isOver = async (reader: EventReader): Promise<boolean> => {
    while ((await reader.next()) !== undefined);
    return true;
  };

  test('ends when its token is revoked, and other streams continue', async () => {
    const token = await store.createToken({ name: 'watcher', mode: 'read', prefixes: ['user:'] });
    const { id } = store.tokens().at(-1) ?? { id: '' };
    const [mine, other] = [token, tokens['read']].map(
      (each) => new EventReader({ port: portOf(store) }, '/v1/watch?prefix=user:', bearer(each)),
    ) as [EventReader, EventReader];
    expect(await Promise.all([mine.status, other.status])).toEqual([200, 200]);
    await store.register('user:1').set(1);
    expect(await mine.next()).toMatchObject({ data: { key: 'user:1' } });
    await store.revokeToken(id);
    expect(await isOver(mine)).toBe(true);
    await store.register('user:2').set(2);
    expect(await other.next()).toMatchObject({ data: { key: 'user:1' } });
    expect(await other.next()).toMatchObject({ data: { key: 'user:2' } });
    other.close();
  });

  test('ends when its token expires', async () => {
    const expiresMs = Math.ceil(Date.now() / 1_000) * 1_000 + 1_000;
    const token = await store.createToken({ name: 'brief', mode: 'read', expiresMs });
    const reader = new EventReader({ port: portOf(store) }, '/v1/watch', bearer(token));
    expect(await reader.status).toBe(200);
    expect(await isOver(reader)).toBe(true);
    expect(Date.now()).toBeGreaterThanOrEqual(expiresMs);
  });
});

describe('a caller without a token', () => {
  const admission = { authority: null, origins: [] };
  const from = (remoteAddress: string, headers: Record<string, string> = {}): IncomingMessage =>
    ({
      headers: { host: '192.168.1.7:7717', ...headers },
      socket: { remoteAddress, localAddress: '192.168.1.7' },
    }) as unknown as IncomingMessage;

  test('is the owner of a local node without a key, and has no rights from another machine or through a proxy', () => {
    expect(callerOf(from('192.168.1.7'), admission)).toMatchObject({ mode: 'admin', prefixes: null });
    const required = expect.objectContaining({ code: 'TokenRequired' });
    expect(() => callerOf(from('192.168.1.8'), admission)).toThrow(required);
    for (const name of ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via']) {
      expect(() => callerOf(from('192.168.1.7', { [name]: 'x' }), admission)).toThrow(required);
    }
  });

  test('is refused under a foreign Host name', () => {
    const foreign = expect.objectContaining({ code: 'ForeignHost' });
    expect(() => callerOf(from('192.168.1.7', { host: 'evil.example' }), admission)).toThrow(foreign);
  });

  test('may read health, readiness and the OpenAPI document', async () => {
    for (const path of ['/healthz', '/readyz', '/v1/openapi.json']) {
      expect((await ask(path, { headers: { ...ELSEWHERE, host: 'any.example' } })).status).toBe(200);
    }
  });
});

describe('a page of another origin', () => {
  const page = { origin: PAGE, 'sec-fetch-site': 'cross-site' };

  test('gets an answer to its preflight if its origin is allowed', async () => {
    const question = {
      ...page,
      'access-control-request-method': 'PUT',
      'access-control-request-headers': 'authorization',
    };
    const { status, headers, text } = await ask('/v1/keys/x', { method: 'OPTIONS', headers: question });
    expect({ status, text }).toEqual({ status: 204, text: '' });
    expect(headers).toMatchObject({
      'access-control-allow-origin': PAGE,
      'access-control-allow-methods': expect.stringContaining('PUT'),
      'access-control-allow-headers': expect.stringContaining('authorization'),
      vary: 'origin',
    });
    expect(headers).not.toHaveProperty('access-control-allow-credentials');
    expect(headers).not.toHaveProperty('access-control-allow-private-network');
    const local = { ...question, 'access-control-request-private-network': 'true' };
    expect((await ask('/v1/keys/x', { method: 'OPTIONS', headers: local })).headers).toMatchObject({
      'access-control-allow-private-network': 'true',
    });
  });

  test('needs a token, also in a browser on this machine', async () => {
    const refused = await ask('/v1/status', { headers: page });
    expect(refused).toMatchObject({ status: 401, json: { code: 'TokenRequired' } });
    expect(refused.headers['access-control-allow-origin']).toBe(PAGE);
    const taken = await ask('/v1/status', { headers: { ...page, ...bearer(tokens['read']) } });
    expect(taken).toMatchObject({ status: 200, headers: { 'access-control-allow-origin': PAGE } });
    expect(taken.headers['access-control-expose-headers']).toContain('hearsay-session');
    expect(taken.headers).not.toHaveProperty('access-control-allow-credentials');
  });

  test('is refused if its origin is not allowed, even with a token and in the preflight', async () => {
    for (const origin of ['https://evil.example', `${PAGE}.evil.example`, 'null', 'http://app.example']) {
      const headers = { ...page, origin, ...bearer(tokens['admin']) };
      const refused = await ask('/v1/status', { headers });
      expect(refused).toMatchObject({ status: 403, json: { code: 'ForeignPage' } });
      const question = { origin, 'access-control-request-method': 'GET' };
      const asked = await ask('/v1/status', { method: 'OPTIONS', headers: question });
      expect(asked.json.code).toBe('MethodNotAllowed');
      for (const answer of [refused, asked]) expect(answer.headers).not.toHaveProperty('access-control-allow-origin');
    }
  });

  test('is refused by a node without allowed origins', async () => {
    const plain = await open({ storage: 'memory', key, listen: { port: 0 } });
    const { headers, json } = await ask('/v1/status', { headers: { ...page, ...bearer(tokens['admin']) } }, plain);
    expect(json.code).toBe('ForeignPage');
    expect(headers).not.toHaveProperty('access-control-allow-origin');
    expect(headers).not.toHaveProperty('vary');
    await plain.close();
  });

  test.each([
    ['*'],
    ['https://app.example/'],
    ['app.example'],
    ['https://APP.example'],
    ['file:///x'],
    ['file://host'],
    ['app://bundle/'],
    ['app://'],
    ['chrome-extension://*'],
  ])('%s is not a valid allowed origin', async (origin) => {
    const options: OpenOptions = { storage: 'memory', key, listen: { port: 0, cors: [origin] } };
    await expect(open(options)).rejects.toMatchObject({ code: 'InvalidOption', facts: { option: 'listen.cors' } });
  });

  test('is not served without a key', async () => {
    const options: OpenOptions = { storage: 'memory', listen: { port: 0, cors: [PAGE] } };
    await expect(open(options)).rejects.toMatchObject({ code: 'InvalidOption', facts: { option: 'listen.cors' } });
  });
});

describe('a node', () => {
  test('is ready once it has compared clocks with a member, and no longer when it closes', async () => {
    const options: OpenOptions = { storage: 'memory', key, listen: { port: 0 } };
    const lost = await open({ ...options, join: ['http://127.0.0.1:9'] });
    expect(await ask('/readyz', {}, lost)).toMatchObject({
      status: 503,
      headers: { 'retry-after': '1' },
      json: { code: 'NotReady' },
    });
    expect((await ask('/healthz', {}, lost)).status).toBe(200);
    await lost.close();
    const found = await open({ ...options, join: [store.address ?? ''] });
    await found.ready();
    expect((await ask('/readyz', {}, found)).json).toEqual({ status: 'ready' });
    // A node that was removed answers from a copy that nobody brings up to date.
    await store.remove(found.status().node, { isForced: true });
    for await (const { isRemoved } of found.watchStatus()) if (isRemoved) break;
    expect(await ask('/readyz', {}, found)).toMatchObject({ status: 503, json: { code: 'NotReady' } });
    await found.close();
  });
});

describe('a request', () => {
  test("has an id, which is the client's own if that is valid", async () => {
    const given = await ask('/v1/status', { headers: { 'x-request-id': 'a1-B2.c3:d4/e5' } });
    expect(given.headers['x-request-id']).toBe('a1-B2.c3:d4/e5');
    for (const name of ['', 'x'.repeat(129), 'a b', 'ä', '"']) {
      const { headers } = await ask('/v1/nothing', { headers: { 'x-request-id': name } });
      expect(headers['x-request-id']).toMatch(/^[0-9a-f-]{36}$/);
    }
  });

  test("is logged with its id, and without its token's secret", async () => {
    const lines: object[] = [];
    const note = (fields: object, message: string): void => void lines.push({ ...fields, message });
    const logger = { debug: note, info: note, warn: note, error: note };
    const logged = await open({ storage: 'memory', key, listen: { port: 0 }, logger });
    const headers = { ...bearer(tokens['read']), 'x-request-id': 'mine' };
    await ask('/v1/keys/secret-key', { headers }, logged);
    await logged.close();
    expect(lines).toContainEqual({
      message: 'request completed',
      requestId: 'mine',
      method: 'GET',
      route: '/v1/keys/{key}',
      status: 404,
      code: 'NotFound',
      ms: expect.any(Number),
    });
    expect(JSON.stringify(lines)).not.toContain(tokens['read']?.slice(4));
  });
});
