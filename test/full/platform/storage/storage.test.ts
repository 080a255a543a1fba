/** The storage contract for each storage, and the cases of a real disk: full, locked, or holding foreign data. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import {
  chmodSync,
  createWriteStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream/promises';
import fc from 'fast-check';
import { open as openRaw } from 'lmdb';
import { afterEach, describe, expect, test } from 'vitest';
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { compactLmdb } from '../../../../src/platform/storage/lmdb/compact.ts';
import type { Storage } from '../../../../src/platform/storage/contract.ts';
import { type LmdbOptions, openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { type LmdbPlatform, thisMachine } from '../../../../src/platform/storage/lmdb/platform.ts';
import { lockDirectory } from '../../../../src/platform/storage/lmdb/lock.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { lmdbFailure, readFailure } from '../../../../src/platform/storage/storage-errors.ts';
import { open, restore } from '../../../../src/index.ts';
import { bytes, listed, storageContract, text } from '../../../support/storage/storage.contract.ts';
import { putFormat } from '../../../support/storage/format.ts';
import { PAGE_BYTES, withKnownPages } from '../../../support/storage/pages.ts';
import { codeOf, codeThrown } from '../../../support/stores.ts';

const temporary: string[] = [];
const undo: (() => void)[] = [];
const storages: Storage[] = [];
const children: ChildProcess[] = [];

afterEach(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  for (const storage of storages.splice(0)) await storage.close().catch(() => {});
  for (const step of undo.splice(0).reverse()) step();
  for (const dir of temporary.splice(0)) rmSync(dir, { recursive: true, force: true });
});

function temporaryDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-test-'));
  temporary.push(dir);
  return dir;
}

async function openStore(options: LmdbOptions, machine?: Partial<LmdbPlatform>): Promise<Storage> {
  const storage = await openLmdb(options, machine);
  storages.push(storage);
  return storage;
}

function contractOver(machine: Partial<LmdbPlatform>, options: Omit<LmdbOptions, 'dir'>) {
  return async () => {
    const dir = mkdtempSync(join(tmpdir(), 'hearsay-test-'));
    const storage = await openLmdb({ dir, ...options }, machine);
    return { storage, cleanUp: async () => rmSync(dir, { recursive: true, force: true }) };
  };
}

storageContract('memory', async () => ({ storage: memoryStorage(), cleanUp: async () => {} }));
storageContract('lmdb, strict', contractOver({}, { durability: 'strict' }));
storageContract('lmdb, relaxed', contractOver({}, { durability: 'relaxed' }));
storageContract(
  'lmdb, always moving from the log',
  contractOver({ logPace: { directCommits: 0, moveBytes: 1, fileBytesMax: 200, sliceEntries: 2, turnMs: 0 } }, {}),
);
storageContract('lmdb, pages of 16 KiB', contractOver({ pageBytes: 16_384 }, {}));

describe('MemoryStore', () => {
  test('behaves like a sorted map while thousands of keys are added and removed in any order', () => {
    fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: 9_999 }), { minLength: 3_000, maxLength: 4_000 }), (numbers) => {
        const store = new MemoryStore();
        const keys = numbers.map((number) => String(number).padStart(4, '0'));
        for (const key of keys) store.put(key, bytes(key));
        for (const key of keys.slice(0, 1_500)) store.delete(key);
        const gone = new Set(keys.slice(0, 1_500));
        const expected = [...new Set(keys)].filter((key) => !gone.has(key)).sort();
        const [one = '', two = ''] = keys;
        const [low, high] = one < two ? [one, two] : [two, one];
        const within = expected.filter((key) => key >= low && key < high);
        expect(store.size).toBe(expected.length);
        expect(Array.from(store.range('', '\u0100'), ([key]) => key)).toEqual(expected);
        expect(Array.from(store.range(low, high), ([key]) => key)).toEqual(within);
        expect(Array.from(store.range(low, high, { reverse: true }), ([key]) => key)).toEqual(within.reverse());
        for (const key of expected) store.delete(key);
        expect([store.size, Array.from(store.range('', '\u0100'))]).toEqual([0, []]);
      }),
      { numRuns: 20 },
    );
  });

  test('keys that arrive in order and in reverse order fill many blocks', () => {
    const keys = Array.from({ length: 5_000 }, (_, index) => String(index).padStart(4, '0'));
    for (const arrival of [keys, keys.toReversed()]) {
      const store = new MemoryStore();
      for (const key of arrival) store.put(key, bytes(''));
      expect(Array.from(store.range('', '\u0100'), ([key]) => key)).toEqual(keys);
      expect(Array.from(store.range('4000', '4003', { reverse: true }), ([key]) => key)).toEqual([
        '4002',
        '4001',
        '4000',
      ]);
    }
  });
});

describe('lmdb: opening', () => {
  for (const durability of ['strict', 'relaxed'] as const) {
    test(`data that was committed ${durability}ly, or pending at close, is present after reopening`, async () => {
      const dir = join(temporaryDir(), 'made', 'on demand');
      const first = await openStore({ dir, durability });
      first.put('a', bytes('1'));
      await first.commit();
      first.put('b', bytes('2'));
      await first.close();
      const second = await openStore({ dir, durability });
      expect(listed(second)).toEqual(['a=1', 'b=2']);
      await second.close();
      expect(readdirSync(dir).sort()).toEqual(['closed', 'data.mdb', 'lock.mdb']);
    });
  }

  test('a file with 16 KiB pages opens on a machine with 4 KiB pages', async () => {
    const dir = temporaryDir();
    const first = await openStore({ dir }, { pageBytes: 16_384 });
    first.put('a', bytes('1'));
    await first.close();
    expect(listed(await openStore({ dir }))).toEqual(['a=1']);
  });

  test('without the lmdb binary: StorageUnavailable, and nothing is created', async () => {
    const dir = join(temporaryDir(), 'store');
    const load = () => Promise.reject(new Error('No native build was found'));
    await expect(openStore({ dir }, { load, os: 'aix' })).rejects.toMatchObject({
      code: 'StorageUnavailable',
      facts: { os: 'aix' },
    });
    expect(existsSync(dir)).toBe(false);
  });

  test('a file in place of the directory, or of its parent: DirectoryNotWritable', async () => {
    const file = join(temporaryDir(), 'file');
    writeFileSync(file, 'mine');
    await expect(openStore({ dir: file })).rejects.toMatchObject({ code: 'DirectoryNotWritable' });
    await expect(openStore({ dir: join(file, 'below') })).rejects.toMatchObject({ code: 'DirectoryNotWritable' });
    expect(readFileSync(file, 'latin1')).toBe('mine');
  });

  test('two concurrent opens create a directory and its parents', async () => {
    const dir = join(temporaryDir(), 'a', 'b', 'c');
    const opened = await Promise.allSettled([openStore({ dir }), openStore({ dir })]);
    expect(existsSync(dir)).toBe(true);
    for (const each of opened) {
      if (each.status === 'fulfilled') await each.value.close();
      else expect(each.reason).toMatchObject({ code: 'StorageLocked' });
    }
  });

  test('a directory that cannot be created although its parent exists: DirectoryNotWritable, at once', async () => {
    if (!existsSync('/proc/self')) return leftOut('this system has no /proc');
    for (const dir of ['/proc/hearsay', '/proc/hearsay/below', '/proc/self/hearsay']) {
      await expect(openStore({ dir })).rejects.toMatchObject({ code: 'DirectoryNotWritable', facts: { dir } });
    }
  });

  test('a read-only directory: DirectoryNotWritable, and reading works', async () => {
    const dir = temporaryDir();
    const writer = await openStore({ dir });
    writer.put('a', bytes('1'));
    await writer.close();
    if (!makeReadOnly(dir)) return leftOut('root writes anywhere, and this system lets it mount nothing');
    await expect(openStore({ dir })).rejects.toMatchObject({ code: 'DirectoryNotWritable', facts: { dir } });
    expect(listed(await openStore({ dir, readOnly: true }))).toEqual(['a=1']);
  });

  test('with readOnly: a missing store is StorageMissing, and writes are refused', async () => {
    const dir = join(temporaryDir(), 'store');
    await expect(openStore({ dir, readOnly: true })).rejects.toMatchObject({ code: 'StorageMissing' });
    expect(existsSync(dir)).toBe(false);
    await (await openStore({ dir })).close();
    const reader = await openStore({ dir, readOnly: true });
    expect(codeThrown(() => reader.put('a', bytes('')))).toBe('StorageReadOnly');
    expect(codeThrown(() => reader.delete('a'))).toBe('StorageReadOnly');
    await expect(reader.commit()).rejects.toMatchObject({ code: 'StorageReadOnly' });
    await reader.close();
  });

  test('a database of another program: FormatForeign, byte for byte untouched', async () => {
    const dir = temporaryDir();
    const other = openRaw({ path: dir, noSubdir: false });
    await other.put('theirs', { precious: true });
    await other.close();
    await expectUntouched(dir, 'FormatForeign');
  });

  test('a file that is not an LMDB file: FormatForeign, byte for byte untouched', async () => {
    for (const content of ['a few words', 'x'.repeat(10_000)]) {
      const dir = temporaryDir();
      writeFileSync(join(dir, 'data.mdb'), content);
      await expectUntouched(dir, 'FormatForeign');
    }
  });

  test('a file of the other word size: FormatForeign says so, byte for byte untouched', async () => {
    const dir = temporaryDir();
    const [bits, magicAt] = process.arch.includes('64') ? [32, 16] : [64, 24];
    const file = Buffer.alloc(2 * PAGE_BYTES);
    for (const page of [0, 1]) file.writeUInt32LE(0xbeefc0de, page * PAGE_BYTES + magicAt);
    writeFileSync(join(dir, 'data.mdb'), file);
    await expectUntouched(dir, 'FormatForeign');
    await expect(openStore({ dir })).rejects.toThrow(new RegExp(`written by a ${bits}-bit program.*hearsay backup`));
  });

  for (const [format, code] of [
    ['hearsay 11', 'FormatTooNew'],
    ['hearsay 999999', 'FormatTooNew'],
    ['hearsay x', 'FormatForeign'],
    ['somebody 1', 'FormatForeign'],
  ] as const) {
    test(`a store with the format "${format}": ${code}, byte for byte untouched`, async () => {
      const dir = temporaryDir();
      const store = await openStore({ dir });
      store.put('a', bytes('1'));
      await store.close();
      await putFormat(dir, format);
      await expectUntouched(dir, code);
      await putFormat(dir, 'hearsay 1');
      expect(listed(await openStore({ dir }))).toEqual(['a=1']);
    });
  }

  test('a store left by a relaxed writer of an earlier build: StorageTorn after a reboot, and it opens without one', async () => {
    const dir = temporaryDir();
    await (await openStore({ dir })).close();
    writeFileSync(join(dir, 'relaxed'), 'this one');
    await expect(openStore({ dir }, { bootId: async () => 'another' })).rejects.toMatchObject({ code: 'StorageTorn' });
    await (await openStore({ dir }, { bootId: async () => 'this one' })).close();
    expect(existsSync(join(dir, 'relaxed'))).toBe(false);
    await openStore({ dir }, { bootId: async () => 'another' });
  });

  test('without a boot id, boot times within two minutes count as the same boot', async () => {
    const dir = temporaryDir();
    writeFileSync(join(dir, 'relaxed'), 'second 1000');
    await expect(openStore({ dir }, { bootId: async () => 'second 1121' })).rejects.toMatchObject({
      code: 'StorageTorn',
    });
    const store = await openStore({ dir }, { bootId: async () => 'second 1120' });
    expect(listed(store)).toEqual([]);
  });
});

describe('lmdb: a truncated file', () => {
  test('opens if all needed pages are present, and otherwise is StorageTorn, byte for byte untouched', async () => {
    const dir = temporaryDir();
    const storage = await openStore({ dir, durability: 'relaxed' });
    for (let i = 0; i < 200; i++) {
      storage.put(`key ${i}`, bytes(`${i}`.repeat(i % 7 === 0 ? 9_000 : 20)));
      if (i % 3 === 0) storage.delete(`key ${i - 50}`);
      await storage.commit();
    }
    const entries = listed(storage);
    await storage.close();
    const whole = readFileSync(join(dir, 'data.mdb'));
    const codes = new Map<string, number>();
    for (let left = whole.length; left >= 0; left -= PAGE_BYTES * 7 + 1) {
      const copy = temporaryDir();
      writeFileSync(join(copy, 'data.mdb'), whole.subarray(0, left));
      for (const readOnly of [true, false]) {
        const opened = await openStore({ dir: copy, readOnly }).catch((error: unknown) => String(codeOf(error)));
        const code = typeof opened === 'string' ? opened : 'opened';
        codes.set(code, (codes.get(code) ?? 0) + 1);
        if (typeof opened !== 'string') {
          expect(listed(opened)).toEqual(entries);
          await opened.close();
        } else expect(readFileSync(join(copy, 'data.mdb')).equals(whole.subarray(0, left))).toBe(true);
      }
    }
    expect([...codes.keys()].toSorted()).toEqual(['StorageTorn', 'opened']);
    const empty = temporaryDir();
    writeFileSync(join(empty, 'data.mdb'), '');
    for (const readOnly of [true, false])
      await expect(openStore({ dir: empty, readOnly })).rejects.toMatchObject({ code: 'StorageTorn' });
  });
});

describe('lmdb: a corrupt page', () => {
  test('is checked for after a writer has crashed: PageDamaged, byte for byte untouched, and the rest can be read', async () => {
    const dir = await withKnownPages(temporaryDir());
    const storage = await openStore({ dir, durability: 'relaxed' });
    for (let i = 0; i < 3_000; i++) storage.put(`key ${String(i).padStart(4, '0')}`, bytes(`value ${i}`));
    await storage.close();
    const file = join(dir, 'data.mdb');
    const whole = readFileSync(file);
    const page = Math.floor(whole.indexOf('value 1500') / PAGE_BYTES);
    const damaged = Buffer.from(whole).fill(0, page * PAGE_BYTES, (page + 1) * PAGE_BYTES);
    writeFileSync(file, damaged);
    // As a writer leaves it that was killed.
    writeFileSync(join(dir, `writer-1-${'0'.repeat(16)}.lock`), '');
    await expect(openStore({ dir })).rejects.toMatchObject({ code: 'PageDamaged' });
    expect(readFileSync(file).equals(damaged)).toBe(true);

    const reader = await openStore({ dir, readOnly: true });
    for (const reverse of [false, true]) {
      const read: string[] = [];
      const facts = (() => {
        try {
          for (const [key] of reader.range('', '\u0100', { reverse })) read.push(key);
        } catch (error) {
          return (error as HearsayError).facts as { start: string; end: string };
        }
        throw new Error('nothing is said of the damage');
      })();
      const behind = reverse ? reader.range('', facts.start) : reader.range(facts.end, '\u0100');
      const all = [...read, ...Array.from(behind, ([key]) => key)];
      expect(all.length).toBeGreaterThan(2_800);
      expect(all.length).toBeLessThan(3_000);
      expect(all).not.toContain('key 1500');
      expect(codeThrown(() => reader.get('key 1500'))).toBe('PageDamaged');
      expect(text(reader.get('key 0007'))).toBe('value 7');
    }
  });
});

describe('lmdb: a reader and a writer in one process', () => {
  test('a directory that is open read-only opens for writing once the reader closes', async () => {
    const dir = temporaryDir();
    await (await openStore({ dir })).close();
    const reader = await openStore({ dir, readOnly: true });
    await expect(openStore({ dir })).rejects.toMatchObject({ code: 'StorageLocked', facts: { pid: process.pid } });
    await reader.close();
    const relaxed = await openStore({ dir, durability: 'relaxed' });
    const second = await openStore({ dir, readOnly: true });
    await relaxed.close();
    const strict = await openStore({ dir });
    strict.put('a', bytes('1'));
    await strict.commit();
    expect(listed(second)).toEqual(['a=1']);
  });
});

describe('lmdb: one writer', () => {
  test('a second opening in the same process is refused, until the first is closed', async () => {
    const dir = temporaryDir();
    const first = await openStore({ dir });
    await expect(openStore({ dir })).rejects.toMatchObject({ code: 'StorageLocked', facts: { pid: process.pid } });
    first.put('a', bytes('1'));
    await first.commit();
    const reader = await openStore({ dir, readOnly: true });
    expect(listed(reader)).toEqual(['a=1']);
    await reader.close();
    await first.close();
    expect(listed(await openStore({ dir }))).toEqual(['a=1']);
  });

  test('a second process is refused; it may read, and sees what is committed meanwhile', async () => {
    const dir = temporaryDir();
    const child = await startChild(dir, writerSource('strict'));
    await child.line();
    const refusal = await openStore({ dir }).catch((error: unknown) => error);
    expect(refusal).toMatchObject({ code: 'StorageLocked', facts: { pid: child.process.pid } });
    const reader = await openStore({ dir, readOnly: true });
    expect(text(reader.get('key0'))).toBe('value 0');
    const later = `key${Number(await child.line()) + 50}`;
    while (`key${await child.line()}` !== later);
    // LMDB gives one turn of the event loop one state; the next turn has a newer one.
    await new Promise((resolve) => setTimeout(resolve, 0));
    expect(reader.get(later)).toBeDefined();
    await reader.close();
  });

  test('a killed reader does not prevent the reuse of free pages', async () => {
    const dir = temporaryDir();
    const logPace = { directCommits: 0, moveBytes: 1, fileBytesMax: 1, sliceEntries: 1_000, turnMs: 0 };
    const storage = await openStore({ dir, durability: 'relaxed' }, { logPace });
    const write = async (commits: number): Promise<number> => {
      for (let i = 0; i < commits; i++) {
        for (let k = 0; k < 20; k++) storage.put(`key${(i * 37 + k * 101) % 2_000}`, bytes('x'.repeat(100)));
        await storage.commit();
      }
      return statSync(join(dir, 'data.mdb')).size;
    };
    await write(100);
    const child = await startChild(dir, READER_SOURCE);
    await child.line();
    const before = await write(1);
    const pinned = await write(40);
    expect(pinned).toBeGreaterThan(2 * before);
    await kill(child.process);
    const after = await write(40);
    expect(await write(80)).toBeLessThan(1.1 * after);
  });

  test('kill -9 unlocks the store, and loses nothing that was acknowledged', async () => {
    for (const durability of ['strict', 'relaxed'] as const) {
      const dir = temporaryDir();
      let acknowledged = -1;
      for (let round = 0; round < 3; round++) {
        const child = await startChild(dir, writerSource(durability), String(acknowledged + 1));
        for (let i = 0; i < 100; i++) acknowledged = Number(await child.line());
        await kill(child.process);
        const storage = await openStore({ dir, durability });
        const keys = Array.from(storage.range('key', 'key\u0100'), ([key]) => key).length;
        const halves = Array.from(storage.range('half', 'half\u0100'), ([key]) => key).length;
        expect(keys).toBeGreaterThan(acknowledged);
        expect(halves).toBe(keys);
        for (let i = 0; i < keys; i++) expect(text(storage.get(`key${i}`))).toBe(`value ${i}`);
        acknowledged = keys - 1;
        await storage.close();
      }
    }
  });

  test.skipIf(process.platform === 'win32')(
    'lock files of dead holders are removed, one that is being acquired is kept, and a live holder refuses the open',
    async () => {
      const dir = temporaryDir();
      const dead = ['writer-1-00112233445566ff.lock', 'writer-1-00112233445566ff.lock.new'];
      const die = `require('node:net').createServer().listen(process.argv[1], () => process.kill(process.pid, 'SIGKILL'))`;
      for (const name of dead) spawnSync(process.execPath, ['-e', die, join(dir, name)]);
      writeFileSync(join(dir, 'mine'), '');
      expect(readdirSync(dir).sort()).toEqual(['mine', ...dead]);
      const passing = 'writer-2-00112233445566ff.lock.new';
      await listenAt(join(dir, passing));
      const lock = await lockDirectory(dir);
      const left = readdirSync(dir).filter((name) => !name.startsWith(`writer-${process.pid}-`));
      expect(left.sort()).toEqual(['mine', passing]);
      await lock.release();
      await listenAt(join(dir, 'writer-3-00112233445566ff.lock'));
      await expect(lockDirectory(dir)).rejects.toMatchObject({ code: 'StorageLocked', facts: { pid: 3 } });
    },
  );

  test('the lock works in a directory whose path is too long for a socket', async () => {
    const dir = join(temporaryDir(), 'd'.repeat(100), 'e'.repeat(100));
    mkdirSync(dir, { recursive: true });
    const lock = await lockDirectory(dir);
    await expect(lockDirectory(dir)).rejects.toMatchObject({ code: 'StorageLocked' });
    await lock.release();
    await lock.release();
    await (await lockDirectory(dir)).release();
    expect(readdirSync(dir)).toEqual([]);
  });

  test('of many that open at once, at most one holds the lock', async () => {
    const dir = temporaryDir();
    for (let round = 0; round < 5; round++) {
      const taken = await Promise.allSettled(Array.from({ length: 8 }, () => lockDirectory(dir)));
      const locks = taken.filter((result) => result.status === 'fulfilled');
      expect(locks.length).toBeLessThanOrEqual(1);
      for (const lock of locks) await lock.value.release();
      const refused = taken.filter((result) => result.status === 'rejected');
      for (const { reason } of refused) expect(reason).toMatchObject({ code: 'StorageLocked' });
    }
    await (await lockDirectory(dir)).release();
    expect(readdirSync(dir)).toEqual([]);
  });
});

describe('lmdb: failure', () => {
  test("LMDB's read errors are reported as corruption, with the remedy; other errors pass unchanged", () => {
    const errorOf = (code: number): Error => Object.assign(new Error('MDB_SOMETHING: a page'), { code });
    for (const code of [-30_797, -30_796, -30_787]) {
      const cause = errorOf(code);
      const told = readFailure('/data', cause);
      expect(told).toMatchObject({ code: 'PageDamaged', facts: { dir: '/data' }, cause });
      expect((told as Error).message).toMatch(/store in \/data has corrupt pages \(MDB_SOMETHING.*hearsay compact/);
    }
    expect(readFailure('/data', errorOf(-30_790))).toMatchObject({ code: 'Overloaded' });
    expect(lmdbFailure('/data', errorOf(-30_794))).toMatchObject({ code: 'StorageLocked' });
    expect(lmdbFailure('/data', errorOf(-30_783))).toMatchObject({ code: 'StorageFailed' });
    for (const other of [new RangeError('x'), Object.assign(new Error('x'), { code: 'EIO' }), undefined])
      expect(readFailure('/data', other)).toBe(other);
  });

  test('a failed commit rejects everything pending, reads show the durable state, writes throw until opened again', async () => {
    const dir = temporaryDir();
    const cause = Object.assign(new Error('Input/output error'), { code: 5 });
    const faulty = failingLmdb(cause);
    const storage = await openStore({ dir }, { load: faulty.load });
    storage.put('a', bytes('durable'));
    await storage.commit();
    faulty.fail = true;
    storage.put('a', bytes('lost'));
    const first = storage.commit();
    await Promise.resolve();
    storage.delete('a');
    const second = storage.commit();
    storage.put('b', bytes('never committed'));
    for (const commit of await Promise.allSettled([first, second])) {
      expect(commit).toMatchObject({ status: 'rejected', reason: { code: 'StorageFailed', cause } });
    }
    expect(listed(storage)).toEqual(['a=durable']);
    expect(storage.pendingBytes).toBe(0);
    expect(codeThrown(() => storage.put('c', bytes('')))).toBe('StorageFailed');
    expect(codeThrown(() => storage.delete('a'))).toBe('StorageFailed');
    await expect(storage.commit()).rejects.toMatchObject({ code: 'StorageFailed' });
    await storage.close();
    expect(listed(await openStore({ dir }))).toEqual(['a=durable']);
  });

  test('if the last commit fails, close rejects and still releases everything', async () => {
    const dir = temporaryDir();
    const faulty = failingLmdb(Object.assign(new Error('No space left on device'), { code: 28 }));
    const storage = await openStore({ dir }, { load: faulty.load });
    faulty.fail = true;
    storage.put('a', bytes('lost'));
    await expect(storage.close()).rejects.toMatchObject({ code: 'StorageFull' });
    expect(listed(await openStore({ dir }))).toEqual([]);
  });

  test('at the file size limit: StorageFull, and committed data is kept; deletes make room', async () => {
    const dir = temporaryDir();
    const first = await openStore({ dir, mapSizeMax: 1_000_000 });
    let written = 0;
    const filling = (async () => {
      for (; ; written++) {
        first.put(`key${String(written).padStart(5, '0')}`, new Uint8Array(1_000));
        await first.commit();
      }
    })();
    await expect(filling).rejects.toMatchObject({ code: 'StorageFull', facts: { mapSizeMax: 1_000_000 } });
    expect(written).toBeGreaterThan(500);
    expect(listed(first).length).toBe(written);
    await first.close();
    const second = await openStore({ dir, mapSizeMax: 1_200_000 });
    expect(listed(second).length).toBe(written);
    for (let i = 0; i < written; i++) second.delete(`key${String(i).padStart(5, '0')}`);
    await second.commit();
    for (let i = 0; i < 100; i++) {
      second.put(`again${i}`, new Uint8Array(1_000));
      await second.commit();
    }
    expect(listed(second).length).toBe(100);
  });

  test('a full disk: StorageFull, what was acknowledged is kept, close does not hang', async () => {
    const dir = temporaryDir();
    if (!mount(['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', dir], dir)) {
      return leftOut('only root on Linux can mount a small file system');
    }
    const storage = await openStore({ dir });
    let acknowledged = 0;
    const filling = (async () => {
      for (; ; acknowledged++) {
        storage.put(`key${String(acknowledged).padStart(5, '0')}`, new Uint8Array(20_000));
        await storage.commit();
      }
    })();
    await expect(filling).rejects.toMatchObject({ code: 'StorageFull' });
    expect(acknowledged).toBeGreaterThan(10);
    await storage.close();
    await expect(openStore({ dir: join(dir, 'new') })).rejects.toMatchObject({
      code: 'StorageFull',
      facts: { freeBytesMin: 262_144 },
    });
    const reader = await openStore({ dir, readOnly: true });
    const kept = Array.from(reader.range('', '\u0100'), ([key]) => key).length;
    expect(kept).toBe(acknowledged);
    await reader.close();
  });

  // lmdb 3.5.6 wrote its error message past the end of a buffer, which aborted the process.
  test('a full disk during a checkpoint of large values does not crash the process or lose data', async () => {
    const dir = temporaryDir();
    if (!mount(['-t', 'tmpfs', '-o', 'size=100m', 'tmpfs', dir], dir)) {
      return leftOut('only root on Linux can mount a small file system');
    }
    const filler = join(dir, 'filler');
    for (const round of [1, 2, 3]) {
      const storage = await openStore({ dir: join(dir, 'data') });
      for (let i = 0; i < 70; i++) {
        storage.put(`key${round}-${i}`, new Uint8Array(100_000));
        await storage.commit();
      }
      expect(() => writeFileSync(filler, new Uint8Array(100 * 2 ** 20))).toThrow(/ENOSPC/);
      await expect(storage.close()).rejects.toMatchObject({ code: 'StorageFull' });
      rmSync(filler);
    }
    const reader = await openStore({ dir: join(dir, 'data') });
    expect(Array.from(reader.range('key', 'kez')).length).toBe(210);
    await reader.close();
  });

  test('a store opens on a disk that the copy of a killed compaction has filled', async () => {
    const dir = temporaryDir();
    if (!mount(['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', dir], dir)) {
      return leftOut('only root on Linux can mount a small file system');
    }
    await (await openStore({ dir })).close();
    mkdirSync(join(dir, 'compacting'));
    expect(() => writeFileSync(join(dir, 'compacting', 'data.mdb'), new Uint8Array(2 ** 21))).toThrow(/ENOSPC/);
    await openStore({ dir });
    expect(existsSync(join(dir, 'compacting'))).toBe(false);
  });

  test('no room to compact or to restore: StorageFull names the given directory, and nothing is left behind', async () => {
    const dir = temporaryDir();
    if (!mount(['-t', 'tmpfs', '-o', 'size=2500k', 'tmpfs', dir], dir)) {
      return leftOut('only root on Linux can mount a small file system');
    }
    const store = await open({ dir: join(dir, 'data') });
    for (let i = 0; i < 3; i++) await store.register(`k${i}`).set('x'.repeat(500_000));
    const backup = join(temporaryDir(), 'backup');
    await pipeline(store.backup(), createWriteStream(backup));
    await store.close();
    const code = 'StorageFull';
    await expect(compactLmdb(join(dir, 'data'))).rejects.toMatchObject({ code, facts: { dir: join(dir, 'data') } });
    const restoring = restore({ dir: join(dir, 'new'), files: [backup] });
    const message = expect.not.stringContaining('.restoring');
    await expect(restoring).rejects.toMatchObject({ code, message, facts: { dir: join(dir, 'new') } });
    expect([readdirSync(dir), existsSync(join(dir, 'data', 'compacting'))]).toEqual([['data'], false]);
  });
});

/** Opening fails with `code`, and neither the data nor the list of files has changed. */
async function expectUntouched(dir: string, code: string): Promise<void> {
  const path = join(dir, 'data.mdb');
  const before = readFileSync(path);
  const files = readdirSync(dir).filter((name) => name !== 'lock.mdb');
  for (const readOnly of [false, true]) await expect(openStore({ dir, readOnly })).rejects.toMatchObject({ code });
  expect(readFileSync(path).equals(before)).toBe(true);
  expect(readdirSync(dir).filter((name) => name !== 'lock.mdb')).toEqual(files);
}

