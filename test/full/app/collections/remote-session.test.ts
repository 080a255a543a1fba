/** Calls of a collection over HTTP that the caller does not await. */
import { expect, test } from 'vitest';
import { Client, type Fetch } from '../../../../src/api/client/index.ts';
import {
  asInput,
  collection,
  counter,
  defineCollection,
  field,
  ref,
  unique,
} from '../../../../src/app/collections/index.ts';
import type { Store, Value } from '../../../../src/index.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const orders = defineCollection('orders', { note: '', code: unique(''), points: counter() }, { isOrdered: true });
const lines = defineCollection('lines', { order: ref(orders, { onDelete: 'cascade' }), note: '' });
const drafts = defineCollection(
  'drafts',
  { note: '', data: field<Value>(0), points: counter() },
  { trash: { retentionMs: 86_400_000 } },
);

async function openClient(): Promise<{ node: Store; client: Client }> {
  const node = await openStore({ storage: 'memory', listen: { port: 0 } });
  return { node, client: new Client(`http://127.0.0.1:${node.port}`) };
}

test.each([1, 2, 3])('unawaited writes of a session end like awaited ones (seed %i)', async (seed) => {
  async function play(isAwaited: boolean): Promise<unknown> {
    let state = seed;
    const pick = <T>(choices: readonly T[]): T =>
      choices[((state = (state * 48_271) % 2_147_483_647) >> 4) % choices.length]!;
    const session = (await openClient()).client.session();
    const [o, l, d] = [collection(session, orders), collection(session, lines), collection(session, drafts)];
    const id = () => pick(['a', 'b', 'c']);
    const note = () => pick(['x', 'y']);
    const writes = [
      () => o.insert({ id: id(), code: pick(['', '1', '2']) }),
      () => o.update(id(), { note: note(), code: pick(['', '1']), points: { add: 1 } }),
      () => o.move(id(), { after: pick([null, 'a']) }),
      () => o.delete(id()),
      () => l.insert({ id: id(), order: id() }),
      () => l.update(id(), { order: id(), note: note() }),
      () => l.delete(id()),
      () => d.insert({ id: id() }),
      () => d.update(id(), { note: note() }),
      () => d.delete(id()),
      () => d.restore(id()),
      () => session.map(`drafts/${id()}`).delete('note'),
    ];
    const outcomes: Promise<unknown>[] = [];
    for (let step = 0; step < 150; step++) {
      const outcome = pick(writes)().then(
        (written) => ('isMissing' in written ? 'missing' : written.dots.length > 0),
        (error) => error.code,
      );
      outcomes.push(outcome);
      if (isAwaited) await outcome;
    }
    // These reads start before the writes have ended.
    const rows = await Promise.all([o.query(), l.query(), d.query()]);
    return { rows, outcomes: await Promise.all(outcomes) };
  }
  const awaited = await play(true);
  expect(awaited).toMatchObject({ outcomes: expect.arrayContaining([true, 'NotFound', 'RowExists', 'InvalidRow']) });
  expect(await play(false)).toEqual(awaited);
});

test.each(['a client', 'a session'])('the writes of %s keep the arguments of their calls', async (kind) => {
  const { node, client } = await openClient();
  const rows = collection(kind === 'a client' ? client : client.session(), drafts);
  const data = { list: [1], at: new Date(1), bytes: Uint8Array.of(1) };
  const calls = [rows.insert({ id: 'a', data }), rows.insert({ id: 'b' }), rows.insert({ id: 'c' })];
  const first = structuredClone(data);
  data.list.push(2);
  await Promise.all(calls);
  const second = structuredClone(data);
  const updates = [rows.update('b', { data: asInput(data) }), rows.toUpdate('c', { data })] as const;
  data.at.setTime(2);
  data.bytes[0] = 2;
  await client.batch([(await Promise.all(updates))[1]]);
  expect(['a', 'b', 'c'].map((id) => node.map(`drafts/${id}`).get('data'))).toEqual([first, second, second]);

  const changes = { points: { add: 0 } };
  const options = { idempotencyKey: '' };
  const additions = [1, 10, 100].map((amount) => {
    changes.points.add = amount;
    options.idempotencyKey = `add:${amount}`;
    return rows.update('a', changes, options);
  });
  await Promise.all(additions);
  expect((await rows.get('a'))?.points).toBe(111);
});

test('a value with a cycle or too many levels is refused as in a store', async () => {
  const { node, client } = await openClient();
  const friends = Array.from({ length: 30 }, (): Value[] => []);
  for (const each of friends) each.push(...friends);
  const deep = Array.from({ length: 100_000 }).reduce<Value>((inner) => [inner], 0);
  for (const data of [friends, deep]) {
    const inStore = await (async () => collection(node, drafts).insert({ data }))().catch(codeOf);
    expect(inStore).toBe('ValueTooDeep');
    expect(await collection(client, drafts).insert({ data }).catch(codeOf)).toBe(inStore);
  }
});

