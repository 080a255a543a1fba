/** What the storage does differently for macOS and Windows, run on any system with real files. */
import type * as Fs from 'node:fs';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import type * as FsPromises from 'node:fs/promises';
import { constants } from 'node:os';
import { join } from 'node:path';
import type * as Timers from 'node:timers/promises';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { replaceFile } from '../../../../bin/output/output-file.ts';
import { compact, generateKey, saveKey } from '../../../../src/index.ts';
import type { Storage } from '../../../../src/platform/storage/contract.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { isLocked, lockDirectory } from '../../../../src/platform/storage/lmdb/lock.ts';
import { lmdbFailure } from '../../../../src/platform/storage/storage-errors.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

const disk = vi.hoisted(() => ({
  /** The paths of the open descriptors. */
  paths: new Map<number, string>(),
  /** The contents of each file at its last full sync. */
  flushed: new Map<string, Buffer>(),
  isFailing: false,
  /** This many renames fail, as under a virus scanner. */
  heldCount: 0,
  refuseHeld(): void {
    if (this.heldCount-- > 0) throw Object.assign(new Error('EPERM'), { code: 'EPERM', syscall: 'rename' });
  },
}));

vi.mock('node:timers/promises', async (original) => {
  const real = await original<typeof Timers>();
  return { ...real, setTimeout: () => real.setTimeout(1) };
});

vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof FsPromises>();
  const rename: typeof real.rename = async (from, to) => {
    disk.refuseHeld();
    await real.rename(from, to);
  };
  return { ...real, rename };
});

vi.mock('node:fs', async (original) => {
  const real = await original<typeof Fs>();
  return {
    ...real,
    openSync(path: string, flags: string, mode?: number): number {
      const descriptor = real.openSync(path, flags, mode);
      disk.paths.set(descriptor, path);
      return descriptor;
    },
    closeSync(descriptor: number): void {
      disk.paths.delete(descriptor);
      real.closeSync(descriptor);
    },
    fsync(descriptor: number, done: (error?: Error) => void): void {
      const path = disk.paths.get(descriptor) as string;
      if (disk.isFailing) return done(new Error('EIO'));
      const contents = real.readFileSync(path);
      setImmediate(() => {
        disk.flushed.set(path, contents);
        done();
      });
    },
    renameSync(from: string, to: string): void {
      disk.refuseHeld();
      real.renameSync(from, to);
    },
  };
});

afterEachTidy();
beforeEach(() => void Object.assign(disk, { isFailing: false, heldCount: 0 }));

function commit(storage: Storage, i: number): Promise<void> {
  storage.put(`key ${i}`, new Uint8Array(50));
  return storage.commit();
}

describe('macOS', () => {
  /** Counts the keys that remain if the data file loses everything since its last full sync. */
  async function countAfterPowerCut(dir: string): Promise<number> {
    const copy = temporaryDir();
    writeFileSync(join(copy, 'data.mdb'), disk.flushed.get(join(dir, 'data.mdb')) ?? '');
    for (const name of readdirSync(dir).filter((each) => each.startsWith('log.')))
      writeFileSync(join(copy, name), readFileSync(join(dir, name)));
    const storage = await openLmdb({ dir: copy, readOnly: true });
    const { length } = [...storage.range('key', 'kez')];
    await storage.close();
    return length;
  }

  test('a power cut loses no commit: before the log begins, after it is reused, or after it is removed', async () => {
    const dir = temporaryDir();
    const logPace = { directCommits: 2, moveBytes: 100, fileBytesMax: 300, sliceEntries: 1 };
    const storage = await openLmdb({ dir }, { os: 'darwin', logPace });
    for (let i = 1; i <= 20; i++) {
      await commit(storage, i);
      expect(await countAfterPowerCut(dir)).toBe(i);
    }
    await storage.close();
    expect(await countAfterPowerCut(dir)).toBe(20);
  });

  test('the log is kept if the full sync fails', async () => {
    const dir = temporaryDir();
    const storage = await openLmdb({ dir }, { os: 'darwin', logPace: { directCommits: 0 } });
    for (const i of [1, 2, 3]) await commit(storage, i);
    disk.isFailing = true;
    await expect(storage.close()).rejects.toMatchObject({ code: 'StorageFailed' });
    expect(await countAfterPowerCut(dir)).toBe(3);
  });

  test('an open that is not permitted names the sandbox', () => {
    const cause = Object.assign(new Error('Operation not permitted'), { code: constants.errno.EPERM });
    expect(String(lmdbFailure('data', cause, 'darwin'))).toContain('App Sandbox');
    expect(String(lmdbFailure('data', cause, 'linux'))).not.toContain('App Sandbox');
  });
});

describe('Windows', () => {
  let dir: string;

  beforeEach(async () => {
    dir = temporaryDir();
    const storage = await openLmdb({ dir });
    await commit(storage, 0);
    await storage.close();
    const [cwd, platform] = [process.cwd(), process.platform];
    // On other systems, the name of a pipe is a socket in the working directory.
    process.chdir(temporaryDir());
    Object.defineProperty(process, 'platform', { value: 'win32' });
    later(() => {
      process.chdir(cwd);
      Object.defineProperty(process, 'platform', { value: platform });
    });
  });

  test('a reader sees whether there is a writer, and a second writer learns its pid', async () => {
    const lock = await lockDirectory(dir);
    expect(await isLocked(dir)).toBe(true);
    await expect(lockDirectory(dir)).rejects.toMatchObject({ code: 'StorageLocked', facts: { pid: process.pid } });
    await lock.release();
    expect(await isLocked(dir)).toBe(false);
  });

  test('a writer knows whether the previous one crashed', async () => {
    const killed = await lockDirectory(dir);
    const left = readdirSync(dir).filter((name) => name.startsWith('writer-'));
    await killed.release();
    for (const name of left) writeFileSync(join(dir, name), '');
    expect(await isLocked(dir)).toBe(false);
    for (const isAfterCrash of [true, false]) {
      const lock = await lockDirectory(dir);
      await lock.release();
      expect(lock.isAfterCrash).toBe(isAfterCrash);
    }
  });

  test('a store that is closed during its page check has no file open', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    later(() => vi.useRealTimers());
    const openPaths = (): string[] => [...disk.paths.values()].filter((path) => path.startsWith(dir));
    const storage = await openLmdb({ dir });
    expect(openPaths()).not.toEqual([]);
    await storage.close();
    expect(openPaths()).toEqual([]);
  });

  test.each<[string, () => unknown]>([
    ['data.mdb', () => compact({ dir })],
    ['key', () => saveKey(join(dir, 'key'), generateKey(), { replace: true })],
    ['backup', () => replaceFile(join(dir, 'backup'), async (part) => writeFileSync(part, ''))],
  ])('renaming to %s waits for a virus scanner', async (name, write) => {
    disk.heldCount = 2;
    await write();
    expect([disk.heldCount, existsSync(join(dir, name))]).toEqual([-1, true]);
  });

  test('a compaction gives up if the data file stays open, and leaves no copy', async () => {
    disk.heldCount = Infinity;
    await expect(compact({ dir })).rejects.toMatchObject({ code: 'StorageLocked' });
    expect(existsSync(join(dir, 'compacting'))).toBe(false);
  });
});
