import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import * as Y from 'yjs';
import { open as openTab } from '../../../../src/browser/index.ts';
import { collection, counter, defineCollection, field, set } from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import type { Store } from '../../../../src/index.ts';
import { live, undoHistory } from '../../../../src/app/live/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { manualStore, syncAll } from '../../../support/features/manual-stores.ts';
import { afterEachTidy, codeThrown, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

const todos = defineCollection(
  'todos',
  { title: field<string>(), done: false, votes: counter(), tags: set<string>() },
  { isOrdered: true },
);

const contents = (store: Pick<Store, 'scan'>): unknown =>
  Array.from(store.scan(), ({ key, type, value }) => [key, type, value()]);

/** Two stores that sync on demand, and the history of the first. */
function pair() {
  const [a, b] = [manualStore(1), manualStore(2)];
  return { a, b, history: undoHistory(a, { groupMs: 0 }), sync: () => syncAll(a, b) };
}

async function followerTab(name: string): Promise<{ leader: Store; follower: Store }> {
  Object.assign(globalThis, { localStorage: fakeLocalStorage() });
  const [leader, follower] = [await openTab({ name }), await openTab({ name })];
  later(() => Promise.all([follower.close(), leader.close()]));
  return { leader, follower };
}

/** Writes of every type. Each changes something. */
const WRITES: readonly ((store: Store) => unknown)[] = [
  (store) => store.register('r').set('tea'),
  (store) => store.register('r').set({ kind: 'coffee' }, { ttlMs: 3_600_000 }),
  (store) => store.register('r').delete(),
  (store) => store.counter('n').add(5),
  (store) => store.counter('n').subtract(2),
  (store) => store.counter('n').reset(),
  (store) => store.counter('n').add(1),
  (store) => store.flag('f').enable(),
  (store) => store.flag('f').disable(),
  (store) => store.flag('f', { wins: 'off' }).enable(),
  (store) => store.flag('f', { wins: 'off' }).disable(),
  (store) => store.set('s').add('x'),
  (store) => store.set('s', { wins: 'off' }).add('y'),
  (store) => store.set('s').clear(),
  (store) => store.batch(() => [store.map('m').set('a', 1), store.map('m').field('b').counter().add(2)]),
  (store) => store.map('m').delete('a'),
  (store) => store.delete('m'),
  ...['a', 'b', 'c'].map((value) => (store: Store) => store.list('l').push(value)),
  (store) => store.list('l').move(0, 2),
  (store) => store.list('l').move(2, 1),
  (store) => store.list('l').set(1, 'A'),
  (store) => store.list('l').delete(1),
  (store) => store.list('l').delete(0, 2),
  (store) => collection(store, todos).insert({ id: '1', title: 'tea', votes: 2, tags: ['x'] }),
  (store) => collection(store, todos).insert({ id: '2', title: 'milk' }),
  (store) => collection(store, todos).update('1', { done: true, votes: { add: 1 }, tags: ['y'] }),
  (store) => collection(store, todos).move('2', { after: null }),
  (store) => collection(store, todos).delete('1'),
];

/** The contents without the fields that mark edited and restored rows, which an undo never reverts. */
const snapshot = (store: Store): unknown =>
  JSON.stringify(contents(store), (name, value: unknown) =>
    name === '~edited' || name === '~trashed' ? undefined : value,
  );

describe.each([
  ['a store in Node', () => openStore(), false],
  ['a follower tab whose writes are pending', async () => (await followerTab('pending')).follower, false],
  ['a follower tab whose writes are durable', async () => (await followerTab('durable')).follower, true],
])('in %s', (_, open, isAwaited) => {
  test('undo and redo pass through every earlier state, for every type', async () => {
    const store = await open();
    const history = undoHistory(store, { groupMs: 0 });
    const states = [snapshot(store)];
    for (const write of WRITES) {
      write(store);
      if (isAwaited) await store.flush();
      states.push(snapshot(store));
    }
    expect(new Set(states).size).toBeGreaterThan(20);
    for (const _round of [1, 2]) {
      for (const state of states.toReversed().slice(1)) {
        const write = history.undo();
        if (isAwaited) await write;
        expect(snapshot(store)).toBe(state);
      }
      expect([history.canUndo.get(), history.undo()]).toEqual([false, undefined]);
      for (const state of states.slice(1)) {
        const write = history.redo();
        if (isAwaited) await write;
        expect(snapshot(store)).toBe(state);
      }
      expect(history.canRedo.get()).toBe(false);
      await store.flush();
      expect(snapshot(store)).toBe(states.at(-1));
    }
  });
});

test("a follower tab leaves another tab's changes alone", async () => {
  const { leader, follower } = await followerTab('two tabs');
  const history = undoHistory(follower, { groupMs: 0 });
  await follower.batch(() => {
    for (const key of ['mine', 'changed']) follower.register(key).set(1);
    for (const key of ['added', 'reset']) follower.counter(key).add(2);
  });
  await leader.batch(() => {
    leader.register('changed').set(2);
    leader.counter('reset').reset();
    for (const key of ['added', 'reset']) leader.counter(key).add(10);
  });
  await eventually(() => expect(follower.register('changed').get()).toBe(2));
  await history.undo();
  expect(contents(leader)).toEqual([
    ['added', 'counter', 10],
    ['changed', 'register', 2],
    ['reset', 'counter', 10],
  ]);
});

test('a follower tab can undo the edit of a row whose insert was pending when the history began', async () => {
  const { follower } = await followerTab('late history');
  const rows = collection(follower, todos);
  void rows.insert({ id: '1', title: 'tea' });
  const history = undoHistory(follower);
  await rows.update('1', { title: 'milk' });
  await history.undo();
  expect(rows.get('1')?.title).toBe('tea');
});

describe('the history', () => {
  test('works as the guide shows', async () => {
    const store = await openStore();
    const history = undoHistory(store, { prefixes: ['todos/'] });
    const { id } = collection(store, todos).insert({ title: 'tea' });
    void collection(store, todos).delete(id);
    void store.register('filter').set('all');

    void history.undo();
    expect([collection(store, todos).get(id)?.title, store.register('filter').get()]).toEqual(['tea', 'all']);
    void history.redo();
    expect(collection(store, todos).get(id)).toBeUndefined();
  });

  test('undoes a batch whole, also where it lies outside the prefixes', async () => {
    const store = await openStore();
    for (const key of ['tasks/1', 'comments/1']) await store.register(key).set(key);
    const all = contents(store);
    const history = undoHistory(store, { prefixes: ['tasks/'] });
    await store.batch(() => [store.delete('tasks/1'), store.delete('comments/1')]);
    expect([history.undo()?.skipped, contents(store)]).toEqual([[], all]);
    expect([history.redo()?.skipped, contents(store)]).toEqual([[], []]);
  });

  test('tells subscribers what can be undone and redone', async () => {
    const store = await openStore();
    const { canUndo, canRedo, undo, clear, close } = undoHistory(store, { groupMs: 0 });
    const seen: string[] = [];
    canUndo.subscribe((can) => seen.push(`undo ${can}`));
    canRedo.subscribe((can) => seen.push(`redo ${can}`));
    const after = (action: () => unknown): string[] => ((seen.length = 0), action(), [...seen]);
    expect(after(() => store.register('x').set(1))).toEqual(['undo true']);
    expect(after(undo)).toEqual(['undo false', 'redo true']);
    expect(after(() => store.register('x').delete())).toEqual([]);
    expect(after(() => store.register('y').set(1))).toEqual(['undo true', 'redo false']);
    expect(after(clear)).toEqual(['undo false']);
    close();
    expect(after(() => store.register('y').set(2))).toEqual([]);
  });

  test('groups typing until a pause, another kind of write or endGroup', async () => {
    const store = await openStore();
    let nowMs = 1;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
    later(() => clock.mockRestore());
    const history = undoHistory(store);
    const rows = collection(store, todos);
    const { id } = rows.insert({ title: '' });
    const type = (...titles: string[]): void => {
      for (const title of titles) {
        void rows.update(id, { title });
        nowMs += 400;
      }
    };
    type('t', 'te', 'tea');
    nowMs += 100;
    type('tea ', 'tea f');
    history.endGroup();
    type('tea fo', 'tea for');
    for (const done of [true, false]) void rows.update(id, { done });
    const states: unknown[] = [];
    while (history.undo()) states.push(`${rows.get(id)?.title} ${rows.get(id)?.done}`);
    expect(states).toEqual([
      'tea for true',
      'tea for false',
      'tea f false',
      'tea false',
      ' false',
      'undefined undefined',
    ]);
    for (const _ of [1, 2]) void history.redo();
    expect(rows.get(id)?.title).toBe('tea');
  });

  test('drops the oldest steps beyond its limits', async () => {
    const store = await openStore();
    const byCount = undoHistory(store, { prefixes: ['a'], groupMs: 0, stepsMax: 3 });
    const byBytes = undoHistory(store, { prefixes: ['b'], groupMs: 0, bytesMax: 50_000 });
    for (let i = 1; i <= 9; i++) for (const key of 'ab') void store.register(key).set(String(i).repeat(10_000));
    for (const history of [byCount, byBytes]) while (history.undo());
    expect(['a', 'b'].map((key) => store.register<string>(key).get()?.[0])).toEqual(['6', '7']);
  });

  test('undoes a delete that runs in slices, and is cleared by one that exceeds a batch', async () => {
    const store = await openStore();
    const fill = (from: number, to: number) =>
      store.batch(() => {
        for (let i = from; i < to; i++) void store.set('big').add(i);
      });
    await fill(0, 1_000);
    await store.key('big').counter().add(3);
    const history = undoHistory(store);
    const deleted = store.delete('big');
    await Promise.all([history.undo(), deleted]);
    expect([store.set('big').size, store.counter('big').get()]).toEqual([1_000, 3]);
    await history.redo();
    expect(store.has('big')).toBe(false);

    for (const from of [0, 6_000]) await fill(from, from + 6_000);
    expect(history.canUndo.get()).toBe(true);
    await store.delete('big');
    expect(history.canUndo.get()).toBe(false);
  });

  test('records neither documents nor a batch that throws', async () => {
    const store = await openStore();
    const history = undoHistory(store);
    const doc = new Y.Doc();
    const binding = new HearsayProvider(store, 'note', doc);
    doc.getText().insert(0, 'tea');
    await store.flush();
    expect(store.has('note')).toBe(true);
    expect(() => store.batch(() => [store.register('x').set(1), store.counter('n').add(0.5)])).toThrow();
    expect(history.canUndo.get()).toBe(false);
    binding.destroy();
  });

  test('records the writes of views, and may be created from one', async () => {
    const store = await openStore();
    const history = undoHistory(await store.session());
    await store.with({ w: 1 }).register('x').set(1);
    await history.undo();
    expect(store.has('x')).toBe(false);
  });

  test('keeps a step whose undo is refused', async () => {
    const store = await openStore();
    const history = undoHistory(store);
    void store.register('x').set(1);
    expect(codeThrown(() => store.batch(history.undo))).toBe('InvalidOption');
    expect(history.canUndo.get()).toBe(true);
    await store.close();
    expect(codeThrown(history.undo)).toBe('StorageClosed');
    expect(history.canUndo.get()).toBe(true);
  });

  test('has notified live values when undo returns', async () => {
    const store = await openStore();
    const history = undoHistory(store);
    const seen: unknown[] = [];
    live(store.register('x')).subscribe((value) => seen.push(value));
    void store.register('x').set(1);
    void history.undo();
    expect(seen).toEqual([undefined, 1, undefined]);
  });

  test.each([{ prefixes: 'a' }, { groupMs: -1 }, { stepsMax: 0 }, { bytesMax: 1.5 }, { limit: 1 }, null])(
    'refuses the options %j',
    (options) => expect(codeThrown(() => undoHistory(manualStore(1), options as never))).toBe('InvalidOption'),
  );
});

describe("other people's changes", () => {
  test('a value that somebody has overwritten stays, and only the next undo reverts the step before it', () => {
    const { a, b, history, sync } = pair();
    void a.register('y').set('mine');
    void a.register('x').set(1);
    sync();
    void b.register('x').set(5);
    sync();
    void a.register('x').set(2);
    void history.undo();
    expect(a.register('x').get()).toBe(5);
    expect(history.undo()?.skipped).toEqual(['x']);
    expect(a.register('y').get()).toBe('mine');
    void history.undo();
    expect([contents(a), history.canUndo.get()]).toEqual([[['x', 'register', 5]], false]);
  });

  test('a value that somebody has written again stays', () => {
    const { a, b, history, sync } = pair();
    for (const store of [a, b]) {
      void store.register('x').set(1);
      sync();
    }
    expect([history.undo()?.skipped, a.register('x').get()]).toEqual([['x'], 1]);
  });

  test('undoing a write uncovers a concurrent one', () => {
    const { a, b, history, sync } = pair();
    void b.register('x').set('theirs');
    void b.set('s').add('x');
    void a.batch(() => [a.set('s').add('x'), a.register('x').set('first'), a.register('x').set('mine')]);
    sync();
    expect(a.register('x').get()).toBe('mine');
    void history.undo();
    expect([a.register('x').conflicts(), a.set('s').has('x')]).toEqual([['theirs'], true]);
  });

  test('an element that somebody added and removed again is not restored', () => {
    const { a, b, history, sync } = pair();
    void b.set('s').add('x');
    sync();
    void a.set('s').remove('x');
    sync();
    for (const method of ['add', 'remove'] as const) {
      void b.set('s')[method]('x');
      sync();
    }
    expect(history.undo()?.skipped).toEqual(['s']);
  });

  test("an addition is undone among others' additions, but not after a reset", () => {
    const { a, b, history, sync } = pair();
    for (const _ of [1, 2]) void a.counter('n').add(3);
    void b.counter('n').add(10);
    sync();
    void history.undo();
    expect(a.counter('n').get()).toBe(13);
    sync();
    void b.batch(() => [b.counter('n').reset(), b.counter('n').add(1)]);
    sync();
    expect([history.undo()?.skipped, history.redo()?.skipped, a.counter('n').get()]).toEqual([['n'], ['n'], 1]);
  });

  test('an addition that a concurrent reset has cancelled is not subtracted', () => {
    const { a, b, history, sync } = pair();
    void a.counter('n').add(3);
    sync();
    void b.counter('n').reset();
    void a.counter('n').add(1);
    sync();
    while (history.undo());
    expect(a.counter('n').get()).toBe(1);
  });

  test('a reset is not undone if somebody else has reset the counter too', () => {
    const { a, b, history, sync } = pair();
    void a.counter('n').add(3);
    sync();
    for (const store of [a, b]) void store.counter('n').reset();
    void a.counter('n').add(1);
    sync();
    while (history.undo());
    expect(a.counter('n').get()).toBe(0);
  });

  test('undoing an edit does not revive a list item that somebody deleted', () => {
    const { a, b, history, sync } = pair();
    const item = b.list('l').add();
    for (const name of ['title', 'note']) void item.map().set(name, 'tea');
    sync();
    void a.list('l').item(item.id).map().delete('note');
    void a.list('l').push('other');
    void a.list('l').move(0, 1);
    sync();
    void b.list('l').remove(item.id);
    sync();
    while (history.undo());
    expect([...a.list('l')]).toEqual([]);
  });

  test('a list item that somebody has moved since keeps its position', () => {
    const { a, b, history, sync } = pair();
    for (const value of 'abc') void b.list('l').push(value);
    sync();
    void a.list('l').move(0, 1);
    void a.list('l').move(1, 2);
    sync();
    void b.list('l').move(2, 1);
    sync();
    expect([history.undo()?.skipped, [...a.list('l')]]).toEqual([['l'], ['b', 'a', 'c']]);
  });
});

describe('rows', () => {
  const tea = { id: '1', title: 'tea', done: false, votes: 2, tags: ['x'] };

  /** The second store has inserted a row, and the first has it. */
  function withRow() {
    const { a, b, history, sync } = pair();
    const [mine, theirs] = [collection(a, todos), collection(b, todos)];
    void theirs.insert(tea);
    sync();
    return { a, b, history, sync, mine, theirs };
  }

  test('undoing an edit writes nothing to a row that somebody deleted', () => {
    const { a, history, sync, mine, theirs } = withRow();
    void mine.update('1', { title: 'milk', votes: { add: 1 }, tags: [] });
    sync();
    void theirs.delete('1');
    sync();
    expect([history.undo()?.skipped, contents(a)]).toEqual([['todos/1'], []]);
  });

  test('a delete wins over a concurrent undo', () => {
    const { history, sync, mine, theirs } = withRow();
    void mine.update('1', { title: 'milk' });
    sync();
    void theirs.delete('1');
    void history.undo();
    sync();
    expect([mine.get('1'), mine.problems.get()]).toEqual([undefined, []]);
    expect([history.canUndo.get(), history.canRedo.get()]).toEqual([false, true]);
  });

  test('a deleted row returns with the edit that met its delete', () => {
    const { history, sync, mine, theirs } = withRow();
    void mine.delete('1');
    void theirs.update('1', { title: 'milk' });
    sync();
    void history.undo();
    sync();
    expect([mine.get('1'), theirs.get('1')]).toEqual([1, 2].map(() => ({ ...tea, title: 'milk' })));
  });

  test('the edits before a delete can be undone after it, also beside a concurrent addition', () => {
    const { history, sync, mine, theirs } = withRow();
    void theirs.update('1', { votes: { add: 10 } });
    sync();
    void [mine.update('1', { title: 'milk', votes: { add: 1 } }), mine.delete('1')];
    void theirs.update('1', { votes: { add: 10 } });
    sync();
    while (history.undo());
    expect(mine.get('1')).toEqual({ ...tea, votes: 22 });
  });

  test('an edit can be undone after somebody has deleted and restored the row', () => {
    const { history, sync, mine, theirs } = withRow();
    void mine.update('1', { title: 'milk' });
    for (const method of ['delete', 'restore'] as const) {
      sync();
      void theirs[method]('1');
    }
    sync();
    expect([history.undo()?.skipped, mine.get('1')]).toEqual([[], tea]);
  });

  test('the undo of one of two concurrent deletes brings the row back', () => {
    const { history, sync, mine, theirs } = withRow();
    for (const rows of [mine, theirs]) void rows.delete('1');
    sync();
    expect([history.undo()?.skipped, mine.get('1')]).toEqual([[], tea]);
  });

  test("the undo of an insert leaves somebody's concurrent insert of that id", () => {
    const { history, sync, mine, theirs } = withRow();
    void mine.insert({ ...tea, id: '2' });
    void theirs.insert({ id: '2', title: 'milk' });
    void history.undo();
    sync();
    expect(mine.get('2')).toEqual({ id: '2', title: 'milk', done: false, votes: 0, tags: [] });
  });

  test('the undo of a redone insert keeps a row that somebody has changed since', () => {
    const { history, sync, mine, theirs } = withRow();
    void [mine.insert({ ...tea, id: '2' }), history.undo(), history.redo()];
    sync();
    void theirs.update('2', { title: 'milk' });
    sync();
    expect([history.undo()?.skipped, mine.get('2')?.title]).toEqual([['todos/2'], 'milk']);
  });

  test('a row that somebody has inserted again is not mixed with the deleted one', () => {
    const { history, sync, mine, theirs } = withRow();
    void mine.delete('1');
    sync();
    void theirs.insert({ id: '1', title: 'milk' });
    sync();
    expect([history.undo()?.skipped, mine.get('1')]).toEqual([
      ['todos/1'],
      { ...tea, title: 'milk', votes: 0, tags: [] },
    ]);
  });

  test('a row that somebody has inserted again does not get a tag of the deleted one', () => {
    const { history, sync, mine, theirs } = withRow();
    void [mine.update('1', { tags: [] }), mine.delete('1')];
    sync();
    void theirs.insert({ id: '1', title: 'milk' });
    sync();
    expect([history.undo()?.skipped, mine.get('1')?.tags]).toEqual([['todos/1'], []]);
  });

  test.each([{ done: true }, { votes: { add: 1 } }, { tags: { add: ['y'] } }, { tags: [] }])(
    'undoing an insert keeps a row after somebody else wrote %j',
    (patch) => {
      const { history, sync, mine, theirs } = withRow();
      void mine.insert({ ...tea, id: '2' });
      sync();
      void theirs.update('2', patch);
      sync();
      expect([history.undo()?.skipped, mine.get('2')]).toEqual([['todos/2'], theirs.get('2')]);
    },
  );

  test('a plain map with an id is not treated as a row', () => {
    const { a, history } = pair();
    void a.map('users/7').set('name', 'x');
    void a.map('users/7').set('id', '7');
    void history.undo();
    expect(a.map('users/7').toObject()).toEqual({ name: 'x' });
  });
});