test('the copy of the options keeps a signal that is a getter', async () => {
  const { node, client } = await openClient();
  const session = client.session();
  const [o, l] = [collection(session, orders), collection(session, lines)];
  await Promise.all([o.insert({ id: 'a' }), l.insert({ id: 'a', order: 'a' }), session.list('queue').push(1)]);
  const { fingerprint } = node.status();
  const aborted = Object.assign(new AbortController(), { after: null });
  aborted.abort();
  const calls = [
    o.insert({ id: 'b' }, aborted),
    o.update('a', { note: 'new' }, aborted),
    o.move('a', aborted),
    o.delete('a', aborted),
    l.delete('a', aborted),
    session.list('queue').clear(aborted),
    session.list('queue').push(2, aborted),
    session.list('queue').insert(0, 2, aborted),
    session.register('r').set(1, aborted),
    session.flag('f').enable(aborted),
    session.set('s').add(1, aborted),
    session.set('s').values(aborted).next(),
    session.stock('k').take(1, aborted),
    session.rows.insert('orders/c', [], aborted),
    o.toInsert({ id: 'b' }, aborted),
    o.toUpdate('a', { note: 'new' }, aborted),
    o.get('a', aborted),
    o.query({}, aborted),
    o.count({}, aborted),
    collection(session, drafts).trashed(aborted),
    client.feeds.delete('none', aborted),
    client.feeds.list(aborted),
    client.spaces.enable(aborted),
    client.agreement.setVoters([], aborted),
  ];
  expect(await Promise.all(calls.map((call) => call.catch(({ name }) => name)))).toEqual(calls.map(() => 'AbortError'));
  expect(node.status().fingerprint).toBe(fingerprint);
});

test("a session's batch keeps the operations of its call", async () => {
  const { node, client } = await openClient();
  const session = client.session();
  const fields = [''];
  const calls = ['a', 'b', 'c'].map((name) => {
    fields[0] = name;
    return session.batch([{ key: 'm', fields, op: 'set', value: name }]);
  });
  await Promise.all(calls);
  expect(['a', 'b', 'c'].map((name) => node.map('m').get(name))).toEqual(['a', 'b', 'c']);
});

test('an empty session token is refused as such', async () => {
  const { client } = await openClient();
  const refusal = { code: 'InvalidSession', message: expect.stringContaining('it is empty') };
  await expect(client.session('').register('x').get()).rejects.toMatchObject(refusal);
});

test('a placement with before is refused, and moves nothing to the end', async () => {
  const { node, client } = await openClient();
  const [here, remote] = [collection(node, orders), collection(client, orders)];
  for (const id of ['a', 'b']) await here.insert({ id, code: id });
  const before = { before: 'b' } as never;
  const calls = [here, remote].flatMap((rows) => [
    async () => rows.move('a', before),
    async () => rows.insert({ id: 'c' }, before),
  ]);
  for (const call of [...calls, () => remote.toInsert({ id: 'c' }, before)])
    expect(await call().catch(codeOf)).toBe('InvalidOption');
  expect((await remote.query()).map(({ id }) => id)).toEqual(['a', 'b']);
});

test('an update copies the fields of an instance, and a key named __proto__ stays data', async () => {
  const { node, client } = await openClient();
  const rows = collection(client, drafts);
  await rows.insert({ id: 'a' });
  const form = new (class Form {
    note = 'first';
    get id() {
      return 'a';
    }
    data = JSON.parse('{"__proto__":{"a":1}}');
  })();
  const updated = rows.update('a', form);
  form.note = 'second';
  await updated;
  expect(node.map('drafts/a').get('note')).toBe('first');
  expect(JSON.stringify(node.map('drafts/a').get('data'))).toBe('{"__proto__":{"a":1}}');
  await rows.insert({ id: 'b' });
  await expect(rows.update('b', form)).rejects.toThrow('id: cannot be changed');
});

test('an aborted call does not wait for the calls before it, and never runs', async () => {
  const { node } = await openClient();
  let release = (): void => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  const held: Fetch = (url, init) => released.then(() => (fetch as unknown as Fetch)(url, init));
  const session = new Client(`http://127.0.0.1:${node.port}`, { fetch: held }).session();
  const [o, l] = [collection(session, orders), collection(session, lines)];
  const first = o.insert({ id: 'a' });
  const controller = new AbortController();
  const { signal } = controller;
  const calls = [
    o.get('a', { signal }),
    o.insert({ id: 'b' }, { signal }),
    o.update('a', { note: 'new' }, { signal }),
    l.delete('a', { signal }),
    session.rows.insert('orders/c', [], { signal }),
    session.register('r').set(1, { signal }),
  ].map((call) => call.catch(({ name }) => name));
  const last = o.update('a', { points: { add: 1 } });
  controller.abort();
  expect(await Promise.all(calls)).toEqual(calls.map(() => 'AbortError'));
  release();
  await Promise.all([first, last]);
  expect([[...node.keys()], await o.get('a')]).toMatchObject([['orders/a'], { note: '', points: 1 }]);
});

test('the repeat of an update that has missed its quorum waits for it too, at any member', async () => {
  const [a, b, c] = (await openCluster(3)) as [Store, Store, Store];
  const [atA, atB] = [a, b].map(({ address }) => collection(new Client(String(address)), orders));
  await atA!.insert({ id: 'a' }, { w: 'all' });
  await c.close();
  for (const rows of [atA!, atA!, atB!]) {
    const update = rows.update('a', { note: 'paid' }, { w: 'all', timeoutMs: 100 });
    await expect(update).rejects.toMatchObject({ code: 'QuorumNotReached' });
    await until(() => b.map('orders/a').get('note') === 'paid');
  }
  const batch = new Client(String(b.address)).batch([await atB!.toUpdate('a', { note: 'paid' })], {
    w: 'all',
    timeoutMs: 100,
  });
  await expect(batch).rejects.toMatchObject({ code: 'QuorumNotReached' });
  expect(await atB!.update('a', { note: 'paid' }, { w: 'quorum', timeoutMs: 60_000 })).toMatchObject({ dots: [] });
});
