/**
 * A large browser store, which keeps its data in blocks. test/full/e2e/browser/contracts.test.ts also runs this file in
 * real browsers.
 */
import 'fake-indexeddb/auto';
import { afterEach, expect, test, vi } from 'vitest';
import { crc32 } from '../../../../crdts/encoding/crc32.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { Mirror } from '../../../../src/browser/follower/mirror.ts';
import { type IndexedDbStorage, openIndexedDb } from '../../../../src/platform/storage/indexeddb/indexeddb.ts';
import { answered, Database } from '../../../../src/platform/storage/indexeddb/indexeddb-frames.ts';
import { WritePauses } from '../../../../src/platform/storage/indexeddb/write-pauses.ts';

const SEGMENTS = 'owner';
const PIECES = IDBKeyRange.bound(0, Infinity);

let count = 0;
const newName = (): string => `blocks ${++count}`;
afterEach(() => void vi.restoreAllMocks());

const contentsOf = (store: OrderedStore): string[] =>
  Array.from(store.range('', '\u0100'), ([key, value]) => `${key} ${crc32(value)}`);

/** By default 1.3 MB, which do not compress. One value needs several pieces. */
function fill(storage: IndexedDbStorage, seed: number, keyCount = 300): Promise<void> {
  let state = seed;
  const noise = (): number => (state = Math.imul(state, 1_664_525) + 1_013_904_223);
  for (let i = 0; i < keyCount; i++)
    storage.put(`z${i}`, new Uint8Array(new Int32Array(i === 7 ? 32_500 : 1_000).map(noise).buffer));
  return storage.commit();
}

async function converted(name: string): Promise<IndexedDbStorage> {
  const storage = await openIndexedDb({ name });
  await fill(storage, 1);
  await storage.compact();
  await fill(storage, 2, 1);
  return storage;
}

async function inTable<Result>(
  name: string,
  table: string,
  act: (store: IDBObjectStore) => Promise<Result>,
): Promise<Result> {
  const database = await answered(indexedDB.open(`hearsay: ${name}`));
  return act(database.transaction(table, 'readwrite').objectStore(table)).finally(() => database.close());
}

/** The version of the last frame, which is its first byte. */
const versionOf = (name: string): Promise<number | undefined> =>
  inTable(name, 'frames', async (store) => {
    const last = Number((await answered(store.getAllKeys())).at(-1));
    return new Uint8Array(await answered<ArrayBuffer>(store.get(IDBKeyRange.lowerBound(last - 1, true))))[0];
  });

async function bytesIn(name: string, table: string): Promise<number> {
  const values = await inTable(name, table, (store) => answered<ArrayBuffer[]>(store.getAll(PIECES)));
  return values.reduce((sum, { byteLength }) => sum + byteLength, 0);
}

async function reopened(name: string, before: IndexedDbStorage): Promise<IndexedDbStorage> {
  const expected = contentsOf(before);
  await before.close();
  const storage = await openIndexedDb({ name });
  expect(contentsOf(storage)).toEqual(expected);
  return storage;
}

function refuse(): never {
  throw new DOMException('no room', 'QuotaExceededError');
}

test('a store gets blocks only once it is large, and its log is then short', async () => {
  const name = newName();
  const storage = await openIndexedDb({ name });
  for (const [keyCount, version] of [
    [100, 4],
    [300, 5],
  ] as const) {
    await fill(storage, version, keyCount);
    await storage.compact();
    expect(await versionOf(name)).toBe(version);
  }
  expect(await bytesIn(name, 'frames')).toBeLessThan(100);
  await (await reopened(name, storage)).close();
});

test('a pass waits for a pause in the writes, unless it is overdue', async () => {
  const name = newName();
  const storage = await converted(name);
  const watch = Reflect.get(WritePauses.prototype, 'watch');
  let watchCount = 0;
  const neverPauses = vi.spyOn(WritePauses.prototype, 'watch').mockImplementation(function (
    this: WritePauses,
    pauseMs,
  ) {
    const watched = watch.call(this, pauseMs);
    watchCount++;
    this.written();
    return watched;
  });
  const segmentKeys = (): Promise<unknown> => inTable(name, SEGMENTS, (store) => answered(store.getAllKeys(PIECES)));
  const before = await segmentKeys();
  const logShortens = async (): Promise<void> => {
    while ((await bytesIn(name, 'frames')) > 100);
  };
  await fill(storage, 3);
  const hasWaited = (): boolean => watchCount > 2;
  do expect(await segmentKeys()).toEqual(before);
  while (!hasWaited());
  await fill(storage, 4);
  await logShortens();
  neverPauses.mockRestore();
  await fill(storage, 5);
  await logShortens();
  await (await reopened(name, storage)).close();
});

