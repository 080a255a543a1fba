/**
 * Partly corrupt records: the row can be read, but a value or its name is invalid. The remainder is never returned as
 * the record, and other records stay readable.
 *
 * The tests replace one byte of some strings with invalid UTF-8, wherever the store has them, as a corrupt page would.
 */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { compact, type ExportedItem, open, openReadOnly, type Store, type WatchChange } from '../../../../src/index.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, codeOf, codeThrown, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const spoilt = (bytes: string): string => bytes.replaceAll('MARKER', 'MARK\xffR');

/** As `sed` in the file: of values, of elements in names, and of what refers to those. */
function spoil(storage: OrderedStore): void {
  for (const [key, value] of [...storage.range('', '\xff')]) {
    const text = toByteString(value);
    if (spoilt(key) === key && spoilt(text) === text) continue;
    storage.delete(key);
    storage.put(spoilt(key), fromByteString(spoilt(text)));
  }
}

/** The chain of a counter has other totals than anybody can read. */
function spoilCounter(storage: OrderedStore, key: string): void {
  const name = `r\0\0${typed(keyPrefix(key), 'counter')}`;
  const row = storage.get(name) as Uint8Array;
  // Three numbers of one byte each; the last one now goes on where nothing follows.
  storage.put(
    name,
    Uint8Array.from(row, (byte, i) => (i === row.length - 1 ? 0x80 : byte)),
  );
}

function fill(store: Pick<Store, 'batch' | 'register' | 'counter' | 'set' | 'map' | 'list'>): void {
  store.batch(() => {
    store.register('a').set('whole');
    store.register('b').set('MARKER');
    store.counter('c').add(3);
    store.set('d').add('MARKER');
    store.set('d').add('whole');
    store.map('e').set('bad', { text: ['MARKER'] });
    store.map('e').set('good', 1);
    store.list('f').push('MARKER');
    store.list('f').push('whole');
    store.register('z').set('whole');
  });
}

const DAMAGED = ['b', 'c', 'd', 'e', 'f'];

async function damagedStore(): Promise<{ store: Store; storage: FaultStorage }> {
  const storage = new FaultStorage();
  const store = await openStore({ storage });
  fill(store);
  await store.flush();
  spoil(storage);
  spoilCounter(storage, 'c');
  await storage.commit();
  return { store, storage };
}

/** What is given before the end, and the error that is the end. */
async function allOf<Item>(items: AsyncIterable<Item>): Promise<{ all: Item[]; error: unknown }> {
  const all: Item[] = [];
  try {
    for await (const item of items) all.push(item);
    return { all, error: undefined };
  } catch (error) {
    return { all, error };
  }
}

const codeRejected = (promise: Promise<unknown>): Promise<unknown> => promise.then(() => undefined, codeOf);

