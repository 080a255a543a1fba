/** Lists under many inserts into one gap, deletes of moved items, and inserts where much was deleted. */
import { describe, expect, test, vi } from 'vitest';
import { actorFrom } from '../../../crdts/causality/dot.ts';
import { ListCounts } from '../../../crdts/lists/list-counts.ts';
import { isPosition, Positions } from '../../../crdts/lists/positions.ts';
import { Replica } from '../../../crdts/replica.ts';
import { open } from '../../../src/index.ts';
import { Random } from '../../../src/testing/kit/random.ts';
import { isThorough } from '../../support/effort.ts';

const bytesOf = (n: number): Uint8Array => Uint8Array.from({ length: 8 }, (_, i) => n + 7 * i);
const replica = (n: number): Replica => new Replica({ actor: actorFrom(bytesOf(n)), nowMs: () => 1_000 });
const listOf = (data: Replica) => data.list<string | number>('l');

function sync(a: Replica, b: Replica): void {
  a.merge(b.changesSince(a.clock));
  b.merge(a.changesSince(b.clock));
}

function pair(items: Iterable<string | number>): readonly [Replica, Replica] {
  const [a, b] = [replica(1), replica(2)];
  for (const item of items) listOf(a).push(item);
  sync(a, b);
  return [a, b];
}

const movesIn = (data: Replica): string[] => [...data.map('l').field('~at').map().keys()];

/** Whether insert number `i + 1` goes after insert number `i`, or before it. */
type Pattern = (i: number) => boolean;
const alternating: Pattern = (i) => i % 2 === 0;
function atRandom(seed: number): Pattern {
  const random = new Random(seed);
  return () => random.chance(0.5);
}

describe('names in one gap', () => {
  function longest(count: number, writerCount: number, isAfter: Pattern): number {
    const writers = Array.from({ length: writerCount }, (_, i) => new Positions(bytesOf(i)));
    const [first] = writers as [Positions];
    let left = first.between(null, null);
    let right = first.between(left, null);
    let length = 0;
    for (let i = 0; i < count; i++) {
      const name = (writers[i % writerCount] as Positions).between(left, right);
      if (!(isPosition(name) && left < name && name < right))
        expect.unreachable(`${name} is not between ${left} and ${right}`);
      if (isAfter(i)) left = name;
      else right = name;
      length = Math.max(length, name.length);
    }
    return length;
  }

  test.each([1, 2])('stay short when %i writers insert on alternating sides', (writerCount) => {
    expect(longest(20_000, writerCount, alternating)).toBeLessThan(50);
  });

  test('grow by less than half a character per insert on random sides', () => {
    for (const seed of [1, 2, 3]) expect(longest(1_000, 1, atRandom(seed))).toBeLessThan(500);
  });

  test('grow by less than a character per insert when each insert has a new writer', () => {
    expect(longest(60, 60, atRandom(1))).toBeLessThan(80);
  });

  test('keep the items of two concurrent writers apart in a crowded gap', () => {
    for (let seed = 0; seed < 200; seed++) {
      const random = new Random(seed);
      const writers = [new Positions(bytesOf(1)), new Positions(bytesOf(2))];
      const insert = (writer: Positions, gap: (string | null)[]): string => {
        const name = writer.between(gap[0] ?? null, gap[1] ?? null);
        gap[random.int(2)] = name;
        return name;
      };
      const gap = [null, null];
      const owners = seed % 2 === 0 ? writers : writers.slice(0, 1);
      for (let i = 0; i < 40; i++) insert(random.pick(owners), gap);
      const written = writers.flatMap((writer, who) => {
        const own = [...gap];
        return Array.from({ length: 10 }, () => `${insert(writer, own)} ${who}`);
      });
      const order = written.toSorted().map((each) => each.at(-1));
      expect(order.join(''), `seed ${seed}`).toMatch(/^(0+1+|1+0+)$/);
    }
  });
});

