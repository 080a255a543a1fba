/**
 * `offline()` under SvelteKit 2 and 3, which makes its pages after Vite's build, or on a server.
 *
 * The worker is written just before the app's adapter runs. All files exist by then, and the adapter deploys the worker
 * like any other static file, wherever its output goes. SvelteKit has no hook for that moment, so this wraps the adapter in
 * the options that SvelteKit's plugin shares. It then uses only the public API for adapters.
 *
 * The worker gets a fallback page of its own, which renders any route in the browser. The adapter's may have any name, and
 * a server adapter has none. A page from a server is never cached, because it may hold one user's data.
 */
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Plugin, ResolvedConfig } from 'vite';
import type { PagesFrom } from '../../api/http/static/service-worker.ts';
import { cachedFilesOf, REGISTER, siteFilesIn, writeRegister, writeWorker } from './offline-files.ts';

const FALLBACK = 'hearsay-offline.html';

/** The parts of SvelteKit's types that are used here. */
interface KitOptions {
  adapter?: { adapt(builder: Builder): unknown } | null;
  readonly appDir: string;
  readonly paths: { readonly base: string; readonly assets: string };
  readonly files: { readonly serviceWorker: string };
}

interface Builder {
  getClientDirectory(): string;
  getBuildDirectory(name: string): string;
  writePrerendered(dir: string): unknown;
  generateFallback(file: string): Promise<void>;
}

type Warn = (text: string) => void;

/** Vite may resolve one configuration several times. */
const wrappers = new WeakSet<object>();

/** Returns undefined if the app does not use SvelteKit. */
export function svelteKitOf({ plugins }: ResolvedConfig): KitOptions | undefined {
  const options = plugins.find(({ name }) => name === 'vite-plugin-sveltekit-setup')?.api?.options;
  // SvelteKit 2 has them under `kit`.
  return options?.kit ?? options;
}

/** SvelteKit never calls `transformIndexHtml`, and version 3 warns that a plugin with that hook may not work. */
export function omitHtmlHookUnderSvelteKit(plugin: Plugin, config: ResolvedConfig): void {
  if (svelteKitOf(config) !== undefined) delete plugin.transformIndexHtml;
}

/** Returns the code that registers the worker, for the browser's entry points. It is empty if there will be no worker. */
export function attachToSvelteKit(kit: KitOptions, pagesFrom: PagesFrom, warn: Warn): string {
  const { adapter } = kit;
  const obstacle = obstacleIn(kit);
  if (!adapter) warn(noWorker('SvelteKit has no adapter. Add one, such as @sveltejs/adapter-static.'));
  else if (!wrappers.has(adapter)) {
    kit.adapter = {
      ...adapter,
      async adapt(builder) {
        if (obstacle === undefined) await addWorker(builder, kit.appDir, pagesFrom, warn);
        else warn(noWorker(obstacle));
        return adapter.adapt(builder);
      },
    };
    wrappers.add(kit.adapter);
  }
  // A module runs once, however many entry points import it.
  return adapter && obstacle === undefined ? `import(${JSON.stringify(`${kit.paths.base}/${REGISTER}`)});` : '';
}

const noWorker = (reason: string): string => `hearsay: offline() adds no service worker, because ${reason}`;

function obstacleIn({ files, paths }: KitOptions): string | undefined {
  if (['', '.js', '.ts'].some((ending) => existsSync(files.serviceWorker + ending)))
    return 'the app has its own. Remove one of the two.';
  if (paths.assets !== '')
    return "SvelteKit's `paths.assets` puts the app's files on another host. Remove that option.";
  return undefined;
}

async function addWorker(builder: Builder, appDir: string, pagesFrom: PagesFrom, warn: Warn): Promise<void> {
  const client = builder.getClientDirectory();
  try {
    await writeFallback(builder, join(client, FALLBACK));
  } catch (error) {
    const cure = 'The `handle` hook must resolve the path /[fallback] while `building` is true.';
    warn(noWorker(`SvelteKit could not render a fallback page (${String(error)}). ${cure}`));
    // The entry points import it already.
    return writeFile(join(client, REGISTER), '');
  }
  await writeRegister(client);
  const prerendered = builder.getBuildDirectory('hearsay-prerendered');
  await rm(prerendered, { recursive: true, force: true });
  await mkdir(prerendered, { recursive: true });
  builder.writePrerendered(prerendered);

  const site = await siteFilesIn([client, prerendered], warn);
  const env = `${appDir}/env.js`;
  // SvelteKit polls version.json to learn of a deployment. The adapter or the server makes env.js.
  for (const path of [`${appDir}/version.json`, env]) site.delete(path);
  // Prerendered pages are not needed: the fallback page stands in, and adapter-static may overwrite one with its own.
  const built = [...site.keys()].filter((path) => path.startsWith(`${appDir}/immutable/`));
  const files = await cachedFilesOf(site, [...built, FALLBACK, REGISTER]);
  if ((await readFile(join(client, FALLBACK), 'utf8')).includes(env)) files.push({ url: `./${env}`, isNeeded: true });
  await writeWorker(client, files, pagesFrom, `./${FALLBACK}`);
}

/** SvelteKit renders the page in a thread whose errors it does not listen for, so one would end the process. */
async function writeFallback(builder: Builder, file: string): Promise<void> {
  const errors: unknown[] = [];
  const onError = (error: unknown): void => void errors.push(error);
  process.on('uncaughtException', onError);
  await builder.generateFallback(file).catch(onError);
  process.off('uncaughtException', onError);
  if (errors.length > 0) throw errors[0];
}
