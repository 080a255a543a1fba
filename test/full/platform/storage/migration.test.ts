/** A store of formats 1 to 6 is migrated when it is opened for writing, and loses nothing on the way. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  chownSync,
  existsSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import { compact, generateKey, issueToken, open, openReadOnly } from '../../../../src/index.ts';
import { diskSpaceOf } from '../../../../src/platform/storage/disk-space.ts';
import { LmdbFile } from '../../../../src/platform/storage/integrity/lmdb-file.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { lockDirectory } from '../../../../src/platform/storage/lmdb/lock.ts';
import { spaceDirectory } from '../../../../src/platform/storage/lmdb/space-directories.ts';
import type { Entry } from '../../../../crdts/ordered/overlay.ts';
import { compileChild } from '../../../support/processes/compile-child.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { formatOf } from '../../../support/storage/format.ts';
import { copyFixture, entriesOf, filesOf, writeOlder } from '../../../support/storage/older-stores.ts';
import { smallDisk } from '../../../support/storage/small-disk.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** These have their last writes only in the write-ahead log. */
const [KILLED, KILLED_WITH_SPACES] = ['killed/format-3', 'killed/format-6'];
const NOBODY = 65_534;

const migrate = async (dir: string): Promise<void> => (await openLmdb({ dir })).close();

/** Compares faster than the entries themselves. */
const textOf = (entries: readonly Entry[]): string[] =>
  entries.map(([key, value]) => `${key}=${Buffer.from(value).toString('base64')}`);
const contentsOf = async (dir: string): Promise<string[]> => textOf(await entriesOf(dir));

/** Writes rows with the current code, and stores them in `dir` as an older release would have. */
async function olderRows(dir: string, rowCount: number, fieldCount: number, valueBytes: number): Promise<void> {
  const source = temporaryDir();
  const store = await open({ dir: source, durability: 'relaxed' });
  for (let row = 0; row < rowCount; row++)
    for (let field = 0; field < fieldCount; field++)
      void store.map(`row ${row}`).set(`field ${field}`, 'x'.repeat(valueBytes + (row % 7)));
  await store.close();
  await writeOlder(dir, await entriesOf(source));
}

test.each([
  ['v0.1.0/store', 1, 9],
  [KILLED, 3, 9],
  ['40cd10a/format-4', 4, 9],
  ['40cd10a/format-5', 5, 10],
  [KILLED_WITH_SPACES, 6, 10],
])('[old-builds] %s has format %i while it is read, and %i once it is opened', async (folder, older, current) => {
  const dir = copyFixture(folder);
  const [files, contents] = [filesOf(dir), await contentsOf(dir)];
  await (await openReadOnly({ dir })).close();
  expect([await formatOf(dir), filesOf(dir)]).toEqual([`hearsay ${older}`, files]);

  const messages: string[] = [];
  const logger = { info: (_: unknown, message: string) => void messages.push(message) };
  for (let i = 0; i < 2; i++) await (await openLmdb({ dir, logger })).close();
  expect(messages).toEqual(['migrating the store to the current format', 'migrated the store']);
  expect([await formatOf(dir), await contentsOf(dir)]).toEqual([`hearsay ${current}`, contents]);
  expect(await findingsInDir(dir)).toEqual([]);
  expect(readdirSync(dir).toSorted()).toEqual(
    expect.not.arrayContaining([expect.stringMatching(/^(compacting|log\.|writer-)/)]),
  );
  if (process.platform !== 'win32') expect(statSync(join(dir, 'data.mdb')).mode & 0o777).toBe(0o600);
});

test('a member has the writes that were only in its log, also those of a named space', async () => {
  const store = await openStore({ dir: copyFixture(KILLED_WITH_SPACES) });
  for (const space of [store, await store.space('team:1')]) {
    expect([space.map('row 0').get('title'), space.has('row 2'), space.counter('n').get()]).toEqual([
      'changed',
      false,
      7,
    ]);
    await space.map('row 29').set('title', 'later');
  }
});

test('a compaction gives an older store the current format', async () => {
  const dir = copyFixture(KILLED_WITH_SPACES);
  const contents = await contentsOf(dir);
  await compact({ dir });
  expect([await formatOf(dir), await contentsOf(dir)]).toEqual(['hearsay 10', contents]);
});