/** The real lmdb, but with `fail` set every batch is rejected as lmdb rejects one whose transaction failed. */
function failingLmdb(cause: Error) {
  const faulty = {
    fail: false,
    load: async () => ({
      nativeAddon: (await thisMachine.load()).nativeAddon,
      open(options: Parameters<typeof openRaw>[0]) {
        const root = openRaw<Uint8Array, string>(options as never);
        const openDB = root.openDB.bind(root);
        root.openDB = ((name: string, dbOptions: object) => {
          const records = openDB<Uint8Array, string>(name, dbOptions);
          const batch = records.batch.bind(records);
          records.batch = (<T>(action: () => T) => {
            if (!faulty.fail) return batch(action);
            const error = new Error('Commit failed (see commitError for details)');
            return Promise.reject(Object.assign(error, { commitError: Promise.reject(cause) }));
          }) as typeof records.batch;
          return records;
        }) as typeof root.openDB;
        return root;
      },
    }),
  };
  return faulty;
}

/** Writes two keys a commit, and prints the number of each commit that was acknowledged. */
const READER_SOURCE = `
  import { openLmdb } from '${new URL('../../../../src/platform/storage/lmdb/lmdb.ts', import.meta.url).href}';
  const storage = await openLmdb({ dir: process.argv.at(-2), readOnly: true });
  storage.snapshot();
  process.stdout.write('ready\\n');
  setInterval(() => {}, 1000);`;

