/** A browser's store moves from the layout of 0.6.0 to packs. */
import 'fake-indexeddb/auto';
import { afterEach, expect, test, vi } from 'vitest';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { type Edit, Engine, PATHS_END } from '../../../../crdts/engine/engine.ts';
import { EMPTY_RECORD } from '../../../../crdts/records/record.ts';
import { editOf, editsOfInsert } from '../../../../crdts/rows/row-layout.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import { Mirror } from '../../../../src/browser/follower/mirror.ts';
import { type IndexedDbStorage, openIndexedDb } from '../../../../src/platform/storage/indexeddb/indexeddb.ts';
import { Database } from '../../../../src/platform/storage/indexeddb/indexeddb-frames.ts';

afterEach(() => void vi.restoreAllMocks());

const mapOf = (id: number): string => `0t/${id}\0m`;
const title = (value: string) => ({ field: 'title', type: 'register', op: 'set', value }) as const;
const contentsOf = (engine: Engine) => ({
  records: Array.from(engine.records('', PATHS_END), ([path, { entries }]) => [path, registerValue(entries, 0)]),
  dots: engine.indexed(Infinity),
});

let count = 0;

async function write(storage: IndexedDbStorage, edits: readonly Edit[]): Promise<Engine> {
  const engine = new Engine(storage);
  engine.marks.complete([]);
  engine.begin(actorFrom(new Uint8Array(8).fill(++count)));
  for (const edit of edits) engine.apply(edit, 1);
  engine.closeBatch();
  await storage.commit();
  return engine;
}

/** Every tenth row has a loose record. */
async function olderStore(rowCount = 30) {
  const name = `layout ${++count}`;
  const storage = await openIndexedDb({ name, hasOlderTab: Promise.resolve(true) });
  const rows = Array.from({ length: rowCount }, (_, id) =>
    editsOfInsert(mapOf(id), `${id}`, [title('x'.repeat(id % 10 ? 5 : 9_000))]),
  );
  const contents = contentsOf(await write(storage, rows.flat()));
  await storage.compact();
  return { name, storage, contents };
}

async function reopened(name: string, hasOlderTab: boolean | undefined) {
  const storage = await openIndexedDb({ name, hasOlderTab: Promise.resolve(hasOlderTab) });
  const found = { isPacked: !storage.hasOlderFormat, contents: contentsOf(new Engine(storage)) };
  await storage.close();
  return found;
}

test.for([30, 1_500])('a store of %i rows migrates once no older tab can be open', async (rowCount) => {
  const { name, storage, contents } = await olderStore(rowCount);
  // A group of the long form starts with a place.
  expect(Array.from(storage.range('i', 'j'), ([, group]) => group[0]! < 16)).not.toContain(false);
  await storage.close();
  for (const [hasOlderTab, isPacked] of [
    [true, false],
    [undefined, false],
    [false, true],
    [true, true],
  ])
    expect(await reopened(name, hasOlderTab)).toEqual({ isPacked, contents });
});

test('a new store is packed, also if the browser cannot list the tabs', async () => {
  expect(await reopened(`layout ${++count}`, undefined)).toMatchObject({ isPacked: true });
});

test('a store without room for the migration opens as it is, and one whose migration fails is unchanged', async () => {
  const { name, storage, contents } = await olderStore();
  await storage.close();
  const append = vi.spyOn(Database.prototype, 'append');
  append.mockRejectedValueOnce(new DOMException('no room', 'QuotaExceededError'));
  expect(await reopened(name, false)).toEqual({ isPacked: false, contents });
  append.mockRejectedValueOnce(new DOMException('killed', 'AbortError'));
  await expect(reopened(name, false)).rejects.toMatchObject({ code: 'StorageFailed' });
  expect(await reopened(name, true)).toEqual({ isPacked: false, contents });
  expect(await reopened(name, false)).toEqual({ isPacked: true, contents });
});

test('a follower tab reads on across the migration, and hears only of the fields that change', async () => {
  const { name, storage } = await olderStore();
  const changes: unknown[] = [];
  const mirror = new Mirror({ name }, (paths) => changes.push(paths));
  await mirror.catchUp();
  await storage.close();
  const next = await openIndexedDb({ name });
  for (const value of ['short', 'other', 'y'.repeat(900), 'short']) {
    const engine = await write(next, [editOf(mapOf(1), title(value))]);
    await mirror.catchUp();
    expect(contentsOf(mirror.engine)).toEqual(contentsOf(engine));
  }
  const changed = [`${mapOf(1)}0title\0r`];
  expect(changes).toEqual([null, null, changed, changed, changed]);
  mirror.close();
  await next.close();
});

test('a follower tab announces a loose record while it can still be read', async () => {
  const name = `layout ${++count}`;
  const storage = await openIndexedDb({ name });
  const engine = await write(
    storage,
    [0, 1].flatMap((id) => editsOfInsert(mapOf(id), 'a', [title('x'.repeat(900))])),
  );
  const mirror = new Mirror({ name }, () => {});
  await mirror.catchUp();
  const loose = `${mapOf(0)}0title\0r`;
  const dotCounts: number[] = [];
  Object.assign(mirror.engine.store, {
    changing: (key: string) => key.endsWith(loose) && dotCounts.push(mirror.entries(loose).length),
  });
  // The frame then has the pack before its loose record.
  for (const path of [`${mapOf(0)}0id\0r`, `${mapOf(1)}0id\0r`, loose]) engine.restore(path, EMPTY_RECORD);
  await storage.commit();
  await mirror.catchUp();
  expect([dotCounts[0], mirror.entries(loose)]).toEqual([1, []]);
  mirror.close();
  await storage.close();
});
