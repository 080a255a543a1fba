/**
 * Sends replies over connections of HTTP.
 *
 * Always true: what clients have not read yet is counted (`Slots.unreadBytes`), unless it is held anyway; an answer that breaks off
 * ends in a closed connection, never in a shorter answer.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ended, streamBytes, streamEvents } from './events.ts';
import { jsonText, type Reply, refusalOf } from './reply.ts';
import { discard } from './request.ts';
import type { Slot, Slots } from './slots.ts';

/** Resolves once the client's machine has it all, or the client is gone. */
export async function send(
  response: ServerResponse,
  { status, headers, answer }: Reply,
  slot: Slot,
  slots: Slots,
): Promise<void> {
  if ('events' in answer) return streamEvents(answer.events, response, headers, slot.controller);
  if ('bytes' in answer) return streamBytes(answer.bytes, response, headers, slot.controller);
  // Who does not read it holds nothing that is not held anyway.
  if ('shared' in answer) return sendWhole(response, status, headers, answer.shared);
  const bytes = Buffer.from('text' in answer ? answer.text : jsonText(answer.json));
  await sendCounted(response, status, headers, bytes, slots);
  if ('json' in answer) answer.after?.();
}

/** `told`: headers that the answer gets beside those of the error. */
export async function refuse(
  request: IncomingMessage,
  response: ServerResponse,
  error: unknown,
  told: Reply['headers'],
  slots: Slots,
): Promise<void> {
  // Begun already: all that is left to say is that the answer is not whole.
  if (response.headersSent || response.destroyed) {
    response.destroy();
    return;
  }
  // Its body is not wanted any more; but who is still sending it should get to read why. Who waits to be told that it
  // may, will not send it: then what comes next on this connection cannot be known.
  if (request.headers.expect !== undefined) response.shouldKeepAlive = false;
  else if (!request.complete) outlast(request, response);
  if (!request.complete) discard(request);
  const { status, headers, answer } = refusalOf(error);
  const bytes = Buffer.from(jsonText('json' in answer ? answer.json : null));
  await sendCounted(response, status, { ...headers, ...told }, bytes, slots);
}

/**
 * The connection stays open behind the answer until the body has ended, or `discard` has had enough of it. Where the client has asked for
 * `connection: close`, Node would close it at once; and what comes in on a closed connection takes from the client an answer that it has not read.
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
  bytes: Buffer,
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
