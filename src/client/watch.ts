/**
 * Watching from afar: changes as they come, over server-sent events or a WebSocket, and on from the last one seen when the
 * connection breaks.
 *
 *     connect ──▶ items ──▶ broken, silent, or more than was read ──▶ pause (1 s … 30 s) ──▶ connect, behind the last clock
 *        └──▶ refused: thrown
 *
 * The position moves as items are handed out, so that nothing is skipped which the reader has not got; a few may come
 * twice, as in docs/reference/HTTP.md. An event stream is read no faster than its reader reads. A browser's WebSocket cannot be held
 * back: what is received and not read has a limit, and behind it the connection is given up and resumed.
 */
import { fromAnswer, type Json } from '../http/json.ts';
import type { Value } from '../../crdts/value.ts';
import type { TypeName } from './shapes.ts';
import { eventsOf, type ServerEvent } from './events.ts';
import { ClientError, parseObject, type Query, type Sender } from './http.ts';

/** The newest state of one thing that changed. */
export interface Change {
  readonly event: 'change';
  readonly key: string;
  /** The fields on the way through maps, outermost first. */
  readonly fields: readonly string[];
  readonly type: Exclude<TypeName, 'map'>;
  /** Of sets: which element. */
  readonly element?: Value;
  /** False where it was deleted, removed or expired. */
  readonly isPresent: boolean;
  /** A register's value, a counter's sum, true for what is on; absent where nothing is present, and for elements. */
  readonly value?: Value;
  /** The disk of the node has damaged it: of what is there, no value is known. */
  readonly isDamaged?: true;
  /** Where to go on behind it, as `since`; not every item has one. */
  readonly clock?: string;
}

/** Between the two, everything that is there; what is not among it is not there any more. */
export interface ListingMark {
  readonly event: 'listing-begins' | 'listing-ends';
  readonly clock?: string;
}

export type WatchItem = Change | ListingMark;

/** A connection that ended, and is tried again. */
export interface Interruption {
  /** null: the node has ended it. */
  readonly error: ClientError | null;
  readonly retryMs: number;
  /** Where it goes on; undefined: nothing is known, and what changes meanwhile is missed. */
  readonly since: string | undefined;
}

export interface WatchOptions {
  /** The `clock` of an item, to go on behind it, or `start` for everything there is first. Default: from now on. */
  readonly since?: string | undefined;
  /** Default `events`. Both tell the same. */
  readonly transport?: 'events' | 'websocket' | undefined;
  /** Aborted, the watch ends. */
  readonly signal?: AbortSignal | undefined;
  readonly interrupted?: ((interruption: Interruption) => void) | undefined;
}

/** What is needed of `WebSocket`. */
export interface Socket {
  onopen: ((event: never) => unknown) | null;
  onmessage: ((event: never) => unknown) | null;
  onclose: ((event: never) => unknown) | null;
  onerror: ((event: never) => unknown) | null;
  close(code?: number): void;
}

export type SocketClass = new (url: string, protocols: string[]) => Socket;

type Connect = (since: string | undefined, signal: AbortSignal) => Promise<AsyncIterable<ServerEvent>>;

const PATH = '/v1/watch';
const SUBPROTOCOL = 'hearsay.watch.1';
const BEARER = 'hearsay.bearer.';
/** Both transports have a heartbeat every 15 s. */
const SILENCE_MS = 45_000;
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 30_000;
/** Messages, and characters in them, that came over a WebSocket and were not read yet. */
const UNREAD_MAX = 4_096;
const UNREAD_CHARACTERS_MAX = 32 * 2 ** 20;

export async function* watch(
  sender: Sender,
  prefix: string,
  { since, transport = 'events', signal, interrupted }: WatchOptions,
  socketClass: SocketClass | undefined,
): AsyncGenerator<WatchItem, void> {
  const stopping = joined([signal, sender.signal]);
  const query = { prefix: prefix === '' ? undefined : prefix };
  const connect = transport === 'events' ? overEvents(sender, query) : overSocket(sender, query, socketClass);
  let position = since;
  let failures = 0;
  try {
    for (let hasBegun = false; !stopping.signal.aborted; ) {
      let failure: ClientError | null = null;
      try {
        const events = await connect(position, stopping.signal);
        hasBegun = true;
        for await (const event of events) {
          if (stopping.signal.aborted) return;
          failures = 0;
          position = event.id ?? position;
          const item = itemOf(event);
          if (item !== undefined) yield item;
        }
      } catch (error) {
        if (stopping.signal.aborted) return;
        // A node that was there a moment ago may come back; one that refuses will refuse again.
        if (!hasBegun || !isPassing(error)) throw error;
        failure = error;
      }
      if (stopping.signal.aborted) return;
      const retryMs = Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** failures++);
      interrupted?.({ error: failure, retryMs, since: position });
      // Not all watchers of a node that went away come back at the same moment.
      await pause(retryMs * (0.75 + Math.random() / 2), stopping.signal);
    }
  } finally {
    stopping.end();
  }
}

const isPassing = (error: unknown): error is ClientError =>
  error instanceof ClientError && (error.code === 'Unreachable' || (error.status ?? 0) >= 500);

