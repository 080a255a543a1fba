/**
 * Clients that send several requests at once over one connection (HTTP/1.1 pipelining).
 *
 * They are answered as if each had waited for the answer before: what reads begins after the writes before it, and what writes after all before it
 * (RFC 9112, 9.3.2).
 *
 * Node gives an answer that waits behind others no socket before its turn comes, and tells it nothing when the client goes. Whoever waits for its `close`
 * would wait for ever, and keep the room that it took. Here it is closed like any other.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

const waiting = new WeakMap<Socket, Set<ServerResponse>>();

/** To be called for each request as it comes. */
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
    // Whose turn had come, Node has told.
    if (response.socket !== null || response.closed) continue;
    response.destroy();
    response.emit('close');
  }
}

/** What is under way on a connection. */
interface Line {
  count: number;
  /** Resolves when all that came so far has been answered. */
  all: Promise<unknown>;
  /** The same of what writes, and of all before it. */
  writes: Promise<unknown>;
}

export interface Turn {
  /** undefined: it may begin. */
  readonly comes: Promise<unknown> | undefined;
  /** To be called when it has been answered, or never will be. */
  readonly end: () => void;
}

const SAFE: ReadonlySet<string | undefined> = new Set(['GET', 'HEAD', 'OPTIONS']);

const lines = new WeakMap<Socket, Line>();

/** To be called for each request as it comes. */
export function takeTurn({ socket, method }: IncomingMessage): Turn {
  let line = lines.get(socket);
  if (line === undefined || line.count === 0) {
    const nobody = Promise.resolve();
    lines.set(socket, (line = { count: 0, all: nobody, writes: nobody }));
  }
  const { count, all, writes } = line;
  const isSafe = SAFE.has(method);
  let tell = (): void => {};
  const ended = new Promise<void>((resolve) => (tell = resolve));
  line.count++;
  line.all = isSafe ? Promise.all([all, ended]) : ended;
  if (!isSafe) line.writes = ended;
  const end = (): void => {
    line.count--;
    tell();
  };
  return { comes: count === 0 ? undefined : isSafe ? writes : all, end };
}
