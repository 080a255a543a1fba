/** A real file system that a test can fill. Only root on Linux can mount one. */
import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, type TestContext } from 'vitest';
import { later, temporaryDir } from '../stores.ts';

const DISK_BYTES = 32 * 2 ** 20;
const INODES = 2_000;

export interface SmallDisk {
  readonly root: string;
  /** A path on the disk for a store. */
  readonly dir: string;
  /** Takes all free space, as another program would. */
  fill(): void;
  /** Takes all free inodes, and leaves the space. */
  fillInodes(): void;
  free(): void;
}

/** Skips the test if it cannot mount. The disk is unmounted after the test. */
export function smallDisk(context: TestContext): SmallDisk {
  const root = temporaryDir();
  const options = ['-t', 'tmpfs', '-o', `size=${DISK_BYTES},nr_inodes=${INODES}`, 'tmpfs', root];
  if (process.platform !== 'linux' || spawnSync('mount', options).status !== 0)
    context.skip('only root on Linux can mount a small file system');
  later(() => spawnSync('umount', ['--lazy', root]));
  const filler = join(root, 'filler');
  return {
    root,
    dir: join(root, 'store'),
    fill: () => expect(() => appendFileSync(filler, new Uint8Array(DISK_BYTES + 1))).toThrow(/ENOSPC/),
    fillInodes: () =>
      expect(() => {
        mkdirSync(filler);
        for (let i = 0; i < INODES; i++) writeFileSync(join(filler, String(i)), '');
      }).toThrow(/ENOSPC/),
    free: () => rmSync(filler, { recursive: true }),
  };
}
