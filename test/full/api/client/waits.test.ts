/**
 * Waits that are longer than one request may take: `hearsay/client` against real nodes, over a `fetch` with a short
 * timeout.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { Client, ClientError, type Fetch } from '../../../../src/api/client/index.ts';
import { OPERATIONS_MAX } from '../../../../src/core/quorum/operations.ts';
import { generateKey, open, type OpenOptions, type Store } from '../../../../src/index.ts';

const WAIT_MAX_MS = 100;

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

interface Asked {
  readonly method: string;
  readonly timeoutMs: number;
  readonly name: string | undefined;
}

/** A client of that node, and what it has asked. Whoever asks for a longer silence is left alone. */
function impatient(url: string, before: (asked: Asked, count: number) => unknown = () => {}) {
  const asked: Asked[] = [];
  const fetchSoon: Fetch = async (target, init) => {
    const inBody = (JSON.parse(init.body ?? '{}') as { timeoutMs?: number }).timeoutMs;
    const timeoutMs = Number(new URL(target).searchParams.get('timeoutMs') ?? inBody ?? 0);
    if (timeoutMs > WAIT_MAX_MS) throw new TypeError('fetch failed', { cause: new Error('Headers Timeout Error') });
    asked.push({ method: init.method, timeoutMs, name: init.headers['idempotency-key'] });
    await before(asked.at(-1) as Asked, asked.length);
    return fetch(target, init);
  };
  return { client: new Client(url, { fetch: fetchSoon, waitMaxMs: WAIT_MAX_MS }), asked };
}

/** Two members, of which the second is away; `back` starts it again. */
async function halfThere(
  prepare?: (store: Store) => Promise<unknown>,
): Promise<{ store: Store; back: () => Promise<Store> }> {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-waits-'));
  undo.push(() => rmSync(dir, { recursive: true, force: true }));
  const key = generateKey();
  const store = await open({ storage: 'memory', key, listen: { port: 0 }, alone: true });
  undo.push(() => store.close());
  const options: OpenOptions = { dir, key, listen: { port: 0 }, join: [store.address ?? ''] };
  const back = async (): Promise<Store> => {
    const other = await open(options);
    undo.push(() => other.close());
    return other;
  };
  const other = await back();
  for await (const { members, sync } of store.watchStatus())
    if (members.filter(({ status }) => status === 'up').length === 2 && sync === 'in sync') break;
  await prepare?.(store);
  await other.close();
  return { store, back };
}

const outcome = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(() => 'done').catch((error: unknown) => error);