describe('a corrupt value', () => {
  test('throws RecordDamaged when it is read, and other values stay readable', async () => {
    const { store } = await damagedStore();
    const reads: Record<string, () => unknown> = {
      register: () => store.register('b').get(),
      conflicts: () => store.register('b').conflicts(),
      counter: () => store.counter('c').get(),
      set: () => [...store.set('d')],
      field: () => store.map('e').get('bad'),
      map: () => store.map('e').toObject(),
      list: () => store.list('f').slice(),
      item: () => store.list('f').get(0),
      scan: () => [...store.scan('b')].map(({ value }) => value()),
    };
    for (const [name, read] of Object.entries(reads)) expect(codeThrown(read), name).toBe('RecordDamaged');
    expect([...store.keys()]).toEqual(['a', 'b', 'c', 'd', 'e', 'f', 'z']);
    expect(store.register('a').get()).toBe('whole');
    expect(store.map('e').get('good')).toBe(1);
    expect(store.set('d').has('whole')).toBe(true);
    expect(store.list('f').get(1)).toBe('whole');
  });

  test('is flagged in listings, which continue, and throws RecordDamaged when requested alone', async () => {
    const { store } = await damagedStore();
    const inspector = store.inspect();
    for (const reverse of [false, true]) {
      const { items } = await inspector.list({ hasValues: true, reverse });
      expect(
        items
          .filter(({ isDamaged }) => isDamaged === true)
          .map(({ name }) => name)
          .toSorted(),
      ).toEqual(DAMAGED);
      // No part of one is taken for the whole.
      expect(
        items
          .filter(({ value }) => value !== undefined)
          .map(({ name }) => name)
          .toSorted(),
      ).toEqual(['a', 'z']);
      expect(items).toHaveLength(7);
    }
    const fields = await inspector.list({ key: 'e', hasValues: true });
    expect(fields.items).toEqual([
      { name: 'good', type: 'register', value: 1 },
      { name: 'bad', type: 'register', isDamaged: true },
    ]);
    expect((await inspector.list({ hasSizes: true })).items).toHaveLength(7);
    for (const key of DAMAGED) {
      expect(await codeRejected(inspector.things(key)), key).toBe('RecordDamaged');
      expect(await codeRejected(inspector.explain(key)), key).toBe('RecordDamaged');
    }
    expect(await codeRejected(inspector.whole('e', { type: 'map' }))).toBe('RecordDamaged');
    expect(await codeRejected(inspector.elements('d', { type: 'set' }))).toBe('RecordDamaged');
    expect((await inspector.explain('a')).items).toHaveLength(1);
  });

  test('does not stop `find` from reporting other records', async () => {
    const { store } = await damagedStore();
    await store.register('soon').set(1, { ttlMs: 60_000 });
    expect((await store.inspect().find({ what: 'expiring' })).items.map(({ key }) => key)).toEqual(['soon']);
    const { items } = await store.inspect().find({ what: 'large', bytes: 1 });
    expect(items.filter(({ isDamaged }) => isDamaged !== true).map(({ key }) => key)).toContain('z');
    const conflicts = await store.inspect().find({ what: 'conflicts' });
    expect(conflicts.items.map(({ key, isDamaged }) => [key, isDamaged])).toEqual(DAMAGED.map((key) => [key, true]));
  });

  test('is left out of an export, and named at its end', async () => {
    const { store } = await damagedStore();
    const { all, error } = await allOf<ExportedItem>(store.export());
    expect(all.map(({ key }) => key)).toEqual(['a', 'd', 'e', 'f', 'z']);
    expect(error).toMatchObject({ code: 'RecordDamaged', facts: { damaged: 5, keys: DAMAGED } });
  });

  test('is reported to a watch without its value, and later changes still arrive', async () => {
    const { store } = await damagedStore();
    const seen: WatchChange[] = [];
    for await (const item of store.watch('', { since: 'start' })) {
      if (item.type === 'listing-ends') break;
      if (item.type !== 'listing-begins') seen.push(item);
    }
    const told = seen.map((item) => [item.key, codeThrown(() => item.value) ?? 'read']);
    expect(told).toContainEqual(['b', 'RecordDamaged']);
    expect(told).toContainEqual(['c', 'RecordDamaged']);
    expect(told.at(-1)).toEqual(['z', 'read']);
  });

  test('may be written over and removed', async () => {
    const { store } = await damagedStore();
    await store.register('b').set('anew');
    expect(store.register('b').get()).toBe('anew');
    // Also what it had been is no riddle to who asks why.
    expect((await store.inspect().explain('b')).items).toMatchObject([{ value: 'anew' }]);
    for (const key of ['d', 'e', 'f']) await store.delete(key);
    expect([...store.keys()]).toEqual(['a', 'b', 'c', 'z']);
    expect(await store.import([{ key: 'b', type: 'register', value: 'imported' }])).toMatchObject({ written: 1 });
  });

  test('in a counter fails the writes that must read it, and their whole batch', async () => {
    const { store } = await damagedStore();
    const before = store.register('a').get();
    const writes: Record<string, () => unknown> = {
      delete: () => store.delete('c'),
      reset: () => store.counter('c').reset(),
      batch: () =>
        store.batch(() => {
          store.register('a').set('half');
          store.counter('c').reset();
        }),
    };
    for (const [name, write] of Object.entries(writes)) expect(codeThrown(write), name).toBe('RecordDamaged');
    expect(store.register('a').get()).toBe(before);
    await store.counter('other').add(1);
    expect(store.counter('other').get()).toBe(1);
  });

  test('makes a backup fail', async () => {
    const { store } = await damagedStore();
    expect((await allOf(store.backup())).error).toMatchObject({ code: 'RecordDamaged' });
  });

  test('is repaired from a member that has it', async () => {
    const storage = new FaultStorage();
    const other = await openStore({ listen: { port: 0 }, storage: 'memory' });
    const store = await openStore({ storage, join: [other.address as string] });
    fill(store);
    await store.flush();
    await until(() => other.has('z') && store.status().sync === 'in sync');
    const name = `r\0\0${typed(keyPrefix('b'), 'register')}`;
    storage.put(name, fromByteString(spoilt(toByteString(storage.get(name) as Uint8Array))));
    expect(codeThrown(() => store.register('b').get())).toBe('RecordDamaged');
    await until(() => codeThrown(() => store.register('b').get()) === undefined);
    expect(store.register('b').get()).toBe('MARKER');
    await until(() => store.status().fingerprint === other.status().fingerprint);
    expect(other.register('b').get()).toBe('MARKER');
  }, 30_000);
});

describe('a directory with corrupt values', () => {
  async function damagedDir(): Promise<string> {
    const dir = join(temporaryDir(), 'data');
    const store = await open({ dir });
    fill(store);
    await store.close();
    const storage = await openLmdb({ dir });
    spoil(storage);
    spoilCounter(storage, 'c');
    await storage.close();
    return dir;
  }

  test('gives the same results as a node', async () => {
    await using looked = await openReadOnly({ dir: await damagedDir() });
    expect(codeThrown(() => looked.register('b').get())).toBe('RecordDamaged');
    expect((await looked.inspect().list({ hasValues: true })).items).toHaveLength(7);
    expect((await allOf(looked.export())).error).toMatchObject({ facts: { damaged: 5 } });
  });

  test('loses them in a salvage, which lists them', async () => {
    const dir = await damagedDir();
    const { lost } = await compact({ dir, salvage: true });
    expect(lost).toMatchObject({ records: 5, keys: expect.arrayContaining(DAMAGED), isAtLeast: false });
    const store = await openStore({ dir });
    expect((await allOf<ExportedItem>(store.export())).error).toBeUndefined();
    expect([...store.set('d')]).toEqual(['whole']);
    expect(store.map('e').toObject()).toEqual({ good: 1 });
    expect((await allOf(store.backup())).error).toBeUndefined();
    await store.close();
    expect(await findingsInDir(dir)).toEqual([]);
  });
});
