/**
 * Listings and whole reads for remote clients. They match the handles, take one pass, and yield every few hundred
 * records.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { Handles } from '../../../../crdts/handles/handles.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { ListedThing, ListOptions } from '../../../../src/core/inspect/reports.ts';
import { ITEMS_MAX, listElements, listThings, thingsOf, wholeOf } from '../../../../src/core/inspect/listing.ts';
import type { Subject } from '../../../../src/core/inspect/subject.ts';
import { inTurns } from '../../../../src/runtime/node/turns.ts';
import { actorOf } from '../../../support/arbitraries.ts';
import { StrictStore } from '../../../support/storage/strict-store.ts';

const NOW_MS = 1_000_000;

function made() {
  const store = new StrictStore();
  const engine = new Engine(store);
  engine.begin(actorOf(1));
  let time = 0;
  const handles = new Handles<void>({
    entries: (path) => engine.read(path).entries,
    *scan(start, end, reverse) {
      for (const [path, { entries }] of engine.records(start, end, reverse)) yield [path, entries];
    },
    write: (edits) => edits.forEach((edit) => engine.apply(edit, ++time)),
    nowMs: () => NOW_MS,
  });
  return { store, handles, subject: { engine, seen: (_path, entries) => entries, nowMs: NOW_MS } as Subject };
}

/** What it returns, and the most records that were read between two turns. */
function run<Result>(
  work: Generator<void, Result>,
  store: StrictStore,
): { result: Result; turns: number; most: number } {
  for (let turns = 1, most = 0; ; turns++) {
    store.readCount = 0;
    const step = work.next();
    most = Math.max(most, store.readCount);
    if (step.done === true) return { result: step.value, turns, most };
  }
}

/** All pages. */
function listed(subject: Subject, store: StrictStore, options: ListOptions): ListedThing[] {
  const items: ListedThing[] = [];
  for (let after: string | undefined; ; ) {
    const { result } = run(listThings(subject, { ...options, after }), store);
    items.push(...result.items);
    if (result.next === null) return items;
    after = result.next;
  }
}