test('a commit that is not durable at the start of a pass makes the next one due', async () => {
  const name = newName();
  const storage = await converted(name);
  await fill(storage, 3);
  await Promise.all([fill(storage, 4), storage.compact()]);
  await storage.compact();
  expect(await bytesIn(name, 'frames')).toBeLessThan(100);
  await (await reopened(name, storage)).close();
});

test('a commit deletes frames only if some have become obsolete', async () => {
  const storage = await converted(newName());
  const deletes = vi.spyOn(IDBObjectStore.prototype, 'delete').mockImplementation(() => {
    throw new Error('Unexpected delete.');
  });
  await fill(storage, 3, 1);
  expect(deletes).not.toHaveBeenCalled();
  await storage.close();
});

test('deleting the data frees the room of its blocks', async () => {
  const name = newName();
  const storage = await converted(name);
  for (let i = 0; i < 300; i++) storage.delete(`z${i}`);
  await storage.commit();
  await storage.compact();
  expect(await bytesIn(name, SEGMENTS)).toBeLessThan(20);
  await (await reopened(name, storage)).close();
});

test('writes that were never committed do not reach the blocks', async () => {
  const name = newName();
  const storage = await openIndexedDb({ name });
  await fill(storage, 1);
  const committed = contentsOf(storage);
  storage.delete('z1');
  for (const key of ['z2', 'new']) storage.put(key, Uint8Array.of(1));
  const shown = contentsOf(storage);
  await storage.compact();
  expect(contentsOf(storage)).toEqual(shown);
  const next = await openIndexedDb({ name });
  expect(contentsOf(next)).toEqual(committed);
  await Promise.allSettled([storage.close(), next.close()]);
});

for (const fault of ['is over the quota', 'commits, but reports a failure'])
  test.each([0, 1, 2])(`a conversion loses nothing and resumes if its transaction %i ${fault}`, async (failing) => {
    for (const isReopened of [false, true]) {
      const name = newName();
      // Without room, the conversion does not start.
      const noRoom = vi.spyOn(Database.prototype, 'freeBytes').mockResolvedValue(0);
      let storage = await openIndexedDb({ name });
      await fill(storage, 1);
      storage = await reopened(name, storage);
      noRoom.mockRestore();
      const replaceSegments = Reflect.get(Database.prototype, 'replaceSegments');
      let calls = 0;
      const spy = vi.spyOn(Database.prototype, 'replaceSegments').mockImplementation(async function (
        this: Database,
        ...values
      ) {
        if (calls < failing || fault !== 'is over the quota') await replaceSegments.apply(this, values);
        if (calls++ >= failing) refuse();
      });
      await storage.compact();
      expect(calls).toBe(failing + 1);
      await fill(storage, 2, 20);
      await storage.compact();
      spy.mockRestore();
      if (isReopened) storage = await reopened(name, storage);
      await fill(storage, 3, 60);
      await storage.compact();
      expect(await bytesIn(name, 'frames')).toBeLessThan(100);
      await (await reopened(name, storage)).close();
    }
  });

test('a connection that stays open delays neither the conversion nor a write', async () => {
  const name = newName();
  await (await openIndexedDb({ name })).close();
  const hung = await answered(indexedDB.open(`hearsay: ${name}`));
  const storage = await converted(name);
  expect(await versionOf(name)).toBe(5);
  hung.close();
  await (await reopened(name, storage)).close();
});

test('older releases are locked out before the first segment, and a split counter does not let them in again', async () => {
  const name = newName();
  const storage = await openIndexedDb({ name });
  await fill(storage, 1);
  const versions: unknown[] = [];
  vi.spyOn(Database.prototype, 'replaceSegments').mockImplementation(async () => {
    versions.push(await versionOf(name));
    refuse();
  });
  await storage.compact();
  storage.put('n', Uint8Array.of(1));
  await storage.commit();
  expect([...versions, await versionOf(name)]).toEqual([5, 5]);
  await storage.close();
});

test('a changed mark delays the conversion only until its commit', async () => {
  const name = newName();
  const storage = await openIndexedDb({ name });
  await fill(storage, 1);
  storage.marks.set('tab', 1);
  await storage.compact();
  expect(await versionOf(name)).toBe(4);
  await storage.commit();
  await storage.compact();
  expect(await versionOf(name)).toBe(5);
  await storage.close();
});

test('a frame of a later version is reported as too new, not as corrupt', async () => {
  const name = newName();
  const mirror = new Mirror({ name }, () => {});
  await mirror.catchUp();
  const bytes = Uint8Array.of(6);
  await inTable(name, 'frames', (store) => answered(store.put(bytes.buffer, 1)));
  expect(mirror.take([{ number: 1, bytes }])).toBe(false);
  await expect(mirror.catchUp()).rejects.toMatchObject({ code: 'FormatTooNew' });
  await expect(openIndexedDb({ name })).rejects.toMatchObject({ code: 'FormatTooNew' });
  mirror.close();
});

