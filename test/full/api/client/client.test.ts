/** `hearsay/client` against a real node, over the platform's own `fetch`; and that it needs no Node to run or to type-check. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import { runInNewContext } from 'node:vm';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { MapHandle } from '../../../../crdts/handles/handles.ts';
import { WebSocket } from 'ws';
import { AS_SHIPPED } from '../../../../bench/apps/bundle.ts';
import { PORT_DEFAULT } from '../../../../bin/input/arguments.ts';
import { namesIntoPath } from '../../../../src/api/http/path-names.ts';
import { checkBody, parseTarget, Query } from '../../../../src/api/http/request.ts';
import { findRoute, ROUTES } from '../../../../src/api/http/routes.ts';
import type * as base64 from '../../../../src/platform/system/base64.ts';
import {
  Client,
  ClientError,
  type ClientOptions,
  type Fetch,
  type Interruption,
  type ListedToken,
  type Status,
  type Value,
  type WatchItem,
  type WatchOptions,
} from '../../../../src/api/client/index.ts';
import { nodeUrl } from '../../../../src/api/client/http.ts';
import { eventsOf } from '../../../../src/api/client/events.ts';
import {
  generateKey,
  type ListedToken as StoreToken,
  open,
  type Store,
  type StoreStatus,
} from '../../../../src/index.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { findTool } from '../../../support/tools.ts';
import { ownerTokenAt } from '../../../support/api/owner.ts';

const repository = fileURLToPath(new URL('../../../..', import.meta.url));

let store: Store;
let client: Client;
/** For clients that do not use this process's `fetch`. */
let ownerToken: string | undefined;
beforeAll(async () => {
  store = await open({ storage: 'memory', name: 'ann', key: generateKey(), listen: { port: 0 }, alone: true });
  client = new Client(store.address ?? '');
  ownerToken = await ownerTokenAt(store.address ?? '');
});
afterAll(() => store.close());
beforeEach(async () => {
  await Promise.all([...store.keys()].map((key) => store.key(key).delete()));
});

describe('values', () => {
  const special: readonly Value[] = [
    null,
    '',
    'é🦉',
    -0.5,
    NaN,
    -Infinity,
    2n ** 70n,
    new Date(0),
    Uint8Array.of(0, 255, 128),
    [1, [2n]],
    { $date: 'mine', nested: { at: new Date(5) } },
  ];

  test.each(special.map((value) => [inspect(value), value] as const))('%s round-trips', async (_, value) => {
    await client.register('v').set(value);
    expect(store.register('v').get()).toEqual(value);
    expect(await client.register('v').get()).toEqual(value);
    await client.set('s').add(value);
    expect(await client.set('s').has(value)).toBe(true);
    expect(await client.set('s').get()).toEqual([value]);
    await client.map('m').set('f', value);
    expect(await client.map('m').toObject()).toEqual({ f: value });
    expect(await client.map('m').get('f')).toEqual(value);
  });

  test('of the maximum nesting depth round-trip in every type', async () => {
    const deep = Array.from({ length: 31 }).reduce<Value>((inner) => [inner], [1]);
    await store.batch(() => {
      store.map('k').set('f', deep);
      store.set('k').add(deep);
      store.list('list').push(deep);
      // As many maps within each other as a path has room for.
      const innermost = Array.from({ length: 339 }).reduce<MapHandle<unknown>>(
        (map) => map.field('').map(),
        store.map('d'),
      );
      innermost.set('', deep);
    });
    expect(await client.map('k').toObject()).toEqual({ f: deep });
    expect(await all(client.map('k').entries())).toEqual([{ field: 'f', type: 'register', value: deep }]);
    expect(await client.set('k').get()).toEqual([deep]);
    expect(await client.list('list').get()).toEqual([deep]);
    expect(await client.key('k').things()).toEqual([
      { type: 'map', value: { f: deep } },
      { type: 'set', value: [deep] },
    ]);
    const whole = store.map('d').toObject();
    expect(inspect(await client.map('d').toObject(), { depth: null })).toBe(inspect(whole, { depth: null }));
    const listed = await all(client.keys('', { hasValues: true }));
    expect(listed.map(({ key, value }) => [key, value !== undefined])).toEqual([
      ['d', true],
      ['k', true],
      ['k', true],
      ['list', true],
    ]);
  });

  test('bytes of any length round-trip, with or without Buffer', async () => {
    const { fromBase64, toBase64 } = await withoutBuffer();
    for (const length of [0, 1, 2, 3, 70_000]) {
      const bytes = Uint8Array.from({ length }, (_, i) => (i * 7) % 256);
      const text = Buffer.from(bytes).toString('base64');
      expect(toBase64(bytes)).toBe(text);
      expect(Array.from(fromBase64(text) ?? [])).toEqual(Array.from(bytes));
    }
    for (const wrong of ['A', 'AA', 'AAA', 'AB==', ' AAA=', 'A-A=', '====']) expect(fromBase64(wrong)).toBeUndefined();
  });
});

/** base64.ts as a browser runs it. */
async function withoutBuffer(): Promise<typeof base64> {
  const { outputFiles } = await build({
    ...AS_SHIPPED,
    format: 'iife',
    globalName: 'base64',
    entryPoints: [join(repository, 'src/platform/system/base64.ts')],
  });
  const global = { TextDecoder, TextEncoder, Uint8Array };
  return runInNewContext(`${outputFiles[0]?.text};base64`, global) as typeof base64;
}