test.runIf(process.getuid?.() === 0).each([
  ['and its directory', ['.', 'data.mdb']],
  ["in root's directory", ['data.mdb']],
])("root leaves another user's data file %s to that user", async (_, names) => {
  const dir = copyFixture(KILLED);
  for (const name of names) chownSync(join(dir, name), NOBODY, NOBODY);
  await migrate(dir);
  expect(statSync(join(dir, 'data.mdb'))).toMatchObject({ uid: NOBODY, gid: NOBODY });
});

describe('a store that cannot be migrated is unchanged', () => {
  async function expectRefusal(dir: string, code: string): Promise<void> {
    const files = filesOf(dir);
    await expect(openLmdb({ dir })).rejects.toMatchObject({ code });
    expect(filesOf(dir)).toEqual(files);
  }

  test('while it has another writer', async () => {
    const dir = copyFixture(KILLED);
    const lock = await lockDirectory(dir);
    later(() => lock.release());
    await expectRefusal(dir, 'StorageLocked');
  });

  test('while this process reads it', async () => {
    const dir = copyFixture(KILLED);
    const reader = await openReadOnly({ dir });
    later(() => reader.close());
    await expectRefusal(dir, 'StorageLocked');
  });

  test('if its log is corrupt, and a salvage reads the rest in the older format', async () => {
    const dir = copyFixture(KILLED);
    const log = readFileSync(join(dir, 'log.0'));
    log[log.indexOf('title 20')]! ^= 1;
    writeFileSync(join(dir, 'log.0'), log);
    await expectRefusal(dir, 'PageDamaged');
    await compact({ dir, salvage: true });
    const store = await openStore({ dir });
    expect([19, 20, 21].map((row) => store.map(`row ${row}`).get('title'))).toEqual([
      'title 19',
      undefined,
      'title 21',
    ]);
  });

  test('if a page is corrupt, and a salvage reads the rest in the older format', async () => {
    const dir = temporaryDir();
    await olderRows(dir, 500, 1, 100);
    const data = readFileSync(join(dir, 'data.mdb'));
    const at = data.indexOf('x'.repeat(100), data.length / 2);
    const file = new LmdbFile(join(dir, 'data.mdb'));
    const { pageBytes } = file.meta()!;
    file.close();
    writeFileSync(join(dir, 'data.mdb'), data.fill(0, at - (at % pageBytes), at));
    await expectRefusal(dir, 'PageDamaged');
    const { lost } = await compact({ dir, salvage: true });
    expect(lost?.records).toBeGreaterThan(0);
    expect([...(await openStore({ dir })).keys()]).toHaveLength(500 - lost!.records);
  });
});

describe.skipIf(process.platform === 'win32')('a kill during the migration', () => {
  /** Resolves with the signal or the exit code. */
  async function runChild(script: string, ...args: string[]): Promise<unknown> {
    const [code, signal] = await once(spawn(process.execPath, [script, ...args], { stdio: 'inherit' }), 'exit');
    return signal ?? code;
  }

  test('loses nothing at any step, and the next open finishes the work', { timeout: 300_000 }, async () => {
    const script = await compileChild('migration-child');
    const contents = await contentsOf(copyFixture(KILLED_WITH_SPACES));
    const states = new Set<string>();
    for (let step = 1; ; step++) {
      const dir = copyFixture(KILLED_WITH_SPACES);
      const end = await runChild(script, dir, String(step));
      if (end === 0) break;
      expect(end).toBe('SIGKILL');
      const names = readdirSync(dir).filter((name) => ['compacting', 'log.0'].includes(name));
      states.add([await formatOf(dir), ...names.toSorted()].join(' '));
      expect(await contentsOf(dir), `step ${step}`).toEqual(contents);
      await migrate(dir);
      expect([await formatOf(dir), await contentsOf(dir)], `step ${step}`).toEqual(['hearsay 10', contents]);
      expect(readdirSync(dir)).not.toContain('compacting');
    }
    expect([...states]).toEqual([
      'hearsay 6 log.0',
      'hearsay 6 compacting log.0',
      'hearsay 10 compacting log.0',
      'hearsay 10 compacting',
      'hearsay 10',
    ]);
  });

  test.each([KILLED, KILLED_WITH_SPACES])(
    '[reader-seen] does not disturb a reader of %s in another process, nor does that reader mislead the next writer',
    async (folder) => {
      const [script, dir] = [await compileChild('migration-child'), copyFixture(folder)];
      const contents = await contentsOf(dir);
      const reader = await openLmdb({ dir, readOnly: true });
      const snapshot = reader.snapshot();
      expect([await runChild(script, dir, 'renamed'), await runChild(script, dir)]).toEqual(['SIGKILL', 0]);
      expect(textOf([...snapshot.range('', '\u0100')])).toEqual(contents);
      await reader.close();
      expect((await contentsOf(dir)).toSorted()).toEqual([...contents, 'later=AQ=='].toSorted());
    },
  );
});

