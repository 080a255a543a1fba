/**
 * The store's server. One port carries the HTTP API, its WebSockets, the files of a web app and peer connections. It
 * also carries the web console, unless there is an app. The console then has a second port, and so its own origin,
 * which keeps its token from the app's scripts. Redis clients have a port of their own too (src/api/redis/server.ts).
 *
 * Invariant: requests are answered from the moment `serve` resolves until `close` is called.
 */
import type { Server } from 'node:http';
import type { Server as TlsServer } from 'node:https';
import { loadBuild } from '../../platform/builds.ts';
import { isRevoked } from '../../core/cluster/revocations.ts';
import { isInvitationUsed, setInvitationUsed } from '../../core/cluster/web-app.ts';
import { type Api, type ApiOptions, createApi } from '../http/api.ts';
import { type Certificate, readCertificate } from '../http/server/certificate.ts';
import { followRenewals } from '../http/server/certificate-renewal.ts';
import type { AppFiles } from '../http/static/app-files.ts';
import type { ConsoleFiles } from '../http/static/console.ts';
import type { Files } from '../http/static/files.ts';
import type { ApiSpace } from '../types/api-spaces.ts';
import { runningNodeOf } from '../types/running-node.ts';
import type { PortFacts } from '../types/warnings.ts';
import { answerWithoutUpgrade, closeHttpServer, createHttpServer, listen } from '../http/server/server.ts';
import { SealedServer } from '../http/server/sealed.ts';
import { type Upgrade, watchSockets } from '../http/streams/sockets.ts';
import { OwnerToken } from '../http/server/owner-token.ts';
import { StallWatch } from '../http/server/stall-watch.ts';
import { HttpMeter } from '../../platform/telemetry/http-meter.ts';
import { Invitations } from '../../platform/auth/invitation.ts';
import { openFilesMax } from '../../platform/system/open-files.ts';
import { attachSyncServer } from '../../platform/transport/ws.ts';
import type { Config, ListenConfig } from '../../runtime/options/options.ts';
import type { MemberSpaces } from '../../runtime/spaces/member-spaces.ts';
import { UserTokens } from '../../runtime/leaves/user-tokens.ts';
import { appServersOf } from './app-reports.ts';
import { PageAdmission } from './page-admission.ts';
import type { RedisServer } from '../redis/server.ts';
import type { Served, ServingParts } from './platform.ts';
import type { Connection } from '../../platform/transport/contract.ts';

/** The share of the limit of open files that peers may use. The rest is for the store, HTTP clients and refusals. */
const PEERS_SHARE = 0.75;

/** The limit on connections to the console's own port. A browser opens about six. */
const CONSOLE_CONNECTIONS_MAX = 512;

export interface ServingOptions {
  readonly where: ListenConfig;
  readonly config: Config;
  readonly hasRules: boolean;
  readonly oidc?: ApiOptions['oidc'];
  readonly functions?: ApiOptions['functions'];
  /** Called when a peer connects, with the URL of its request. */
  readonly accept: (connection: Connection, url?: string) => void;
}