describe('every type', () => {
  test('a register', async () => {
    const register = client.register<string>('r');
    expect(await register.get()).toBeUndefined();
    expect(await register.conflicts()).toEqual([]);
    const { dots, acknowledged } = await register.set('a', { ttlMs: 60_000 });
    expect(dots).toHaveLength(1);
    expect(acknowledged).toBeUndefined();
    expect(await register.conflicts()).toEqual(['a']);
    await register.delete();
    expect(await register.get()).toBeUndefined();
  });

  test('a counter', async () => {
    const counter = client.counter('c');
    expect(await counter.get()).toBe(0);
    expect(await counter.add()).toMatchObject({ value: 1, dots: [expect.any(String)] });
    expect((await counter.subtract(5)).value).toBe(-4);
    await Promise.all(Array.from({ length: 3 }, () => counter.add(Number.MAX_SAFE_INTEGER)));
    expect(await counter.exact()).toBe(3n * BigInt(Number.MAX_SAFE_INTEGER) - 4n);
    await counter.reset();
    expect(await counter.exact()).toBe(0n);
  });

  test.each(['on', 'off'] as const)('a flag where %s wins', async (wins) => {
    const flag = client.flag('f', { wins });
    expect(await flag.get()).toBe(false);
    await flag.enable({ ttlMs: 60_000 });
    expect(await flag.get()).toBe(true);
    expect(store.flag('f', { wins }).get()).toBe(true);
    await flag.disable();
    expect(await flag.get()).toBe(false);
  });

  test.each(['on', 'off'] as const)('a set where %s wins', async (wins) => {
    const set = client.set<string>('s', { wins });
    await set.add('a');
    await set.add('b');
    await set.remove('a');
    expect(await set.get()).toEqual(['b']);
    expect([...store.set('s', { wins })]).toEqual(['b']);
    await set.clear();
    expect(await set.get()).toEqual([]);
  });

  test('lists', async () => {
    const list = client.list<string>('list');
    expect(await list.get()).toEqual([]);
    await list.push('a');
    await list.insert(0, 'b');
    await list.push('c');
    await list.move(2, 1);
    expect(await list.get()).toEqual(['b', 'c', 'a']);
    await list.delete(0, 2);
    expect(await list.get()).toEqual(['a']);
    await list.clear();
    expect(await client.key('list').things()).toEqual([]);
  });

  test('a map, its fields and nested maps', async () => {
    const map = client.map('m');
    await map.field('tags').set().add(1);
    await map.field('inner').map().field('n').counter().add(2);
    await map.set('name', 'Ann');
    expect(await map.toObject()).toEqual({ inner: { n: 2 }, name: 'Ann', tags: [1] });
    expect(await all(map.entries())).toEqual([
      { field: 'inner', type: 'map', value: { n: 2 } },
      { field: 'name', type: 'register', value: 'Ann' },
      { field: 'tags', type: 'set', value: [1] },
    ]);
    await map.delete('tags');
    expect(await all(map.entries({ reverse: true, limit: 1 }))).toEqual([
      { field: 'name', type: 'register', value: 'Ann' },
    ]);
    await map.clear();
    expect(await map.toObject()).toEqual({});
  });

  test.each(['', '.', '..', '~x', 'a/b', 'é?&#'])('under the key %j', async (key) => {
    await client.register(key).set(1);
    await client.counter(key).add(2);
    expect(await client.key(key).things()).toEqual([
      { type: 'counter', value: 2 },
      { type: 'register', value: 1 },
    ]);
    expect(await client.copies(key)).toMatchObject({ key, events: 2, holders: [store.status().node] });
    await client.key(key).delete();
    expect(await client.key(key).things()).toEqual([]);
  });
});

describe('request options', () => {
  test('w, r and the timeout', async () => {
    for (const w of ['one', 'all', 1] as const)
      expect((await client.register('x').set(1, { w })).acknowledged).toEqual([store.status().node]);
    expect((await client.register('nothing').delete({ w: 'all' })).acknowledged).toEqual([]);
    expect(await client.register('x').get({ r: 1 })).toBe(1);
    await expect(client.register('x').set(2, { w: 3, timeoutMs: 50 })).rejects.toMatchObject({
      code: 'QuorumImpossible',
      status: 409,
    });
  });

  test('a write that is repeated with one idempotency key is applied once', async () => {
    const first = await client.counter('n').add(5, { idempotencyKey: 'order 17' });
    const second = await client.counter('n').add(5, { idempotencyKey: 'order 17' });
    expect(second.dots).toEqual(first.dots);
    expect(await client.counter('n').get()).toBe(5);
  });

  test('a repeated write returns its first result, even if its target has changed since', async () => {
    const list = client.list<string>('l');
    const once = { idempotencyKey: 'op-1' };
    for (const value of ['x', 'y']) await list.push(value);
    const { dots } = await list.move(1, 0, once);
    await list.clear();
    expect((await list.move(1, 0, once)).dots).toEqual(dots);
    expect(await list.get()).toEqual([]);
    // What was refused was not done, and is done when it can be.
    const later = { idempotencyKey: 'op-2' };
    for (const options of [later, later, {}])
      await expect(list.move(1, 0, options)).rejects.toMatchObject({ code: 'ItemUnknown', status: 404 });
    for (const value of ['x', 'y']) await list.push(value);
    await list.move(1, 0, later);
    expect(await list.get()).toEqual(['y', 'x']);
  });

  test('a value that cannot be stored is refused at run time too', async () => {
    const values: unknown[] = [
      new Map([['a', 1]]),
      new Set([1]),
      [1, undefined],
      { f: () => 1 },
      new Error('x'),
      new Float64Array(1),
      new Date(Number.NaN),
      Symbol('x'),
    ];
    for (const value of values)
      await expect(Promise.resolve().then(() => client.register('x').set(value as never))).rejects.toMatchObject({
        code: 'InvalidValue',
      });
    await expect(Promise.resolve().then(() => client.register('\ud800').get())).rejects.toMatchObject({
      code: 'InvalidValue',
    });
    expect(await client.register('x').get()).toBeUndefined();
  });

  const cycle: unknown[] = [];
  cycle.push(cycle);
  const wrong: readonly [string, string, (asked: Client) => unknown][] = [
    ['a prefix without UTF-8', 'InvalidValue', (c) => c.keys('\ud800').next()],
    ['a prefix without UTF-8, to watch', 'InvalidValue', (c) => c.watch('\ud800').next()],
    ['a field without UTF-8', 'InvalidValue', (c) => c.map('m').set('\ud800', 1)],
    ['an id without UTF-8', 'InvalidValue', (c) => c.revokeToken('\ud800')],
    ['a value that contains itself', 'ValueTooDeep', (c) => c.register('x').set(cycle as never)],
    ['an element that contains itself', 'ValueTooDeep', (c) => c.set('x').has({ cycle } as never)],
    ['a bigint to add', 'InvalidAmount', (c) => c.counter('x').add(5n as never)],
    ['a bigint to subtract', 'InvalidAmount', (c) => c.counter('x').subtract(5n as never)],
    ['NaN to add', 'InvalidAmount', (c) => c.counter('x').add(Number.NaN)],
    ['text to add', 'InvalidAmount', (c) => c.counter('x').add('5' as never)],
    ['a bigint as an index', 'InvalidRequest', (c) => c.list('x').insert(5n as never, 1)],
    ['a name that is no header', 'InvalidRequest', (c) => c.register('x').set(1, { idempotencyKey: '🦉' })],
    ['a method that is none', 'InvalidRequest', (c) => c.request('G ET', '/v1/status')],
    ['a wait of NaN', 'InvalidRequest', (c) => c.register('x').get({ timeoutMs: Number.NaN })],
    ['a wait that was over long ago', 'InvalidRequest', (c) => c.register('x').get({ timeoutMs: -1e6 })],
  ];
  test.each(wrong)('%s is %s, and is not reported as an unreachable node', async (_, code, call) => {
    await expect(Promise.resolve(client).then(call)).rejects.toMatchObject({ name: 'HearsayError', code });
  });

  test('a session carries its token from one request to the next', async () => {
    const session = client.session();
    expect(session.token).toBeUndefined();
    await Promise.all([1, 2, 3].map((n) => session.register('x').set(n)));
    expect(store.register('x').get()).toBe(3);
    const token = session.token ?? '';
    expect(await client.session(token).register('x').get()).toBe(3);
    await expect(client.session('nonsense').register('x').get()).rejects.toMatchObject({ code: 'InvalidSession' });
    await session.register('x').get();
    expect(session.token).not.toBe('new');
  });

  test('a session continues after a failed request', async () => {
    const session = client.session();
    await expect(session.counter('x').add(0.5)).rejects.toMatchObject({ code: 'InvalidAmount' });
    await session.counter('x').add(1);
    expect(session.token).toBeDefined();
  });
});

