/** The backups that a member takes by itself: their schedule, retention, limits and status. */
import { randomBytes } from 'node:crypto';
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import type * as Files from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { backupsText } from '../../../../src/api/diagnosis/backups.ts';
import { type BackupsOptions, type KeptBackup, open, restore, type Store } from '../../../../src/index.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

const disk = vi.hoisted(() => ({ freeBytes: undefined as number | undefined }));
/** The device number of each mount point. */
const mounts = vi.hoisted(() => new Map<string, number>());
vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof Files>();
  const statfs = async (path: string): Promise<object> =>
    disk.freeBytes === undefined ? real.statfs(path) : { bsize: 1, blocks: 1e9, bavail: disk.freeBytes };
  const stat = async (...args: Parameters<typeof real.stat>): Promise<object | undefined> => {
    const [, dev] = [...mounts].find(([point]) => String(args[0]).startsWith(point)) ?? [];
    const stats = await real.stat(...args);
    return stats && Object.assign(stats, dev === undefined ? {} : { dev });
  };
  return { ...real, stat, statfs };
});

afterEachTidy();
afterEach(() => {
  vi.useRealTimers();
  mounts.clear();
  disk.freeBytes = undefined;
});

const HOUR_MS = 3_600_000;

async function member(backups: BackupsOptions, dir = temporaryDir()): Promise<Store> {
  const store = await openStore({ dir, durability: 'relaxed', listen: { port: 0, console: false }, backups });
  await until(() => store.backups.status().count > 0 || store.backups.status().isFailing);
  return store;
}

function takeAfter(store: Store, ms: number): Promise<KeptBackup> {
  vi.setSystemTime(Date.now() + ms);
  return store.backups.take();
}

const kindsOf = async (store: Store): Promise<string> =>
  (await store.backups.list()).map(({ isIncremental }) => (isIncremental ? 'i' : 'F')).join('');

test('backups are taken unasked, also after the wall clock is set back, and restore', async () => {
  const dir = temporaryDir();
  const store = await member({ dir, everyMs: 1_000 });
  await store.register('a').set(1);
  const { count } = store.backups.status();
  vi.setSystemTime(Date.now() - 1_000 * HOUR_MS);
  await until(() => store.backups.status().count >= count + 2);
  const files = (await store.backups.list()).map(({ file }) => join(dir, file));
  const restored = temporaryDir();
  await restore({ dir: restored, files });
  expect((await openStore({ dir: restored })).register('a').get()).toBe(1);
  expect(await store.metrics()).toMatch(/^hearsay_backup_age_seconds \d/m);
});

test('old chains go, a jump of the clock expires nothing at once, and foreign files stay', async () => {
  const dir = temporaryDir();
  const store = await member({ dir, keepMs: 4 * HOUR_MS });
  const first = (await store.backups.list())[0] as KeptBackup;
  const neighbour = ((await (await member({ dir })).backups.list())[0] as KeptBackup).file;
  const [copy, lookalike] = [`copy-of-${first.file}`, first.file.replace('-000001-', '-000000-')];
  copyFileSync(join(dir, first.file), join(dir, copy));
  copyFileSync(join(dir, neighbour), join(dir, lookalike));
  for (let i = 0; i < 5; i++) await takeAfter(store, HOUR_MS);
  expect(await kindsOf(store)).toBe('FiFiFi');
  await takeAfter(store, 10_000 * HOUR_MS);
  expect(await kindsOf(store)).toBe('FiFiF');
  const names = readdirSync(dir);
  expect(names).not.toContain(first.file);
  expect(names).toEqual(expect.arrayContaining([copy, lookalike, neighbour]));
});

test('at the size limit the oldest chains go, but never the last one', async () => {
  const dir = temporaryDir();
  const store = await member({ dir, keepMs: 2 * HOUR_MS, bytesMax: 250_000 });
  await store.register('a').set(randomBytes(100_000));
  for (let i = 0; i < 4; i++) await store.backups.take();
  expect(await kindsOf(store)).toBe('FF');
  const last = (await store.backups.list()).at(-1);
  await store.register('b').set(randomBytes(200_000));
  await expect(store.backups.take()).rejects.toMatchObject({ code: 'StorageFull' });
  expect((await store.backups.list()).at(-1)).toEqual(last);
  expect(readdirSync(dir).filter((name) => name.endsWith('.part'))).toEqual([]);
});

