/** The HTTP API, over a store in memory and a real socket: what docs/reference/HTTP.md promises, and what hostile clients cannot do. */
import { once } from 'node:events';
import { IncomingMessage, ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { createApi } from '../../../../src/api/http/api.ts';
import { isOnThisMachine } from '../../../../src/platform/auth/owner.ts';
import { isOwnHost, refusalOfUpgrade } from '../../../../src/api/http/server/browsers.ts';
import { Frames } from '../../../../src/api/http/streams/frames.ts';
import { fromJson, toJson } from '../../../../src/api/http/json.ts';
import { BODY_BYTES_MAX } from '../../../../src/api/http/json.ts';
import { HttpMeter } from '../../../../src/platform/telemetry/http-meter.ts';
import {
  answerWithoutUpgrade,
  closeHttpServer,
  createHttpServer,
  listen,
} from '../../../../src/api/http/server/server.ts';
import { open } from '../../../../src/index.ts';
import { allOf, EventReader, FakeStore, occupyPort, type Running, startApi } from '../../../support/api/http-fake.ts';
import { eventually } from '../../../support/eventually.ts';
import { values } from '../../../support/arbitraries.ts';

let node: Running;
const logged: unknown[] = [];

beforeEach(async () => {
  logged.length = 0;
  node = await startApi({
    logger: { debug() {}, error: (fields, message) => void logged.push({ message, ...fields }) },
  });
});

afterEach(async () => {
  await node.close();
});

/** What every refusal looks like. */
function expectProblem(answer: { status: number; json: unknown; headers: object }, status: number, code: string): void {
  expect(answer.json).toMatchObject({ status, code, title: expect.any(String), detail: expect.any(String) });
  expect(answer.status).toBe(status);
  expect(answer.headers).toMatchObject({ 'content-type': 'application/problem+json' });
}

describe('values', () => {
  test('a register is put, read, and deleted', async () => {
    const written = await node.put('/v1/keys/greeting', { value: { a: [1, null, 'é'] } });
    expect(written).toMatchObject({
      status: 200,
      json: { key: 'greeting', type: 'register', dots: ['0102030405060708:1'] },
    });
    expect((await node.ask('/v1/keys/greeting?type=register')).json).toEqual({
      key: 'greeting',
      type: 'register',
      value: { a: [1, null, 'é'] },
    });
    expect((await node.ask('/v1/keys/greeting', { method: 'DELETE' })).status).toBe(200);
    expectProblem(await node.ask('/v1/keys/greeting?type=register'), 404, 'NotFound');
    expectProblem(await node.ask('/v1/keys/greeting'), 404, 'NotFound');
  });

  test('a counter adds, returns its sum, and is reset', async () => {
    expect((await node.post('/v1/keys/visits?type=counter', { op: 'add', amount: 5 })).json).toMatchObject({
      value: 5,
    });
    expect((await node.post('/v1/keys/visits?type=counter', { op: 'add' })).json).toMatchObject({ value: 6 });
    expect((await node.post('/v1/keys/visits?type=counter', { op: 'add', amount: -10 })).json).toMatchObject({
      value: -4,
    });
    await node.ask('/v1/keys/visits?type=counter', { method: 'DELETE' });
    expect((await node.ask('/v1/keys/visits?type=counter')).json.value).toBe(0);
  });

  test('a counter beyond the safe integers is returned exactly', async () => {
    const amount = Number.MAX_SAFE_INTEGER;
    await node.post('/v1/keys/n?type=counter', { op: 'add', amount });
    expect((await node.post('/v1/keys/n?type=counter', { op: 'add', amount })).json.value).toEqual({
      $bigint: String(2n * BigInt(amount)),
    });
  });

  test.each(['flag', 'flag-disable-wins'])('a %s is enabled and disabled', async (type) => {
    expect((await node.ask(`/v1/keys/dark?type=${type}`)).json.value).toBe(false);
    await node.put(`/v1/keys/dark?type=${type}`, { value: true });
    expect((await node.ask(`/v1/keys/dark?type=${type}`)).json.value).toBe(true);
    await node.put(`/v1/keys/dark?type=${type}`, { value: false });
    expect((await node.ask(`/v1/keys/dark?type=${type}`)).json.value).toBe(false);
  });

  test.each(['set', 'set-remove-wins'])('a %s adds elements, lists them, and tests membership', async (type) => {
    await node.post(`/v1/keys/tags?type=${type}`, { op: 'add', value: 'milk' });
    await node.post(`/v1/keys/tags?type=${type}`, { op: 'add', value: { $bigint: '1' } });
    await node.post(`/v1/keys/tags?type=${type}`, { op: 'add', value: 'tea' });
    await node.post(`/v1/keys/tags?type=${type}`, { op: 'remove', value: 'tea' });
    expect((await node.ask(`/v1/keys/tags?type=${type}`)).json.value).toEqual([{ $bigint: '1' }, 'milk']);
    const has = (element: string) => node.ask(`/v1/keys/tags?type=${type}&element=${encodeURIComponent(element)}`);
    expect((await has('"milk"')).json).toEqual({ key: 'tags', type, element: 'milk', value: true });
    expect((await has('1')).json.value).toBe(false);
    expect((await has('{"$bigint":"1"}')).json.value).toBe(true);
    await node.ask(`/v1/keys/tags?type=${type}`, { method: 'DELETE' });
    expect((await node.ask(`/v1/keys/tags?type=${type}`)).json.value).toEqual([]);
  });

  test('a list adds, moves and removes items, and reads as an array', async () => {
    const post = (body: object): ReturnType<typeof node.post> => node.post('/v1/keys/todo?type=map', body);
    await post({ op: 'insert', value: 'milk' });
    await post({ op: 'insert', value: 'tea' });
    await post({ op: 'insert', value: { title: 'rice' }, index: 1 });
    await post({ op: 'move', index: -1, to: 0 });
    expect((await node.ask('/v1/keys/todo?type=map')).json).toMatchObject({
      value: ['tea', 'milk', { title: 'rice' }],
    });
    await post({ op: 'remove', index: 0, count: 2 });
    expect((await node.ask('/v1/keys/todo')).json).toMatchObject({
      values: [{ type: 'map', value: [{ title: 'rice' }] }],
    });
    expect((await post({ op: 'move', index: 7, to: 0 })).json).toMatchObject({ code: 'ItemUnknown' });
    for (const body of [
      { op: 'move', index: 0 },
      { op: 'insert' },
      { op: 'remove' },
      { op: 'remove', index: 0, to: 1 },
    ])
      expect((await post(body)).json).toMatchObject({ code: 'InvalidRequest' });
  });

  test('fields of maps are reached by name, at any depth', async () => {
    await node.put('/v1/keys/user%3A1?field=name', { value: 'Ann' });
    await node.post('/v1/keys/user%3A1?field=stats&field=visits&type=counter', { op: 'add', amount: 2 });
    expect((await node.ask('/v1/keys/user:1?type=map')).json.value).toEqual({ name: 'Ann', stats: { visits: 2 } });
    expect((await node.ask('/v1/keys/user:1?field=name&type=register')).json).toEqual({
      key: 'user:1',
      fields: ['name'],
      type: 'register',
      value: 'Ann',
    });
    expect((await node.ask('/v1/keys/user:1?field=stats&field=visits')).json).toEqual({
      key: 'user:1',
      fields: ['stats', 'visits'],
      values: [{ type: 'counter', value: 2 }],
    });
    await node.post('/v1/keys/user:1?field=name&type=counter', { op: 'add' });
    await node.put('/v1/keys/user:1?field=$x', { value: { $date: '1970-01-01T00:00:00.000Z' } });
    const whole = (await node.ask('/v1/keys/user:1?type=map')).json.value;
    expect(fromJson(whole)).toEqual(node.store.map('user:1').toObject());
    expect(Object.keys(whole)).toEqual(['$$x', 'name', 'name (register)', 'stats']);
    await node.ask('/v1/keys/user:1?field=name&type=counter', { method: 'DELETE' });
    await node.ask('/v1/keys/user:1?field=$x', { method: 'DELETE' });
    expect((await node.ask('/v1/keys/user:1?field=stats', { method: 'DELETE' })).json).toMatchObject({
      fields: ['stats'],
    });
    expect((await node.ask('/v1/keys/user:1?type=map')).json.value).toEqual({ name: 'Ann' });
  });

  test('several types under one key are kept separate', async () => {
    await node.put('/v1/keys/x', { value: 1 });
    await node.put('/v1/keys/x?type=flag', { value: true });
    await node.put('/v1/keys/xy', { value: 2 });
    expect((await node.ask('/v1/keys/x')).json).toEqual({
      key: 'x',
      values: [
        { type: 'flag', value: true },
        { type: 'register', value: 1 },
      ],
    });
  });

  test('a time to live is accepted and validated', async () => {
    expect((await node.put('/v1/keys/x', { value: 1, ttlMs: 60_000 })).status).toBe(200);
    expectProblem(await node.put('/v1/keys/x', { value: 1, ttlMs: 0 }), 400, 'InvalidTtl');
    expectProblem(await node.put('/v1/keys/x', { value: 1, ttlMs: '5' }), 400, 'InvalidRequest');
    expectProblem(await node.put('/v1/keys/x?type=flag', { value: false, ttlMs: 5 }), 400, 'InvalidRequest');
  });

  test.each(['.', '..', '', '~', '~x', 'a/b', 'a b', 'a+b', '%', 'é😀', '\0', '?#&='])(
    'the key %j can be addressed in a URL path',
    async (key) => {
      const path = `/v1/keys/${encodeURIComponent(['', '.', '..'].includes(key) || key.startsWith('~') ? `~${key}` : key)}`;
      expect((await node.put(path, { value: 1 })).json).toMatchObject({ key });
      expect([...node.store.keys()]).toEqual([key]);
    },
  );

  test('a write is answered once it is durable, and not before', async () => {
    let open!: () => void;
    node.store.gate = new Promise((resolve) => void (open = resolve));
    let isAnswered = false;
    const answer = node.put('/v1/keys/x', { value: 1 }).finally(() => void (isAnswered = true));
    // Another request goes in and out meanwhile, and already sees it: reads are of what is here now.
    while ((await node.ask('/v1/keys/x?type=register')).status !== 200);
    expect(isAnswered).toBe(false);
    open();
    expect((await answer).status).toBe(200);
  });

  test('a set that is too large for one response is refused, not truncated', async () => {
    for (let i = 0; i <= 10_000; i++) void node.store.set('big').add(i);
    expectProblem(await node.ask('/v1/keys/big?type=set'), 422, 'AnswerTooLarge');
    expect((await node.ask('/v1/keys/big?type=set&element=77')).json.value).toBe(true);
    expect((await node.ask('/v1/keys?values')).json.items).toEqual([{ key: 'big', type: 'set' }]);
    expect((await pagesOf('/v1/keys/big?type=set&limit=1000')).flat()).toHaveLength(10_001);
  });
});

describe('JSON', () => {
  test('round-trips every value, with one canonical form', () => {
    fc.assert(
      fc.property(values, (value) => {
        const json = JSON.parse(JSON.stringify(toJson(value))) as unknown;
        // −0 has no JSON of its own; the store takes it for 0 anyway.
        expect(fromJson(json)).toEqual(withoutMinusZero(value));
        expect(JSON.stringify(toJson(fromJson(json)))).toBe(JSON.stringify(json));
      }),
    );
  });

  test.each([
    [12n, '{"$bigint":"12"}'],
    [new Date(0), '{"$date":"1970-01-01T00:00:00.000Z"}'],
    [Uint8Array.of(0xde, 0xad, 0xbe, 0xef), '{"$bytes":"3q2+7w=="}'],
    [Number.NaN, '{"$number":"NaN"}'],
    [Number.NEGATIVE_INFINITY, '{"$number":"-Infinity"}'],
    [{ $date: 5, $$: 1, a$: 2 }, '{"$$date":5,"$$$":1,"a$":2}'],
    [JSON.parse('{"__proto__":{"x":1}}'), '{"__proto__":{"x":1}}'],
  ])('%o is %s', (value, text) => {
    expect(JSON.stringify(toJson(value))).toBe(text);
    expect(fromJson(JSON.parse(text))).toEqual(value);
  });

  test.each([
    '{"$unknown":1}',
    '{"$bigint":"1","a":1}',
    '{"$bigint":1}',
    '{"$bigint":"1.5"}',
    '{"$bigint":""}',
    '{"$date":"yesterday"}',
    '{"$date":"2024-13-01T00:00:00Z"}',
    '{"$date":1}',
    '{"$date":"2026-12-17"}',
    '{"$date":"2026-02-29T00:00:00Z"}',
    '{"$date":"2100-02-29T00:00:00Z"}',
    '{"$date":"2026-04-31T00:00:00+02:00"}',
    '{"$bytes":"a"}',
    '{"$bytes":"3q2-7w=="}',
    '{"$number":"1"}',
    '{"$":1}',
    '1e999',
  ])('refuses %s', (text) => {
    expect(() => fromJson(JSON.parse(text))).toThrow(expect.objectContaining({ code: 'InvalidValue' }));
  });

  test('an error explains the syntax of a tag', () => {
    expect(() => fromJson({ $date: '2026-12-17' })).toThrow('{"$date": "2026-12-17T00:00:00Z"}');
    expect(() => fromJson({ $dat: '2026-12-17' })).toThrow('$bigint, $date, $bytes, $number');
  });

  test('accepts 29 February in leap years', () => {
    for (const text of ['2024-02-29T00:00:00.000Z', '2000-02-29T12:00:00.000Z', '+012000-02-29T00:00:00.000Z'])
      expect(fromJson({ $date: text })).toEqual(new Date(text));
  });

  test('large bigints are hexadecimal, in both directions', () => {
    const decimal = { $bigint: '9'.repeat(100_001) };
    expect(() => fromJson(decimal)).toThrow(expect.objectContaining({ code: 'InvalidValue' }));
    for (const value of [2n ** 500_000n, -(2n ** 500_000n)]) expect(fromJson(toJson(value))).toBe(value);
  });

  test('refuses excessive nesting at any depth', () => {
    for (const depth of [33, 500_000]) {
      const json = JSON.parse('['.repeat(depth) + ']'.repeat(depth)) as unknown;
      expect(() => fromJson(json)).toThrow(expect.objectContaining({ code: 'ValueTooDeep' }));
    }
  });
});

function withoutMinusZero(value: unknown): unknown {
  if (value === 0) return 0;
  if (Array.isArray(value)) return value.map(withoutMinusZero);
  if (typeof value !== 'object' || value === null || value instanceof Date || value instanceof Uint8Array) return value;
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, withoutMinusZero(field)]));
}

