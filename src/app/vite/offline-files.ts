/** The files that `offline()` adds to a build: the service worker with its list of files, and the script that registers it. */
import { createHash } from 'node:crypto';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  type CachedFile,
  FILE_BYTES_MAX,
  type PagesFrom,
  serviceWorker,
  UPDATE_ON_RETURN,
  WORKER,
} from '../../api/http/static/service-worker.ts';

/** A file rather than an inline script, which a strict content security policy would block. */
export const REGISTER = 'hearsay-offline.js';

/**
 * A first install downloads the rest of the app, which on a slow network would hold up the store's first sync. So it waits
 * as long as the page took to load, up to this limit. On a fast network that is no time.
 */
const INSTALL_DELAY_MS_MAX = 4_000;
const REGISTER_SOURCE = `${UPDATE_ON_RETURN}setTimeout(
  () => navigator.serviceWorker?.register(new URL('${WORKER}', import.meta.url)),
  navigator.serviceWorker?.controller ? 0 : Math.min(performance.now(), ${INSTALL_DELAY_MS_MAX}),
);
`;

/** A node does not serve hidden files, and only a debugger needs source maps. */
const SKIPPED = /(^|\/)\.|\.map$/;

export const PAGE = /\.html?$/;
const CODE = /\.(m?js|css)$/;

/** Maps a path in the site to its file on disk. */
export type SiteFiles = Map<string, string>;

export const writeRegister = (dir: string): Promise<void> => writeFile(join(dir, REGISTER), REGISTER_SOURCE);

export function writeWorker(
  dir: string,
  files: readonly CachedFile[],
  pagesFrom: PagesFrom,
  fallback?: string,
): Promise<void> {
  const version = sha256(serviceWorker('', files, pagesFrom, fallback)).slice(0, 16);
  return writeFile(join(dir, WORKER), serviceWorker(version, files, pagesFrom, fallback));
}

/** Lists what can be cached of directories that are deployed as one. A bundle lacks the files that Vite copies from `public`. */
export async function siteFilesIn(dirs: readonly string[], warn: (text: string) => void): Promise<SiteFiles> {
  const site: SiteFiles = new Map();
  for (const dir of dirs) {
    const all = (await readdir(dir, { recursive: true })).map((path) => path.replaceAll('\\', '/'));
    for (const path of all.toSorted()) {
      if (path === WORKER || SKIPPED.test(path)) continue;
      const stats = await stat(join(dir, path));
      if (!stats.isFile()) continue;
      if (stats.size <= FILE_BYTES_MAX) site.set(path, join(dir, path));
      else warn(`hearsay: ${path} is larger than ${FILE_BYTES_MAX / 2 ** 20} MiB, so it is not available offline.`);
    }
  }
  return site;
}

/** The app needs the files in `built`, and the scripts and styles that those pages load from `public`. */
export async function cachedFilesOf(site: SiteFiles, built: readonly string[]): Promise<CachedFile[]> {
  const code = [...site.keys()].filter((path) => CODE.test(path));
  const needed = new Set(built);
  const files: (Omit<CachedFile, 'isNeeded'> & { readonly path: string })[] = [];
  for (const [path, onDisk] of site) {
    const bytes = await readFile(onDisk);
    const file = { path, url: `./${path.replace(/[%#?]/g, encodeURIComponent)}`, hash: sha256(bytes) };
    if (!PAGE.test(path)) {
      files.push(file);
      continue;
    }
    const html = bytes.toString();
    const loaded = code.filter((each) => html.includes(each));
    if (needed.has(path)) for (const each of loaded) needed.add(each);
    // The worker recognises a page that a host has rewritten by its `marks` (service-worker.ts). Hashed names tell this
    // build's page from another build's. A page that loads nothing has only its title.
    files.push({
      ...file,
      marks: loaded.length > 0 ? loaded : (/(?<=<title>)[^<]+/i.exec(html) ?? []).map((title) => title.trim()),
    });
  }
  return files.map(({ path, ...file }) => ({ ...file, isNeeded: needed.has(path) }));
}

const sha256 = (content: string | Uint8Array): string => createHash('sha256').update(content).digest('hex');
