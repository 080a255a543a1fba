/** A pass over many spaces keeps few of them loaded, and spaces in active use stay loaded. `npm run bench` measures the bytes. */
import { expect, test } from 'vitest';
import type { Store } from '../../../../src/index.ts';
import { allSettled, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

/** Nothing is unloaded for being idle or loaded by the scrub. */
const NEVER_MS = 3_600_000;
const limits = { probationMax: 4, idleMs: NEVER_MS, scrubMs: NEVER_MS, dueMs: NEVER_MS, slotCount: 2 };

const localOf = (store: Store) => store.spaces.placement().local;
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `user:${i}`);

async function add(store: Store, name: string): Promise<void> {
  const space = await store.space(name);
  await space.counter('n').add(1);
  await space.close();
}

async function read(store: Store, name: string): Promise<unknown> {
  const space = await store.space(name);
  const value = space.counter('n').get();
  await space.close();
  return value;
}

test('creating many spaces keeps few of them loaded', async () => {
  const [store] = (await openCluster(1, { limits })) as [Store];
  for (const name of namesOf(100)) {
    await add(store, name);
    expect(localOf(store).loaded).toBeLessThanOrEqual(limits.probationMax);
  }
  for (const name of namesOf(100)) expect(await read(store, name)).toBe(1);
});

test('moving many spaces keeps few of them loaded, on both members', async () => {
  const dir = temporaryDir();
  const [creator] = (await openCluster(1, { dir, limits })) as [Store];
  for (const name of namesOf(100)) await add(creator, name);
  // After a restart, the move is the only use of each space.
  await creator.close();
  const source = await openMember({ dir, limits });
  const target = await openMember({ limits }, [source]);
  await allSettled([source, target]);
  for (const store of [source, target]) {
    expect(localOf(store).stored).toBe(100);
    // Each of the two slots transfers eight spaces at a time.
    expect(localOf(store).loaded).toBeLessThanOrEqual(limits.probationMax + 2 * 16);
  }
  for (const name of namesOf(100)) expect(await read(target, name)).toBe(1);
});

test('spaces in active use are loaded at most twice, and a pass over others does not unload them', async () => {
  const [store] = (await openCluster(1, { limits })) as [Store];
  const active = namesOf(30);
  for (let round = 0; round < 2; round++) for (const name of active) await add(store, name);
  for (let i = 0; i < 50; i++) await add(store, `once:${i}`);
  for (let round = 0; round < 3; round++) for (const name of active) await add(store, name);
  expect(localOf(store).counts['load: opened']).toBeLessThanOrEqual(2 * active.length + 50);
  for (const name of active) expect(await read(store, name)).toBe(5);
});

test('a space is not unloaded early before the other holders have its writes', async () => {
  // No comparison makes up for a write that was not sent.
  const stores = await openCluster(3, { limits: { ...limits, compareMs: NEVER_MS } });
  const names = namesOf(60);
  for (const name of names) await add(stores[0] as Store, name);
  await until(() => stores.every((store) => localOf(store).stored === names.length));
  for (const store of stores) expect(localOf(store).counts['load: differs']).toBeUndefined();
});
