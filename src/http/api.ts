/**
 * The HTTP API `/v1`: three ways in, and one pipeline behind them. docs/reference/HTTP.md is its contract, routes.ts has the routes.
 *
 * At all other paths `handle` answers with the files of a web app, if the node serves one (files.ts).
 *
 *     handle: over a connection of HTTP ──────────┐                   ┌─▶ JSON, text, events, bytes (sending.ts)
 *     askFor: over one that becomes a WebSocket ──┼─▶ pipeline.ts ────┤
 *     ask:    within this process ────────────────┘                   └─▶ any error: problem+json (problem.ts)
 *
 * Always true: a request ends in an answer or in a closed connection; nothing a client sends or leaves unread makes
 * memory grow beyond the limits; a write is answered once it is durable here.
 */
import { randomUUID } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { HearsayError } from '../../crdts/error.ts';
import type { HttpMeter } from '../telemetry/http-meter.ts';
import type { Span, Spans } from '../telemetry/spans.ts';
import { logFieldsOf, parseTraceparent } from '../telemetry/trace-context.ts';
import type { ApiStore, Logger } from './api-store.ts';
import type { Authority } from './callers.ts';
import { corsHeaders, preflightHeaders } from './cors.ts';
import { ended } from './events.ts';
import type { Files } from './files.ts';
import { closing, Pipeline, type Visit } from './pipeline.ts';
import { closeWithClient, takeTurn, type Turn } from './pipelined.ts';
import { isExpected } from './problem.ts';
import { type Reply, refusalOf } from './reply.ts';
import { BodyReader, invalidRequest, segmentsOf } from './request.ts';
import type { Body, Context, Headers } from './route.ts';
import { isOfApi } from './routes.ts';
import { refuse, send } from './sending.ts';
import type { Slot } from './slots.ts';

export type { ApiStore, Logger } from './api-store.ts';
export { type Reply, responseOf } from './reply.ts';
export type { ServerEvent } from './route.ts';

export interface ApiOptions extends Partial<Pick<Context, 'leave' | 'metrics' | 'invitations'>> {
  readonly logger?: Logger | undefined;
  /** What tokens are checked with; default: none is taken. */
  readonly authority?: Authority | undefined;
  /** Of pages that may ask: `https://app.example`. Default: none. */
  readonly cors?: readonly string[] | undefined;
  /** Answers GET and HEAD at every path that is not the API's. Default: there is nothing. */
  readonly files?: Files | undefined;
  /** Counts what is answered. */
  readonly meter?: HttpMeter | undefined;
  /** Whether the node was removed from its cluster: then answers to writes carry a warning. */
  readonly isRemoved?: (() => boolean) | undefined;
  /** Traces what is asked. */
  readonly spans?: Spans | null | undefined;
}

/** A request of somebody who holds the store in this process. */
export interface Asked {
  /** Default GET. */
  readonly method?: string | undefined;
  /** `/v1/…`, with the query. */
  readonly url: string;
  /** Names in lower case. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The body's JSON. */
  readonly body?: unknown;
  /** Ends what waits, and a stream of events. */
  readonly signal?: AbortSignal | undefined;
}

/** A request that came over a connection which something else than `handle` answers, such as an upgrade to a WebSocket. */
export interface Upgraded {
  readonly request: IncomingMessage;
  /** The token, where it is not in the header `authorization`. */
  readonly bearer?: string | undefined;
  /** Aborted when the client is gone. */
  readonly signal: AbortSignal;
}

export interface Api {
  /** For `createServer`. Never throws. */
  readonly handle: (request: IncomingMessage, response: ServerResponse) => void;
  /**
   * Asks within the process: the same routes, checks and answers, as one who may do everything, without the limits on how
   * much at once. Never throws; what a stream throws half way, its reader gets.
   */
  ask(asked: Asked): Promise<Reply>;
  /**
   * The same for a GET of somebody else, with all checks and limits: it holds its slot until the signal is aborted. A stream
   * of events ends when its token does, and when the API is closed.
   */
  askFor(upgraded: Upgraded): Promise<Reply>;
  /** Ends the event streams, refuses what comes, and resolves when what is under way has been answered. Idempotent. */
  close(): Promise<void>;
}

/** What a client may call its request; anything else gets a name of ours. */
const REQUEST_ID = /^[\w.:/+=-]{1,128}$/;

