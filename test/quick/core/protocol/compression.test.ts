/** The compression of a message's records restores its input, keeps sections apart, and refuses invalid input. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import {
  compress,
  compressUpload,
  decompress,
  decompressUpload,
  type Section,
} from '../../../../src/core/protocol/compression.ts';
import { FRAME_BYTES_MAX } from '../../../../src/core/protocol/messages.ts';
import { codeThrown } from '../../../support/stores.ts';

/** Bytes with many repetitions. */
const repetitive = fc
  .tuple(
    fc.array(fc.uint8Array({ maxLength: 12 }), { minLength: 1, maxLength: 5 }),
    fc.array(fc.nat(), { size: 'medium' }),
  )
  .map(([words, picks]) => Uint8Array.from(picks.flatMap((pick) => [...(words[pick % words.length] as Uint8Array)])));

const whole = (bytes: Uint8Array): Uint8Array => compress(bytes, [[0, bytes.length]]);

function inSections(parts: readonly Uint8Array[]): Uint8Array {
  let end = 0;
  return compress(
    Buffer.concat(parts),
    parts.map(({ length }): Section => [end, (end += length)]),
  );
}

test('any sections are restored', () => {
  fc.assert(
    fc.property(fc.array(fc.oneof(repetitive, fc.uint8Array())), (parts) => {
      expect(Buffer.concat(parts).equals(decompress(inSections(parts)))).toBe(true);
    }),
  );
});

test('the format is fixed', () => {
  const compressed = Uint8Array.of(
    19,
    3,
    6,
    ...Buffer.from('row 1;'),
    6,
    4,
    ...Buffer.from('2'),
    2,
    3,
    ...Buffer.from('3;.'),
  );
  expect(Buffer.from(decompress(compressed)).toString()).toBe('row 1;row 2;row 3;.');
});

test('a right guess in another section is no shorter than a wrong one', () => {
  const secret = Buffer.from('password=barracuda');
  const [right, wrong] = ['password=barracuda', '0123456789ABCDEFGH'].map((guess) => Buffer.from(guess)) as [
    Buffer,
    Buffer,
  ];
  expect(inSections([secret, right]).length).toBe(inSections([secret, wrong]).length);
  expect(whole(Buffer.concat([secret, right])).length).toBeLessThan(whole(Buffer.concat([secret, wrong])).length);
});

test('the result is at most a frame', () => {
  const zeros = (length: number): Uint8Array => {
    const writer = new Writer();
    // One zero, a copy of it at distance 1, and an empty last step.
    for (const number of [length, 4 * (length - 5) + 3, 1, 0, 1, 2, 0]) writer.varint(number);
    return writer.finish();
  };
  expect(decompress(zeros(FRAME_BYTES_MAX))).toEqual(new Uint8Array(FRAME_BYTES_MAX));
  expect(decompress(whole(new Uint8Array(FRAME_BYTES_MAX)))).toHaveLength(FRAME_BYTES_MAX);
  for (const length of [FRAME_BYTES_MAX + 1, 2 ** 40])
    expect(codeThrown(() => decompress(zeros(length)))).toBe('Malformed');
});

test('truncated input is malformed, and changed input is malformed or within the limit', () => {
  fc.assert(
    fc.property(repetitive, fc.nat(), fc.nat(255), (bytes, place, byte) => {
      const compressed = whole(bytes);
      const at = place % compressed.length;
      expect(codeThrown(() => decompress(compressed.subarray(0, at)))).toBe('Malformed');
      try {
        expect(decompress(compressed.with(at, byte)).length).toBeLessThanOrEqual(FRAME_BYTES_MAX);
      } catch (error) {
        if (!hasCode(error, ['Malformed'])) throw error;
      }
    }),
  );
});

test('an upload is restored, however well it compresses', () => {
  const repeated = fc.tuple(repetitive, fc.nat(2_000)).map(([bytes, times]) => Buffer.concat(Array(times).fill(bytes)));
  fc.assert(
    fc.property(repeated, (bytes) => {
      const compressed = compressUpload(bytes);
      return compressed === undefined || bytes.equals(decompressUpload(compressed));
    }),
  );
  expect(compressUpload(new Uint8Array(FRAME_BYTES_MAX))?.length).toBeLessThan(FRAME_BYTES_MAX / 16);
});

test('a few bytes from a leaf cannot expand to a whole frame', () => {
  expect(codeThrown(() => decompressUpload(whole(new Uint8Array(FRAME_BYTES_MAX))))).toBe('Malformed');
});
