/**
 * The steps that every request goes through, from any of the entry points in api.ts.
 *
 *     find the route ─▶ authenticate (callers.ts) ─▶ check permissions and query ─▶ take a permit (permits.ts)
 *                                                                                      │
 *     handle, here or on a holder (spaces/dispatch.ts) ◀─ check headers and body ◀─────┘
 *
 * `answer` runs these steps in order. It throws errors, and the entry point turns them into responses.
 *
 * `authorize` is the app's function that gives a user rights in a named space that the token does not cover
 * (src/runtime/spaces/rights/space-rights.ts). A request that must wait for it takes its permit before its permissions
 * are checked, so that waiting requests count towards the limits. An in-process call takes no permit.
 *
 * Invariants: at most 1 KiB of an unauthenticated body is read, or 17 KiB to sign in. A stream ends when its token
 * expires or is revoked. Any request is aborted when `authorize` takes its right away, or when a key rotation drops the
 * cluster key of its token.
 */
import type { IncomingMessage } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import { spaceNotCovered } from '../../core/cluster/space-grants.ts';
import { onAbort } from '../../platform/system/on-abort.ts';
import type { Span, Spans } from '../../platform/telemetry/spans.ts';
import type { ApiSpaces } from '../types/api-spaces.ts';
import type { ApiStore } from '../types/api-store.ts';
import {
  type Admission,
  callerAs,
  callerFor,
  callerOf,
  checkMode,
  checkPrefix,
  hasEnded,
  OWNER,
} from './server/callers.ts';
import { OPERATION_HEADER } from './consistency-options.ts';
import { namesIntoPath } from './path-names.ts';
import { type Reply, replyOf } from './reply.ts';
import {
  checkBody,
  checkHeaders,
  decodeBody,
  parseTarget,
  Query,
  type RawBody,
  ANONYMOUS_BODY_BYTES_MAX,
} from './request.ts';
import type { Body, Call, Caller, Context, Headers, Route } from './route.ts';
import { findRoute } from './routes.ts';
import { spacesOf } from './routes/spaces.ts';
import { answerInSpace } from './spaces/dispatch.ts';
import { type Kind, RequestPermit, RequestPermits, ANONYMOUS } from './server/permits.ts';

/** How long waits for other members may continue after the node starts closing. Most finish sooner. */
const FINISH_MS = 1_000;
/** The interval between checks of the tokens of open streams. A check takes a few microseconds per stream. */
const TOKEN_CHECK_MS = 1_000;

/** A request in progress: its inputs, followed by the fields that the pipeline fills in. */
export interface Visit {
  readonly method: string;
  readonly url: string;
  readonly headers: Headers;
  /** Identifies the caller. Null for an in-process call, which has full permissions and no limits. */
  readonly request: IncomingMessage | null;
  /** For a forwarded request, which has no `request`: the caller that the other member has authenticated. */
  readonly forwardedFor?: Caller | undefined;
  /** The token, if it is not in the headers. */
  readonly bearer?: string | undefined;
  readonly requestId: string;
  /** The caller's trace context, replaced by the request's span once that starts. */
  traceparent: string | undefined;
  readonly beginMs: number;
  /** Reads the body. Called once, if the route takes one. `bytesMax` lowers the size limit. */
  readonly body: (bytesMax?: number) => SentBody | Promise<SentBody>;
  /** Streams the body, for a route with `hasUpload`. */
  readonly upload?: (() => AsyncIterable<Uint8Array>) | undefined;
  /** Returns the signal that cancels waits. Only called after the request has a permit. */
  readonly signal: () => AbortSignal;
  /** Default: listens to `signal`. */
  readonly onAbort?: Call['onAbort'];
  /** Resolves when the earlier requests on this connection have finished. Undefined if there are none. */
  readonly turn?: Promise<unknown> | undefined;
  /** Headers for any response, including errors. They all go to `writeHead`, because `setHeader` is much slower. */
  readonly responseHeaders: Record<string, string>;

  route?: Route;
  span?: Span | null;
  /** Must be returned to `permits` when the request ends. */
  permit?: RequestPermit;
}

/** An in-process caller passes parsed JSON. */
type SentBody = RawBody | { readonly json: Body };

