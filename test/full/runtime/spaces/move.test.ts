/** Moving a prefix of the default space into a named space: everything arrives, once, whatever interrupts it. */
import { describe, expect, test, vi } from 'vitest';
import * as Y from 'yjs';
import { endOfPrefix, keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { expiryOf } from '../../../../crdts/records/record.ts';
import { Client, type MoveOptions } from '../../../../src/api/client/index.ts';
import { transferOf } from '../../../../src/api/http/data/transfer.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { MOVE_NOTES } from '../../../../src/core/replica/data/expiry.ts';
import type { ExportedItem, Store } from '../../../../src/index.ts';
import { RECEIPT_MS } from '../../../../src/runtime/moves/delete-notes.ts';
import { collect } from '../../../support/collect.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digested, digestOf, digestOfBlob } from '../../../support/features/files.ts';
import { holdersOf, openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const BYTES = contentsOf(150_000);
const HOUR = { ttlMs: 3_600_000 };

const move = (store: Store, options: Partial<MoveOptions> = {}) =>
  new Client(String(store.address)).spaces.move({ prefix: 't/', to: 't', ...options });
const spaceOf = async (store: Store, name = 't'): Promise<Store> => (await store.space(name)) as unknown as Store;
const exported = async (store: Store, prefix = ''): Promise<ExportedItem[]> =>
  digested(await collect(store.export({ prefix })));
const stripped = (items: ExportedItem[]): ExportedItem[] => items.map((item) => ({ ...item, key: item.key.slice(2) }));
const openOne = async (): Promise<Store> => (await openCluster(1))[0] as Store;

async function fill(store: Store, rowCount: number): Promise<void> {
  void store.register('t/').set('the prefix itself');
  void store.register('t/title').set('Kitchen', HOUR);
  void store.counter('t/visits').add(10);
  void store.flag('t/on', { wins: 'off' }).enable();
  void store.set('t/tags').add('red', HOUR);
  void store.set('t/users', { wins: 'off' }).add('ann');
  for (const item of ['a', 'b', 'c']) void store.list('t/list').push(item);
  for (let i = 0; i < rowCount; i++) void store.map(`t/rows/${i}`).field('n').register().set(i);
  void store.map('t/rows/0').field('votes').counter().add(-3);
  void store.register('u/other').set(1);
  await filesOf(store).put('t/photo', BYTES);
  await store.register('t/photo').set(store.register('t/photo').get() ?? null, HOUR);
}

async function write(store: Store, key: string, words: string): Promise<string> {
  const doc = new Y.Doc();
  const provider = new HearsayProvider(store, key, doc);
  doc.getText().insert(doc.getText().length, words);
  await provider.saved();
  provider.destroy();
  return doc.getText().toJSON();
}

test('all types move through a member that forwards, and reach a quorum', async () => {
  const stores = await openCluster(3, { copies: 2 });
  const { holders, others } = holdersOf(stores, 't');
  const other = others[0] as Store;
  await fill(other, 700);
  await write(other, 't/note', 'Hello');
  await other.synced();
  const before = await exported(other, 't/');
  const result = await move(other);
  expect(result).toEqual({ moved: before.length - 4, files: 1, left: [], leftCount: 0, isStillWritten: false });
  for (const holder of holders) expect(await exported(await spaceOf(holder))).toEqual(stripped(before));
  const space = await spaceOf(holders[0] as Store);
  expect(await write(space, 'note', '!')).toBe('Hello!');
  expect([...space.list('list').values()]).toEqual(['a', 'b', 'c']);
  await other.synced();
  expect([...other.keys()]).toEqual(['u/other']);
  expect(await move(other)).toMatchObject({ moved: 0, leftCount: 0 });
  await move(other, { prefix: 'u/', keepsPrefix: true });
  expect(space.register('u/other').get()).toBe(1);
});

test('a move that fails before any one of its writes can be repeated', async () => {
  const store = await openOne();
  for (let failAt = 1; ; failAt++) {
    await fill(store, 2);
    const [to, before] = [`t${failAt}`, await exported(store, 't/')];
    const space = await spaceOf(store, to);
    let count = 0;
    const spies = [store, space].map((each) => {
      const { node } = transferOf(each);
      const original = node.write.bind(node);
      return vi.spyOn(node, 'write').mockImplementation((...values) => {
        if (++count >= failAt) throw new Error('killed');
        return original(...values);
      });
    });
    const isDone = await move(store, { to }).then(
      () => true,
      () => false,
    );
    for (const spy of spies) spy.mockRestore();
    expect(await move(store, { to })).toMatchObject({ leftCount: 0 });
    expect(await exported(space), `write ${failAt}`).toEqual(stripped(before));
    expect([...store.keys('t/')]).toEqual([]);
    if (isDone) return expect(failAt).toBeGreaterThan(7);
  }
});

test('a move that is resumed after 30 days brings back nothing, and its receipts then expire', async () => {
  const store = await openOne();
  await store.register('t/title').set('Kitchen');
  await store.set('t/tags').add('red');
  await store.register('t/kept').set(1);
  const space = await spaceOf(store);
  const scan = (prefix: string) => [...transferOf(space).records.scan(prefix, endOfPrefix(prefix))];
  vi.spyOn(transferOf(space), 'replicated').mockRejectedValueOnce(new Error('killed'));
  await expect(move(store)).rejects.toThrow();
  for (const key of ['title', 'tags']) await space.delete(key);
  // A tombstone would make the record a conflict.
  await until(() => scan(keyPrefix('title')).length + scan(keyPrefix('tags')).length === 0);

  const now = Date.now.bind(Date);
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + RECEIPT_MS + HOUR.ttlMs);
  later(() => clock.mockRestore());
  expect(await move(store)).toMatchObject({ moved: 3, leftCount: 0 });
  expect([...space.keys(), ...store.keys()]).toEqual(['kept']);
  const daysLeft = scan(`${MOVE_NOTES}r`).map(([, entries]) => Math.round((expiryOf(entries) - Date.now()) / 864e5));
  expect(daysLeft).toEqual([30, 30, 30]);
});

test('writes to both sides between the copy and the delete are all kept', async () => {
  const store = await openOne();
  await fill(store, 2);
  const space = await spaceOf(store);
  vi.spyOn(transferOf(space), 'replicated').mockImplementationOnce(async () => {
    void store.counter('t/visits').add(5);
    void store.register('t/title').set('Bath');
    void store.map('t/rows/1').field('n').register().set('source');
    void space.map('rows/1').field('n').register().set('target');
    void space.counter('visits').add(100);
    void space.delete('rows/0');
    await filesOf(space).put('photo', contentsOf(5));
    throw new Error('killed');
  });
  await expect(move(store)).rejects.toThrow();
  vi.spyOn(transferOf(space), 'replicated').mockImplementationOnce(async () => {
    await store.counter('t/visits').add(1);
    return { acknowledged: [], missing: [] };
  });
  expect((await move(store)).left).toEqual([{ key: 't/rows/1', fields: ['n'], type: 'register', reason: 'conflict' }]);
  expect([space.counter('visits').get(), space.register('title').get()]).toEqual([116, 'Bath']);
  expect([...space.keys('rows/')]).toEqual(['rows/1']);
  expect(space.map('rows/1').field('n').register().get()).toBe('target');
  expect((await filesOf(space).info('photo'))?.size).toBe(5);
  expect([...store.keys('t/')]).toEqual(['t/rows/1']);
});

test('the writes of a device that was offline survive, and the next move takes them', async () => {
  const store = await openOne();
  const leaf = await openStore({ storage: 'memory', role: 'leaf' });
  const late = await openStore({ storage: 'memory', role: 'leaf' });
  await leaf.register('t/both').set('older');
  // Within one millisecond, either write may win.
  const olderMs = Date.now();
  await until(() => Date.now() > olderMs);
  await store.register('t/both').set('newer');
  leaf.join(String(store.address));
  await leaf.synced();
  await fill(store, 0);
  await late.counter('t/visits').add(2);
  await late.register('t/title').set('Bath');
  await late.set('t/users', { wins: 'off' }).add('ann');
  await move(store);
  const space = await spaceOf(store);
  expect(space.register('both').conflicts()).toEqual(['newer', 'older']);
  late.join(String(store.address));
  await late.synced();
  expect(await move(store)).toMatchObject({ moved: 3, leftCount: 0 });
  expect([space.counter('visits').get(), space.register('title').get()]).toEqual([12, 'Bath']);
});

describe('what nobody entered', () => {
  const fields = { text: '', mood: 'fine' };
  const [source, target] = [defineCollection('t/days', fields), defineCollection('days', fields)];

  const timeOf = (store: Store, key: string): number =>
    hostOf(store).entries(typed(keyPrefix(key), 'register'))[0]?.time ?? 0;

  async function arrive(store: Store, leaf: Store): Promise<void> {
    leaf.join(String(store.address));
    await leaf.synced();
  }

  test('a late default does not replace a moved value', async () => {
    const store = await openOne();
    await collection(store, source).insert({ id: 'today', text: 'Dear diary' });
    await move(store);
    const late = await openStore({ storage: 'memory', role: 'leaf' });
    await collection(late, source).insert({ id: 'today', mood: 'great' });
    await arrive(store, late);
    expect(await move(store)).toMatchObject({ leftCount: 0 });
    expect(collection(await spaceOf(store), target).get('today')).toMatchObject({ text: 'Dear diary', mood: 'great' });
  });

  test('a restore of a moved value does not let an older write replace it', async () => {
    const store = await openOne();
    const older = await openStore({ storage: 'memory', role: 'leaf' });
    const undoer = await openStore({ storage: 'memory', role: 'leaf' });
    await older.register('t/title').set('older');
    await eventually(async () => {
      await store.register('t/title').set('newer');
      expect(timeOf(store, 't/title')).toBeGreaterThan(timeOf(older, 't/title'));
    });
    await move(store);
    await undoer.register('t/title').set('newer');
    const history = undoHistory(undoer);
    await undoer.delete('t/title');
    await history.undo();
    await arrive(store, undoer);
    expect(await move(store)).toMatchObject({ moved: 1, leftCount: 0 });
    await arrive(store, older);
    expect((await move(store)).left).toEqual([{ key: 't/title', type: 'register', reason: 'conflict' }]);
    expect((await spaceOf(store)).register('title').get()).toBe('newer');
  });

  test('a default that has given way stays out when the move is repeated after a delete', async () => {
    const store = await openOne();
    const space = await spaceOf(store);
    await collection(space, target).insert({ id: 'today', text: 'Dear diary' });
    await collection(store, source).insert({ id: 'today' });
    vi.spyOn(transferOf(space), 'replicated').mockRejectedValueOnce(new Error('killed'));
    await expect(move(store)).rejects.toThrow();
    await collection(space, target).delete('today');
    expect(await move(store)).toMatchObject({ leftCount: 0 });
    expect([...space.keys(), ...store.keys()]).toEqual([]);
  });

  test('a row that the space has deleted keeps its defaults if the source is preferred', async () => {
    const store = await openOne();
    const space = await spaceOf(store);
    await collection(space, target).insert({ id: 'today' });
    await collection(store, source).insert({ id: 'today', text: 'Dear diary' });
    await collection(space, target).delete('today');
    await move(store);
    await move(store, { prefer: 'source' });
    expect(space.map('days/today').toObject()).toEqual({ id: 'today', text: 'Dear diary', mood: 'fine' });
  });

  test("a default is no conflict with the other space's value", async () => {
    const store = await openOne();
    const days = collection(await spaceOf(store), target);
    await collection(store, source).insert({ id: 'today', text: 'Dear diary' });
    await days.insert({ id: 'today', mood: 'great' });
    expect(await move(store)).toMatchObject({ leftCount: 0 });
    expect(days.get('today')).toMatchObject({ text: 'Dear diary', mood: 'great' });
  });

  test('a moved default or restored value loses against an earlier write to the space', async () => {
    const store = await openOne();
    const space = await spaceOf(store);
    const offline = await openStore({ storage: 'memory', role: 'leaf', space: 't' });
    await collection(offline, target).insert({ id: 'today', text: 'Dear diary' });
    await offline.register('title').set('entered');
    await collection(store, source).insert({ id: 'today' });
    await store.register('t/title').set('restored');
    const history = undoHistory(store);
    await store.delete('t/title');
    await history.undo();
    await move(store);
    await arrive(store, offline);
    expect(collection(space, target).get('today')?.text).toBe('Dear diary');
    expect(space.register('title').conflicts()).toEqual(['entered', 'restored']);
  });
});

test("the target's own values are conflicts, until the caller decides", async () => {
  const store = await openOne();
  const outcomes = [];
  for (const [to, options] of Object.entries({
    a: { prefer: 'source' },
    b: { prefer: 'target' },
    c: { prefer: 'source', addsCounters: true },
  } as const)) {
    const space = await spaceOf(store, to);
    for (const [side, prefix, n] of [
      [store, 't/', 1],
      [space, '', 2],
    ] as const) {
      void side.register(`${prefix}r`).set(n);
      void side.counter(`${prefix}n`).add(n);
      void side.register(`${prefix}same`).set('same');
      await filesOf(side).put(`${prefix}f`, contentsOf(n));
    }
    expect(await move(store, { to })).toMatchObject({ moved: 1, leftCount: 3 });
    expect([store.register('t/r').get(), space.register('r').get()]).toEqual([1, 2]);
    expect(await move(store, { to, ...options })).toMatchObject({ moved: 3, leftCount: 0 });
    outcomes.push([space.register('r').get(), space.counter('n').get(), (await filesOf(space).get('f'))?.size]);
  }
  expect(outcomes).toEqual([
    [1, 1, 1],
    [2, 2, 2],
    [1, 3, 1],
  ]);
});

test('a file without contents stays, and is reported', async () => {
  const store = await openOne();
  await filesOf(store).put('a', BYTES);
  await store.register('t/copy').set(store.register('a').get() ?? null);
  expect((await move(store)).left).toEqual([{ key: 't/copy', type: 'register', reason: 'no-contents' }]);
  expect([...(await spaceOf(store)).keys()]).toEqual([]);
});

test('moves on two holders at once add each counter once', async () => {
  const stores = await openCluster(2);
  const [ann, bob] = stores as [Store, Store];
  for (let round = 0; round < 5; round++) {
    await ann.with({ w: 'all' }).counter('t/n').add(1);
    await Promise.allSettled([move(ann), move(bob)]);
    await move(ann);
  }
  expect((await spaceOf(ann)).counter('n').get()).toBe(5);
});

test('nothing is deleted without a quorum, and a counter waits for all holders', async () => {
  const stores = await openCluster(4, { copies: 3 });
  const [first, second, third] = holdersOf(stores, 't').holders as [Store, Store, Store];
  await first.with({ w: 'all' }).counter('t/n').add(1);
  await filesOf(first).put('f/a', BYTES);
  await first.synced();
  await third.close();
  await expect(move(first, { timeoutMs: 300 })).rejects.toMatchObject({ code: 'QuorumNotReached' });
  expect(await move(first, { prefix: 'f/' })).toMatchObject({ files: 1 });
  expect(await digestOfBlob(await filesOf(await spaceOf(second)).get('a'))).toBe(digestOf(BYTES));

  await first.with({ w: 'quorum' }).register('r/a').set(1);
  const { node } = transferOf(await spaceOf(first));
  const original = node.quorum.pull.bind(node.quorum);
  vi.spyOn(node.quorum, 'pull').mockImplementationOnce(async (...values) => {
    const pulled = await original(...values);
    await second.close();
    await until(() => second.status().state === 'closed');
    return pulled;
  });
  await expect(move(first, { prefix: 'r/', prefer: 'source', timeoutMs: 1_000 })).rejects.toMatchObject({
    code: 'QuorumNotReached',
  });
  expect([first.counter('t/n').get(), first.register('r/a').get()]).toEqual([1, 1]);
});