describe('listing', () => {
  beforeEach(() => {
    for (const key of ['a', 'b', 'c:1', 'c:2', 'd']) void node.store.register(key).set(key);
    void node.store.counter('b').add(1);
  });

  test('gives keys with their types, and values when asked', async () => {
    expect((await node.ask('/v1/keys')).json).toEqual({
      items: [
        { key: 'a', type: 'register' },
        { key: 'b', type: 'counter' },
        { key: 'b', type: 'register' },
        { key: 'c:1', type: 'register' },
        { key: 'c:2', type: 'register' },
        { key: 'd', type: 'register' },
      ],
      next: null,
    });
    expect((await node.ask('/v1/keys?prefix=c%3A&values=true')).json.items).toEqual([
      { key: 'c:1', type: 'register', value: 'c:1' },
      { key: 'c:2', type: 'register', value: 'c:2' },
    ]);
  });

  test.each([
    ['', ['a', 'b', 'c:1', 'c:2', 'd']],
    ['&reverse', ['d', 'c:2', 'c:1', 'b', 'a']],
  ])('pages through all keys%s, and keeps the types of a key on one page', async (reverse, keys) => {
    const pages = await pagesOf(`/v1/keys?limit=2${reverse}`);
    const seen = pages.flatMap((items) => [...new Set(items.map((item) => (item as { key: string }).key))]);
    expect(seen).toEqual(keys);
  });

  test('a page ends early when its values are large', async () => {
    for (let i = 0; i < 5; i++) void node.store.register(`big:${i}`).set('x'.repeat(400_000));
    const { items, next } = (await node.ask('/v1/keys?prefix=big&values')).json;
    expect(items).toHaveLength(3);
    expect(next).toBe('big:2');
  });
});

