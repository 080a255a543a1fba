/** Disks that refuse writes although they show free space. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { DiskRoom } from '../../../../src/platform/storage/disk-room.ts';
import { commitFailure } from '../../../../src/platform/storage/storage-errors.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { smallDisk } from '../../../support/storage/small-disk.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const NO_INODES = /has no free inodes\..*df -i/s;

test('on a disk without free inodes, each error says so', async (context) => {
  const disk = smallDisk(context);
  const [healthy, backups] = [temporaryDir(), join(disk.root, 'backups')];
  for (const dir of [healthy, disk.dir]) {
    const store = await openStore({ dir });
    await store.counter('n').add(1);
    await store.close();
  }
  const file = join(temporaryDir(), 'backup');
  expect((await run(['backup', file, '--dir', healthy])).code).toBe(0);
  const node = await openStore({ storage: 'memory', listen: { host: '127.0.0.1', port: 0 } });
  mkdirSync(backups);
  disk.fillInodes();

  const message = expect.stringMatching(NO_INODES);
  await expect(openStore({ dir: join(disk.root, 'new') })).rejects.toMatchObject({ code: 'StorageFull', message });
  for (const args of [
    ['backup', join(disk.root, 'backup'), '--dir', healthy],
    ['restore', file, '--dir', join(disk.root, 'restored')],
    ['compact', '--dir', disk.dir],
    ['doctor', '--dir', disk.dir, '--url', `http://127.0.0.1:${node.status().listening?.port}`],
  ]) {
    const { code, out, err } = await run(args);
    expect({ args, code, message: out + err }).toEqual({ args, code: 1, message });
  }
  const store = await openStore({ dir: healthy, backups: { dir: backups } });
  await expect(store.backups.take()).rejects.toMatchObject({ message });
});

test('a disk that lacks space is not said to lack inodes', async (context) => {
  const disk = smallDisk(context);
  writeFileSync(join(disk.root, 'filler2'), new Uint8Array(32 * 2 ** 20 - 4_096));
  disk.fillInodes();
  await expect(openStore({ dir: disk.dir })).rejects.toThrow(/is out of space/);
});

const { EDQUOT } = constants.errno;

test.skipIf(EDQUOT === undefined).each([
  ['Node', { code: `Unknown system error -${EDQUOT}`, errno: -EDQUOT }],
  ['LMDB', { code: EDQUOT }],
  ["LMDB's copy", { message: 'Disk quota exceeded' }],
])('a quota that %s reports is named, and the write waits for room', async (_, fields) => {
  const cause = Object.assign(new Error('failed'), fields);
  const dir = temporaryDir();
  const failure = commitFailure(dir, cause, 0);
  expect(failure).toMatchObject({ code: 'StorageFull', message: expect.stringContaining('has reached a quota') });
  for (const error of [cause, failure]) {
    const room = new DiskRoom(dir, { pollMs: 1 });
    const written = room.limit(room.retry(() => undefined, error));
    expect(room.refusal()?.message).toMatch(/has reached a quota, so writes are refused\. Raise the disk quota/);
    await written;
    expect(room.refusal()).toBeUndefined();
    room.end();
  }
});