describe('without room for the copy', () => {
  /** Leaves `bytes` free on the disk. */
  function leave(root: string, bytes: number): void {
    const file = join(root, 'ballast');
    appendFileSync(file, '');
    truncateSync(file);
    appendFileSync(file, new Uint8Array(diskSpaceOf(root).freeBytes - Math.ceil(bytes / 4_096) * 4_096));
  }

  test.for([
    ['small rows', 5_000, 4, 20],
    ['rows of a third of a page', 2_000, 4, 320],
    ['values of over half a page', 1_500, 1, 2_100],
    ['a map that takes several commits', 1, 15_000, 200],
  ] as const)(
    'a store of %s is unchanged and readable, and migrates with the room that the error names',
    async (shape, context) => {
      const { root, dir } = smallDisk(context);
      await olderRows(dir, shape[1], shape[2], shape[3]);
      const [files, contents] = [filesOf(dir), await contentsOf(dir)];
      leave(root, 0);
      const error = (await open({ dir }).catch((reason: unknown) => reason)) as HearsayError;
      const bytesNeeded = error.facts['bytesNeeded'] as number;
      expect(error).toMatchObject({
        code: 'StorageFull',
        message: expect.stringContaining(`needs ${bytesNeeded} bytes`),
      });
      expect(filesOf(dir).every((file, i) => file === files[i])).toBe(true);
      const reader = await openReadOnly({ dir });
      let itemCount = 0;
      for await (const _ of reader.export()) itemCount++;
      await reader.close();
      expect(itemCount).toBe(shape[1] * shape[2]);

      leave(root, bytesNeeded);
      await migrate(dir);
      expect(await contentsOf(dir)).toEqual(contents);
      expect(bytesNeeded).toBeLessThan(1.5 * statSync(join(dir, 'data.mdb')).size + 2 ** 20);
    },
  );

  test('the log is kept too, also if the disk fills during the migration', async (context) => {
    const disk = smallDisk(context);
    const dir = copyFixture(KILLED, disk.dir);
    const [files, contents] = [filesOf(dir), await contentsOf(dir)];
    let turn: NodeJS.Immediate;
    const fillOnceBegun = (): void => {
      if (existsSync(join(dir, 'compacting', 'data.mdb'))) disk.fill();
      else turn = setImmediate(fillOnceBegun);
    };
    fillOnceBegun();
    later(() => clearImmediate(turn));
    await expect(openLmdb({ dir })).rejects.toMatchObject({
      code: 'StorageFull',
      facts: { bytesNeeded: expect.any(Number) },
    });
    expect(filesOf(dir)).toEqual(files);
    disk.free();
    await migrate(dir);
    expect(await contentsOf(dir)).toEqual(contents);
  });

  test('a device keeps the unsent writes of a space, and opens it once there is room', async (context) => {
    const { root, dir } = smallDisk(context);
    const token = issueToken(generateKey(), { user: 'ann', spaces: [{ prefix: 'team:', mode: 'write' }] });
    const options = { dir, role: 'leaf', token } as const;
    const first = await openStore(options);
    await (await first.space('team:1')).map('row').set('text', 'unsent');
    await first.close();
    const below = spaceDirectory(dir, 'team:1');
    const bulk = Array.from({ length: 100 }, (_, i): Entry => [`z${100 + i}`, new Uint8Array(60_000)]);
    await writeOlder(below, [...(await entriesOf(below)), ...bulk], 'hearsay 5');
    leave(root, 6 * 2 ** 20);

    const device = await openStore(options);
    await expect(device.space('team:1')).rejects.toMatchObject({ code: 'StorageFull' });
    await expect(device.device.drop('team:1')).rejects.toMatchObject({ code: 'WritesUnsent' });
    leave(root, 16 * 2 ** 20);
    expect((await device.space('team:1')).map('row').get('text')).toBe('unsent');
    expect(await formatOf(below)).toBe('hearsay 10');
  });
});
