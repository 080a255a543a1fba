/**
 * Answers that come as server-sent events (the HTML standard's text/event-stream), such as those of a watch (watching.ts).
 *
 *     id: 3q2-7w
 *     event: change
 *     data: {"key":"greeting","type":"register","isPresent":true,"value":"hello"}
 *
 * *Ids* may have kilobytes, so an event that another follows at once goes without; after a break, a reader that resumes at
 * the last id is told the few since then again.
 *
 * *Slow readers.* The next event is asked for when the last was written, so what waits, waits where it comes from, which
 * bounds it; and what they have not taken of that last one has a limit for all of them together (frames.ts). A reader that
 * takes nothing for `STALL_MS` is dropped; it resumes.
 */
import type { ServerResponse } from 'node:http';
import { Frames } from './frames.ts';
import { POSITION, type ServerEvent } from './route.ts';

/** A comment goes out after so much silence, so that proxies keep the connection and dead ones are found. */
export const HEARTBEAT_MS = 15_000;
/** A client that takes nothing for so long is gone. */
export const STALL_MS = 60_000;
/** Events in a row without an id, and so the most that a resumed stream repeats. */
const EVENTS_WITHOUT_ID_MAX = 63;

/** Of each stream. What is larger is sent from the buffer that all streams share. */
const GATHERED_BYTES_MAX = 8 * 1024;

/** Streams until the client goes, `gone` is aborted (which this also does itself) or the events end. */
export async function streamEvents(
  events: AsyncIterable<ServerEvent>,
  response: ServerResponse,
  headers: Readonly<Record<string, string>>,
  gone: AbortController,
): Promise<void> {
  response.once('close', () => gone.abort());
  if (response.destroyed) gone.abort();
  // nginx would hold events back until its buffer is full.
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
      return response.write(frame) || isDrained(response, gone.signal, frame);
    });
    gathered.flush(response);
  } finally {
    clearInterval(heartbeat);
  }
  await ended(response);
}

/** Small events that others follow at once. They go out together: to send each costs more than all else that is done for it. */
class Gathered {
  #frames: Buffer[] = [];
  #bytes = 0;

  /** False: it is too large to wait here. */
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

/** What stands before the rest of an event that has an id. */
export const idOf = ({ id }: ServerEvent): Buffer => (id === undefined ? NO_BYTES : Buffer.from(`id: ${id}\n`));

/**
 * Hands events to `write`, one when the last was taken, until there are none or `write` says false: the reader is gone.
 * `hasId`: whether to tell its id. `gone` is aborted at the end, and ends what the events come from.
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
      const mayDoWithout = next.isSettled && withoutId < EVENTS_WITHOUT_ID_MAX && event.event !== POSITION;
      withoutId = mayDoWithout ? withoutId + 1 : 0;
      if (!(await write(event, withoutId === 0))) break;
    }
  } finally {
    gone.abort();
    await source.return?.();
  }
}

/** Sends bytes as fast as the client takes them. When they break off half way the connection is closed: the answer is not whole. */
export async function streamBytes(
  bytes: AsyncIterable<Uint8Array>,
  response: ServerResponse,
  headers: Readonly<Record<string, string>>,
  gone: AbortController,
): Promise<void> {
  response.once('close', () => gone.abort());
  if (response.destroyed) gone.abort();
  const source = bytes[Symbol.asyncIterator]();
  try {
    // What fails at its beginning can still be said.
    let { done, value } = await source.next();
    response.writeHead(200, headers);
    while (done !== true) {
      if (!response.write(value) && !(await isDrained(response, gone.signal))) return;
      if (gone.signal.aborted) return void response.destroy();
      ({ done, value } = await source.next());
    }
    await ended(response);
  } finally {
    gone.abort();
    await source.return?.();
  }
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

/** Of this process, whose memory it is: several nodes may be in it. */
export const frames = new Frames();

/** Waits for a full pipe to the client to empty. False: the client, its patience, or the room for what it has not taken is gone. */
function isDrained(response: ServerResponse, gone: AbortSignal, frame?: Buffer): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (drained: boolean): void => {
      clearTimeout(stalled);
      release?.();
      response.off('drain', drain);
      gone.removeEventListener('abort', leave);
      if (!drained) response.destroy();
      resolve(drained);
    };
    const drain = (): void => end(true);
    const leave = (): void => end(false);
    const stalled = setTimeout(leave, STALL_MS);
    const release = frame && frames.wait(frame, leave);
    response.once('drain', drain);
    if (gone.aborted) leave();
    else gone.addEventListener('abort', leave);
  });
}

/** Ends the answer. Resolves once the client's machine has it all, or the client is gone. */
export function ended(response: ServerResponse, lastBytes?: Uint8Array): Promise<void> {
  return new Promise((resolve) => {
    if (response.destroyed) return resolve();
    const stalled = setTimeout(() => response.destroy(), STALL_MS);
    response.once('close', () => {
      clearTimeout(stalled);
      resolve();
    });
    response.end(lastBytes);
  });
}