export interface PipelineParts
  extends Pick<Context, 'leave' | 'metrics' | 'invitations' | 'appServers' | 'userTokens' | 'oidc'> {
  readonly store: ApiStore;
  readonly spaces: () => ApiSpaces | undefined;
  readonly hasRules: boolean;
  readonly functions?: Context['functions'];
  readonly admission: Admission;
  readonly spans: Spans | null;
  readonly hasStalledRecently?: (() => boolean) | undefined;
}

export class Pipeline {
  readonly permits = new RequestPermits();
  readonly #parts: PipelineParts;
  readonly #context: Context;
  /**
   * The claims of each permit's token, as the keyring returned them. The keyring recognises them by object identity.
   * `permit.caller.token` cannot serve, because in a named space it may be another object, with only the rights there.
   */
  readonly #tokens = new WeakMap<RequestPermit, object>();
  #tokenTimer: NodeJS.Timeout | undefined;
  #isClosing = false;

  constructor(parts: PipelineParts) {
    this.#parts = parts;
    parts.admission.authority?.keyring.onChange(() => {
      for (const permit of this.permits.all())
        if (this.#hasKeyEnded(this.#tokens.get(permit))) permit.abort(keyEnded());
    });
    const { leave, metrics, invitations, userTokens, spaces } = parts;
    this.#context = {
      store: parts.store,
      functions: parts.functions,
      leave,
      metrics,
      invitations,
      appServers: parts.appServers,
      userTokens,
      oidc: parts.oidc,
      hasRules: parts.hasRules,
      spaces,
      isClosing: () => this.#isClosing,
    };
  }

