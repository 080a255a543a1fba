/** Backups, restores, verification and salvage of stores with spaces. */
import { createWriteStream, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { describe, expect, test } from 'vitest';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { backupInfo, backupSince, compact, openReadOnly, restore, type Store } from '../../../../src/index.ts';
import { Client } from '../../../../src/api/client/index.ts';
import type { VerifyReport } from '../../../../src/core/inspect/reports.ts';
import {
  endOf,
  keyOfSlot,
  LISTS,
  NEXT_COPY,
  prefixOfCopy,
  SETTINGS,
  SLOT_SUMS,
} from '../../../../src/core/spaces/keys.ts';
import { keyOfRow, keyOfSlotRow } from '../../../../src/core/spaces/rows.ts';
import { StoredSpaces } from '../../../../src/core/spaces/stored.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { sha256 } from '../../../../src/platform/system/hash.ts';
import { eventually } from '../../../support/eventually.ts';
import { allSettled, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

async function saved(bytes: AsyncIterable<Uint8Array>): Promise<string> {
  const file = join(temporaryDir(), 'backup');
  await pipeline(bytes, createWriteStream(file));
  return file;
}

async function write(store: Store, name: string, key: string, value: string | null): Promise<void> {
  await using space = await store.space(name);
  await space.synced();
  const register = space.with({ w: 'quorum', timeoutMs: 60_000 }).register(key);
  await (value === null ? register.delete() : register.set(value));
}

async function reportOf(store: Pick<Store, 'inspect'>, repair = false): Promise<VerifyReport> {
  let last: unknown;
  for await (const { data } of store.inspect().verify({ repair })) last = data;
  return last as VerifyReport;
}

const valuesOf = (space: Pick<Store, 'scan'>): unknown =>
  Object.fromEntries(Array.from(space.scan(), ({ key, value }) => [key, value()]));

/** The copies in a directory, which must pass verification. */
async function spacesIn(dir: string): Promise<Record<string, unknown>> {
  await using store = await openReadOnly({ dir });
  expect((await reportOf(store)).findings).toEqual([]);
  const { names } = await store.spaces.list();
  return Object.fromEntries(await Promise.all(names.map(async (name) => [name, valuesOf(await store.space(name))])));
}

async function loneMember(dir = temporaryDir()): Promise<Store> {
  const store = await openMember({ dir });
  await store.spaces.enable({ copies: 1 });
  for (const name of ['a', 'b', 'c']) await write(store, name, 'k', name);
  return store;
}

describe('[BACKUP] of one member', () => {
  test('has its spaces and deletions, and an incremental one has those that changed', async () => {
    const store = await openMember({ dir: temporaryDir() });
    await store.register('default').set(1);
    const before = await saved(store.backup());
    expect(readFileSync(before, 'latin1')).toMatch(/^hearsay backup 3\n/);
    await store.spaces.enable({ copies: 1 });
    for (const name of ['same', 'changed', 'deleted']) await write(store, name, 'k', `value of ${name}`);
    const first = await saved(store.backup({ since: await backupSince(before) }));
    await write(store, 'changed', 'k', null);
    await write(store, 'changed', 'other', 'x');
    await store.spaces.delete('deleted');
    const second = await saved(store.backup({ since: await backupSince(first) }));
    expect(readFileSync(second, 'latin1')).toMatch(/^hearsay backup 3\n/);
    expect(readFileSync(second, 'latin1')).not.toContain('value of same');
    expect((await backupInfo(second)).spaces).toEqual({ scope: 'node', copies: 1, slots: 32, missingSlots: [] });

    const dir = temporaryDir();
    const { spaces, of } = await restore({ dir, files: [before, first, second] });
    expect(spaces).toMatchObject({ count: 2, deleted: 1 });
    expect(await spacesIn(dir)).toEqual({ same: { k: 'value of same' }, changed: { other: 'x' } });

    await store.close();
    const again = await openMember({ dir, alone: true });
    await expect(again.space('same')).rejects.toMatchObject({
      code: 'SpacesOff',
      message: expect.stringContaining('restored'),
    });
    await again.remove(of.node);
    await again.spaces.enable({ copies: 1 });
    await using space = await again.space('same');
    expect(space.register('k').get()).toBe('value of same');
    await expect(again.space('deleted')).rejects.toMatchObject({ code: 'SpaceDeleted' });
  });

  test('of one space names it, restores to a guest copy, and continues no other backup', async () => {
    const store = await loneMember();
    await using space = await store.space('b');
    const file = await saved(space.backup());
    await space.register('later').set(1);
    const files = [file, await saved(space.backup({ since: await backupSince(file) }))];
    const dir = temporaryDir();
    for (const options of [{ keepId: true }, { part: [2, 1] as const }])
      await expect(restore({ dir, files, ...options })).rejects.toMatchObject({ code: 'InvalidOption' });
    expect((await restore({ dir, files })).spaces).toMatchObject({ scope: 'space', name: 'b', count: 1 });
    expect(await spacesIn(dir)).toEqual({ b: { k: 'b', later: 1 } });
    await expect(saved(store.backup({ since: await backupSince(file) }))).rejects.toMatchObject({
      code: 'BackupAhead',
    });

    await using reader = await openReadOnly({ dir });
    await expect(reader.space('a')).rejects.toMatchObject({ code: 'StorageMissing' });
    const client = new Client('http://store', { fetch: reader.fetch });
    expect(await client.space('b').register('k').get()).toBe('b');
  });
});

test('[BACKUP] a leaf of a space is restored as a leaf of that space', async () => {
  const member = await loneMember();
  const options = { role: 'leaf', space: 'b', join: [member.address as string] } as const;
  const leaf = await openStore({ ...options, storage: 'memory' });
  await leaf.synced();
  const full = await saved(leaf.backup());
  await leaf.register('later').set(1);
  const files = [full, await saved(leaf.backup({ since: await backupSince(full) }))];
  expect(readFileSync(full, 'latin1')).toMatch(/^hearsay backup 3\n/);
  const dir = temporaryDir();
  expect(await restore({ dir, files })).toMatchObject({ role: 'leaf', space: 'b' });
  await expect(openStore({ role: 'leaf', dir })).rejects.toMatchObject({ code: 'SpaceMismatch' });
  const again = await openStore({ ...options, dir });
  await again.synced();
  expect(valuesOf(again)).toEqual({ k: 'b', later: 1 });
  expect((await reportOf(again)).findings).toEqual([]);
});

describe('[BACKUP] of the cluster', () => {
  const NAMES = Array.from({ length: 12 }, (_, i) => `team:${i}`);
  const upCountOf = (store: Store): number => store.status().members.filter(({ status }) => status === 'up').length;

  test('leaves no guest copies behind, and its parts form one cluster in which nothing deleted returns', async () => {
    const [m0, m1, m2] = (await openCluster(3, { copies: 1 })) as [Store, Store, Store];
    await Promise.all([...NAMES, 'deleted', 'deleted later'].map((name) => write(m1, name, 'k', name)));
    await Promise.all(NAMES.map((name) => write(m1, name, 'secret', name)));
    await m1.spaces.delete('deleted', { timeoutMs: 60_000 });
    const stale = await saved(m1.spaces.backup());
    await m1.spaces.delete('deleted later', { timeoutMs: 60_000 });
    await Promise.all(NAMES.map((name) => write(m1, name, 'secret', null)));
    // Only the GC watermarks then tell of the deletes.
    for (const name of NAMES) {
      await using space = await m1.space(name);
      await eventually(async () => expect((await space.inspect().pending()).items).toEqual([]));
    }
    await allSettled([m0, m1, m2]);
    const file = await saved(m0.spaces.backup());
    expect(m0.spaces.placement().local).toMatchObject({ guests: 0, counts: { 'copy: erased': expect.any(Number) } });

    const lost = m2.status().node;
    const { missingSlots = [] } = (await backupInfo(await saved(m2.backup()))).spaces ?? {};
    await m2.close();
    const refusal = await saved(m0.spaces.backup({ timeoutMs: 50 })).catch((error: unknown) => error);
    const slots = Array.from({ length: 32 }, (_, slot) => slot).filter((slot) => !missingSlots.includes(slot));
    expect(refusal).toMatchObject({ code: 'QuorumNotReached', facts: { slots, missing: [lost] } });
    const old = [m0.status().node, m1.status().node, lost];
    await Promise.all([m0.close(), m1.close()]);

    const dirs = [temporaryDir(), temporaryDir(), temporaryDir()] as const;
    const counts = [];
    for (const i of [0, 1])
      counts.push((await restore({ dir: dirs[i] as string, files: [file], part: [i + 1, 2] })).spaces?.count);
    expect(counts).toEqual([expect.toSatisfy((count) => count > 0 && count < 12), 12 - (counts[0] as number)]);
    await restore({ dir: dirs[2], files: [stale] });
    const first = await openMember({ dir: dirs[0], alone: true });
    for (const node of old) await first.remove(node);
    const stores = [first, await openMember({ dir: dirs[1] }, [first]), await openMember({ dir: dirs[2] }, [first])];
    await until(() => stores.every((store) => upCountOf(store) === 3));
    await first.spaces.enable({ copies: 2 });
    await allSettled(stores);
    expect((await first.spaces.list()).names).toEqual(NAMES.toSorted());
    const dir = temporaryDir();
    await restore({ dir, files: [await saved(first.spaces.backup())] });
    expect(await spacesIn(dir)).toEqual(Object.fromEntries(NAMES.map((name) => [name, { k: name }])));
  });

  test.each([
    ['before', 3],
    ['after', 1],
  ])(
    'has every space at every holder once it has settled, if the parts join %s spaces are enabled',
    async (_, early) => {
      const [old] = (await openCluster(1, { copies: 1 })) as [Store];
      await Promise.all(NAMES.map((name) => write(old, name, 'k', name)));
      const [file, lost] = [await saved(old.spaces.backup()), old.status().node];
      await old.close();
      const stores: Store[] = [];
      for (const part of [1, 2, 3]) {
        const dir = temporaryDir();
        await restore({ dir, files: [file], part: [part, 3] });
        // Periodic comparisons must not be what delivers the spaces.
        const limits = { compareMs: 5_000 };
        stores.push(await openMember({ dir, limits, ...(part === 1 && { alone: true }) }, stores));
        const [first] = stores as [Store];
        if (part === 1) await first.remove(lost);
        await until(() => stores.every((store) => upCountOf(store) === part));
        if (part === early) await first.spaces.enable({ copies: 3 });
      }
      await Promise.all(stores.map((store) => store.spaces.settled()));
      const storedCounts = stores.map((store) => store.spaces.placement().local.stored);
      expect(storedCounts).toEqual([12, 12, 12]);
      for (const store of stores) {
        const client = new Client(`http://127.0.0.1:${store.port}`);
        expect(await Promise.all(NAMES.map((name) => client.space(name).register('k').get()))).toEqual(NAMES);
      }
    },
  );
});

describe('[STORAGE] corrupt spaces', () => {
  /** Changes a stopped member's keys. `flip` zeroes or sets a value's first byte: in a row, that is its copy number. */
  async function corrupted(change: (spaces: StoredSpaces, flip: (key: Key) => void) => void): Promise<string> {
    const dir = temporaryDir();
    await (await loneMember(dir)).close();
    const storage = await openLmdb({ dir });
    change(new StoredSpaces(storage, sha256), (key) => {
      const [first, ...rest] = storage.get(key) as Uint8Array;
      storage.put(key, Uint8Array.of(first === 0 ? 1 : 0, ...rest));
    });
    await storage.close();
    return dir;
  }
  const ALL = { a: { k: 'a' }, b: { k: 'b' }, c: { k: 'c' } };

  test('a corrupt row or holder list causes neither a deletion nor a crash, and verify repairs it', async () => {
    const dir = await corrupted(({ slotOf }, flip) => {
      for (const key of [keyOfRow('a'), keyOfSlotRow(slotOf('b'), 'b'), keyOfRow('c'), keyOfSlotRow(slotOf('c'), 'c')])
        flip(key);
      for (const key of [LISTS + keyOfSlot(slotOf('a')), SLOT_SUMS + keyOfSlot(slotOf('b')), NEXT_COPY]) flip(key);
    });
    {
      await using reader = await openReadOnly({ dir });
      expect((await reportOf(reader)).counts).toEqual({
        'directory-corrupt': 7,
        'holders-corrupt': 1,
        'copy-orphaned': 1,
      });
      await expect(saved(reader.backup())).rejects.toMatchObject({ code: 'RecordDamaged' });
    }
    const store = await openMember({ dir });
    for (const name of ['a', 'b', 'd']) await write(store, name, 'k', name);
    expect((await reportOf(store, true)).findings).toEqual([]);
    await store.close();
    expect(await spacesIn(dir)).toEqual({ ...ALL, d: { k: 'd' } });
  });

  test('a leaf whose salvage has lost the name of its space syncs with no space, and stays readable', async () => {
    const dir = temporaryDir();
    const leaf = await openStore({ role: 'leaf', space: 'tenant', dir });
    await leaf.batch(() => {
      for (let i = 0; i < 200; i++) void leaf.register(`k${i}`).set('x'.repeat(200));
    });
    await leaf.close();
    await compact({ dir });
    const path = join(dir, 'data.mdb');
    const file = readFileSync(path);
    const pageBytes = file.readUInt32LE(48);
    const page = file.indexOf('Pbtenant') - (file.indexOf('Pbtenant') % pageBytes);
    writeFileSync(path, file.fill(0, page, page + pageBytes));
    expect((await compact({ dir, salvage: true })).lost).toBeDefined();
    for (const space of [undefined, 'other'])
      await expect(openStore({ role: 'leaf', space, dir })).rejects.toMatchObject({ code: 'SpaceMismatch' });
    await using reader = await openReadOnly({ dir });
    expect(reader.register('k99').get()).toHaveLength(200);
  });

  test('salvage rebuilds a lost directory, and names the spaces that have lost records', async () => {
    const dir = await corrupted(({ store, rows }, flip) => {
      const records = `${prefixOfCopy(rows.get('b')?.copy as number)}r`;
      for (const [key] of [...store.range(records, endOf(records), { reverse: true, limit: 1 })])
        store.put(key, Uint8Array.of(255));
      for (const prefix of ['D', 'Pi']) for (const [key] of [...store.range(prefix, endOf(prefix))]) store.delete(key);
      flip(SETTINGS);
    });
    expect((await compact({ dir, salvage: true })).lost).toMatchObject({ records: 1, spaces: ['b'] });
    expect(await spacesIn(dir)).toEqual({ ...ALL, b: {} });
    expect((await compact({ dir, salvage: true })).lost).toBeUndefined();
  });
});
