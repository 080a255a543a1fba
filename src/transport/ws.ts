/**
 * The transport of a node: WebSockets, through `ws`, on the HTTP server that also carries the API.
 *
 * WebSockets because browsers have them, proxies let them through, and one port is enough for everything.
 *
 * Who may come in is decided before anything is allocated: path, sub-protocol, origin, number of connections. What a
 * stranger can send is bounded: a message has at most `MESSAGE_BYTES_MAX` bytes (ws closes the connection before it has
 * read more), text is refused, compression is off (one small frame could unpack to any size, and with it on everything
 * is 12 times slower). Each refusal is counted, none is an error of this node.
 *
 * A connection that ends for a reason says so in its close frame: status 4000, reason `Code: text`. So does the refusal of a
 * web page, which has to be let in for it: of an answer by HTTP a browser tells a page nothing but "1006".
 *
 * Weakness: a peer that vanishes without a word (a pulled cable) is not noticed here; the replica's heartbeats do that.
 */
import type { IncomingMessage, Server } from 'node:http';
import type { Duplex } from 'node:stream';
import { type ClientOptions, type ServerOptions, WebSocket, WebSocketServer } from 'ws';
import { HearsayError } from '../../crdts/error.ts';
import { reasonOf } from '../system/network-reason.ts';
import { CLOSE_STATUS, closed, closeText, endOf } from './close-frame.ts';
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
  /** A new connection; sets its callbacks at once. */
  readonly accept: (connection: Connection) => void;
  /**
   * Why a request may not become a connection, undefined when it may: for checks of its origin. Answered with 403, and to a
   * page with `OriginForbidden`.
   */
  readonly refusalOf?: ((request: IncomingMessage) => string | undefined) | undefined;
  /**
   * Answers a request that would like to be upgraded to something else, such as `h2c`, as if it did not: with this server
   * attached, Node takes it for none of its own. Default: refused, as an upgrade that is none.
   */
  readonly answerOther?: ((request: IncomingMessage, socket: Duplex, head: Buffer) => void) | undefined;
  /** Takes WebSockets of other paths, and says whether it does. Default: they are refused. */
  readonly upgradeOther?: ((request: IncomingMessage, socket: Duplex, head: Buffer) => boolean) | undefined;
  /** Connections at a time; more are answered with 503. Default 256. */
  readonly connectionsMax?: number | undefined;
  /** Default `BUFFER_BYTES_MAX`. */
  readonly bufferBytesMax?: number | undefined;
}

/** Why something that came in was refused. */
export type Refusal =
  /** No HTTP at all, or nothing within the time a request may take. */
  | 'garbage'
  /** An upgrade to another path, to something that is no WebSocket, or with a broken header. */
  | 'handshake'
  /** A WebSocket, and not for `SUBPROTOCOL`. */
  | 'subprotocol'
  /** `refusalOf` said so. */
  | 'origin'
  | 'tooMany'
  /** On a connection: text, a message that is too long, a frame that breaks the rules. */
  | 'badMessage';

export interface SyncServer {
  readonly connectionCount: number;
  /** How often something was refused, by why, since the beginning. */
  readonly refused: Readonly<Record<Refusal, number>>;
  /** Takes no more connections and breaks those that are left: say goodbye first. Idempotent. */
  close(): void;
}

/** The pause after which a close that the other end does not answer is an end. */
const CLOSE_TIMEOUT_MS = 1_000;

/** `closeTimeout` is newer than the types of ws. */
const SOCKET_OPTIONS = {
  perMessageDeflate: false,
  maxPayload: MESSAGE_BYTES_MAX,
  closeTimeout: CLOSE_TIMEOUT_MS,
} satisfies ClientOptions & ServerOptions & { closeTimeout: number };

const CLIENT_OPTIONS: ClientOptions = SOCKET_OPTIONS;

/** Node gives each address of a name 250 ms before it tries the next. Where that was too short, each gets a long round trip. */
const SLOW_OPTIONS = { ...CLIENT_OPTIONS, autoSelectFamilyAttemptTimeout: 7_000 };