describe('many inserts into one gap', () => {
  /** Inserts from index `at` on, into the list and into an array. Returns the index of the gap that is left. */
  function drop(data: Replica, model: unknown[], at: number, count: number, isAfter: Pattern): number {
    for (let i = 0; i < count; i++) {
      listOf(data).insert(at, i);
      model.splice(at, 0, i);
      if (isAfter(i)) at++;
    }
    return at;
  }

  test.each([
    ['alternating', alternating, 5_000],
    ['random', atRandom(1), 800],
  ])('on %s sides leave the changes of an offline replica among them in place', (_, pattern, count) => {
    const [a, b] = pair('AB');
    const model: unknown[] = 'AB'.split('');
    const at = drop(a, model, 1, 100, pattern);
    sync(a, b);
    listOf(b).insert(at - 2, 'new');
    listOf(b).move(at - 1, 0);
    drop(a, model, at, count, pattern);
    model.unshift(...model.splice(at - 2, 1, 'new'));
    expect(movesIn(a)).toEqual([]);
    sync(a, b);
    expect([...listOf(a)]).toEqual(model);
    expect([...listOf(b)]).toEqual(model);
  });

  test('that use up a path do not move the items around the gap', { timeout: 120_000 }, () => {
    const [a, b] = pair('ABCDEFGH');
    listOf(b).move(7, 0);
    listOf(b).insert(7, 'f');
    const model: unknown[] = 'ABCDEFGH'.split('');
    drop(a, model, 2, isThorough ? 20_000 : 2_000, atRandom(2));
    expect(movesIn(a).length).toBeGreaterThan(0);
    expect([...listOf(a)]).toEqual(model);
    sync(a, b);
    expect([...listOf(b)]).toEqual(['H', ...model.slice(0, -2), 'f', 'G']);
  });

  test('fit in the batches of a store', { timeout: 60_000 }, async () => {
    await using store = await open({ storage: 'memory' });
    const [list, isAfter] = [store.list<number>('l'), atRandom(3)];
    const model: number[] = [];
    for (let i = 0, at = 0; i < 2_000; i++) {
      await list.insert(at, i);
      model.splice(at, 0, i);
      if (isAfter(i)) at++;
    }
    expect([...list]).toEqual(model);
  });
});

describe('a moved item that is deleted here and edited there', () => {
  test.each([true, false])('returns to its last position (the editor saw the move: %s)', (isSeen) => {
    const [a, b] = pair('ABCD');
    const id = listOf(a).at(0)?.id as string;
    listOf(a).move(0, 3);
    listOf(a).move(3, 2);
    if (isSeen) sync(a, b);
    listOf(a).delete(2);
    expect([...listOf(a)].join('')).toBe('BCD');
    listOf(b).item(id).register().set('a');
    sync(a, b);
    for (const each of [a, b]) {
      expect([...listOf(each)].join('')).toBe('BCaD');
      expect([...each.scan()][0]?.value()).toEqual('BCaD'.split(''));
    }
  });

  test('stays there, while the moves of deleted items stay bounded', () => {
    const [a, b] = pair('ABC');
    listOf(a).move(0, 1);
    sync(a, b);
    listOf(a).delete(1);
    listOf(b).set(1, 'a');
    sync(a, b);
    for (const count of [300, ...Array.from({ length: 300 }, () => 1)]) {
      for (let i = 0; i < count; i++) {
        listOf(a).push('x');
        listOf(a).move(-1, 0);
      }
      listOf(a).delete(0, count);
    }
    expect([...listOf(a)].join('')).toBe('BaC');
    expect(movesIn(a)).toHaveLength(256 + 1);
    listOf(a).delete(0, 3);
    expect(a.has('l')).toBe(false);
  });
});

test('items that arrive or return in a range with many deletes are found', () => {
  let nowMs = 1_000;
  const [a, b] = [new Replica({ actor: actorFrom(bytesOf(1)), nowMs: () => nowMs }), replica(2)];
  for (let i = 0; i < 3_000; i++) listOf(a).push(i, i === 2_500 ? { ttlMs: 100 } : {});
  sync(a, b);
  nowMs += 200;
  listOf(a).delete(1, 2_997);
  const expectItems = (...items: (string | number)[]): void => {
    // The first read counts, the second notes the empty runs, and the third uses them.
    for (let i = 0; i < 3; i++) {
      expect([...listOf(a)]).toEqual(items);
      expect(items.map((_, index) => listOf(a).get(index))).toEqual(items);
    }
  };
  expectItems(0, 2_999);
  nowMs -= 200;
  expectItems(0, 2_500, 2_999);
  nowMs += 200;
  expectItems(0, 2_999);
  listOf(b).set(1_000, 'edited');
  sync(a, b);
  expectItems(0, 'edited', 2_999);
});

test('an insert after a large delete searches as few ranges as one before it', () => {
  const list = listOf(replica(1));
  for (let i = 0; i < 10_000; i++) list.push(i);
  const searches = vi.spyOn(ListCounts.prototype, 'indexOf');
  const paste = (): number => {
    list.insert(100, 'x');
    searches.mockClear();
    for (let i = 1; i <= 200; i++) list.insert(100 + i, 'x');
    return searches.mock.calls.length;
  };
  const before = paste();
  list.delete(100, 10_000);
  const after = paste();
  searches.mockRestore();
  expect(after).toBeLessThan(2 * before);
  expect(list.slice(299, 303)).toEqual(['x', 'x', 9_899, 9_900]);
});
