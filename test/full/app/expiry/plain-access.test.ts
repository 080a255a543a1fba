/** Readers and writers that know nothing of deadlines, on members that delete no expired key. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { expiringKey } from '../../../../src/app/expiry/index.ts';
import { live } from '../../../../src/app/live/index.ts';
import { open, openReadOnly } from '../../../../src/index.ts';
import { collect } from '../../../support/collect.ts';
import { runs } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { clockShifter, respOf, WITH_REDIS } from '../../../support/api/redis.ts';
import { openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const HOUR_MS = 3_600_000;
const IDLE = { ...WITH_REDIS, pace: { ...PATIENT.pace, expiryGraceMs: 24 * HOUR_MS } };

/** One key on one server. */
class Model {
  count = 0;
  items: number[] = [];
  value: number | undefined;
  hoursLeft = Infinity;

  get exists() {
    return this.count > 0 || this.items.length > 0 || this.value !== undefined;
  }
}

test('plain and expiring handles of one key read as one server would, in batches too', async () => {
  const shift = clockShifter();
  const store = await openMember(IDLE);
  const kinds = [
    'add',
    'push',
    'set',
    'reset',
    'clear',
    'unset',
    'delete',
    'expire',
    'expire',
    'persist',
    'wait',
    'wait',
  ];
  const step = fc.tuple(fc.constantFrom(...kinds), fc.boolean(), fc.boolean(), fc.integer({ min: 1, max: 2 }));
  let keyCount = 0;
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 30, size: 'max' }), async (steps) => {
      const name = `k${keyCount++}`;
      const [plain, expiring] = [store.key(name), expiringKey(store, name)];
      let model = new Model();
      const check = () => {
        for (const key of [plain, expiring]) {
          expect([key.counter().get(), key.register().get(), key.has()]).toEqual([
            model.count,
            model.value,
            model.exists,
          ]);
          expect([key.list().length, key.list().slice()]).toEqual([model.items.length, model.items]);
        }
      };
      for (const [kind, isPlain, isBatch, amount] of steps) {
        const key = isPlain ? plain : expiring;
        const act = {
          add: () => (key.counter().add(amount), (model.count += amount)),
          push: () => (key.list().push(amount), model.items.push(amount)),
          set: () => (key.register().set(amount), (model.value = amount), isPlain && (model.hoursLeft = Infinity)),
          reset: () => (key.counter().reset(), (model.count = 0)),
          clear: () => (key.list().clear(), (model.items = [])),
          unset: () => (key.register().delete(), (model.value = undefined)),
          delete: () => (key.delete(), (model = new Model())),
          expire: () => (expiring.expire(amount * HOUR_MS - 60_000), (model.hoursLeft = amount)),
          persist: () => (expiring.persist(), (model.hoursLeft = Infinity)),
          wait: () => (shift(HOUR_MS), model.hoursLeft--),
        }[kind]!;
        if (isBatch && kind !== 'wait') void store.batch(() => (act(), check()));
        else act();
        if (!model.exists || model.hoursLeft === 0) model = new Model();
        check();
        expect(Math.ceil((expiring.ttlMs() ?? Infinity) / HOUR_MS)).toBe(model.hoursLeft);
      }
      await store.flush();
    }),
    { numRuns: runs(150) },
  );
});

test('a plain addition and a new deadline in one batch begin an expired counter again', async () => {
  const shift = clockShifter();
  const store = await openMember(IDLE);
  for (const amount of [5, 1]) {
    await store.batch(() => [store.counter('k').add(amount), expiringKey(store, 'k').expire(HOUR_MS)]);
    expect(store.counter('k').get()).toBe(amount);
    shift(HOUR_MS);
  }
});

test('an import of an equal, lasting value removes the deadline', async () => {
  const store = await openMember(IDLE);
  await respOf(store).ask('SET s tea EX 3600');
  await store.import([{ key: 's', type: 'register', value: 'tea' }]);
  expect(await respOf(store).ask('TTL s')).toBe(-1);
});

test('HTTP shows a deadline, then hides the key, and a PUT of the same values stays', async () => {
  const shift = clockShifter();
  const store = await openMember(IDLE);
  const [redis, client] = [respOf(store), new Client(store.address!)];
  await redis.all('HSET h name ann', 'EXPIRE h 3600', 'SET s tea EX 3600');
  for (const key of ['h', 's'])
    expect(await client.request('GET', `/v1/keys/${key}`)).toMatchObject({
      json: { values: [{ keyTtlMs: expect.closeTo(HOUR_MS, -6) }] },
    });
  shift(HOUR_MS);
  expect(await collect(client.keys(''))).toEqual([]);
  await expect(client.request('GET', '/v1/keys/s')).rejects.toMatchObject({ code: 'NotFound' });
  await client.request('PUT', '/v1/keys/h', { query: { type: 'map' }, body: { value: { name: 'ann' } } });
  expect(await redis.all('HGET h name', 'TTL h')).toEqual(['ann', -1]);
});

test("the console's editor keeps, extends or removes a deadline", async () => {
  const store = await openMember(IDLE);
  const [redis, client] = [respOf(store), new Client(store.address!)];
  for (const [ttlMs, seconds] of [
    [undefined, 3_600],
    [2 * HOUR_MS, 7_200],
    [null, -1],
  ] as const) {
    await redis.ask('SET s tea EX 3600');
    const record = (await store.inspect().explain('s')).items.find(({ type }) => type === 'register')!;
    expect(record.expiresMs).toBeGreaterThan(Date.now());
    const seen = record.dots.filter(({ outcome }) => outcome === 'wins').map(({ dot }) => dot);
    await client.request('POST', '/v1/resolve/s', { body: { seen, value: 'jam', ttlMs } });
    expect(await redis.all('GET s', 'TTL s')).toEqual(['jam', expect.closeTo(seconds, -2)]);
  }
});

