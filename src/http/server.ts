/**
 * The one HTTP server of a node: the API's requests, and the upgrade to WebSockets that whoever mounts it adds. Here are
 * its time-outs and its end. A server without them can be held by clients that send a byte a minute, and cannot be closed
 * while one keeps its connection.
 */
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { HearsayError } from '../../crdts/error.ts';
import type { Api } from './api.ts';
import type { Certificate } from './certificate.ts';
import { problemOf } from './problem.ts';
import { LINGER_MS } from './request.ts';

const LIMITS = {
  /** ms for a request's headers, and for all of it with its body. */
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  /** ms between two looks at who has used up the above. */
  connectionsCheckingInterval: 5_000,
  /** ms that a connection without a request stays open. */
  keepAliveTimeout: 10_000,
  /** Room for a `since` of some 3,000 actors in the URL; Node's default is 16 KiB. */
  maxHeaderSize: 64 * 1024,
  /** A request without a Host is refused by the API, with a code. */
  requireHostHeader: false,
};

/** Connections, of peers and of clients. Each idle one costs about 10 kB here, and a file descriptor. */
const CONNECTIONS_MAX = 12_288;

/**
 * Connections that have asked for nothing yet. Beyond it the one that has been silent for longest is closed: so whoever
 * opens connections only to hold them takes none from those who come to ask. They end by `headersTimeout` in any case.
 */
const SILENT_MAX = 10_240;

export interface Listening {
  readonly host: string;
  readonly port: number;
}

/** ms for the handshake of TLS, before there is a request that other limits could apply to. TLS 1.2 takes two round trips, of up to 5 s. */
const TLS_HANDSHAKE_MS = 20_000;

/** A server with the API mounted, not listening yet; with a certificate it speaks https and nothing else. */
export function createHttpServer(api: Api, certificate?: Certificate, silentMax = SILENT_MAX): Server {
  const server = certificate === undefined ? createServer(LIMITS, api.handle) : tlsServer(api, certificate);
  server.maxConnections = CONNECTIONS_MAX;
  limitSilent(server, certificate === undefined ? 'connection' : 'secureConnection', silentMax);
  server.on('clientError', refuseMalformed);
  // Who asks before it sends a body is told to go on once the body is wanted.
  server.on('checkContinue', api.handle);
  return server;
}

function tlsServer(api: Api, { cert, key }: Certificate): Server {
  return createTlsServer({ ...LIMITS, cert, key, handshakeTimeout: TLS_HANDSHAKE_MS }, api.handle);
}

function limitSilent(server: Server, opened: 'connection' | 'secureConnection', silentMax: number): void {
  const silent = new Set<Duplex>();
  const asked = ({ socket }: IncomingMessage): void => void silent.delete(socket);
  server.on(opened, (socket: Socket) => {
    silent.add(socket);
    socket.once('close', () => silent.delete(socket));
    if (silent.size <= silentMax) return;
    for (const oldest of silent) {
      oldest.destroy();
      break;
    }
  });
  for (const event of ['request', 'checkContinue', 'upgrade']) server.prependListener(event, asked);
}

/** What the HTTP parser itself refuses: no request comes of it, but the client still gets its code. */
function refuseMalformed(error: NodeJS.ErrnoException, socket: Duplex): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const code = CLIENT_ERRORS[error.code ?? ''] ?? 'InvalidRequest';
  const problem = problemOf(new HearsayError(code, `the request could not be read: ${error.message}`));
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
 * Says the last on a connection that HTTP, and with it all time-outs, has let go of. It ends, also where the client leaves its own side
 * open: a socket may be half-open for ever.
 */
export function endSocket(socket: Duplex, text?: string): void {
  const lingering = setTimeout(() => socket.destroy(), LINGER_MS).unref();
  socket.once('close', () => clearTimeout(lingering));
  socket.end(text);
}

/**
 * Answers a request that asks for an upgrade nobody here speaks, as if it had not asked. With an 'upgrade' listener Node
 * hands it all of them over, also those of clients that would like HTTP/2 (`Upgrade: h2c`: Java's HttpClient, `curl
 * --http2`) and are content without. The parser has let go of the connection, and of the body: so the server gets the connection anew, with the
 * request as it would have been. `head`: what came behind it.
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
 * Listens, on any free port for port 0, and resolves to where. Throws `PortInUse`, `PortForbidden` and
 * `AddressUnavailable`; the server may be tried again elsewhere then.
 */
export function listen(server: Server, { host, port }: Listening): Promise<Listening> {
  return new Promise((resolve, reject) => {
    const refuse = (error: NodeJS.ErrnoException): void => reject(listenError(error, host, port));
    server.once('error', refuse);
    server.listen({ host, port }, () => {
      server.off('error', refuse);
      // What may still come is of single connections (too many open files): accepting goes on afterwards.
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
      return new HearsayError('PortInUse', `port ${port} on ${host} is taken by another program`, facts, error);
    case 'EACCES':
      return new HearsayError('PortForbidden', `this user may not listen on port ${port} of ${host}`, facts, error);
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
    case 'EINVAL':
      return new HearsayError('AddressUnavailable', `${host} is no address of this machine`, facts, error);
    default:
      return error;
  }
}

/** How long requests under way may take to finish when the server closes. */
const GRACE_MS = 2_000;

/**
 * Stops listening at once, lets requests under way finish for `graceMs`, then ends every HTTP connection. WebSockets are
 * their owner's to close; this does not wait for them. Idempotent.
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
