/**
 * Makes a Vite build load without a network. The build gets a service worker (service-worker.ts) that lists its files,
 * and each page gets a script that registers it. The development server is not affected.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import type { Plugin, ResolvedConfig } from 'vite';
import { serviceWorker } from './service-worker.ts';

const WORKER = 'hearsay-sw.js';

/** A file rather than an inline script, which a strict content security policy would block. */
const REGISTER = 'hearsay-offline.js';
const REGISTER_SOURCE = `navigator.serviceWorker?.register(new URL('${WORKER}', import.meta.url));\n`;

/** Every visitor downloads all cached files. A larger file is left out with a warning, and needs the network. */
const FILE_BYTES_MAX = 10 * 2 ** 20;

/** A node does not serve hidden files, and only a debugger needs source maps. */
const SKIPPED = /(^|\/)\.|\.map$/;

/** Adds a service worker to the build that caches all its files. Omit it if the app has a service worker. */
export function offline(): Plugin {
  let config: ResolvedConfig;
  return {
    name: 'hearsay:offline',
    apply: (given, { command }) => command === 'build' && !given.build?.ssr,
    configResolved: (resolved) => void (config = resolved),
    transformIndexHtml(_html, { path }) {
      const base = config.base.startsWith('/') ? config.base : `./${posix.relative(posix.dirname(path), '/')}/`;
      return [{ tag: 'script', attrs: { type: 'module', src: posix.join(base, REGISTER) }, injectTo: 'head' }];
    },
    writeBundle: {
      order: 'post',
      sequential: true,
      async handler({ dir = config.build.outDir }) {
        await writeFile(join(dir, REGISTER), REGISTER_SOURCE);
        await writeFile(join(dir, WORKER), await workerFor(dir, (text) => config.logger.warn(text)));
      },
    },
  };
}

/** Reads the output directory, because the bundle lacks the files that Vite copies from `public`. */
async function workerFor(dir: string, warn: (text: string) => void): Promise<string> {
  const hash = createHash('sha256');
  const urls: string[] = [];
  const paths = (await readdir(dir, { recursive: true })).map((path) => path.replaceAll('\\', '/'));
  for (const path of paths.toSorted()) {
    if (path === WORKER || SKIPPED.test(path)) continue;
    const stats = await stat(join(dir, path));
    if (!stats.isFile()) continue;
    if (stats.size > FILE_BYTES_MAX) {
      warn(`hearsay: ${path} is larger than ${FILE_BYTES_MAX / 2 ** 20} MiB, so it is not available offline.`);
      continue;
    }
    hash.update(`${path}\0`).update(await readFile(join(dir, path)));
    urls.push(`./${path.replace(/[%#?]/g, encodeURIComponent)}`);
  }
  return serviceWorker(hash.digest('hex').slice(0, 16), urls);
}
