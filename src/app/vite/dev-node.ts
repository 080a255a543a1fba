/**
 * Runs a node inside Vite's development and preview servers. The page joins `location.origin`, as it does when a node
 * serves its build, so an app needs no address, token or CORS setting of its own.
 *
 *     page ──▶ Vite's port, /v1/sync ──▶ the node, on a loopback port
 *
 * It forwards sync, sign-in, calls of server functions, and the encrypted requests of a client with a token.
 * Pages of other sites are refused, as by any node. Other devices need a token, or else the link in Vite's terminal
 * (invitation.ts).
 *
 * Known limit: in middleware mode Vite has no port, so no node is started.
 */
import { existsSync } from 'node:fs';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { createRequire } from 'node:module';
import { type AddressInfo, connect } from 'node:net';
import { resolve } from 'node:path';
import type { Duplex } from 'node:stream';
import {
  type CommonServerOptions,
  normalizePath,
  type Plugin,
  type PreviewServer,
  resolveConfig,
  type ServerOptions,
  type UserConfig,
  type ResolvedConfig,
  type ViteDevServer,
} from 'vite';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { isForeignPage } from '../../api/http/server/browsers.ts';
import { withIdentify } from '../../runtime/leaves/oidc/options.ts';
import { SYNC_PATH } from '../../platform/transport/contract.ts';
import { SEALED_PATH } from '../../platform/transport/sealed-http/contract.ts';
import { callListener } from '../../platform/system/listeners.ts';
import { isAllowedHost } from './allowed-hosts.ts';
import { type DevSignIn, tokenRoute } from './dev-sign-in.ts';
import { forwardRequest, isForNode } from './forward-request.ts';
import { reloadScript, serveRunId } from './interrupted-loads.ts';
import { Invitation, NOT_INVITED } from './invitation.ts';
import { nodeLogger } from './node-logger.ts';
import { omitHtmlHookUnderSvelteKit } from './offline-sveltekit.ts';
import { Preloads } from './preloads.ts';
import { NodeRunner, ServerFiles } from './restarts.ts';
import { loadAuthorize, loadBackend, loadRules } from './rules-file.ts';
import { sourceMaps } from './source-maps.ts';
import type { OpenOptions, Store } from '../../index.ts';

/** The options of `open`. `dir` is relative to Vite's root, and defaults to `.hearsay-dev`. */
export interface DevNodeOptions extends Omit<OpenOptions, 'listen' | 'authorize'> {
  /** The node's own port on 127.0.0.1, for the command line and the HTTP API. Default: a free one, kept across restarts. */
  readonly port?: number | undefined;
  /** A module with write rules, as for `hearsay start --rules`, relative to Vite's root. They are added to `validate`. */
  readonly rules?: string | undefined;
  /** The function, or a module that exports it and `identify` as for `hearsay start --authorize`. It needs `key`, `devSignIn` or `oidc`, and enables spaces. */
  readonly authorize?: OpenOptions['authorize'] | string;
  /** A module as for `hearsay start --backend`. Its parts replace the options of the same names. */
  readonly backend?: string | undefined;
  /**
   * Answers `POST /dev/token?user=NAME` with a token that has these rights, without a password. Only the development server does so: not
   * a build, the preview or production mode. The node gets a key of its own in `dir`, so this excludes `key` and `join`.
   */
  readonly devSignIn?: DevSignIn | false | undefined;
  /** Called with the node's store each time it has started, for a backend that runs in Vite's server. */
  readonly onOpen?: ((store: Store) => unknown) | undefined;
}

/** Not the default of `hearsay start`, which creates a cluster key there when it serves the build. */
const DIR_DEFAULT = '.hearsay-dev';

/** These break if a page has two copies. A linked checkout of hearsay would import its own. */
const SINGLE_COPY = ['react', 'react-dom', 'svelte', 'vue', 'yjs', 'y-protocols'];