/**
 * Takes connections on `server`, at `SYNC_PATH`. It becomes the one place for upgrades on that server, and answers
 * requests that are none. Listening, and closing the server, remain the caller's.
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
  // A browser takes no answer to the protocols that it offers but one of them.
  const lastWords = new WebSocketServer({
    ...SOCKET_OPTIONS,
    noServer: true,
    handleProtocols: ([first = '']) => first,
  });
  const count = (refusal: Refusal): void => void refused[refusal]++;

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
      return refuse('handshake', '404 Not Found', 'RouteUnknown', `there are WebSockets at ${SYNC_PATH} only`);
    const refusal = refusalOf?.(request);
    if (refusal !== undefined) return refuse('origin', '403 Forbidden', 'OriginForbidden', refusal);
    if (!isOffered(request.headers['sec-websocket-protocol'])) {
      return refuse(
        'subprotocol',
        '400 Bad Request',
        'VersionMismatch',
        `the sub-protocol spoken here is ${SUBPROTOCOL}`,
      );
    }
    if (sockets.clients.size >= connectionsMax)
      return refuse('tooMany', '503 Service Unavailable', 'Refused', 'too many connections');
    sockets.handleUpgrade(request, socket, head, (webSocket) => {
      accept(new WsConnection(webSocket, socket, addressOf(request), bufferBytesMax, () => count('badMessage')));
    });
  };
  const clientError = (_error: Error, socket: Duplex & { bytesWritten?: number }): void => {
    count('garbage');
    // Whoever made the server may have an answer of its own; and in the middle of one there is nothing to say.
    if (server.listenerCount('clientError') > 1) return;
    if (socket.bytesWritten === 0) answer(socket, '400 Bad Request', 'this is no HTTP');
    else socket.destroy();
  };
  sockets.on('wsClientError', (error, socket) => {
    count('handshake');
    answer(socket, '400 Bad Request', error.message);
  });
  // That was counted.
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
      sockets.close();
      lastWords.close();
      for (const webSocket of [...sockets.clients, ...lastWords.clients]) webSocket.terminate();
    },
  };
}

export interface DialOptions {
  /** ms until the connection must stand, from the name's resolution to the end of the handshake. Default 10,000. */
  readonly handshakeTimeoutMs?: number | undefined;
  /** Default `BUFFER_BYTES_MAX`. */
  readonly bufferBytesMax?: number | undefined;
  /** For `wss:`: the certificates (PEM) to trust, and no others. Default: those that Node trusts. */
  readonly ca?: string | undefined;
}

/**
 * Tries once to connect; see `DialOnce`. `url`: as `syncUrl` gives it. Fails with `DialFailed`, its `cause` what the
 * network said.
 */