test('a nearly full disk fails the backup without costing history, and status, doctor and metrics say so', async () => {
  const store = await member({ dir: temporaryDir(), keepMs: 2 * HOUR_MS });
  await store.backups.take();
  disk.freeBytes = 5e7;
  await expect(store.backups.take()).rejects.toThrow('too full');
  const client = new Client(store.address as string);
  expect((await client.status()).backups).toMatchObject({
    count: 2,
    isFailing: true,
    failure: { code: 'StorageFull' },
  });
  expect((await client.doctor()).items).toContainEqual(expect.objectContaining({ check: 'backups', state: 'bad' }));
  expect(await store.metrics()).toMatch(/^hearsay_backup_failing 1/m);
  disk.freeBytes = undefined;
  await store.backups.take();
  expect(store.backups.status()).toMatchObject({ count: 3, isFailing: false, isOverdue: false });
});

test('after a night, the last backup is overdue only once the member has had time to take one', async () => {
  const [backups, dir] = [{ dir: temporaryDir(), everyMs: HOUR_MS }, temporaryDir()];
  await (await member(backups, dir)).close();
  vi.useFakeTimers({ toFake: ['Date', 'performance'], now: Date.now() + 14 * HOUR_MS });
  // A member that is not ready postpones its first backup.
  const store = await openStore({ dir, backups, alone: false });
  await store.backups.list();
  expect(store.backups.status()).toMatchObject({ ageMs: expect.toSatisfy((ms) => ms > HOUR_MS), isOverdue: false });
  vi.advanceTimersByTime(121_000);
  expect(store.backups.status().isOverdue).toBe(true);
});

test('a restart removes what a kill has left, and continues no chain that is corrupt or incomplete', async () => {
  const [dir, data] = [temporaryDir(), temporaryDir()];
  const before = await member({ dir }, data);
  await before.register('a').set('x'.repeat(1_000));
  const { file } = await before.backups.take();
  await before.close();
  const bytes = readFileSync(join(dir, file));
  writeFileSync(join(dir, file), bytes.fill(7, bytes.length - 400, bytes.length - 399));
  const part = `${file.slice(0, 16)}-0123456789abcdef.part`;
  writeFileSync(join(dir, part), 'hearsay backup 1\n');
  const store = await member({ dir }, data);
  expect(readdirSync(dir)).not.toContain(part);
  await store.backups.take();
  const kept = await store.backups.list();
  expect(kept.map((each) => each.file)).not.toContain(file);
  await restore({ dir: temporaryDir(), files: kept.map((each) => join(dir, each.file)) });
  rmSync(join(dir, kept[0]?.file as string));
  expect(await store.backups.take()).toMatchObject({ isIncremental: false });
});

test('a node starts although its directory of backups is unusable, and refuses invalid options', async () => {
  const dir = join(temporaryDir(), 'file');
  writeFileSync(dir, '');
  expect((await member({ dir })).backups.status()).toMatchObject({ ageMs: null, failure: { code: 'BackupFailed' } });
  for (const backups of [{ dir: '' }, { dir, everyMs: 5 }, { dir, keepMs: 1e15 }, { dir, keep: 1 }])
    await expect(open({ storage: 'memory', backups })).rejects.toMatchObject({ code: 'InvalidOption' });
  const listen = { port: 0, serve: temporaryDir() };
  const served = open({ storage: 'memory', listen, backups: { dir: join(listen.serve, 'backups') } });
  await expect(served).rejects.toThrow('web app');
});

/** Returns a mounted disk, whose files disappear while it is not mounted. */
function usbDisk(): { point: string; dir: string; unmount: () => void; mount: () => void } {
  const point = join(realpathSync(temporaryDir()), 'usb');
  const away = join(temporaryDir(), 'away');
  mkdirSync(point);
  mounts.set(point, -1);
  return {
    point,
    dir: join(point, 'hearsay'),
    unmount() {
      renameSync(point, away);
      mkdirSync(point);
      mounts.delete(point);
    },
    mount() {
      renameSync(away, point);
      mounts.set(point, -2);
    },
  };
}

test.each(['the system disk', 'a third disk'])(
  'with its data on %s, a member waits for the disk of its backups',
  async (where) => {
    const [{ point, dir, mount, unmount }, data] = [usbDisk(), temporaryDir()];
    if (where === 'a third disk') mounts.set(data, -3);
    await (await member({ dir }, data)).close();
    unmount();
    const store = await member({ dir, everyMs: 10_000 }, data);
    const failure = { code: 'BackupFailed', message: expect.stringContaining(`not mounted at ${point}.`) };
    expect(store.backups.status()).toMatchObject({ isFailing: true, failure });
    expect(backupsText(store.backups.status())).toContain('none available');
    await store.register('a').set(1);
    await expect(store.backups.take()).rejects.toMatchObject(failure);
    await expect(store.backups.list()).rejects.toMatchObject(failure);
    expect(readdirSync(point)).toEqual([]);
    mount();
    await until(() => !store.backups.status().isFailing);
    expect(await kindsOf(store)).toMatch(/^Fi+$/);
  },
);

