/** A scan that jumps over blank ranges yields the same other records as one that reads all. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { BlankRanges } from '../../../crdts/records/blank-ranges.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { runs, SEED } from '../../support/effort.ts';

type Item = readonly [string, readonly Entry[]];

const SHOWN = [{}] as Entry[];
const isBlank = ([, entries]: Item): boolean => entries.length === 0;
const pathOf = (at: number): string => `p${String(at).padStart(3, '0')}`;
const place = fc.nat(200).map(pathOf);
const write = fc.tuple(place, fc.constantFrom([], [], SHOWN));
const step = fc.record({
  bounds: fc.oneof(fc.constant(['', 'q']), fc.tuple(place, place)),
  reverse: fc.boolean(),
  /** The scan makes a write after each tenth record, and stops after this many records. */
  limit: fc.nat(300),
  writes: fc.array(write, { maxLength: 2 }),
});

test('scans in both directions, between and during writes, lose no record', () => {
  const property = fc.property(fc.array(step, { minLength: 10 }), (steps) => {
    const blanks = new BlankRanges();
    const records = new Map<string, readonly Entry[]>(Array.from({ length: 100 }, (_, at) => [pathOf(2 * at), []]));
    for (const { bounds, reverse, limit, writes } of steps) {
      const [start, end] = bounds as [string, string];
      const read = (from: string, to: string): Item[] =>
        [...records].filter(([path]) => path >= from && path < to).sort(([a], [b]) => (a < b !== reverse ? -1 : 1));
      const left = [...writes];
      let count = 0;
      for (const _ of blanks.scan(read, isBlank, start, end, reverse)) {
        if (++count > limit) break;
        const write = count % 10 === 0 ? left.pop() : undefined;
        if (write === undefined) continue;
        const [path, entries] = write;
        records.set(path, entries);
        if (entries.length > 0) blanks.forget(path);
      }
      if (limit % 2 === 0) continue;
      const shown = (items: Iterable<Item>): Item[] => [...items].filter((item) => !isBlank(item));
      expect(shown(blanks.scan(read, isBlank, start, end, reverse))).toEqual(shown(read(start, end)));
    }
  });
  fc.assert(property, { numRuns: runs(200), seed: SEED });
});
