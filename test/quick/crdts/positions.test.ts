/** List positions: their order, room between any two, and that concurrent runs do not interleave. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { isPosition, Positions } from '../../../crdts/lists/positions.ts';
import { runs } from '../../support/effort.ts';

const writer = (n: number): Positions => new Positions(Uint8Array.from({ length: 8 }, (_, i) => n + 7 * i));

test('a new position fits between any two positions of any writers', () => {
  fc.assert(
    fc.property(
      fc.array(fc.record({ by: fc.nat(2), at: fc.double({ min: 0, max: 1, noNaN: true }), gone: fc.boolean() }), {
        maxLength: 200,
      }),
      (edits) => {
        const writers = [writer(1), writer(2), writer(3)];
        const list: string[] = [];
        const all = new Set<string>();
        for (const { by, at, gone } of edits) {
          const index = Math.floor(at * (list.length + 1));
          if (gone && list.length > 0) {
            list.splice(Math.min(index, list.length - 1), 1);
            continue;
          }
          const [left, right] = [list[index - 1] ?? null, list[index] ?? null];
          const name = (writers[by] as Positions).between(left, right);
          expect(isPosition(name)).toBe(true);
          expect(all.has(name)).toBe(false);
          if (left !== null) expect(name > left).toBe(true);
          if (right !== null) expect(name < right).toBe(true);
          all.add(name);
          list.splice(index, 0, name);
        }
      },
    ),
    { numRuns: runs(300) },
  );
});

test('concurrent runs at one position do not interleave, forwards or backwards', () => {
  const direction = fc.constantFrom('forwards', 'backwards');
  fc.assert(
    fc.property(fc.nat(6), fc.nat(20), direction, direction, fc.integer({ min: 1, max: 8 }), (count, place, ...how) => {
      const shared: string[] = [];
      const [base, ann, bob] = [writer(1), writer(2), writer(3)];
      for (let i = 0; i < count; i++) {
        const at = (i * 7) % (shared.length + 1);
        shared.splice(at, 0, base.between(shared[at - 1] ?? null, shared[at] ?? null));
      }
      const at = place % (shared.length + 1);
      const write = (positions: Positions, way: string): string[] => {
        let [left, right] = [shared[at - 1] ?? null, shared[at] ?? null];
        const written: string[] = [];
        for (let i = 0; i < (how[2] as number); i++) {
          const name = positions.between(left, right);
          written.push(name);
          if (way === 'forwards') left = name;
          else right = name;
        }
        return written;
      };
      const [a, b] = [new Set(write(ann, how[0])), new Set(write(bob, how[1]))];
      const merged = [...shared, ...a, ...b].toSorted();
      const whose = merged.flatMap((name) => (a.has(name) ? 'a' : b.has(name) ? 'b' : []));
      expect(whose.join('')).toMatch(/^(a+b+|b+a+)$/);
    }),
    { numRuns: runs(300) },
  );
});

test('writers that take turns at either end do not lengthen the position names', () => {
  const writers = [writer(1), writer(2), writer(3)] as const;
  let [first, last] = [writers[0].between(null, null), ''];
  last = first;
  for (let i = 0; i < 30_000; i++) {
    last = (writers[i % 3] as Positions).between(last, null);
    first = (writers[i % 3] as Positions).between(null, first);
  }
  expect([first.length, last.length]).toEqual([14, 14]);
});

test('concurrent writers never create the same position, and each position sorts correctly', () => {
  const step = fc.record({
    by: fc.nat(3),
    do: fc.constantFrom('write', 'write', 'write', 'delete', 'hear', 'restart'),
    at: fc.oneof(fc.constant(0), fc.constant(1), fc.double({ min: 0, max: 1, noNaN: true })),
    ways: fc.array(fc.boolean(), { minLength: 1, maxLength: 5 }),
    from: fc.nat(3),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
      let begun = 0;
      const begin = (): Positions => writer(++begun * 11);
      const all = new Set<string>();
      const people = [0, 1, 2, 3].map(() => ({
        positions: begin(),
        heard: new Set<string>(),
        gone: new Set<string>(),
      }));
      for (const { by, do: what, at, ways, from } of steps) {
        const person = people[by] as (typeof people)[number];
        const list = [...person.heard].filter((name) => !person.gone.has(name)).toSorted();
        const index = Math.floor(at * list.length);
        if (what === 'restart' && begun < 20) person.positions = begin();
        if (what === 'delete' && index < list.length) person.gone.add(list[index] as string);
        if (what === 'hear') {
          for (const name of people[from]?.heard ?? []) person.heard.add(name);
          for (const name of people[from]?.gone ?? []) person.gone.add(name);
        }
        if (what !== 'write') continue;
        let [left, right] = [list[index - 1] ?? null, list[index] ?? null];
        for (const isForwards of ways) {
          const name = person.positions.between(left, right);
          expect(isPosition(name)).toBe(true);
          expect(all.has(name)).toBe(false);
          expect((left === null || left < name) && (right === null || name < right)).toBe(true);
          all.add(name);
          person.heard.add(name);
          if (isForwards) left = name;
          else right = name;
        }
      }
    }),
    { numRuns: runs(200) },
  );
});

test('a writer forgets the runs that it no longer uses, continues the others, and repeats no position', () => {
  const [positions, other] = [writer(1), writer(2)];
  const base = other.between(null, null);
  const bases = [other.between(base, null), other.between(base, null), other.between(base, null)] as const;
  const unused = positions.between(bases[0], bases[1]);
  const firstUsed = positions.between(bases[1], bases[2]);
  const isOneRun = (a: string, b: string): boolean => b.startsWith(a.slice(0, -2));
  const all = new Set<string>();
  let used = firstUsed;
  let misplacedCount = 0;
  // The insert into the middle of each short-lived list begins a run.
  for (let list = 0; list < 51_000; list++) {
    const first = positions.between(null, null);
    const last = positions.between(first, null);
    const middle = positions.between(first, last);
    if (!(isPosition(middle) && first < middle && middle < last)) misplacedCount++;
    all.add(first).add(middle).add(last);
    if (list % 10_000 === 0) used = positions.between(used, bases[2]);
  }
  expect([misplacedCount, all.size]).toEqual([0, 3 * 51_000]);
  expect([isOneRun(firstUsed, used), isOneRun(unused, positions.between(unused, bases[1]))]).toEqual([true, false]);
});
