/**
 * The HTTP API `/v1`: four entry points that share one pipeline. docs/reference/HTTP.md is the contract, and routes.ts
 * lists the routes. If the node serves a web app, `handle` serves its files at all other paths
 * (src/api/http/static/files.ts). `handleWithConsole` serves the web console in its place
 * (src/api/http/static/console.ts).
 *
 *     handle: HTTP request ───────┐                   ┌─▶ JSON, text, events, bytes (sending.ts)
 *     askFor: WebSocket upgrade ──┼─▶ pipeline.ts ────┤
 *     ask:    in-process call ────┤                   └─▶ any error: problem+json (problem.ts)
 *     accept: forwarded request ──┘
 *
 * Invariants: every request ends in a response or a closed connection. Memory stays within the limits, whatever a
 * client sends or leaves unread. A write is acknowledged only after it is durable on this node.
 */
import { randomUUID } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import type { HttpMeter } from '../../platform/telemetry/http-meter.ts';
import type { Span, Spans } from '../../platform/telemetry/spans.ts';
import { logFieldsOf, parseTraceparent } from '../../platform/telemetry/trace-context.ts';
import type { ApiSpaces } from '../types/api-spaces.ts';
import type { ApiStore, Logger } from '../types/api-store.ts';
import { type Authority, callerAs, OWNER } from './server/callers.ts';
import type { ConsoleFiles } from './static/console.ts';
import { corsHeaders, preflightHeaders } from './server/cors.ts';
import { ended } from './streams/events.ts';
import type { Files } from './static/files.ts';
import { closing, Pipeline, type Visit } from './pipeline.ts';
import { closeWithClient, takeTurn, type Turn } from './server/pipelined.ts';
import { isExpected, problemOf } from './problem.ts';
import { type Reply, refusalOf } from './reply.ts';
import { BodyReader, invalidRequest, segmentsOf } from './request.ts';
import type { Body, Context, Headers } from './route.ts';
import { isOfApi } from './routes.ts';
import { refuse, send } from './server/sending.ts';
import { type RequestPermit, ANONYMOUS } from './server/permits.ts';
import { uploadOf } from './server/uploads.ts';
import { NotRun } from './spaces/dispatch.ts';
import { type Received, readRequest, readUpload, writeFailure, writeReply } from './spaces/forwarded.ts';
import { MessagePipe } from './spaces/message-pipe.ts';
import { DONE, NOT_RUN } from './spaces/wire.ts';

export type { ApiStore, Logger } from '../types/api-store.ts';
export { type Reply, responseOf } from './reply.ts';

export interface ApiOptions
  extends Partial<Pick<Context, 'leave' | 'metrics' | 'invitations' | 'appServers' | 'userTokens' | 'oidc'>> {
  readonly logger?: Logger | undefined;
  /** Verifies tokens. By default, all tokens are rejected. */
  readonly authority?: Authority | undefined;
  /** Origins of web pages that may call the API, such as `https://app.example`. Default: none. */
  readonly cors?: readonly string[] | undefined;
  /** Whether a member may have served a page of this origin. By default, none has. */
  readonly isOfCluster?: ((origin: string) => boolean) | undefined;
  /** Serves GET and HEAD at every path outside the API. By default, nothing is served there. */
  readonly files?: Files | undefined;
  /** Loads the files of the web console. By default, there is no console. */
  readonly loadConsole?: (() => Promise<ConsoleFiles>) | undefined;
  /** Counts responses. */
  readonly meter?: HttpMeter | undefined;
  /**
   * Returns true just after this process has stalled. A write with an idempotency key is then dropped if its client has
   * gone.
   */
  readonly hasStalledRecently?: (() => boolean) | undefined;
  /** Returns the named spaces. Default: those of the store, if it is a member. */
  readonly spaces?: (() => ApiSpaces | undefined) | undefined;
  readonly functions?: Context['functions'];
  /** Whether the store has write rules. */
  readonly hasRules?: boolean | undefined;
  /** Traces requests. */
  readonly spans?: Spans | null | undefined;
}

/** A request from the process that holds the store. */
export interface Asked {
  /** Default GET. */
  readonly method?: string | undefined;
  /** `/v1/…`, including the query. */
  readonly url: string;
  /** Names must be lower case. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The body, as parsed JSON. */
  readonly body?: unknown;
  /** Cancels any wait and ends an event stream. */
  readonly signal?: AbortSignal | undefined;
}

