/**
 * A node's WebSocket transport, using the package `ws` on the HTTP server that also serves the API. WebSockets are used
 * because browsers support them, proxies forward them, and one port can then serve everything.
 *
 * The path, sub-protocol, origin and connection count are checked before anything is allocated. Input from an
 * unauthenticated peer is bounded. A message has at most `MESSAGE_BYTES_MAX` bytes, and ws closes the connection before
 * reading more. Text messages are rejected. Compression is off, because a small frame could expand to any size and
 * because it is 12 times slower. Rejected input is counted, but is not treated as an error of this node.
 *
 * A deliberate close sends status 4000 and the reason `Code: text`. To reject a web page, the node completes the
 * upgrade and then closes in this way. An HTTP error would not tell the page why, because browsers report every such
 * error as just close code 1006.
 *
 * A client masks every byte that it sends. Where Node cannot do that natively, ws uses the optional dependency
 * `bufferutil`. Without it, masking in JavaScript takes a quarter of the time of an upload.
 *
 * Known limit: this layer does not detect a peer that vanishes silently (a pulled cable). The replica's heartbeats do.
 */
import type { IncomingMessage, Server } from 'node:http';
import { isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import { checkServerIdentity } from 'node:tls';
import { type ClientOptions, type ServerOptions, WebSocket, WebSocketServer } from 'ws';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { reasonOf } from '../system/network-reason.ts';
import { Admissions } from './admissions.ts';
import { CLOSE_STATUS, closed, closeText, endOf } from './close-frame.ts';
import { ConnectionLimit, TOO_MANY } from './connection-limit.ts';
import {
  BUFFER_BYTES_MAX,
  type Connection,
  type Dial,
  MESSAGE_BYTES_MAX,
  messageTooLong,
  SUBPROTOCOL,
  SYNC_PATH,
} from './contract.ts';

export interface SyncServerOptions {
  /** Receives a new connection and must set its callbacks immediately. */
  readonly accept: (connection: Connection, url?: string) => void;
  /**
   * Checks the origin. Returns the reason to reject the request, or undefined to accept it. A rejected request gets
   * 403, or the close code `OriginForbidden` if it comes from a page.
   */
  readonly refusalOf?: ((request: IncomingMessage) => string | undefined) | undefined;
  /**
   * Serves a request for another kind of upgrade, such as `h2c`, as an ordinary request. Node stops doing that once
   * an upgrade listener is attached. By default, such requests are rejected as invalid.
   */
  readonly answerOther?: ((request: IncomingMessage, socket: Duplex, head: Buffer) => void) | undefined;
  /** Handles WebSockets at other paths. Returns true if it took the request. By default, they are rejected. */
  readonly upgradeOther?: ((request: IncomingMessage, socket: Duplex, head: Buffer) => boolean) | undefined;
  /** The most concurrent connections. Further ones get 503. Default: 256. */
  readonly connectionsMax?: number | undefined;
  /** Whether a handshake will tell the user of each connection. Users then share `connectionsMax` (connection-limit.ts). */
  readonly hasUsers?: boolean | undefined;
  /** Default `BUFFER_BYTES_MAX`. */
  readonly bufferBytesMax?: number | undefined;
}

/** Why incoming traffic was rejected. These names are public, as label values of `hearsay_port_refused_total`. */
export type Refusal =
  /** The input was not HTTP, or the request timed out. */
  | 'garbage'
  /** The upgrade had another path, was not a WebSocket, or had an invalid header. */
  | 'handshake'
  /** The WebSocket did not offer `SUBPROTOCOL`. */
  | 'subprotocol'
  /** `refusalOf` rejected it. */
  | 'origin'
  | 'tooMany'
  /** An open connection carried text, an oversized message or an invalid frame. */
  | 'badMessage';

export interface SyncServer {
  readonly connectionCount: number;
  /** Rejection counts since startup, by reason. */
  readonly refused: Readonly<Record<Refusal, number>>;
  /** Stops accepting connections and terminates the open ones, so close those gracefully first. Idempotent. */
  close(): void;
}

/** How long to wait for the peer to respond to a close before terminating the connection. */
const CLOSE_TIMEOUT_MS = 1_000;

/** The type declarations of ws do not have `closeTimeout` yet. */
export const SOCKET_OPTIONS = {
  perMessageDeflate: false,
  maxPayload: MESSAGE_BYTES_MAX,
  closeTimeout: CLOSE_TIMEOUT_MS,
} satisfies ClientOptions & ServerOptions & { closeTimeout: number };

/** Bun replaces ws with its own client, which has no underlying stream and may warn about a listener for `upgrade`. */
const HAS_CLIENT_STREAM = process.versions['bun'] === undefined;

const CLIENT_OPTIONS: ClientOptions = SOCKET_OPTIONS;

/** Node tries each address of a host name for 250 ms. If that times out, the retry allows for a long round trip. */
const SLOW_OPTIONS = { ...CLIENT_OPTIONS, autoSelectFamilyAttemptTimeout: 7_000 };

/**
 * Accepts connections on `server` at `SYNC_PATH`. It handles all upgrades on that server, and responds to input that is
 * not HTTP. The caller still starts and closes the server.
 */
export function attachSyncServer(server: Server, options: SyncServerOptions): SyncServer {
  const {
    accept,
    refusalOf,
    answerOther,
    upgradeOther,
    connectionsMax = 256,
    bufferBytesMax = BUFFER_BYTES_MAX,
  } = options;
  const refused: Record<Refusal, number> = {
    garbage: 0,
    handshake: 0,
    subprotocol: 0,
    origin: 0,
    tooMany: 0,
    badMessage: 0,
  };
  const sockets = new WebSocketServer({ ...SOCKET_OPTIONS, noServer: true, handleProtocols: () => SUBPROTOCOL });
  // A browser accepts the upgrade only if the response selects a sub-protocol that it offered.
  const lastWords = new WebSocketServer({
    ...SOCKET_OPTIONS,
    noServer: true,
    handleProtocols: ([first = '']) => first,
  });
  // Separate queues, so that a connection that is open does not wait behind those that are not.
  const upgrades = new Admissions();
  const firstMessages = new Admissions();
  const count = (refusal: Refusal): void => void refused[refusal]++;
  const limit = options.hasUsers === true ? new ConnectionLimit(connectionsMax, () => count('tooMany')) : null;

  const upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
    if (answerOther !== undefined && request.headers.upgrade?.toLowerCase() !== 'websocket') {
      return answerOther(request, socket, head);
    }
    const refuse = (refusal: Refusal, status: string, code: string, text: string): void => {
      count(refusal);
      if (request.headers.origin === undefined) return answer(socket, status, text);
      lastWords.handleUpgrade(request, socket, head, (webSocket) => {
        webSocket.on('error', () => {});
        webSocket.close(CLOSE_STATUS, closeText(code, text));
      });
    };
    if (upgradeOther?.(request, socket, head) === true) return;
    if (request.url?.split('?', 1)[0] !== SYNC_PATH)
      return refuse('handshake', '404 Not Found', 'RouteUnknown', `WebSockets are accepted only at ${SYNC_PATH}.`);
    const refusal = refusalOf?.(request);
    if (refusal !== undefined) return refuse('origin', '403 Forbidden', 'OriginForbidden', refusal);
    if (!isOffered(request.headers['sec-websocket-protocol'])) {
      return refuse(
        'subprotocol',
        '400 Bad Request',
        'VersionMismatch',
        `This node requires the sub-protocol ${SUBPROTOCOL}.`,
      );
    }
    if (sockets.clients.size + upgrades.size >= (limit?.socketsMax ?? connectionsMax))
      return refuse('tooMany', '503 Service Unavailable', ...TOO_MANY);
    upgrades.add(socket, () =>
      sockets.handleUpgrade(request, socket, head, (webSocket) => {
        firstMessages.holdInput(socket);
        const bad = (): void => count('badMessage');
        const connection = new WsConnection(webSocket, socket, addressOf(request), bufferBytesMax, bad);
        accept(limit?.count(connection) ?? connection, request.url);
      }),
    );
  };
  const clientError = (_error: Error, socket: Duplex & { bytesWritten?: number }): void => {
    count('garbage');
    // The server's owner may send its own response. If a response has already started, no other can be sent.
    if (server.listenerCount('clientError') > 1) return;
    if (socket.bytesWritten === 0) answer(socket, '400 Bad Request', 'The request is not valid HTTP.');
    else socket.destroy();
  };
  sockets.on('wsClientError', (error, socket) => {
    count('handshake');
    answer(socket, '400 Bad Request', error.message);
  });
  // This rejection has already been counted.
  lastWords.on('wsClientError', (error, socket) => answer(socket, '400 Bad Request', error.message));
  server.on('upgrade', upgrade);
  server.on('clientError', clientError);

  return {
    refused,
    get connectionCount() {
      return sockets.clients.size;
    },
    close() {
      server.off('upgrade', upgrade);
      server.off('clientError', clientError);
      upgrades.close();
      sockets.close();
      lastWords.close();
      for (const webSocket of [...sockets.clients, ...lastWords.clients]) webSocket.terminate();
    },
  };
}

