/** `store.agreed`, `store.lock` and `store.queue` on real members in one process. */
import { expect, test } from 'vitest';
import { generateKey, openReadOnly, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';
import { aborted } from '../../../support/agreement/voters.ts';

afterEachTidy();

async function threeMembers(): Promise<[Store, Store, Store]> {
  const key = generateKey();
  const stores: Store[] = [];
  for (const name of ['a', 'b', 'c']) {
    const join = stores.map(({ address }) => address as string);
    stores.push(await openStore({ dir: temporaryDir(), name, key, listen: { port: 0 }, join }));
    if (join.length > 0) await stores.at(-1)?.synced();
  }
  await eventually(() => stores[0]?.agreement.init());
  return stores as [Store, Store, Store];
}

/** A busy machine must not turn a slow answer into an error. */
const PATIENT = { timeoutMs: 60_000 };

test('three members race for a name, a lock and jobs', async () => {
  const stores = await threeMembers();
  for (let i = 0; i < 20; i++) {
    const won = await Promise.all(stores.map((store, user) => store.agreed(`name:${i}`).create({ user }, PATIENT)));
    expect(won.filter(Boolean)).toHaveLength(1);
    expect((await stores[i % 3]?.agreed(`name:${i}`).get(PATIENT))?.value).toEqual({ user: won.indexOf(true) });
  }

  // Without the lock, this read and write would lose increments.
  const tokens: number[] = [];
  const increment = (store: Store): Promise<unknown> =>
    store.lock('l', async ({ token }) => {
      tokens.push(token);
      const { value = 0 } = await store.agreed<number>('n').get(PATIENT);
      await store.agreed('n').set(value + 1, PATIENT);
    });
  await Promise.all([...stores, ...stores].map(increment));
  expect((await stores[0].agreed('n').get(PATIENT)).value).toBe(6);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));

  const done: number[] = [];
  const workers = stores.map((store) =>
    store.queue<number>('q').work((job) => done.push(job.value), { concurrency: 4 }),
  );
  const values = Array.from({ length: 30 }, (_, i) => i);
  await Promise.all(values.map((i) => stores[i % 3]!.queue('q').add(i, PATIENT)));
  await eventually(() => expect(done.toSorted((a, b) => a - b)).toEqual(values));
  await Promise.all(workers.map((worker) => worker.stop()));
}, 120_000);

test('closing releases a lock, and without a majority only local reads work', async () => {
  const stores = await threeMembers();
  const version = await stores[0].agreed('k').set('v', PATIENT);
  const [first, second, last] = stores.toReversed() as [Store, Store, Store];
  const held = first.lock('l', ({ signal }) => aborted(signal), { ttlMs: 3_600_000 }).catch((error: unknown) => error);
  await eventually(async () => expect(await last.lease('l').holder()).toMatchObject({ owner: 'c' }));
  const next = last.lock('l', () => 'ran');
  await first.close();
  expect([await held, await next]).toEqual([expect.objectContaining({ code: 'StorageClosed' }), 'ran']);

  await second.close();
  await expect(last.agreed('k').get({ timeoutMs: 200 })).rejects.toMatchObject({ code: 'NoMajority' });
  expect(await last.agreed('k').get({ isLocal: true })).toEqual({ value: 'v', version, isPossiblyStale: true });
}, 120_000);

test('calls are refused before init, inside a batch, after closing and on a read-only store', async () => {
  const dir = temporaryDir();
  const store = await openStore({ dir });
  const key = store.agreed('k');
  const off = { code: 'AgreementOff', message: expect.stringContaining('hearsay agreement init') };
  await expect(key.create(1)).rejects.toMatchObject(off);
  await expect(store.lock('l', () => {})).rejects.toMatchObject(off);

  const compose = (): void => {
    store.counter('c').add(1);
    void store.queue('q').add(1);
  };
  expect(() => store.batch(compose)).toThrow('cannot be part of a batch');
  expect(store.has('c')).toBe(false);

  await store.close();
  await expect(key.get()).rejects.toMatchObject({ code: 'StorageClosed' });
  const copy = await openReadOnly({ dir });
  later(() => copy.close());
  for (const method of ['agreed', 'lock', 'lease', 'queue'] as const)
    expect(() => copy[method]()).toThrow(expect.objectContaining({ code: 'StorageReadOnly' }));
});