test.each([undefined, 3 * HOUR_MS])('an import over an expired key has only its own values: %s ms', async (ttlMs) => {
  const shift = clockShifter();
  const [from, to] = [await openMember(IDLE), await openMember(IDLE)];
  for (const store of [from, to]) await respOf(store).all('HSET h name ann', 'HINCRBY h visits 2');
  if (ttlMs !== undefined) await expiringKey(from, 'h').expire(ttlMs);
  await respOf(to).all('HSET h old 1', 'EXPIRE h 60');
  shift(HOUR_MS);
  await to.import(await collect(from.export()));
  expect(to.map('h').toObject()).toEqual({ name: 'ann', visits: 2 });
  shift(2 * HOUR_MS);
  expect(to.has('h')).toBe(ttlMs === undefined);
});

test('queries, counts from an index and stocks leave out an expired key', async () => {
  const shift = clockShifter();
  const store = await openMember(IDLE);
  const tasks = collection(store, defineCollection('tasks', { done: false }, { indexes: [['done']] }));
  for (const id of ['a', 'b']) tasks.insert({ id });
  await store.stock('seats').add(3);
  for (const key of ['tasks/a', 'seats']) await expiringKey(store, key).expire(HOUR_MS);
  const [count, rows] = [tasks.count({ where: { done: false } }), tasks.query({})];
  const read = () => [count.get(), rows.get().map(({ id }) => id), store.stock('seats').get()];
  later(count.subscribe(() => {}));
  expect(read()).toEqual([2, ['a', 'b'], 3]);
  shift(HOUR_MS);
  await eventually(() => expect(read()).toEqual([1, ['b'], 0]));
});

test('a store finds its deadlines again after a restart', async () => {
  const shift = clockShifter();
  const dir = temporaryDir();
  const store = await open({ dir });
  await store.counter('k').add(1);
  await expiringKey(store, 'k').expire(HOUR_MS);
  await store.close();
  shift(HOUR_MS);
  for (const reopen of [openReadOnly, open]) {
    const again = await reopen({ dir });
    expect(again.counter('k').get()).toBe(0);
    await again.close();
  }
});

test('a deadline ends a value that a fast clock has written', async () => {
  const shift = clockShifter();
  const store = await openMember(IDLE);
  shift(2 * HOUR_MS);
  await store.register('k').set('from the future');
  shift(-2 * HOUR_MS);
  await expiringKey(store, 'k').expire(HOUR_MS);
  shift(HOUR_MS);
  expect(store.has('k')).toBe(false);
});

async function pair() {
  const hidden = { ...IDLE, addresses: ['http://127.0.0.1:1'] };
  const a = await openMember(hidden);
  const line = await startProxy(a.port!);
  later(() => line.close());
  const b = await openMember({ ...hidden, join: [line.url] });
  let mark = 0;
  const sync = async () => {
    line.mend();
    mark++;
    await Promise.all([a.register('a').set(mark), b.register('b').set(mark)]);
    await until(() => a.register('b').get() === mark && b.register('a').get() === mark);
    await Promise.all([a.synced(), b.synced()]);
  };
  return { a, b, sync, cut: () => line.cut() };
}

test('a key that is created again does not take over a concurrent extension of the old one', async () => {
  const shift = clockShifter();
  const { a, b, sync, cut } = await pair();
  await sync();
  const [one, other] = [respOf(a), respOf(b)];
  await one.all('HSET h old 1', 'EXPIRE h 600', 'SADD plain old', 'EXPIRE plain 600', 'SET s old');
  await sync();
  cut();
  expect(await other.all('EXPIRE h 900', 'EXPIRE plain 900', 'EXPIRE s 900')).toEqual([1, 1, 1]);
  shift(10);
  await one.all('DEL h plain s', 'HSET h new 1', 'SET s new');
  await a.set('plain').add('new');
  await sync();
  for (const redis of [one, other]) expect(await redis.all('TTL h', 'TTL plain', 'TTL s')).toEqual([-1, -1, -1]);
});

test('a store with live values honours a deadline that is the last record to arrive', async () => {
  const member = await openMember(IDLE);
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [member.address!] });
  later(live(leaf.counter('k')).subscribe(() => {}));
  await member.counter('k').add(1);
  await expiringKey(member, 'k').expire(HOUR_MS);
  await until(() => expiringKey(leaf, 'k').ttlMs() !== undefined);
  await expiringKey(member, 'k').expire(1);
  await until(() => !expiringKey(leaf, 'k').has());
  expect(leaf.has('k')).toBe(false);
});

test('live values lose an expired key, and show it again after a late extension, unless it was deleted', async () => {
  const { a, b, sync, cut } = await pair();
  for (const key of ['kept', 'deleted']) await a.counter(key).add(2);
  await sync();
  const shown: number[] = [];
  later(live(expiringKey(b, 'kept').counter()).subscribe((count) => shown.push(count)));
  cut();
  for (const key of ['kept', 'deleted']) {
    await expiringKey(a, key).expire(HOUR_MS);
    await expiringKey(b, key).expire(1);
  }
  await until(() => shown.at(-1) === 0 && !b.has('deleted'));
  await b.delete('deleted');
  await sync();
  await until(() => shown.at(-1) === 2);
  expect([a.has('deleted'), b.has('deleted')]).toEqual([false, false]);
});
