/** Stores on a real disk that another program fills. write-ahead-log.test.ts combines full disks with crashes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import type { Space, Store } from '../../../../src/index.ts';
import { DiskRoom } from '../../../../src/platform/storage/disk-room.ts';
import { commitFailure, storageFailed } from '../../../../src/platform/storage/storage-errors.ts';
import { type SmallDisk, smallDisk } from '../../../support/storage/small-disk.ts';
import { afterEachTidy, codeThrown, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const LISTEN = { host: '127.0.0.1', port: 0 };
const PATIENT = { timeoutMs: 30_000 };
const LARGE = 'x'.repeat(900_000);
const KEPT = { code: 'StorageFull', facts: { isRetrying: true } };

const urlOf = (store: Store, scheme = 'http'): string => `${scheme}://127.0.0.1:${store.status().listening?.port}`;
const statusAt = async (store: Store, path: string): Promise<number> => (await fetch(urlOf(store) + path)).status;
const recovered = (store: Store): Promise<void> => until(() => store.status().failure === null);

/** Fills the disk between a write and its commit. Resolves when the stall is overdue. */
async function stall(disk: SmallDisk, space: Space): Promise<{ write: PromiseLike<unknown> }> {
  // The other program is faster than the check of the free space.
  const check = vi.spyOn(DiskRoom.prototype, 'refusal').mockReturnValue(undefined);
  disk.fill();
  const write = space.batch(() => {
    space.counter('caught').add(1);
    space.register('large').set(LARGE);
  });
  check.mockRestore();
  await expect(write).rejects.toMatchObject(KEPT);
  return { write };
}

describe('a member on a full disk', () => {
  test('refuses writes without applying them, says so, and resumes', async (context) => {
    const disk = smallDisk(context);
    const store = await openStore({ dir: disk.dir, listen: LISTEN });
    await store.counter('n').add(1);
    disk.fill();
    expect(codeThrown(() => store.counter('n').add(10))).toBe('StorageFull');
    expect(store.status()).toMatchObject({ state: 'open', failure: { code: 'StorageFull', isRetrying: true } });
    expect(await store.metrics()).toContain('hearsay_failed 1');
    expect([await statusAt(store, '/healthz'), await statusAt(store, '/readyz')]).toEqual([200, 503]);
    const announced = new Promise((resolve) => store.on('status', ({ failure }) => failure ?? resolve(null)));
    disk.free();
    await announced;
    await store.counter('n').add(1);
    expect([store.counter('n').get(), await statusAt(store, '/readyz')]).toEqual([2, 200]);
  });

  test('keeps a write in flight from its peer, reads all spaces, and catches up', async (context) => {
    const disk = smallDisk(context);
    const store = await openStore({ dir: disk.dir, listen: LISTEN, spaces: { loadedMax: 4 } });
    const peer = await openStore({ storage: 'memory', listen: LISTEN, join: [urlOf(store, 'ws')] });
    await peer.synced(PATIENT);
    await store.spaces.enable();
    const names = Array.from({ length: 12 }, (_, i) => `s${i}`);
    for (const name of names) {
      const space = await store.space(name, PATIENT);
      await space.register('name').set(name);
      await space.close();
    }
    const [ours, theirs] = [await store.space('s0', PATIENT), await peer.space('s0', PATIENT)];
    const { write } = await stall(disk, ours);
    await until(() => peer.status().links.length === 0);
    expect(theirs.counter('caught').get()).toBe(0);
    await Promise.all([peer.register('meanwhile').set(1), theirs.register('meanwhile').set(1)]);
    for (const name of names.slice(1)) {
      const space = await store.space(name, PATIENT);
      expect(space.register('name').get()).toBe(name);
      expect(codeThrown(() => space.register('name').set(''))).toBe('StorageFull');
      await space.close();
    }
    const paths = ['keys', 'export', 'status', 'spaces', 'spaces/s0/keys', 'spaces/s1/keys/name', 'spaces/s2/export'];
    for (const path of paths) expect(await statusAt(store, `/v1/${path}`), path).toBe(200);
    const upload = (): Promise<Response> => fetch(`${urlOf(store)}/v1/files/f`, { method: 'PUT', body: LARGE });
    expect((await upload()).status).toBe(507);

    disk.free();
    await recovered(store);
    await write;
    await until(() => [store, ours].every((space) => space.register('meanwhile').get() === 1));
    await until(() => theirs.counter('caught').get() === 1);
    expect((await upload()).ok).toBe(true);
  });

  test('closes, reports a lost write, and opens again with all that it acknowledged', async (context) => {
    const disk = smallDisk(context);
    const first = await openStore({ dir: disk.dir });
    first.on('error', () => {});
    await first.spaces.enable();
    const space = await first.space('s');
    for (let i = 0; i < 30; i++) await space.register(`k${i}`).set(LARGE.slice(0, 70_000));
    await stall(disk, space);
    await expect(first.close()).rejects.toMatchObject({ code: 'StorageFull' });

    disk.fill();
    const reader = await openStore({ dir: disk.dir });
    expect((await reader.space('s')).register('k29').get()).toHaveLength(70_000);
    await reader.close();

    const second = await openStore({ dir: disk.dir });
    disk.free();
    await recovered(second);
    await (await second.space('s')).counter('caught').add(10);
    await second.close();
    const kept = await (await openStore({ dir: disk.dir })).space('s');
    for (let i = 0; i < 30; i++) expect(kept.register(`k${i}`).get()).toHaveLength(70_000);
    expect(kept.counter('caught').get()).toBe(10);
  });

  test('votes again when there is room, and keeps its voting state', async (context) => {
    const disk = smallDisk(context);
    const store = await openStore({ dir: disk.dir });
    await store.agreement.init();
    await store.agreed('x').set(0, PATIENT);
    disk.fill();
    const vote = async (): Promise<void> => {
      for (;;) await store.agreed('y').set(LARGE.slice(0, 10_000), { timeoutMs: 500 });
    };
    await expect(vote()).rejects.toMatchObject({ code: expect.stringMatching(/OutcomeUnknown|NoMajority/) });
    disk.free();
    await store.agreed('x').set(1, PATIENT);
    await store.close();
    expect(await (await openStore({ dir: disk.dir })).agreed('x').get(PATIENT)).toMatchObject({ value: 1 });
  });

  test('starts and recovers as a command whose log is on that disk', async (context) => {
    const disk = smallDisk(context);
    const store = await openStore({ dir: disk.dir });
    await store.register('x').set(1);
    await store.close();
    const log = join(disk.root, 'log');
    const fd = openSync(log, 'a');
    disk.fill();
    const command = ['dist/bin/hearsay.js', 'start', '--dir', disk.dir, '--port', '0', '--json'];
    const node = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', fd] });
    closeSync(fd);
    const exited = once(node, 'exit');
    later(() => node.kill('SIGKILL') && exited);
    const [url] = /http:\/\/[\w.]+:\d+/.exec(String(await once(node.stdout!, 'data'))) ?? [];
    const remove = async (): Promise<number> => (await fetch(`${url}/v1/keys/x`, { method: 'DELETE' })).status;
    expect([await remove(), (await fetch(`${url}/v1/keys/x`)).status]).toEqual([507, 200]);
    disk.free();
    await until(() => readFileSync(log, 'utf8').includes('the disk has room again'));
    expect(await remove()).toBe(200);
  });
});

