/** The formats that are written: 9, 10 with spaces, and version 2 of a small browser store's frames. */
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

test.each([
  ['goes directly to LMDB', 0],
  ['goes through the log', 20],
])('a directory has format 9, and 10 once its first key of spaces %s', async (_, commitCount) => {
  const dir = temporaryDir();
  for (const [key, format] of [
    [SPLIT, 'hearsay 9'],
    ['Pc', 'hearsay 10'],
    [PLAIN, 'hearsay 10'],
  ] as const) {
    const storage = await openLmdb({ dir });
    for (const each of [...Array<string>(commitCount).fill(PLAIN), key]) {
      storage.put(each, Uint8Array.of(1));
      await storage.commit();
    }
    await storage.close();
    expect(await formatOf(dir)).toBe(format);
  }
});

test.each([
  [PLAIN, 'hearsay 9'],
  [SPLIT, 'hearsay 9'],
  ['Da', 'hearsay 10'],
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

test.each([
  ['hearsay 7', 'hearsay 9'],
  ['hearsay 8', 'hearsay 10'],
])('a directory of format %s keeps it while it is read, and has %s before its first write', async (older, current) => {
  const dir = temporaryDir();
  const first = await openLmdb({ dir });
  first.put(PLAIN, Uint8Array.of(1));
  await first.commit();
  await first.close();
  await putFormat(dir, older);
  for (const readOnly of [true, false]) {
    const storage = await openLmdb({ dir, readOnly });
    expect([await formatOf(dir), storage.get(PLAIN)]).toEqual([readOnly ? older : current, Uint8Array.of(1)]);
    await storage.close();
  }
});

test('a browser store goes on with frames of version 2 after one of version 1', () => {
  const [store, copy, log] = [new MemoryStore(), new MemoryStore(), new RollingLog()];
  store.put(PLAIN, Uint8Array.of(1));
  const changes = new Map([[PLAIN, undefined]]);
  const { number, bytes } = new RollingLog().append(changes, store);
  log.load(number, bytes.with(0, 1), copy);
  log.loaded();
  expect(copy.get(PLAIN)).toEqual(Uint8Array.of(1));
  expect(log.append(changes, copy).bytes[0]).toBe(2);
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
