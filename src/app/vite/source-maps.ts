/**
 * Vite ignores the source maps of packages. This plugin loads those of the minified page bundle, so that an app's
 * maps lead to hearsay's source.
 */
import { readFile } from 'node:fs/promises';
import { normalizePath } from 'vite';
import { buildDirOf } from '../../platform/builds.ts';

const directory = buildDirOf('browser');

async function load(id: string): Promise<{ code: string; map: string } | null> {
  if (directory === undefined || !normalizePath(id).startsWith(normalizePath(directory)) || !id.endsWith('.js'))
    return null;
  // A chunk that only re-exports has no map.
  const map = await readFile(`${id}.map`, 'utf8').catch(() => null);
  return map === null ? null : { code: await readFile(id, 'utf8'), map };
}

export const sourceMaps = { name: 'hearsay-source-maps', load };
