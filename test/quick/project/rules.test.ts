/**
 * References in source comments are valid. Each rule that they name is in docs/internals/RULES.md, each rule there is
 * marked in the source or has a mutant, and each file that they name exists.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { MUTANTS } from '../../support/mutants/mutants.ts';

const repository = fileURLToPath(new URL('../../..', import.meta.url));
const read = (path: string): string => readFileSync(join(repository, path), 'utf8');

const rules = Array.from(read('docs/internals/RULES.md').matchAll(/^\| `([a-z-]+)` /gm), ([, rule]) => rule as string);

const filesIn = (...folders: readonly string[]): string[] =>
  folders.flatMap((folder) =>
    readdirSync(join(repository, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)),
  );

const sources = filesIn('crdts', 'src').filter((file) => file.endsWith('.ts'));

/** What stands behind each mark in a comment: `⚑ exact-push, residue: …`. */
const marks = sources.flatMap((file) =>
  Array.from(read(file).matchAll(/⚑ ?([^\n:]*)/g), ([, text = '']) => ({ file, rules: text.split(', ') })),
);

test('the rules have unique names', () => {
  expect(rules.length).toBeGreaterThan(50);
  expect(new Set(rules).size).toBe(rules.length);
});

test('each ⚑ mark in the source names existing rules', () => {
  expect(marks.length).toBeGreaterThan(50);
  expect(marks.filter((mark) => !mark.rules.every((rule) => rules.includes(rule)))).toEqual([]);
  expect(MUTANTS.filter(({ rule }) => !rules.includes(rule))).toEqual([]);
});

test('each rule is marked in the source, or has a mutant', () => {
  const named = new Set([...marks.flatMap((mark) => mark.rules), ...MUTANTS.map(({ rule }) => rule)]);
  expect(rules.filter((rule) => !named.has(rule))).toEqual([]);
});

test('each file that a comment in the source names exists', () => {
  const files = [...readdirSync(repository), ...filesIn('crdts', 'src', 'bin', 'bundling', 'test', 'docs')].map(
    (file) => join('/', file),
  );
  const named = sources.flatMap((file) =>
    Array.from(read(file).matchAll(/^ *(?:\/?\*|\/\/).*/gm), ([comment]) => comment)
      .flatMap((comment) => comment.match(/[\w./-]+\.(?:ts|md)\b/g) ?? [])
      .map((name) => ({ file, name })),
  );
  expect(named.length).toBeGreaterThan(50);
  expect(named.filter(({ name }) => !files.some((file) => file.endsWith(join('/', name))))).toEqual([]);
});
