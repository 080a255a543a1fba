/** Resolving conflicts, changing list items by id and comparing members, through the client on real nodes. */
import { afterEach, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, open, type Store } from '../../../../src/index.ts';

const key = generateKey();
const stores: Store[] = [];
afterEach(() => Promise.all(stores.splice(0).map((store) => store.close())));

async function member(name: string): Promise<Store> {
  const store = await open({ storage: 'memory', key, name, listen: { port: 0 }, pace: { roundDelayMs: 20 } });
  stores.push(store);
  return store;
}

async function join(first: Store, other: Store): Promise<void> {
  await Promise.all([first.flush(), other.flush()]);
  other.join(first.address as string);
  await other.synced();
  await first.synced();
}

const clientOf = (store: Store, token?: string): Client => new Client(store.address as string, { token });
const dotsOf = async (store: Store, name: string) => (await store.inspect().explain(name)).items[0]?.dots ?? [];
const idOf = (store: Store): string => store.status().node;

test('resolve keeps a version with its expiry time, and refuses if another version has arrived', async () => {
  const [a, b, c] = await Promise.all([member('a'), member('b'), member('c')]);
  const value = { n: 12n, at: new Date(0), $bytes: Uint8Array.of(1) };
  a.register('k').set(value, { ttlMs: 600_000 });
  b.register('k').set('b');
  c.register('k').set('c');
  await join(a, b);
  const before = await dotsOf(a, 'k');
  const { dot: keep, expiresMs } = before.find(({ name }) => name === 'a') ?? {};
  await join(a, c);
  const client = clientOf(a);
  await expect(client.resolve('k', { seen: before.map(({ dot }) => dot), keep })).rejects.toMatchObject({
    code: 'ValueChanged',
    status: 409,
  });
  const seen = (await dotsOf(a, 'k')).map(({ dot }) => dot);
  expect(seen).toHaveLength(3);
  await client.resolve('k', { seen, keep });
  expect(await dotsOf(a, 'k')).toMatchObject([{ value, expiresMs }]);
});

test('resolve keeps either side of a disable-wins flag and of a remove-wins element', async () => {
  const [a, b] = await Promise.all([member('a'), member('b')]);
  a.flag('f', { wins: 'off' }).enable();
  b.flag('f', { wins: 'off' }).disable();
  a.set('s', { wins: 'off' }).add(null);
  b.set('s', { wins: 'off' }).remove(null);
  await join(a, b);
  const choose = async (name: string, isOn: boolean) => {
    const dots = await dotsOf(a, name);
    return { seen: dots.map(({ dot }) => dot), keep: dots.find(({ value }) => value === isOn)?.dot };
  };
  await clientOf(a).resolve('f', { type: 'flag-disable-wins', ...(await choose('f', true)) });
  await clientOf(a).resolve('s', { type: 'set-remove-wins', element: null, ...(await choose('s', false)) });
  expect([a.flag('f', { wins: 'off' }).get(), a.set('s', { wins: 'off' }).has(null)]).toEqual([true, false]);
  expect((await a.inspect().find({ what: 'conflicts' })).items).toEqual([]);
});

test('a new value keeps the expiry time unless the request changes it', async () => {
  const a = await member('a');
  const client = clientOf(a);
  await client.resolve('', { seen: [], value: 1, ttlMs: 600_000 });
  const [first] = await dotsOf(a, '');
  const { dots: seen } = await client.resolve('', { seen: [first?.dot ?? ''], value: null });
  expect(await dotsOf(a, '')).toMatchObject([{ value: null, expiresMs: first?.expiresMs }]);
  await client.resolve('', { seen, value: 3, ttlMs: null });
  expect((await dotsOf(a, ''))[0]).not.toHaveProperty('expiresMs');
});

test('resolve checks its body and the token', async () => {
  const a = await member('a');
  for (const body of [
    {},
    { keep: 'x' },
    { value: 1, keep: 'x' },
    { value: 1, element: 1 },
    { value: 1, fields: ['~doc:yjs:a'] },
  ])
    await expect(clientOf(a).resolve('k', { seen: [], ...body })).rejects.toMatchObject({ code: 'InvalidRequest' });
  for (const options of [{ mode: 'read' }, { mode: 'write', prefixes: ['other'] }] as const) {
    const client = clientOf(a, await a.createToken({ name: 'limited', ...options }));
    await expect(client.resolve('k', { seen: [], value: 1 })).rejects.toMatchObject({ code: 'NotPermitted' });
    await expect(client.compare(idOf(a), idOf(a))).rejects.toMatchObject({ code: 'NotPermitted' });
  }
});

test('list items are moved and removed by id', async () => {
  const a = await member('a');
  const list = a.list('l');
  for (const value of 'abc') list.push(value);
  const [first, second, third] = Array.from(list.items(), ({ id }) => id);
  const post = (body: object) => clientOf(a).request('POST', '/v1/keys/l', { query: { type: 'list' }, body });
  await post({ op: 'move', id: third, after: null });
  await post({ op: 'move', id: first, after: second });
  for (const after of [['x'], 7, {}])
    await expect(post({ op: 'move', id: first, after })).rejects.toMatchObject({ code: 'InvalidRequest' });
  expect([...list]).toEqual(['c', 'b', 'a']);
  await post({ op: 'remove', id: second });
  expect([...list]).toEqual(['c', 'a']);
  await expect(post({ op: 'move', id: second, after: null })).rejects.toMatchObject({ code: 'ItemUnknown' });
  await expect(post({ op: 'move', id: first })).rejects.toMatchObject({ code: 'InvalidRequest' });
});

test('compare lists what one member has and an unreachable one lacked', async () => {
  const [a, b, c] = await Promise.all([member('a'), member('b'), member('c')]);
  await join(a, b);
  await join(a, c);
  await c.with({ w: 'all' }).register('old').set(1);
  const [ofA, ofB, ofC] = [idOf(a), idOf(b), idOf(c)];
  const client = clientOf(a);
  await expect.poll(async () => (await client.compare(ofA, ofC)).events).toBe(0);
  await c.close();
  await b.with({ w: 2 }).register('new').set(2n);
  await expect
    .poll(() => client.compare(ofB, ofC))
    .toMatchObject({
      from: { name: 'b', knowledge: 'live' },
      to: { name: 'c', knowledge: 'stale', silenceS: expect.any(Number) },
      items: expect.arrayContaining([expect.objectContaining({ key: 'new' })]),
      eventsNotHere: 0,
    });
  const keys = async (from: string, to: string) =>
    (await client.compare(from, to)).items.flatMap(({ key: k }) => k ?? []);
  expect([await keys(ofA, ofC), await keys(ofC, ofA)]).toEqual([['new'], []]);
  await expect(client.compare(ofA, '0'.repeat(32))).rejects.toMatchObject({ code: 'MemberUnknown' });
});
