/**
 * Limits the size of dist/browser, because a page waits for it, often on a phone. It counts what a page loads up front
 * to open a store, write, persist to IndexedDB and sync: index.js and its static imports. A token also needs the
 * encryption code.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';

/** Raising one is a decision: each kilobyte is waited for. */
const GZIP_BYTES_MAX = { page: 135_000, seal: 18_500, agreement: 17_500, space: 14_000, spaces: 44_000 } as const;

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

test(`what a page loads at once is at most ${GZIP_BYTES_MAX.page} bytes when gzipped`, () => {
  const bytes = gzipBytesOf(atOnce);
  console.log(`hearsay in a page: ${bytes} bytes gzipped (at most ${GZIP_BYTES_MAX.page})`);
  expect(bytes).toBeGreaterThan(10_000);
  expect(bytes).toBeLessThanOrEqual(GZIP_BYTES_MAX.page);
});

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