/** The items of every page, each page asked for with the `next` of the one before. */
async function pagesOf(path: string): Promise<unknown[][]> {
  const pages: unknown[][] = [];
  for (let after: string | null = null; ; ) {
    const cursor: string = after === null ? '' : `&after=${encodeURIComponent(after)}`;
    const { status, json } = await node.ask(path + cursor);
    expect(status).toBe(200);
    pages.push(json.items);
    if (json.next === null) return pages;
    after = json.next;
  }
}

describe('pages of a set and of a map', () => {
  test('the pages of a set add up to the set, for any elements', async () => {
    const whole = (json: { value: unknown[] }, reverse: boolean) => (reverse ? json.value.toReversed() : json.value);
    const run = fc.asyncProperty(
      fc.array(values, { maxLength: 10 }),
      fc.integer({ min: 1, max: 4 }),
      fc.boolean(),
      async (elements, limit, reverse) => {
        void node.store.delete('s');
        for (const element of elements) void node.store.map('s').field('f').set().add(element);
        const path = '/v1/keys/s?type=set&field=f';
        const pages = await pagesOf(`${path}&limit=${limit}&reverse=${reverse}`);
        expect(pages.flat()).toEqual(whole((await node.ask(path)).json, reverse));
        for (const page of pages.slice(0, -1)) expect(page).toHaveLength(limit);
      },
    );
    await fc.assert(run, { numRuns: 60 });
  });

  test('a page of a set names its set', async () => {
    for (const element of [null, 'a', { $x: 12n }]) void node.store.set('s', { wins: 'off' }).add(element);
    expect((await node.ask('/v1/keys/s?type=set-remove-wins&limit=1')).json).toEqual({
      key: 's',
      type: 'set-remove-wins',
      items: [null],
      next: 'null',
    });
    const after = encodeURIComponent('"a"');
    expect((await node.ask(`/v1/keys/s?type=set-remove-wins&after=${after}`)).json).toMatchObject({
      items: [{ $$x: { $bigint: '12' } }],
      next: null,
    });
  });

  test('a page of a map is a listing of its fields, with values when asked', async () => {
    const map = node.store.map('m').field('f').map();
    for (const name of ['a', 'b', 'c']) void map.set(name, `value of ${name}`);
    void map.field('b').counter().add(2);
    for (let i = 0; i <= 10_000; i++) void map.field('c').set().add(i);
    expect((await node.ask('/v1/keys/m?type=map&field=f&limit=2')).json).toEqual({
      key: 'm',
      fields: ['f'],
      type: 'map',
      items: [
        { field: 'a', type: 'register' },
        { field: 'b', type: 'counter' },
        { field: 'b', type: 'register' },
      ],
      next: 'b',
    });
    expect((await node.ask('/v1/keys/m?type=map&field=f&values&after=a')).json.items).toEqual([
      { field: 'b', type: 'counter', value: 2 },
      { field: 'b', type: 'register', value: 'value of b' },
      { field: 'c', type: 'register', value: 'value of c' },
      { field: 'c', type: 'set' },
    ]);
    expect(await pagesOf('/v1/keys/m?type=map&field=f&limit=1&reverse')).toMatchObject([
      [{ field: 'c' }, { field: 'c' }],
      [{ field: 'b' }, { field: 'b' }],
      [{ field: 'a' }],
    ]);
    expect((await node.ask('/v1/keys/nothing?type=map&limit=1')).json).toMatchObject({ items: [], next: null });
  });

  test.each([
    ['limit=5', 'InvalidRequest'],
    ['type=counter&limit=5', 'InvalidRequest'],
    ['type=set&limit=0', 'InvalidRequest'],
    ['type=set&limit=1001', 'InvalidRequest'],
    ['type=set&values', 'InvalidRequest'],
    ['type=set&after=milk', 'InvalidJson'],
    ['type=set&after=%7B%22%24x%22%3A1%7D', 'InvalidValue'],
    ['type=set&limit=1&element=1', 'InvalidRequest'],
  ])('?%s is %s', async (query, code) => {
    expectProblem(await node.ask(`/v1/keys/k?${query}`), 400, code);
  });
});

