/**
 * The fixture of a real leaf's data directory, for what only a running store writes: starter rows, the time of the last
 * catch-up, the spaces that are kept up to date, and a pause. make-fixtures.ts includes it in each release from 0.6.0 on.
 *
 * `readDevice` also runs on the directories of earlier releases, so add to what it reads, but change nothing.
 */
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { KeptSpaces } from '../../../src/api/store/device/kept-spaces.ts';
import type { LocalSpace } from '../../../src/api/store/space/local-space.ts';
import { collection, counter, defineCollection, seed } from '../../../src/app/collections/index.ts';
import { open } from '../../../src/index.ts';
import { openLmdb } from '../../../src/platform/storage/lmdb/lmdb.ts';

const categories = defineCollection('categories', { name: '', uses: counter() });
const STARTERS = [
  { id: 'food', name: 'Food', uses: 5 },
  { id: 'car', name: 'Car', uses: 1 },
];

async function inScratch<Result>(work: (dir: string) => Promise<Result>): Promise<Result> {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-fixtures-'));
  try {
    return await work(dir);
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** Writes `device/data.mdb` into a release's folder, and `device.json` with what `readDevice` finds in it. */
export async function writeDevice(folder: string): Promise<void> {
  await inScratch(async (dir) => {
    await using member = await open({ storage: 'memory', listen: { port: 0 }, name: 'alpha' });
    const leaf = await open({ dir, role: 'leaf', join: [member.address!], name: 'delta' });
    await seed(leaf, categories, STARTERS);
    await collection(leaf, categories).update('food', { name: 'Groceries', uses: { add: 2 } });
    await collection(leaf, categories).delete('car');
    await leaf.device.keepUpToDate(['team:1', 'team:2']);
    await leaf.synced();
    await leaf.pauseSync();
    await leaf.close();
    mkdirSync(join(folder, 'device'), { recursive: true });
    cpSync(join(dir, 'data.mdb'), join(folder, 'device/data.mdb'));
  });
  writeFileSync(join(folder, 'device.json'), `${JSON.stringify(await readDevice(folder), null, 1)}\n`);
}

export const readDevice = (folder: string): Promise<object> =>
  inScratch(async (dir) => {
    cpSync(join(folder, 'device'), dir, { recursive: true });
    const storage = await openLmdb({ dir });
    const keptSpaces = new KeptSpaces({ storage } as unknown as LocalSpace, () => {}).names;
    await storage.close();
    await using leaf = await open({ dir, role: 'leaf' });
    const { catchUp, peers } = leaf.status();
    const seededAgain = await seed(leaf, categories, STARTERS);
    const rows = collection(leaf, categories).query().get();
    return { rows, seededAgain, keptSpaces, catchUp, isPaused: peers.isPaused };
  });
