/**
 * Sends replies over HTTP connections.
 *
 * Invariants: a response that a client has not read yet takes memory, so its bytes count towards a limit
 * (`Slots.unreadBytes`). Shared buffers are exempt, because they stay in memory anyway. A response that fails midway
 * closes the connection, so it never looks complete.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ended, streamBytes, streamEvents } from './events.ts';
import { jsonText, type Reply, refusalOf } from './reply.ts';
import { discard } from './request.ts';
import type { Slot, Slots } from './slots.ts';

/** Resolves when the response has been sent in full or the client has disconnected. */
export async function send(
  response: ServerResponse,
  { status, headers, answer }: Reply,
  slot: Slot,
  slots: Slots,
): Promise<void> {
  if ('events' in answer) return streamEvents(answer.events, response, headers, slot.controller);
  if ('bytes' in answer) return streamBytes(answer.bytes, response, headers, slot.controller);
  // Not counted: the shared buffer stays in memory whether or not the client reads it.
  if ('shared' in answer) return sendWhole(response, status, headers, answer.shared);
  if ('raw' in answer) return sendCounted(response, status, headers, answer.raw, slots);
  const bytes = Buffer.from('text' in answer ? answer.text : jsonText(answer.json));
  await sendCounted(response, status, headers, bytes, slots);
  if ('json' in answer) answer.after?.();
}

/** Sends an error response. `told` has extra response headers. */
export async function refuse(
  request: IncomingMessage,
  response: ServerResponse,
  error: unknown,
  told: Reply['headers'],
  slots: Slots,
): Promise<void> {
  // The response has started. Closing the connection is the only way to signal the failure.
  if (response.headersSent || response.destroyed) {
    response.destroy();
    return;
  }
  // The body is not needed, but a client that is still sending it should be able to read the error. A client that waits
  // for 100 Continue may never send the body, so its connection cannot be reused.
  if (request.headers.expect !== undefined) response.shouldKeepAlive = false;
  else if (!request.complete) outlast(request, response);
  if (!request.complete) discard(request);
  const { status, headers, answer } = refusalOf(error);
  const bytes = Buffer.from(jsonText('json' in answer ? answer.json : null));
  await sendCounted(response, status, { ...headers, ...told }, bytes, slots);
}

/**
 * Keeps the connection open after the response until the body ends or `discard` reaches its limit. With `connection:
 * close`, Node would close it at once. More data arriving then resets the connection, and the client loses the unread
 * response.
 */
function outlast(request: IncomingMessage, response: ServerResponse): void {
  if (response.shouldKeepAlive) return;
  response.shouldKeepAlive = true;
  const end = (): void => void request.socket.end();
  response.once('finish', () => (request.complete ? end() : request.once('end', end)));
}

async function sendCounted(
  response: ServerResponse,
  status: number,
  headers: Reply['headers'],
  bytes: Uint8Array,
  slots: Slots,
): Promise<void> {
  slots.unreadBytes += bytes.length;
  await sendWhole(response, status, headers, bytes).finally(() => (slots.unreadBytes -= bytes.length));
}

async function sendWhole(
  response: ServerResponse,
  status: number,
  headers: Reply['headers'],
  bytes: Uint8Array,
): Promise<void> {
  response.writeHead(status, { ...headers, 'content-length': bytes.length });
  await ended(response, bytes);
}