describe('listing', () => {
  beforeEach(async () => {
    await store.batch(() => {
      for (let i = 0; i < 2_500; i++) store.register(`k${String(i).padStart(4, '0')}`).set(i);
    });
  });

  test('iterates over all pages or up to a limit, and continues from a cursor', async () => {
    const keys = await all(client.keys('k'));
    expect(keys.map(({ key }) => key)).toEqual([...store.keys('k')]);
    expect(keys[0]).toEqual({ key: 'k0000', type: 'register' });
    expect(await all(client.keys('k', { limit: 2, after: 'k1998', hasValues: true }))).toEqual([
      { key: 'k1999', type: 'register', value: 1_999 },
      { key: 'k2000', type: 'register', value: 2_000 },
    ]);
    expect((await all(client.keys('k', { limit: 1_500, reverse: true }))).length).toBe(1_500);
    expect(await all(client.keys('k', { limit: 0 }))).toEqual([]);
    const [page] = await all(client.keyPages('k', { limit: 3 }));
    expect(page).toMatchObject({ items: [{ key: 'k0000' }, { key: 'k0001' }, { key: 'k0002' }], next: 'k0002' });
  });

  test('of a set', async () => {
    await store.batch(() => {
      for (let i = 0; i < 1_200; i++) store.set('big').add(BigInt(i));
    });
    const set = client.set<bigint>('big');
    const elements = await all(set.values());
    expect(elements).toEqual([...store.set('big')]);
    expect(await all(set.values({ after: elements[1_100], limit: 1 }))).toEqual([elements[1_101]]);
  });
});