test('a commit that LMDB rejects without a cause is taken for a full disk only if the disk is full', (context) => {
  const disk = smallDisk(context);
  const cause = Object.assign(new Error('Commit failed'), { commitError: new Promise(() => {}) });
  expect(commitFailure(disk.root, cause, 0).code).toBe('StorageFailed');
  disk.fill();
  expect(commitFailure(disk.root, cause, 0).code).toBe('StorageFull');
});

test('an I/O error of LMDB is retried a few times, and then fails', async () => {
  const room = new DiskRoom('/data', { measure: () => ({ freeBytes: 1e9, totalBytes: 1e9 }), pollMs: 1 });
  const error = storageFailed('/data', { code: constants.errno.EIO });
  const write = vi.fn(() => Promise.reject(error));
  await expect(room.retry(write, error)).rejects.toBe(error);
  expect(write).toHaveBeenCalledTimes(5);
});

test('a leaf that starts on a full disk reads its spaces, and makes room by dropping one', async (context) => {
  const disk = smallDisk(context);
  const member = await openStore({ storage: 'memory', listen: LISTEN });
  await member.spaces.enable();
  const options = { dir: disk.dir, role: 'leaf', join: [urlOf(member, 'ws')] } as const;
  const first = await openStore(options);
  for (const name of ['dropped', 'kept']) {
    const space = await first.space(name);
    for (const key of ['a', 'b', 'c']) await space.register(key).set(LARGE);
  }
  await first.device.saved(PATIENT);
  await stall(disk, await first.space('kept'));
  await expect(first.close()).rejects.toMatchObject({ code: 'StorageFull', facts: { space: 'kept' } });

  disk.fill();
  const leaf = await openStore(options);
  const [dropped, kept] = [await leaf.space('dropped'), await leaf.space('kept')];
  for (const space of [dropped, kept]) expect(space.register('c').get()).toHaveLength(LARGE.length);
  expect(codeThrown(() => kept.register('x').set(1))).toBe('StorageFull');
  await dropped.close();
  await leaf.device.drop('dropped');
  await recovered(leaf);
  await kept.register('x').set(1);
  await leaf.device.saved(PATIENT);
  expect(await leaf.device.list()).toMatchObject([{ name: 'kept', unsent: 0, failure: null }]);
});

test('a leaf closes without an error on a full disk if its spaces lose no write', async (context) => {
  const disk = smallDisk(context);
  const leaf = await openStore({ dir: disk.dir, role: 'leaf' });
  await (await leaf.space('kept')).register('a').set(LARGE);
  disk.fill();
  await expect(leaf.close()).resolves.toBeUndefined();
});

test('a client moves on from a full node, but not with the retry of a write that it has', async (context) => {
  const disk = smallDisk(context);
  const full = await openStore({ dir: disk.dir, listen: LISTEN });
  const other = await openStore({ storage: 'memory', listen: LISTEN });
  const counter = new Client([full.address!, other.address!]).counter('n');
  await counter.add(1, { idempotencyKey: 'a' });
  disk.fill();
  await until(() => full.status().failure !== null);
  await counter.add(1, { idempotencyKey: 'a' });
  await counter.add(10);
  expect([full.counter('n').get(), other.counter('n').get()]).toEqual([1, 10]);
});