describe('watching', () => {
  test('reports changes as they happen, including deletes, elements and fields', async () => {
    const events = new EventReader(node, '/v1/watch?prefix=a');
    expect(await events.status).toBe(200);
    expect(await events.headers).toMatchObject({ 'content-type': 'text/event-stream' });
    void node.store.register('b').set('unseen');
    void node.store.register('a').set(12n);
    expect(await events.next()).toEqual({
      event: 'change',
      id: '2',
      data: { key: 'a', type: 'register', isPresent: true, value: { $bigint: '12' } },
    });
    void node.store.register('a').delete();
    expect((await events.next())?.data).toEqual({ key: 'a', type: 'register', isPresent: false });
    void node.store.map('a').field('tags').set().add('x');
    expect((await events.next())?.data).toEqual({
      key: 'a',
      fields: ['tags'],
      type: 'set',
      element: 'x',
      isPresent: true,
    });
    events.close();
  });

  test.each(['since', 'last-event-id'])('resumes by %s without loss', async (by) => {
    const first = new EventReader(node, '/v1/watch');
    await first.status;
    void node.store.register('a').set(1);
    const { id = '' } = (await first.next()) ?? {};
    first.close();
    for (let i = 0; i < 500; i++) void node.store.register(`k${String(i).padStart(3, '0')}`).set(i);
    const second =
      by === 'since'
        ? new EventReader(node, `/v1/watch?since=${id}`)
        : new EventReader(node, '/v1/watch?since=0', { 'last-event-id': id });
    const seen: number[] = [];
    let lastId: string | undefined;
    while (seen.length < 250) {
      const event = await second.next();
      seen.push(event?.data.value);
      lastId = event?.id ?? lastId;
    }
    second.close();
    const third = new EventReader(node, `/v1/watch?since=${lastId}`);
    const again = ((await third.next())?.data.value ?? 0) as number;
    expect(again).toBeGreaterThan(250 - 64);
    seen.splice(again, seen.length, again);
    while (seen.length < 500) seen.push((await third.next())?.data.value);
    third.close();
    expect(seen).toEqual(Array.from({ length: 500 }, (_, i) => i));
  });

  test('a listing has a start and an end marker', async () => {
    void node.store.register('a').set(1);
    const events = new EventReader(node, '/v1/watch?since=start');
    const all = [await events.next(), await events.next(), await events.next()];
    expect(all.map((each) => each?.event)).toEqual(['listing-begins', 'change', 'listing-ends']);
    expect(all[2]).toMatchObject({ id: '1', data: {} });
    events.close();
  });

  test('an invalid clock is refused with status 400', async () => {
    expectProblem(await node.ask('/v1/watch?since=tomorrow'), 400, 'InvalidClock');
  });

  test('a slow reader applies backpressure to the feed, and gets the newest state later', async () => {
    const socket = node.raw('GET /v1/watch HTTP/1.1\r\nhost: localhost\r\n\r\n');
    await new Promise((resolve) => void socket.once('data', resolve));
    socket.pause();
    const text = 'x'.repeat(100_000);
    for (let i = 0; i < 500; i++) void node.store.register(`k${i}`).set(text + i);
    // 50 MB are waiting; what is taken is what fits the pipes, and stops there.
    let before = -1;
    while (before !== node.store.takenCount) {
      before = node.store.takenCount;
      for (let i = 0; i < 20; i++) await node.ask('/healthz');
    }
    expect(node.store.takenCount).toBeLessThan(250);
    void node.store.register('k499').set('the newest');
    let all = '';
    socket.on('data', (chunk) => void (all += chunk.toString().slice(-1_000)));
    socket.resume();
    while (!all.includes('the newest')) await new Promise((resolve) => void socket.once('data', resolve));
    expect(node.store.takenCount).toBe(500);
    socket.destroy();
  });

  test('the stream ends when the store or the API closes', async () => {
    const events = new EventReader(node, '/v1/watch');
    await events.status;
    node.store.close();
    expect(await events.next()).toBeUndefined();
    const others = await startApi();
    const more = new EventReader(others, '/v1/watch');
    await more.status;
    await others.close();
    expect(await more.next()).toBeUndefined();
  });

  test('many streams at once raise no warning of a leak', async () => {
    const warnings: Error[] = [];
    const warn = (warning: Error): void => void warnings.push(warning);
    process.on('warning', warn);
    const readers = Array.from({ length: 30 }, () => new EventReader(node, '/v1/watch'));
    await Promise.all(readers.map(({ status }) => status));
    void node.store.register('a').set(1);
    for (const reader of readers) expect((await reader.next())?.data.value).toBe(1);
    for (const reader of readers) reader.close();
    process.off('warning', warn);
    expect(warnings).toEqual([]);
  });

  test('a client that disconnects leaves neither its permit nor its watch behind', async () => {
    const meter = new HttpMeter();
    const attach = vi.spyOn(meter, 'attach');
    const own = await startApi({ meter });
    onTestFinished(() => own.close());
    const watch = vi.spyOn(own.store, 'watch');
    const held = () => ({
      slots: attach.mock.calls[0]?.[0].streams(),
      watches: watch.mock.calls.filter(([, { signal }]) => !signal.aborted).length,
    });
    const events = new EventReader(own, '/v1/watch');
    await events.status;
    expect(held()).toEqual({ slots: 1, watches: 1 });
    events.close();
    // The API is still open. Closing it would end every stream, and hide a leak.
    await eventually(() => expect(held()).toEqual({ slots: 0, watches: 0 }));
  });
});