/** Vite takes a deduplicated package for required, so a server bundle would fail on an optional one that the app lacks. */
function isInstalled(name: string, root = '.'): boolean {
  const dirs = createRequire(resolve(root, 'package.json')).resolve.paths(name) ?? [];
  return dirs.some((dir) => existsSync(resolve(dir, name)));
}

/** Starts a node with `vite` and `vite preview`, and stops it with them. A build starts none. Throws `InvalidOption`. */
export function hearsay(options: DevNodeOptions = {}): Plugin {
  if (options.devSignIn && (options.key ?? options.join) !== undefined)
    throw new HearsayError(
      'InvalidOption',
      'devSignIn gives anybody a token, so it needs a cluster of its own. Remove key and join.',
    );
  const files = new ServerFiles();
  const preloads = new Preloads();
  let resolved: ResolvedConfig;
  const plugin: Plugin = {
    name: 'hearsay',
    config: async (provided, { command }) => ({
      resolve: { dedupe: SINGLE_COPY.filter((name) => isInstalled(name, provided.root)) },
      // In development, packages are bundled in a step of their own.
      optimizeDeps: { rolldownOptions: { plugins: [sourceMaps] } },
      ...(command === 'serve' && { server: await hideData(provided, options) }),
    }),
    configResolved: {
      order: 'pre',
      handler(config) {
        resolved = config;
        omitHtmlHookUnderSvelteKit(plugin, config);
      },
    },
    load: sourceMaps.load,
    transform: (code, id) => preloads.note(id, code),
    configureServer: (server) => attach(server, options, files),
    configurePreviewServer: (server) => attach(server, options, files),
    transformIndexHtml: (_, page) => (page.server ? reloadScript(page.server) : preloads.tagsFor(page, resolved)),
    hotUpdate({ file }) {
      // The pages reload once the node has the new code too.
      return this.environment.name === 'client' && files.has(file) ? [] : undefined;
    },
  };
  return plugin;
}

/** Vite serves every file of the project. That must not include a node's data or its cluster key. */
async function hideData(
  { root = '', server }: UserConfig,
  { dir = DIR_DEFAULT }: DevNodeOptions,
): Promise<ServerOptions> {
  const own = normalizePath(resolve(root, dir)).replace(/[()[\]{}*?!+@|]/g, '\\$&');
  const data = ['**/.hearsay*/**', `${own}/**`];
  // Vite appends this list to the app's. If the app has none, it would replace the default, which protects .env files.
  const defaults = server?.fs?.deny
    ? []
    : (await resolveConfig({ configFile: false, envDir: false }, 'serve')).server.fs.deny;
  return { fs: { deny: [...defaults, ...data] }, watch: { ignored: data } };
}

type Server = ViteDevServer | PreviewServer;

/** Resolves once the nodes of closed servers have released their directories. A restart does not wait for that. */
let stopped: Promise<unknown> = Promise.resolve();

function attach(server: Server, options: DevNodeOptions, files: ServerFiles): void {
  const { httpServer, config } = server;
  if (httpServer === null) return;
  const failed = (error: Error): void => config.logger.error(`hearsay: the node failed to stop. ${error.message}`);
  const invitation = new Invitation(config.logger);
  const node = new NodeRunner({
    open: () => start(server, httpServer.address() as AddressInfo, options, files, invitation),
    close: (store) => store.close().catch(failed),
  });
  // When Vite restarts, it configures the new server while the old one still holds the directory.
  httpServer.once('listening', () => node.start());
  if ('ws' in server) {
    restartOnSave(server, options, files, node);
    serveRunId(server);
  }
  server.middlewares.use(invitation.route(config.base, () => node.store()));
  if (options.devSignIn && isDevelopment(server))
    server.middlewares.use(tokenRoute(server, options.devSignIn, invitation, () => node.store()));
  server.middlewares.use((request, response, next) => {
    if (isForNode(request))
      void node.store().then((store) => forwardRequest(request, response, store?.port ?? undefined));
    else next();
  });
  httpServer.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    if (![SYNC_PATH, SEALED_PATH].includes(request.url?.split('?', 1)[0] ?? '')) return;
    socket.on('error', () => {});
    const isHostSafe = hasKey(options) || isAllowedHost(request, settingsOf(server).allowedHosts);
    const isOwn = !isForeignPage(request, isHostSafe);
    void node.store().then((store) => {
      if (!store?.port) socket.destroy();
      else if (hasKey(options) || invitation.admits(request))
        forward(request, socket, head, store.port, isOwn ? ownHeaders(request, hasKey(options)) : request.headers);
      else socket.end(`HTTP/1.1 403 Forbidden\r\nconnection: close\r\n\r\n${NOT_INVITED}`, () => socket.destroy());
    });
  });
  httpServer.once('close', () => {
    stopped = Promise.all([stopped, node.stop()]);
  });
  const close = server.close.bind(server);
  server.close = async () => {
    await close();
    await stopped;
  };
}

