/** A store has the oldest format of its layout that can hold its keys. */
import 'fake-indexeddb/auto';
import { expect, test } from 'vitest';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { addToCounter, counterValue, resetCounter } from '../../../../crdts/types/counter.ts';
import { Mirror } from '../../../../src/browser/follower/mirror.ts';
import { openIndexedDb } from '../../../../src/platform/storage/indexeddb/indexeddb.ts';
import { RollingLog } from '../../../../src/platform/storage/indexeddb/rolling-log.ts';
import { finishLmdb } from '../../../../src/platform/storage/lmdb/data-file.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { formatOf, putFormat } from '../../../support/storage/format.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const [PLAIN, SPLIT] = ['r\0\0plain', 'n\0\0split'];

/** Expects the format as soon as the commit of `key` has resolved. */
async function commitLast(dir: string, key: string, format: string): Promise<void> {
  const storage = await openLmdb({ dir });
  // The first commits go to LMDB, and later ones to the write-ahead log.
  for (const each of [...Array<string>(20).fill(PLAIN), key]) {
    storage.put(each, Uint8Array.of(1));
    await storage.commit();
  }
  expect(await formatOf(dir)).toBe(format);
  await storage.close();
}

test('a new directory has format 7, and 8 from the commit that enables spaces', async () => {
  const dir = temporaryDir();
  for (const [key, format] of [
    [SPLIT, 'hearsay 7'],
    ['Pc', 'hearsay 8'],
    ['Pv', 'hearsay 8'],
  ] as const) {
    await commitLast(dir, key, format);
  }
});

test('an older directory has format 4 from the commit that splits a counter, 5 with spaces, and 6 once copies change', async () => {
  const dir = temporaryDir();
  await (await openLmdb({ dir })).close();
  await putFormat(dir, 'hearsay 3');
  for (const [key, format] of [
    [PLAIN, 'hearsay 3'],
    [SPLIT, 'hearsay 4'],
    [PLAIN, 'hearsay 4'],
    ['Pc', 'hearsay 5'],
    [SPLIT, 'hearsay 5'],
    ['Pv', 'hearsay 6'],
    ['Pc', 'hearsay 6'],
  ] as const) {
    await commitLast(dir, key, format);
  }
});

test.each([
  [PLAIN, 'hearsay 7'],
  [SPLIT, 'hearsay 7'],
  ['Da', 'hearsay 8'],
])('a restored directory with the key %j has the format %s once it is finished', async (key, format) => {
  const dir = temporaryDir();
  const storage = await openLmdb({ dir, isUnfinished: true });
  storage.put(key, Uint8Array.of(1));
  await storage.commit();
  await storage.close();
  expect(await formatOf(dir)).toBe('hearsay unfinished');
  await finishLmdb(dir);
  expect(await formatOf(dir)).toBe(format);
});

test('the frames of a browser store have version 2 from the commit that splits a counter', () => {
  const [store, copy, reader] = [new MemoryStore(), new MemoryStore(), new RollingLog()];
  const log = new RollingLog();
  const versions = [PLAIN, SPLIT, PLAIN].map((key) => {
    store.put(key, Uint8Array.of(1));
    const { number, bytes } = log.append(new Map([[key, undefined]]), store);
    reader.load(number, bytes, copy);
    return bytes[0];
  });
  expect(versions).toEqual([1, 2, 2]);
  expect(copy.get(SPLIT)).toEqual(Uint8Array.of(1));
});

test('a follower tab sees each change to a split counter', async () => {
  const path = typed(keyPrefix('visits'), 'counter');
  const storage = await openIndexedDb({ name: 'split' });
  const engine = new Engine(storage);
  const changes: unknown[] = [];
  const mirror = new Mirror({ name: 'split' }, (paths) => changes.push(paths));
  for (let i = 0; i < 40; i++) {
    engine.begin(actorFrom(new Uint8Array(8).fill(i)));
    engine.apply(addToCounter(path, 1), 1);
  }
  const values: bigint[] = [];
  for (const edit of [addToCounter(path, 2), addToCounter(path, 0), resetCounter(path), addToCounter(path, -3)]) {
    engine.apply(edit, 1);
    engine.closeBatch();
    await storage.commit();
    await mirror.catchUp();
    values.push(counterValue(mirror.entries(path)));
  }
  expect(values).toEqual([42n, 42n, 0n, -3n]);
  // The first read loads the whole log, and lists no paths.
  expect(changes).toEqual([null, [path], [path], [path]]);
  mirror.close();
  await storage.close();
});
