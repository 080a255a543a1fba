/**
 * Streams responses as server-sent events (text/event-stream in the HTML standard), for example a watch (watching.ts).
 *
 *     id: 3q2-7w
 *     event: change
 *     data: {"key":"greeting","type":"register","isPresent":true,"value":"hello"}
 *
 * *Ids.* A reader resumes a stream by sending the last id that it received. Ids can be a kilobyte long, so an event
 * omits its id if another event follows immediately. A reader that resumes may therefore receive a few events again.
 *
 * *Backpressure.* Only one event is requested ahead of the one that is being written, so any backlog stays in the
 * source of the events, which limits its size. Events that are serialised but not yet read share one memory limit
 * (frames.ts). A reader that consumes nothing for `STALL_MS` is disconnected and can resume.
 */
import type { ServerResponse } from 'node:http';
import { Frames } from './frames.ts';
import { POSITION, type ServerEvent } from '../route.ts';

/** A comment is sent at this interval, so that proxies keep the connection open and dead connections are detected. */
export const HEARTBEAT_MS = 15_000;
/** A client that reads nothing for this long is disconnected. */
export const STALL_MS = 60_000;
/** The most consecutive events without an id, and so the most that a resumed stream repeats. */
const EVENTS_WITHOUT_ID_MAX = 63;

/** The limit per stream. A larger frame is sent from the buffer that all streams share. */
const GATHERED_BYTES_MAX = 8 * 1024;

/** Streams until the client disconnects, `gone` is aborted or the events end. Aborts `gone` when it finishes. */
export async function streamEvents(
  events: AsyncIterable<ServerEvent>,
  response: ServerResponse,
  headers: Readonly<Record<string, string>>,
  gone: AbortController,
  user: string,
): Promise<void> {
  response.once('close', () => gone.abort());
  if (response.destroyed) gone.abort();
  // Without this header, nginx holds events back until its buffer is full.
  response.writeHead(200, { ...headers, 'x-accel-buffering': 'no' });
  response.write('retry: 1000\n\n');
  const gathered = new Gathered();
  const heartbeat = setInterval(() => void (response.writableNeedDrain || response.write(':\n\n')), HEARTBEAT_MS);
  try {
    await pump(events, gone, (event, hasId) => {
      const frame = frames.of(event);
      if (!hasId && gathered.add(frame)) return true;
      gathered.flush(response);
      if (hasId || event.event === POSITION) response.write(idOf(event));
      return response.write(frame) || isDrained(response, gone.signal, frame, user);
    });
    gathered.flush(response);
  } finally {
    clearInterval(heartbeat);
  }
  await ended(response);
}

/** Coalesces consecutive small events into one write. A write per event would cost more than all other work on it. */
class Gathered {
  #frames: Buffer[] = [];
  #bytes = 0;

  /** Returns false if the frame does not fit. */
  add(frame: Buffer): boolean {
    if (this.#bytes + frame.length > GATHERED_BYTES_MAX) return false;
    this.#frames.push(frame);
    this.#bytes += frame.length;
    return true;
  }

  flush(response: ServerResponse): void {
    if (this.#frames.length > 0) response.write(Buffer.concat(this.#frames));
    this.#frames = [];
    this.#bytes = 0;
  }
}

const NO_BYTES = Buffer.alloc(0);

/** Returns the event's `id:` line, or no bytes if it has no id. */
export const idOf = ({ id }: ServerEvent): Buffer => (id === undefined ? NO_BYTES : Buffer.from(`id: ${id}\n`));

/**
 * Passes events to `write` one at a time, until they end or `write` returns false because the reader is gone. `hasId`
 * says whether to send the event's id. At the end, `gone` is aborted, which stops the source.
 */
export async function pump(
  events: AsyncIterable<ServerEvent>,
  gone: AbortController,
  write: (event: ServerEvent, hasId: boolean) => boolean | Promise<boolean>,
): Promise<void> {
  const source = events[Symbol.asyncIterator]();
  try {
    let next = ask(source);
    for (let withoutId = 0; ; ) {
      const { done, value: event } = await next.result;
      if (done === true) break;
      next = ask(source);
      await nextTurn();
      const isIdKept = event.event === POSITION || event.isIdKept === true;
      const mayDoWithout = next.isSettled && withoutId < EVENTS_WITHOUT_ID_MAX && !isIdKept;
      withoutId = mayDoWithout ? withoutId + 1 : 0;
      if (!(await write(event, withoutId === 0))) break;
    }
  } finally {
    gone.abort();
    await source.return?.();
  }
}

/**
 * Sends bytes as fast as the client reads them. If the source fails midway, the connection is aborted to show that the
 * response is incomplete.
 */
export async function streamBytes(
  bytes: AsyncIterable<Uint8Array>,
  response: ServerResponse,
  headers: Readonly<Record<string, string>>,
  gone: AbortController,
  status = 200,
): Promise<void> {
  response.once('close', () => gone.abort());
  if (response.destroyed) gone.abort();
  const source = bytes[Symbol.asyncIterator]();
  try {
    // Read before sending the headers, so that an early failure can still become an error response.
    let { done, value } = await source.next();
    response.writeHead(status, headers);
    while (done !== true) {
      if (!response.write(value) && !(await isDrained(response, gone.signal))) return;
      if (gone.signal.aborted) return abort(response);
      ({ done, value } = await source.next());
    }
    await ended(response);
  } catch (error) {
    if (response.headersSent) abort(response);
    throw error;
  } finally {
    gone.abort();
    await source.return?.();
  }
}

/**
 * Ends a response so that it cannot look complete. In HTTP/1.0, which nginx speaks to a node by default, closing the
 * connection is the normal end of a stream. Only a TCP reset is an error there.
 */
function abort(response: ServerResponse): void {
  const { socket, chunkedEncoding } = response;
  // Node cannot reset a TLS connection.
  if (!chunkedEncoding && socket?.destroyed === false && !('encrypted' in socket)) socket.resetAndDestroy();
  response.destroy();
}

interface Asked {
  readonly result: Promise<IteratorResult<ServerEvent>>;
  isSettled: boolean;
}

function ask(feed: AsyncIterator<ServerEvent>): Asked {
  const asked: Asked = { result: feed.next(), isSettled: false };
  const settle = (): void => void (asked.isSettled = true);
  asked.result.then(settle, settle);
  return asked;
}

const nextTurn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

/** Shared by all nodes in this process, because they share its memory. */
export const frames = new Frames();

/**
 * Waits for the socket to drain. Resolves to false if the client disconnects, stalls or is evicted by the memory limit.
 */
function isDrained(response: ServerResponse, gone: AbortSignal, frame?: Buffer, user?: string): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (drained: boolean): void => {
      clearTimeout(stalled);
      release?.();
      response.off('drain', drain);
      gone.removeEventListener('abort', leave);
      if (!drained) abort(response);
      resolve(drained);
    };
    const drain = (): void => end(true);
    const leave = (): void => end(false);
    const stalled = setTimeout(leave, STALL_MS);
    const release = frame && frames.wait(frame, leave, user);
    response.once('drain', drain);
    if (gone.aborted) leave();
    else gone.addEventListener('abort', leave);
  });
}

/** Ends the response. Resolves when it has been sent in full or the client has disconnected. */
export function ended(response: ServerResponse, lastBytes?: Uint8Array): Promise<void> {
  return new Promise((resolve) => {
    if (response.destroyed) return resolve();
    const stalled = setTimeout(() => abort(response), STALL_MS);
    response.once('close', () => {
      clearTimeout(stalled);
      resolve();
    });
    response.end(lastBytes);
  });
}