test('a conversion does not start without room for the blocks', async () => {
  const name = newName();
  const storage = await openIndexedDb({ name });
  vi.spyOn(Database.prototype, 'freeBytes').mockResolvedValue(600_000);
  await fill(storage, 1);
  await storage.compact();
  expect(await versionOf(name)).toBe(4);
  await storage.close();
});

test.each([
  ['start', 0],
  ['end', 1],
] as const)('a takeover at the %s of a conversion is reported by the next commit', async (_, frameCount) => {
  const name = newName();
  const storage = await openIndexedDb({ name });
  await fill(storage, 1);
  const append = Reflect.get(Database.prototype, 'append');
  let calls = 0;
  await new Promise<void>((refused) => {
    vi.spyOn(Database.prototype, 'append').mockImplementation(async function (this: Database, frames) {
      if (calls++ < frameCount) return append.call(this, frames);
      refused();
      throw new HearsayError('StorageLocked', 'taken');
    });
    void storage.compact();
  });
  expect((await bytesIn(name, SEGMENTS)) > 0).toBe(frameCount > 0);
  storage.put('late', Uint8Array.of(1));
  await expect(storage.commit()).rejects.toMatchObject({ code: 'StorageLocked' });
  await storage.close();
});

test('a tab that opened over the quota cannot write once the owner has replaced segments', async () => {
  const name = newName();
  const owner = await converted(name);
  const put = vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(refuse);
  const next = await openIndexedDb({ name });
  put.mockRestore();
  await inTable(name, SEGMENTS, (store) => answered(store.put(new ArrayBuffer(1), 10_000)));
  await expect(fill(next, 3, 1)).rejects.toMatchObject({ code: 'StorageLocked' });
  await Promise.all([owner.close(), next.close()]);
});

test.each<[string, string, (store: IDBObjectStore, keys: IDBValidKey[]) => IDBRequest]>([
  ['has lost its first segment', SEGMENTS, (store, keys) => store.delete(keys[0]!)],
  ['has lost a middle segment', SEGMENTS, (store, keys) => store.delete(keys[5]!)],
  ['has lost its last segment', SEGMENTS, (store, keys) => store.delete(keys.at(-1)!)],
  ['has lost a piece', SEGMENTS, (store, keys) => store.delete(keys.find((key) => !Number.isInteger(key))!)],
  ['has lost all segments', SEGMENTS, (store) => store.delete(PIECES)],
  ['has a zeroed segment', SEGMENTS, (store, keys) => store.put(new ArrayBuffer(500), keys[5])],
  ['has lost its log', 'frames', (store) => store.delete(PIECES)],
])('a store that %s is refused', async (_, table, corrupt) => {
  const name = newName();
  await (await converted(name)).close();
  await inTable(name, table, async (store) => answered(corrupt(store, await answered(store.getAllKeys(PIECES)))));
  await expect(openIndexedDb({ name })).rejects.toMatchObject({ code: 'StorageFailed', cause: { code: 'Malformed' } });
});

test('mirrors follow through a conversion and later passes, with or without broadcasts', async () => {
  const name = newName();
  const [near, far] = [new Mirror({ name }, () => {}), new Mirror({ name }, () => {})];
  const storage = await openIndexedDb({ name, written: (frames) => near.take(frames) });
  await fill(storage, 0, 1);
  await near.catchUp();
  for (const [i, keyCount] of [10, 300, 3, 200].entries()) {
    storage.delete(`z${250 + i}`);
    await fill(storage, i, keyCount);
    await storage.compact();
    await far.catchUp();
    for (const mirror of [near, far]) expect(contentsOf(mirror.engine.store)).toEqual(contentsOf(storage));
  }
  for (const each of [near, far, storage]) await each.close();
});

test('a mirror folds many changes into its own blocks', async () => {
  const name = newName();
  await (await converted(name)).close();
  const mirror = new Mirror({ name }, () => {});
  await mirror.catchUp();
  const storage = await openIndexedDb({ name, written: (frames) => mirror.take(frames) });
  await fill(storage, 0, 1);
  await mirror.catchUp();
  for (let i = 0; i < 21_000; i++) storage.put(`y${i}`, new Uint8Array(20).fill(i));
  await storage.commit();
  // The leader's pass has the same folds, and also writes them.
  await storage.compact();
  expect(mirror.engine.store.rowAccess!.packs()).toHaveProperty('changeCount', 0);
  expect(contentsOf(mirror.engine.store)).toEqual(contentsOf(storage));
  mirror.close();
  await storage.close();
});