/** A request whose connection is not served by `handle`, such as a WebSocket upgrade. */
export interface Upgraded {
  readonly request: IncomingMessage;
  /** The token, if it is not in the `authorization` header. */
  readonly bearer?: string | undefined;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
}

export interface Api {
  /** The request listener for `createServer`. Never throws. */
  readonly handle: (request: IncomingMessage, response: ServerResponse) => void;
  /** Like `handle`, but serves the web console and never `files`. */
  readonly handleWithConsole: Api['handle'];
  /**
   * Makes an in-process request. It uses the same routes, checks and responses, with full permissions and no
   * concurrency limits. Never throws. If a stream fails midway, its reader gets the error.
   */
  ask(asked: Asked): Promise<Reply>;
  /**
   * Like `ask`, but for a remote client's GET, with all checks and limits. The request holds its permit until the
   * signal is aborted. An event stream ends when its token expires or is revoked, or when the API closes.
   */
  askFor(upgraded: Upgraded): Promise<Reply>;
  /** Answers the request that another member forwards over this channel. Never throws. */
  accept(channel: Channel): void;
  /** Ends event streams, rejects new requests, and resolves when those in progress have finished. Idempotent. */
  close(): Promise<void>;
}

/** Returns what serves a GET or HEAD outside the API, or undefined to leave the request to the API. */
type Pages = (visit: Visit) => Files | Promise<ConsoleFiles> | undefined;

/** Only a browser is led from `/` to the console. A program gets the API's 404. */
const isOfConsole = ({ url, headers }: Visit): boolean =>
  /^\/ui([/?]|$)/.test(url) || (/^\/(\?|$)/.test(url) && headers['accept']?.includes('text/html') === true);

/** Request ids accepted from a client. Any other id is replaced by a generated one. */
const REQUEST_ID = /^[\w.:/+=-]{1,128}$/;

