/**
 * Sends replies over HTTP connections.
 *
 * Invariants: a response that a client has not read yet takes memory, so its bytes count towards a limit
 * (`RequestPermits.unread`). Shared buffers are exempt, because they stay in memory anyway. A response that fails
 * midway closes the connection, so it never looks complete.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { FairShare } from '../../../core/cluster/fair-share.ts';
import { ended, streamBytes, streamEvents } from '../streams/events.ts';
import { jsonText, type Reply, refusalOf } from '../reply.ts';
import { discard } from '../request.ts';
import { overloaded, type RequestPermit, ANONYMOUS } from './permits.ts';

/**
 * Resolves when the response has been sent in full or the client has disconnected. Throws `Overloaded` if there is no
 * room for the response to a GET.
 */
export async function send(
  response: ServerResponse,
  { status, headers, answer }: Reply,
  permit: RequestPermit,
  unread: FairShare,
): Promise<void> {
  if ('events' in answer) return streamEvents(answer.events, response, headers, permit.controller, permit.user);
  if ('bytes' in answer) return streamBytes(answer.bytes, response, headers, permit.controller, status);
  // Not counted: the shared buffer stays in memory whether or not the client reads it.
  if ('shared' in answer) return sendWhole(response, status, headers, answer.shared);
  const bytes = 'raw' in answer ? answer.raw : Buffer.from('text' in answer ? answer.text : jsonText(answer.json));
  const claim = unread.claim(permit.user, () => disconnect(response));
  if (!claim.take(bytes.length)) {
    // Only a read may fail here, because any other request may have had an effect. Requests that are not authenticated
    // are exempt too: they all count as one user, and a health check must not fail because of the others.
    if (isRead(response.req) && permit.user !== ANONYMOUS) throw overloaded('unread responses');
    claim.add(bytes.length);
  }
  await sendWhole(response, status, headers, bytes).finally(() => claim.release());
  if ('json' in answer) answer.after?.();
}

/** Two reads have a body, and so are a POST. */
const isRead = ({ method, url = '' }: IncomingMessage): boolean =>
  method === 'GET' || (method === 'POST' && /^\/v1\/(spaces\/[^/]+\/)?(index|rows)(\?|$)/.test(url));

/** Sends an error response. `responseHeaders` has extra response headers. */
export async function refuse(
  request: IncomingMessage,
  response: ServerResponse,
  error: unknown,
  responseHeaders: Reply['headers'],
  unread: FairShare,
  user: string,
): Promise<void> {
  // The response has started. Closing the connection is the only way to signal the failure.
  if (response.headersSent || response.destroyed) {
    response.destroy();
    return;
  }
  // The body is not needed, but a client that is still sending it should be able to read the error. A client that waits
  // for 100 Continue may never send the body, so its connection cannot be reused.
  if (request.headers.expect !== undefined) response.shouldKeepAlive = false;
  else if (!request.complete) drainAfterResponse(request, response);
  if (!request.complete) discard(request);
  const { status, headers, answer } = refusalOf(error);
  const bytes = Buffer.from(jsonText('json' in answer ? answer.json : null));
  const claim = unread.claim(user, () => disconnect(response));
  claim.add(bytes.length);
  await sendWhole(response, status, { ...headers, ...responseHeaders }, bytes).finally(() => claim.release());
}

/**
 * Keeps the connection open after the response until the body ends or `discard` reaches its limit. With `connection:
 * close`, Node would close it at once. More data arriving then resets the connection, and the client loses the unread
 * response.
 */
function drainAfterResponse(request: IncomingMessage, response: ServerResponse): void {
  if (response.shouldKeepAlive) return;
  response.shouldKeepAlive = true;
  const end = (): void => void request.socket.end();
  response.once('finish', () => (request.complete ? end() : request.once('end', end)));
}

/** `response.destroy()` would keep a pipelined response in memory until its turn. */
const disconnect = ({ req }: ServerResponse): void => void req.socket.destroy();

async function sendWhole(
  response: ServerResponse,
  status: number,
  headers: Reply['headers'],
  bytes: Uint8Array,
): Promise<void> {
  response.writeHead(status, { ...headers, 'content-length': bytes.length });
  await ended(response, bytes);
}