/** The API over an open store. It keeps no state but counts; several over one store are fine. */
export function createApi(store: ApiStore, options: ApiOptions = {}): Api {
  const { logger, authority = null, cors = [], files, meter, spans = null } = options;
  const pipeline = new Pipeline({
    store,
    admission: { authority, origins: cors },
    spans,
    isRemoved: options.isRemoved,
    leave: options.leave,
    metrics: options.metrics,
    invitations: options.invitations,
  });
  const { slots } = pipeline;
  const bodies = new BodyReader();
  const underWay = new Set<Promise<void>>();
  meter?.attach({
    underWay: () => slots.count('request'),
    streams: () => slots.count('stream'),
    bodyBytes: () => bodies.bytes,
    unreadBytes: () => slots.unreadBytes,
  });

  // ---------------------------------------------------------------- over HTTP

  const handle = (request: IncomingMessage, response: ServerResponse): void => {
    // The client may go away at any moment; what is still written then is nobody's loss.
    request.on('error', () => {});
    response.on('error', () => {});
    closeWithClient(request, response);
    const turn = takeTurn(request);
    const done = serve(request, response, turn)
      .catch(() => void response.destroy())
      .finally(() => {
        turn.end();
        underWay.delete(done);
      });
    underWay.add(done);
  };

  async function serve(request: IncomingMessage, response: ServerResponse, turn: Turn): Promise<void> {
    const beginMs = performance.now();
    const { method = '', url = '', headers } = request;
    const requestId = requestIdOf(headers['x-request-id']);
    const visit: Visit = {
      method,
      url,
      headers,
      request,
      requestId,
      traceparent: traceparentOf(headers),
      beginMs,
      body: (bytesMax) => bodies.read(request, () => response.writeContinue(), bytesMax),
      signal: () => signalOf(visit.slot as Slot, response),
      turn: turn.comes,
      told: { 'x-request-id': requestId, ...corsHeaders(request, cors) },
    };
    let code: string | null = null;
    try {
      await answerOver(request, response, visit);
    } catch (error) {
      code = error instanceof HearsayError ? error.code : 'Internal';
      note(visit, error);
      await refuse(request, response, error, visit.told, slots);
    } finally {
      answered(visit, response.headersSent ? response.statusCode : null, code);
    }
  }

  async function answerOver(request: IncomingMessage, response: ServerResponse, visit: Visit): Promise<void> {
    const preflight = preflightHeaders(request, cors);
    if (preflight !== undefined) {
      response.writeHead(204, { ...visit.told, ...preflight });
      return ended(response);
    }
    if (files !== undefined && (visit.method === 'GET' || visit.method === 'HEAD')) {
      const segments = segmentsOf(visit.url);
      if (!isOfApi(segments)) {
        if (pipeline.isClosing) throw closing();
        return files.answer(`/${segments.join('/')}`, request, response, visit.told);
      }
    }
    try {
      const reply = await pipeline.answer(visit);
      const headers = { ...reply.headers, ...visit.told };
      await send(response, { ...reply, headers }, visit.slot as Slot, slots);
    } finally {
      if (visit.slot !== undefined) slots.end(visit.slot);
    }
  }

  function answered(visit: Visit, status: number | null, code: string | null): void {
    const { requestId, method, route, span = null, beginMs } = visit;
    const path = route?.path ?? null;
    const ms = performance.now() - beginMs;
    meter?.answered(route?.method ?? null, path, status, ms / 1_000);
    endSpan(span, status, code);
    // Of each request, so it is made without spreading: that took a tenth of a small one.
    const told = { requestId, method, route: path, status, code, ms };
    const isTraced = visit.traceparent !== undefined;
    logger?.debug(isTraced ? { ...logFieldsOf(visit), ...told } : told, 'a request was answered');
  }

  // ---------------------------------------------------------------- over a WebSocket

  async function askFor({ request, bearer, signal }: Upgraded): Promise<Reply> {
    const { method = '', url = '', headers } = request;
    const visit: Visit = {
      method,
      url,
      headers,
      request,
      bearer,
      requestId: requestIdOf(headers['x-request-id']),
      traceparent: traceparentOf(headers),
      beginMs: performance.now(),
      body: () => ({}),
      signal: () => (visit.slot as Slot).controller.signal,
      told: {},
    };
    const leave = (): void => {
      if (visit.slot === undefined) return;
      slots.end(visit.slot);
      visit.slot.abort();
    };
    try {
      signal.throwIfAborted();
      // The pipeline takes a slot before it waits for anything, so `leave` finds it.
      signal.addEventListener('abort', leave, { once: true });
      return await pipeline.answer(visit);
    } catch (error) {
      if (visit.slot !== undefined) slots.end(visit.slot);
      note(visit, error);
      return refusalOf(error);
    }
  }

  // ---------------------------------------------------------------- within the process

  async function ask({ method = 'GET', url, headers = {}, body, signal }: Asked): Promise<Reply> {
    const told: Record<string, string> = {};
    const visit: Visit = {
      method,
      url,
      headers,
      request: null,
      requestId: requestIdOf(headers['x-request-id']),
      traceparent: traceparentOf(headers),
      beginMs: performance.now(),
      body: () => objectOf(body),
      signal: () => signal ?? new AbortController().signal,
      told,
    };
    try {
      if (pipeline.isClosing) throw closing();
      const reply = await pipeline.answer(visit);
      if ('json' in reply.answer) reply.answer.after?.();
      return { ...reply, headers: { ...reply.headers, ...told } };
    } catch (error) {
      note(visit, error);
      const reply = refusalOf(error);
      return { ...reply, headers: { ...reply.headers, ...told } };
    }
  }

  function note(visit: Visit, error: unknown): void {
    const { method } = visit;
    if (!isExpected(error)) logger?.error({ ...logFieldsOf(visit), method, error }, 'a request failed');
  }

  return { handle, ask, askFor, close: () => pipeline.close(underWay) };
}

/** For what waits for other members: not for a client that is gone, and not for long when the node closes. */
function signalOf(slot: Slot, response: ServerResponse): AbortSignal {
  response.once('close', () => slot.abort(closing()));
  return slot.controller.signal;
}

const requestIdOf = (given: string | readonly string[] | undefined): string =>
  typeof given === 'string' && REQUEST_ID.test(given) ? given : randomUUID();

/** Undefined for what is none: it is as if it were not there. */
function traceparentOf(headers: Headers): string | undefined {
  const text = headers['traceparent'];
  return typeof text === 'string' && parseTraceparent(text) !== undefined ? text : undefined;
}

function endSpan(span: Span | null, status: number | null, code: string | null): void {
  if (span === null) return;
  if (status !== null) span.set({ 'http.response.status_code': status });
  // A client's own mistakes are no failures of the server.
  span.end(status === null || status >= 500 ? (code ?? 'gone') : undefined);
}

/** Throws `InvalidRequest`. */
function objectOf(body: unknown): Body {
  if (typeof body === 'object' && body !== null && !Array.isArray(body)) return body as Body;
  throw invalidRequest('the body is a JSON object, such as {"value": 1}');
}
