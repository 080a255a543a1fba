/**
 * HTTP/1.1 pipelining: several outstanding requests on one connection.
 *
 * Requests behave as if each had waited for the previous response. A read starts after all earlier writes, and a write
 * starts after all earlier requests (RFC 9112, 9.3.2).
 *
 * Node gives a queued response no socket until its turn, so that response gets no `close` event if the client
 * disconnects. A request that waits for the event would hang, and would count against the limit on concurrent requests
 * (permits.ts) for ever. This file therefore emits the event itself.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

const waiting = new WeakMap<Socket, Set<ServerResponse>>();

/** Call this for each request as it arrives. */
export function closeWithClient({ socket }: IncomingMessage, response: ServerResponse): void {
  if (response.socket !== null) return;
  let responses = waiting.get(socket);
  if (responses === undefined) {
    waiting.set(socket, (responses = new Set()));
    socket.once('close', () => closeAll(socket));
  }
  responses.add(response);
  response.once('close', () => responses.delete(response));
}

function closeAll(socket: Socket): void {
  for (const response of waiting.get(socket) ?? []) {
    // Node has already notified the response that had the socket.
    if (response.socket !== null || response.closed) continue;
    response.destroy();
    response.emit('close');
  }
}

/** The requests in progress on one connection. */
interface Line {
  count: number;
  /** Resolves when all requests so far have finished. */
  all: Promise<unknown>;
  /** Resolves when the last write, and every request before it, has finished. */
  writes: Promise<unknown>;
}

export interface Turn {
  /** Resolves when the request may start. Undefined if it may start now. */
  readonly ready: Promise<unknown> | undefined;
  /** Call this when the request has finished or been abandoned. */
  readonly end: () => void;
}

const SAFE: ReadonlySet<string | undefined> = new Set(['GET', 'HEAD', 'OPTIONS']);

const lines = new WeakMap<Socket, Line>();

/** Call this for each request as it arrives. */
export function takeTurn({ socket, method }: IncomingMessage): Turn {
  let line = lines.get(socket);
  if (line === undefined || line.count === 0) {
    const nobody = Promise.resolve();
    lines.set(socket, (line = { count: 0, all: nobody, writes: nobody }));
  }
  const { count, all, writes } = line;
  const isSafe = SAFE.has(method);
  let notify = (): void => {};
  const ended = new Promise<void>((resolve) => (notify = resolve));
  line.count++;
  // A write ends after all earlier requests, even if it is refused early, because responses are sent in order.
  line.all = isSafe ? Promise.all([all, ended]) : ended;
  if (!isSafe) line.writes = ended;
  const end = (): void => {
    line.count--;
    notify();
  };
  return { ready: count === 0 ? undefined : isSafe ? writes : all, end };
}