test('a client that disconnects within its body is not logged as an error of the node', async () => {
  const logger = { debug: vi.fn(), error: vi.fn() };
  const own = await startApi({ logger });
  onTestFinished(() => own.close());
  const socket = connect(own.port, '127.0.0.1');
  const headers = ['host: localhost', 'content-type: application/json', 'content-length: 11', 'expect: 100-continue'];
  socket.write(`PUT /v1/keys/k HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`);
  expect(String(await once(socket, 'data'))).toContain('100 Continue');
  socket.destroy();
  await eventually(() => expect(logger.debug).toHaveBeenCalled());
  expect(logger.debug).toHaveBeenCalledWith(expect.objectContaining({ code: 'InvalidRequest' }), 'request completed');
  expect(logger.error).not.toHaveBeenCalled();
});

const upgrade = (headers: Readonly<Record<string, string>>): IncomingMessage =>
  ({ headers, socket: { localAddress: '127.0.0.1' } }) as unknown as IncomingMessage;

const WITHOUT_KEY = { origins: [], hasKey: false };

describe('Host and Origin checks', () => {
  test.each(['localhost', 'LOCALHOST:1', '127.0.0.1:7717', '127.9.9.9', '[::1]:80'])(
    'Host %s is accepted',
    async (host) => {
      expect((await node.ask('/v1/status', { headers: { host } })).status).toBe(200);
    },
  );

  test.each(['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example:7717', '192.168.1.7', 'localhost:x'])(
    'Host %j is refused (DNS rebinding)',
    async (host) => {
      expectProblem(await node.ask('/v1/status', { headers: { host } }), 403, 'ForeignHost');
      expect((await node.ask('/healthz', { headers: { host } })).json).toEqual({ status: 'ok' });
    },
  );

  test('a request without a Host header is refused', async () => {
    for (const version of ['1.0', '1.1']) {
      const text = await allOf(node.raw(`GET /v1/status HTTP/${version}\r\nconnection: close\r\n\r\n`));
      expect(text).toContain('"code":"ForeignHost"');
    }
  });

  test.each([
    { origin: 'https://evil.example' },
    { origin: 'null' },
    { origin: 'http://localhost:3000', host: 'localhost:7717' },
    { origin: 'http://evil.example', host: 'evil.example' },
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'same-site' },
  ])('a foreign page is refused: %j', async (headers: Record<string, string>) => {
    const answer = await node.ask('/v1/keys/x', { method: 'PUT', body: { value: 1 }, headers });
    expect(answer.status).toBe(403);
    expect(node.store.has('x')).toBe(false);
    expect(refusalOfUpgrade(upgrade(headers), WITHOUT_KEY)).toEqual(expect.any(String));
  });

  test('a same-origin page and a non-browser client are accepted', async () => {
    const headers = { host: 'localhost:7717', origin: 'http://localhost:7717', 'sec-fetch-site': 'same-origin' };
    expect((await node.ask('/v1/status', { headers })).status).toBe(200);
    expect(refusalOfUpgrade(upgrade(headers), WITHOUT_KEY)).toBeUndefined();
    expect(refusalOfUpgrade(upgrade({ host: 'localhost:7717' }), WITHOUT_KEY)).toBeUndefined();
  });

  test.each([{ host: 'app.example' }, { host: 'localhost:7717', 'x-forwarded-for': '203.0.113.9' }])(
    'a program syncs through a proxy only with a node that has a key: %j',
    (headers: Record<string, string>) => {
      expect(refusalOfUpgrade(upgrade(headers), WITHOUT_KEY)).toContain('has no key');
      expect(refusalOfUpgrade(upgrade(headers), { ...WITHOUT_KEY, hasKey: true })).toBeUndefined();
    },
  );

  test("the checks use the client's address and the local address that it connected to", () => {
    const from = (
      remoteAddress: string | undefined,
      localAddress = '192.168.1.7',
      host = localAddress,
    ): IncomingMessage =>
      ({ headers: { host }, socket: { remoteAddress, localAddress } }) as unknown as IncomingMessage;
    for (const address of ['127.0.0.1', '127.1.2.3', '::1', '::ffff:127.0.0.1', '192.168.1.7', '::ffff:192.168.1.7']) {
      expect(isOnThisMachine(from(address).socket)).toBe(true);
    }
    for (const address of ['192.168.1.8', '10.0.0.1', '::', '', undefined]) {
      expect(isOnThisMachine(from(address).socket)).toBe(false);
    }
    expect(isOwnHost(from('192.168.1.7', '::ffff:192.168.1.7', '192.168.1.7:7717'))).toBe(true);
    expect(isOwnHost(from('fd00::7', 'fd00::7', '[fd00::7]:7717'))).toBe(true);
    expect(isOwnHost(from('192.168.1.7', '192.168.1.7', '192.168.1.8'))).toBe(false);
    expect(isOwnHost(from('192.168.1.7', undefined, ''))).toBe(false);
  });

  test('a body must be application/json, which an HTML form cannot send', async () => {
    for (const type of ['text/plain', 'application/x-www-form-urlencoded', '', 'application/json; charset=latin1']) {
      const answer = await node.ask('/v1/keys/x', {
        method: 'PUT',
        body: '{"value":1}',
        headers: { 'content-type': type },
      });
      expectProblem(answer, 415, 'BodyNotJson');
    }
    const headers = { 'content-type': 'Application/JSON; charset="UTF-8"' };
    expect((await node.ask('/v1/keys/x', { method: 'PUT', body: '{"value":1}', headers })).status).toBe(200);
  });

  test('an unknown Upgrade header is ignored', async () => {
    node.server.on('upgrade', (request, socket, rest: Buffer) =>
      answerWithoutUpgrade(node.server, request, socket, rest),
    );
    const head =
      'host: localhost\r\nconnection: upgrade, http2-settings\r\nupgrade: h2c\r\nhttp2-settings: AAMAAABk\r\n';
    const put = `PUT /v1/keys/x HTTP/1.1\r\n${head}content-type: application/json\r\n`;
    const get = `GET /v1/keys/x HTTP/1.1\r\n${head}\r\n`;
    const socket = node.raw(`${put}content-length: 11\r\n\r\n{"value"`);
    const heard = allOf(socket);
    await new Promise((resolve) => setImmediate(resolve));
    socket.write(':7}');
    await once(socket, 'data');
    socket.write(`${put}transfer-encoding: chunked\r\n\r\nb\r\n{"value":8}\r\n0\r\n\r\n`);
    await once(socket, 'data');
    socket.write(get.replace('upgrade,', 'close, upgrade,'));
    const answers = await heard;
    expect(answers.match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 200', 'HTTP/1.1 200']);
    expect(answers).toContain('"value":8');
  });
});