function restartOnSave(server: ViteDevServer, { onOpen }: DevNodeOptions, files: ServerFiles, node: NodeRunner): void {
  // A configuration file may keep the first store that it gets, as in a promise. Only Vite's own restart runs it again.
  const isStoreInConfig = onOpen !== undefined && server.config.configFile !== undefined;
  server.watcher.on('all', (_, file) => {
    if (!files.has(file)) return;
    if (isStoreInConfig) void server.restart();
    else node.restart(() => server.ws.send({ type: 'full-reload' }));
  });
}

const isDevelopment = (server: Server): server is ViteDevServer =>
  'ws' in server && !server.config.isProduction && server.config.mode !== 'production';

/** Tokens need a key. The preview has the same data, so it gets the key too. */
const needsOwnKey = ({ key, join, devSignIn, oidc }: DevNodeOptions): boolean =>
  (key ?? join) === undefined && Boolean(devSignIn || oidc);

const hasKey = (options: DevNodeOptions): boolean => options.key !== undefined || needsOwnKey(options);

/** Resolves to undefined if the node cannot start. The app then still loads, and works offline. */
async function start(
  server: Server,
  bound: AddressInfo,
  provided: DevNodeOptions,
  files: ServerFiles,
  invitation: Invitation,
): Promise<Store | undefined> {
  const { logger, root } = server.config;
  const { backend, ...own } = provided;
  try {
    await stopped;
    const { identify: identifyOfBackend, ...parts } =
      backend === undefined ? {} : await loadBackend(server, files, backend);
    const {
      port,
      onOpen,
      devSignIn,
      rules,
      authorize: given,
      oidc,
      ...options
    }: Omit<DevNodeOptions, 'backend'> = { ...own, ...parts };
    const { authorize, identify = identifyOfBackend } =
      typeof given === 'string' ? await loadAuthorize(server, files, given, oidc !== undefined) : { authorize: given };
    const dir = resolve(root, options.dir ?? DIR_DEFAULT);
    const { consoleToken, developmentKey } = await import('./development-key.ts');
    const ownKey = needsOwnKey(provided) ? developmentKey(dir) : undefined;
    const key = ownKey ?? options.key;
    const store = await openListening(root, port, {
      // Pages also dial the addresses that a node advertises. Other devices cannot reach its own port.
      addresses: [originOf(server, bound)],
      // A node with a cluster of its own has the rules that the configuration has now.
      withoutRules:
        (rules ?? options.validate ?? options.join ?? options.dir ?? options.key ?? options.role) === undefined,
      ...options,
      ...(rules !== undefined && { validate: [options.validate ?? [], await loadRules(server, files, rules)].flat() }),
      key,
      authorize,
      oidc: oidc && withIdentify(oidc, identify),
      dir: options.storage === undefined ? dir : options.dir,
      logger: options.logger ?? nodeLogger(logger),
    });
    store.on('error', ({ message, code }) => logger.error(`hearsay: ${message} [${code}]`));
    // Enabling is permanent, so a node that joins a cluster leaves it to that cluster's operator.
    if (authorize !== undefined && options.join === undefined && store.spaces.copies === null)
      await store.spaces.enable().catch(({ message }: Error) => logger.error(`hearsay: ${message}`));
    logger.info(`  ➜  hearsay: npx hearsay ls --url ${store.port}`);
    const page = `http://127.0.0.1:${store.consolePort}/ui/`;
    // Output that is not a terminal may end up in a log, and a given key may be that of a real cluster.
    const link = ownKey && process.stdout.isTTY ? `${page}#token=${consoleToken(ownKey)}` : undefined;
    const howToSignIn = key === undefined ? '' : ` (to sign in: npx hearsay console --url ${store.port})`;
    if (store.consolePort !== undefined) logger.info(`  ➜  hearsay console: ${link ?? page + howToSignIn}`);
    if (key === undefined || (devSignIn && isDevelopment(server)))
      await invitation
        .announce(store.status().storage.dir, server.resolvedUrls?.network ?? [])
        .catch(({ message }: Error) => logger.error(`hearsay: cannot invite other devices. ${message}`));
    queueMicrotask(() => callListener('onOpen', () => onOpen?.(store)));
    return store;
  } catch (error) {
    logger.error(`hearsay: the node did not start, so pages will not sync. ${(error as Error).message}`);
    return undefined;
  }
}