describe('a wait that is longer than one request may take', () => {
  test('is repeated with the same idempotency key until the quorum is reached, and adds once', async () => {
    const { store, back } = await halfThere();
    const { client, asked } = impatient(store.address ?? '', (_, count) => (count === 3 ? back() : undefined));
    const receipt = await client.counter('visits').add(5, { w: 'two', timeoutMs: 60_000 });
    expect(receipt.acknowledged).toHaveLength(2);
    expect(store.counter('visits').get()).toBe(5);
    expect(asked.length).toBeGreaterThanOrEqual(3);
    expect(new Set(asked.map(({ name }) => name)).size).toBe(1);
    expect(asked[0]?.name).toMatch(/^[0-9a-f]{32}$/);
  });

  test('adds once in a named space, also when the path names the space', async () => {
    const { store } = await halfThere((first) => first.spaces.enable().then(() => first.spaces.settled()));
    const { client, asked } = impatient(store.address ?? '');
    const query = { type: 'counter', w: 'all', timeoutMs: 250 };
    const error = await outcome(client.request('POST', '/v1/spaces/x/keys/n', { query, body: { op: 'add' } }));
    expect(error).toMatchObject({ code: 'QuorumNotReached' });
    expect(asked).toHaveLength(3);
    expect(await client.space('x').counter('n').get()).toBe(1);
  });

  test('does not add again on a node that lacks the first write, as behind a load balancer', async () => {
    const { store, back } = await halfThere();
    let url = store.address ?? '';
    let other: Store | undefined;
    const balanced: Fetch = async (target, init) => {
      const response = await fetch(target.replace('http://balancer', url), init);
      if (other !== undefined) return response;
      const first = new Response(await response.text(), response);
      await store.close();
      other = await back();
      url = other.address ?? '';
      return first;
    };
    const client = new Client('http://balancer', { fetch: balanced, waitMaxMs: WAIT_MAX_MS });
    const error = await outcome(client.counter('visits').add(5, { w: 'two', timeoutMs: 250 }));
    expect(error).toMatchObject({ code: 'QuorumNotReached' });
    expect(other?.counter('visits').get()).toBe(0);
  });

  test('is not split if the route has no safe way to repeat it', async () => {
    const urls: string[] = [];
    const fetchOnce: Fetch = async (url) => (urls.push(url), new Response('{}'));
    const client = new Client('http://node', { fetch: fetchOnce, waitMaxMs: WAIT_MAX_MS });
    await client.request('POST', '/v1/queues/mail', { query: { timeoutMs: 250 }, body: { op: 'add', value: 1 } });
    expect(urls).toEqual(['http://node/v1/queues/mail?timeoutMs=250']);
  });

  test('fetches its receipt with the same key if the node cannot make a session token', async () => {
    const sent: Record<string, string>[] = [];
    const fetchNext: Fetch = async (_url, { headers }) =>
      sent.push(headers) === 1
        ? Response.json({ code: 'SessionTooLarge', detail: '' }, { status: 409 })
        : Response.json({ dots: ['a'] });
    const client = new Client('http://node', { fetch: fetchNext, waitMaxMs: WAIT_MAX_MS });
    expect(await client.register('x').set(1, { w: 'two', timeoutMs: 250 })).toEqual({ dots: ['a'] });
    const name = sent[0]?.['idempotency-key'];
    expect(sent.map((each) => [each['idempotency-key'], each['hearsay-session']])).toEqual([
      [name, 'new'],
      [name, undefined],
    ]);
  });

  test("ends at its own timeout with the node's error, and the write is applied once", async () => {
    const { store } = await halfThere();
    const { client, asked } = impatient(store.address ?? '');
    const error = await outcome(client.counter('visits').add(5, { w: 'two', timeoutMs: 250, idempotencyKey: 'mine' }));
    expect(error).toMatchObject({ code: 'QuorumNotReached', status: 504 });
    expect(asked).toEqual([100, 100, 50].map((timeoutMs) => ({ method: 'POST', timeoutMs, name: 'mine' })));
    expect(store.counter('visits').get()).toBe(5);
  });

  test('reports that the write was applied even if the node stops before the end', async () => {
    const { store } = await halfThere();
    const { client } = impatient(store.address ?? '', (_, count) => (count === 2 ? store.close() : undefined));
    const error = await outcome(client.register('x').set(1, { w: 'two', timeoutMs: 60_000 }));
    expect(error).toMatchObject({ code: 'QuorumNotReached' });
  });

  test('is also split for a read and a leave', async () => {
    const { store, back } = await halfThere();
    await store.register('x').set(1);
    const address = store.address ?? '';
    const reading = impatient(address);
    const error = await outcome(reading.client.register('x').get({ r: 'two', timeoutMs: 150 }));
    expect(error).toMatchObject({ code: 'QuorumNotReached' });
    expect(reading.asked.map(({ timeoutMs, name }) => [timeoutMs, name])).toEqual([
      [100, undefined],
      [50, undefined],
    ]);
    const leaving = impatient(address, (_, count) => (count === 3 ? back() : undefined));
    expect(await leaving.client.leave({ timeoutMs: 60_000 })).toMatchObject({ status: 'left' });
    expect(leaving.asked.length).toBeGreaterThanOrEqual(3);
  });

  test('is not split if it is short, and is not repeated after another error', async () => {
    const { store } = await halfThere();
    const { client, asked } = impatient(store.address ?? '');
    await client.counter('visits').add(1, { timeoutMs: WAIT_MAX_MS });
    expect(asked).toEqual([{ method: 'POST', timeoutMs: WAIT_MAX_MS, name: undefined }]);
    const error = await outcome(client.register('x').set(1, { w: 'three', timeoutMs: 60_000 }));
    expect(error).toBeInstanceOf(ClientError);
    expect([(error as ClientError).code, asked.length]).toEqual(['QuorumImpossible', 2]);
  });

  test.each([
    [
      'is shortened, and the write is sent without an idempotency key, if the node accepts no more keys',
      OPERATIONS_MAX,
      2,
    ],
    ['does not repeat the write if too many requests wait for a quorum', 10_000, 1],
  ])('%s', async (_, limit, count) => {
    const answers: [number, object][] = [
      [503, { code: 'Overloaded', detail: 'too many', facts: { limit } }],
      [200, { dots: ['a'], acknowledged: ['b'] }],
    ];
    const names: (string | undefined)[] = [];
    const fetchNext: Fetch = async (_url, { headers }) => {
      names.push(headers['idempotency-key']);
      const [status, body] = answers.shift() as [number, object];
      return new Response(JSON.stringify(body), { status });
    };
    const client = new Client('http://127.0.0.1:1', { fetch: fetchNext, waitMaxMs: WAIT_MAX_MS });
    await outcome(client.register('x').set(1, { w: 'two', timeoutMs: 60_000 }));
    expect(names).toEqual([expect.any(String), undefined].slice(0, count));
  });
});