test('an unmount is noticed between two backups, and the status keeps the last good one', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'], shouldAdvanceTime: true });
  const { dir, mount, unmount } = usbDisk();
  const store = await member({ dir, everyMs: 24 * HOUR_MS });
  const [{ id }] = (await store.backups.list()) as [KeptBackup];
  const untilFailing = (isFailing: boolean): Promise<unknown> =>
    until(() => {
      vi.advanceTimersByTime(2_000);
      return store.backups.status().isFailing === isFailing;
    });
  unmount();
  await untilFailing(true);
  const body = { prefix: 'a', backup: id };
  const undeleted = new Client(store.address as string).request('POST', '/v1/undelete', { body });
  await expect(undeleted).rejects.toThrow('not mounted');
  await expect(store.backups.list()).rejects.toThrow('not mounted');
  expect(backupsText(store.backups.status())).toMatch(/(seconds|minutes?) old; 1 kept/);
  expect(await store.metrics()).toMatch(/^hearsay_backup_age_seconds \d/m);
  mount();
  await untilFailing(false);
  expect(await kindsOf(store)).toBe('Fi');
});

test('another disk at the mount point is used unasked, and the disk of the data only once it is accepted', async () => {
  const [{ point, dir, unmount }, data] = [usbDisk(), temporaryDir()];
  mounts.set(data, -3);
  const store = await member({ dir }, data);
  unmount();
  mounts.set(point, -4);
  expect(await store.backups.take()).toMatchObject({ isIncremental: false });
  expect(store.backups.status().isOnDataDisk).toBe(false);
  // A container sees this if its host has not mounted the disk.
  mounts.set(point, -3);
  await expect(store.backups.take()).rejects.toThrow('--accept-disk');
  await new Client(store.address as string).request('POST', '/v1/backups', { body: { acceptDisk: true } });
  await store.close();
  expect((await member({ dir }, data)).backups.status()).toMatchObject({ isFailing: false, isOnDataDisk: true });
});

test('backups continue if the record of their disk is absent, corrupt, or about another directory', async () => {
  const [{ dir }, data] = [usbDisk(), temporaryDir()];
  await (await member({ dir }, data)).close();
  for (const spoil of [rmSync, (path: string) => writeFileSync(path, '{"d')]) {
    spoil(join(data, 'backup-disk.json'));
    const store = await member({ dir }, data);
    expect(await store.backups.take()).toMatchObject({ isIncremental: true });
    await store.close();
  }
  expect((await member({ dir: temporaryDir() }, data)).backups.status().isFailing).toBe(false);
});

test('a retention below the interval is warned of, and deletes nothing', async () => {
  const [dir, data] = [temporaryDir(), temporaryDir()];
  const before = await member({ dir, keepMs: 4 * HOUR_MS }, data);
  for (let i = 0; i < 3; i++) await takeAfter(before, HOUR_MS);
  await before.close();
  const names = readdirSync(dir);
  const logger = { debug() {}, info() {}, warn: vi.fn<() => void>(), error() {} };
  const store = await openStore({ dir: data, backups: { dir, keepMs: 360_000 }, logger });
  for (let i = 0; i < 2; i++) await takeAfter(store, HOUR_MS);
  expect(readdirSync(dir)).toEqual(expect.arrayContaining(names));
  expect(logger.warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('--backup-keep'));
});

test('the temporary data of a killed member is removed from a disk that is mounted late', async () => {
  const [{ dir, mount, unmount }, data] = [usbDisk(), temporaryDir()];
  const before = await member({ dir }, data);
  const [, node] = (await before.backups.take()).file.split('-');
  const leftover = `hearsay-${node}-${'0'.repeat(16)}.part`;
  await before.close();
  writeFileSync(join(dir, leftover), 'x');
  unmount();
  const store = await member({ dir }, data);
  mount();
  await store.backups.take();
  expect(readdirSync(dir)).not.toContain(leftover);
});

test('backups on the system disk continue after the data has moved there', async () => {
  const [dir, data] = [temporaryDir(), temporaryDir()];
  mounts.set(data, -3).set('/', -1);
  await (await member({ dir }, data)).close();
  mounts.delete(data);
  expect((await member({ dir }, data)).backups.status()).toMatchObject({ isFailing: false, isOnDataDisk: true });
});
