/** Stores in the formats that are migrated at their first open for writing. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { buildLmdb, KEYS_END } from '../../../src/platform/storage/lmdb/data-file.ts';
import { openLmdb } from '../../../src/platform/storage/lmdb/lmdb.ts';
import type { Entry } from '../../../crdts/ordered/overlay.ts';
import { FIXTURES } from '../releases/release.ts';
import { temporaryDir } from '../stores.ts';
import { putFormat } from './format.ts';

/** Copies a folder of test/fixtures into `dir`, and returns `dir`. */
export function copyFixture(folder: string, dir = temporaryDir()): string {
  mkdirSync(dir, { recursive: true });
  for (const name of readdirSync(join(FIXTURES, folder))) {
    const bytes = readFileSync(join(FIXTURES, folder, name));
    writeFileSync(join(dir, basename(name, '.gz')), name.endsWith('.gz') ? gunzipSync(bytes) : bytes);
  }
  return dir;
}

/** Reads all entries without writing, as `--dir` does. */
export async function entriesOf(dir: string): Promise<Entry[]> {
  const storage = await openLmdb({ dir, readOnly: true });
  try {
    return Array.from(storage.range('', KEYS_END), ([key, value]) => [key, Uint8Array.from(value)]);
  } finally {
    await storage.close();
  }
}

/** Makes `dir` a store of an older format with these entries, which must be sorted. It may be larger than any fixture. */
export async function writeOlder(dir: string, entries: readonly Entry[], format = 'hearsay 4'): Promise<void> {
  mkdirSync(dir, { recursive: true });
  rmSync(join(dir, 'data.mdb'), { force: true });
  await buildLmdb(dir, [entries]);
  await putFormat(dir, format);
}

/** The contents of the data file and of the write-ahead log. */
export const filesOf = (dir: string): (string | undefined)[] =>
  ['data.mdb', 'log.0', 'log.1'].map((name) =>
    existsSync(join(dir, name)) ? readFileSync(join(dir, name), 'base64') : undefined,
  );
