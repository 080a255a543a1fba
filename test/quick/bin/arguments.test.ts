/** The errors for mistyped command-line values. */
import { expect, test } from 'vitest';
import { parseCount } from '../../../bin/input/arguments.ts';

const parse = parseCount(-5_000, 1_000_000);
const RANGE = 'It must be a whole number from -5000 to 1000000.';

test.each([
  ['10,000', '10000'],
  ['1_000_000', '1000000'],
  ['10 000', '10000'],
  ['10\u202f000', '10000'],
  ["10'000", '10000'],
  ['-2,500', '-2500'],
])('the error for the count %s shows it without separators', (text, digits) => {
  expect(() => parse(text)).toThrow(`${RANGE} Write it without separators, as ${digits}.`);
  expect(parse(digits)).toBe(Number(digits));
});

test.each(['1,5', '0,500', '1.000', '1,000,00', '1 000,500', '2,000,000', 'ten', ''])(
  'the error for the count "%s" suggests no number',
  (text) => {
    expect(() => parse(text)).toThrow(/ to 1000000\.$/);
  },
);
