/**
 * Finds the npm packages that only the benchmarks compare with. They are not dependencies, so `npm ci` never builds them.
 *
 *     npm install --prefix .hearsay-references better-sqlite3@12 dexie@4 minisearch@7
 *
 * `HEARSAY_REFERENCES` may name another directory.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';

export const REFERENCES_DIR = process.env['HEARSAY_REFERENCES'] || '.hearsay-references';

/** A built checkout of another commit, which some groups measure in turns with this one. */
export const BASELINE_DIR: string | undefined = process.env['HEARSAY_BASELINE']
  ? resolve(process.env['HEARSAY_BASELINE'])
  : undefined;

const VERSIONS = { 'better-sqlite3': 12, dexie: 4, minisearch: 7 } as const;

/** Returns the directory of the package. If it is not installed, says how to install it and returns undefined. */
export function findReference(name: keyof typeof VERSIONS): string | undefined {
  const dir = resolve(REFERENCES_DIR, 'node_modules', name);
  if (existsSync(join(dir, 'package.json'))) return dir;
  const command = `npm install --prefix ${REFERENCES_DIR} ${name}@${VERSIONS[name]}`;
  process.stderr.write(`${name}: not measured. Install it: ${command}\n`);
  return undefined;
}
