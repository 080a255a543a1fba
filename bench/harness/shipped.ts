/**
 * Loads hearsay as an app does: through the package's exports, which name the bundle.
 *
 * An import from `src/` loads a second, unbundled copy. Use that only for internals, and never give it a store from
 * here. The types come from the sources, because the bundle does not exist yet when this directory is compiled.
 */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Hearsay from '../../src/index.ts';
import { BASELINE_DIR } from './references.ts';

/** The variable that tells a child process which checkout to load. */
const CHECKOUT = 'HEARSAY_BENCH_CHECKOUT';

export function shipped<Module>(entryPoint: string): Promise<Module> {
  const dir = process.env[CHECKOUT];
  const other = dir && pathToFileURL(createRequire(join(dir, 'package.json')).resolve(entryPoint)).href;
  return import(other || entryPoint) as Promise<Module>;
}

/** The child processes of `measure` load the baseline. Returns no figures if there is none. */
export async function onBaseline<Value>(measure: () => Promise<Record<string, Value>>): Promise<Record<string, Value>> {
  if (BASELINE_DIR === undefined) return {};
  process.env[CHECKOUT] = BASELINE_DIR;
  try {
    return await measure();
  } finally {
    delete process.env[CHECKOUT];
  }
}

export const { compact, open, issueToken } = await shipped<typeof Hearsay>('hearsay');
