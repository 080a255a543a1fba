/** An interrupted compaction or restore leaves no copy of the data behind. */
import { createWriteStream, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { beforeEach, expect, test } from 'vitest';
import { compact, openReadOnly, restore } from '../../../../src/index.ts';
import { eraseLmdb } from '../../../../src/platform/storage/lmdb/erase.ts';
import { lockDirectory } from '../../../../src/platform/storage/lmdb/lock.ts';
import { spaceDirectory } from '../../../../src/platform/storage/lmdb/space-directories.ts';
import { type Outcome, run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

let dir: string;
let backup: string;

beforeEach(async () => {
  [dir, backup] = [temporaryDir(), join(temporaryDir(), 'backup')];
  const store = await openStore({ dir });
  await store.register('k').set(1);
  await pipeline(store.backup(), createWriteStream(backup));
  await store.close();
});

/** Runs a command that gets `signal` in the first turn in which a directory below `parent` has a data file. */
function interrupted(args: readonly string[], parent: string, signal: NodeJS.Signals): Promise<Outcome> {
  const source = `
    import { existsSync, readdirSync } from 'node:fs';
    const parent = ${JSON.stringify(parent)};
    const hasCopy = () => readdirSync(parent).some((name) => ['', '/.restoring/store'].some((below) => existsSync(parent + '/' + name + below + '/data.mdb')));
    const look = () => (hasCopy() ? process.kill(process.pid, '${signal}') : setImmediate(look).unref());
    look();`;
  return run(args, { env: { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(source)}` } });
}

const hasCopy = (store: string): boolean => existsSync(join(store, 'compacting'));

test('the next writer removes the copy of a killed compaction, and a reader does not', async () => {
  await interrupted(['compact', '--dir', dir], dir, 'SIGKILL');
  await (await openReadOnly({ dir })).close();
  expect(hasCopy(dir)).toBe(true);
  expect((await openStore({ dir })).register('k').get()).toBe(1);
  expect(hasCopy(dir)).toBe(false);
});

test('copies in unopened spaces are removed too, unless their compaction is running', async () => {
  const [killed, running] = [spaceDirectory(dir, 'a'), spaceDirectory(dir, 'b')];
  for (const space of [killed, running]) {
    mkdirSync(join(space, 'compacting'), { recursive: true });
    writeFileSync(join(space, 'compacting', 'data.mdb'), 'half');
  }
  const lock = await lockDirectory(running);
  later(() => lock.release());
  await openStore({ dir });
  expect([hasCopy(killed), hasCopy(running)]).toEqual([false, true]);
});

test.each(['compacting', 'compacting/notes.txt'])("a user's file %s is never removed", async (name) => {
  const file = join(dir, name);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, 'mine');
  await expect(compact({ dir })).rejects.toMatchObject({ code: 'FormatForeign' });
  await (await openStore({ dir })).close();
  await eraseLmdb(dir);
  expect(readFileSync(file, 'utf8')).toBe('mine');
});

test('the next restore removes the copy of a killed one', async () => {
  const parent = temporaryDir();
  await interrupted(['restore', backup, '--dir', join(parent, 'new')], parent, 'SIGKILL');
  expect(readdirSync(join(parent, 'new'))).toContain('.restoring');
  await expect(openStore({ dir: join(parent, 'new') })).rejects.toMatchObject({ code: 'StorageTorn' });
  await restore({ dir: join(parent, 'new'), files: [backup] });
  expect(readdirSync(join(parent, 'new'))).not.toContain('.restoring');
});

test.skipIf(process.platform === 'win32')('a stop signal removes the copy at once', async () => {
  const parent = temporaryDir();
  const outcomes = await Promise.all([
    interrupted(['compact', '--dir', dir], dir, 'SIGINT'),
    interrupted(['restore', backup, '--dir', join(parent, 'new')], parent, 'SIGTERM'),
  ]);
  expect(outcomes.map(({ signal }) => signal)).toEqual(['SIGINT', 'SIGTERM']);
  expect([hasCopy(dir), readdirSync(parent)]).toEqual([false, []]);
});

test('an aborted compaction rejects with the reason, and changes nothing', async () => {
  const before = readFileSync(join(dir, 'data.mdb'));
  await expect(compact({ dir, signal: AbortSignal.abort('enough') })).rejects.toBe('enough');
  expect([hasCopy(dir), readFileSync(join(dir, 'data.mdb')).equals(before)]).toEqual([false, true]);
});
