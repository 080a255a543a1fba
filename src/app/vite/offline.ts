/**
 * Makes a Vite build load without a network. The build gets a service worker (service-worker.ts) that lists its files,
 * and each page gets a script that registers it. The development server is not affected.
 *
 * A framework or a backend may make the pages itself, after Vite's build. SvelteKit is supported (offline-sveltekit.ts).
 * Any other build in which no page registers the worker gets a warning.
 */
import { readFile } from 'node:fs/promises';
import { posix } from 'node:path';
import type { Plugin, ResolvedConfig, Rollup } from 'vite';
import {
  cachedFilesOf,
  PAGE,
  REGISTER,
  type SiteFiles,
  siteFilesIn,
  writeRegister,
  writeWorker,
} from './offline-files.ts';
import { attachToSvelteKit, omitHtmlHookUnderSvelteKit, svelteKitOf } from './offline-sveltekit.ts';

const NO_PAGE =
  'hearsay: the app will not load offline, because no page of this build registers the service worker. ' +
  'offline() needs an index.html that Vite builds, or SvelteKit. If another framework or a backend makes the pages, ' +
  'remove offline() and use a service worker that is made for it, such as one from Workbox. A library needs none.';
const OTHER_ORIGIN =
  "hearsay: the app will not load offline, because Vite's `base` is a full URL. " +
  'The service worker caches only files that are served with the page. Set `base` to a path.';

export interface OfflineOptions {
  /**
   * Opens the app from the cache, without waiting for the network. A new build then shows at a reload, or at the opening after
   * the one that fetched it. An address with parameters (`?…` or `#…=…`) still asks the network first. Default: false.
   */
  readonly opensFromCache?: boolean | undefined;
}

/** Adds a service worker to the build that caches all its files. Omit it if the app has a service worker. */
export function offline({ opensFromCache = false }: OfflineOptions = {}): Plugin {
  const pagesFrom = opensFromCache ? 'cache when opened' : 'network';
  let config: ResolvedConfig;
  /** Under SvelteKit, the code that each entry point gets. */
  let kitFooter: string | undefined;
  /** Of the latest output. A build may have several, and only the last has the pages. */
  let problem: string | undefined;
  // Frameworks lower Vite's log level to print their own progress.
  const warn = (text: string): void => (config.logLevel === 'error' ? console.warn(text) : config.logger.warn(text));
  // Vite 5 has no environments.
  const isForServer = ({ environment }: Partial<Rollup.PluginContext>): boolean =>
    environment === undefined ? Boolean(config.build.ssr) : environment.config.consumer === 'server';
  const plugin: Plugin = {
    name: 'hearsay:offline',
    apply: 'build',
    configResolved: {
      order: 'pre',
      handler(resolved) {
        config = resolved;
        const kit = svelteKitOf(config);
        if (kit !== undefined) kitFooter = attachToSvelteKit(kit, pagesFrom, warn);
        omitHtmlHookUnderSvelteKit(plugin, config);
      },
    },
    transformIndexHtml(_html, { path }) {
      const base = config.base.startsWith('/') ? config.base : `./${posix.relative(posix.dirname(path), '/')}/`;
      return [{ tag: 'script', attrs: { type: 'module', src: posix.join(base, REGISTER) }, injectTo: 'head' }];
    },
    footer({ isEntry }) {
      return isEntry && !isForServer(this) ? (kitFooter ?? '') : '';
    },
    writeBundle: {
      order: 'post',
      sequential: true,
      async handler({ dir = config.build.outDir }, bundle) {
        if (kitFooter !== undefined || isForServer(this)) return;
        await writeRegister(dir);
        // An asset without a name was emitted under a fixed path, as plugins do with a host's settings.
        // Rollup before 4.24 has no `names`.
        const built = Object.values(bundle)
          .filter((file) => file.type === 'chunk' || file.names?.length !== 0 || PAGE.test(file.fileName))
          .map(({ fileName }) => fileName);
        const site = await siteFilesIn([dir], warn);
        await writeWorker(dir, await cachedFilesOf(site, built), pagesFrom);
        problem = await problemOf(site, config.base);
      },
    },
    closeBundle() {
      if (problem !== undefined) warn(problem);
      problem = undefined;
    },
  };
  return plugin;
}

/** Says why the site will not load offline. */
async function problemOf(site: SiteFiles, base: string): Promise<string | undefined> {
  for (const [path, file] of site)
    if (PAGE.test(path) && (await readFile(file, 'utf8')).includes(REGISTER))
      return /^(https?:)?\/\//.test(base) ? OTHER_ORIGIN : undefined;
  return NO_PAGE;
}
