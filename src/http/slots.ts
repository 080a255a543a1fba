/**
 * How much is under way at once: requests, streams, and answers that nobody has read yet. Each client that comes with a
 * token has a share, so that one cannot take all there is; those on this machine share what there is in all.
 */
import type { Caller } from './route.ts';
import { HearsayError } from '../../crdts/error.ts';

/** Requests under way, streams apart. More get `Overloaded`; each costs a few kilobytes beside its body and answer. */
const REQUESTS_MAX = 1_024;
/** Streams of events or bytes. Each costs its share of the store's feed, and about 20 kB. */
const STREAMS_MAX = 2_048;
/** Of one token, a quarter. */
const SHARE = 4;
/** Answers that clients have not read yet, all together, in bytes. More than a few slow readers of large answers. */
const UNREAD_BYTES_MAX = 64 * 2 ** 20;

export type Kind = 'request' | 'stream';

const MOST: Readonly<Record<Kind, number>> = { request: REQUESTS_MAX, stream: STREAMS_MAX };

/** One request that was let in. */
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

  /** Made when somebody asks for it: most requests wait for nothing. */
  get controller(): AbortController {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#isAborted) this.#controller.abort(this.#reason);
    }
    return this.#controller;
  }

  /** Idempotent; the first reason stands. */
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

  /** To be given back (`end`). Throws `Overloaded`. */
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

  /** Of all callers, or of one that has a token; of others 0. */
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

const nameOf = (kind: Kind, caller?: Caller): string => (caller?.token ? `${kind} ${caller.token.id}` : kind);

const overloaded = (what: string): HearsayError =>
  new HearsayError('Overloaded', `too many ${what} at once: try again a little later`);