/** What ws reports for the statuses of a node, and what they mean for a user. A proxy may also send them. */
const REFUSALS = new Map([
  ['Unexpected server response: 403', 'it refuses (status 403); without a cluster key, a node syncs only at localhost'],
  ['Unexpected server response: 503', 'it has too many connections or is unavailable (status 503)'],
]);

export interface DialOptions {
  /** The time allowed from name resolution to the end of the WebSocket handshake, in ms. Default: 10,000. */
  readonly handshakeTimeoutMs?: number | undefined;
  /** Default `BUFFER_BYTES_MAX`. */
  readonly bufferBytesMax?: number | undefined;
  /** For `wss:`, the only certificates (PEM) to trust. Default: those that Node trusts. */
  readonly ca?: string | undefined;
  /** For `wss:` at an IP address, the hosts that the certificate may name instead (certificate-hosts.ts). Default: none. */
  readonly otherHosts?: readonly string[] | 'any' | undefined;
  /** Called when the TCP connection is established. The system accepts one even for a process that is frozen. */
  readonly onAccepted?: (() => void) | undefined;
}

/** ws passes these on to node:tls, but declares another type for `checkServerIdentity`. */
function tlsOptionsOf({ ca, otherHosts = [] }: DialOptions): object {
  const check: typeof checkServerIdentity = (host, certificate) => {
    const covers = (other: string): boolean => checkServerIdentity(other, certificate) === undefined;
    if (isIP(host) !== 0 && (otherHosts === 'any' || otherHosts.some(covers))) return undefined;
    return checkServerIdentity(host, certificate);
  };
  return { checkServerIdentity: check, ...(ca !== undefined && { ca }) };
}

