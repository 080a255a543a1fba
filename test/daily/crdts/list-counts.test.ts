/**
 * The cached counts of a list must always match a full read, because a wrong index is worse than a slow one. The model
 * reads the whole map that stores the list.
 */
import 'fake-indexeddb/auto';
import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { actorFrom } from '../../../crdts/causality/dot.ts';
import type { Handles } from '../../../crdts/handles/handles.ts';
import type { ItemsOptions } from '../../../crdts/lists/list.ts';
import { AT, ITEM, TO } from '../../../crdts/lists/list-fields.ts';
import { Replica } from '../../../crdts/replica.ts';
import { open as openPage } from '../../../src/browser/open.ts';
import { open, type Store } from '../../../src/index.ts';
import { runs } from '../../support/effort.ts';

type Data = Pick<Handles<unknown>, 'list' | 'map'>;

/** Several stretches long. */
const ITEMS = Array.from({ length: 300 }, (_, i) => `${i}`);

type Moves = Readonly<Record<string, string>>;

/** The ids of all items, in order. */
function idsOf(data: Data): string[] {
  const map = data.map('todo');
  const [to, at] = [TO, AT].map((name) => map.field(name).map().toObject()) as [Moves, Moves];
  const items = [...map.keys()].filter((name) => name.startsWith(ITEM)).map((name) => name.slice(ITEM.length));
  const placeOf = (id: string): string => {
    const place = to[id];
    return place !== undefined && at[place] === id ? place : id;
  };
  return items.sort((a, b) => (placeOf(a) < placeOf(b) ? -1 : 1));
}

/** Asks one thing, so that some of the list is counted and the rest is not. */
function check(data: Data, question: number, index: number): void {
  const ids = idsOf(data);
  const list = data.list('todo');
  const at = index % (ids.length + 2);
  const page = (options: ItemsOptions): string[] => Array.from(list.items({ limit: 70, ...options }), ({ id }) => id);
  if (question === 0) expect(list.length).toBe(ids.length);
  if (question === 1) expect(list.at(at)?.id).toBe(ids.at(at));
  if (question === 2) expect(list.at(-at)?.id).toBe(ids.at(-at));
  if (question === 3) expect(page({})).toEqual(ids.slice(0, 70));
  if (question === 4) expect(page({ reverse: true })).toEqual(ids.slice(-70).reverse());
  const after = question === 5 ? ids[at] : undefined;
  if (after === undefined) return;
  expect(page({ after })).toEqual(ids.slice(at + 1, at + 71));
  expect(page({ after, reverse: true })).toEqual(ids.slice(Math.max(0, at - 70), at).reverse());
}

const step = fc.record({
  by: fc.nat(2),
  do: fc.constantFrom(
    'push',
    'insert',
    'insert',
    'fade',
    'edit',
    'inner',
    'delete',
    'delete',
    'move',
    'move',
    'sync',
    'wait',
  ),
  at: fc.nat(400),
  to: fc.nat(400),
  count: fc.nat(80),
  question: fc.nat(5),
});
type Step = typeof step extends fc.Arbitrary<infer Each> ? Each : never;

function change(data: Data, { do: what, at, to, count }: Step, name: string): void {
  const list = data.list('todo');
  const index = at % Math.max(1, list.length);
  if (what === 'push') list.push(name);
  if (what === 'insert') list.insert(at, name);
  if (what === 'fade') list.insert(at, name, { ttlMs: 1 + to });
  if (what === 'delete') list.delete(index, count);
  if (list.length === 0) return;
  if (what === 'edit')
    list
      .at(index)
      ?.register()
      .set(name, to < 200 ? {} : { ttlMs: to });
  if (what === 'inner') list.at(index)?.list().push(name);
  if (what === 'move') list.move(index, to);
}

const changes = fc.array(fc.record({ step, batch: fc.nat(3) }), { maxLength: 15 });

const fill = (store: Store): unknown => store.batch(() => ITEMS.forEach((item) => void store.list('todo').push(item)));

/** One change, alone or in a batch, or in one that comes to nothing. */
function changeIn(store: Store, { step: each, batch }: { step: Step; batch: number }, i: number): void {
  const work = (): void => {
    change(store, each, `new ${i}`);
    check(store, each.question, each.to);
  };
  const fail = (): void => {
    work();
    work();
    throw new Error('no');
  };
  if (batch === 0) work();
  else if (batch === 1) void store.batch(work);
  else expect(() => store.batch(fail)).toThrow('no');
  check(store, each.question, each.at);
  if (each.do === 'wait') nowMs += each.at;
  if (each.do === 'wait' && each.to < 100) void store.list('todo').clear();
}

let count = 0;
/** Wall time stands still between two steps, or what is asked would be answered at two moments. */
let nowMs = 0;

beforeEach(() => {
  nowMs = Date.now();
  vi.spyOn(Date, 'now').mockImplementation(() => nowMs);
});
afterEach(() => {
  vi.restoreAllMocks();
});

describe('the cached counts of a list are correct', () => {
  test('after edits, merges and expiry, even if the wall clock is set back', () => {
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const all = [1, 2, 3].map(
          (n) => new Replica({ actor: actorFrom(new Uint8Array(8).fill(n)), nowMs: () => nowMs }),
        );
        const sync = (to: number, from: number): void => all[to]!.merge(all[from]!.changesSince(all[to]!.clock));
        for (const item of ITEMS) all[0]!.list('todo').push(item);
        sync(1, 0);
        sync(2, 0);
        for (const [i, each] of steps.entries()) {
          const { by, at, to, question } = each;
          change(all[by]!, each, `new ${i}`);
          if (each.do === 'sync') sync(by, (by + 1) % 3);
          if (each.do === 'wait') nowMs += at - 100;
          for (const data of all) check(data, question, to);
        }
      }),
      { numRuns: runs(60) },
    );
  });

  test('in a store: within batches, after failed batches, and during a large removal', async () => {
    await fc.assert(
      fc.asyncProperty(changes, async (steps) => {
        await using store = await open({ storage: 'memory' });
        fill(store);
        steps.forEach((each, i) => changeIn(store, each, i));
      }),
      { numRuns: runs(20) },
    );
  });

  test('in each tab of a page, whichever tab is the leader', async () => {
    await fc.assert(
      fc.asyncProperty(changes, async (steps) => {
        const name = `counts ${++count}`;
        const tabs = [await openPage({ name }), await openPage({ name })] as const;
        try {
          fill(tabs[0]);
          await tabs[0].flush();
          for (const [i, each] of steps.entries()) {
            changeIn(tabs[each.step.by === 0 ? 0 : 1], each, i);
            if (each.step.do === 'sync') await tabs[each.step.by === 0 ? 0 : 1].flush();
            // What one tab removes in slices is on its way to the other.
            for (let turn = 0; turn < 5; turn++) {
              for (const tab of tabs) check(tab, each.step.question, each.step.to);
              if (each.step.do === 'wait') await new Promise(setImmediate);
            }
          }
          const settled = tabs[1];
          await tabs[0].close();
          check(settled, 0, 0);
          settled.list('todo').insert(100, 'x');
          check(settled, 1, 100);
        } finally {
          for (const tab of tabs) await tab.close();
        }
      }),
      { numRuns: runs(10) },
    );
  });
});
