/** Random writes, undos, redos and syncs on three replicas. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { typeOf } from '../../../../crdts/encoding/path.ts';
import { liveEntries } from '../../../../crdts/records/record.ts';
import { byPrecedence } from '../../../../crdts/types/register.ts';
import { collection, counter, defineCollection, field, set } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { runs } from '../../../support/effort.ts';
import { type ManualStore, manualStore, syncAll } from '../../../support/features/manual-stores.ts';

/** Without defaults, a row that lacks a field is reported as a problem. */
const todos = defineCollection(
  'todos',
  { title: field<number>(), note: field<number>(), votes: counter(), tags: set<number>() },
  { isOrdered: true },
);

const IDS = ['0', '1'];

/** `pick` is 0 or 1, and `value` is different for each write. */
const WRITES: Record<string, (store: ManualStore, pick: number, value: number) => unknown> = {
  set: (store, pick, value) => store.map('m').set(`${pick}`, value),
  unset: (store, pick) => store.map('m').delete(`${pick}`),
  add: (store, pick) => store.set('s', { wins: pick ? 'on' : 'off' }).add('x'),
  remove: (store, pick) => store.set('s', { wins: pick ? 'on' : 'off' }).remove('x'),
  count: (store, pick, value) => store.counter(pick ? 'reset at times' : 'never reset').add(value),
  reset: (store) => store.counter('reset at times').reset(),
  insertItem: (store, pick, value) => store.list('l').insert(pick, value),
  setItem: (store, pick, value) => store.list('l').length > pick && store.list('l').set(pick, value),
  moveItem: (store, pick) => store.list('l').length > 1 && store.list('l').move(pick, pick ? 0 : -1),
  deleteItem: (store, pick) => store.list('l').delete(pick),
  insertRow: (store, pick, value) =>
    collection(store, todos).get(`${pick}`) ??
    collection(store, todos).insert({ id: `${pick}`, title: value, note: value, votes: 1, tags: [0] }),
  editRow: (store, pick, value) =>
    collection(store, todos).get(`${pick}`) && collection(store, todos).update(`${pick}`, { title: value }),
  tagRow: (store, pick, value) =>
    collection(store, todos).get(`${pick}`) &&
    collection(store, todos).update(`${pick}`, { tags: [value], votes: { add: 1 } }),
  moveRow: (store, pick) => collection(store, todos).move(`${pick}`, { after: null }),
  deleteRow: (store, pick) => collection(store, todos).delete(`${pick}`),
};

/** A history is about one kind of data, or about all of them, so that its writes meet often. */
const historyOf = <Step>(step: (write: fc.Arbitrary<Write>) => fc.Arbitrary<Step>, maxLength: number) =>
  fc.constantFrom(/./, /Item/, /Row/, /count|reset/).chain((kind) => {
    const name = fc.constantFrom(...Object.keys(WRITES).filter((each) => kind.test(each)));
    return fc.array(step(fc.record({ name, pick: fc.nat(1) })), { maxLength, size: 'max' });
  });

interface Write {
  readonly name: string;
  readonly pick: number;
}

const action = (write: fc.Arbitrary<Write>) =>
  fc.record({
    who: fc.nat(2),
    what: fc.oneof(
      { weight: 4, arbitrary: write },
      { weight: 5, arbitrary: fc.constantFrom('undo', 'undo', 'undo', 'redo', 'pull', 'sync', 'sync') },
    ),
  });

/** What a user sees. A counter of 0 looks like none. */
const shown = (store: ManualStore): unknown => ({
  map: store.map('m').toObject(),
  sets: (['on', 'off'] as const).map((wins) => store.set('s', { wins }).has('x')),
  counters: ['reset at times', 'never reset'].map((key) => store.counter(key).get()),
  list: [...store.list('l')],
  rows: collection(store, todos).query().get(),
});

/** The records whose visible value another replica wrote, with that value. Counters have no single writer. */
function foreignValues(store: ManualStore, number: number): Map<string, unknown> {
  const values = new Map<string, unknown>();
  for (const [path, entries] of hostOf(store).scan('', '\xff')) {
    if (typeOf(path) === 'counter' || /~edited|~trashed/.test(path) || !isPresent(path, entries, 0)) continue;
    const [winner] = liveEntries(entries, 0).toSorted(byPrecedence);
    if (number === 0 || winner?.actor.charCodeAt(0) !== number) values.set(path, [...(winner?.body ?? [])]);
  }
  return values;
}

/** Whether the batch deletes a row, inserts its id and deletes that too. */
const isF178 = (batch: Write[]): boolean =>
  batch.map(({ name, pick }) => name + (pick - batch[0]!.pick)).join() === 'deleteRow0,insertRow0,deleteRow0';

