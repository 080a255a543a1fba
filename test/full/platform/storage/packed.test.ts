/** The packed layout behaves like a plain ordered store, and never takes a corrupt pack for an empty one. */
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { corruptRecordError } from '../../../../crdts/errors/corruption.ts';
import { Engine } from '../../../../crdts/engine/engine.ts';
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import type { OrderedStore, RangeOptions } from '../../../../crdts/ordered/store.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { rowsOrGaps } from '../../../../src/core/inspect/readable.ts';
import { compact, openReadOnly, type Store } from '../../../../src/index.ts';
import { CorruptStorage } from '../../../../src/platform/storage/integrity/corrupt-storage.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { type StoredRecord, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { bytesOf, decodePack } from '../../../../crdts/packed/pack.ts';
import { PackedStore } from '../../../../crdts/packed/packed-store.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs, SEED } from '../../../support/effort.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { PAGE_BYTES, withKnownPages } from '../../../support/storage/pages.ts';
import { afterEachTidy, codeOf, codeThrown, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const END = '\u0100';
const mapKey = (name: string): string => `r\0\0${'0'}${name}\0m`;
const MAPS = [mapKey('a'), mapKey('ab'), mapKey('b'), `S\0\0\0\0\0\x01${mapKey('a')}`];
const OTHERS = ['c', 'i\0\0dots', `r\0\0${'0'}a\0r`, `r\0\0${'0'}a\0c`, 'r\0\0\x01node', 's'];

const listed = (store: OrderedStore, start = '', end = END, options: RangeOptions = {}): string[][] =>
  Array.from(store.range(start, end, options), ([key, value]) => [key, toByteString(value)]);

describe('the packed layout', () => {
  test('reads like a plain store after any writes, and leaves nothing behind', () => {
    for (let seed = 0; seed < runs(30); seed++) {
      const random = Random.of(SEED, seed);
      const [plain, below] = [new MemoryStore(), new MemoryStore()];
      let packed = new PackedStore(below);
      const fieldCount = random.pick([3, 8, 60]);
      const anyKey = (): string =>
        random.int(8) === 0
          ? random.pick(OTHERS)
          : random.pick(MAPS) + (random.int(30) === 0 ? '' : `0${random.int(fieldCount)}\0r`);
      const bound = (): string => random.pick(['', END, anyKey(), `${anyKey()}\0`, `${random.pick(MAPS)}\xff`]);
      const lengths = random.pick([[30], [0, 30, 30, 30, 400], [30, 30, 30, 700]]);
      for (let step = 0; step < 400; step++) {
        const key = anyKey();
        const value = Uint8Array.from({ length: random.pick(lengths) }, () => random.pick([0, 0, 1, 0xfe, 0xff]));
        const isDelete = random.int(step % 200 < 140 ? 6 : 1) === 0;
        for (const store of [plain, packed])
          if (isDelete) store.delete(key);
          else store.put(key, value);
        if (random.int(10) === 0) {
          packed.closeBatch();
          packed = new PackedStore(below);
        }
        const [read, start, end] = [anyKey(), bound(), bound()];
        const options = { reverse: random.int(2) === 0, limit: random.pick([0, 1, 2, 7, Infinity]) };
        const seen = (store: OrderedStore): string =>
          JSON.stringify([store.get(read)?.join(), listed(store, start, end, options)]);
        expect(seen(packed), `seed ${seed}, step ${step}`).toBe(seen(plain));
      }
      for (const [key] of listed(plain)) packed.delete(key as string);
      packed.closeBatch();
      expect(listed(below), `seed ${seed}`).toEqual([]);
    }
  });

  test('returns any record unchanged, and decodes any bytes', () => {
    const small = fc.array(fc.nat(4), { maxLength: 30 });
    const number = fc.oneof(fc.nat(3), fc.maxSafeNat());
    const entry = fc.record({
      actor: fc.constantFrom('a'.repeat(8), 'b'.repeat(8)),
      n: number,
      time: number,
      kind: fc.constantFrom('live', TOMBSTONE, 'omitted'),
      expires: fc.constantFrom(0, 0, 0, 9),
      body: fc.uint8Array({ maxLength: 3 }),
    });
    const record = fc.record({
      entries: fc.array(entry, { minLength: 1, maxLength: 2 }),
      causalContext: fc.option(number),
    });
    const value = fc.oneof(
      record.map((each) => bytesOf(each as unknown as StoredRecord)),
      small.map((bytes) => Uint8Array.from(bytes)),
    );
    fc.assert(
      fc.property(
        fc.array(value, { maxLength: 9 }),
        fc.constantFrom(0x50, 0x53, 0x6c, 0x6f),
        small,
        (values, tag, rest) => {
          const below = new MemoryStore();
          const packed = new PackedStore(below);
          values.forEach((bytes, at) => packed.put(`${MAPS[0]}0${at}\0r`, bytes));
          packed.closeBatch();
          expect(listed(new PackedStore(below)).map(([, bytes]) => bytes)).toEqual(values.map(toByteString));
          expect(() => decodePack(Uint8Array.of(tag, ...rest))).not.toThrow();
        },
      ),
      { seed: SEED, numRuns: runs(500) },
    );
  });

  test('keeps the loose records of a map whose pack has vanished', () => {
    const below = new MemoryStore();
    const [map] = MAPS as [string];
    const before = new PackedStore(below);
    for (let i = 0; i < 50; i++) before.put(`${map}0${i}\0r`, Uint8Array.of(i));
    before.closeBatch();
    below.delete(map);
    const after = new PackedStore(below);
    expect(listed(after)).toHaveLength(50);
    after.closeBatch();
    expect(new PackedStore(below).get(`${map}07\0r`)).toEqual(Uint8Array.of(7));
  });

  test.for(['ascending', 'descending'])(
    'deleting a large map in %s order searches it only a few times over',
    (order) => {
      // Like the write-ahead log, this store steps over deleted keys.
      const deleted = new MemoryStore();
      let stepCount = 0;
      const below = new (class extends MemoryStore {
        override delete(key: string): void {
          super.delete(key);
          deleted.put(key, Uint8Array.of(0));
        }
        override *range(start: string, end: string, options?: RangeOptions) {
          const found = [...super.range(start, end, options)];
          stepCount += [...deleted.range(start, found.at(-1)?.[0] ?? end)].length;
          yield* found;
        }
      })();
      const packed = new PackedStore(below);
      const keys = Array.from({ length: 1_000 }, (_, i) => `${mapKey('a')}0${1_000 + i}\0r`);
      for (const key of keys) packed.put(key, Uint8Array.of(1));
      for (const key of order === 'ascending' ? keys : keys.toReversed()) {
        packed.delete(key);
        packed.closeBatch();
      }
      expect([below.size, stepCount < 3 * keys.length]).toEqual([0, true]);
    },
  );

  test('stores a row of four fields in one entry, and with its dots in under 200 bytes', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    const rows = collection(store, defineCollection('tasks', { title: '', done: false, rank: 0, owner: '' }));
    await store.batch(() => {
      for (let i = 0; i < 1_000; i++) rows.insert({ id: `r${i}`, title: `Task number ${i}`, rank: i, owner: 'u1' });
    });
    await store.close();
    const file = new CorruptStorage(dir, join(dir, 'data.mdb'), 'records');
    expect(listed(file, mapKey('tasks/').slice(0, -2), 's')).toHaveLength(1_000);
    expect(listed(file).flat().join('').length).toBeLessThan(200 * 1_000);
    await file.close();
  });

  test('looks up a new row once in a batch that checks it before it writes it', () => {
    const below = new MemoryStore();
    const get = vi.spyOn(below, 'get');
    const packed = new PackedStore(below);
    const keys = MAPS.map((map) => `${map}0x\0r`);
    for (const key of keys) expect(packed.get(key)).toBeUndefined();
    for (const key of keys) packed.put(key, Uint8Array.of(1));
    expect(get).toHaveBeenCalledTimes(MAPS.length);
    for (const key of keys) expect(packed.get(key)).toEqual(Uint8Array.of(1));
  });

  test('a checkpoint of ascending rows fills most of each page', async () => {
    const dir = await withKnownPages(temporaryDir());
    const storage = await openLmdb({ dir }, { logPace: { directCommits: 0 } });
    // LMDB itself fills only the pages at the end of the file's keys.
    storage.put('z', Uint8Array.of(1));
    await storage.commit();
    for (let i = 10_000; i < 30_000; i++) storage.put(`${mapKey(`${i}`)}0x\0r`, new Uint8Array(70));
    await storage.close();
    // An entry takes 100 bytes of its page. Half-empty pages would take 200.
    expect(statSync(join(dir, 'data.mdb')).size / 20_000).toBeLessThan(165);
  });

  test('shows only durable records once a commit has failed', async () => {
    const storage = await openLmdb({ dir: temporaryDir(), mapSizeMax: 2 ** 20 });
    const key = `${mapKey('a')}0x\0r`;
    storage.put(key, Uint8Array.of(1));
    await storage.commit();
    storage.put('large', new Uint8Array(2 ** 21));
    storage.put(key, Uint8Array.of(2));
    await expect(storage.commit()).rejects.toMatchObject({ code: 'StorageFull' });
    expect(storage.get(key)).toEqual(Uint8Array.of(1));
    await storage.close();
  });
});

