/** The backups that a stop or a revocation brings forward. */
import { readdirSync, renameSync, writeFileSync } from 'node:fs';
import type * as Files from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { generateKey, type OpenOptions, openReadOnly, restore, type Store } from '../../../../src/index.ts';
import { isComplete } from '../../../../src/runtime/backup/history/retention.ts';
import { RevocationPace } from '../../../../src/runtime/backup/history/revocation-pace.ts';
import { silent } from '../../../../src/runtime/node/logger.ts';
import { holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

const disk = vi.hoisted(() => ({ state: 'good' as 'good' | 'full' | 'hung', hung: [] as (() => void)[] }));
vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof Files>();
  const statfs = async (path: string): Promise<object> => {
    if (disk.state === 'hung') await new Promise<void>((resolve) => disk.hung.push(resolve));
    return disk.state === 'full' ? { bsize: 1, blocks: 1e9, bavail: 0 } : real.statfs(path);
  };
  return { ...real, statfs };
});

afterEachTidy();
afterEach(() => {
  vi.useRealTimers();
  disk.state = 'good';
});

const HOUR_MS = 3_600_000;
const key = generateKey();

async function member(dir: string, options: OpenOptions = {}, others: Store[] = []): Promise<Store> {
  const store = await openMember({ dir: temporaryDir(), durability: 'relaxed', backups: { dir }, ...options }, others);
  await until(() => store.backups.status().count > 0);
  return store;
}

const filesIn = (dir: string): string[] => readdirSync(dir).sort();

async function restoredDir(backups: string): Promise<string> {
  const dir = temporaryDir();
  await restore({ dir, files: filesIn(backups).map((name) => join(backups, name)) });
  return dir;
}

const restored = async (backups: string, options: OpenOptions = {}): Promise<Store> =>
  openStore({ dir: await restoredDir(backups), ...options });

test('a stop backs up the last writes and deletes, and nothing if nothing has changed', async () => {
  const [backups, dir] = [temporaryDir(), temporaryDir()];
  const first = await member(backups, { dir, listen: undefined });
  await first.register('gone').set(1);
  await first.backups.take();
  void first.register('late').set(2);
  await first.close();
  const second = await member(backups, { dir, listen: undefined });
  await second.backups.take();
  await second.register('gone').delete();
  await second.close();
  const copy = await restored(backups);
  expect([[...copy.keys()], copy.register('late').get()]).toEqual([['late'], 2]);

  const before = filesIn(backups);
  await (await member(backups, { dir, listen: undefined })).close();
  expect(filesIn(backups)).toEqual(before);
});

test('the last backup has the shares of a stock where the stop has put them', async () => {
  const backups = temporaryDir();
  const other = await openMember();
  const store = await member(backups, {}, [other]);
  await store.with({ w: 'all' }).stock('pot').add(10);
  const { node } = store.status();
  const shareIn = (each: Store): number | undefined => each.stock('pot').shares()[node];
  expect(shareIn(store)).toBeGreaterThan(0);
  await store.close();
  const copy = await restored(backups);
  expect([copy.stock('pot').get(), shareIn(copy) ?? 0]).toEqual([10, 0]);
});

test('a change in a space alone is backed up at a stop, but not the hand-over of a member that leaves', async () => {
  const dirs = [temporaryDir(), temporaryDir()] as const;
  const stores = await openCluster(2, { each: (index) => ({ backups: { dir: dirs[index]! } }) });
  const [staying, leaving] = holdersOf(stores, 't').holders as [Store, Store];
  await (await staying.space('t')).with({ w: 'all' }).register('a').set(1);
  await leaving.backups.take();
  const before = filesIn(dirs[1]);
  await leaving.leave();
  expect(filesIn(dirs[1])).toEqual(before);

  await staying.backups.take();
  const { length } = filesIn(dirs[0]);
  void (await staying.space('t')).register('a').set(2);
  await staying.close();
  expect(filesIn(dirs[0])).toHaveLength(length + 1);
  await using copy = await openReadOnly({ dir: await restoredDir(dirs[0]) });
  expect((await copy.space('t')).register('a').get()).toBe(2);
});

test.each([
  ['unusable', 'BackupFailed'],
  ['full', 'StorageFull'],
  ['hung', 'Timeout'],
] as const)('a stop succeeds although the disk of the backups is %s, and logs that', async (state, code) => {
  const [backups, dir] = [join(temporaryDir(), 'backups'), temporaryDir()];
  const warn = vi.fn<typeof silent.warn>();
  const store = await member(backups, { dir, logger: { ...silent, warn } });
  await store.register('a').set(1);
  if (state === 'unusable') {
    renameSync(backups, `${backups}.away`);
    writeFileSync(backups, '');
  } else disk.state = state;
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true });
  const closed = store.close();
  if (state === 'hung') {
    await until(() => disk.hung.length > 0);
    vi.advanceTimersByTime(8_000);
  }
  await closed;
  for (const wake of disk.hung.splice(0)) wake();
  expect(warn).toHaveBeenCalledWith(
    expect.objectContaining({ code }),
    expect.stringContaining('without a last backup'),
  );
  expect((await openStore({ dir })).register('a').get()).toBe(1);
});

test.each(['token', 'user'])('every member backs up the revocation of a %s', async (kind) => {
  const dirs = [temporaryDir(), temporaryDir()] as const;
  const a = await member(dirs[0], { key });
  const b = await member(dirs[1], { key }, [a]);
  const token = await a.createToken({ name: 'till', mode: 'write' });
  const issued = await a.issueToken({ user: 'ann', read: [''] });
  await (kind === 'token' ? a.revokeToken(a.tokens()[0]!.id) : a.revokeUser('ann'));
  await until(() => [a, b].every((store) => store.backups.status().count === 2));
  const copy = await restored(dirs[1], { key, listen: { port: 0, console: false }, alone: true });
  const statusWith = async (text: string): Promise<number> =>
    (await fetch(`${copy.address}/v1/keys`, { headers: { authorization: `Bearer ${text}` } })).status;
  expect([await statusWith(token), await statusWith(issued)]).toEqual(kind === 'token' ? [401, 200] : [200, 401]);
});

test('a revocation every second for a day causes a few backups an hour, and no more chains than usual', () => {
  const retention = { everyMs: HOUR_MS, keepMs: 168 * HOUR_MS };
  const pace = new RevocationPace(HOUR_MS);
  const chain = [{ number: 0, backup: { createdMs: 0 } }];
  let nowMs = 0;
  for (; !isComplete(chain, retention); nowMs += 1_000) {
    pace.noticed(nowMs, true);
    if (!pace.takeDue(nowMs)) continue;
    pace.taken(nowMs);
    chain.push({ number: chain.length, backup: { createdMs: nowMs } });
  }
  const gapsMs = chain.slice(1).map(({ backup }, at) => backup.createdMs - chain[at]!.backup.createdMs);
  expect([gapsMs[0], Math.max(...gapsMs)]).toEqual([1_000, HOUR_MS / 4 + 1_000]);
  expect(nowMs).toBeGreaterThan(22 * HOUR_MS);
});
