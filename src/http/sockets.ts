/**
 * Watching over a WebSocket, for whoever has no event streams or may not hold a connection of HTTP open: an upgrade of
 * `GET /v1/watch`, with the same query, rights and limits (pipeline.ts), and the same events.
 *
 *     client ─▶ sub-protocols: hearsay.watch.1, hearsay.bearer.ht1_…       a page cannot send headers, so the token is here
 *     node   ─▶ {"event":"change","data":{"key":"greeting",…},"id":"3q2-7w"}      id: as in events.ts, not with every one
 *              {"event":"heartbeat","data":{}}                             after 15 s: a page sees no pings
 *
 * What is refused is answered as a request is, with a problem. A client says nothing after the upgrade; one that does is
 * closed. A slow reader is told the newest states, as over an event stream, and dropped when it takes nothing for a minute.
 */
import type { IncomingMessage } from 'node:http';
import { STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import { HearsayError } from '../../crdts/error.ts';
import type { Api } from './api.ts';
import { frames, HEARTBEAT_MS, pump, STALL_MS } from './events.ts';
import { jsonText, type Reply, refusalOf } from './reply.ts';
import { invalidRequest } from './request.ts';
import type { ServerEvent } from './route.ts';
import { endSocket } from './server.ts';

const PATH = '/v1/watch';
export const SUBPROTOCOL = 'hearsay.watch.1';
const BEARER = 'hearsay.bearer.';

/** Bytes that may wait for a client before its next event does. */
const UNSENT_BYTES = 64 * 1024;

/** `closeTimeout` is newer than the types of ws. */
const OPTIONS = {
  noServer: true,
  clientTracking: false,
  perMessageDeflate: false,
  // Nothing is expected of a client.
  maxPayload: 1_024,
  closeTimeout: 1_000,
  handleProtocols: () => SUBPROTOCOL,
};

/** For a server's upgrades. Returns whether this one is for it, and then sees to its end. */
export type Upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer) => boolean;

export function watchSockets(api: Pick<Api, 'askFor'>): Upgrade {
  const server = new WebSocketServer(OPTIONS);
  // Of a handshake that is none: ws would answer by itself otherwise.
  server.on('wsClientError', (error, socket) => refuse(socket, refusalOf(invalidRequest(error.message))));

  async function serve(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    const gone = new AbortController();
    const leave = (): void => gone.abort(new HearsayError('Closing', 'the client is gone'));
    socket.once('close', leave);
    const offered = protocolsOf(request);
    const bearer = offered.find((each) => each.startsWith(BEARER))?.slice(BEARER.length);
    const reply = offered.includes(SUBPROTOCOL)
      ? await api.askFor({ request, bearer, signal: gone.signal })
      : refusalOf(invalidRequest(`the sub-protocol spoken here is ${SUBPROTOCOL}`));
    if (!('events' in reply.answer)) return refuse(socket, reply);
    const { events } = reply.answer;
    // Where the socket has closed meanwhile nobody is called back, and the events have ended with `gone`.
    server.handleUpgrade(request, socket, head, (webSocket) => {
      stream(events, webSocket, gone).catch(() => webSocket.terminate());
    });
  }

  return (request, socket, head) => {
    if (request.url?.split('?', 1)[0] !== PATH) return false;
    socket.on('error', () => {});
    serve(request, socket, head).catch(() => void socket.destroy());
    return true;
  };
}

const protocolsOf = ({ headers }: IncomingMessage): string[] =>
  (headers['sec-websocket-protocol'] ?? '').split(',').map((each) => each.trim());

/** An answer of HTTP on a connection that HTTP has let go of; it is closed. */
function refuse(socket: Duplex, { status, headers, answer }: Reply): void {
  const body = jsonText('json' in answer ? answer.json : null);
  const lines = Object.entries({ ...headers, 'content-length': Buffer.byteLength(body), connection: 'close' });
  const head = lines.map(([name, value]) => `${name}: ${value}\r\n`).join('');
  endSocket(socket, `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${head}\r\n${body}`);
}

async function stream(events: AsyncIterable<ServerEvent>, webSocket: WebSocket, gone: AbortController): Promise<void> {
  webSocket.on('error', () => {});
  webSocket.on('message', () => webSocket.close(1008, 'nothing is read here'));
  webSocket.once('close', () => gone.abort());
  const heartbeat = setInterval(() => {
    if (webSocket.bufferedAmount === 0) webSocket.send('{"event":"heartbeat","data":{}}', () => {});
  }, HEARTBEAT_MS);
  try {
    await pump(events, gone, (event, hasId) => send(webSocket, textOf(event, hasId), gone.signal));
    webSocket.close(1001);
  } finally {
    clearInterval(heartbeat);
  }
}

const textOf = ({ event, data, id }: ServerEvent, hasId: boolean): string =>
  JSON.stringify({ event, data, ...(hasId && id !== undefined && { id }) });

/** False: the client, or its patience, is gone. */
function send(webSocket: WebSocket, text: string, gone: AbortSignal): boolean | Promise<boolean> {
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
    const release = frames.wait(bytes, leave);
    if (gone.aborted) return leave();
    gone.addEventListener('abort', leave);
    webSocket.send(bytes, { binary: false }, (error) => end(error === undefined || error === null));
  });
}
