/** Building blocks of the typed calls: plain requests, session requests and paginated listings. */
import { unlessAborted } from '../../platform/system/abort.ts';
import type { Page } from '../types/responses.ts';
import { ClientError, type Query, type SendOptions } from './http.ts';
import type { Sender } from './sender.ts';
import { ask, NEW_SESSION, SESSION_HEADER } from './waits.ts';

export interface CallOptions {
  /** Aborts the call. A write that has already been applied is not rolled back. */
  readonly signal?: AbortSignal | undefined;
}

export interface PageOptions<T = string> {
  /** Start after this item. It need not exist. */
  readonly after?: T | undefined;
  /** Stop at this item, and leave it out: the upper bound, or the lower one with `reverse`. It need not exist. */
  readonly until?: T | undefined;
  /** The maximum number of items. Default: all. */
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
}

export interface Requests {
  ask<Answer extends object>(method: string, path: string, options?: SendOptions): Promise<Answer>;
  /**
   * Runs `work` as one call of a session: it starts after the earlier calls, and the later ones wait until it ends. A write
   * that takes several requests thus keeps its place. `work` must send through `turn`, or it waits for itself.
   * If `signal` aborts before the turn, this rejects at once and `work` never runs.
   */
  inOneTurn<Result>(work: (turn: Requests) => Promise<Result>, signal?: AbortSignal): Promise<Result>;
}

/** Independent requests, without a session. */
export class PlainRequests implements Requests {
  readonly #sender: Sender;

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  async ask<Answer extends object>(method: string, path: string, options?: SendOptions): Promise<Answer> {
    return (await ask<Answer>(this.#sender, method, path, options)).json;
  }

  inOneTurn<Result>(work: (turn: Requests) => Promise<Result>): Promise<Result> {
    return work(this);
  }
}

/** Runs jobs one at a time, in the order of their calls. */
class Queue {
  #last: Promise<unknown> = Promise.resolve();

  /** `signal` ends only the wait for the earlier jobs. */
  run<Result>(job: () => Promise<Result>, signal?: AbortSignal): Promise<Result> {
    const earlier = this.#last;
    const done = earlier.then(() => {
      signal?.throwIfAborted();
      return job();
    });
    this.#last = done.catch(() => {});
    return signal ? unlessAborted(earlier, signal).then(() => done) : done;
  }
}

/**
 * Requests in a session. A node responds once it has everything that the session has read and written. Requests run one
 * at a time, because two concurrent responses would each carry a token that misses what the other saw.
 */
export class SessionRequests implements Requests {
  readonly #sender: Sender;
  #token: string | undefined;
  readonly #calls = new Queue();
  /** A call may start several requests at once, and may fail before the last of them has ended. */
  readonly #requests = new Queue();
  /** What the current call sends through. */
  readonly #turn: Requests = {
    ask: (method, path, options) => this.#requests.run(() => this.#ask(method, path, options)),
    inOneTurn: (work) => work(this.#turn),
  };

  constructor(sender: Sender, token: string | undefined) {
    this.#sender = sender;
    this.#token = token;
  }

  get token(): string | undefined {
    return this.#token;
  }

  ask<Answer extends object>(method: string, path: string, options?: SendOptions): Promise<Answer> {
    return this.inOneTurn((turn) => turn.ask<Answer>(method, path, options), options?.signal);
  }

  inOneTurn<Result>(work: (turn: Requests) => Promise<Result>, signal?: AbortSignal): Promise<Result> {
    return this.#calls.run(() => work(this.#turn), signal);
  }

  async #ask<Answer extends object>(method: string, path: string, options: SendOptions = {}): Promise<Answer> {
    // Only the key, document, stock, row and batch routes support sessions.
    const headers = /^\/v1\/(keys\/|documents\/|stocks\/|rows|index$|batch$)/.test(path)
      ? { [SESSION_HEADER]: this.#token ?? NEW_SESSION }
      : {};
    try {
      const answer = await ask<Answer>(this.#sender, method, path, {
        ...options,
        headers: { ...options.headers, ...headers },
      });
      this.#keep(answer);
      return answer.json;
    } catch (error) {
      // A write that misses its quorum is not rolled back, so later requests must see it.
      if (error instanceof ClientError) this.#keep(error);
      throw error;
    }
  }

  #keep({ headers }: Pick<ClientError, 'headers'>): void {
    this.#token = headers?.get(SESSION_HEADER) ?? this.#token;
  }
}

/** The largest page that the node returns. */
const PAGE_LIMIT_MAX = 1_000;

/** Yields the pages of a listing from `after` to the end, each with its cursor. */
export async function* pagesOf<Item>(
  ask: (query: Query) => Promise<Page<Item>>,
  { after, until, limit = Number.POSITIVE_INFINITY, reverse }: PageOptions,
  countOf: (items: readonly Item[]) => number,
): AsyncGenerator<Page<Item>, void> {
  let cursor = after;
  for (let left = limit; left > 0; ) {
    const page = await ask({ after: cursor, until, limit: Math.min(left, PAGE_LIMIT_MAX), reverse });
    yield page;
    if (page.next === null) return;
    left -= countOf(page.items);
    cursor = page.next;
  }
}

/** Yields the items of a listing. Items with the same `nameOf` count once towards the limit, as they do on the node. */
export async function* itemsOf<Item>(
  ask: (query: Query) => Promise<Page<Item>>,
  options: PageOptions,
  nameOf?: (item: Item) => string,
): AsyncGenerator<Item, void> {
  const countOf = (items: readonly Item[]): number =>
    nameOf === undefined ? items.length : new Set(items.map(nameOf)).size;
  for await (const { items } of pagesOf(ask, options, countOf)) yield* items;
}
