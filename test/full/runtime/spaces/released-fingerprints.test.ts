/** The fingerprint changes its version once no member of the previous release is left. */
import { spawnSync } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { beforeAll, describe, expect, test } from 'vitest';
import { backupSince, generateKey, type open, restore, type Store } from '../../../../src/index.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { eventually } from '../../../support/eventually.ts';
import { allSettled, openMember, spacesOption } from '../../../support/features/spaces.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { smallDisk } from '../../../support/storage/small-disk.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
let released: { open: typeof open; restore: typeof restore };

async function openReleased(dir: string, others: readonly Store[] = []): Promise<Store> {
  const join = others.map(({ address }) => address as string);
  const store = await released.open({
    dir,
    key: key.text(),
    listen: { port: 0, console: false },
    join,
    spaces: spacesOption(),
  });
  later(() => store.close());
  return store;
}

async function findingsOf(store: Store): Promise<unknown> {
  let last: unknown;
  for await (const { data } of store.inspect().verify()) last = data;
  return (last as { findings: unknown }).findings;
}

async function expectEqual(members: readonly Store[], version: number): Promise<void> {
  const spaces = await Promise.all(members.map((member) => member.space('team')));
  await eventually(() => {
    for (const replicas of [members, spaces]) {
      const statuses = replicas.map((replica) => replica.status());
      expect(statuses.map(({ fingerprintVersion = 1 }) => fingerprintVersion)).toEqual(members.map(() => version));
      expect(new Set(statuses.map(({ fingerprint }) => fingerprint)).size).toBe(1);
    }
  });
  for (const replica of [...members, ...spaces])
    expect(Object.keys(replica.status().counts).filter((name) => /^guard: (?!rehashed)/.test(name))).toEqual([]);
  for (const space of spaces) await space.close();
  for (const member of members) expect(await findingsOf(member)).toEqual([]);
}

async function fill(store: Store, count: number): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, i) => store.register(`key ${i}`).set(`value ${i}`)));
}

describe.skipIf(!hasRelease(PREVIOUS))(`the fingerprint beside ${PREVIOUS}`, () => {
  beforeAll(async () => void (released = await buildRelease(PREVIOUS).load('hearsay')), 180_000);

  test('members and their spaces have version 1 exactly while the cluster has an older member', async () => {
    const [dirA, dirB] = [temporaryDir(), temporaryDir()];
    let a = await openReleased(dirA);
    let b = await openReleased(dirB, [a]);
    await b.ready();
    await a.spaces.enable({ copies: 3 });
    await allSettled([a, b]);
    const space = await a.space('team');
    await space.with({ w: 'all' }).counter('n').add(1);
    await a.close();
    a = await openMember({ key, dir: dirA }, [b]);
    await fill(a, 10);
    await expectEqual([a, b], 1);
    await b.close();
    b = await openMember({ key, dir: dirB }, [a]);
    await expectEqual([a, b], 2);
    const c = await openReleased(temporaryDir(), [a]);
    await c.ready();
    await allSettled([a, b, c]);
    await expectEqual([a, b, c], 1);
  }, 120_000);

  test('a rehash keeps up with writes, starts again after a restart, and backups span it', async () => {
    const [dir, files] = [temporaryDir(), ['full', 'incremental'].map((name) => join(temporaryDir(), name))];
    const older = await openReleased(dir);
    await fill(older, 5_000);
    await pipeline(older.backup(), createWriteStream(files[0]!));
    await older.close();
    await (await openStore({ dir, key })).close();
    const store = await openStore({ dir, key });
    for (let i = 0; store.status().fingerprintVersion === 1; i++)
      await store.register(`key ${(i * 997) % 5_000}`).set(i);
    expect(await findingsOf(store)).toEqual([]);
    await pipeline(store.backup({ since: await backupSince(files[0]!) }), createWriteStream(files[1]!));
    const restored = temporaryDir();
    await restore({ dir: restored, files });
    expect(await findingsOf(await openStore({ dir: restored, key }))).toEqual([]);
    await expect(released.restore({ dir: temporaryDir(), files })).rejects.toMatchObject({ code: 'FormatTooNew' });
    await store.close();
    await expect(openReleased(dir)).rejects.toMatchObject({ code: 'FormatTooNew' });
  });

  test('a rehash starts again after a kill', async () => {
    const dir = temporaryDir();
    const older = await openReleased(dir);
    await fill(older, 20_000);
    await older.close();
    const program = `
      const store = await (await import('hearsay')).open({ dir: process.argv[1], key: process.argv[2], durability: 'relaxed' });
      await store.counter('runs').add(1);
      (await import('node:fs')).writeSync(1, String(store.status().fingerprintVersion));
      process.kill(process.pid, 'SIGKILL');`;
    const killed = spawnSync(process.execPath, ['-e', program, '--input-type=module', dir, key.text()], {
      encoding: 'utf8',
    });
    expect(killed).toMatchObject({ signal: 'SIGKILL', stdout: '1' });
    const store = await openStore({ dir, key });
    await eventually(() => expect(store.status().fingerprintVersion).toBe(2));
    expect([store.counter('runs').get(), [...store.keys('key ')].length]).toEqual([1, 20_000]);
    expect(await findingsOf(store)).toEqual([]);
  });

  test('a rehash that ends on a full disk is stored once there is room', async (context) => {
    const disk = smallDisk(context);
    const older = await openReleased(disk.dir);
    await fill(older, 10_000);
    await older.close();
    const store = await openStore({ dir: disk.dir, key });
    disk.fill();
    expect(store.status().fingerprintVersion).toBe(1);
    await expect(async () => store.register('large').set('x'.repeat(1_000_000))).rejects.toMatchObject({
      code: 'StorageFull',
    });
    await eventually(() => expect(store.status().fingerprintVersion).toBe(2));
    disk.free();
    await eventually(() => store.register('later').set(1));
    await store.close();
    const reopened = await openStore({ dir: disk.dir, key });
    expect([reopened.status().fingerprintVersion, [...reopened.keys('key ')].length]).toEqual([2, 10_000]);
    expect(await findingsOf(reopened)).toEqual([]);
  });

  test('a value that was corrupt before the upgrade is found, and repaired from a member with version 2', async () => {
    const [dirA, dirB] = [temporaryDir(), temporaryDir()];
    const older = [await openReleased(dirA)];
    older.push(await openReleased(dirB, older));
    await older[1]!.ready();
    await older[0]!.with({ w: 'all' }).register('drink').set('green tea');
    for (const member of older) await member.close();
    const storage = await openLmdb({ dir: dirB });
    const [path, value] = [...storage.range('r', 's')].find(([each]) => each.includes('drink'))!;
    storage.put(path, Buffer.from(Buffer.from(value).toString('latin1').replace('green', 'black'), 'latin1'));
    await storage.commit();
    await storage.close();
    // Without a peer, it finds the corruption and cannot repair it.
    const alone = await openStore({ dir: dirB, key });
    await eventually(() => expect(alone.status().counts['guard: events lost here']).toBe(1));
    await alone.close();
    const a = await openMember({ key, dir: dirA });
    const b = await openMember({ key, dir: dirB }, [a]);
    await eventually(() =>
      expect([b.status().fingerprintVersion, b.register('drink').get()]).toEqual([2, 'green tea']),
    );
    expect(await findingsOf(b)).toEqual([]);
  }, 60_000);
});