const watching = (onAccepted: DialOptions['onAccepted']): ClientOptions | undefined =>
  onAccepted && {
    finishRequest: (request) => void request.once('socket', (socket) => socket.once('connect', onAccepted)).end(),
  };

/**
 * Makes one attempt to connect; see `DialOnce`. `url` comes from `syncUrl`. Fails with `DialFailed`, whose `cause` is
 * the network error.
 */
export function dialWebSocket(
  url: string,
  opened: (connection: Connection) => void,
  failed: (error: HearsayError) => void,
  { handshakeTimeoutMs = 10_000, bufferBytesMax = BUFFER_BYTES_MAX, onAccepted, ...trust }: DialOptions = {},
): Dial {
  let isOver = false;
  const fail = (cause: Error): void => {
    if (isOver) return;
    isOver = true;
    clearTimeout(timer);
    const reason = REFUSALS.get(cause.message) ?? reasonOf(cause) ?? textOf(cause);
    failed(new HearsayError('DialFailed', `Cannot reach ${url}: ${reason}.`, { url }, cause));
  };
  const connect = (options: ClientOptions): WebSocket => {
    const socket = new WebSocket(url, SUBPROTOCOL, { ...options, ...tlsOptionsOf(trust), ...watching(onAccepted) });
    socket.on('error', (error) => {
      if (isOver || options === SLOW_OPTIONS || !hasTimedOutAddress(error)) fail(error);
      else webSocket = connect(SLOW_OPTIONS);
    });
    let stream: Duplex | undefined;
    if (HAS_CLIENT_STREAM) socket.once('upgrade', (response) => (stream = response.socket));
    socket.once('open', () => {
      if (isOver) return;
      isOver = true;
      clearTimeout(timer);
      opened(new WsConnection(socket, stream, new URL(url).host, bufferBytesMax, () => {}));
    });
    return socket;
  };
  let webSocket = connect(CLIENT_OPTIONS);
  // An overall timeout. The timeout of ws restarts with every byte received.
  const timer = setTimeout(() => {
    fail(new Error(`no connection after ${handshakeTimeoutMs} ms`));
    webSocket.terminate();
  }, handshakeTimeoutMs);
  return {
    cancel() {
      if (isOver) return;
      isOver = true;
      clearTimeout(timer);
      webSocket.terminate();
    },
  };
}

export class WsConnection implements Connection {
  readonly remote: string;
  readonly #socket: WebSocket;
  readonly #stream: Duplex | undefined;
  readonly #bufferBytesMax: number;
  readonly #countBadMessage: () => void;
  /** The arguments for `onClose`. Undefined while the connection is open. */
  #end: { readonly code: string; readonly reason: string } | undefined;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onProgress: (() => void) | undefined;
  onClose: (code: string, reason: string) => void = () => {};