describe('listing', () => {
  test('[LIST] matches the handles, for any page size and either direction', () => {
    const names = fc.constantFrom('a', 'a\0', 'ab', 'b', 'c', 'é');
    const operation = fc.record({
      key: names,
      field: fc.option(names, { nil: undefined }),
      what: fc.constantFrom('register', 'counter', 'flag', 'off', 'set', 'many', 'unset', 'delete', 'inner'),
    });
    fc.assert(
      fc.property(
        fc.array(operation, { maxLength: 25 }),
        fc.integer({ min: 1, max: 4 }),
        fc.boolean(),
        fc.constantFrom('', 'a'),
        (operations, limit, reverse, prefix) => {
          const { store, handles, subject } = made();
          for (const { key, field, what } of operations) {
            const place = field === undefined ? handles.key(key) : handles.map(key).field(field);
            if (what === 'register') place.register().set([key]);
            if (what === 'counter') place.counter().add(2);
            if (what === 'flag') place.flag().enable();
            if (what === 'off') place.flag({ wins: 'off' }).disable();
            if (what === 'set') place.set().add(key);
            if (what === 'many') for (let i = 0; i < 20; i++) place.set({ wins: 'off' }).add(i);
            if (what === 'unset') place.set().clear();
            if (what === 'delete') place.delete();
            if (what === 'inner') place.map().set('inner', key);
          }
          const expected = [...handles.scan(prefix, { reverse })].map(({ key, type, value }) => ({
            name: key,
            type,
            value: value(),
          }));
          expect(listed(subject, store, { prefix, limit, reverse, hasValues: true })).toEqual(expected);
          const bare = expected.map(({ name, type }) => ({ name, type }));
          expect(listed(subject, store, { prefix, limit, reverse })).toEqual(bare);
          for (const key of new Set(operations.map((each) => each.key))) {
            const things = run(thingsOf(subject, key, []), store).result;
            expect(things).toEqual([...handles.key(key).things()].map(({ type, value }) => ({ type, value: value() })));
            const fields = listed(subject, store, { key, limit, reverse }).map(({ name }) => name);
            expect([...new Set(fields)]).toEqual([...handles.map(key).keys({ reverse })]);
            expect(run(wholeOf(subject, key, { type: 'map' }), store).result).toEqual(handles.map(key).toObject());
          }
        },
      ),
      { numRuns: 300 },
    );
  });

  test('[LIST] a page of small keys is read in one pass', () => {
    const { store, handles, subject } = made();
    for (let i = 0; i < 1_000; i++) handles.register(`key ${i}`).set(i);
    store.rangeCount = 0;
    const { result, most } = run(listThings(subject, { limit: 1_000, hasValues: true }), store);
    expect(result.items).toHaveLength(1_000);
    expect(store.rangeCount).toBeLessThanOrEqual(10);
    expect(most).toBeLessThanOrEqual(512);
  });

  test('[LIST] yields to other work while it skips deleted records', () => {
    const { store, handles, subject } = made();
    for (let i = 0; i < 5_000; i++) handles.set('gone').add(i);
    handles.set('gone').clear();
    handles.register('z').set(1);
    const passes = [
      () => listThings(subject, {}),
      () => thingsOf(subject, 'gone', []),
      () => wholeOf(subject, 'gone', { type: 'set' }),
      () => listElements(subject, 'gone', { type: 'set' }),
    ];
    for (const pass of passes) {
      subject.engine.blanks.forget('');
      const { turns, most } = run<unknown>(pass(), store);
      expect(turns).toBeGreaterThanOrEqual(5_000 / 512);
      expect(most).toBeLessThanOrEqual(512);
    }
  });

  test('[LIST] a container that is too large comes without its value, and is not read to its end', () => {
    const { store, handles, subject } = made();
    for (let i = 0; i < ITEMS_MAX + 5_000; i++) handles.set('large').add(i);
    handles.register('z').set(1);
    store.readCount = 0;
    let readCount = 0;
    const work = listThings(subject, { hasValues: true });
    for (let step = work.next(); ; step = work.next()) {
      readCount += store.readCount;
      store.readCount = 0;
      if (step.done !== true) continue;
      expect(step.value.items).toEqual([
        { name: 'large', type: 'set' },
        { name: 'z', type: 'register', value: 1 },
      ]);
      break;
    }
    expect(readCount).toBeLessThan(ITEMS_MAX + 1_000);
    expect(run(wholeOf(subject, 'large', { type: 'set' }), store).result).toBeUndefined();
  });

  test('[LIST] elements are paged after or before a given one', () => {
    const { store, handles, subject } = made();
    for (let i = 0; i < 10; i++) handles.set('s').add(i);
    const page = (options: { after?: Value; limit?: number; reverse?: boolean }): unknown =>
      run(listElements(subject, 's', { type: 'set', ...options }), store).result;
    expect(page({ limit: 3 })).toEqual({ items: [0, 1, 2], isMore: true });
    expect(page({ after: 7 })).toEqual({ items: [8, 9], isMore: false });
    expect(page({ after: 2, reverse: true, limit: 2 })).toEqual({ items: [1, 0], isMore: false });
  });
});

describe('yielding', () => {
  test('[TURN] other work runs between two steps', async () => {
    const seen: string[] = [];
    const work = (function* () {
      for (let i = 0; i < 3; i++) {
        seen.push(`step ${i}`);
        setImmediate(() => seen.push('other'));
        yield;
      }
      return 'done';
    })();
    await expect(inTurns(work, undefined)).resolves.toBe('done');
    expect(seen).toEqual(['step 0', 'other', 'step 1', 'other', 'step 2', 'other']);
  });

  test('[TURN] stops when the signal aborts', async () => {
    const controller = new AbortController();
    const work = (function* (): Generator<void, void> {
      for (let i = 0; ; i++) {
        if (i === 3) controller.abort(new Error('enough'));
        yield;
      }
    })();
    await expect(inTurns(work, controller.signal)).rejects.toThrow('enough');
  });
});
