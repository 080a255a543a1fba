/**
 * The write-ahead log, on a simulated disk that can end a run at any call. Power losses, kills and I/O errors hit one
 * disk repeatedly, also during recovery. Other tests cover external readers, for which the log and LMDB change while
 * they read.
 */
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { compactLmdb } from '../../../../src/platform/storage/lmdb/compact.ts';
import type { Storage } from '../../../../src/platform/storage/contract.ts';
import { DiskRoom } from '../../../../src/platform/storage/disk-room.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { PackedStore } from '../../../../crdts/packed/packed-store.ts';
import { type LogPace, LoggedStorage } from '../../../../src/platform/storage/wal/logged-storage.ts';
import { snapshotOf } from '../../../../src/platform/storage/wal/read-only-view.ts';
import { recover, takeOver } from '../../../../src/platform/storage/wal/recovery.ts';
import type { Tree } from '../../../../src/platform/storage/wal/tree.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { listed, text } from '../../../support/storage/storage.contract.ts';
import { runs } from '../../../support/effort.ts';
import { formatOf, putFormat } from '../../../support/storage/format.ts';
import { afterEachTidy, codeOf, later, temporaryDir } from '../../../support/stores.ts';
import { EMPTY, type End, type Platter, TornDisk } from '../../../support/storage/torn-disk.ts';

afterEachTidy();

const ENDS: readonly End[] = ['power cut', 'kill', 'failure'];
/** Three are fields of one map, and so share a pack. */
const KEYS = ['a', 'b', 'd', 'da', 'r', 's', ...['x', 'y', 'z'].map((field) => `r\0\0${0}map\0m0${field}\0r`)];

type Contents = readonly string[];

/** What was there after each commit of all runs. */
class History {
  readonly states: Contents[] = [[]];
  /** The last commit that was acknowledged. */
  acknowledged = 0;
  readonly #contents = new Map<Key, string>();

