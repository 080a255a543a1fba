/** Agreed keys, locks and queues through `hearsay/client`, against a real member. */
import { expect, test } from 'vitest';
import { Client, type Fetch } from '../../../../src/api/client/index.ts';
import { countWaits, soleVoter } from '../../../support/agreement/agreed-http.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

/** A client whose tries go through `send`. Its other requests reach the node. */
const withTries = (url: string | null | undefined, send: Fetch): Client =>
  new Client(url ?? '', { fetch: (target, init) => (target.endsWith('/tries') ? send : fetch)(target, init) });

test('a call names the command that turns agreement on, and works after it', async () => {
  const client = new Client((await openStore({ storage: 'memory', listen: { port: 0 } })).address ?? '');
  const off = { code: 'AgreementOff', message: expect.stringContaining('hearsay agreement init') };
  await expect(client.agreed('a').set(1)).rejects.toMatchObject(off);
  expect(await client.agreement.init()).toMatchObject({ state: 'available' });
  expect(await client.agreed('a').create(1)).toBe(true);
});

test('the handles have all methods of those in the library', async () => {
  const store = await soleVoter();
  const client = new Client(store.address ?? '');
  for (const kind of ['agreed', 'lease', 'queue'] as const)
    expect(Object.keys(client[kind]('a'))).toEqual(expect.arrayContaining(Object.keys(store[kind]('a'))));
});

test('a lock waits for its holder without polling', async () => {
  const store = await soleVoter();
  const waits = await countWaits(store);
  let tries = 0;
  const client = withTries(store.address, (...values) => (tries++, fetch(...values)));
  const first = await store.lease('report').acquire();
  const second = client.lock('report', ({ token }) => token, { ttlMs: 600_000 });
  await until(() => waits.count === 1);
  await first.release();
  expect(await second).toBeGreaterThan(first.token);
  // It was refused, granted and released.
  expect(tries).toBe(3);
  expect(await client.lease('report').holder()).toBeNull();
});

test('a change whose response is lost is repeated, and executed once', async () => {
  const store = await soleVoter();
  let tries = 0;
  const client = withTries(store.address, async (...values) => {
    const response = await fetch(...values);
    if (++tries === 1) throw new TypeError('fetch failed', { cause: { code: 'ECONNRESET' } });
    return tries === 2 ? new Response('Bad Gateway', { status: 502 }) : response;
  });
  expect(await client.agreed('a').create(1)).toBe(true);
  expect(tries).toBe(3);
});

test.each([
  ['ECONNRESET', 'OutcomeUnknown'],
  ['ECONNREFUSED', 'NoMajority'],
])('if every try ends in %s, the error is %s', async (code, expected) => {
  const fetch: Fetch = async (url) => {
    if (url.endsWith('/revision')) return new Response('{"revision": 1}');
    throw new TypeError('fetch failed', { cause: { code } });
  };
  const client = new Client('http://127.0.0.1', { fetch });
  await expect(client.agreed('a').set(1, { timeoutMs: 200 })).rejects.toMatchObject({ code: expected });
});

test("a token's refusal is certain, and is not retried", async () => {
  const store = await soleVoter();
  const client = new Client(store.address ?? '', { token: await store.createToken({ name: 'a', mode: 'read' }) });
  await expect(client.agreed('a').set(1)).rejects.toMatchObject({ code: 'NotPermitted' });
});

test('a watch continues after its connection breaks', async () => {
  const store = await soleVoter();
  let connection = new AbortController();
  const client = new Client(store.address ?? '', {
    fetch: (url, init) => fetch(url, { ...init, signal: AbortSignal.any([init.signal, connection.signal]) }),
  });
  const values: unknown[] = [];
  await store.agreed('a').set(1);
  for await (const { value } of client.agreed('a').watch()) {
    if (values.push(value) === 2) break;
    connection.abort();
    connection = new AbortController();
    await store.agreed('a').delete();
  }
  expect(values).toEqual([1, undefined]);
});
