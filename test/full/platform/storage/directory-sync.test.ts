/** A directory fsync that fails is reported; one that the platform does not support is not. */
import type * as Fs from 'node:fs';
import { existsSync } from 'node:fs';
import type * as FsPromises from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { backup } from '../../../../bin/commands/backup.ts';
import { compact, generateKey, restore, saveKey } from '../../../../src/index.ts';
import { afterEachTidy, codeThrown, openStore, temporaryDir } from '../../../support/stores.ts';

const fault = vi.hoisted(() => {
  const state = {
    dir: '',
    code: '',
    when: (): boolean => true,
    strike(path: unknown): void {
      if (path === state.dir && state.when())
        throw Object.assign(new Error(`${state.code}: fsync`), { code: state.code, syscall: 'fsync' });
    },
  };
  return state;
});

vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof FsPromises>();
  const open: typeof real.open = async (path, ...rest) => {
    const handle = await real.open(path, ...rest);
    const sync = handle.sync.bind(handle);
    handle.sync = async () => {
      fault.strike(path);
      await sync();
    };
    return handle;
  };
  return { ...real, open };
});

vi.mock('node:fs', async (original) => {
  const real = await original<typeof Fs>();
  const paths = new Map<number, unknown>();
  const openSync: typeof real.openSync = (path, ...rest) => {
    const descriptor = real.openSync(path, ...rest);
    paths.set(descriptor, path);
    return descriptor;
  };
  const fsyncSync = (descriptor: number): void => {
    fault.strike(paths.get(descriptor));
    real.fsyncSync(descriptor);
  };
  return { ...real, openSync, fsyncSync };
});

afterEachTidy();
afterEach(() => failSync(''));

function failSync(dir: string, code = 'EIO', when = (): boolean => true): void {
  Object.assign(fault, { dir, code, when });
}

async function write(dir: string): Promise<string> {
  const store = await openStore({ dir });
  await store.register('x').set(1);
  await store.close();
  return dir;
}

const failure = (code: string): object => ({ code, message: expect.stringContaining('EIO') });

test('a write is not acknowledged when the directory of its log cannot be synced', async () => {
  const dir = await write(temporaryDir());
  const store = await openStore({ dir });
  store.on('error', () => {});
  failSync(dir);
  const writeMany = async (): Promise<void> => {
    // The log begins only after the first commits.
    for (let i = 0; i < 100; i++) await store.register('x').set(i);
  };
  await expect(writeMany()).rejects.toMatchObject(failure('StorageFailed'));
});

test('a new store does not open when its directory cannot be synced', async () => {
  const dir = temporaryDir();
  failSync(dir);
  await expect(write(dir)).rejects.toMatchObject(failure('StorageFailed'));
});

test('a file system that cannot sync directories is usable', async () => {
  const dir = temporaryDir();
  failSync(dir, 'EINVAL');
  saveKey(join(dir, 'key'), generateKey());
  expect((await openStore({ dir: await write(dir) })).register('x').get()).toBe(1);
});

test('a new data directory is synced into its parent', async () => {
  const parent = temporaryDir();
  failSync(parent);
  await expect(write(join(parent, 'data'))).rejects.toMatchObject(failure('DirectoryNotWritable'));
});

test('a compaction fails, and the data is kept', async () => {
  const dir = await write(temporaryDir());
  failSync(dir);
  await expect(compact({ dir })).rejects.toMatchObject(failure('StorageFailed'));
  failSync('');
  expect((await openStore({ dir })).register('x').get()).toBe(1);
});

test('a backup fails, and a restore fails and leaves nothing', async () => {
  const options = { dir: await write(temporaryDir()), url: '' };
  const file = join(temporaryDir(), 'backup');
  failSync(dirname(file));
  await expect(backup(file, options)).rejects.toMatchObject(failure('OutputFailed'));
  const dir = join(dirname(file), 'restored');
  failSync(dirname(dir), 'EIO', () => existsSync(dir));
  await expect(restore({ dir, files: [file] })).rejects.toMatchObject(failure('StorageFailed'));
  expect(existsSync(dir)).toBe(false);
});

test('saving a key fails', () => {
  const dir = temporaryDir();
  failSync(dir);
  expect(codeThrown(() => saveKey(join(dir, 'key'), generateKey()))).toBe('KeyFileNotWritable');
});
