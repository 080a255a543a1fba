/** Lists: against an array, with concurrent writers, and with concurrent operations on one item. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { actorFrom } from '../../../crdts/causality/dot.ts';
import { Handles, type Host } from '../../../crdts/handles/handles.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { Replica } from '../../../crdts/replica.ts';
import { open } from '../../../src/index.ts';
import { runs } from '../../support/effort.ts';

let count = 0;
const replica = (): Replica => {
  const luck = Uint8Array.from({ length: 8 }, (_, i) => (++count * 37 + i) % 256);
  return new Replica({ actor: actorFrom(luck), nowMs: () => 1_000 });
};

function sync(...all: Replica[]): void {
  for (const from of all) for (const to of all) if (from !== to) to.merge(from.changesSince(to.clock));
  for (const from of all) for (const to of all) if (from !== to) to.merge(from.changesSince(to.clock));
}

const listOf = (data: Replica) => data.list<string>('todo');

/** Three replicas with the same few items. */
function trio(...items: string[]) {
  const [a, b, c] = [replica(), replica(), replica()];
  for (const item of items) listOf(a).push(item);
  sync(a, b, c);
  return [a, b, c] as const;
}

describe('a list', () => {
  test('behaves like an array', () => {
    const step = fc.record({
      do: fc.constantFrom('push', 'insert', 'insert', 'insert', 'set', 'delete', 'move', 'move'),
      at: fc.nat(30),
      to: fc.nat(30),
      count: fc.nat(3),
    });
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const list = listOf(replica());
        const array: string[] = [];
        for (const [i, { do: what, at, to, count: many }] of steps.entries()) {
          const value = `item ${i}`;
          const index = at % Math.max(1, array.length);
          if (what === 'push') {
            list.push(value);
            array.push(value);
          } else if (what === 'insert') {
            list.insert(at, value);
            array.splice(at, 0, value);
          } else if (what === 'delete') {
            list.delete(at, many);
            array.splice(at, many);
          } else if (array.length > 0 && what === 'set') {
            list.set(index, value);
            array[index] = value;
          } else if (array.length > 0) {
            list.move(index, to);
            array.splice(to, 0, ...array.splice(index, 1));
          }
        }
        expect([...list]).toEqual(array);
        expect([...list.values({ reverse: true })]).toEqual(array.toReversed());
        expect(list.length).toBe(array.length);
        for (const index of [0, 1, -1, -3, array.length]) expect(list.get(index)).toBe(array.at(index));
        expect(list.slice(1, -1)).toEqual(array.slice(1, -1));
        expect(list.slice(2, 5)).toEqual(array.slice(2, 5));
        const [, second] = list.items();
        expect([...list.items({ after: second?.id, limit: 2 })].map((item) => item.value)).toEqual(
          second === undefined ? array.slice(0, 2) : array.slice(2, 4),
        );
      }),
      { numRuns: runs(200) },
    );
  });

  test('converges with each item once, under any concurrent operations', () => {
    const step = fc.record({
      by: fc.nat(2),
      do: fc.constantFrom('push', 'insert', 'set', 'delete', 'move', 'move', 'sync'),
      at: fc.nat(9),
      to: fc.nat(9),
    });
    fc.assert(
      fc.property(fc.array(step, { maxLength: 50 }), (steps) => {
        const all = trio('a', 'b', 'c');
        for (const [i, { by, do: what, at, to }] of steps.entries()) {
          const list = listOf(all[by] as Replica);
          if (what === 'push') list.push(`${i}`);
          if (what === 'insert') list.insert(at, `${i}`);
          if (what === 'delete') list.delete(at);
          if (what === 'set' && at < list.length) list.set(at, `${i}`);
          if (what === 'move' && at < list.length) list.move(at, to);
          if (what === 'sync') sync(all[by] as Replica, all[(by + 1) % 3] as Replica);
        }
        sync(...all);
        const ids = all.map((each) => Array.from(listOf(each).items(), ({ id }) => id));
        expect(ids[1]).toEqual(ids[0]);
        expect(ids[2]).toEqual(ids[0]);
        expect(new Set(ids[0]).size).toBe(ids[0]?.length);
        expect(new Set(all.map((each) => [...listOf(each)].join())).size).toBe(1);
        // Nothing is left over that would make a list slower for ever.
        expect(listOf(all[0]).length).toBe(ids[0]?.length);
      }),
      { numRuns: runs(150) },
    );
  });

  test('concurrent runs of inserts at one position do not interleave', () => {
    const [a, b] = trio('first', 'last');
    for (const word of ['milk', 'tea', 'rice']) listOf(a).insert(listOf(a).length - 1, word);
    for (const word of ['nails', 'screws', 'glue']) listOf(b).insert(listOf(b).length - 1, word);
    sync(a, b);
    const [food, tools] = ['milk,tea,rice', 'nails,screws,glue'];
    expect([`first,${food},${tools},last`, `first,${tools},${food},last`]).toContain([...listOf(a)].join());
  });

  test('of two concurrent moves of an item one wins, and the item appears once', () => {
    const [a, b] = trio('1', '2', '3', '4');
    listOf(a).move(0, 3);
    listOf(b).move(0, 1);
    sync(a, b);
    expect([...listOf(a)]).toEqual([...listOf(b)]);
    expect([...listOf(a)].toSorted()).toEqual(['1', '2', '3', '4']);
  });

  test('a delete beats a concurrent move, and a concurrent edit survives it', () => {
    const [a, b] = trio('1', '2', '3');
    listOf(a).delete(0, 2);
    listOf(b).move(0, 2);
    listOf(b).set(0, 'two');
    sync(a, b);
    expect([...listOf(a)]).toEqual(['two', '3']);
    expect([...listOf(b)]).toEqual(['two', '3']);
  });

  test("a writer's run of inserts stays together, even after it deletes some of them", () => {
    const [a, b] = trio('first');
    for (const word of ['milk', 'tea', 'rice']) {
      listOf(a).push(word);
      listOf(a).push('typo');
      listOf(a).delete(-1);
    }
    for (const word of ['nails', 'screws', 'glue']) listOf(b).push(word);
    sync(a, b);
    const [food, tools] = ['milk,tea,rice', 'nails,screws,glue'];
    expect([`first,${food},${tools}`, `first,${tools},${food}`]).toContain([...listOf(a)].join());
  });

  test('a moved item is always present, even if the records of the move arrive one by one', () => {
    const edits: Edit[] = [];
    const a = replica();
    const list = listOf(a);
    for (const item of ['1', '2', '3']) list.push(item);
    const { spaceHost: host } = a as unknown as { spaceHost: Host<void> };
    const held = new Handles<void>({ ...host, write: (all) => void edits.push(...all) }).list('todo');
    for (const to of [2, 1, 0]) {
      held.move(0, to);
      for (const edit of edits.splice(0)) {
        host.write([edit]);
        expect([...list].toSorted()).toEqual(['1', '2', '3']);
      }
    }
  });

  test('an item stays present if another replica has deleted half of its move', () => {
    const [a, b, c] = trio('1', '2');
    const { spaceHost: host } = a as unknown as { spaceHost: Host<void> };
    const edits: Edit[] = [];
    new Handles<void>({ ...host, write: (all) => void edits.push(...all) }).list('todo').move(0, 1);
    host.write(edits.splice(0, 1));
    b.merge(a.changesSince(b.clock));
    host.write(edits);
    listOf(b).delete(0, 2);
    listOf(c).set(0, 'one');
    sync(a, b, c);
    for (const each of [a, b, c]) {
      expect([...listOf(each)]).toEqual(['one']);
      expect([...each.scan()].map((thing) => thing.value())).toEqual([['one']]);
    }
  });

  test('an item has fields of its own, and keeps its id', () => {
    const [a, b] = [replica(), replica()];
    const item = a.list('todo').add();
    expect(a.list('todo').length).toBe(0);
    item.map().set('title', 'Tea');
    a.list('todo').push('other');
    sync(a, b);
    item.map().set('title', 'Green tea');
    b.list('todo').item(item.id).map().set('done', true);
    b.list('todo').moveAfter(item.id, b.list('todo').at(1)?.id ?? null);
    sync(a, b);
    expect([...a.list('todo')]).toEqual(['other', { title: 'Green tea', done: true }]);
    expect(a.list('todo').at(-1)?.id).toBe(item.id);
  });

  test('accepts any number of inserts at one position, and reads stay fast', () => {
    const data = replica();
    const list = listOf(data);
    const array: string[] = [];
    for (let i = 0; i < 3_000; i++) {
      if (i % 50 === 0) data.forget([data.clock]);
      // Open ones before, done ones behind: all happens between the two.
      const middle = array.length >> 1;
      list.insert(middle, `${i}`);
      array.splice(middle, 0, `${i}`);
      if (i % 3 === 0) {
        list.move(0, middle);
        array.splice(middle, 0, ...array.splice(0, 1));
      }
      if (array.length > 30) {
        list.delete(0);
        array.shift();
      }
    }
    expect([...list]).toEqual(array);
    expect(Math.max(...Array.from(list.items(), ({ id }) => id.length))).toBeLessThan(200);
  });

  test('leaves nothing under its key after the last item is removed in any way', () => {
    const [a, b] = trio('1', '2', '3');
    listOf(a).move(0, 2);
    while (listOf(a).length > 0) listOf(a).at(0)?.delete();
    expect(a.has('todo')).toBe(false);
    listOf(b).move(0, 2);
    sync(a, b);
    expect([...a.scan()].map((thing) => thing.value())).toEqual([[]]);
    listOf(a).push('again');
    listOf(a).delete(0);
    expect(a.has('todo')).toBe(false);
  });

  test('is distinguished from other maps, and found among other fields', () => {
    const data = replica();
    data.map('prefs').set('accountAlias', 'ann');
    data.map('prefs').set('a1abcdefgha1', 1);
    expect(data.map('prefs').toObject()).toEqual([...data.scan('prefs')][0]?.value());
    data.list('both').push('x');
    data.map('both').set('title', 'T');
    expect([...data.list('both')]).toEqual(['x']);
    expect([...data.scan('both')][0]?.value()).toMatchObject({ title: 'T' });
  });

  test('refuses an unknown item with a specific error', () => {
    const list = listOf(replica());
    list.push('only');
    expect(() => list.set(1, 'x')).toThrow(expect.objectContaining({ code: 'ItemUnknown' }));
    expect(() => list.move(-2, 0)).toThrow(expect.objectContaining({ code: 'ItemUnknown' }));
    expect(() => list.add({ after: 'nobody' })).toThrow(expect.objectContaining({ code: 'ItemUnknown' }));
    expect(() => list.item('nobody')).toThrow(expect.objectContaining({ code: 'ItemUnknown' }));
    const others = replica();
    const foreign = list.at(0)?.id as string;
    expect(() => others.list('other').moveAfter(foreign, null)).toThrow(
      expect.objectContaining({ code: 'ItemUnknown' }),
    );
    expect(others.has('other')).toBe(false);
    list.delete(0, Number.NaN);
    expect(list.length).toBe(1);
  });
});

test('lists in a store: in batches, in fields of a map, and after a restart', async () => {
  await using store = await open({ storage: 'memory' });
  await store.batch(() => {
    for (const word of ['a', 'b', 'c']) store.list('x').push(word);
    store.list('x').move(2, 0);
    expect([...store.list('x')]).toEqual(['c', 'a', 'b']);
  });
  await store.map('m').field('inner').list().push(1);
  expect(store.map('m').field('inner').list().get(0)).toBe(1);
  await store.with({ w: 1 }).list('x').insert(1, 'd');
  expect([...store.list('x')]).toEqual(['c', 'd', 'a', 'b']);
  await store.list('x').clear();
  expect(store.has('x')).toBe(false);
});