export function dialWebSocket(
  url: string,
  opened: (connection: Connection) => void,
  failed: (error: HearsayError) => void,
  { handshakeTimeoutMs = 10_000, bufferBytesMax = BUFFER_BYTES_MAX, ca }: DialOptions = {},
): Dial {
  let isOver = false;
  const fail = (cause: Error): void => {
    if (isOver) return;
    isOver = true;
    clearTimeout(timer);
    failed(
      new HearsayError('DialFailed', `${url} cannot be reached: ${reasonOf(cause) ?? textOf(cause)}`, { url }, cause),
    );
  };
  const connect = (options: ClientOptions): WebSocket => {
    const socket = new WebSocket(url, SUBPROTOCOL, ca === undefined ? options : { ...options, ca });
    socket.on('error', (error) => {
      if (isOver || options === SLOW_OPTIONS || !hasTimedOutAddress(error)) fail(error);
      else webSocket = connect(SLOW_OPTIONS);
    });
    socket.once('upgrade', ({ socket: stream }) =>
      socket.once('open', () => {
        if (isOver) return;
        isOver = true;
        clearTimeout(timer);
        opened(new WsConnection(socket, stream, new URL(url).host, bufferBytesMax, () => {}));
      }),
    );
    return socket;
  };
  let webSocket = connect(CLIENT_OPTIONS);
  // Over all of it: the timeout of ws begins anew with every byte that arrives.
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

class WsConnection implements Connection {
  readonly remote: string;
  readonly #socket: WebSocket;
  readonly #bufferBytesMax: number;
  readonly #countBadMessage: () => void;
  /** What `onClose` will be told; undefined while nobody has ended the connection. */
  #end: { readonly code: string; readonly reason: string } | undefined;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onProgress: (() => void) | undefined;
  onClose: (code: string, reason: string) => void = () => {};

  /** `stream`: what `socket` reads from. */
  constructor(socket: WebSocket, stream: Duplex, remote: string, bufferBytesMax: number, countBadMessage: () => void) {
    this.remote = remote;
    this.#socket = socket;
    this.#bufferBytesMax = bufferBytesMax;
    this.#countBadMessage = countBadMessage;
    socket.on('message', (data, isBinary) => this.#received(data as Buffer, isBinary));
    // The listener of ws runs first. Pings do not count: a proxy may send them for a peer that is gone.
    let hasCompleted = false;
    for (const event of ['message', 'ping', 'pong']) socket.on(event, () => (hasCompleted = true));
    stream.on('data', () => {
      if (!hasCompleted && this.#end === undefined) this.onProgress?.();
      hasCompleted = false;
    });
    socket.on('error', (error) => this.#erred(error));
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
    this.#socket.send(bytes, SEND_OPTIONS);
    if (this.#socket.bufferedAmount <= this.#bufferBytesMax) return;
    this.#end = closed('TooSlow', `${this.#socket.bufferedAmount} bytes wait for the other end to take them`);
    // A close frame would have to wait behind them.
    this.#socket.terminate();
  }

  close(code: string, reason: string): void {
    if (this.#end !== undefined) return;
    this.#end = { code, reason };
    this.#socket.close(CLOSE_STATUS, closeText(code, reason));
  }

  #received(data: Buffer, isBinary: boolean): void {
    if (this.#end !== undefined) return;
    if (isBinary) return this.onMessage(data);
    this.#countBadMessage();
    const { code, reason } = closed('BadMessage', 'text was sent, and only binary messages are spoken');
    this.close(code, reason);
  }

  /** Of ws, for a frame that breaks the rules, and of the socket; `close` follows either. */
  #erred(error: Error & { code?: string }): void {
    const isPeersFault = error.code?.startsWith('WS_ERR_') ?? false;
    if (isPeersFault) this.#countBadMessage();
    this.#end ??= closed(isPeersFault ? 'BadMessage' : 'Lost', error.message);
  }
}

const SEND_OPTIONS = { binary: true, compress: false } as const;

/** Whether a list of sub-protocols, as in the header, has ours. */
function isOffered(header: string | undefined): boolean {
  return header?.split(',').some((name) => name.trim() === SUBPROTOCOL) ?? false;
}

function addressOf({ socket: { remoteAddress, remotePort } }: IncomingMessage): string {
  // Of a socket that its other end has closed already, the system tells no address any more.
  if (remoteAddress === undefined) return 'gone already';
  return remoteAddress.includes(':') ? `[${remoteAddress}]:${remotePort}` : `${remoteAddress}:${remotePort}`;
}

const hasTimedOutAddress = (error: Error): boolean =>
  error instanceof AggregateError && error.errors.some(({ code }) => code === 'ETIMEDOUT');

/** Connecting to a name with several addresses ends in an error without a text of its own. */
function textOf(error: Error): string {
  const inner = error instanceof AggregateError ? (error.errors[0] as Error | undefined) : undefined;
  return error.message || inner?.message || error.name;
}

/** Refuses before there is a WebSocket. The other end may be gone, and anything but well-behaved. */
function answer(socket: Duplex, status: string, text: string): void {
  socket.on('error', () => {});
  if (!socket.writable) return void socket.destroy();
  const body = `${text}\n`;
  const head = `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n`;
  socket.once('finish', () => socket.destroy());
  socket.end(`${head}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);
}
