/** Limits the parts of dist/browser that a page loads on first use. test/daily/project/template-size.test.ts covers whole apps. */
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';

/** About 10 % above their sizes. They only catch accidents: raise one rather than move code. */
const GZIP_BYTES_MAX = { seal: 32_000, agreement: 18_500, space: 26_000, spaces: 66_000 } as const;

const BUILD = fileURLToPath(new URL('../../../dist/browser/', import.meta.url));

/** The names of the files that are loaded when `name` is. */
function loadedWith(name: string, names = new Set<string>()): ReadonlySet<string> {
  if (names.has(name)) return names;
  names.add(name);
  const text = readFileSync(BUILD + name, 'utf8');
  for (const [, imported = ''] of text.matchAll(/\b(?:from|import)\s*["'`]\.\/([\w.-]+)["'`]/g))
    loadedWith(imported, names);
  return names;
}

const gzipBytesOf = (names: Iterable<string>): number =>
  [...names].reduce((sum, name) => sum + gzipSync(readFileSync(BUILD + name), { level: 9 }).length, 0);

const atOnce = loadedWith('index.js');

test.each([
  ['a token', 'seal'],
  ['agreement', 'agreement'],
  ['the option space', 'space'],
  ['store.space(), with the code for a token and the option space,', 'spaces'],
] as const)('%s adds at most its budget', (what, chunk) => {
  const file = readdirSync(BUILD).find((name) => new RegExp(`^${chunk}-[0-9a-f]+\\.js$`).test(name));
  const bytes = gzipBytesOf([...loadedWith(file ?? `${chunk} is missing`)].filter((name) => !atOnce.has(name)));
  console.log(`${what} in a page: ${bytes} bytes gzipped (at most ${GZIP_BYTES_MAX[chunk]})`);
  expect(bytes).toBeGreaterThan(1_000);
  expect(bytes).toBeLessThanOrEqual(GZIP_BYTES_MAX[chunk]);
});