/** Creates the API for an open store. It keeps only counters, so one store can have several. */
export function createApi(store: ApiStore, options: ApiOptions = {}): Api {
  const { logger, authority = null, cors = [], files, loadConsole, meter, spans = null } = options;
  const admission = { authority, origins: cors, isOfCluster: options.isOfCluster };
  const pipeline = new Pipeline({
    store,
    spaces: options.spaces ?? (() => spacesOfMember(store)),
    hasRules: options.hasRules === true,
    admission,
    spans,
    hasStalledRecently: options.hasStalledRecently,
    functions: options.functions,
    leave: options.leave,
    metrics: options.metrics,
    invitations: options.invitations,
    appServers: options.appServers,
    userTokens: options.userTokens,
    oidc: options.oidc,
  });
  const { permits } = pipeline;
  const bodies = new BodyReader();
  const inProgress = new Set<Promise<void>>();
  meter?.attach({
    inProgress: () => permits.count('request'),
    streams: () => permits.count('stream'),
    bodyBytes: () => bodies.bytes,
    unreadBytes: () => permits.unread.used,
  });

  // ---------------------------------------------------------------- over HTTP

  const appPages: Pages = ({ url }) => (files === undefined || isOfApi(segmentsOf(url)) ? undefined : files);
  const consolePages: Pages = (visit) => (isOfConsole(visit) ? loadConsole?.() : undefined);
  /** Beside an app, the console has a port of its own, from which the app's pages may read nothing. */
  const corsFor = (pages: Pages): typeof admission =>
    pages === consolePages && files !== undefined ? { ...admission, isOfCluster: undefined } : admission;

  const listenerOf =
    (pages: Pages): Api['handle'] =>
    (request, response) => {
      // The client can disconnect at any time. Errors from writing after that are harmless.
      request.on('error', () => {});
      response.on('error', () => {});
      closeWithClient(request, response);
      const turn = takeTurn(request);
      const done = serve(request, response, turn, pages)
        .catch(() => void response.destroy())
        .finally(() => {
          turn.end();
          inProgress.delete(done);
        });
      inProgress.add(done);
    };

  async function serve(request: IncomingMessage, response: ServerResponse, turn: Turn, pages: Pages): Promise<void> {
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
      body: (bytesMax) =>
        bodies.read(request, (visit.permit as RequestPermit).user, () => response.writeContinue(), bytesMax),
      upload: () => uploadOf(request, visit.signal(), () => response.writeContinue()),
      signal: () => signalOf(visit.permit as RequestPermit, response),
      onAbort: (callback) => onAbortOrClose(visit.permit as RequestPermit, response, callback),
      turn: turn.ready,
      responseHeaders: { 'x-request-id': requestId, ...corsHeaders(request, corsFor(pages)) },
    };
    let code: string | null = null;
    try {
      await answerOver(request, response, visit, pages);
    } catch (error) {
      code = error instanceof HearsayError ? error.code : 'Internal';
      note(visit, error);
      if (code === 'TokenRequired') Object.assign(visit.responseHeaders, authority?.owner?.headersFor(request));
      await refuse(request, response, error, visit.responseHeaders, permits.unread, visit.permit?.user ?? ANONYMOUS);
    } finally {
      answered(visit, response.headersSent ? response.statusCode : null, code);
    }
  }

  async function answerOver(
    request: IncomingMessage,
    response: ServerResponse,
    visit: Visit,
    pages: Pages,
  ): Promise<void> {
    const preflight = preflightHeaders(request, corsFor(pages));
    if (preflight !== undefined) {
      response.writeHead(204, { ...visit.responseHeaders, ...preflight });
      return ended(response);
    }
    const page = visit.method === 'GET' || visit.method === 'HEAD' ? pages(visit) : undefined;
    if (page !== undefined) {
      if (pipeline.isClosing) throw closing();
      return (await page).answer(`/${segmentsOf(visit.url).join('/')}`, request, response, visit.responseHeaders);
    }
    try {
      const reply = await pipeline.answer(visit);
      const headers = { ...reply.headers, ...visit.responseHeaders };
      await send(response, { ...reply, headers }, visit.permit as RequestPermit, permits.unread);
    } finally {
      if (visit.permit !== undefined) permits.end(visit.permit);
    }
  }

  function answered(visit: Visit, status: number | null, code: string | null): void {
    const { requestId, method, route, span = null, beginMs } = visit;
    const path = route?.path ?? null;
    const ms = performance.now() - beginMs;
    meter?.answered(route?.method ?? null, path, status, ms / 1_000);
    endSpan(span, status, code);
    // Avoid object spread on this hot path: it took a tenth of the time of a small request.
    const fields = { requestId, method, route: path, status, code, ms };
    const isTraced = visit.traceparent !== undefined;
    logger?.debug(isTraced ? { ...logFieldsOf(visit), ...fields } : fields, 'request completed');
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
      body: () => ({ json: {} }),
      signal: () => (visit.permit as RequestPermit).controller.signal,
      responseHeaders: {},
    };
    const leave = (): void => {
      if (visit.permit === undefined) return;
      permits.end(visit.permit);
      visit.permit.abort();
    };
    try {
      signal.throwIfAborted();
      // The pipeline takes a permit before its first wait, so `leave` always finds the permit.
      signal.addEventListener('abort', leave, { once: true });
      return { ...(await pipeline.answer(visit)), user: visit.permit?.user };
    } catch (error) {
      if (visit.permit !== undefined) permits.end(visit.permit);
      note(visit, error);
      return refusalOf(error);
    }
  }

  // ---------------------------------------------------------------- in process

  async function ask({ method = 'GET', url, headers = {}, body, signal }: Asked): Promise<Reply> {
    const responseHeaders: Record<string, string> = {};
    const visit: Visit = {
      method,
      url,
      headers,
      request: null,
      requestId: requestIdOf(headers['x-request-id']),
      traceparent: traceparentOf(headers),
      beginMs: performance.now(),
      body: () => ({ json: objectOf(body) }),
      signal: () => signal ?? new AbortController().signal,
      responseHeaders,
    };
    try {
      if (pipeline.isClosing) throw closing();
      const reply = await pipeline.answer(visit);
      if ('json' in reply.answer) reply.answer.after?.();
      return { ...reply, headers: { ...reply.headers, ...responseHeaders } };
    } catch (error) {
      note(visit, error);
      const reply = refusalOf(error);
      return { ...reply, headers: { ...reply.headers, ...responseHeaders } };
    }
  }

  // ---------------------------------------------------------------- forwarded by another member

  function accept(channel: Channel): void {
    const pipe = new MessagePipe(channel);
    const done: Promise<void> = readRequest(pipe)
      .then(
        (received) => (received === undefined || pipeline.isClosing ? NOT_RUN : serveForwarded(pipe, received)),
        () => NOT_RUN,
      )
      .catch(() => 'Internal')
      .then((code) => {
        pipe.close(code);
        inProgress.delete(done);
      });
    inProgress.add(done);
  }

  /** Returns the code with which to close the tunnel. The forwarder counts the response in its metrics. */
  async function serveForwarded(pipe: MessagePipe, { request, body }: Received): Promise<string> {
    const { method, url, headers, token, requestId, traceparent } = request;
    const visit: Visit = {
      method,
      url,
      headers,
      request: null,
      forwardedFor: token === null ? OWNER : callerAs(token),
      requestId,
      traceparent,
      beginMs: performance.now(),
      body: () => body ?? { json: {} },
      upload: () => readUpload(pipe, visit.signal()),
      signal: () => (visit.permit as RequestPermit).controller.signal,
      responseHeaders: {},
    };
    if (pipe.closedAs !== undefined) return NOT_RUN;
    // The pipeline takes a permit before its first wait.
    pipe.onClose = () => visit.permit?.abort(closing());
    let [status, code]: [number, string | null] = [200, null];
    try {
      const reply = await pipeline.answer(visit);
      const { controller } = visit.permit as RequestPermit;
      await writeReply(pipe, { ...reply, headers: { ...reply.headers, ...visit.responseHeaders } }, controller);
    } catch (error) {
      ({ status, code } = problemOf(error));
      if (error instanceof NotRun) return NOT_RUN;
      note(visit, error);
      await writeFailure(pipe, error, visit.responseHeaders);
    } finally {
      if (visit.permit !== undefined) permits.end(visit.permit);
      visit.permit?.abort(closing());
      endSpan(visit.span ?? null, status, code);
      const route = visit.route?.path ?? null;
      logger?.debug({ ...logFieldsOf(visit), method, route, status, code }, 'forwarded request completed');
    }
    return DONE;
  }

  function note(visit: Visit, error: unknown): void {
    const { method } = visit;
    if (!isExpected(error)) logger?.error({ ...logFieldsOf(visit), method, error }, 'request failed');
  }

  return {
    handle: listenerOf(appPages),
    handleWithConsole: listenerOf(consolePages),
    ask,
    askFor,
    accept,
    close: () => pipeline.close(inProgress),
  };
}