test('clients that pipeline requests and disconnect early hold no resources', async () => {
  const store = await open({ storage: 'memory', alone: true, listen: { port: 0 } });
  await store.register('a').set('x');
  const held = async (): Promise<unknown[]> =>
    Array.from((await store.metrics()).matchAll(/^hearsay_http_(?:under_way|unread_bytes) (.*)$/gm), ([, count]) =>
      Number(count),
    );
  const ask = (path: string): string => `GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`;
  const sockets = Array.from({ length: 10 }, () => connect(store.port as number, '127.0.0.1'));
  // The others wait behind the first answer, which has no end.
  for (const socket of sockets) socket.write(ask('/v1/watch') + ask('/v1/keys/a').repeat(4));
  await eventually(async () => expect(await held()).toEqual([40, expect.any(Number)]));
  for (const socket of sockets) socket.destroy();
  await eventually(async () => expect(await held()).toEqual([0, 0]));
  await store.close();
});

describe('errors', () => {
  test.each([
    ['GET', '/', 'RouteUnknown', 404],
    ['GET', '/v1', 'RouteUnknown', 404],
    ['GET', '/v2/keys', 'RouteUnknown', 404],
    ['GET', '/v1/keys/', 'RouteUnknown', 404],
    ['GET', '/v1/keys/a/./b', 'RouteUnknown', 404],
    ['GET', '/v1/keys/../status', 'RouteUnknown', 404],
    ['POST', '/v1/keys', 'MethodNotAllowed', 405],
    ['PUT', '/v1/watch', 'MethodNotAllowed', 405],
    ['OPTIONS', '/v1/keys/a', 'MethodNotAllowed', 405],
    ['PATCH', '/v1/keys/a', 'MethodNotAllowed', 405],
    ['GET', '/v1/keys/a?typo=1', 'InvalidRequest', 400],
    ['GET', '/v1/keys/a?type=table', 'InvalidRequest', 400],
    ['GET', '/v1/keys/a?type=set&type=map', 'InvalidRequest', 400],
    ['GET', '/v1/keys/a?field=x', 'NotFound', 404],
    ['GET', '/v1/keys/a?element=1', 'InvalidRequest', 400],
    ['GET', '/v1/keys/a?type=set&element=milk', 'InvalidJson', 400],
    ['GET', '/v1/keys/a?type=set&element=9007199254740993', 'InvalidValue', 400],
    ['GET', '/v1/keys/%ff', 'InvalidRequest', 400],
    ['GET', '/v1/keys/%', 'InvalidRequest', 400],
    ['GET', '/v1/keys?limit=0', 'InvalidRequest', 400],
    ['GET', '/v1/keys?limit=1001', 'InvalidRequest', 400],
    ['GET', '/v1/keys?limit=1e1', 'InvalidRequest', 400],
    ['GET', '/v1/keys?reverse=yes', 'InvalidRequest', 400],
    ['DELETE', '/v1/keys/a?type=nothing', 'InvalidRequest', 400],
  ])('%s %s is %s', async (method, path, code, status) => {
    const answer = await node.ask(path, { method });
    expectProblem(answer, status, code);
    if (status === 405) expect(answer.headers['allow']).toMatch(/GET/);
  });

  test('a key or a URL that is too long gets a specific error', async () => {
    expectProblem(await node.ask(`/v1/keys/${'x'.repeat(1_100)}`), 400, 'PathTooLong');
    expectProblem(await node.ask(`/v1/keys/${'x'.repeat(70_000)}`), 431, 'HeadersTooLarge');
  });

  test.each([
    ['PUT', '', 'not json', 'InvalidJson'],
    ['PUT', '', '', 'InvalidJson'],
    ['PUT', '', Buffer.from([0x22, 0xff, 0x22]), 'InvalidJson'],
    ['PUT', '', '[1]', 'InvalidRequest'],
    ['PUT', '', '{}', 'InvalidRequest'],
    ['PUT', '', '{"value":1,"ttl":5}', 'InvalidRequest'],
    ['PUT', '', '{"value":{"$x":1}}', 'InvalidValue'],
    ['PUT', '', '{"value":"\\ud800"}', 'InvalidValue'],
    ['PUT', '', '{"value":{"id":1541815603606036481}}', 'InvalidValue'],
    ['PUT', '', '{"value":1e999}', 'InvalidValue'],
    ['POST', '?type=set', '{"op":"add","value":9007199254740993}', 'InvalidValue'],
    ['POST', '?type=counter', '{"op":"add","amount":9007199254740993}', 'InvalidAmount'],
    ['PUT', '', `{"value":${'['.repeat(40)}${']'.repeat(40)}}`, 'ValueTooDeep'],
    ['PUT', '?type=counter', '{"value":1}', 'InvalidRequest'],
    ['PUT', '?type=flag', '{"value":1}', 'InvalidRequest'],
    ['POST', '', '{"op":"add"}', 'InvalidRequest'],
    ['POST', '?type=register', '{"op":"add"}', 'InvalidRequest'],
    ['POST', '?type=counter', '{"op":"multiply"}', 'InvalidRequest'],
    ['POST', '?type=counter', '{"op":"add","amount":1.5}', 'InvalidAmount'],
    ['POST', '?type=counter', '{"op":"add","amount":"1"}', 'InvalidRequest'],
    ['POST', '?type=set', '{"op":"add"}', 'InvalidRequest'],
    ['POST', '?type=set', '{"op":"remove","value":1,"ttlMs":1}', 'InvalidRequest'],
  ])('%s %s %s is %s', async (method, query, body, code) => {
    expectProblem(await node.ask(`/v1/keys/a${query}`, { method, body }), 400, code);
    expect(node.store.has('a')).toBe(false);
  });

  test('no malformed request gets a 5xx or a response without a code', async () => {
    const names = fc.constantFrom(
      'v1',
      'keys',
      'watch',
      'status',
      'healthz',
      '..',
      '.',
      '',
      '~',
      '%2F',
      '%zz',
      'a',
      '%00',
    );
    const queries = fc.constantFrom(
      'type',
      'field',
      'element',
      'prefix',
      'after',
      'limit',
      'reverse',
      'values',
      'since',
      'x',
      '',
    );
    const texts = fc.oneof(
      fc.constantFrom(
        'register',
        'counter',
        'flag',
        'set',
        'set-remove-wins',
        'map',
        '',
        '-1',
        '0',
        '5',
        'true',
        '{"$date":1}',
        '[]',
      ),
      fc.string({ unit: 'binary', maxLength: 6 }),
    );
    const request = fc.record({
      method: fc.constantFrom('GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS'),
      path: fc.oneof(fc.array(names, { maxLength: 5 }), fc.constantFrom(['v1', 'keys'], ['v1', 'keys', 'a'])),
      query: fc.array(fc.tuple(queries, texts), { maxLength: 3 }),
      body: fc.option(
        fc.oneof(
          fc.string({ unit: 'binary', maxLength: 20 }),
          fc.json(),
          fc.record(
            {
              op: fc.constantFrom('add', 'remove', 1),
              value: fc.jsonValue(),
              amount: fc.jsonValue(),
              ttlMs: fc.jsonValue(),
            },
            { requiredKeys: [] },
          ),
        ),
        { nil: undefined },
      ),
    });
    await fc.assert(
      fc.asyncProperty(request, async ({ method, path, query, body }) => {
        const pairs = query.map(([name, text]) => `${name}=${encodeURIComponent(text)}`);
        const url = `/${path.join('/')}?${pairs.join('&')}`;
        if (url.startsWith('/v1/watch')) return;
        const answer = await node.ask(url, { method, ...(body !== undefined && { body }) });
        expect(answer.status).toBeLessThan(500);
        if (answer.status >= 400 && method !== 'HEAD') expectProblem(answer, answer.status, answer.json.code);
      }),
      { numRuns: 500 },
    );
    expect(logged).toEqual([]);
  });

  test.each([
    ['1', {}],
    ['1', { retryMs: 0.5 }],
    ['241', { retryMs: 240_001 }],
  ])('a temporary refusal says when to retry: after %s s, for %o', async (seconds, facts) => {
    node.store.nextFailure = new HearsayError('Overloaded', 'later', facts);
    const { headers } = await node.put('/v1/keys/x', { value: 1 });
    expect(headers).toMatchObject({ 'retry-after': seconds });
  });

  test.each([
    [new HearsayError('StorageFull', 'no room'), 507, 'StorageFull'],
    [new HearsayError('Overloaded', 'later'), 503, 'Overloaded'],
    [new HearsayError('SomethingNew', 'with a secret in it'), 500, 'Internal'],
    [new TypeError('with a secret in it'), 500, 'Internal'],
  ])('%o thrown by the store is %i %s, and the node keeps serving', async (error, status, code) => {
    node.store.nextFailure = error;
    const answer = await node.put('/v1/keys/x', { value: 1 });
    expectProblem(answer, status, code);
    expect(answer.text).not.toContain('secret');
    expect(logged).toHaveLength(status === 500 ? 1 : 0);
    expect((await node.put('/v1/keys/x', { value: 1 })).status).toBe(200);
  });
});

