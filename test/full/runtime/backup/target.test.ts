/** A restore fills every empty directory in which a node could start, and never replaces the directory itself. */
import { spawnSync } from 'node:child_process';
import { chmodSync, chownSync, lstatSync, mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { compact, generateKey, openReadOnly, restore, restoreCluster } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const isRoot = process.platform === 'linux' && process.getuid?.() === 0;
const NOBODY = 65_534;
const key = generateKey();
let usb: string;

beforeEach(async () => {
  usb = temporaryDir();
  await using store = await openStore({ storage: 'memory', key, backups: { dir: usb } });
  await store.register('price').set(5);
  await store.backups.take();
});

async function priceIn(dir: string): Promise<unknown> {
  await using store = await openReadOnly({ dir });
  return store.register('price').get();
}

function mounted(options: readonly string[], dir: string): boolean {
  if (!isRoot || spawnSync('mount', [...options, dir]).status !== 0) return false;
  later(() => void spawnSync('umount', ['--lazy', dir]));
  return true;
}

/** Each makes `dir`, and returns false if this machine cannot. */
const PLACES: Record<string, (dir: string) => boolean> = {
  'a symbolic link'(dir) {
    symlinkSync(temporaryDir(), dir, 'junction');
    return true;
  },
  'a bind mount'(dir) {
    mkdirSync(dir);
    return mounted(['--bind', temporaryDir()], dir);
  },
  'the root of a disk'(dir) {
    mkdirSync(dir);
    if (!mounted(['-t', 'tmpfs', 'tmpfs'], dir)) return false;
    mkdirSync(join(dir, 'lost+found'));
    return true;
  },
  'a directory whose parent is not writable'(dir) {
    const parent = join(dir, '..');
    mkdirSync(dir);
    if (isRoot) return mounted(['--bind', '-o', 'ro', parent], parent) && mounted(['--bind', temporaryDir()], dir);
    chmodSync(parent, 0o500);
    later(() => chmodSync(parent, 0o700));
    return true;
  },
  "another user's directory"(dir) {
    mkdirSync(dir, { mode: 0o750 });
    if (isRoot) chownSync(dir, NOBODY, NOBODY);
    return isRoot;
  },
};

const identityOf = (dir: string): unknown[] =>
  [lstatSync(dir), statSync(dir)].map(({ dev, ino, mode, uid, gid }) => ({ dev, ino, mode, uid, gid }));

describe.each([
  ['restore', (dir: string) => restore({ dir, files: [usb] }), []],
  ['restoreCluster', (dir: string) => restoreCluster({ dir, from: [usb], key }), ['--lost-cluster', '--yes']],
])('%s', (_, fill, flags) => {
  test.for(Object.entries(PLACES))('fills %s, and so does a compaction', async ([, make], { skip }) => {
    const dir = join(temporaryDir(), 'data');
    if (!make(dir)) skip('only root on Linux can make it');
    const before = identityOf(dir);
    await fill(dir);
    expect(await priceIn(dir)).toBe(5);
    expect(new Set(readdirSync(dir).map((name) => statSync(join(dir, name)).uid))).toEqual(
      new Set([statSync(dir).uid]),
    );
    await compact({ dir });
    expect([await priceIn(dir), identityOf(dir)]).toEqual([5, before]);
  });

  test('fills the current directory', async () => {
    const cwd = temporaryDir();
    const before = identityOf(cwd);
    const { code, err } = await run(['restore', usb, '--dir', '.', ...flags], {
      cwd,
      env: { HEARSAY_KEY: key.text() },
    });
    expect(code, err).toBe(0);
    expect([await priceIn(cwd), identityOf(cwd)]).toEqual([5, before]);
  });

  test('can be repeated after it was killed while it moved its files', async () => {
    const dir = temporaryDir();
    mkdirSync(join(dir, '.restoring/finished'), { recursive: true });
    for (const name of ['.restoring/finished/data.mdb', '.restoring/files', 'closed'])
      writeFileSync(join(dir, name), 'closed');
    await expect(openStore({ dir })).rejects.toMatchObject({ code: 'StorageTorn' });
    await fill(dir);
    expect(await priceIn(dir)).toBe(5);
  });
});

test('a restore that is aborted leaves a linked directory empty, and can be repeated', async () => {
  const dir = join(temporaryDir(), 'data');
  symlinkSync(temporaryDir(), dir, 'junction');
  const stopping = new AbortController();
  const aborted = restore({ dir, files: [usb], signal: stopping.signal, onProgress: () => stopping.abort('enough') });
  await expect(aborted).rejects.toBe('enough');
  expect(readdirSync(dir)).toEqual([]);
  await restore({ dir, files: [usb] });
  expect(await priceIn(dir)).toBe(5);
});
