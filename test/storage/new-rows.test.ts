/** The filter of keys that a new store does not have (src/platform/storage/wal/new-rows.ts). */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { NewRows } from '../../src/platform/storage/wal/new-rows.ts';
import { runs } from '../support/effort.ts';

const keys = fc.uniqueArray(fc.string({ maxLength: 40 }).map((text) => `r\0\0${text}`));

test('a key that was written is never reported as new', () => {
  fc.assert(
    fc.property(keys, keys, (written, asked) => {
      const rows = new NewRows();
      for (const key of written) {
        rows.add(key);
        for (const other of asked) rows.has(other);
        expect(rows.has(key)).toBe(false);
      }
      for (const key of written) expect(rows.has(key)).toBe(false);
    }),
    { seed: 13, numRuns: runs(100) },
  );
});

test('the false-positive rate is at most 1 % for 200,000 new records in a store of that size', () => {
  const rows = new NewRows();
  const keyOf = (i: number): string => `r\0\0${(i * 7919).toString(36)}\0r`;
  for (let i = 0; i < 200_000; i++) rows.add(keyOf(i));
  let missed = 0;
  for (let i = 200_000; i < 400_000; i++) if (!rows.has(keyOf(i))) missed++;
  expect(missed).toBeLessThan(2_000);
  expect(rows.isOver).toBe(false);
});

test('a key that is not a record or a group is never reported as new', () => {
  expect(new NewRows().has('d\0\0abc')).toBe(false);
});