/** The latest port of each project's node, by Vite's root. An edit of the configuration replaces the plugin object. */
const lastPorts = new Map<string, number>();

/** Without a `port`, prefers the one from before the restart, so that an open console keeps working. */
async function openListening(root: string, port: number | undefined, options: OpenOptions): Promise<Store> {
  const { open } = await import('../../api/store/open.ts');
  const openAt = (at: number): Promise<Store> => open({ ...options, listen: { port: at } });
  if (port !== undefined && port !== 0) return openAt(port);
  const store = await openAt(lastPorts.get(root) ?? 0).catch((error: { code?: string }) => {
    if (error.code !== 'PortInUse') throw error;
    return openAt(0);
  });
  lastPorts.set(root, store.port ?? 0);
  return store;
}

const settingsOf = (server: Server): CommonServerOptions =>
  'ws' in server ? server.config.server : server.config.preview;

function originOf(server: Server, { port }: AddressInfo): string {
  const { https, host } = settingsOf(server);
  const name = typeof host !== 'string' || host === '0.0.0.0' || host === '::' ? 'localhost' : host;
  return `${https === undefined ? 'http' : 'https'}://${name.includes(':') ? `[${name}]` : name}:${port}`;
}

/**
 * The node cannot recognise a page of this server that was loaded over https, by a name or from another device. So such
 * a page loses its origin. Without a key, the node takes only local programs, so it also loses its host and any mark of
 * a proxy. Other pages keep their headers, and the node tells them why they are refused.
 */
function ownHeaders({ headers }: IncomingMessage, hasTokens: boolean): IncomingHttpHeaders {
  const { origin: _, 'sec-fetch-site': __, ...others } = headers;
  if (hasTokens) return others;
  const kept = Object.entries(others).filter(([name]) => /^(connection|upgrade|sec-websocket-.*)$/.test(name));
  return { ...Object.fromEntries(kept), host: '127.0.0.1' };
}

function forward(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  port: number,
  headers: IncomingHttpHeaders,
): void {
  if (socket.destroyed) return;
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${String(value)}\r\n`);
  const upstream = connect({ host: '127.0.0.1', port, noDelay: true });
  upstream.on('error', () => socket.destroy());
  socket.on('close', () => upstream.destroy());
  upstream.write(`GET ${request.url} HTTP/1.1\r\n${lines.join('')}\r\n`, 'latin1');
  upstream.write(head);
  socket.pipe(upstream).pipe(socket);
}
