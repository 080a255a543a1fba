/**
 * The browser storage on an in-memory IndexedDB: the storage contract, and browser-specific behaviour.
 * test/full/e2e/browser/contracts.test.ts also runs this file in real browsers.
 */
import 'fake-indexeddb/auto';
import fc from 'fast-check';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import type { Storage } from '../../../../src/platform/storage/contract.ts';
import { openIndexedDb } from '../../../../src/platform/storage/indexeddb/indexeddb.ts';
import { LoadedStore } from '../../../../src/platform/storage/indexeddb/loaded-store.ts';
import { RollingLog } from '../../../../src/platform/storage/indexeddb/rolling-log.ts';
import { bytes, listed, storageContract, text } from '../../../support/storage/storage.contract.ts';
import { runs } from '../../../support/effort.ts';

let count = 0;
const newName = (): string => `test ${++count}`;
afterEach(() => void vi.restoreAllMocks());

storageContract('indexeddb', async () => ({
  storage: await openIndexedDb({ name: newName() }),
  cleanUp: async () => {},
}));

const keys = fc.string({ unit: fc.constantFrom('a', 'b', '\xff'), minLength: 1, maxLength: 3 });
const commits = fc.array(
  fc.array(fc.tuple(keys, fc.option(fc.nat(20_000), { freq: 4, nil: undefined })), { minLength: 1, maxLength: 6 }),
  { maxLength: 60 },
);

/** As versions did that gave a store none. */
async function makeWithoutBirth(name: string): Promise<void> {
  const request = indexedDB.open(`hearsay: ${name}`, 1);
  request.onupgradeneeded = () => {
    for (const table of ['frames', 'owner']) request.result.createObjectStore(table);
  };
  await new Promise((resolve) => (request.onsuccess = resolve));
  request.result.close();
}

describe('the log of a store', () => {
  test('rebuilds the same store after any commit, and stays below four times its size', async () => {
    await fc.assert(
      fc.asyncProperty(commits, fc.nat(60), async (history, reopenAt) => {
        let [log, store] = [new RollingLog(), new LoadedStore()];
        const frames = new Map<number, Uint8Array>();
        let largest = 0;
        for (const [i, changes] of history.entries()) {
          const before = new Map(changes.map(([key]) => [key, store.get(key)]));
          for (const [key, length] of changes) {
            if (length === undefined) store.delete(key);
            else store.put(key, new Uint8Array(length).fill(i));
          }
          const { number, bytes: frame, from } = log.append(before, store);
          frames.set(number, frame);
          for (const each of [...frames.keys()]) if (each < from) frames.delete(each);
          const size = [...store.range('', '\u0100')].reduce((sum, [key, value]) => sum + key.length + value.length, 0);
          largest = Math.max(largest, size, frame.length);
          const logSize = [...frames.values()].reduce((sum, each) => sum + each.length, 0);
          expect(logSize).toBeLessThan(4 * largest + 512 * 1024);
          if (i !== reopenAt && i !== history.length - 1) continue;
          const [again, copy] = [new RollingLog(), new LoadedStore()];
          await again.loadAll(async (take) => frames.forEach((content, each) => take(each, content)), copy);
          expect(listed(copy)).toEqual(listed(store));
          [log, store] = [again, copy];
        }
      }),
      { numRuns: runs(60) },
    );
  });

  test('is refused if a frame is missing', () => {
    const [log, store] = [new RollingLog(), new MemoryStore()];
    const frames = Array.from({ length: 3 }, (_, i) => {
      store.put('a', bytes(String(i)));
      return log.append(new Map([['a', undefined]]), store);
    });
    for (const missing of [0, 1]) {
      const again = new RollingLog();
      expect(() => {
        for (const [i, { number, bytes: frame }] of frames.entries())
          if (i !== missing) again.load(number, frame, new MemoryStore());
        again.loaded();
      }).toThrow(/is missing/);
    }
  });
});

