/** The time to live in reads, whole maps, raw values, slashes in keys and the usage route, on a real store. */
import { beforeEach, describe, expect, test } from 'vitest';
import { KeyCounter } from '../../../../src/api/http/data/key-count.ts';
import { findRoute, ROUTES } from '../../../../src/api/http/routes.ts';
import { parseTarget } from '../../../../src/api/http/request.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

let store: Store;
beforeEach(async () => {
  store = await openStore({ storage: 'memory', key: generateKey(), listen: { port: 0 } });
});

const ask = (path: string, init?: RequestInit): Promise<Response> =>
  fetch(`http://127.0.0.1:${store.port}/v1/${path}`, init);
const read = async (path: string, init?: RequestInit): Promise<unknown> => (await ask(path, init)).json();
const put = (
  path: string,
  body: string | Buffer<ArrayBuffer>,
  type = 'application/json',
  headers = {},
): Promise<unknown> => read(path, { method: 'PUT', body, headers: { 'content-type': type, ...headers } });
const withPrefix = async (prefix: string): Promise<RequestInit> => {
  const token = await store.createToken({ name: 'some', mode: 'read', prefixes: [prefix], expiresMs: null });
  return { headers: { authorization: `Bearer ${token}` } };
};

test('a read has the remaining time to live only if the value expires', async () => {
  const ttlMs = 3_600_000;
  await store.batch(() => {
    store.register('r').set(false, { ttlMs });
    store.flag('f').enable({ ttlMs });
    store.set('s').add(1, { ttlMs });
    store.register('stays').set(1);
  });
  const left = { ttlMs: expect.toSatisfy((ms: number) => ms > 0 && ms <= ttlMs + 1) };
  expect(await read('keys/r')).toMatchObject({ values: [left] });
  for (const path of ['r?type=register', 'f?type=flag', 's?type=set&element=1'])
    expect(await read(`keys/${path}`), path).toMatchObject(left);
  for (const path of ['stays?type=register', 'r?type=flag', 's?type=set', 's?type=set&element=2'])
    expect(await read(`keys/${path}`), path).not.toHaveProperty('ttlMs');
});

describe('a whole map', () => {
  test('replaces the fields, or merges with them', async () => {
    const map = store.map('m');
    await map.field('a').counter().add(1);
    await map.set('old', 1);
    await put('keys/m?type=map&w=one', '{"value":{"a":{"b":1},"$$c":{"$bigint":"2"}}}');
    expect(map.toObject()).toEqual({ a: { b: 1 }, $c: 2n });
    await put('keys/m?type=map&merge&raw', '{"a":3,"d":null}');
    expect(map.toObject()).toEqual({ a: 3, $c: 2n, d: null });
    await store.list('m').push('kept');
    await put('keys/m?type=map', '{"value":{}}');
    expect(await read('keys/m?raw')).toEqual(['kept']);
  });

  test('is written completely or not at all', async () => {
    await store.map('m').set('old', 1);
    const many = Object.fromEntries(Array.from({ length: 10_000 }, (_, i) => [i, i]));
    for (const [value, code] of [
      [{ a: 1, ['x'.repeat(2_000)]: 2 }, 'PathTooLong'],
      [many, 'BatchTooLarge'],
      [[1], 'InvalidRequest'],
      [{ $bytes: 'aGk=' }, 'InvalidRequest'],
    ] as const)
      expect(await put('keys/m?type=map', JSON.stringify({ value }))).toMatchObject({ code });
    expect(store.map('m').toObject()).toEqual({ old: 1 });
  });
});

