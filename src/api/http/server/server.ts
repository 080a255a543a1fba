/**
 * A node's HTTP server, with its timeouts and shutdown. It serves the API, and the caller adds WebSocket upgrades.
 * Without the timeouts, clients that send a byte a minute could exhaust the server, and one open connection could block
 * shutdown.
 */
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { Server as TcpServer } from 'node:net';
import type { Duplex } from 'node:stream';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Api } from '../api.ts';
import type { Certificate } from './certificate.ts';
import { limitIdle } from './idle-connections.ts';
import { problemOf } from '../problem.ts';
import { LINGER_MS } from '../request.ts';
import { isUploading } from './uploads.ts';

const LIMITS = {
  /** Timeouts in ms for the headers and for the whole request. */
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  /** How often the timeouts above are checked, in ms. */
  connectionsCheckingInterval: 5_000,
  /** How long an idle connection stays open, in ms. */
  keepAliveTimeout: 10_000,
  /** Fits a `since` of about 3,000 actors in the URL. Node's default is 16 KiB. */
  maxHeaderSize: 64 * 1024,
  /** The API rejects a request without a Host itself, with an error code. */
  requireHostHeader: false,
};

/**
 * The limit on peer and client connections. It exceeds the limits on sync connections, streams and requests together. An
 * idle one costs about 10 kB and a file descriptor.
 */
const CONNECTIONS_MAX = 16_384;

/** The limit on connections that have not sent a request yet. `headersTimeout` closes them in any case. */
const SILENT_MAX = 10_240;

export interface Listening {
  readonly host: string;
  readonly port: number;
}

/**
 * The TLS handshake timeout. The request timeouts do not apply yet. TLS 1.2 takes two round trips of up to 5 s each.
 */
const TLS_HANDSHAKE_MS = 20_000;

/** Creates a server with the API mounted. It is not listening yet. With a certificate, it serves only HTTPS. */
export function createHttpServer(api: Api, certificate?: Certificate, silentMax = SILENT_MAX): Server {
  const server = certificate === undefined ? createServer(LIMITS, api.handle) : tlsServer(api, certificate);
  server.maxConnections = CONNECTIONS_MAX;
  limitIdle(server, certificate === undefined ? 'connection' : 'secureConnection', silentMax);
  server.on('clientError', refuseMalformed);
  // Send 100 Continue only when the route actually reads the body.
  server.on('checkContinue', api.handle);
  return server;
}

function tlsServer(api: Api, { cert, key }: Certificate): Server {
  return createTlsServer({ ...LIMITS, cert, key, handshakeTimeout: TLS_HANDSHAKE_MS }, api.handle);
}

/** Sends an error response with a code when the HTTP parser rejects a request. */
function refuseMalformed(error: NodeJS.ErrnoException, socket: Duplex): void {
  if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT' && isUploading(socket)) return;
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const code = CLIENT_ERRORS[error.code ?? ''] ?? 'InvalidRequest';
  const problem = problemOf(new HearsayError(code, `Could not read the request: ${error.message}.`));
  const body = `${JSON.stringify(problem)}\n`;
  const head = [
    `HTTP/1.1 ${problem.status} ${problem.title}`,
    'content-type: application/problem+json',
    `content-length: ${Buffer.byteLength(body)}`,
    'connection: close',
  ];
  endSocket(socket, `${head.join('\r\n')}\r\n\r\n${body}`);
}

/**
 * Writes the last bytes to a socket that node:http and its timeouts have released, and closes it. The socket is
 * destroyed after a delay, because the client could keep it half-open for ever.
 */
export function endSocket(socket: Duplex, text?: string): void {
  const lingering = setTimeout(() => socket.destroy(), LINGER_MS).unref();
  socket.once('close', () => clearTimeout(lingering));
  socket.end(text);
}

/**
 * Serves a request that asks for an unsupported upgrade as an ordinary request. Node passes every upgrade to the
 * 'upgrade' listener, including optional HTTP/2 upgrades (`Upgrade: h2c` from Java's HttpClient or `curl --http2`). The
 * parser has released the connection and the body by then, so this gives the connection back to the server and replays
 * the request without the upgrade headers. `head` holds the bytes that followed the headers.
 */
export function answerWithoutUpgrade(server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): void {
  const { method, url, httpVersion, rawHeaders } = request;
  const lines = [`${method} ${url} HTTP/${httpVersion}`];
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i] as string;
    if (!/^(upgrade|connection|http2-settings)$/i.test(name)) lines.push(`${name}: ${rawHeaders[i + 1]}`);
  }
  if (/\bclose\b/i.test(request.headers.connection ?? '')) lines.push('connection: close');
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]));
  server.emit('encrypted' in socket ? 'secureConnection' : 'connection', socket);
}

const CLIENT_ERRORS: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: 'HeadersTooLarge',
  ERR_HTTP_REQUEST_TIMEOUT: 'RequestTimeout',
};

/**
 * Starts listening and resolves to the bound address. Port 0 picks a free port. Throws `PortInUse`, `PortForbidden` or
 * `AddressUnavailable`; the caller may then retry with another address.
 */
export function listen(server: TcpServer, { host, port }: Listening): Promise<Listening> {
  return new Promise((resolve, reject) => {
    const refuse = (error: NodeJS.ErrnoException): void => reject(listenError(error, host, port));
    server.once('error', refuse);
    server.listen({ host, port }, () => {
      server.off('error', refuse);
      // Later errors affect single connections (too many open files), and the server keeps accepting.
      server.on('error', () => {});
      const address = server.address();
      resolve({ host, port: typeof address === 'object' && address !== null ? address.port : port });
    });
  });
}

function listenError(error: NodeJS.ErrnoException, host: string, port: number): unknown {
  const facts = { host, port };
  switch (error.code) {
    case 'EADDRINUSE':
      return new HearsayError('PortInUse', `Port ${port} on ${host} is in use by another program.`, facts, error);
    case 'EACCES':
      return new HearsayError(
        'PortForbidden',
        `This user has no permission to listen on port ${port} of ${host}.`,
        facts,
        error,
      );
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
    case 'EINVAL':
      return new HearsayError('AddressUnavailable', `${host} is not an address of this machine.`, facts, error);
    default:
      return error;
  }
}

/** How long requests in progress may take to finish when the server closes. */
const GRACE_MS = 2_000;

/**
 * Stops listening, gives requests in progress `graceMs` to finish, then closes every HTTP connection. It does not close
 * or wait for WebSockets, which their owner must close. Idempotent.
 */
export async function closeHttpServer(server: Server, api: Api, graceMs = GRACE_MS): Promise<void> {
  server.close();
  let timer: NodeJS.Timeout | undefined;
  const grace = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, graceMs);
  });
  await Promise.race([api.close(), grace]);
  clearTimeout(timer);
  server.closeAllConnections();
}
