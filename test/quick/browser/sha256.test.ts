/** A page's SHA-256 equals Node's. Otherwise their fingerprints of the same data would differ. */
import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { sha256 } from '../../../src/platform/auth/sha256.ts';

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const expected = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');
const input = Uint8Array.from({ length: 1_000_003 }, (_, i) => ((i * i + 255 * i) % 251) + 5);

test('matches Node for every length up to five blocks, at any offset in a buffer', () => {
  for (let length = 0; length <= 320; length++) {
    const bytes = input.subarray(length % 7, (length % 7) + length);
    expect(hexOf(sha256(bytes)), `${length} bytes`).toBe(expected(bytes));
  }
});

test('matches Node for a large input', () => {
  expect(hexOf(sha256(input))).toBe(expected(input));
});

test('a digest is not changed by the next call', () => {
  const first = sha256(input.subarray(0, 3));
  sha256(input.subarray(0, 4));
  expect(hexOf(first)).toBe(expected(input.subarray(0, 3)));
});