const ofRow = (...names: string[]): Write[] => names.map((name) => ({ name, pick: 1 }));

test('alone, undo and redo pass through every earlier state and leave no key behind', () => {
  const step = (write: fc.Arbitrary<Write>) =>
    fc.oneof(
      { weight: 1, arbitrary: fc.array(write, { minLength: 1, maxLength: 3 }).filter((batch) => !isF178(batch)) },
      fc.constantFrom('undo', 'redo'),
    );
  fc.assert(
    fc.property(historyOf(step, 40), (steps) => {
      const store = manualStore(1);
      const history = undoHistory(store, { groupMs: 0 });
      const states = [shown(store)];
      let at = 0;
      let value = 0;
      // Every write changes this register too, so that it is a step.
      const mark = (): unknown => store.register('mark').set(++value);
      for (const each of [...steps, ...['undo', 'redo', 'undo'].flatMap((what) => steps.map(() => what))]) {
        if (typeof each !== 'string') {
          void store.batch(() => [mark(), each.map(({ name, pick }) => WRITES[name]?.(store, pick, ++value))]);
          states.splice(++at, Infinity, shown(store));
        } else if (each === 'undo') expect(history.undo() !== undefined).toBe(at > 0 && at-- > 0);
        else expect(history.redo() !== undefined).toBe(at < states.length - 1 && ++at > 0);
        expect(shown(store)).toEqual(states[at]);
      }
      expect([...store.keys()]).toEqual([]);
    }),
    {
      numRuns: runs(60),
      examples: [
        [[ofRow('insertRow'), ofRow('deleteRow'), ofRow('insertRow', 'deleteRow')]],
        [[ofRow('insertRow'), ofRow('editRow'), 'undo', ofRow('deleteRow'), ofRow('insertRow')]],
      ],
    },
  );
});

test("among three replicas, undo and redo keep others' values, and rows stay whole or gone", () => {
  let revertedCount = 0;
  fc.assert(
    fc.property(historyOf(action, 60), (actions) => {
      const stores = [1, 2, 3].map(manualStore);
      const users = stores.map((store, i) => ({
        store,
        number: i + 1,
        history: undoHistory(store, { groupMs: 0 }),
        rows: collection(store, todos),
        /** The rows that this user has removed. Only those may return by an undo or redo. */
        removed: new Set<string>(),
      }));
      let value = 0;
      for (const { who, what } of actions) {
        const { store, number, history, rows, removed } = users[who] as (typeof users)[0];
        const existed = IDS.filter((id) => rows.get(id) !== undefined);
        if (what === 'sync') syncAll(...stores);
        else if (what === 'pull') store.pull(stores[(who + 1) % 3] as ManualStore);
        else if (typeof what !== 'string') WRITES[what.name]?.(store, what.pick, ++value);
        else {
          const theirs = foreignValues(store, number);
          if (history[what as 'undo' | 'redo']()) revertedCount++;
          const all = foreignValues(store, 0);
          // The redo of a delete is a new delete, which hides the whole row.
          const deleted = what === 'redo' ? [...removed].filter((id) => !rows.get(id)) : [];
          for (const [path, body] of theirs)
            if (!deleted.some((id) => path.includes(`todos/${id}`))) expect(all.get(path), path).toEqual(body);
          for (const id of IDS) if (rows.get(id) && !existed.includes(id)) expect([...removed]).toContain(id);
        }
        if (what !== 'sync' && what !== 'pull') for (const id of existed) if (!rows.get(id)) removed.add(id);
        for (const user of users) expect(user.rows.problems.get()).toEqual([]);
      }
      for (const { history } of users) while (history.undo());
      syncAll(...stores);
      for (const store of stores) expect(shown(store)).toEqual(shown(stores[0] as ManualStore));
      expect(stores[0]?.counter('never reset').get()).toBe(0);
    }),
    { numRuns: runs(60) },
  );
  expect(revertedCount).toBeGreaterThan(50);
});

test("an undo leaves another user's equal value with the same timestamp", () => {
  // Manual stores share a fixed clock, so the same writes get the same timestamps.
  const [ann, bob] = [manualStore(1), manualStore(2)];
  const history = undoHistory(ann, { groupMs: 0 });
  for (const store of [ann, bob]) void store.batch(() => [store.map('m').set('k', 1), store.set('s').add('x')]);
  syncAll(ann, bob);
  history.undo();
  syncAll(ann, bob);
  for (const store of [ann, bob]) expect([store.map('m').get('k'), store.set('s').has('x')]).toEqual([1, true]);
});