  /** `stream` is the underlying stream of `socket`. Without it, sends are not gathered and `onProgress` is not called. */
  constructor(
    socket: WebSocket,
    stream: Duplex | undefined,
    remote: string,
    bufferBytesMax: number,
    countBadMessage: () => void,
  ) {
    this.remote = remote;
    this.#socket = socket;
    this.#stream = stream;
    this.#bufferBytesMax = bufferBytesMax;
    this.#countBadMessage = countBadMessage;
    socket.on('message', (data, isBinary) => this.#received(data as Buffer, isBinary));
    // The listener of ws runs first. Pings do not count: a proxy may send them for a peer that is gone.
    let hasCompleted = false;
    for (const event of ['message', 'ping', 'pong']) socket.on(event, () => (hasCompleted = true));
    stream?.on('data', () => {
      if (!hasCompleted && this.#end === undefined) this.onProgress?.();
      hasCompleted = false;
    });
    socket.on('error', (error) => this.#onError(error));
    socket.on('close', (status, text) => {
      const { code, reason } = this.#end ?? endOf(status, text.toString());
      this.onClose(code, reason);
    });
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount;
  }

  send(bytes: Uint8Array): void {
    if (this.#end !== undefined) return;
    if (bytes.length > MESSAGE_BYTES_MAX) throw messageTooLong(bytes);
    if (bytes.length <= GATHERED_BYTES_MAX) this.#gather();
    this.#socket.send(bytes, SEND_OPTIONS);
    if (this.#socket.bufferedAmount <= this.#bufferBytesMax) return;
    this.#end = closed('TooSlow', `the send buffer is full (${this.#socket.bufferedAmount} bytes)`);
    // A close frame would be stuck behind the queued bytes.
    this.#socket.terminate();
  }

  /** Lets the messages of one synchronous step share a system call, which is most of the cost of a small one. */
  #gather(): void {
    if (this.#stream === undefined || this.#stream.writableCorked > 0) return;
    this.#stream.cork();
    process.nextTick(uncork, this.#stream);
  }

  close(code: string, reason: string): void {
    if (this.#end !== undefined) return;
    this.#end = { code, reason };
    this.#socket.close(CLOSE_STATUS, closeText(code, reason));
  }

  #received(data: Buffer, isBinary: boolean): void {
    if (this.#end !== undefined) return;
    // ws enforces `maxPayload` before it reads a message. Bun's replacement may ignore that option.
    if (isBinary && data.length <= MESSAGE_BYTES_MAX) return this.#deliver(data);
    this.#countBadMessage();
    const { code, reason } = closed(
      'BadMessage',
      isBinary ? 'the message is too long' : 'text messages are not allowed',
    );
    this.close(code, reason);
  }

  /**
   * One read may hold a whole send window of compressed messages. If their confirmations were gathered until the last
   * one is handled, the two nodes would take turns instead of working at the same time.
   */
  #deliver(message: Buffer): void {
    const beginMs = performance.now();
    this.onMessage(message);
    if (performance.now() - beginMs >= SLOW_MESSAGE_MS) this.#stream?.uncork();
  }

  /** Handles protocol errors from ws and errors from the socket. A `close` event follows both. */
  #onError(error: Error & { code?: string }): void {
    const isPeersFault = error.code?.startsWith('WS_ERR_') ?? false;
    if (isPeersFault) this.#countBadMessage();
    this.#end ??= closed(isPeersFault ? 'BadMessage' : 'Lost', error.message);
  }
}

const GATHERED_BYTES_MAX = 4_096;
/** After a message that took this long, gathered messages are sent at once. A system call then adds a few percent. */
const SLOW_MESSAGE_MS = 1;
const uncork = (stream: Duplex): void => stream.uncork();

const SEND_OPTIONS = { binary: true, compress: false } as const;

/** Returns true if the sub-protocol header includes `SUBPROTOCOL`. */
function isOffered(header: string | undefined): boolean {
  return header?.split(',').some((name) => name.trim() === SUBPROTOCOL) ?? false;
}

function addressOf({ socket: { remoteAddress, remotePort } }: IncomingMessage): string {
  // The system reports no address for a socket that the peer has already closed.
  if (remoteAddress === undefined) return 'a disconnected peer';
  return remoteAddress.includes(':') ? `[${remoteAddress}]:${remotePort}` : `${remoteAddress}:${remotePort}`;
}

const hasTimedOutAddress = (error: Error): boolean =>
  error instanceof AggregateError && error.errors.some(({ code }) => code === 'ETIMEDOUT');

/** A failure to connect to a host with several addresses is an AggregateError with an empty message. */
function textOf(error: Error): string {
  const inner = error instanceof AggregateError ? (error.errors[0] as Error | undefined) : undefined;
  return error.message || inner?.message || error.name;
}

/** Rejects a request before the upgrade. The client may have disconnected or may misbehave. */
function answer(socket: Duplex, status: string, text: string): void {
  socket.on('error', () => {});
  if (!socket.writable) return void socket.destroy();
  const body = `${text}\n`;
  const head = `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n`;
  socket.once('finish', () => socket.destroy());
  socket.end(`${head}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);
}
