/**
 * Limits concurrent requests, streams and unread response bytes. A request or stream holds a *slot* while it runs. One
 * token may take only a share of the slots, so that one client cannot use all capacity. Local clients without a token
 * are subject only to the overall limits.
 */
import type { Caller } from './route.ts';
import { HearsayError } from '../../crdts/error.ts';

/** The limit on concurrent requests, excluding streams. Each costs a few kB plus its body and response. */
const REQUESTS_MAX = 1_024;
/** The limit on event and byte streams. Each costs about 20 kB plus its share of the store's change feed. */
const STREAMS_MAX = 2_048;
/** One token may use a quarter of each limit. */
const SHARE = 4;
/** The limit on response bytes that clients have not read. It allows several slow readers of large responses. */
const UNREAD_BYTES_MAX = 64 * 2 ** 20;

export type Kind = 'request' | 'stream';

const MOST: Readonly<Record<Kind, number>> = { request: REQUESTS_MAX, stream: STREAMS_MAX };

/** One admitted request. */
export class Slot {
  readonly kind: Kind;
  readonly caller: Caller;
  #controller: AbortController | undefined;
  #isAborted = false;
  #reason: unknown;

  constructor(kind: Kind, caller: Caller) {
    this.kind = kind;
    this.caller = caller;
  }

  /** Created lazily, because most requests never wait. */
  get controller(): AbortController {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#isAborted) this.#controller.abort(this.#reason);
    }
    return this.#controller;
  }

  /** Idempotent. The first reason is kept. */
  abort(reason?: unknown): void {
    if (this.#isAborted) return;
    this.#isAborted = true;
    this.#reason = reason;
    this.#controller?.abort(reason);
  }
}

export class Slots {
  readonly #open = new Set<Slot>();
  readonly #counts = new Map<string, number>();
  unreadBytes = 0;

  /** The caller must release the slot with `end`. Throws `Overloaded`. */
  take(kind: Kind, caller: Caller): Slot {
    const isFull = this.count(kind) >= MOST[kind] || this.count(kind, caller) >= MOST[kind] / SHARE;
    if (isFull || this.unreadBytes > UNREAD_BYTES_MAX) throw overloaded(`${kind}s`);
    const slot = new Slot(kind, caller);
    this.#open.add(slot);
    this.#add(slot, 1);
    return slot;
  }

  /** Idempotent. */
  end(slot: Slot): void {
    if (this.#open.delete(slot)) this.#add(slot, -1);
  }

  all(): Iterable<Slot> {
    return this.#open;
  }

  /** Counts all slots of a kind, or those of one caller. Returns 0 for a caller without a token. */
  count(kind: Kind, caller?: Caller): number {
    if (caller !== undefined && caller.token === null) return 0;
    return this.#counts.get(nameOf(kind, caller)) ?? 0;
  }

  #add({ kind, caller }: Slot, by: number): void {
    for (const name of caller.token === null ? [kind] : [kind, nameOf(kind, caller)]) {
      const count = (this.#counts.get(name) ?? 0) + by;
      if (count === 0) this.#counts.delete(name);
      else this.#counts.set(name, count);
    }
  }
}

/** A user can get any number of tokens, so they share one count. */
function nameOf(kind: Kind, caller?: Caller): string {
  if (!caller?.token) return kind;
  const { id, user } = caller.token;
  return user === undefined ? `${kind} ${id}` : `${kind} user ${user}`;
}

const overloaded = (what: string): HearsayError =>
  new HearsayError('Overloaded', `Too many concurrent ${what}. Try again shortly.`);