/** undefined for what later versions may tell beside. */
function itemOf({ event, data, id }: ServerEvent): WatchItem | undefined {
  const clock = id === undefined ? {} : { clock: id };
  if (event === 'listing-begins' || event === 'listing-ends') return { event, ...clock };
  if (event !== 'change') return undefined;
  const { key, fields = [], type, isPresent, element, value, isDamaged } = data;
  return {
    event,
    key: key as string,
    fields: fields as readonly string[],
    type: type as Change['type'],
    ...(element !== undefined && { element: fromAnswer(element) }),
    isPresent: isPresent as boolean,
    ...(value !== undefined && { value: fromAnswer(value) }),
    ...(isDamaged === true && { isDamaged }),
    ...clock,
  };
}

// ---------------------------------------------------------------- server-sent events

function overEvents(sender: Sender, query: Query): Connect {
  return async (since, signal) => {
    const headers = since === undefined ? {} : { 'last-event-id': since };
    const { chunks } = await sender.open('GET', PATH, { query, headers, signal, silenceMs: SILENCE_MS });
    return eventsOf(chunks);
  };
}

// ---------------------------------------------------------------- WebSocket

function overSocket(sender: Sender, query: Query, given: SocketClass | undefined): Connect {
  const socketClass = given ?? (globalThis as { WebSocket?: SocketClass }).WebSocket;
  if (socketClass === undefined) {
    throw new ClientError(
      'DependencyMissing',
      'there is no WebSocket here: pass one as an option, such as that of the package ws, or watch with server-sent events',
    );
  }
  return async (since, signal) => {
    const url = sender.urlOf(PATH, { ...query, since }).replace(/^http/, 'ws');
    const protocols = [SUBPROTOCOL, ...(sender.token === undefined ? [] : [BEARER + sender.token])];
    const inbox = new Inbox(new socketClass(url, protocols), signal);
    if (await inbox.opened) return inbox.events();
    signal.throwIfAborted();
    // What answered the upgrade is nothing a page may see; asked without one, the node says why.
    const { chunks } = await sender.open('GET', PATH, { query: { ...query, since }, signal });
    await chunks.return();
    throw sender.unreachable('it answers, but WebSockets do not get through');
  };
}

/** What has come and was not read yet. */
class Inbox {
  /** False: it never stood. */
  readonly opened: Promise<boolean>;
  readonly #socket: Socket;
  readonly #signal: AbortSignal;
  readonly #leave = (): void => this.#end();
  readonly #unread: string[] = [];
  #unreadCharacters = 0;
  #isEnded = false;
  #wake: () => void = () => {};
  #settle: (isOpen: boolean) => void = () => {};
  #silence: ReturnType<typeof setTimeout> | undefined;

  constructor(socket: Socket, signal: AbortSignal) {
    this.#socket = socket;
    this.#signal = signal;
    this.opened = new Promise((resolve) => {
      this.#settle = resolve;
    });
    socket.onopen = () => this.#settle(true);
    socket.onmessage = ({ data }: { readonly data: unknown }) => this.#take(data);
    socket.onclose = this.#leave;
    socket.onerror = this.#leave;
    signal.addEventListener('abort', this.#leave);
    this.#hear();
    if (signal.aborted) this.#end();
  }

  async *events(): AsyncGenerator<ServerEvent, void> {
    try {
      for (;;) {
        const text = this.#unread.shift();
        if (text === undefined) {
          if (this.#isEnded) return;
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
          continue;
        }
        this.#unreadCharacters -= text.length;
        const event = messageOf(text);
        if (event !== undefined) yield event;
      }
    } finally {
      this.#end();
    }
  }

  #take(data: unknown): void {
    if (this.#isEnded) return;
    this.#hear();
    if (typeof data !== 'string') return this.#end();
    this.#unread.push(data);
    this.#unreadCharacters += data.length;
    this.#wake();
    // What is here is read first; the rest is asked for again, from behind it.
    if (this.#unread.length >= UNREAD_MAX || this.#unreadCharacters > UNREAD_CHARACTERS_MAX) this.#end();
  }

  #hear(): void {
    clearTimeout(this.#silence);
    this.#silence = setTimeout(this.#leave, SILENCE_MS);
  }

  #end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    clearTimeout(this.#silence);
    this.#signal.removeEventListener('abort', this.#leave);
    this.#socket.onclose = null;
    this.#socket.onmessage = null;
    // Closing one that does not stand yet is an error of its own, of which nobody needs to hear.
    this.#socket.onerror = () => {};
    this.#socket.close();
    this.#settle(false);
    this.#wake();
  }
}

function messageOf(text: string): ServerEvent | undefined {
  const message = parseObject(text);
  const { event, data, id } = message ?? {};
  if (typeof event !== 'string') return undefined;
  const isObject = typeof data === 'object' && data !== null && !Array.isArray(data);
  return {
    event,
    data: isObject ? (data as Readonly<Record<string, Json>>) : {},
    id: typeof id === 'string' ? id : undefined,
  };
}

// ---------------------------------------------------------------- time

/** A signal that is aborted with the first of several. */
function joined(signals: readonly (AbortSignal | undefined)[]): { signal: AbortSignal; end: () => void } {
  const controller = new AbortController();
  const given = signals.filter((signal) => signal !== undefined);
  const abort = (): void => controller.abort();
  for (const signal of given) {
    if (signal.aborted) abort();
    else signal.addEventListener('abort', abort);
  }
  return {
    signal: controller.signal,
    end: () => {
      for (const signal of given) signal.removeEventListener('abort', abort);
    },
  };
}

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    if (signal.aborted) end();
    else signal.addEventListener('abort', end);
  });
}
