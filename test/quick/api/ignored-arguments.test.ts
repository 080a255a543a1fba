/** A call refuses an argument that it would otherwise ignore, such as a misspelt option or a row in place of its id. */
import { expect, test } from 'vitest';
import { Client } from '../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import { afterEachTidy, openStore } from '../../support/stores.ts';

afterEachTidy();

test.each([{ before: 'm' }, 'm', 3])('each listing of a store and of a client refuses %j', async (given) => {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const client = new Client(`http://127.0.0.1:${store.port}`);
  const options = given as never;
  const listings = [
    store.scan('', options),
    store.keys('', options),
    store.map('m').keys(options),
    store.set('s').values(options),
    client.keys('', options),
    client.map('m').entries(options),
    client.set('s').values(options),
  ];
  for (const listing of listings)
    await expect(async () => listing.next()).rejects.toMatchObject({ code: 'InvalidOption' });
});

const TASKS = defineCollection('tasks', { title: '' }, { isOrdered: true });

test.each([{ ttl: 50 }, { W: 3 }, { idempotencykey: 'k' }] as object[])(
  'a client refuses %j, and writes nothing',
  async (options) => {
    const store = await openStore({ storage: 'memory', listen: { port: 0 } });
    const client = new Client(String(store.address));
    const tasks = collection(client, TASKS);
    const calls = [
      () => new Client(String(store.address), options),
      () => client.register('r').get(options),
      () => client.register('r').get('quorum' as never),
      () => client.key('r').things(options),
      () => client.stock('s').report(options),
      () => client.register('r').set(1, options),
      () => client.counter('c').add(1, options),
      () => client.counter('c').add(1, { ttlMs: 50 } as never),
      () => client.key('r').delete(options),
      () => client.batch([{ key: 'c', type: 'counter', op: 'add', amount: 1 }], options),
      () => client.flag('f', options),
      () => client.set('s', { wins: 'remove' } as never),
      () => client.files.put('f', new Blob(['x']), options),
      () => client.files.delete('f', options),
      () => client.reclaimStock('lost', options),
      () => client.rows.insert('tasks/a', [], options),
      () => tasks.insert({}, options),
      () => tasks.update('a', {}, options),
      () => tasks.delete('a', options),
      () => tasks.purge('a', options),
    ];
    for (const call of calls) await expect(async () => call()).rejects.toMatchObject({ code: 'InvalidOption' });
    expect([...store.keys()]).toEqual([]);
  },
);

test("a client's reads and writes can share their options, and a request can be one", async () => {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const counter = new Client(String(store.address)).counter('c');
  const shared = { r: 'quorum', w: 'quorum', unused: undefined } as const;
  for (const options of [shared, new Request('http://localhost')]) await counter.add(1, options);
  expect(await counter.get(shared)).toBe(2);
});

test.each([5, undefined, { id: '5' }] as unknown as string[])(
  'a collection does not take %j for the id of a row that is gone',
  async (id) => {
    const store = await openStore({ storage: 'memory', listen: { port: 0 } });
    for (const tasks of [collection(store, TASKS), collection(new Client(String(store.address)), TASKS)])
      for (const call of [() => tasks.delete(id), () => tasks.purge(id), () => tasks.move(id, { after: null })])
        await expect(async () => call()).rejects.toMatchObject({ code: 'InvalidRow' });
  },
);
