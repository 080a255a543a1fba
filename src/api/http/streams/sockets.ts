/**
 * Watches over a WebSocket, for clients that cannot use event streams or hold an HTTP response open. It is an upgrade
 * of `GET /v1/watch`, with the same query, permissions, limits (pipeline.ts) and events.
 *
 *     client ─▶ sub-protocols: hearsay.watch.1, hearsay.bearer.ht1_…       a page cannot send headers, so the token is here
 *     node   ─▶ {"event":"change","data":{"key":"greeting",…},"id":"3q2-7w"}      as in events.ts, some omit the id
 *               {"event":"heartbeat","data":{}}                            every 15 s, because a page cannot see pings
 *
 * A rejected upgrade gets the usual problem+json response. A client that sends a message is disconnected. As with an
 * event stream, a slow reader receives only the latest states and is disconnected if it reads nothing for a minute.
 */
import type { IncomingMessage } from 'node:http';
import { STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Api } from '../api.ts';
import { frames, HEARTBEAT_MS, pump, STALL_MS } from './events.ts';
import { jsonText, type Reply, refusalOf } from '../reply.ts';
import { invalidRequest } from '../request.ts';
import type { ServerEvent } from '../route.ts';
import { endSocket } from '../server/server.ts';

const PATH = /^\/v1\/(spaces\/[^/?]+\/)?watch(\?|$)/;
export const SUBPROTOCOL = 'hearsay.watch.1';
const BEARER = 'hearsay.bearer.';

/** Backpressure starts when more than this many bytes are buffered for a client. */
const UNSENT_BYTES = 64 * 1024;

/** The type declarations of ws do not have `closeTimeout` yet. */
const OPTIONS = {
  noServer: true,
  clientTracking: false,
  perMessageDeflate: false,
  // Clients are not expected to send anything.
  maxPayload: 1_024,
  closeTimeout: 1_000,
  handleProtocols: () => SUBPROTOCOL,
};

/** An upgrade handler. Returns true if it takes the request, and is then responsible for closing the socket. */
export type Upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer) => boolean;

export function watchSockets(api: Pick<Api, 'askFor'>): Upgrade {
  const server = new WebSocketServer(OPTIONS);
  // Without this listener, ws sends its own response to an invalid handshake.
  server.on('wsClientError', (error, socket) => refuse(socket, refusalOf(invalidRequest(error.message))));

  async function serve(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    const gone = new AbortController();
    const leave = (): void => gone.abort(new HearsayError('Closing', 'The client disconnected.'));
    socket.once('close', leave);
    const offered = protocolsOf(request);
    const bearer = offered.find((each) => each.startsWith(BEARER))?.slice(BEARER.length);
    const reply = offered.includes(SUBPROTOCOL)
      ? await api.askFor({ request, bearer, signal: gone.signal })
      : refusalOf(invalidRequest(`The WebSocket must offer the sub-protocol ${SUBPROTOCOL}.`));
    if (!('events' in reply.answer)) return refuse(socket, reply);
    const { events } = reply.answer;
    // If the socket has closed meanwhile, the callback never runs, and `gone` has already ended the events.
    server.handleUpgrade(request, socket, head, (webSocket) => {
      stream(events, webSocket, gone, reply.user).catch(() => webSocket.terminate());
    });
  }

  return (request, socket, head) => {
    if (!PATH.test(request.url ?? '')) return false;
    socket.on('error', () => {});
    serve(request, socket, head).catch(() => void socket.destroy());
    return true;
  };
}

const protocolsOf = ({ headers }: IncomingMessage): string[] =>
  (headers['sec-websocket-protocol'] ?? '').split(',').map((each) => each.trim());

/** Writes an HTTP response to a socket that node:http has released, and closes it. */
function refuse(socket: Duplex, { status, headers, answer }: Reply): void {
  const body = jsonText('json' in answer ? answer.json : null);
  const lines = Object.entries({ ...headers, 'content-length': Buffer.byteLength(body), connection: 'close' });
  const head = lines.map(([name, value]) => `${name}: ${value}\r\n`).join('');
  endSocket(socket, `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${head}\r\n${body}`);
}

async function stream(
  events: AsyncIterable<ServerEvent>,
  webSocket: WebSocket,
  gone: AbortController,
  user?: string,
): Promise<void> {
  webSocket.on('error', () => {});
  webSocket.on('message', () => webSocket.close(1008, 'This WebSocket does not accept messages.'));
  webSocket.once('close', () => gone.abort());
  const heartbeat = setInterval(() => {
    if (webSocket.bufferedAmount === 0) webSocket.send('{"event":"heartbeat","data":{}}', () => {});
  }, HEARTBEAT_MS);
  try {
    await pump(events, gone, (event, hasId) => send(webSocket, textOf(event, hasId), gone.signal, user));
    webSocket.close(1001);
  } finally {
    clearInterval(heartbeat);
  }
}

const textOf = ({ event, data, id }: ServerEvent, hasId: boolean): string =>
  JSON.stringify({ event, data, ...(hasId && id !== undefined && { id }) });

/** Returns false if the client has disconnected or stalled. */
function send(webSocket: WebSocket, text: string, gone: AbortSignal, user?: string): boolean | Promise<boolean> {
  if (webSocket.readyState !== webSocket.OPEN) return false;
  if (webSocket.bufferedAmount <= UNSENT_BYTES) {
    webSocket.send(text, () => {});
    return true;
  }
  return new Promise((resolve) => {
    const bytes = Buffer.from(text);
    const end = (isSent: boolean): void => {
      clearTimeout(stalled);
      release();
      gone.removeEventListener('abort', leave);
      if (!isSent) webSocket.terminate();
      resolve(isSent);
    };
    const leave = (): void => end(false);
    const stalled = setTimeout(leave, STALL_MS);
    const release = frames.wait(bytes, leave, user);
    if (gone.aborted) return leave();
    gone.addEventListener('abort', leave);
    webSocket.send(bytes, { binary: false }, (error) => end(error === undefined || error === null));
  });
}