describe('a raw value', () => {
  test.each([
    ['text/plain; charset=utf-8', Buffer.from('\ufeff<script>é</script>'), '\ufeff<script>é</script>'],
    ['text/plain; charset=utf-8', Buffer.alloc(0), ''],
    ['application/octet-stream', Buffer.from([0, 255]), Uint8Array.of(0, 255)],
    ['application/json', Buffer.from('{"value":[1]}\n'), { value: [1] }],
  ])('of type %s reads back with the same bytes, and cannot run in a browser', async (type, bytes, value) => {
    await put('keys/k?raw', bytes, type);
    expect(store.register('k').get()).toEqual(value);
    const response = await ask('keys/k?raw');
    expect(Buffer.from(await response.arrayBuffer())).toEqual(bytes);
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'content-type': type,
      'x-content-type-options': 'nosniff',
      'content-security-policy': expect.stringMatching(/^sandbox;/),
    });
  });

  test('is refused if it is ambiguous, invalid or sent by a page of another site', async () => {
    const form = 'application/x-www-form-urlencoded';
    expect(await put('keys/k?raw', 'x', form)).toMatchObject({ code: 'BodyNotJson' });
    expect(await put('keys/k?raw=false', 'x', 'text/plain')).toMatchObject({ code: 'BodyNotJson' });
    expect(await put('keys/k?raw', Buffer.from([255]), 'text/plain')).toMatchObject({ code: 'InvalidValue' });
    expect(await put('keys/k?raw', '12345678901234567891')).toMatchObject({ code: 'InvalidValue' });
    const page = { origin: 'https://other.example' };
    expect(await put('keys/k?raw', 'x', 'text/plain', page)).toMatchObject({ code: 'ForeignPage' });
    expect(await read('keys/k?raw', { method: 'POST', body: 'x' })).toMatchObject({ code: 'InvalidRequest' });
    expect(await read('keys/k?raw')).toMatchObject({ code: 'NotFound' });
    await put('keys/k?raw&ttlMs=3600000', 'x', 'text/plain');
    expect(await read('keys/k?type=register')).toHaveProperty('ttlMs');
    await store.counter('k').add(2);
    expect(await read('keys/k?raw')).toMatchObject({ code: 'InvalidRequest' });
    expect(await read('keys/k?raw&type=counter')).toBe(2);
  });
});

describe('slashes in a key', () => {
  test('are part of the key on every route that takes one', () => {
    const keys = { 'a/b': 'a/b', 'a%2Fb/c': 'a/b/c', 'a//b': 'a//b', 'a/': 'a/', '/a': '/a', '~~a/~b': '~a/~b' };
    for (const route of ROUTES.filter(({ path }) => path.includes('{key}'))) {
      expect(route.path).toMatch(/^\/v1\/(spaces\/\{name\}\/)?[^/]+\/\{key\}$/);
      const space = route.scope && '{name}';
      const find = (text: string): unknown => findRoute(route.method, parseTarget(route.path.replace('{key}', text)));
      for (const [text, part] of Object.entries(keys)) expect(find(text)).toEqual({ route, space, part });
      expect(find('a%2F..%2Fb')).toEqual({ route, space, part: 'a/../b' });
      expect(() => find('a/../b')).toThrow('%2F');
    }
  });

  test("count for a token's prefixes", async () => {
    await put('keys/team/7/plan', '{"value":1}');
    const init = await withPrefix('team/7/');
    expect(await read('keys/team/7%2Fplan?raw', init)).toBe(1);
    for (const key of ['team/8/plan', 'team/7', 'team//7/plan'])
      expect(await read(`keys/${key}`, init)).toMatchObject({ code: 'NotPermitted' });
  });
});

describe('usage', () => {
  test('counts each present key once, and hides the totals from a token with prefixes', async () => {
    store = await openStore({ dir: temporaryDir(), key: generateKey(), listen: { port: 0 } });
    await store.batch(() => {
      for (const key of ['a', 'b', 'gone']) store.register(key).set(1);
      store.counter('a').add(1);
    });
    await store.delete('gone');
    await expect
      .poll(() => read('usage'))
      .toEqual({
        keys: 2,
        countedMs: expect.any(Number),
        diskBytes: expect.toSatisfy((bytes: number) => bytes > 0),
        reclaimableBytes: expect.any(Number),
      });
    expect(await read('usage', await withPrefix('a'))).toEqual({
      keys: null,
      countedMs: null,
      diskBytes: null,
      reclaimableBytes: null,
    });
  });

  test('shares one count among requests, and reuses a slow one for 20 times its duration', async () => {
    let [nowMs, pages] = [0, 0];
    const counter = new KeyCounter(
      async ({ after }) => {
        nowMs += 500;
        pages++;
        return { items: [{ name: `${after}`, type: 'register' }], next: after === undefined ? 'a' : null };
      },
      () => nowMs,
    );
    await Promise.all([counter.get(), counter.get()]);
    await expect.poll(() => counter.get()).toMatchObject({ keys: 2 });
    nowMs += 19_999;
    await counter.get();
    expect(pages).toBe(2);
    nowMs += 1;
    await counter.get();
    expect(pages).toBeGreaterThan(2);
  });
});
