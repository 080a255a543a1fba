/** Parsing JSON so that no number is silently changed. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseJson } from '../../../../src/api/http/json.ts';

const refusal = (number: string, isWhole: boolean): unknown =>
  expect.objectContaining({ code: 'InvalidValue', facts: { number, isWhole } });

test('whatever JSON.stringify writes is read as JSON.parse reads it', () => {
  fc.assert(
    fc.property(
      fc.oneof(fc.json(), fc.double().map(JSON.stringify), fc.bigInt().map(String).map(JSON.stringify)),
      (text) => {
        expect(parseJson(text)).toEqual(JSON.parse(text));
      },
    ),
  );
});

test('an integer round-trips with all its digits, or is refused', () => {
  fc.assert(
    fc.property(fc.bigInt({ min: -(10n ** 24n), max: 10n ** 24n }), (number) => {
      const text = String(number);
      let value: unknown;
      try {
        value = parseJson(`{"a":[0, ${text}]}`);
      } catch (error) {
        expect(error).toEqual(refusal(text, true));
        expect(String(Number(text))).not.toBe(text);
        return;
      }
      const [, read] = (value as { a: [number, number] }).a;
      const [digits = '', exponent = '0'] = String(read).split('e+');
      const [whole = '', fraction = ''] = digits.split('.');
      expect(BigInt(whole + fraction.padEnd(Number(exponent), '0'))).toBe(number);
    }),
    { numRuns: 2_000 },
  );
});

test.each([
  ['1541815603606036481', '1541815603606036481', true],
  ['{"a":{"b":[1,-9007199254740993]}}', '-9007199254740993', true],
  ['{"text":"\\\\","id":\n9007199254740993}', '9007199254740993', true],
  ['9'.repeat(400), `${'9'.repeat(60)}…`, true],
  ['[1e400]', '1e400', false],
  ['{"a":-12.5E+0309}', '-12.5E+0309', false],
])('%s is refused', (text, number, isWhole) => {
  expect(() => parseJson(text)).toThrow(refusal(number, isWhole));
});

test.each([
  ['1.10', 1.1],
  ['0.1234567890123456789', 0.12345678901234568],
  ['1152921504606847000', 2 ** 60],
  ['1e+308', 1e308],
  ['"1541815603606036481"', '1541815603606036481'],
  ['{"a \\" , 1541815603606036481 ":"b, 1e400 "}', { 'a " , 1541815603606036481 ': 'b, 1e400 ' }],
])('%s is accepted', (text, value) => {
  expect(parseJson(text)).toEqual(value);
});

test('a long string full of number-like text is parsed quickly', () => {
  const texts = [' 1541815603606036481 ', '\\'.repeat(1_000_000), '"'.repeat(500_000)];
  expect(parseJson(JSON.stringify(texts))).toEqual(texts);
  expect(() => parseJson(`1${'0'.repeat(1_000_000)}1`)).toThrow('has too many digits');
});
