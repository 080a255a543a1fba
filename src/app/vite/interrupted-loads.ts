/**
 * Reloads a page that was loading while Vite's server restarted, as it does when an import of its configuration is saved.
 *
 * Such a page gets only some of its modules. Vite's client would reload it, but is one of those modules. So an inline
 * script asks once, after the load, whether the server is still the one that sent the page.
 */
import { randomUUID } from 'node:crypto';
import type { HtmlTagDescriptor, ResolvedConfig, ViteDevServer } from 'vite';

/** By then, Vite's client has connected if it was loaded, and handles later restarts. */
const CHECK_MS = 500;

/** The id of each run of a server. A restart keeps the server object, and may keep the plugin. */
const runs = new WeakMap<ResolvedConfig, string>();

const pathOf = ({ base }: ResolvedConfig): string => `${base}@hearsay/run`;

export function serveRunId({ config, middlewares }: ViteDevServer): void {
  const run = randomUUID();
  runs.set(config, run);
  middlewares.use((request, response, next) => {
    if (request.url === pathOf(config)) response.writeHead(200, { 'cache-control': 'no-store' }).end(run);
    else next();
  });
}

/** Returns the script for a page of the development server. A page that comes from a cache again reloads only once. */
export function reloadScript(server: ViteDevServer | undefined): HtmlTagDescriptor[] {
  const run = server && runs.get(server.config);
  if (server === undefined || run === undefined) return [];
  const children = `addEventListener('load', function check() {
  setTimeout(() => fetch(${JSON.stringify(pathOf(server.config))}).then((answer) => answer.text()).then((run) => {
    if (run === '${run}' || sessionStorage.hearsayReloaded === '${run}') return;
    sessionStorage.hearsayReloaded = '${run}';
    location.reload();
  }, check), ${CHECK_MS});
});`;
  return [{ tag: 'script', children, injectTo: 'head' }];
}
