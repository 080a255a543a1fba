/**
 * The pipeline: what happens to every request, whichever way it came (api.ts has the three ways).
 *
 *     find the route ─▶ who is it (callers.ts) ─▶ check rights and query ─▶ is there room (slots.ts)
 *                                                                                      │
 *                                          handle ◀─ check headers and body ◀──────────┘
 *
 * `answer` is all of it, from top to bottom. What is wrong on the way is thrown; whoever brought the request says it.
 *
 * Always true: of a stranger's body no more than a kilobyte is read; a stream ends with its token.
 */
import type { IncomingMessage } from 'node:http';
import { HearsayError } from '../../crdts/error.ts';
import type { Span, Spans } from '../telemetry/spans.ts';
import type { ApiStore } from './api-store.ts';
import { type Admission, callerOf, checkMode, checkPrefix, hasEnded, OWNER } from './callers.ts';
import { type Reply, replyOf } from './reply.ts';
import { checkBody, checkHeaders, parseTarget, Query, STRANGERS_BODY_BYTES_MAX } from './request.ts';
import type { Body, Caller, Context, Headers, Route } from './route.ts';
import { findRoute } from './routes.ts';
import { type Kind, Slot, Slots } from './slots.ts';

/** How long what waits for other members may go on when the node closes: most of it ends sooner. */
const FINISH_MS = 1_000;
/** Between two looks at whether the tokens of streams are still good. A look costs some microseconds for each stream. */
const TOKENS_LOOK_MS = 1_000;

const REMOVED_WARNING =
  'this node was removed from its cluster: writes stay on it and reach no other node until it is started with --rejoin';

/** A request on its way: what it came with, then what was found out about it. */
export interface Visit {
  readonly method: string;
  readonly url: string;
  readonly headers: Headers;
  /** Says who asks. null: who holds the store in this process, and may do everything, without limits. */
  readonly request: IncomingMessage | null;
  /** The token, where it is not in the headers. */
  readonly bearer?: string | undefined;
  readonly requestId: string;
  /** Of the caller, then of the span. */
  traceparent: string | undefined;
  readonly beginMs: number;
  /** Called once, if the route reads a body. `bytesMax`: if it is to be smaller than others. */
  readonly body: (bytesMax?: number) => Body | Promise<Body>;
  /** Ends what waits. Called by what waits; there is a slot by then. */
  readonly signal: () => AbortSignal;
  /** Resolves when its client has been answered what it asked before; undefined: it has been. */
  readonly turn?: Promise<unknown> | undefined;
  /** Of the answer, whatever it is. All go to `writeHead`: with `setHeader` before it, that takes node:http much longer. */
  readonly told: Record<string, string>;

  route?: Route;
  span?: Span | null;
  /** To be given back to `slots` when it is over. */
  slot?: Slot;
}

export interface PipelineParts extends Pick<Context, 'leave' | 'metrics' | 'invitations'> {
  readonly store: ApiStore;
  readonly admission: Admission;
  readonly spans: Spans | null;
  readonly isRemoved?: (() => boolean) | undefined;
}

export class Pipeline {
  readonly slots = new Slots();
  readonly #parts: PipelineParts;
  readonly #context: Context;
  #looks: NodeJS.Timeout | undefined;
  #isClosing = false;

  constructor(parts: PipelineParts) {
    this.#parts = parts;
    const { leave, metrics, invitations } = parts;
    this.#context = { leave, metrics, invitations, isClosing: () => this.#isClosing };
  }

  get isClosing(): boolean {
    return this.#isClosing;
  }