  /** Whether a key rotation has dropped the cluster key with which this token was verified. */
  #hasKeyEnded(token: object | null | undefined): boolean {
    return !!token && this.#parts.admission.authority?.keyring.hasEnded(token) === true;
  }

  get isClosing(): boolean {
    return this.#isClosing;
  }

  answer(visit: Visit): Promise<Reply> {
    const reply = this.#answer(visit);
    return visit.route?.hasUpload ? reply.catch((error: unknown) => this.#uploadFailed(visit, error)) : reply;
  }

  /**
   * Turns the `AbortError` of an upload into an error for its client, who still waits for a response. An upload counts
   * as a stream, and `#endStreams` and `close` abort streams without a reason.
   */
  #uploadFailed({ permit }: Visit, error: unknown): never {
    if (permit === undefined || (error as Error | undefined)?.name !== 'AbortError') throw error;
    if (!hasEnded(permit.caller, this.#parts.admission.authority)) throw closing();
    throw new HearsayError('TokenRefused', 'The token has expired or was revoked during the upload.');
  }

  async #answer(visit: Visit): Promise<Reply> {
    // Names that the client put in the query return to the path. A request is forwarded with this URL too.
    const url = namesIntoPath(visit.url);
    const target = parseTarget(url);
    const { route, space, part } = findRoute(visit.method, target);
    visit.route = route;
    const isForwarded = visit.forwardedFor !== undefined;
    // `known` is the authenticated caller. `listed` has the rights that its token gives for this route and space, and
    // is undefined if the token does not cover the space. `caller` has the rights that apply, which `authorize` gives
    // in that case.
    const known = this.#callerOf(visit, route);
    // The member that forwards a request has already narrowed the caller's rights to those inside the space.
    const listed = isForwarded ? known : callerFor(known, route, space);
    const caller = listed ?? (await this.#authorize(visit, route, known, space as string));
    checkMode(caller, route);
    const query = new Query(target.query, route.query);
    checkPrefix(caller, route, part, query);
    // If `listed` is undefined, `#authorize` has taken the permit already.
    if (listed !== undefined && (visit.request !== null || isForwarded)) this.#letIn(visit, route, caller);
    if (known.token !== null && visit.permit !== undefined) this.#tokens.set(visit.permit, known.token);
    if (route.isUserExport && caller.token?.user !== undefined) this.permits.holdExport(visit.permit as RequestPermit);
    if (visit.turn !== undefined) await this.#waitFor(visit.turn, visit);
    const { headers, signal, requestId, traceparent, responseHeaders, permit } = visit;
    checkHeaders(headers, route.headers);
    const bytesMax = route.needs === 'nobody' ? (route.bodyBytesMax ?? ANONYMOUS_BODY_BYTES_MAX) : undefined;
    const sent = route.body && (await visit.body(bytesMax));
    if (sent !== undefined && 'bytes' in sent && permit !== undefined) this.permits.holdBody(permit, sent.bytes.length);
    const isKeyed = headers[OPERATION_HEADER] !== undefined && permit !== undefined;
    if (isKeyed && this.#parts.hasStalledRecently?.() === true) await this.#dropIfAbandoned(visit);
    // `authorize` may have taken the right away while the body arrived, which aborts the signal.
    if (listed === undefined) signal().throwIfAborted();
    // A client can delay its body until the cluster key of its token has been dropped. Without this check, a route that
    // issues tokens would then give that client a token of the new key.
    if (this.#hasKeyEnded(known.token)) throw keyEnded();
    const decoded = sent === undefined ? {} : 'json' in sent ? sent.json : decodeBody(sent);
    const unwrapped = route.unwrap?.(decoded, query.text('type'));
    const body = unwrapped?.body ?? decoded;
    if (route.body !== undefined) checkBody(body, route.body, () => route.adviceFor?.(body, part));
    const { store, hasRules } = this.#parts;
    const context = this.#context;
    const from = visit.request?.socket.remoteAddress ?? '';
    const call = {
      store,
      method: visit.method,
      upload: route.hasUpload ? visit.upload : undefined,
      space,
      part,
      query: unwrapped ? new Query(new Map(target.query).set('type', [unwrapped.type]), route.query) : query,
      headers,
      body,
      signal,
      onAbort: visit.onAbort ?? onAbortOf(signal),
      caller,
      from,
      requestId,
      traceparent,
      responseHeaders,
      context,
    };
    if (route.scope !== 'space' || space === undefined) return replyOf(await route.handle(call), mediaOf(route));
    const request = { spaces: spacesOf(call), space, route, call, permit, isForwarded, hasRules, url };
    return replyOf(await answerInSpace({ ...request, body: () => sent && rawOf(sent) }), mediaOf(route));
  }

  /** Public routes, such as health checks, need no authentication and still respond during shutdown. */
  #callerOf({ request, bearer, forwardedFor }: Visit, { needs }: Route): Caller {
    if (needs === 'nobody') return OWNER;
    // `hasRun: false` tells the client that nothing was written, so it may send the write to another node.
    if (this.#isClosing) throw closing({ hasRun: false });
    return request === null ? (forwardedFor ?? OWNER) : callerOf(request, this.#parts.admission, bearer);
  }

  /**
   * Asks the app's `authorize` for the caller's rights in a space that the token does not cover. The request takes its
   * permit first, and is aborted if those rights later shrink or cannot be confirmed.
   */
  async #authorize(visit: Visit, route: Route, caller: Caller, space: string): Promise<Caller> {
    const spaces = this.#parts.spaces();
    if (spaces === undefined) throw spaceNotCovered(space);
    this.#letIn(visit, route, caller);
    const permit = visit.permit as RequestPermit;
    const changed = (): void => permit.abort(rightsChanged(route, space));
    // The signal must exist before the wait, or it would miss a client that disconnects meanwhile.
    const isGone = visit.signal();
    const follow = { signal: this.permits.lifeOf(permit), changed, isGainIgnored: true };
    const grant = await spaces.rights.grant(caller.token as Grant, space, follow);
    isGone.throwIfAborted();
    return callerAs(grant);
  }

  /** Starts the request's trace span and takes its permit. Throws `Overloaded`. */
  #letIn(visit: Visit, route: Route, caller: Caller): void {
    visit.span = this.#beginSpan(visit, route);
    visit.traceparent = visit.span?.traceparent ?? visit.traceparent;
    const isStream = route.answer.type === 'events' || route.answer.type === 'bytes' || route.hasUpload === true;
    const kind: Kind = isStream ? 'stream' : 'request';
    // A stream that only reads can be resumed or repeated, so it may be aborted to make room for another user.
    const isRevocable = kind === 'stream' && route.method === 'GET';
    visit.permit =
      route.needs === 'nobody'
        ? new RequestPermit(kind, caller, ANONYMOUS)
        : this.permits.take(kind, caller, isRevocable);
    if (kind === 'stream' && caller.token !== null) {
      this.#tokenTimer ??= setInterval(() => this.#endStreams(), TOKEN_CHECK_MS).unref();
    }
  }

  /** Throws if the client disconnected during the wait. */
  async #waitFor(turn: Promise<unknown>, { signal }: Visit): Promise<void> {
    const isGone = signal();
    await turn;
    isGone.throwIfAborted();
  }

  /**
   * Throws if the client of a write with an idempotency key has disconnected. While this process was stalled, the
   * client may have repeated the write at another member, and then made later writes. This attempt would get the newest
   * timestamp, and so overwrite those later writes.
   *
   * Call it only after a stall, because a client that has closed just its sending side looks the same.
   */
  async #dropIfAbandoned({ request, signal }: Visit): Promise<void> {
    const isGone = signal();
    // Node reads the end of the connection after the request, in the next poll phase of the event loop. Waiting for two
    // turns ensures that this phase has run.
    await nextTurn();
    await nextTurn();
    isGone.throwIfAborted();
    // As after any disconnect, the error is `Closing`, which the log does not show as a failure.
    if (request?.socket.readableEnded || request?.socket.destroyed) throw closing({ hasRun: false });
  }

  /** Traces only authenticated JSON routes. A stream can last for days, and health checks run every second. */
  #beginSpan({ beginMs, traceparent }: Visit, { method, path, needs, answer }: Route): Span | null {
    const { spans } = this.#parts;
    if (spans === null || needs === 'nobody' || answer.type !== 'json') return null;
    const attributes = { 'http.request.method': method, 'http.route': path };
    return spans.request(`${method} ${path}`, traceparent, { attributes, beginMs });
  }

  /** Ends streams whose token has expired or been revoked. */
  #endStreams(): void {
    let count = 0;
    for (const permit of this.permits.all()) {
      if (permit.kind !== 'stream' || permit.caller.token === null) continue;
      if (hasEnded(permit.caller, this.#parts.admission.authority)) permit.abort();
      else count++;
    }
    if (count > 0) return;
    clearInterval(this.#tokenTimer);
    this.#tokenTimer = undefined;
  }

  /** Ends streams, rejects new requests, and resolves when `inProgress` has finished. Cancels waits after `FINISH_MS`. */
  async close(inProgress: Iterable<Promise<void>>): Promise<void> {
    this.#isClosing = true;
    clearInterval(this.#tokenTimer);
    for (const permit of this.permits.all()) if (permit.kind === 'stream') permit.abort();
    const timeout = setTimeout(() => {
      for (const permit of this.permits.all()) permit.abort(closing());
    }, FINISH_MS);
    await Promise.all(inProgress);
    clearTimeout(timeout);
  }
}

/** Also thrown by a write that waits for a quorum. The write is durable here and replicates now or after a restart. */
export const closing = (facts?: { readonly hasRun: false }): HearsayError =>
  new HearsayError(
    'Closing',
    'The node is shutting down. Use another node. Completed writes are kept and will replicate.',
    facts,
  );

const keyEnded = (): HearsayError =>
  new HearsayError('TokenRefused', 'The cluster key of the token has ended during the request. Get a new token.');

/**
 * The error for a request whose right from `authorize` has changed or was not confirmed. It does not say that the right
 * is lost, because the app may only have failed to answer. A retry finds out which of the two happened.
 */
function rightsChanged({ method, needs }: Route, space: string): HearsayError {
  const text = `The user's right to the space ${JSON.stringify(space)} was not confirmed while the request ran.`;
  if (method === 'GET' || needs === 'read') return new HearsayError('AuthorizeFailed', `${text} Retry.`, { space });
  return new HearsayError('OutcomeUnknown', `${text} The write may have been applied.`, { space });
}

function onAbortOf(signalOf: Visit['signal']): Call['onAbort'] {
  return (callback) => {
    const signal = signalOf();
    return onAbort(signal, () => callback(signal.reason));
  };
}

const rawOf = (sent: SentBody): RawBody =>
  'json' in sent ? { media: 'application/json', isRaw: false, bytes: Buffer.from(JSON.stringify(sent.json)) } : sent;

function mediaOf({ answer }: Route): string {
  if (answer.type === 'json') return 'application/json';
  return answer.type === 'events' ? 'text/event-stream' : answer.media;
}
