import fc from 'fast-check';
import { expect, test } from 'vitest';
import { fromByteString, toByteString, Writer } from '../../../crdts/encoding/bytes.ts';
import { currentForm, lastBytesOf, longForm, pathsIn, withoutDot, writeDot } from '../../../crdts/engine/dot-group.ts';
import { runs, SEED } from '../../support/effort.ts';

const PATHS = ['0t/a\0m0id\0r', '0t/a\0m0title\0r', '0t/bc\0m0id\0r', '0t/bc\0m0title\0r'];

function groupOf(paths: readonly string[]): Uint8Array {
  const group = new Writer();
  paths.forEach((path, place) => writeDot(group, place, path, '', paths[place - 1] ?? ''));
  return group.finish();
}

test('both forms that 0.6.0 has stored are read, and the long one is written for its tabs', () => {
  const long = fromByteString(PATHS.map((path, at) => String.fromCharCode(at + 3, path.length) + path).join(''));
  const short = Buffer.from('ff0300000b30742f61006d3069640072040702057469746c6505030702626316080700', 'hex');
  for (const stored of [long, short]) {
    expect(pathsIn(currentForm(stored)).slice(3, 7)).toEqual(PATHS);
    expect(longForm(currentForm(stored))).toEqual(long);
  }
});

test('removing dots leaves the bytes of a group that never had them', () => {
  const paths = fc.array(fc.string({ unit: fc.constantFrom('a', 'b'), maxLength: 5 }), { maxLength: 16 });
  fc.assert(
    fc.property(paths, fc.array(fc.nat(15)), (unsorted, removed) => {
      const all = unsorted.toSorted();
      const left = removed.reduce(withoutDot, groupOf(all));
      const kept = all.filter((_, place) => !removed.includes(place));
      expect(pathsIn(left).filter((path) => path !== undefined)).toEqual(kept);
      expect(left).toHaveLength(groupOf(kept).length);
    }),
    { seed: SEED, numRuns: runs(300) },
  );
  expect(toByteString([0, 1].reduce(withoutDot, groupOf(['0secret/1', '0secret/2', '0other'])))).not.toContain(
    'secret',
  );
});

test('the fields of a row keep their paths when any of them is removed', () => {
  const suffixes = ['0id\0r', '0idea\0r', '0~edited\0f'];
  const writer = new Writer();
  const paths = ['0t/a\0m', '0t/ab\0m'].flatMap((map, row) =>
    suffixes.map((suffix, at) => {
      writeDot(writer, 3 * row + at, map, suffix, at === 0 ? lastBytesOf(writer.view()) : map);
      return map + suffix;
    }),
  );
  const group = writer.finish();
  for (const place of paths.keys())
    expect(pathsIn(withoutDot(group, place)).filter(Boolean)).toEqual(paths.toSpliced(place, 1));
});

test('any bytes can be read and edited as a group', () => {
  const bytes = fc.array(fc.oneof(fc.nat(4), fc.constantFrom(0x40, 0x51, 0xff)), { maxLength: 30 });
  fc.assert(
    fc.property(bytes, (each) => {
      expect(pathsIn(withoutDot(currentForm(Uint8Array.from(each)), 0))).toHaveLength(16);
    }),
    { seed: SEED, numRuns: runs(500) },
  );
});