describe('a corrupt pack', () => {
  const LISTEN = { port: 0, host: '127.0.0.1' };

  function fill(store: Store): Promise<unknown> {
    return Promise.resolve(
      store.batch(() => {
        for (const key of ['a', 'b', 'c']) {
          store.map(key).set(`only in ${key}`, 1);
          store.map(key).field('tags').set().add('x');
        }
      }),
    );
  }

  /** Changes the length of the first field name in the pack of `b`. */
  function spoil(dir: string): void {
    const path = join(dir, 'data.mdb');
    const [whole, spoilt] = ['\x0c0only in b\0r', '\x7f0only in b\0r'];
    const file = readFileSync(path).toString('latin1');
    expect(file).toContain(whole);
    writeFileSync(path, fromByteString(file.replaceAll(whole, spoilt)));
  }

  test('throws RecordDamaged for every read of its map, and a salvage names its key', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    await fill(store);
    await store.close();
    spoil(dir);
    const view = await openReadOnly({ dir });
    const map = view.map('b');
    for (const read of [() => map.get('only in b'), () => map.toObject(), () => [...map.field('tags').set()]])
      expect(codeThrown(read)).toBe('RecordDamaged');
    expect([view.map('a').get('only in a'), view.map('c').get('only in c')]).toEqual([1, 1]);
    const { items } = await view.inspect().list({ hasValues: true });
    expect(items.map(({ name, isDamaged }) => `${name} ${isDamaged === true}`).toSorted()).toEqual([
      'a false',
      'b true',
      'c false',
    ]);
    await view.close();
    const storage = await openLmdb({ dir, readOnly: true });
    expect([...rowsOrGaps(new Engine(storage), '0b\0m0tags', '0b\0m0tags\xff')]).toEqual([['0b\0m', null]]);
    await storage.close();
    const findings = await findingsInDir(dir);
    expect(findings).not.toEqual([]);
    await compact({ dir });
    expect(await findingsInDir(dir)).toEqual(findings);
    expect((await compact({ dir, salvage: true })).lost).toMatchObject({ records: 2, keys: ['b'] });
    expect(await findingsInDir(dir)).toEqual([]);
  });

  test('ends a large delete within its map', async () => {
    const dir = temporaryDir();
    const storage = await openLmdb({ dir });
    const rows = storage.rowAccess!;
    const { range } = rows;
    let isCorrupt = false;
    // What `PackedStore` throws for a range within a map whose pack is corrupt.
    vi.spyOn(rows, 'range').mockImplementation((start, end, options) => {
      if (isCorrupt && start.startsWith(`${mapKey('b')}0tags`)) throw corruptRecordError('0b\0m');
      return range(start, end, options);
    });
    const store = await openStore({ storage });
    const tags = store.map('b').field('tags').set();
    await store.batch(() => Array.from({ length: 3_000 }, (_, i) => tags.add(i)));
    const removal = tags.clear();
    isCorrupt = true;
    await expect(Promise.resolve(removal)).rejects.toMatchObject({ code: 'RecordDamaged' });
  });

  test('is fetched again from a peer', async () => {
    const dir = temporaryDir();
    const peer = await openStore({ storage: 'memory', listen: LISTEN });
    await fill(peer);
    const first = await openStore({ dir, join: [peer.address as string] });
    await until(() => first.map('c').get('only in c') === 1);
    await first.synced();
    await first.close();
    spoil(dir);
    const store = await openStore({ dir, join: [peer.address as string] });
    const read = (): unknown => store.map('b').get('only in b');
    await until(() => codeThrown(read) === undefined && read() === 1);
    await store.synced();
    expect(store.map('b').toObject()).toEqual(peer.map('b').toObject());
    await store.close();
    expect(await findingsInDir(dir)).toEqual([]);
  });

  test('on a corrupt page loses only what is reported, and a reader gets past it', async () => {
    const home = await withKnownPages(temporaryDir());
    const storage = await openLmdb({ dir: home });
    for (let map = 0; map < 40; map++)
      for (let field = 0; field < (map % 4 === 0 ? 120 : 5); field++)
        storage.put(
          `${mapKey(`m${map}`)}0${field}\0r`,
          Buffer.alloc(field > 0 && field < 4 && map % 3 === 0 ? 1_500 : 60, field),
        );
    await storage.commit();
    const all = listed(storage).map(([key]) => key as string);
    await storage.close();
    const whole = readFileSync(join(home, 'data.mdb'));
    let lossCount = 0;
    const pageCount = whole.length / PAGE_BYTES;
    // Pages that were written together mostly hold neighbouring keys, so two of them make one gap follow another.
    const spans = [1, 2].flatMap((count) => Array.from({ length: pageCount - 1 - count }, (_, i) => [2 + i, count]));
    for (const [page, count] of spans as [number, number][]) {
      const dir = temporaryDir();
      writeFileSync(
        join(dir, 'data.mdb'),
        Buffer.from(whole).fill(0xff, page * PAGE_BYTES, (page + count) * PAGE_BYTES),
      );
      const view = await openLmdb({ dir, readOnly: true });
      const read: string[] = [];
      const gaps: { start: string; end: string }[] = [];
      for (let start: string | undefined = ''; start !== undefined; ) {
        try {
          for (const [key] of view.range(start, END)) read.push(key);
          start = undefined;
        } catch (error) {
          const gap = (error as HearsayError).facts as { start: string; end: string };
          expect([codeOf(error), gap.end > (start as string)], `page ${page}`).toEqual(['PageDamaged', true]);
          gaps.push(gap);
          start = gap.end;
        }
      }
      const lost = all.filter((key) => !read.includes(key));
      expect(read, `page ${page}`).toEqual(all.filter((key) => !lost.includes(key)));
      expect(lost.length, `page ${page}`).toBeLessThan(80 * count);
      expect(lost.length > 0 && gaps.length === 0, `page ${page}`).toBe(false);
      for (const key of lost)
        expect(
          codeThrown(() => view.get(key)),
          `page ${page}`,
        ).toBe('PageDamaged');
      for (const key of lost)
        expect(
          codeThrown(() => listed(view, key, `${key}\0`)),
          key,
        ).toBe('PageDamaged');
      lossCount += Math.sign(lost.length);
      await view.close();
      rmSync(join(dir, 'data.mdb'));
    }
    expect(lossCount).toBeGreaterThan(10);
  });
});
