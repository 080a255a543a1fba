/** Command-line values, and the errors for mistyped ones. */
import { expect, test } from 'vitest';
import { parseCount, parseDuration, parseTimeout } from '../../../bin/input/arguments.ts';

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

test('durations have units', () => {
  expect(['500ms', '30s', '1.5h', '7d'].map(parseDuration)).toEqual([500, 30_000, 5_400_000, 604_800_000]);
  expect(['2w', '6mo', '1y'].map(parseDuration)).toEqual(['14d', '180d', '365d'].map(parseDuration));
  for (const text of ['6M', '5', 's', '-5s', '5 s', '']) expect(() => parseDuration(text)).toThrow();
  expect(['1ms', '10m'].map(parseTimeout(10))).toEqual([1, 600_000]);
  for (const text of ['0s', '11m', '99d']) expect(() => parseTimeout(10)(text)).toThrow();
});