describe('the node', () => {
  test('reports its status with the declared types', async () => {
    expect(await client.health()).toEqual({ status: 'ok' });
    const status: Status = await client.status();
    // Held by the compiler: what the store tells is what the client's types say, in JSON.
    const told: Status = store.status() satisfies StoreStatus;
    expect(Object.keys(status).toSorted()).toEqual([...Object.keys(told), 'warnings'].toSorted());
    expect(await client.members()).toEqual([
      expect.objectContaining({ name: 'ann', isSelf: true, status: 'up', peer: null }),
    ]);
  });

  test('creates, lists and revokes tokens', async () => {
    const made = await client.createToken({ name: 'phone', mode: 'write', prefixes: ['user:'] });
    expect(made).toMatchObject({ name: 'phone', mode: 'write', prefixes: ['user:'], expiresMs: null });
    expect(made.token).toMatch(/^ht1_/);
    const told = store.tokens() satisfies readonly StoreToken[];
    const listed: readonly ListedToken[] = await client.tokens();
    expect(listed).toEqual(told);
    expect(await client.revokeToken(made.id)).toEqual({ id: made.id, isRevoked: true });
  });

  test('can be verified, backed up, exported and imported', async () => {
    await client.set('care:tags').add(12n);
    const events = await all(client.verify());
    expect(events.at(-1)).toMatchObject({ event: 'report', data: { isGood: true, findings: [] } });
    const sizeOf = async (bytes: AsyncIterable<Uint8Array>): Promise<number> =>
      (await all(bytes)).reduce((sum, chunk) => sum + chunk.length, 0);
    expect(await sizeOf(await client.backup())).toBeGreaterThan(100);
    const lines = Buffer.concat(await all(await client.export('care:')))
      .toString()
      .trim()
      .split('\n');
    expect(lines.map((line) => JSON.parse(line) as object)).toMatchObject([
      { export: 1 },
      { key: 'care:tags', type: 'set', element: { $bigint: '12' } },
      { end: 1 },
    ]);
    const items = [
      { key: 'care:tags', type: 'set', element: 12n },
      { key: 'care:at', type: 'register', value: new Date(5) },
    ] as const;
    expect(await client.import(items)).toEqual({ written: 1, unchanged: 1, expired: 0 });
    expect(await client.register('care:at').get()).toEqual(new Date(5));
  });

  test('a refusal has its code, status and facts', async () => {
    await expect(client.removeMember('f'.repeat(32))).rejects.toMatchObject({ code: 'MemberUnknown', status: 404 });
    await expect(client.removeMember('../status')).rejects.toBeInstanceOf(ClientError);
    const status = await client.status();
    await expect(client.removeMember(status.node, { isForced: true })).rejects.toMatchObject({ code: 'RemoveSelf' });
    await expect(client.leave({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'LeaveFailed', status: 504 });
    await expect(client.register('x').set('x'.repeat(2 ** 20 + 1))).rejects.toMatchObject({
      code: 'ValueTooLarge',
      status: 413,
      facts: { limit: expect.any(Number) },
    });
    await expect(client.request('GET', '/v1/nothing')).rejects.toMatchObject({ code: 'RouteUnknown' });
  });

  test('closes while it is watched', async () => {
    const other = await open({ storage: 'memory', listen: { port: 0 } });
    const interrupted = new AbortController();
    const watching = new Client(other.address ?? '').watch('', {
      since: 'start',
      signal: interrupted.signal,
      interrupted: ({ error }) => interrupted.abort(error),
    });
    expect((await watching.next()).value).toMatchObject({ event: 'listing-begins' });
    expect((await watching.next()).value).toMatchObject({ event: 'listing-ends' });
    const next = watching.next();
    await other.close();
    expect(await next).toEqual({ done: true, value: undefined });
    expect(interrupted.signal.aborted).toBe(true);
  });
});

// ---------------------------------------------------------------- what goes wrong

describe('a server that is not a working node', () => {
  let servers: Server[] = [];
  afterEach(() => {
    for (const server of servers) server.close().closeAllConnections();
    servers = [];
  });

  async function listening(server: Server): Promise<string> {
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  const answering = (answer: (respond: (status: number, text: string) => void) => void): Promise<string> =>
    listening(
      createServer((_, response) => {
        answer((status, text) => response.writeHead(status, { location: 'http://127.0.0.1:1/' }).end(text));
      }),
    );

  test('nothing listens at the address', async () => {
    await expect(new Client('http://127.0.0.1:1').status()).rejects.toMatchObject({
      code: 'Unreachable',
      status: null,
      facts: { url: 'http://127.0.0.1:1' },
      cause: expect.anything(),
    });
  });

  test.each([
    [200, 'hello'],
    [200, '[]'],
    [404, '<h1>not found</h1>'],
    [500, '{"error": true}'],
  ])('another server answers %i %s', async (status, text) => {
    const url = await answering((respond) => respond(status, text));
    await expect(new Client(url).status()).rejects.toMatchObject({ code: 'AnswerInvalid' });
  });

  test('another server answers in JSON', async () => {
    const url = await answering((respond) => respond(200, '{}'));
    await expect(new Client(url).counter('x').get()).rejects.toMatchObject({ code: 'AnswerInvalid' });
  });

  test('a redirect is not followed, so the token is not sent elsewhere', async () => {
    const url = await answering((respond) => respond(307, ''));
    await expect(new Client(url, { token: 'ht1_x' }).status()).rejects.toMatchObject({ code: 'Unreachable' });
  });

  test('an endless response is aborted at the size limit', async () => {
    const url = await answering((respond) => respond(200, `{"x": "${'x'.repeat(5_000)}"}`));
    const small = new Client(url, { answerBytesMax: 4_096 });
    await expect(small.status()).rejects.toMatchObject({ code: 'AnswerTooLarge', facts: { limit: 4_096 } });
  });

  test('a request times out before and during a response', async () => {
    const url = await answering(() => {});
    await expect(new Client(url, { silenceMs: 50 }).status()).rejects.toMatchObject({
      code: 'Unreachable',
      message: expect.stringContaining('no response in 0.05 s'),
    });
    const half = createServer((_, response) => void response.writeHead(200).write('{"x":'));
    const slow = new Client(await listening(half), { silenceMs: 50 });
    await expect(slow.status()).rejects.toMatchObject({ code: 'Unreachable' });
  });

  test('silenceMs may be Infinity', async () => {
    expect(await new Client(store.address ?? '', { silenceMs: Infinity }).health()).toEqual({ status: 'ok' });
  });

  test('a truncated response is distinguished from an unreachable node, and an in-process store keeps its own error', async () => {
    const url = await listening(
      createServer((_, response) => {
        response.writeHead(200);
        response.write('{"x":', () => response.destroy());
      }),
    );
    await expect(new Client(url).status()).rejects.toMatchObject({
      code: 'Unreachable',
      message: expect.stringMatching(/^Truncated response from http/),
      facts: { url, hasBegun: true },
    });
    const body = new ReadableStream<Uint8Array>({
      pull: (controller) => controller.error(new HearsayError('StorageFailed', 'the file is damaged', {})),
    });
    const within = new Client('http://within', { fetch: async () => new Response(body) as never });
    await expect(within.status()).rejects.toMatchObject({ code: 'StorageFailed', message: 'the file is damaged' });
  });

  test.each(['', 'ftp://x', 'http://', 'http://x?y', 'http://user:secret@x', 'x:y:z'])('the URL %j', (url) => {
    expect(() => new Client(url)).toThrow(expect.objectContaining({ code: 'InvalidUrl' }));
  });

  test('a token that is not a valid header value', () => {
    expect(() => new Client('http://x', { token: 'a\nb' })).toThrow(expect.objectContaining({ code: 'InvalidToken' }));
  });

  test('a URL without a port gets the default port of a node', () => {
    expect(nodeUrl('localhost').port).toBe(String(PORT_DEFAULT));
    expect(nodeUrl('nas.lan').href).toBe('http://nas.lan:7717/');
    expect(nodeUrl('https://nas.lan/hearsay').href).toBe('https://nas.lan/hearsay');
  });
});

describe('the routes', () => {
  /** A call for each, by its method and path. */
  const calls: Readonly<Record<string, (asked: Client) => Promise<unknown>>> = {
    'GET /healthz': (c) => c.health(),
    'GET /readyz': (c) => c.ready(),
    'GET /metrics': (c) => c.metrics(),
    'GET /v1/openapi.json': (c) => c.openapi(),
    'GET /v1/status': (c) => c.status(),
    'GET /v1/keys': (c) => all(c.keys('a')),
    'GET /v1/keys/{key}': (c) => c.key('a').things(),
    'PUT /v1/keys/{key}': (c) => c.register('a').set(1),
    'POST /v1/keys/{key}': (c) => c.set('a').add(1),
    'DELETE /v1/keys/{key}': (c) => c.key('a').delete(),
    'GET /v1/watch': (c) => c.watch('a', { signal: AbortSignal.timeout(100) }).next(),
    'GET /v1/documents/{key}': (c) => c.key('a').documents(),
    'GET /v1/copies/{key}': (c) => c.copies('a'),
    'GET /v1/members': (c) => c.members(),
    'GET /v1/topology': (c) => c.topology(),
    'GET /v1/rights': (c) => c.rights(),
    'GET /v1/schema': (c) => c.request('GET', '/v1/schema'),
    'PUT /v1/schema': (c) => c.request('PUT', '/v1/schema', { body: { collections: [] } }),
    'DELETE /v1/schema': (c) => c.request('DELETE', '/v1/schema'),
    'GET /v1/usage': (c) => c.usage(),
    'DELETE /v1/members/{node}': (c) => c.removeMember('a'),
    'POST /v1/leave': (c) => c.leave(),
    'GET /v1/tokens': (c) => c.tokens(),
    'POST /v1/tokens': (c) => c.createToken({ name: 'a', mode: 'read' }),
    'DELETE /v1/tokens/{id}': (c) => c.revokeToken('a'),
    'POST /v1/user-tokens': (c) => c.issueToken({ user: 'a', write: ['a/'] }),
    'POST /v1/user-tokens/revoke': (c) => c.revokeUser('a'),
    'POST /v1/call': (c) => c.call('f', 1),
    // Asked by the command line, and by pages before they have a token.
    'POST /v1/invitations': (c) => c.request('POST', '/v1/invitations', { body: {} }),
    'POST /v1/sign-in': (c) => c.request('POST', '/v1/sign-in', { body: { token: 'a.b.c' } }),
    'POST /v1/invitations/redeem': (c) => c.request('POST', '/v1/invitations/redeem', { body: { code: 'hi1_a' } }),
    'POST /v1/invitations/revoke': (c) => c.request('POST', '/v1/invitations/revoke', { body: { code: 'hi1_a' } }),
    'GET /v1/explain/{key}': (c) => c.explain('a'),
    'GET /v1/pending': (c) => c.pending(),
    'GET /v1/clock': (c) => c.clock(),
    'POST /v1/differences': (c) => c.differences('a'),
    'POST /v1/compare': (c) => c.compare('0'.repeat(32), '1'.repeat(32)),
    'POST /v1/resolve/{key}': (c) => c.resolve('a', { seen: [], value: 1n, fields: ['b'] }),
    'GET /v1/rows': (c) => all(c.rows.pages('t/')),
    'POST /v1/rows': (c) => c.rows.several(['a']),
    'POST /v1/index': (c) => c.rows.index('t/', { signature: '', ranges: [], reverse: false, limit: 1 }),
    'GET /v1/rows/{key}': (c) => c.rows.get('a'),
    'POST /v1/rows/{key}': (c) => c.rows.update('a', []),
    'POST /v1/batch': (c) => c.batch([{ key: 'a', op: 'set', value: 1n }]),
    'POST /v1/digests': (c) => c.recordDigests([0]),
    'GET /v1/find': (c) => c.find({ what: 'large' }),
    'POST /v1/verify': (c) => expect(all(c.verify())).rejects.toThrow('has no report'),
    // What is long goes into a body, so that is where all goes.
    'POST /v1/backup': (c) => c.backup({ since: 'x' }),
    'GET /v1/backup': (c) => c.bytes('GET', '/v1/backup'),
    'POST /v1/backup-tickets': (c) => c.backupUrl(),
    // Requested by a browser, from the URL that `backupUrl` returns.
    'GET /v1/backup-download': (c) => c.bytes('GET', '/v1/backup-download', { query: { ticket: 'a' } }),
    'GET /v1/agreement': (c) => c.agreement.status(),
    'POST /v1/agreement/init': (c) => c.agreement.init({ trustDisks: true }),
    'PUT /v1/agreement/voters': (c) => c.agreement.setVoters(['0'.repeat(32)]),
    'POST /v1/agreement/recover': (c) => c.agreement.recover({ absent: [], above: 1 }),
    // The handles make several requests for one call. agreement.test.ts runs them against a node.
    'GET /v1/agreement/revision': (c) => c.request('GET', '/v1/agreement/revision'),
    'GET /v1/agreement/watch': (c) => c.events('GET', '/v1/agreement/watch'),
    'GET /v1/agreement/wait': (c) => c.events('GET', '/v1/agreement/wait'),
    'POST /v1/agreement/tries': (c) =>
      c.request('POST', '/v1/agreement/tries', {
        body: { id: '0'.repeat(32), since: 1, operation: { type: 'read', name: 'a' } },
      }),
    // For curl and the command line.
    'GET /v1/agreed': (c) => c.request('GET', '/v1/agreed'),
    'GET /v1/agreed/{key}': (c) => c.request('GET', '/v1/agreed/a'),
    'PUT /v1/agreed/{key}': (c) => c.request('PUT', '/v1/agreed/a', { body: { value: 1 } }),
    'DELETE /v1/agreed/{key}': (c) => c.request('DELETE', '/v1/agreed/a'),
    'GET /v1/leases': (c) => c.request('GET', '/v1/leases'),
    'GET /v1/leases/{key}': (c) => c.request('GET', '/v1/leases/a'),
    'POST /v1/leases/{key}': (c) => c.request('POST', '/v1/leases/a', { body: { op: 'acquire' } }),
    'GET /v1/queues': (c) => c.request('GET', '/v1/queues'),
    'GET /v1/queues/{key}': (c) => c.request('GET', '/v1/queues/a'),
    'POST /v1/queues/{key}': (c) => c.request('POST', '/v1/queues/a', { body: { op: 'claim' } }),
    // test/full/runtime/feed/http.test.ts has the requests of `client.feed`.
    'POST /v1/feed-sessions': (c) => c.request('POST', '/v1/feed-sessions', { body: { name: 'a' } }),
    'POST /v1/feed-sessions/{session}/next': (c) => c.request('POST', '/v1/feed-sessions/a/next', { body: {} }),
    'POST /v1/feed-sessions/{session}/ack': (c) =>
      c.request('POST', '/v1/feed-sessions/a/ack', { body: { sequence: 1 } }),
    'POST /v1/feed-sessions/{session}/renew': (c) => c.request('POST', '/v1/feed-sessions/a/renew', { body: {} }),
    'DELETE /v1/feed-sessions/{session}': (c) => c.request('DELETE', '/v1/feed-sessions/a'),
    'GET /v1/feeds': (c) => c.feeds.list(),
    'DELETE /v1/feeds': (c) => c.feeds.delete('a/b'),
    'GET /v1/doctor': (c) => c.doctor(),
    'GET /v1/leaves': (c) => c.leaves({ search: 'a', after: '1', limit: 1 }),
    'GET /v1/spaces': (c) => c.spaces.list({ prefix: 'a', after: 'a1', limit: 1 }),
    'POST /v1/spaces': (c) => c.spaces.enable({ copies: 3, timeoutMs: 1_000 }),
    'GET /v1/spaces/{name}': (c) => c.spaces.where('a/b'),
    'DELETE /v1/spaces/{name}': (c) => c.spaces.delete('a/b', { timeoutMs: 1_000 }),
    'GET /v1/space-changes': (c) => expect(c.spaces.watch({ prefix: 'a' }).next()).rejects.toThrow('ended the stream'),
    'POST /v1/reauthorize': (c) => c.spaces.reauthorize({ user: 'ann', space: 'a/b', timeoutMs: 1_000 }),
    'GET /v1/spaces/{name}/rights': (c) => c.spaces.rights('a/b'),
    'GET /v1/spaces/{name}/usage': (c) => c.spaces.usage('a/b $& 100% é'),
    'GET /v1/spaces/{name}/freshness': (c) => c.request('GET', '/v1/spaces/a%2Fb%20%24%26%20100%25%20%C3%A9/freshness'),
    'GET /v1/placement': (c) => c.spaces.placement(),
    'PUT /v1/placement': (c) => c.spaces.setCopies(3),
    'GET /v1/files': (c) => all(c.files.list('a')),
    'GET /v1/files/{key}': (c) => c.bytes('GET', '/v1/files/a'),
    'PUT /v1/files/{key}': (c) => c.files.put('a', new Blob(['a']), { name: 'a', w: 'all' }),
    'DELETE /v1/files/{key}': (c) => c.files.delete('a'),
    'POST /v1/spaces/{name}/move': (c) => c.spaces.move({ prefix: 'a/', to: 'a/b $& 100% é', prefer: 'source' }),
    'GET /v1/stocks': (c) => all(c.stocks('a')),
    'GET /v1/stocks/{key}': (c) => c.stock('a').report(),
    'POST /v1/reclaim': (c) => c.reclaimStock('0'.repeat(32), { prefix: 'a', dryRun: true }),
    // For the command line and the console.
    'GET /v1/backups': (c) => c.request('GET', '/v1/backups'),
    'POST /v1/backups': (c) => c.request('POST', '/v1/backups', { body: {} }),
    'GET /v1/backup-changes': (c) => c.request('GET', '/v1/backup-changes', { query: { backup: '0'.repeat(32) } }),
    'POST /v1/undelete': (c) => c.request('POST', '/v1/undelete', { body: { prefix: 'a' } }),
    'GET /v1/cluster-key': (c) => c.request('GET', '/v1/cluster-key'),
    'POST /v1/cluster-key/rotate': (c) => c.request('POST', '/v1/cluster-key/rotate', { body: {} }),
    'POST /v1/cluster-key/retire': (c) => c.request('POST', '/v1/cluster-key/retire', { body: {} }),
    'POST /v1/cluster-key/replace': (c) => c.request('POST', '/v1/cluster-key/replace', { body: {} }),
    'POST /v1/cluster-key/reveal': (c) => c.request('POST', '/v1/cluster-key/reveal', { body: {} }),
    'POST /v1/token-exchange': (c) => c.request('POST', '/v1/token-exchange', { body: {} }),
    'POST /v1/import/known': (c) => c.request('POST', '/v1/import/known', { body: { prefix: 'a/', ids: [] } }),
    'POST /v1/collection/import': (c) =>
      c.request('POST', '/v1/collection/import', { body: { collection: 'a', rows: [] } }),
    'GET /v1/export': (c) => c.export('a'),
    'GET /v1/recovery': (c) => c.recovery.status(),
    'PUT /v1/recovery': (c) => c.recovery.open({ durationMs: 1_000, users: ['ann'] }),
    'DELETE /v1/recovery': (c) => c.recovery.close(),
    'POST /v1/recovery/decline': (c) => c.recovery.decline(),
    'POST /v1/recovery/resume': (c) => c.recovery.resume('ann'),
    'POST /v1/import': (c) => c.import([{ key: 'a', type: 'register', value: new Date(0) }]),
  };

  const inSpace = ROUTES.filter(({ method, path }) => path.includes('{name}') && !(`${method} ${path}` in calls)).map(
    ({ method, path }) => {
      const call = calls[`${method} ${path.replace('/spaces/{name}', '')}`]!;
      return [`${method} ${path}`, (c: Client) => call(c.space('a/b $& 100% é') as Client)] as const;
    },
  );
  const allCalls = [...Object.entries(calls), ...inSpace];

  test('each have a client method', () => {
    expect(allCalls.map(([name]) => name).toSorted()).toEqual(
      ROUTES.map(({ method, path }) => `${method} ${path}`).toSorted(),
    );
  });

  test.each(allCalls)('%s sends the request that the node expects', async (name, call) => {
    const [method = '', path = ''] = name.split(' ');
    const asked: Parameters<Fetch>[] = [];
    const fetch: Fetch = async (...each) => {
      asked.push(each);
      // `several` needs an item for each key.
      const items = /^POST .*\/rows$/.test(name) ? [null] : [];
      return Response.json({ items, fields: [], values: [], left: [], next: null, release: '0.6.0' });
    };
    await call(new Client('https://nas.lan', { fetch }));
    const [url = '', init] = asked[0] ?? [];
    expect(init?.method).toBe(method);
    const target = parseTarget(namesIntoPath(new URL(url).pathname + new URL(url).search));
    const { route, space } = findRoute(method, target);
    if (route.scope === 'space') expect(space).toBe('a/b $& 100% é');
    expect(route.path).toBe(path);
    // As the node checks them: names and schemas.
    expect(() => new Query(target.query, route.query)).not.toThrow();
    if (route.body === undefined) expect(init?.body !== undefined).toBe(route.hasUpload === true);
    else checkBody(JSON.parse(init?.body ?? '') as Record<string, unknown>, route.body);
  });
});

describe('requests', () => {
  /** What is sent, as `fetch` is told. */
  const recorded = async (options: ClientOptions, act: (client: Client) => Promise<unknown>) => {
    const sent: Parameters<Fetch>[] = [];
    const fetch: Fetch = async (...call) => {
      sent.push(call);
      return new Response('{"items": [], "values": [], "next": null}');
    };
    await act(new Client('http://nas.lan:7717/behind/a/proxy', { ...options, fetch }));
    return sent;
  };

  test('carry the token, and use the path prefix of the URL', async () => {
    const [call] = await recorded({ token: 'ht1_secret' }, (c) => c.tokens());
    expect(call?.[0]).toBe('http://nas.lan:7717/behind/a/proxy/v1/tokens');
    expect(call?.[1]).toMatchObject({ headers: { authorization: 'Bearer ht1_secret' }, redirect: 'error' });
  });

  test('of a session carry its token on every route that supports sessions', async () => {
    const sent = await recorded({}, async (c) => {
      const place = c.session('the token').key('k');
      await place.things();
      await place.documents();
      await place.delete();
    });
    expect(sent.map(([url, { headers }]) => [new URL(url).pathname, headers['hearsay-session']])).toEqual([
      ['/behind/a/proxy/v1/keys/k', 'the token'],
      ['/behind/a/proxy/v1/documents/k', 'the token'],
      ['/behind/a/proxy/v1/keys/k', 'the token'],
    ]);
  });

  test('omit unset options', async () => {
    const [call] = await recorded({}, (c) => all(c.keys()));
    expect(call?.[0]).toBe('http://nas.lan:7717/behind/a/proxy/v1/keys?limit=1000');
    expect(call?.[1].headers).toEqual({});
  });

  test("are cancelled when their signal or the client's signal aborts", async () => {
    const never: Fetch = (_, { signal }) =>
      new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(new Error('fetch was aborted'))));
    for (const own of [true, false]) {
      const aborting = new AbortController();
      const waiting = new Client('http://nas.lan', { fetch: never, ...(!own && { signal: aborting.signal }) });
      const asked = waiting.status(own ? { signal: aborting.signal } : {});
      aborting.abort(new Error('enough'));
      await expect(asked).rejects.toThrow('enough');
      await expect(waiting.status({ signal: AbortSignal.abort(new Error('before')) })).rejects.toThrow(/before|enough/);
    }
  });

  test('are cancelled during a response, even if `fetch` has dropped its signal', async () => {
    const half = (text: string): Fetch => {
      const begin = (controller: ReadableStreamDefaultController): void =>
        controller.enqueue(new TextEncoder().encode(text));
      return () => Promise.resolve(new Response(new ReadableStream({ start: begin })));
    };
    const silent = new Client('http://nas.lan', { fetch: half('{"a":'), silenceMs: 10 });
    await expect(silent.status()).rejects.toMatchObject({ code: 'Unreachable' });
    const aborting = new AbortController();
    const change = 'event: change\ndata: {"key":"k","type":"register","isPresent":false}\n\n';
    const watching = new Client('http://nas.lan', { fetch: half(change.repeat(3)) }).watch('', {
      signal: aborting.signal,
    });
    expect(await watching.next()).toMatchObject({ value: { key: 'k' } });
    aborting.abort();
    expect(await watching.next()).toEqual({ done: true, value: undefined });
  });
});

