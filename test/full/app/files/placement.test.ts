/** Files are where their space is: spread over the members, and moved by a join, a leave and a change of `copies`. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import type { Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob } from '../../../support/features/files.ts';
import { allSettled, holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

const FILE_BYTES = 130_000;
const filesIn = (store: Store, name: string) => new Client(String(store.address)).space(name).files;

/** Puts one file into each of `count` spaces, and returns their names. */
async function fill(store: Store, count: number): Promise<string[]> {
  const names = Array.from({ length: count }, (_, i) => `team:${i}`);
  for (const [i, name] of names.entries())
    await filesIn(store, name).put('a', contentsOf(FILE_BYTES, i), { w: 'all', timeoutMs: 60_000 });
  return names;
}

/** All that a member stores, in files. A backup has the records of every stored space, and loads none. */
async function storedOn(store: Store): Promise<number> {
  let bytes = 0;
  for await (const chunk of store.backup()) bytes += chunk.length;
  return bytes / FILE_BYTES;
}

test('[FILES] six members with three copies each store about half of the bytes', async () => {
  const stores = await openCluster(6, { copies: 3 });
  const names = await fill(stores[0] as Store, 24);
  const shares = (await Promise.all(stores.map(storedOn))).map((count) => count / names.length);
  const mean = shares.reduce((sum, share) => sum + share) / shares.length;
  expect(mean).toBeGreaterThan(0.5);
  expect(mean).toBeLessThan(0.52);
  // With so few spaces, the shares vary. Each is that of the spaces that the member holds.
  for (const [index, store] of stores.entries()) {
    const held = names.filter((name) => holdersOf(stores, name).holders.includes(store));
    expect(shares[index]).toBeCloseTo(held.length / names.length, 1);
  }
});

test('[FILES] move with their space, and do not stay behind', async () => {
  let stores = await openCluster(1, { copies: 1 });
  const [first] = stores as [Store];
  const names = await fill(first, 8);
  const expectPlaced = async (copies: number): Promise<void> => {
    await allSettled(stores);
    await eventually(async () => {
      const counts = await Promise.all(stores.map(storedOn));
      expect(counts.reduce((sum, count) => sum + Math.floor(count), 0)).toBe(copies * names.length);
    });
    for (const [i, name] of names.entries())
      for (const holder of holdersOf(stores, name).holders)
        expect(await digestOfBlob(await filesIn(holder, name).get('a'))).toBe(digestOf(contentsOf(FILE_BYTES, i)));
  };
  for (const name of ['m1', 'm2']) stores.push(await openMember({ name }, stores));
  await expectPlaced(1);
  await first.spaces.setCopies(3);
  await expectPlaced(3);
  await first.spaces.setCopies(1);
  await expectPlaced(1);
  await first.leave();
  stores = stores.slice(1);
  await expectPlaced(1);
});