/** On a leaf, `store.spaces` has only the operator's methods, and they all throw. */
const spacesOfMember = ({ spaces }: ApiStore): ApiSpaces | undefined =>
  spaces !== undefined && 'route' in spaces ? (spaces as ApiSpaces) : undefined;

/** Every response closes, and a stack trace for each would take 4 % of a small request. */
const RESPONSE_CLOSED = closing();

/** Returns the signal that cancels waits for other members when the client disconnects or the node shuts down. */
function signalOf(permit: RequestPermit, response: ServerResponse): AbortSignal {
  response.once('close', () => permit.abort(RESPONSE_CLOSED));
  return permit.controller.signal;
}

/** Like `signalOf`, for `Call.onAbort`. */
function onAbortOrClose(
  permit: RequestPermit,
  response: ServerResponse,
  callback: (reason: unknown) => void,
): () => void {
  const closed = (): void => permit.abort(RESPONSE_CLOSED);
  response.on('close', closed);
  const stopListening = permit.onAbort(callback);
  return () => {
    response.off('close', closed);
    stopListening();
  };
}

const requestIdOf = (header: string | readonly string[] | undefined): string =>
  typeof header === 'string' && REQUEST_ID.test(header) ? header : randomUUID();

/** Returns undefined if the header is missing or malformed. */
function traceparentOf(headers: Headers): string | undefined {
  const text = headers['traceparent'];
  return typeof text === 'string' && parseTraceparent(text) !== undefined ? text : undefined;
}

function endSpan(span: Span | null, status: number | null, code: string | null): void {
  if (span === null) return;
  if (status !== null) span.set({ 'http.response.status_code': status });
  // Client errors do not mark the span as failed.
  span.end(status === null || status >= 500 ? (code ?? 'gone') : undefined);
}

/** Throws `InvalidRequest`. */
function objectOf(body: unknown): Body {
  if (typeof body === 'object' && body !== null && !Array.isArray(body)) return body as Body;
  throw invalidRequest('The body must be a JSON object, such as {"value": 1}.');
}
