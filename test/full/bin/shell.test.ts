/** The parts of `hearsay shell` that need no node: quoting, completion and the history file. */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createProgram } from '../../../bin/program.ts';
import { complete } from '../../../bin/shell/complete.ts';
import { History } from '../../../bin/shell/history.ts';
import { escaped, isUnfinished, parseLine } from '../../../bin/shell/words.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

test.each([
  [`set  k '{"a": 1}' # why`, ['set', 'k', '{"a": 1}']],
  [String.raw`a\ b "c\"\n\\" 'd\' e#f '' "g"'h'`, ['a b', 'c"\\n\\', 'd\\', 'e#f', '', 'gh']],
  ['$HOME ~ * `id` "$(id)"', ['$HOME', '~', '*', '`id`', '$(id)']],
  ["a \\\n b\\\nc 'd\ne'", ['a', 'bc', 'd\ne']],
])('%j is split as in a POSIX shell, without expansion', (text, words) => {
  const line = parseLine(text);
  expect([line.words, line.operator, isUnfinished(line)]).toEqual([words, undefined, false]);
});

test('escaped text is one word again, inside any quote', () => {
  const text = fc.string({ unit: fc.constantFrom(...' "\'\\#|;$aü'.split('')), minLength: 1 });
  const property = fc.property(text, fc.constantFrom('' as const, "'" as const, '"' as const), (word, quote) => {
    const line = parseLine(quote + escaped(word, quote) + quote);
    expect([line.words, line.operator, isUnfinished(line)]).toEqual([[word], undefined, false]);
  });
  fc.assert(property, { seed: 1 });
});

test.each([
  ['ge', ['get ']],
  ['list pu', ['push ']],
  ['help inc', ['incr ']],
  ['get k --all-', ['--all-versions ']],
  ['get k --type co', ['counter ']],
  ['get --type set u', ['user:1', 'user:2']],
  ['del user:1 t', ['to\\ do ']],
  ['ls to\\', ['to\\ do ']],
  ['get "t', ['"to do" ']],
  ["get 'i", ["'it'\\''s' "]],
  ['set user:1 u', []],
  ['get x', []],
])('%j completes to %j', async (text, found) => {
  const keys = ['user:1', 'user:2', 'to do', "it's", 'x\u001b[2J', 'x\ny', 'x\u202e'];
  expect((await complete(text, createProgram('1'), async () => keys))[0]).toEqual(found);
});

test.each([
  ['use te', ['team:7 ']],
  ['get k --space t', ['team:7 ']],
  ['spaces delete t', ['team:7 ']],
  ['get --space team:7 k', ['key-of-team:7 ']],
])('%j completes to %j with spaces', async (text, found) => {
  const keys = async (_: string, space?: string): Promise<string[]> => [`key-of-${space}`];
  expect((await complete(text, createProgram('1'), keys, async () => ['team:7', 't\u202e']))[0]).toEqual(found);
});

test('the history is private, bounded and free of secrets', () => {
  const file = join(temporaryDir(), 'history');
  writeFileSync(file, Array.from({ length: 1_000 }, (_, i) => `get ${i}\n`).join(''), { mode: 0o644 });
  const history = new History(file);
  for (const line of ['set t ht1_abc', 'set k "hk1_abc"', ' set quiet 1', 'get \u001b', 'ls', 'ls']) history.add(line);
  expect(readFileSync(file, 'utf8').split('\n')).toHaveLength(1_001);
  expect(new History(file).lines.slice(0, 2)).toEqual(['ls', 'get 999']);
  if (process.platform !== 'win32') expect(statSync(file).mode & 0o777).toBe(0o600);
});
