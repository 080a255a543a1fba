import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Pattern } from '../../../../src/api/redis/commands/pattern.ts';
import { Parser } from '../../../../src/api/redis/parser.ts';
import { RedisError } from '../../../../src/api/redis/replies.ts';
import { runs } from '../../../support/effort.ts';
import { wireOf } from '../../../support/api/redis.ts';

const LIMITS = { wordsMax: 8, bytesMax: 200 };

/** Returns the commands, and then the message of the error, if any. */
function parse(text: string, chunkBytes: number): unknown[] {
  const parser = new Parser();
  const found: unknown[] = [];
  try {
    for (let at = 0; at < text.length; at += chunkBytes) {
      parser.push(Buffer.from(text.slice(at, at + chunkBytes), 'latin1'));
      for (let words = parser.next(LIMITS); words !== undefined; words = parser.next(LIMITS)) found.push(words);
      if (parser.heldBytes > 1_000 + chunkBytes) throw new Error('The parser holds too much.');
    }
  } catch (error) {
    if (!(error instanceof RedisError)) throw error;
    found.push(error.message);
  }
  return found;
}

const bytes = fc.uint8Array({ maxLength: 20 }).map((each) => Buffer.from(each).toString('latin1'));
const fragment = fc.oneof(
  bytes,
  fc.constantFrom('\r\n', '\n', '*', '$', '*1\r\n', '$-1\r\n', '*0\r\n', '99999999999', '2', 'PING'),
);
const commands = fc.array(fc.array(fragment, { minLength: 1, maxLength: 8 }));
const chunkBytes = fc.integer({ min: 1, max: 50 });

test('commands arrive whole, however the bytes are cut', () => {
  fc.assert(
    fc.property(commands, chunkBytes, (all, size) => {
      expect(parse(all.map(wireOf).join(''), size)).toEqual(all);
    }),
    { numRuns: runs(300) },
  );
});

test('damaged input gives the same commands and protocol error in any chunks, within bounded memory', () => {
  fc.assert(
    fc.property(
      commands,
      fc.array(fc.tuple(fc.nat(), fc.nat(4), fragment), { maxLength: 3 }),
      chunkBytes,
      (all, damages, size) => {
        let text = all.map(wireOf).join('');
        for (const [place, length, instead] of damages) {
          const at = place % (text.length + 1);
          text = text.slice(0, at) + instead + text.slice(at + length);
        }
        expect(parse(text, size)).toEqual(parse(text, text.length));
      },
    ),
    { numRuns: runs(1_000) },
  );
});

test.each([
  ['*9\r\n', 'more than 8 arguments'],
  ['*1\r\n$201\r\n', 'more than 200 bytes'],
  ['*1\r\n$-1\r\n', 'invalid bulk length'],
  ['*1\r\n$1\r\nab\r\n', 'differs from its length'],
  ['SET a b\r\n', 'no inline command'],
  ['PING / HTTP/1.1\r\n', 'no HTTP'],
  ['*1 / HTTP/1.1\r\n', 'no HTTP'],
])('%j is refused without more input', (text, reason) => {
  expect(parse(text, 1)).toEqual([expect.stringContaining(reason)]);
});

test('a pattern matches like its regular expression, and one that would hang that ends', () => {
  const matches = (pattern: string, name: string) => new Pattern(pattern, { spend() {} }).matches(name, { spend() {} });
  const part = fc.constantFrom(
    ['a', 'a'],
    ['b', 'b'],
    ['*', '.*'],
    ['?', '.'],
    ['[^a]', '[^a]'],
    ['[c-b]', '[bc]'],
    ['\\*', '\\*'],
  );
  fc.assert(
    fc.property(fc.array(part, { maxLength: 5 }), fc.stringMatching(/^[abc*]{0,5}$/), (parts, name) => {
      const expression = new RegExp(`^${parts.map(([, source]) => source).join('')}$`);
      expect(matches(parts.map(([text]) => text).join(''), name)).toBe(expression.test(name));
    }),
    { numRuns: runs(1_000) },
  );
  expect(matches(`${'a*'.repeat(100)}b`, 'a'.repeat(1_000))).toBe(false);
});
