/**
 * Watches a remote node over server-sent events or a WebSocket, and resumes from the last change after a disconnect.
 *
 *     connect ──▶ items ──▶ disconnected, idle or buffer full ──▶ pause (1 s … 30 s) ──▶ connect with the last clock
 *        └──▶ rejected: throw
 *
 * The position advances as items are yielded, so the reader misses nothing. A few items may arrive twice
 * (docs/backend/HTTP-API.md). An event stream is read only as fast as the reader consumes it. A browser's WebSocket has
 * no backpressure, so unread messages are limited. At the limit, the client closes the connection and resumes later.
 */
import { backoffMs } from '../../core/cluster/backoff.ts';
import { abortWith, pause } from '../../platform/system/abort.ts';
import { isExposed } from '../../platform/transport/sealed-http/contract.ts';
import { fromAnswer, type Json } from '../http/json.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { TypeName } from '../types/responses.ts';
import { eventsOf, type ServerEvent } from './events.ts';
import { ClientError, parseObject, type Query } from './http.ts';
import type { Sender } from './sender.ts';

/** The latest state of one changed value. */
export interface Change {
  readonly event: 'change';
  readonly key: string;
  /** The path through nested maps, outermost field first. */
  readonly fields: readonly string[];
  readonly type: Exclude<TypeName, 'map'> | 'stock';
  /** The element that changed. Sets only. */
  readonly element?: Value;
  /** False if the value was deleted, removed or expired. */
  readonly isPresent: boolean;
  /**
   * A register's value, a counter's sum, a stock's amount, or true for an enabled flag. Absent for set elements and if
   * nothing is present.
   */
  readonly value?: Value;
  /** The value is corrupt on the node's disk and cannot be read. */
  readonly isDamaged?: true;
  /** Pass it as `since` to resume after this item. Not every item has one. */
  readonly clock?: string;
}

/** The two markers enclose a full listing. Anything missing from the listing has been removed. */
export interface ListingMark {
  readonly event: 'listing-begins' | 'listing-ends';
  readonly clock?: string;
}

export type WatchItem = Change | ListingMark;

/** A connection that ended and will be retried. */
export interface Interruption {
  /** Null if the connection ended without an error. */
  readonly error: ClientError | null;
  readonly retryMs: number;
  /** The position to resume from. If undefined, changes made before the reconnect are missed. */
  readonly since: string | undefined;
}

export interface WatchOptions {
  /** The `clock` of an item to resume after, or `start` to list all existing data first. Default: from now on. */
  readonly since?: string | undefined;
  /** Default: `events`. Both transports deliver the same items. */
  readonly transport?: 'events' | 'websocket' | undefined;
  /** Ends the watch. */
  readonly signal?: AbortSignal | undefined;
  readonly interrupted?: ((interruption: Interruption) => void) | undefined;
}

/** The part of `WebSocket` that the client uses. */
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
/** Both names must match src/api/http/streams/sockets.ts. */
const SUBPROTOCOL = 'hearsay.watch.1';
const BEARER = 'hearsay.bearer.';
/** Both transports have a heartbeat every 15 s. */
const SILENCE_MS = 45_000;
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 30_000;
/** Limits on unread WebSocket messages, by count and by total characters. */
const UNREAD_MAX = 4_096;
const UNREAD_CHARACTERS_MAX = 32 * 2 ** 20;

export async function* watch(
  sender: Sender,
  prefix: string,
  { since, transport = 'events', signal, interrupted }: WatchOptions,
  socketClass: SocketClass | undefined,
): AsyncGenerator<WatchItem, void> {
  const stopping = new AbortController();
  const stopListening = abortWith(stopping, signal, sender.signal);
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
        // A node that was just reachable may come back, but a rejected request would be rejected again.
        if (!hasBegun || !isPassing(error)) throw error;
        failure = error;
      }
      if (stopping.signal.aborted) return;
      const retryMs = backoffMs(failures++, RETRY_MS, RETRY_MS_MAX);
      interrupted?.({ error: failure, retryMs, since: position });
      // Add jitter, so that a node's watchers do not all reconnect at once. An abort ends the loop.
      await pause(retryMs * (0.75 + Math.random() / 2), stopping.signal).catch(() => {});
    }
  } finally {
    stopListening();
  }
}

const isPassing = (error: unknown): error is ClientError =>
  error instanceof ClientError && (error.code === 'Unreachable' || (error.status ?? 0) >= 500);

/** Returns undefined for other events, which later versions may add. */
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

function overSocket(sender: Sender, query: Query, provided: SocketClass | undefined): Connect {
  const socketClass = provided ?? (globalThis as { WebSocket?: SocketClass }).WebSocket;
  if (socketClass === undefined) {
    throw new ClientError(
      'DependencyMissing',
      'WebSocket is unavailable. Pass the WebSocket option, such as from the ws package, or use server-sent events.',
    );
  }
  return async (since, signal) => {
    const tried = new Set<string>();
    for (let url = await sender.urlOf(PATH, { ...query, since }, signal); !tried.has(url + sender.token); ) {
      // This socket would show the token and the events. An event stream goes over an encrypted WebSocket.
      if (sender.token !== undefined && isExposed(url)) return overEvents(sender, query)(since, signal);
      // A failed attempt may have renewed the token.
      tried.add(url + sender.token);
      const protocols = [SUBPROTOCOL, ...(sender.token === undefined ? [] : [BEARER + sender.token])];
      const inbox = new Inbox(new socketClass(url.replace(/^http/, 'ws'), protocols), signal);
      if (await inbox.opened) return inbox.events();
      signal.throwIfAborted();
      // A page cannot see the response to a failed upgrade. Repeat the request without the upgrade to get the error. It
      // may instead succeed at another URL, such as that of the next node.
      const opened = await sender.open('GET', PATH, { query: { ...query, since }, signal });
      // A generator that has not started would not close its connection.
      await opened.chunks.next();
      await opened.chunks.return();
      url = opened.url;
    }
    throw sender.unreachable('HTTP works, but WebSockets are blocked');
  };
}

/** A queue of WebSocket messages that have not been read yet. */
class Inbox {
  /** Resolves to false if the connection never opened. */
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
    this.#resetTimer();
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
    this.#resetTimer();
    if (typeof data !== 'string') return this.#end();
    this.#unread.push(data);
    this.#unreadCharacters += data.length;
    this.#wake();
    // The reader drains the queue first. The watch then resumes after the last queued message.
    if (this.#unread.length >= UNREAD_MAX || this.#unreadCharacters > UNREAD_CHARACTERS_MAX) this.#end();
  }

  #resetTimer(): void {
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
    // Closing a socket that is still connecting raises an error, which is irrelevant here.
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