/** Throws `PortInUse`, `PortForbidden`, `AddressUnavailable`, or a certificate error. */
export async function serve(
  { store, node, leave, metrics }: ServingParts,
  { where, config, hasRules, oidc, functions, accept }: ServingOptions,
): Promise<Served> {
  const { host, port, connectionsMax, tls, cors, serve: dir, mdnsName } = where;
  const { logger, keyring } = config;
  const { engine } = node.subject();
  const meter = new HttpMeter();
  const invitations =
    dir === null || keyring === null
      ? undefined
      : new Invitations(() => keyring.all(), {
          has: (id) => isInvitationUsed(engine, id),
          add: (id, expiresMs) => node.write([setInvitationUsed(id, expiresMs)]),
        });
  let consolePort: number | undefined;
  let consoleFiles: Promise<ConsoleFiles> | undefined;
  const pages = new PageAdmission(config, cors, () => node.members());
  const [files, app] = dir === null ? [] : await filesIn(dir, keyring !== null, () => consolePort);
  const owner = keyring === null ? undefined : new OwnerToken(config.dir, logger);
  const authority: ApiOptions['authority'] =
    keyring === null ? undefined : { keyring, owner, isRevoked: (_, token) => isRevoked(engine, token) };
  const stalls = new StallWatch();
  const api: Api = createApi(store, {
    logger,
    meter,
    spans: node.spans,
    metrics,
    cors,
    isOfCluster: pages.isOfCluster,
    files,
    appServers: () => appServersOf(node),
    loadConsole: () => (consoleFiles ??= loadConsole(keyring !== null)),
    authority,
    userTokens: new UserTokens(node, keyring),
    oidc,
    leave,
    invitations,
    hasStalledRecently: () => stalls.hasStalledRecently,
    hasRules,
    functions,
  });
  runningNodeOf(store)?.spaces?.onTunnel('http', (channel) => api.accept(channel));
  const certificate = tls === null ? undefined : readCertificate(tls.cert, tls.key);
  const withConsole = { ...api, handle: api.handleWithConsole };
  const server = createHttpServer(where.console === true ? withConsole : api, certificate);
  server.on('request', (request) => pages.noticeLostUpgrade(request));
  const peersMax = Math.min(connectionsMax, Math.floor(PEERS_SHARE * openFilesMax()));
  const sealed = new SealedServer({
    keys: keyring === null || owner === undefined ? undefined : () => [...keyring.all(), owner.key],
    refusalOf: (request) => pages.refusalOf(request),
  });
  const sync = attachSyncServer(server, {
    accept,
    refusalOf: (request) => pages.refusalOf(request),
    answerOther: (request, socket, head) => answerWithoutUpgrade(server, request, socket, head),
    upgradeOther: apiUpgrades(server, api, sealed),
    connectionsMax: peersMax,
    hasUsers: keyring !== null,
  });
  const listening = await listen(server, { host, port });
  stalls.start();
  const servers = [server];
  let stopRenewals: (() => void) | undefined;
  let stopApp: (() => Promise<void>) | undefined;
  let redis: RedisServer | undefined;
  let redisPort: number | undefined;
  let current = certificate;
  let renewalFailure: string | null = null;
  const facts = (): PortFacts => ({ connectionsMax: peersMax, tls: current && { ...current, renewalFailure } });
  const close = async (): Promise<void> => {
    stalls.stop();
    stopRenewals?.();
    if (stopApp) await stopApp();
    owner?.end();
    sealed.close();
    await Promise.all([redis?.close(), ...servers.map((each) => closeHttpServer(each, api))]);
  };
  if (where.console === true) consolePort = listening.port;
  try {
    if (typeof where.console === 'number') {
      const own = consoleServer(withConsole, certificate, sealed);
      consolePort = (await listen(own, { host, port: where.console })).port;
      servers.push(own);
    }
    if (where.redis !== null) {
      const [loaded, { redisStoreOf }] = await Promise.all([import('../redis/server.ts'), import('./redis-store.ts')]);
      const spaces = store.spaces as MemberSpaces<ApiSpace>;
      // Redis ports reach each other through its tunnels, also while spaces are off.
      await spaces.running.start();
      const { w } = config.consistency;
      const redisStore = redisStoreOf({ store, node, spaces, authority, hasRules, w });
      redis = new loaded.RedisServer({ store: redisStore, logger, certificate });
      redisPort = await redis.listen({ host, port: where.redis });
    }
  } catch (error) {
    sync.close();
    await close();
    throw error;
  }
  if (tls !== null && certificate !== undefined) {
    const use = (renewed: Certificate): void => {
      current = renewed;
      redis?.renew(renewed);
      for (const each of servers) (each as TlsServer).setSecureContext({ cert: renewed.cert, key: renewed.key });
    };
    const report = (failure: string | null): void => void (renewalFailure = failure);
    stopRenewals = followRenewals({ files: tls, certificate, use, report, logger });
  }
  if (app !== undefined && config.role === 'member') {
    const scheme = tls === null ? 'http' : 'https';
    const sharedUrl = mdnsName === null ? null : new URL(`${scheme}://${mdnsName}:${listening.port}`).href;
    if (sharedUrl !== null) pages.addOwnAddress(sharedUrl);
    const { startAppServer } = await import('./app-server.ts');
    const summarise = (): ReturnType<AppFiles['summarise']> => app.summarise();
    stopApp = await startAppServer({ node, config, where, sharedUrl, summarise, certificate: () => current });
  }
  logger.info({ ...listening, consolePort, redisPort }, 'listening');
  return { ...listening, consolePort, redisPort, meter, sync, invitations, facts, close };
}

/** Takes the API's WebSockets: watches, and the tunnels of encrypted requests. */
function apiUpgrades(server: Server, api: Api, sealed: SealedServer): Upgrade {
  const watch = watchSockets(api);
  return (...upgrade) => watch(...upgrade) || sealed.upgrade(server, ...upgrade);
}

/** Serves the console and the API, but no app and no peers. */
function consoleServer(api: Api, certificate: Certificate | undefined, sealed: SealedServer): Server {
  const server = createHttpServer(api, certificate, CONSOLE_CONNECTIONS_MAX / 2);
  server.maxConnections = CONSOLE_CONNECTIONS_MAX;
  const upgrade = apiUpgrades(server, api, sealed);
  return server.on('upgrade', (request, socket, head) => {
    if (!upgrade(request, socket, head)) answerWithoutUpgrade(server, request, socket, head);
  });
}

/** Loads the file server on demand, so that nodes without a web app start faster. */
async function filesIn(
  dir: string,
  hasKey: boolean,
  consolePort: () => number | undefined,
): Promise<[Files, AppFiles]> {
  const { Files } = await import('../http/static/files.ts');
  const { AppFiles } = await import('../http/static/app-files.ts');
  // A redirect would invite bookmarks and `#token=` links to this origin, which the app controls.
  const notFound = (path: string): string | undefined =>
    /^\/ui\/?$/.test(path) && consolePort() !== undefined
      ? `This port serves an app. The console is at /ui/ on port ${consolePort()}.`
      : undefined;
  const buildDir = await loadBuild('browser');
  const app = new AppFiles(dir, buildDir);
  return [new Files({ dir, buildDir, app, isForAnyHost: hasKey, notFound }), app];
}

async function loadConsole(hasKey: boolean): Promise<ConsoleFiles> {
  const { ConsoleFiles } = await import('../http/static/console.ts');
  return new ConsoleFiles(await loadBuild('console'), hasKey);
}