// ---------------------------------------------------------------- watching

describe.each(['events', 'websocket'] as const)('watching over %s', (transport) => {
  // Node has one of its own from version 22 on.
  const connect = (url: string): Client => new Client(url, { WebSocket, token: ownerToken });
  const watchAt = (url: string, options: WatchOptions): AsyncGenerator<WatchItem, void> =>
    connect(url).watch('w:', { transport, ...options });

  let proxy: Proxy;
  beforeEach(async () => {
    proxy = await startProxy(store.port ?? 0);
  });
  afterEach(() => proxy.close());

  test('reports changes as decoded values', async () => {
    await store.register('w:old').set('old');
    const stopping = new AbortController();
    const watching = watchAt(store.address ?? '', { since: 'start', signal: stopping.signal });
    const take = async (count: number): Promise<WatchItem[]> => {
      const items: WatchItem[] = [];
      while (items.length < count) items.push((await watching.next()).value as WatchItem);
      return items;
    };
    expect(await take(3)).toMatchObject([
      { event: 'listing-begins' },
      { event: 'change', key: 'w:old', fields: [], type: 'register', isPresent: true, value: 'old' },
      { event: 'listing-ends' },
    ]);
    await store.map('w:m').field('s').set().add(12n);
    expect(await take(1)).toMatchObject([{ key: 'w:m', fields: ['s'], type: 'set', element: 12n, isPresent: true }]);
    await store.key('w:old').delete();
    expect(await take(1)).toMatchObject([{ key: 'w:old', isPresent: false }]);
    const ended = watching.next();
    stopping.abort();
    expect(await ended).toEqual({ done: true, value: undefined });
  });

  test('resumes after every disconnection, and misses nothing', async () => {
    const count = 300;
    const seen = new Map<string, Value | undefined>();
    const interruptions: Interruption[] = [];
    const watching = watchAt(proxy.url, { since: 'start', interrupted: (each) => interruptions.push(each) });
    const writing = (async () => {
      for (let i = 0; i < count; i++) await store.register(`w:${i}`).set(i);
    })();
    let itemsUntilCut = 40;
    for await (const item of watching) {
      if (item.event === 'change') seen.set(item.key, item.value);
      if (seen.size === count) break;
      if (--itemsUntilCut === 0) {
        itemsUntilCut = interruptions.length < 2 ? 40 : -1;
        proxy.cut();
        proxy.mend();
      }
    }
    await writing;
    expect(interruptions.length).toBeGreaterThanOrEqual(2);
    expect(interruptions[0]).toMatchObject({ since: expect.any(String), retryMs: expect.any(Number) });
    expect([...seen]).toHaveLength(count);
    expect([...seen].every(([key, value]) => key === `w:${value as number}`)).toBe(true);
  });

  test('a disconnection before the first change loses nothing', async () => {
    let known: string | undefined;
    const watching = watchAt(proxy.url, {
      interrupted: ({ since }) => {
        known = since;
        // Cut before even the beginning of the stream had come: once more.
        if (since === undefined) return proxy.mend();
        void store
          .register('w:meanwhile')
          .set(1)
          .then(() => proxy.mend());
      },
    });
    const next = watching.next();
    for (let seen = 0; known === undefined; await new Promise(setImmediate)) {
      if (proxy.connectionCount === seen) continue;
      seen = proxy.connectionCount;
      for (let turn = 0; turn < 200; turn++) await new Promise(setImmediate);
      proxy.cut();
    }
    expect((await next).value).toMatchObject({ key: 'w:meanwhile', value: 1 });
    await watching.return();
  });

  test('throws if it is refused, or if the first connection fails', async () => {
    await expect(watchAt(store.address ?? '', { since: 'nonsense' }).next()).rejects.toMatchObject({
      code: 'InvalidClock',
    });
    await expect(watchAt('http://127.0.0.1:1', {}).next()).rejects.toMatchObject({ code: 'Unreachable' });
    const ended = await watchAt(store.address ?? '', { signal: AbortSignal.abort() }).next();
    expect(ended.done).toBe(true);
  });

  test('sends the token, and ends when the token is revoked', async () => {
    const { token, id } = await client.createToken({ name: 'w', mode: 'read', prefixes: ['w:'] });
    const holder = new Client(store.address ?? '', { token, WebSocket });
    await expect(holder.watch('other:', { transport }).next()).rejects.toMatchObject({ code: 'NotPermitted' });
    const watching = holder.watch('w:', { transport, since: 'start' });
    expect((await watching.next()).value).toMatchObject({ event: 'listing-begins' });
    expect((await watching.next()).value).toMatchObject({ event: 'listing-ends' });
    const next = watching.next();
    await client.revokeToken(id);
    await expect(next).rejects.toMatchObject({ code: 'TokenRevoked' });
  });

  test('a slow reader skips intermediate states, but gets the final ones', async () => {
    const watching = watchAt(store.address ?? '', { since: 'start' });
    await watching.next();
    await watching.next();
    const large = 'x'.repeat(200_000);
    const writeCount = 300;
    for (let i = 0; i < writeCount; i++) await store.register('w:large').set(`${i} ${large}`);
    await store.register('w:last').set('last');
    let seen = 0;
    let newest = '';
    for await (const item of watching) {
      if (item.event !== 'change') continue;
      if (item.key === 'w:last') break;
      seen++;
      newest = (item.value as string).slice(0, 4);
    }
    expect(newest.trim()).toBe(String(writeCount - 1));
    if (transport === 'events') expect(seen).toBeLessThan(writeCount);
  });
});

