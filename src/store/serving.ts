/**
 * The store's server. One port carries the HTTP API, its WebSockets, the files of a web app and peer connections.
 *
 * Invariant: requests are answered from the moment `serve` resolves until `close` is called.
 */
import { fileURLToPath } from 'node:url';
import { isRevoked } from '../cluster/revocations.ts';
import { type Api, createApi } from '../http/api.ts';
import { refusalOfUpgrade } from '../http/browsers.ts';
import { readCertificate } from '../http/certificate.ts';
import type { Files } from '../http/files.ts';
import { answerWithoutUpgrade, closeHttpServer, createHttpServer, listen } from '../http/server.ts';
import { watchSockets } from '../http/sockets.ts';
import { HttpMeter } from '../telemetry/http-meter.ts';
import { Invitations } from '../auth/invitation.ts';
import { openFilesMax } from '../system/open-files.ts';
import { attachSyncServer } from '../transport/ws.ts';
import type { Config, ListenConfig } from '../node/options.ts';
import { UserTokens } from '../node/user-tokens.ts';
import type { Served, ServingParts } from './platform.ts';
import type { Connection } from '../transport/contract.ts';

/** The share of the limit of open files that peers may use. The rest is for the store, HTTP clients and refusals. */
const PEERS_SHARE = 0.75;

export interface ServingOptions {
  readonly where: ListenConfig;
  readonly config: Config;
  /** Called when a peer connects, with the URL of its request. */
  readonly accept: (connection: Connection, url?: string) => void;
}

/** Throws `PortInUse`, `PortForbidden`, `AddressUnavailable`, or a certificate error. */
export async function serve(
  { store, node, leave, metrics }: ServingParts,
  { where, config, accept }: ServingOptions,
): Promise<Served> {
  const { host, port, connectionsMax, tls, cors, serve: dir } = where;
  const { logger, key } = config;
  const { engine } = node.subject();
  const meter = new HttpMeter();
  const invitations = dir === null || key === null ? undefined : new Invitations();
  const api: Api = createApi(store, {
    logger,
    meter,
    spans: node.spans,
    metrics,
    cors,
    files: dir === null ? undefined : await filesIn(dir, key !== null),
    console: async () =>
      new (await import('../http/console.ts')).ConsoleFiles(fileURLToPath(new URL('../console/', BUILD)), key !== null),
    authority: key === null ? undefined : { key, isRevoked: (_, token) => isRevoked(engine, token) },
    userTokens: new UserTokens(node, key),
    leave,
    invitations,
    isRemoved: () => node.isRemoved,
  });
  const server = createHttpServer(api, tls === null ? undefined : readCertificate(tls.cert, tls.key));
  const sync = attachSyncServer(server, {
    accept,
    refusalOf: (request) => refusalOfUpgrade(request, { origins: cors, hasKey: key !== null }),
    answerOther: (request, socket, head) => answerWithoutUpgrade(server, request, socket, head),
    upgradeOther: watchSockets(api),
    connectionsMax: Math.min(connectionsMax, Math.floor(PEERS_SHARE * openFilesMax())),
  });
  const listening = await listen(server, { host, port });
  logger.info({ ...listening }, 'listening');
  return { ...listening, meter, sync, invitations, close: () => closeHttpServer(server, api) };
}

/** The browser build of hearsay, which ships in the package with the other build output. */
const BUILD = new URL(import.meta.url.endsWith('.ts') ? '../../dist/browser/' : '../../browser/', import.meta.url);

/** Loads the file server on demand, so that nodes without a web app start faster. */
async function filesIn(dir: string, hasKey: boolean): Promise<Files> {
  const { Files } = await import('../http/files.ts');
  return new Files({ dir, buildDir: fileURLToPath(BUILD), isForAnyHost: hasKey });
}
