/** Keys with a deadline on real members: who deletes them, and what copies of the data do with them. */
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { expiringKey } from '../../../../src/app/expiry/index.ts';
import type { Space, Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { collect } from '../../../support/collect.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { clockShifter } from '../../../support/api/redis.ts';
import { openCluster, openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const HOUR_MS = 3_600_000;
const EAGER = { pace: { ...PATIENT.pace, expiryGraceMs: 0 } };
const IDLE = { pace: { ...PATIENT.pace, expiryGraceMs: 24 * HOUR_MS } };

/** Reads hide an expired key at once. This tells whether a member has yet to delete it. */
const isStored = async (data: Store | Space, name: string): Promise<boolean> =>
  (await data.inspect().explain(name)).items.some(({ expiresMs }) => expiresMs !== undefined);

const deletionOf = (data: Store | Space, name: string) =>
  eventually(async () => expect(await isStored(data, name)).toBe(false));

async function create(data: Store | Space, name: string, ttlMs: number): Promise<void> {
  const key = expiringKey(data, name);
  await data.batch(() => {
    void key.counter().add(2);
    void key.register().set(name);
    void key.expire(ttlMs);
  });
}

test.each([undefined, 'team'])(
  'members delete expired keys of any size in the space %s, but no later write',
  async (name) => {
    const stores = await openCluster(2, EAGER);
    const spaces = await Promise.all(stores.map(async (store) => (name === undefined ? store : store.space(name))));
    const data = spaces[0]!;
    await create(data, 'later', HOUR_MS);
    await data.batch(() => Array.from({ length: 2_000 }, (_, at) => data.set('k5').add(at)));
    // No sweep runs between these writes.
    for (let at = 0; at < 700; at++) void create(data, `k${at}`, 1);
    clockShifter()(1_000);
    await data.register('k7').set('new');
    for (let at = 0; at < 700; at++) await deletionOf(data, `k${at}`);
    for (const each of spaces)
      await eventually(() => expect([[...each.keys()], each.counter('k7').get()]).toEqual([['k7', 'later'], 0]));
    expect(expiringKey(data, 'k7').register().get()).toBe('new');
  },
);

test('a member that has missed an extension does not delete the key', async () => {
  const hidden = { ...EAGER, addresses: ['http://127.0.0.1:1'] };
  const a = await openMember(hidden);
  const line = await startProxy(a.port!);
  later(() => line.close());
  const b = await openMember({ ...hidden, join: [line.url] });
  await create(a, 'extended', HOUR_MS);
  // Its removal shows that the members have compared their wall clocks.
  await b.synced();
  await create(b, 'probe', 1);
  await until(() => b.has('extended'));
  await deletionOf(b, 'probe');
  line.cut();
  await expiringKey(a, 'extended').expire(2 * HOUR_MS);
  await expiringKey(b, 'extended').expire(1);
  await create(b, 'ended', 1);
  const waits = () => b.status().counts['expiry: keys wait for a holder'] ?? 0;
  const before = waits();
  await until(() => waits() > before + 1);
  expect([b.has('extended'), await isStored(b, 'extended')]).toEqual([false, true]);
  line.mend();
  await deletionOf(b, 'ended');
  for (const store of [a, b]) expect(expiringKey(store, 'extended').counter().get()).toBe(2);
});

describe('a copy leaves out an expired key, and keeps the deadline of another', () => {
  async function prepare() {
    const shift = clockShifter();
    const store = (await openCluster(1, { ...IDLE, backups: { dir: temporaryDir() } }))[0]!;
    await create(store, 't/ended', HOUR_MS);
    await create(store, 't/going', 3 * HOUR_MS);
    shift(2 * HOUR_MS);
    const check = (copy: Store | Space) => {
      const key = expiringKey(copy, 't/going');
      expect([[...copy.keys()], key.counter().get()]).toEqual([['t/going'], 2]);
      shift(HOUR_MS);
      expect(key.has()).toBe(false);
    };
    return { store, check, shift, client: new Client(store.address!) };
  }

  test('an export, also if it is imported after that deadline', async () => {
    const { store, check } = await prepare();
    const items = await collect(store.export());
    const [early, late] = [await openMember(IDLE), await openMember(IDLE)];
    await early.import(items);
    expect(await early.import(items)).toMatchObject({ written: 0 });
    check(early);
    await late.register('t/going').set('its own');
    expect(await new Client(late.address!).import(items)).toMatchObject({ written: 0, expired: 3 });
    expect(expiringKey(late, 't/going').register().get()).toBe('its own');
  });

  test('any part of an export, also a file or a stock', async () => {
    const shift = clockShifter();
    const [store, early, late] = [await openMember(IDLE), await openMember(IDLE), await openMember(IDLE)];
    await new Client(store.address!).files.put('file', new Uint8Array(100));
    await store.stock('stock').add(1);
    for (const key of ['file', 'stock']) await expiringKey(store, key).expire(HOUR_MS);
    const items = (await collect(store.export())).filter(({ type }) => type !== 'flag');
    await early.import(items);
    for (const key of ['file', 'stock']) expect(expiringKey(early, key).ttlMs()).toBeGreaterThan(0);
    shift(HOUR_MS);
    await late.import(items);
    expect([...late.keys()]).toEqual([]);
  });

  test('but a CSV file has no column for it', async () => {
    const { store } = await prepare();
    const { out, err } = await run(['export', '--format', 'csv', '--url', store.address!]);
    expect(out).toContain('t/going');
    expect(out).not.toMatch(/ended|key-ttl/);
    expect(err).toContain('CSV cannot hold expiry times');
  });

  test('but a move gives it to no key that the target has', async () => {
    const { store, client } = await prepare();
    const target = expiringKey(await store.space('t'), 'going');
    await target.register().set('its own');
    expect((await client.spaces.move({ prefix: 't/', to: 't' })).left).toHaveLength(3);
    expect(expiringKey(store, 't/going').ttlMs()).toBeGreaterThan(0);
    expect((await client.spaces.move({ prefix: 't/', to: 't', prefer: 'target' })).left).toEqual([]);
    expect([target.register().get(), target.ttlMs()]).toEqual(['its own', undefined]);
  });

  test('a move, which brings back no expired key of the target, and reports one with a deadline', async () => {
    const { store, client, shift } = await prepare();
    const target = await store.space('t');
    await create(target, 'going', 1);
    await create(target, 'same', HOUR_MS);
    await store.register('t/same').set('same');
    shift(1_000);
    const { left } = await client.spaces.move({ prefix: 't/', to: 't' });
    expect(left).toContainEqual({ key: 't/same', type: 'register', reason: 'conflict' });
    await client.spaces.move({ prefix: 't/', to: 't', prefer: 'source' });
    expect(expiringKey(target, 'going').ttlMs()).toBeGreaterThan(0);
    expect([target.counter('going').get(), target.register('going').get()]).toEqual([2, 't/going']);
  });

  test('but a second move gives it to nothing that the first has moved', async () => {
    const { store, client } = await prepare();
    await store.counter('u/k').add(100);
    await client.spaces.move({ prefix: 'u/', to: 'u' });
    await create(store, 'u/k', HOUR_MS);
    expect((await client.spaces.move({ prefix: 'u/', to: 'u' })).left).toHaveLength(3);
  });

  test('but an undelete brings back a key that got its deadline by mistake, after the backup', async () => {
    const { store, client, shift } = await prepare();
    await store.batch(() => [store.counter('u').add(2), store.map('u').set('field', 1)]);
    await client.request('POST', '/v1/backups', { body: {} });
    await expiringKey(store, 'u').expire(1);
    shift(1_000);
    await client.request('POST', '/v1/undelete', { body: { prefix: 'u' } });
    expect([store.counter('u').get(), store.map('u').toObject()]).toEqual([2, { field: 1 }]);
  });

  test('but an undelete leaves a key that has begun again', async () => {
    const { store, client } = await prepare();
    await client.request('POST', '/v1/backups', { body: {} });
    await store.delete('t/going');
    const key = expiringKey(store, 't/going');
    await key.counter().add(1);
    await client.request('POST', '/v1/undelete', { body: { prefix: 't/' } });
    expect([key.counter().get(), key.ttlMs()]).toEqual([1, undefined]);
  });

  test('but an undelete names the keys whose data comes back under a later deadline', async () => {
    const { store, client } = await prepare();
    for (const name of ['t/new', 't/plain']) await store.map(name).set('a', 1);
    await client.request('POST', '/v1/backups', { body: {} });
    for (const name of ['t/going', 't/new', 't/plain']) await store.delete(name);
    await store.map('t/new').set('b', 2);
    await expiringKey(store, 't/new').expire(HOUR_MS);
    const { out } = await run(['undelete', 't/', '--yes'], { env: { HEARSAY_URL: store.address! } });
    expect(out).toMatch(/In 1 key, .* deadline .*:\n {2}t\/new\nBrought back 3 keys/);
    expect(store.map('t/new').toObject()).toEqual({ a: 1, b: 2 });
  });

  test('a move to a space', async () => {
    const { store, check, client } = await prepare();
    await client.spaces.move({ prefix: 't/', to: 't', keepsPrefix: true });
    check(await store.space('t'));
  });

  test('an undelete', async () => {
    const { store, check, client } = await prepare();
    await client.request('POST', '/v1/backups', { body: {} });
    for (const key of ['t/ended', 't/going']) await store.delete(key);
    await client.request('POST', '/v1/undelete', { body: { prefix: 't/' } });
    check(store);
  });
});