describe('a WebSocket', () => {
  /** One that does what the test says. */
  class FakeSocket {
    static readonly made: FakeSocket[] = [];
    onopen: ((event: object) => void) | null = null;
    onmessage: ((event: { data: unknown }) => void) | null = null;
    onclose: ((event: object) => void) | null = null;
    onerror: ((event: object) => void) | null = null;
    isClosed = false;
    readonly url: string;

    constructor(url: string) {
      this.url = url;
      FakeSocket.made.push(this);
      queueMicrotask(() => this.onopen?.({}));
    }

    close(): void {
      this.isClosed = true;
    }
  }

  test('that delivers faster than the app reads is closed, and resumes after the last item read', async () => {
    const stopping = new AbortController();
    const fake = new Client('http://nas.lan', { WebSocket: FakeSocket, signal: stopping.signal });
    const watching = fake.watch('', { transport: 'websocket' });
    const first = watching.next();
    while (FakeSocket.made.length === 0) await new Promise(setImmediate);
    await new Promise(setImmediate);
    const [socket] = FakeSocket.made;
    for (let i = 0; i < 10_000; i++) {
      const data = { key: `k${i}`, type: 'register', isPresent: true, value: i };
      socket?.onmessage?.({ data: JSON.stringify({ event: 'change', data, id: String(i) }) });
    }
    expect((await first).value).toMatchObject({ key: 'k0', clock: '0' });
    expect(socket?.isClosed).toBe(true);
    let last: WatchItem | undefined;
    for (let i = 1; i < 4_096; i++) last = (await watching.next()).value as WatchItem;
    expect(last).toMatchObject({ key: 'k4095' });
    const next = watching.next();
    while (FakeSocket.made.length < 2) await new Promise((resolve) => setTimeout(resolve, 50));
    expect(new URL(FakeSocket.made[1]?.url ?? '').searchParams.get('since')).toBe('4095');
    FakeSocket.made[1]?.onmessage?.({ data: new Uint8Array(1) });
    expect(FakeSocket.made[1]?.isClosed, 'what is no text').toBe(true);
    stopping.abort();
    expect(await next).toEqual({ done: true, value: undefined });
  });
});

