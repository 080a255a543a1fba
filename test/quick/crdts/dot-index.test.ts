/** The stored dot index behaves like a map, for any writes and any grouping of entries. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { fromByteString } from '../../../crdts/encoding/bytes.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { keyOfDot } from '../../../crdts/records/records.ts';
import { SortedMap } from '../../../crdts/ordered/sorted-map.ts';
import { ACTORS } from '../../support/arbitraries.ts';
import { changeDots, dotIndexOf } from '../../support/storage/dots.ts';
import { runs } from '../../support/effort.ts';
import { StrictStore } from '../../support/storage/strict-store.ts';

const KEYS_END = '\u0100';

/** Also those at which a key gets a byte longer. */
const numbers = fc.oneof(fc.integer({ min: 1, max: 50 }), fc.integer({ min: 240, max: 270 }), fc.constant(2 ** 40));
const keys = fc.tuple(fc.constantFrom(...ACTORS.slice(0, 2)), numbers).map(([actor, n]) => keyOfDot(actor, n));
const paths = fc.oneof(
  fc.string({ unit: fc.constantFrom('a', '\0', '\xff'), maxLength: 5 }),
  fc.constantFrom('x'.repeat(100), 'y'.repeat(101), 'z'.repeat(1_900)),
);

type Step =
  | { type: 'put'; key: string; path: string }
  | { type: 'delete'; key: string }
  | { type: 'save' | 'reopen' }
  | { type: 'range'; from: string; to: string };

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    { weight: 5, arbitrary: fc.record({ type: fc.constant('put' as const), key: keys, path: paths }) },
    { weight: 3, arbitrary: fc.record({ type: fc.constant('delete' as const), key: keys }) },
    { weight: 1, arbitrary: fc.record({ type: fc.constantFrom('save' as const, 'reopen' as const) }) },
    { weight: 2, arbitrary: fc.record({ type: fc.constant('range' as const), from: keys, to: keys }) },
  ),
  { maxLength: 60 },
);

const first = keyOfDot(ACTORS[0] as Actor, 1);

describe('the dot index', () => {
  test('behaves like a map, also on entries that an earlier version wrote', () => {
    fc.assert(
      fc.property(fc.array(fc.tuple(keys, paths), { maxLength: 30 }), steps, (earlier, history) => {
        const store = new StrictStore();
        const map = new SortedMap<string>();
        for (const [key, path] of earlier) {
          store.put(`d\0\0${key}`, fromByteString(path));
          map.put(key, path);
        }
        let index = dotIndexOf(store);
        for (const step of history) {
          if (step.type === 'put') {
            // A dot is at one path: whoever puts it elsewhere has deleted it.
            for (const each of [index, map]) {
              each.delete(step.key);
              each.put(step.key, step.path);
            }
          } else if (step.type === 'delete') for (const each of [index, map]) each.delete(step.key);
          else if (step.type === 'range')
            expect([...index.range(step.from, step.to)]).toEqual([...map.range(step.from, step.to)]);
          else {
            index.save();
            if (step.type === 'reopen') index = dotIndexOf(store);
          }
        }
        for (const [key, path] of map.range('', KEYS_END)) expect(index.get(key)).toBe(path);
        expect([...index.range('', KEYS_END)]).toEqual([...map.range('', KEYS_END)]);
        for (const [key] of [...map.range('', KEYS_END)]) index.delete(key);
        index.save();
        expect([...store.range('', KEYS_END)]).toEqual([]);
      }),
      { numRuns: runs(500) },
    );
  });

  test('stores sixteen dots that were written together in one entry, and a long path in its own', () => {
    const store = new StrictStore();
    changeDots(store, (index) => {
      for (let n = 16; n < 48; n++)
        index.put(keyOfDot(ACTORS[0] as Actor, n), n === 20 ? 'x'.repeat(101) : `path ${n}`);
    });
    expect(Array.from(store.range('', KEYS_END), ([key]) => key[0])).toEqual(['d', 'i', 'i']);
  });

  test('does not throw on a truncated entry, and does not return its path', () => {
    const store = new StrictStore();
    changeDots(store, (index) => index.put(first, 'a path'));
    const [[key, bytes]] = [...store.range('i', 'j')] as [[string, Uint8Array]];
    for (let length = 0; length < bytes.length; length++) {
      store.put(key, bytes.slice(0, length));
      expect(dotIndexOf(store).get(first)).not.toBe('a path');
      expect([...dotIndexOf(store).range('', KEYS_END)].length).toBeLessThan(2);
    }
  });
});