  async answer(visit: Visit): Promise<Reply> {
    const target = parseTarget(visit.url);
    const { route, part } = findRoute(visit.method, target);
    visit.route = route;
    const caller = this.#callerOf(visit, route);
    checkMode(caller, route);
    const query = new Query(target.query, route.query);
    checkPrefix(caller, route, part, query);
    if (visit.request !== null) this.#letIn(visit, route, caller);
    if (visit.turn !== undefined) await this.#waitFor(visit.turn, visit);
    const { headers, signal, requestId, traceparent, told } = visit;
    checkHeaders(headers, route.headers);
    const body =
      route.body === undefined ? {} : await visit.body(route.needs === 'nobody' ? STRANGERS_BODY_BYTES_MAX : undefined);
    if (route.body !== undefined) checkBody(body, route.body);
    const { store, isRemoved } = this.#parts;
    const mayWrite = route.method !== 'GET' && (route.needs === 'write' || route.needs === 'admin');
    if (mayWrite && isRemoved?.() === true) told['hearsay-warning'] = REMOVED_WARNING;
    const context = this.#context;
    const from = visit.request?.socket.remoteAddress ?? '';
    const call = { store, part, query, headers, body, signal, caller, from, requestId, traceparent, told, context };
    return replyOf(await route.handle(call), mediaOf(route));
  }

  /** Health is told to anybody, at any time. */
  #callerOf({ request, bearer }: Visit, { needs }: Route): Caller {
    if (needs === 'nobody') return OWNER;
    if (this.#isClosing) throw closing();
    return request === null ? OWNER : callerOf(request, this.#parts.admission, bearer);
  }

  /** Throws `Overloaded`. */
  #letIn(visit: Visit, route: Route, caller: Caller): void {
    visit.span = this.#beginSpan(visit, route);
    visit.traceparent = visit.span?.traceparent ?? visit.traceparent;
    const kind: Kind = route.answer.type === 'events' || route.answer.type === 'bytes' ? 'stream' : 'request';
    visit.slot = route.needs === 'nobody' ? new Slot(kind, caller) : this.slots.take(kind, caller);
    if (kind === 'stream' && caller.token !== null) {
      this.#looks ??= setInterval(() => this.#endStreams(), TOKENS_LOOK_MS).unref();
    }
  }

  /** Nothing is done for a client that has gone meanwhile. */
  async #waitFor(turn: Promise<unknown>, { signal }: Visit): Promise<void> {
    const isGone = signal();
    await turn;
    isGone.throwIfAborted();
  }

  /** Of what is asked once and answered once: a stream may go on for days, and health is asked for every second. */
  #beginSpan({ beginMs, traceparent }: Visit, { method, path, needs, answer }: Route): Span | null {
    const { spans } = this.#parts;
    if (spans === null || needs === 'nobody' || answer.type !== 'json') return null;
    const attributes = { 'http.request.method': method, 'http.route': path };
    return spans.request(`${method} ${path}`, traceparent, { attributes, beginMs });
  }

  /** Those whose token is not taken any more. */
  #endStreams(): void {
    let count = 0;
    for (const slot of this.slots.all()) {
      if (slot.kind !== 'stream' || slot.caller.token === null) continue;
      if (hasEnded(slot.caller, this.#parts.admission.authority)) slot.abort();
      else count++;
    }
    if (count > 0) return;
    clearInterval(this.#looks);
    this.#looks = undefined;
  }

  /** Ends the streams, refuses what comes, and resolves when `underWay` has been answered; what waits has not much longer. */
  async close(underWay: Iterable<Promise<void>>): Promise<void> {
    this.#isClosing = true;
    clearInterval(this.#looks);
    for (const slot of this.slots.all()) if (slot.kind === 'stream') slot.abort();
    const impatience = setTimeout(() => {
      for (const slot of this.slots.all()) slot.abort(closing());
    }, FINISH_MS);
    await Promise.all(underWay);
    clearTimeout(impatience);
  }
}

/** Also of a write that waits for others: it is durable here, and spreads from here or after the next start. */
export const closing = (): HearsayError =>
  new HearsayError('Closing', 'the node is closing: ask another one. What it has written it keeps, and spreads');

function mediaOf({ answer }: Route): string {
  if (answer.type === 'json') return 'application/json';
  return answer.type === 'events' ? 'text/event-stream' : answer.media;
}