describe('an event stream', () => {
  async function* chunked(text: string, size: number): AsyncGenerator<Uint8Array> {
    const bytes = Buffer.from(text);
    for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
  }

  const stream =
    'retry: 1\n\n:\n\nevent: change\ndata: {"key":"é🦉"}\nid: 7\n\nid: 8\r\n\r\ndata: {"a":\ndata: 1}\n\ndata: no\n\nevent: x';

  test.each([1, 2, 3, 7, 1_000])('is parsed the same in chunks of %i bytes', async (size) => {
    expect(await all(eventsOf(chunked(stream, size)))).toEqual([
      { event: 'change', data: { key: 'é🦉' }, id: '7' },
      { event: 'position', data: {}, id: '8' },
      { event: 'message', data: { a: 1 }, id: undefined },
    ]);
  });

  test('fails with AnswerTooLarge on an endless event', async () => {
    const endless = async function* (text: string): AsyncGenerator<Uint8Array> {
      for (;;) yield Buffer.from(text.repeat(2 ** 16));
    };
    await expect(all(eventsOf(endless('xxxxxxxx')))).rejects.toMatchObject({ code: 'AnswerTooLarge' });
    await expect(all(eventsOf(endless('data: x\n')))).rejects.toMatchObject({ code: 'AnswerTooLarge' });
  });
});