  /** Writes some keys, and notes what there is then. */
  write(storage: Storage, random: Random): number {
    const number = this.states.length;
    for (let count = random.between(1, 4); count > 0; count--) {
      const key = random.pick(KEYS);
      if (random.int(4) === 0) {
        storage.delete(key);
        this.#contents.delete(key);
      } else {
        const value = `${number} ${'x'.repeat(random.int(random.pick([4, 200])))}`;
        storage.put(key, Buffer.from(value));
        this.#contents.set(key, value);
      }
    }
    this.states.push([...this.#contents.keys()].toSorted().map((key) => `${key}=${this.#contents.get(key)}`));
    return number;
  }

  /** Which state this is, from `first` on. Equal ones follow each other: the last of them. */
  find(contents: Contents, first: number): number {
    const sought = contents.join('\n');
    return this.states.findLastIndex((state, i) => i >= first && state.join('\n') === sought);
  }

  /** What was written later is gone. */
  goOnFrom(number: number): void {
    this.states.length = number + 1;
    this.acknowledged = number;
    this.#contents.clear();
    for (const entry of this.states[number] as Contents) {
      const at = entry.indexOf('=');
      this.#contents.set(entry.slice(0, at), entry.slice(at + 1));
    }
  }
}

const paceOf = (random: Random) => ({
  directCommits: random.int(3),
  moveBytes: random.pick([1, 100, 1_000]),
  fileBytesMax: random.pick([100, 1_000, 5_000]),
  fileEntriesMax: random.pick([8, 1_000, 1_000]),
  sliceEntries: random.pick([1, 2, 5]),
  turnMs: 0,
  largeBytes: random.pick([0, 200, Infinity]),
  largeEntryBytes: random.pick([0, 100]),
});

async function openOn(disk: TornDisk, isRelaxed: boolean, random: Random): Promise<Storage> {
  // As before a store is compacted.
  if (random.int(4) === 0) await recover('/data', disk.tree, disk.files, 2);
  return new LoggedStorage(disk.tree, disk.files, {
    left: await takeOver('/data', disk.tree, disk.files),
    dir: '/data',
    isRelaxed,
    afterClose: async () => {},
    pace: paceOf(random),
  });
}

/** Commits until the run ends, or closes before that. */
async function writeOn(storage: Storage, history: History, random: Random): Promise<void> {
  const commits: Promise<void>[] = [];
  for (let count = random.int(60); count > 0; count--) {
    const number = history.write(storage, random);
    const commit = storage.commit().then(() => void (history.acknowledged = Math.max(history.acknowledged, number)));
    commit.catch(() => {});
    commits.push(commit);
    if (random.int(3) > 0) await commit;
    if (random.int(5) === 0) storage.snapshot().close();
    if (random.int(5) === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  await Promise.all(commits);
  if (random.int(2) === 0) await storage.close();
}

/** What the next start finds. */
async function recovered(platter: Platter): Promise<{ contents: Contents; platter: Platter }> {
  const disk = new TornDisk(platter, new Random(0), 'kill', -1);
  await recover('/data', disk.tree, disk.files, 2);
  return {
    contents: [...new PackedStore(disk.tree.snapshot()).range('', '\u0100')].map(
      ([key, value]) => `${key}=${text(value)}`,
    ),
    platter: disk.platter(),
  };
}

describe('[log-first] the write-ahead log', () => {
  for (const isRelaxed of [false, true]) {
    test(`${isRelaxed ? 'relaxed' : 'strict'}: a crash at any point leaves a prefix of whole commits that includes all durable ones`, async () => {
      const ended = new Map<string, number>();
      for (let seed = 1; seed <= runs(400); seed++) {
        const random = Random.of(seed, isRelaxed ? 1 : 0);
        const history = new History();
        let platter = EMPTY;
        for (let run = 0; run < 4; run++) {
          const end = random.pick(ENDS);
          const disk = new TornDisk(platter, random, end, random.int(random.pick([10, 60, 300])));
          let since = history.acknowledged;
          const code = await openOn(disk, isRelaxed, random)
            .then((storage) => {
              // What was not promised may have been lost since the last run was looked at.
              history.goOnFrom(history.find(listed(storage), since));
              since = history.acknowledged;
              return writeOn(storage, history, random);
            })
            .then(
              () => 'over',
              (error: unknown) => (error as { code?: string }).code ?? String(error),
            );
          ended.set(`${end}: ${code}`, (ended.get(`${end}: ${code}`) ?? 0) + 1);
          const before = disk.platter();
          const found = await recovered(before);
          const number = history.find(found.contents, isRelaxed && end !== 'kill' ? since : history.acknowledged);
          expect(number, `seed ${seed}, run ${run}, ${end}: ${found.contents.join(' ')}`).toBeGreaterThanOrEqual(0);
          // The next start may come upon the log, and be ended as well.
          platter = random.int(2) === 0 ? before : found.platter;
          if (platter !== before) history.goOnFrom(number);
          else if (isRelaxed) history.acknowledged = since;
        }
      }
      expect(Math.min(...ENDS.map((end) => ended.get(`${end}: StorageFailed`) ?? 0))).toBeGreaterThan(runs(400) / 10);
    });
  }
});

test('[log-first] a disk that is full now and then fails no commit, and a crash meanwhile loses no durable one', async () => {
  let stallCount = 0;
  for (let seed = 1; seed <= runs(60); seed++) {
    const random = Random.of(seed, 2);
    const history = new History();
    let platter = EMPTY;
    for (const end of ['kill', 'power cut', 'kill'] as const) {
      const disk = new TornDisk(platter, random, end, 20 + random.int(200));
      disk.isFull = () => random.int(8) === 0;
      let freeBytes = 0;
      const room = new DiskRoom('/data', { measure: () => ({ freeBytes: freeBytes++, totalBytes: 0 }), pollMs: 1 });
      room.stall.follow(() => (stallCount += Number(room.stall.error !== undefined)));
      const left = await takeOver('/data', disk.tree, disk.files);
      const settings = { dir: '/data', isRelaxed: false, afterClose: async () => {}, pace: paceOf(random) };
      const storage = new LoggedStorage(disk.tree, disk.files, { ...settings, left, room });
      const close = vi.spyOn(storage, 'close');
      history.goOnFrom(history.find(listed(storage), history.acknowledged));
      const code = await writeOn(storage, history, random).catch(codeOf);
      // Only closing gives up on a full disk.
      if (code === 'StorageFull') expect(close, `seed ${seed}`).toHaveBeenCalled();
      room.end();
      platter = disk.platter();
      const { contents } = await recovered(platter);
      expect(history.find(contents, history.acknowledged), `seed ${seed}`).toBeGreaterThanOrEqual(0);
    }
  }
  expect(stallCount).toBeGreaterThan(runs(60));
});

describe('checkpoints that fall behind', () => {
  const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

  /** Commits a key at a time, while no move ends, until one has to wait. Then it is killed. */
  async function fillLog(
    platter: Platter,
    pace: Partial<LogPace>,
  ): Promise<{ platter: Platter; found: number; written: number }> {
    const disk = new TornDisk(platter, new Random(1), 'kill', -1);
    const tree: Tree = {
      ...disk.tree,
      write: (entries, note) => (note?.has === 0 ? disk.tree.write(entries, note) : new Promise(() => {})),
    };
    const left = await takeOver('/data', tree, disk.files);
    const settings = { dir: '/data', isRelaxed: false, afterClose: async () => {}, left };
    const storage = new LoggedStorage(tree, disk.files, { ...settings, pace: { directCommits: 0, ...pace } });
    const found = listed(storage).length;
    let written = 0;
    for (; written < 1_000; written++) {
      storage.put(`key${found + written}`, Buffer.alloc(10));
      if (!(await Promise.race([storage.commit().then(() => true), nextTurn()]))) break;
    }
    return { platter: disk.platter(), found, written };
  }

  test('block writers at the entry limit, however small the entries are', async () => {
    // The one with which the log begins, half a file that is being moved, and a full one.
    expect((await fillLog(EMPTY, { fileEntriesMax: 100 })).written).toBe(1 + 50 + 100);
  });

  test('allow reads and writes after a kill with a full log, which stays bounded through further kills', async () => {
    const pace = { fileBytesMax: 3_000 };
    const first = await fillLog(EMPTY, pace);
    const second = await fillLog(first.platter, pace);
    expect(second.found).toBe(first.written);
    expect(second.written).toBeGreaterThan(10);
    const third = await fillLog(second.platter, pace);
    expect(third).toMatchObject({ found: first.written + second.written, written: 0 });
  });
});

/** Bytes of a file as they are read from the front while somebody writes: the rest is from later. */
const readAcross = (earlier: Buffer, later: Buffer, at: number): Buffer =>
  Buffer.concat([earlier.subarray(0, at), later.subarray(Math.min(at, earlier.length))]);

describe('[half-moved] an external reader of the log and LMDB', () => {
  test('sees one consistent state with all earlier durable writes, despite concurrent writes and checkpoints', async () => {
    let read = 0;
    let again = 0;
    for (let seed = 1; seed <= runs(150); seed++) {
      const random = Random.of(seed, 2);
      const history = new History();
      const disk = new TornDisk(EMPTY, random, 'kill', -1);
      const storage = await openOn(disk, random.int(2) === 0, random);
      let isOver = false;
      const pause = async (): Promise<void> => {
        for (let turns = random.int(random.pick([2, 12])); turns > 0; turns--) {
          if (random.int(2) === 0) await Promise.resolve();
          else await new Promise((resolve) => setImmediate(resolve));
        }
      };
      const reading = (async () => {
        while (!isOver) {
          await pause();
          const since = history.acknowledged;
          // The first time he is slow; then the writer would have to be as quick again.
          const first = disk.files.read();
          await pause();
          const second = disk.files.read();
          await pause();
          const slow =
            first === null || second === null
              ? first
              : ([0, 1].map((turn) => {
                  const [earlier, later] = [first[turn] as Buffer, second[turn] as Buffer];
                  return readAcross(earlier, later, random.int(earlier.length + 1));
                }) as [Buffer, Buffer]);
          let tries = 0;
          const snapshot = snapshotOf('/data', disk.tree, { read: () => (tries++ === 0 ? slow : disk.files.read()) });
          const contents = listed(new PackedStore(snapshot));
          expect(history.find(contents, since), `seed ${seed}: ${contents.join(' ')}`).toBeGreaterThanOrEqual(0);
          read++;
          if (tries > 1) again++;
        }
      })();
      for (let i = 0; i < 80; i++) {
        const number = history.write(storage, random);
        const commit = storage.commit().then(() => void (history.acknowledged = number));
        if (random.int(3) > 0) await commit;
        await pause();
      }
      await storage.close();
      isOver = true;
      await reading;
    }
    expect(Math.min(again, read - again)).toBeGreaterThan(runs(150) / 2);
  });
});

describe('a directory with a log', () => {
  const COMMITS = 20;
  const all = Array.from({ length: COMMITS }, (_, i) => `key${String(i).padStart(2, '0')}=value ${i}`);

  /** As a node leaves it that is killed: a copy from under one that is at work. */
  async function left(): Promise<string> {
    const [dir, copy] = [temporaryDir(), temporaryDir()];
    const logPace = { directCommits: 4, moveBytes: Infinity, fileBytesMax: Infinity, sliceEntries: 10, turnMs: 0 };
    const storage = await openLmdb({ dir }, { logPace });
    later(() => storage.close());
    for (const entry of all) {
      const [key = '', value = ''] = entry.split('=');
      storage.put(key, Buffer.from(value));
      await storage.commit();
    }
    for (const name of ['data.mdb', 'log.0', 'log.1']) cpSync(join(dir, name), join(copy, name));
    return copy;
  }

  async function look(dir: string): Promise<unknown> {
    const storage = await openLmdb({ dir, readOnly: true });
    try {
      return listed(storage);
    } catch (error) {
      return codeOf(error);
    } finally {
      await storage.close();
    }
  }

  test('is read completely and unchanged, and has no log once a writer has opened and closed it', async () => {
    const dir = await left();
    const before = readFileSync(join(dir, 'data.mdb'));
    expect(await look(dir)).toEqual(all);
    expect(readFileSync(join(dir, 'data.mdb')).equals(before)).toBe(true);
    const storage = await openLmdb({ dir });
    expect(listed(storage)).toEqual(all);
    await storage.close();
    expect(readdirSync(dir).toSorted()).toEqual(['closed', 'data.mdb', 'lock.mdb']);
    expect(await look(dir)).toEqual(all);
  });

  test('is compacted including the contents of the log', async () => {
    const dir = await left();
    await compactLmdb(dir);
    expect(await look(dir)).toEqual(all);
    expect(readdirSync(dir)).not.toContain('log.0');
  });

  test('whose last frame is truncated at any point keeps all earlier frames', async () => {
    const dir = await left();
    const log = readFileSync(join(dir, 'log.0'));
    const end = log.indexOf('value 19') + 'value 19'.length;
    const begin = log.indexOf('value 18') + 'value 18'.length;
    for (let at = begin; at <= end; at += 3) {
      const copy = temporaryDir();
      cpSync(dir, copy, { recursive: true });
      writeFileSync(join(copy, 'log.0'), log.subarray(0, at));
      expect(await look(copy), `${at}`).toEqual(at < end ? all.slice(0, -1) : all);
      await (await openLmdb({ dir: copy })).close();
      expect(await look(copy), `${at}`).toEqual(at < end ? all.slice(0, -1) : all);
    }
  });

  test('[log-first] keeps nothing of a truncated frame once a writer continues', async () => {
    const dir = await left();
    const file = join(dir, 'log.0');
    const log = readFileSync(file);
    const begin = log.indexOf('value 18') + 'value 18'.length;
    // The next frame will begin with these very bytes.
    writeFileSync(file, log.fill(0, begin, begin + 8));
    const storage = await openLmdb({ dir });
    later(() => storage.close());
    expect(listed(storage)).toEqual(all.slice(0, -1));
    expect(readFileSync(file).includes('value 19')).toBe(false);
  });

  test('whose log is corrupt before its end is refused, byte for byte untouched, and a salvage keeps the rest', async () => {
    const dir = await left();
    const file = join(dir, 'log.0');
    const log = readFileSync(file);
    log[log.indexOf('value 12') + 1]! ^= 1;
    writeFileSync(file, log);
    const data = readFileSync(join(dir, 'data.mdb'));
    expect(await look(dir)).toBe('PageDamaged');
    await expect(openLmdb({ dir })).rejects.toMatchObject({
      code: 'PageDamaged',
      message: expect.stringMatching(/log.*--salvage/s),
    });
    await expect(compactLmdb(dir)).rejects.toMatchObject({ code: 'PageDamaged' });
    expect([readFileSync(file).equals(log), readFileSync(join(dir, 'data.mdb')).equals(data)]).toEqual([true, true]);
    await compactLmdb(dir, () => {});
    expect(await look(dir)).toEqual(all.filter((entry) => !entry.endsWith('value 12')));
    await (await openLmdb({ dir })).close();
  });

  test('without its log is StorageTorn, and untouched', async () => {
    const dir = await left();
    const data = readFileSync(join(dir, 'data.mdb'));
    for (const name of ['log.0', 'log.1']) rmSync(join(dir, name));
    expect(await look(dir)).toBe('StorageTorn');
    await expect(openLmdb({ dir })).rejects.toMatchObject({ code: 'StorageTorn' });
    expect(readFileSync(join(dir, 'data.mdb')).equals(data)).toBe(true);
  });

  test('writes a commit of many large values directly to LMDB, and keeps its order with logged commits', async () => {
    const dir = temporaryDir();
    const storage = await openLmdb({ dir }, { logPace: { directCommits: 0 } });
    const put = async (count: number, length: number, byte: number): Promise<void> => {
      for (let i = 0; i < count; i++) storage.put(`key${i}`, Buffer.alloc(length, byte));
      await storage.commit();
    };
    const logged = (): number => Math.max(...['log.0', 'log.1'].map((name) => statSync(join(dir, name)).size));
    await put(1, 10, 1);
    await put(100, 100, 2);
    const before = logged();
    for (let byte = 3; byte < 6; byte++) await put(90, 100_000, byte);
    expect(logged()).toBe(before);
    await put(80, 10, 6);
    const found = [storage.get('key0'), storage.get('key85'), storage.get('key95')];
    expect(found.map((value) => [value?.length, value?.[0]])).toEqual([
      [10, 6],
      [100_000, 5],
      [100, 2],
    ]);
    await storage.close();
  });

  test('[old-builds] of format 2, left by an earlier build that was killed, opens with all its data', async () => {
    const dir = await left();
    await putFormat(dir, 'hearsay 2');
    expect(await look(dir)).toEqual(all);
    const storage = await openLmdb({ dir });
    expect(listed(storage)).toEqual(all);
    await storage.close();
    expect(await formatOf(dir)).toBe('hearsay 9');
    expect(await look(dir)).toEqual(all);
  });
});
