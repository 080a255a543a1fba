/**
 * The Redis port of a member (docs/backend/REDIS.md). A store loads this folder only if the port is on.
 *
 *     socket ─▶ parser.ts ─▶ session.ts ─▶ job.ts ─▶ commands/ ─▶ data/ ─▶ one batch of the store
 *        ▲                                                                        │ durable
 *        └────────────────────────── reply-queue.ts ◀─────────────────────────────┘
 *
 * connection.ts drives these for one client. This file accepts the sockets, and closes those that do not log in.
 * contract.ts declares what the port uses of the store.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls';
import { FairShare } from '../../core/cluster/fair-share.ts';
import { openFilesMax } from '../../platform/system/open-files.ts';
import type { Certificate } from '../http/server/certificate.ts';
import { type Listening, listen } from '../http/server/server.ts';
import type { Logger } from '../types/api-store.ts';
import { Access } from './access.ts';
import { Cursors } from './commands/cursors.ts';
import { Connection, type Shared } from './connection.ts';
import type { RedisStore } from './contract.ts';
import { KeyCounts } from './key-counts.ts';
import { ANONYMOUS_CONNECTIONS_MAX, ANONYMOUS_MS_MAX, CONNECTIONS_MAX, MEMORY_BYTES_MAX } from './limits.ts';
import { Turns } from './turns.ts';

/** The share of the limit of open files for clients with a login. Anonymous ones get half as many. */
const FILES_SHARE = 0.125;
/** How often the logins of idle connections are checked. A busy one is checked before its commands. */
const CHECK_MS = 5_000;
/** loading.ts notes when the member was last connected only when it is asked. */
const LOADING_POLL_MS = 250;
/** How long outstanding replies may take when the node closes. */
const GRACE_MS = 2_000;

export interface RedisParts {
  readonly store: RedisStore;
  readonly logger: Logger;
  readonly certificate: Certificate | undefined;
}

/** Under TLS a connection has two socket objects. This names both. */
const addressOf = (socket: Socket): string => `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;

export class RedisServer {
  readonly #server: Server;
  readonly #shared: Shared;
  readonly #connections = new Set<Connection>();
  /** All TCP sockets, also during a TLS handshake. */
  readonly #sockets = new Set<Socket>();
  /** Those without a login by their address, the oldest first, each with the timer that closes it. */
  readonly #anonymous = new Map<string, { readonly socket: Socket; readonly timer: NodeJS.Timeout }>();
  readonly #anonymousMax: number;
  #checks: NodeJS.Timeout | undefined;
  #loadingPolls: NodeJS.Timeout | undefined;
  #lastId = 0;

  constructor({ store, certificate, logger }: RedisParts) {
    const filesMax = Math.ceil(FILES_SHARE * openFilesMax());
    this.#anonymousMax = Math.min(ANONYMOUS_CONNECTIONS_MAX, filesMax / 2);
    this.#shared = {
      access: new Access(store),
      cursors: new Cursors(),
      keyCounts: new KeyCounts(),
      turns: new Turns(),
      places: new FairShare(Math.min(CONNECTIONS_MAX, filesMax)),
      memory: new FairShare(MEMORY_BYTES_MAX),
      logger,
      totals: { connections: 0, commands: 0 },
      facts: () => ({
        node: store.node,
        connectionCount: this.#connections.size,
        totals: this.#shared.totals,
        isLoading: this.#shared.access.isLoading(),
      }),
    };
    const options = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000 };
    const serve = (socket: Socket): void => this.#serve(socket);
    this.#server = certificate
      ? createTlsServer({ ...options, cert: certificate.cert, key: certificate.key }, serve)
      : createServer(options, serve);
    this.#server.prependListener('connection', (socket) => this.#track(socket));
  }

  /** Resolves with the port. Throws `PortInUse`, `PortForbidden`, `AddressUnavailable`. */
  async listen(where: Listening): Promise<number> {
    const { port } = await listen(this.#server, where);
    this.#checks = setInterval(() => this.#connections.forEach((each) => each.checkLogin()), CHECK_MS).unref();
    this.#loadingPolls = setInterval(() => {
      if (!this.#shared.access.isLoading()) clearInterval(this.#loadingPolls);
    }, LOADING_POLL_MS).unref();
    return port;
  }

  /** New connections get this certificate. */
  renew({ cert, key }: Certificate): void {
    (this.#server as TlsServer).setSecureContext({ cert, key });
  }

  #track(socket: Socket): void {
    this.#shared.totals.connections++;
    const address = addressOf(socket);
    const [oldest] = this.#anonymous.keys();
    if (oldest !== undefined && this.#anonymous.size >= this.#anonymousMax) this.#takeAnonymous(oldest)?.destroy();
    this.#anonymous.set(address, { socket, timer: setTimeout(() => socket.destroy(), ANONYMOUS_MS_MAX).unref() });
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      if (this.#anonymous.get(address)?.socket === socket) this.#takeAnonymous(address);
    });
  }

  #takeAnonymous(address: string): Socket | undefined {
    const { socket, timer } = this.#anonymous.get(address) ?? {};
    clearTimeout(timer);
    this.#anonymous.delete(address);
    return socket;
  }

  #serve(socket: Socket): void {
    // A client can disconnect at any time.
    socket.on('error', () => socket.destroy());
    if (!this.#server.listening) return void socket.destroy();
    const address = addressOf(socket);
    this.#lastId++;
    const connection = new Connection(socket, this.#lastId, this.#shared, () => this.#takeAnonymous(address));
    this.#connections.add(connection);
    socket.once('close', () => this.#connections.delete(connection));
  }

  /** Stops taking commands, and resolves once the outstanding replies are sent or the grace period is over. Idempotent. */
  async close(): Promise<void> {
    clearInterval(this.#checks);
    clearInterval(this.#loadingPolls);
    this.#shared.keyCounts.stop();
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const connection of this.#connections) connection.end();
    const grace = setTimeout(() => this.#sockets.forEach((socket) => socket.destroy()), GRACE_MS);
    await closed;
    clearTimeout(grace);
  }
}