// ---------------------------------------------------------------- without Node

describe('without Node', () => {
  const bundle = () =>
    build({
      ...AS_SHIPPED,
      absWorkingDir: repository,
      format: 'iife',
      globalName: 'hearsay',
      entryPoints: ['src/api/client/index.ts'],
      // They are loaded on first use.
      external: [
        './gateway.ts',
        './feed-gateway.ts',
        './end-markers.ts',
        './move.ts',
        './upload.ts',
        '*/sealed-http/fetch.ts',
      ],
      metafile: true,
    });

  test('the bundle has only the client, the JSON code and the data model, and is small', async () => {
    const { metafile, outputFiles } = await bundle();
    const inputs = Object.keys(metafile.inputs);
    expect(
      inputs.filter(
        (path) =>
          !/^(crdts\/|node_modules\/@exodus\/bytes\/|src\/api\/client\/|src\/(api\/http\/(json|path-names)|core\/(cluster\/backoff|protocol\/files)|platform\/(auth\/jwt|transport\/sealed-http\/contract)|platform\/system\/(abort|on-abort|base64|media-types|network-reason))\.ts)/.test(
            path,
          ),
      ),
    ).toEqual([]);
    const bytes = gzipSync(outputFiles[0]?.contents ?? '', { level: 9 }).length;
    console.log(`hearsay/client: ${bytes} bytes gzipped (at most 23000)`);
    expect(bytes).toBeLessThanOrEqual(23_000);
  });

  test('the client runs with only standard web APIs', async () => {
    const { outputFiles } = await bundle();
    const platform = {
      fetch,
      URL,
      AbortController,
      AbortSignal,
      TextDecoder,
      TextEncoder,
      setTimeout,
      clearTimeout,
      btoa,
      atob,
    };
    const source = `${outputFiles[0]?.text};
      (async () => {
        const client = new hearsay.Client(${JSON.stringify(store.address)});
        await client.register('x').set({ bytes: Uint8Array.of(1, 2, 3), at: new Date(5), big: 12n });
        const { bytes, at, big } = await client.register('x').get();
        const changes = client.watch('x', { since: 'start' });
        const events = [];
        for await (const { event } of changes) if (events.push(event) === 3) break;
        return JSON.stringify([Array.from(bytes), at.getTime(), String(big), events]);
      })()`;
    const result = JSON.parse(await (runInNewContext(source, platform) as Promise<string>)) as unknown;
    expect(result).toEqual([[1, 2, 3], 5, '12', ['listing-begins', 'change', 'listing-ends']]);
  });

  test.for(['deno', 'bun'])('it runs on %s', async (runtime, { skip }) => {
    const program = findTool(runtime);
    if (program === undefined) return skip('not installed');
    const folder = mkdtempSync(join(tmpdir(), 'hearsay-client-'));
    const file = join(folder, 'client.mjs');
    await build({
      ...AS_SHIPPED,
      absWorkingDir: repository,
      entryPoints: ['src/api/client/index.ts'],
      write: true,
      outfile: file,
    });
    const main = join(folder, 'main.mjs');
    writeFileSync(
      main,
      `import { Client } from './client.mjs';
       const client = new Client(${JSON.stringify(store.address)}, { token: '${ownerToken}' });
       await client.register('x').set(12n);
       const told = [String(await client.register('x').get())];
       for (const transport of ['events', 'websocket']) {
         for await (const item of client.watch('x', { since: 'start', transport })) {
           if (item.event !== 'change') continue;
           told.push(String(item.value));
           break;
         }
       }
       const failure = await client.request('GET', '/v1/nothing').catch((error) => error);
       console.log(...told, failure.code);`,
    );
    const { output } = await runTool(program, runtime === 'deno' ? ['run', '-A', main] : [main], '');
    rmSync(folder, { recursive: true });
    expect(output.trim()).toBe('12 12 12 RouteUnknown');
  });
});

function runTool(
  name: string,
  args: readonly string[],
  folder = join(repository, 'node_modules', '.bin'),
): Promise<{ failed: boolean; output: string }> {
  return new Promise((resolve) => {
    execFile(join(folder, name), args, (error, output, errors) => {
      resolve({ failed: error !== null, output: output + errors });
    });
  });
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}
