/** docs/reference/API.md names every export of every entry point, and every member of the store and its handles. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { parseSync } from 'vite';
import { expect, test } from 'vitest';
import { open } from '../../../src/index.ts';
import { entryPoints } from '../../support/public-types.ts';

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

/** The words in code spans, by the entry point whose section has them. */
const sections = new Map(
  read('docs/reference/API.md')
    .split(/^## /m)
    .slice(1)
    .map((section) => [
      section.slice(0, section.indexOf('\n')),
      new Set(section.match(/`[^`]+`/g)?.flatMap((span) => span.match(/\w+/g) ?? [])),
    ]),
);

/** Types included. */
function exportsOf(path: string): string[] {
  return parseSync(path, read(path))
    .module.staticExports.flatMap(({ entries }) => entries)
    .flatMap(
      ({ exportName, moduleRequest }) =>
        exportName.name ?? exportsOf(posix.join(posix.dirname(path), moduleRequest?.value ?? '')),
    );
}

test.each(entryPoints())('%s: every export is in its section, or in that of the store', (name, path) => {
  const names = exportsOf(path);
  expect(names).not.toEqual([]);
  expect(sections.has(name)).toBe(true);
  expect(names.filter((each) => !sections.get(name)?.has(each) && !sections.get('hearsay')?.has(each))).toEqual([]);
});

/** `read` and `write` are protected methods of handles. */
const INTERNAL = ['constructor', 'read', 'write'];

test('every method of the store, its handles and the inspector is named', async () => {
  await using store = await open({ storage: 'memory' });
  const handles = (['register', 'counter', 'flag', 'set', 'map', 'list', 'key'] as const).map((type) =>
    store[type]('x'),
  );
  const methodsOf = (object: object): string[] => {
    const parent = Object.getPrototypeOf(object) as object;
    return parent === Object.prototype ? [] : [...Object.getOwnPropertyNames(parent), ...methodsOf(parent)];
  };
  const methods = [store, store.inspect(), ...handles].flatMap(methodsOf).filter((name) => !INTERNAL.includes(name));
  expect(methods.length).toBeGreaterThan(60);
  expect(methods.filter((name) => !sections.get('hearsay')?.has(name))).toEqual([]);
});