describe('a store in a browser', () => {
  const opened = async (name: string): Promise<Storage> => openIndexedDb({ name });
  const write = (storage: Storage, key: string, value: string): Promise<void> => {
    storage.put(key, bytes(value));
    return storage.commit();
  };

  const valuesIn = (name: string): Promise<ArrayBuffer[]> =>
    new Promise((resolve) => {
      const request = indexedDB.open(`hearsay: ${name}`);
      request.onsuccess = () => {
        const values = request.result.transaction('frames').objectStore('frames').getAll();
        values.onsuccess = () => {
          request.result.close();
          resolve(values.result as ArrayBuffer[]);
        };
      };
    });

  test('has all committed data when it is reopened', async () => {
    const name = newName();
    const first = await opened(name);
    for (let i = 0; i < 200; i++) void write(first, `key${i}`, `value ${i}`);
    first.delete('key7');
    await first.close();
    const second = await opened(name);
    expect(listed(second)).toHaveLength(199);
    expect(text(second.get('key199'))).toBe('value 199');
    await second.close();
  });

  test('keeps a large commit in pieces of less than 64 KiB, and drops all of them once none is needed', async () => {
    const name = newName();
    const first = await opened(name);
    for (let i = 0; i < 12; i++) {
      for (let j = 0; j < 5; j++) first.put(`key${j}`, new Uint8Array(50_000).fill(i));
      await first.commit();
    }
    await first.close();
    const sizes = (await valuesIn(name)).map(({ byteLength }) => byteLength);
    expect(Math.max(...sizes)).toBeLessThan(64 * 1024);
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThan(4 * 250_000);
    const second = await opened(name);
    const isLast = (value: Uint8Array): boolean => value.length === 50_000 && value.every((byte) => byte === 11);
    expect(Array.from(second.range('', '\u0100'), ([key, value]) => [key, isLast(value)])).toEqual(
      Array.from({ length: 5 }, (_, j) => [`key${j}`, true]),
    );
    await second.close();
  });

  test('of a later version is refused, and stays unchanged', async () => {
    const name = newName();
    const first = await opened(name);
    await write(first, 'a', '1');
    await first.close();
    const request = indexedDB.open(`hearsay: ${name}`, 99);
    await new Promise((resolve) => (request.onsuccess = resolve));
    const kept = request.result.transaction('frames').objectStore('frames').count();
    await new Promise((resolve) => (kept.onsuccess = resolve));
    request.result.close();
    await expect(opened(name)).rejects.toMatchObject({ code: 'FormatTooNew' });
    expect(kept.result).toBeGreaterThan(0);
    expect(await valuesIn(name)).toHaveLength(kept.result);
  });

  test('has one writer: a tab that opens it takes over, and the previous tab fails', async () => {
    const name = newName();
    const first = await opened(name);
    await write(first, 'a', 'first');
    const second = await opened(name);
    first.put('a', bytes('too late'));
    const [one, two] = [first.commit(), write(first, 'b', 'too late')];
    await expect(one).rejects.toMatchObject({ code: 'StorageLocked' });
    await expect(two).rejects.toMatchObject({ code: 'StorageLocked' });
    // The tab goes on reading these writes until it has a mirror.
    expect(listed(first)).toEqual(['a=too late', 'b=too late']);
    expect(listed(first.snapshot())).toEqual(['a=first']);
    expect(() => first.put('c', bytes(''))).toThrow(/opened elsewhere/);
    await write(second, 'b', 'second');
    await first.close();
    await second.close();
    const third = await opened(name);
    expect(listed(third)).toEqual(['a=first', 'b=second']);
    await third.close();
  });

  test('keeps working after its connection was closed externally', async () => {
    const name = newName();
    const storage = await opened(name);
    vi.spyOn(IDBDatabase.prototype, 'transaction').mockImplementationOnce(() => {
      throw new DOMException('The database connection is closing.', 'InvalidStateError');
    });
    await write(storage, 'a', '1');
    await storage.close();
    const again = await opened(name);
    expect(listed(again)).toEqual(['a=1']);
    await again.close();
  });

  test('fails with an error when the browser has removed its data', async () => {
    const name = newName();
    const storage = await opened(name);
    await write(storage, 'a', '1');
    await new Promise((resolve) => (indexedDB.deleteDatabase(`hearsay: ${name}`).onsuccess = resolve));
    await expect(write(storage, 'b', '2')).rejects.toMatchObject({ code: 'StorageCleared' });
    await storage.close();
    const anew = await opened(name);
    expect(listed(anew)).toEqual([]);
    await anew.close();
  });

  test.each(['of today', 'from before there were births'])(
    'reports by itself that its data was removed, and is not confused with its successor: a store %s',
    async (age) => {
      const name = newName();
      if (age !== 'of today') await makeWithoutBirth(name);
      const storage = await openIndexedDb({ name });
      await write(storage, 'a', '1');
      await new Promise((resolve) => (indexedDB.deleteDatabase(`hearsay: ${name}`).onsuccess = resolve));
      expect(await storage.damage).toMatchObject({ code: 'StorageCleared' });
      const anew = await openIndexedDb({ name });
      await write(anew, 'b', '2');
      const { storeId } = storage;
      await expect(openIndexedDb({ name, storeId })).rejects.toMatchObject({ code: 'StorageCleared' });
      await write(anew, 'c', '3');
      expect(listed(anew)).toEqual(['b=2', 'c=3']);
      await Promise.all([storage.close(), anew.close()]);
      await (await openIndexedDb({ name, storeId: anew.storeId })).close();
    },
  );

  test.each([0, 1])(
    'opened over the quota, it shares the log with no other writer (%i writes first)',
    async (first) => {
      const name = newName();
      const earlier = await opened(name);
      await write(earlier, 'a', '1');
      const put = vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(() => {
        throw new DOMException('no room', 'QuotaExceededError');
      });
      const next = await opened(name);
      put.mockRestore();
      const [winner, loser] = first === 0 ? [earlier, next] : [next, earlier];
      await write(winner, 'b', '2');
      await expect(write(loser, 'c', '3')).rejects.toMatchObject({ code: 'StorageLocked' });
      expect(listed(await opened(name))).toEqual(['a=1', 'b=2']);
    },
  );

  test('returns to the last durable commit after a lasting failure', async () => {
    const storage = await opened(newName());
    await write(storage, 'a', '1');
    vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(() => {
      throw new Error('broken');
    });
    storage.delete('a');
    const failed = storage.commit();
    storage.put('b', bytes('2'));
    await expect(failed).rejects.toMatchObject({ code: 'StorageFailed' });
    expect(listed(storage)).toEqual(['a=1']);
    await expect(storage.commit()).rejects.toMatchObject({ code: 'StorageFailed' });
    expect(storage.pendingBytes).toBe(0);
    await storage.close();
  });
});