describe('limits', () => {
  test('the largest value fits, as text and as bytes', async () => {
    const bytes = Buffer.alloc(2 ** 20 - 100, 0xab);
    expect((await node.put('/v1/keys/x', { value: { $bytes: bytes.toString('base64') } })).status).toBe(200);
    expect((await node.put('/v1/keys/x', { value: 'é'.repeat(2 ** 19 - 100) })).status).toBe(200);
    expect((await node.put('/v1/keys/x', { value: '\u0002'.repeat(2 ** 20 - 100) })).status).toBe(200);
    expectProblem(await node.put('/v1/keys/x', { value: 'x'.repeat(2 ** 20 + 100) }), 413, 'ValueTooLarge');
  });

  test('a body that is too large is refused, with or without Content-Length', async () => {
    const body = JSON.stringify({ value: 'x'.repeat(BODY_BYTES_MAX) });
    expectProblem(await node.ask('/v1/keys/x', { method: 'PUT', body }), 413, 'BodyTooLarge');
    const chunked = { 'transfer-encoding': 'chunked' };
    expectProblem(await node.ask('/v1/keys/x', { method: 'PUT', body, headers: chunked }), 413, 'BodyTooLarge');
    expect(node.store.has('x')).toBe(false);
  });

  test('a body with more elements than a value may have is refused before it is parsed', async () => {
    const body = `{"value":[${'[],'.repeat(2 ** 20)}0]}`;
    const answer = await node.ask('/v1/keys/x', { method: 'PUT', body });
    expectProblem(answer, 413, 'BodyTooLarge');
    expect(answer.text).toContain('elements');
  });

  test('unfinished bodies stay within their shared limit', async () => {
    const sockets = Array.from({ length: 12 }, () =>
      node.raw(
        `PUT /v1/keys/x HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${BODY_BYTES_MAX}\r\n\r\n` +
          'x'.repeat(BODY_BYTES_MAX - 1),
      ),
    );
    const answers = sockets.map(
      (socket) => new Promise<string>((resolve) => void socket.once('data', (chunk) => resolve(chunk.toString()))),
    );
    expect(await Promise.race(answers)).toContain('"code":"Overloaded"');
    for (const socket of sockets) socket.destroy();
    while ((await node.put('/v1/keys/x', { value: 'x'.repeat(1_000_000) })).status !== 200);
  });

  test.each([
    ['not HTTP', 'nonsense\r\n\r\n', 'InvalidRequest'],
    ['an invalid length', 'GET / HTTP/1.1\r\nhost: localhost\r\ncontent-length: x\r\n\r\n', 'InvalidRequest'],
    ['huge headers', `GET / HTTP/1.1\r\nhost: localhost\r\nx: ${'x'.repeat(100_000)}\r\n\r\n`, 'HeadersTooLarge'],
  ])('an error of the HTTP parser has a code too: %s', async (_what, text, code) => {
    expect(await allOf(node.raw(text))).toContain(`"code":"${code}"`);
  });

  test('pipelined requests are executed in order', async () => {
    const put = (value: string): string => {
      const body = JSON.stringify({ value });
      return `PUT /v1/keys/x HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
    };
    const ask = (method: string, last = ''): string =>
      `${method} /v1/keys/x HTTP/1.1\r\nhost: localhost\r\n${last}\r\n`;
    const text = await allOf(
      node.raw(
        ask('GET') +
          put('first') +
          ask('GET') +
          ask('DELETE') +
          ask('GET') +
          put('last') +
          ask('GET', 'connection: close\r\n'),
      ),
    );
    const answers = text.split('HTTP/1.1 ').slice(1);
    expect(answers.map((answer) => answer.slice(0, 3))).toEqual(['404', '200', '200', '200', '404', '200', '200']);
    expect(answers[2]).toContain('"first"');
    expect(answers[6]).toContain('"last"');
  });

  test('a request target that is not a path is refused', async () => {
    for (const target of ['*', 'http://localhost/v1/status', 'v1']) {
      expect(await allOf(node.raw(`GET ${target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`))).toContain(
        '"code":"InvalidRequest"',
      );
    }
  });

  test('HEAD is answered without a body', async () => {
    expect(await node.ask('/v1/status', { method: 'HEAD' })).toMatchObject({ status: 200, text: '' });
  });
});

describe('data queued for slow readers', () => {
  const told = (state: string, bytes: number) => ({ event: 'change', data: { x: 'x'.repeat(bytes) }, state });

  test('is serialised once for all readers of the same event', () => {
    const frames = new Frames();
    const frame = frames.of(told('a', 10));
    expect(frame.toString()).toBe('event: change\ndata: {"x":"xxxxxxxxxx"}\n\n');
    expect(frames.of(told('a', 10))).toBe(frame);
    expect(frames.of(told('b', 10))).not.toBe(frame);
    expect(frames.of({ event: 'change', data: {} })).not.toBe(frames.of({ event: 'change', data: {} }));
    // What is kept is bounded.
    for (let i = 0; i < 20; i++) frames.of(told(`large ${i}`, 1e6));
    expect(frames.of(told('a', 10))).not.toBe(frame);
  });

  test('has a shared limit, and the reader that has waited longest is dropped', () => {
    const frames = new Frames();
    const dropped: string[] = [];
    const ends = new Map<string, () => void>();
    const wait = (name: string, frame: Buffer): void => {
      const end = frames.wait(frame, () => {
        dropped.push(name);
        ends.get(name)?.();
      });
      ends.set(name, end);
    };
    const shared = frames.of(told('shared', 8e6));
    for (let i = 0; i < 100; i++) wait(`shared ${i}`, shared);
    expect(frames.waitingBytes).toBe(shared.length);
    for (let i = 0; i < 100; i++) ends.get(`shared ${i}`)?.();
    ends.get('shared 0')?.();
    expect(frames.waitingBytes).toBe(0);
    for (let i = 0; i < 10; i++) wait(`own ${i}`, frames.of(told(`own ${i}`, 8e6)));
    expect(dropped).toEqual(['own 0', 'own 1']);
    expect(frames.waitingBytes).toBeLessThanOrEqual(64 * 2 ** 20);
  });
});

describe('the server', () => {
  test('closing lets a write in progress finish, and refuses later requests', async () => {
    let open!: () => void;
    node.store.gate = new Promise((resolve) => void (open = resolve));
    const answer = node.put('/v1/keys/x', { value: 1 });
    while (!node.store.has('x')) await node.ask('/healthz');
    const closed = closeHttpServer(node.server, node.api, 10_000);
    open();
    expect((await answer).status).toBe(200);
    await closed;
    await expect(node.ask('/healthz')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
  });

  test('closing does not wait for requests that never finish', async () => {
    node.store.gate = new Promise(() => {});
    const answer = node.put('/v1/keys/x', { value: 1 });
    while (!node.store.has('x')) await node.ask('/healthz');
    const idle = node.raw('GET /v1/sta');
    await Promise.all([closeHttpServer(node.server, node.api, 1), expect(answer).rejects.toThrow(), allOf(idle)]);
  });

  test('requests on a connection that is still open are refused once the API is closing', async () => {
    await node.api.close();
    expectProblem(await node.ask('/v1/status'), 503, 'Closing');
  });

  test('idle connections do not crowd out active clients', async () => {
    const server = createHttpServer(node.api, undefined, 3);
    const { port } = await listen(server, { host: '127.0.0.1', port: 0 });
    const silent = async (): Promise<Socket> => {
      const socket = connect(port, '127.0.0.1').on('error', () => {});
      await once(socket, 'connect');
      return socket;
    };
    const asking = await silent();
    asking.write('GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n');
    await once(asking, 'data');
    const [first, ...others] = [await silent(), await silent(), await silent()];
    const firstEnds = once(first as Socket, 'close');
    const last = await silent();
    await firstEnds;
    for (const socket of [asking, ...others, last]) {
      socket.write('GET /healthz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n');
      expect(await allOf(socket)).toContain('{"status":"ok"}');
    }
    server.close();
  });

  test('says why it cannot listen', async () => {
    const other = await occupyPort();
    const server = createHttpServer(node.api);
    await expect(listen(server, { host: '127.0.0.1', port: other.port })).rejects.toMatchObject({ code: 'PortInUse' });
    await expect(listen(server, { host: '192.0.2.1', port: 0 })).rejects.toMatchObject({ code: 'AddressUnavailable' });
    other.close();
    expect((await listen(server, { host: '127.0.0.1', port: 0 })).port).toBeGreaterThan(0);
    server.close();
  });
});

test('clients that request the OpenAPI document and do not read it cost no extra memory', async () => {
  const meter = new HttpMeter();
  const api = createApi(new FakeStore(), { meter });
  const sockets: Duplex[] = [];
  const askAndNotRead = (url: string): void => {
    const socket = new Duplex({ read() {}, write() {} });
    const request = Object.assign(new IncomingMessage(socket as Socket), { method: 'GET', url });
    const response = new ServerResponse(request);
    response.assignSocket(socket as Socket);
    api.handle(request, response);
    sockets.push(socket);
  };
  for (let i = 0; i < 1_000; i++) askAndNotRead('/v1/openapi.json');
  await new Promise(setImmediate);
  expect(meter.unreadBytes()).toBe(0);
  askAndNotRead('/healthz');
  await new Promise(setImmediate);
  expect(meter.unreadBytes(), 'of what is written for one alone').toBeGreaterThan(0);
  for (const socket of sockets) socket.destroy();
  await api.close();
  expect(meter.unreadBytes()).toBe(0);
});