function writerSource(durability: string): string {
  return `
    import { openLmdb } from '${new URL('../../../../src/platform/storage/lmdb/lmdb.ts', import.meta.url).href}';
    const [dir, from = '0'] = process.argv.slice(-2);
    // Little at a time, so that it is looked into and killed in the middle of moves as well.
    const logPace = { directCommits: 3, moveBytes: 1_000, fileBytesMax: 3_000, sliceEntries: 7, turnMs: 0 };
    const storage = await openLmdb({ dir, durability: '${durability}' }, { logPace });
    for (let i = Number(from); ; i++) {
      storage.put('key' + i, Buffer.from('value ' + i));
      storage.put('half' + i, Buffer.from('value ' + i));
      await storage.commit();
      process.stdout.write(i + '\\n');
    }`;
}

interface Child {
  readonly process: ChildProcess;
  /** The next line that it prints. Fails when it ends instead. */
  line(): Promise<string>;
}

async function startChild(dir: string, source: string, from = '0'): Promise<Child> {
  const child = spawn(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', source, dir, from], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    process: child,
    async line() {
      const next = await lines.next();
      if (next.done === true) throw new Error('The child process ended before it was to');
      return next.value;
    },
  };
}

function kill(child: ChildProcess): Promise<void> {
  return new Promise((resolve) => {
    child.once('exit', () => resolve());
    child.kill('SIGKILL');
  });
}

function listenAt(path: string): Promise<void> {
  const server = createServer((socket) => socket.destroy());
  undo.push(() => server.close());
  return new Promise((resolve) => server.listen(path, resolve));
}

/** Mounts something on `dir`, until the test is over. False where that is not possible. */
function mount(options: string[], dir: string): boolean {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return false;
  if (spawnSync('mount', options, { stdio: 'ignore' }).status !== 0) return false;
  // Lazily: lmdb-js never closes what it has opened on a read-only file system.
  undo.push(() => spawnSync('umount', ['--lazy', dir], { stdio: 'ignore' }));
  return true;
}

/** Permissions do not bind root: for it a read-only mount of the directory on itself. */
function makeReadOnly(dir: string): boolean {
  if (process.platform === 'win32') return false;
  if (process.getuid?.() === 0) {
    return mount(['--bind', dir, dir], dir) && mount(['-o', 'remount,ro,bind', dir], dir);
  }
  chmodSync(dir, 0o555);
  undo.push(() => chmodSync(dir, 0o755));
  return true;
}

function leftOut(reason: string): void {
  console.info(`Left out: ${expect.getState().currentTestName}: ${reason}.`);
}
