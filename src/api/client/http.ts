/**
 * The client's HTTP layer for one node: URLs, the token, idle timeouts, response size limits and error mapping. It uses the global
 * `fetch` unless it is given a compatible function. The CLI has two such functions: one for a running node, and one for
 * a store that is open in the CLI's own process. Where the global `fetch` would send a secret across the network in clear
 * text, the request goes over an encrypted connection instead (src/platform/transport/sealed-http/).
 *
 * Invariants: every request ends in a response or an error. Response buffering is bounded. The token is sent only to
 * the configured node, and redirects are never followed.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { SIGN_IN_PATH } from '../../platform/auth/jwt.ts';
import { abortWith } from '../../platform/system/abort.ts';
import { onAbort } from '../../platform/system/on-abort.ts';
import type { Json } from '../http/json.ts';
import { namesIntoQuery } from '../http/path-names.ts';
import { reasonOf } from '../../platform/system/network-reason.ts';
import { isExposed } from '../../platform/transport/sealed-http/contract.ts';
import type { Chunks, Fetch, FetchInit, FetchResponse } from './fetch.ts';
import type { Upload } from './upload.ts';

export type { Fetch, FetchInit, FetchResponse };

/**
 * The error that the client throws. It carries either the node's code and facts (docs/reference/ERRORS.md) or one of
 * the client's own codes, such as `Unreachable`, `AnswerInvalid` and `AnswerTooLarge`. `status` and `headers` come from
 * the HTTP response, and are null if there was none.
 */
export class ClientError extends HearsayError {
  readonly status: number | null;
  readonly headers: FetchResponse['headers'] | null;

  constructor(
    code: string,
    message: string,
    {
      status = null,
      headers = null,
      facts,
      cause,
    }: {
      readonly status?: number | null;
      readonly headers?: FetchResponse['headers'] | null;
      readonly facts?: Readonly<Record<string, unknown>> | undefined;
      readonly cause?: unknown;
    } = {},
  ) {
    super(code, message, facts, cause);
    this.status = status;
    this.headers = headers;
  }
}

export type Query = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>;

export interface SendOptions {
  readonly query?: Query | undefined;
  /** Sent as JSON. */
  readonly body?: unknown;
  /** Sent as it is, in place of `body`. */
  readonly upload?: Upload | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly signal?: AbortSignal | undefined;
  /** How long the node was asked to wait, in ms. It is added to the idle timeout. */
  readonly waitMs?: number | undefined;
  /** Overrides the idle timeout, in ms, for streams that have a heartbeat. */
  readonly silenceMs?: number | undefined;
  /** Overrides the size limit of a buffered response, in bytes. */
  readonly answerBytesMax?: number | undefined;
}

interface AttemptOptions extends SendOptions {
  /** A second signal, with which failover.ts gives up on this node. */
  readonly cancelled?: AbortSignal | undefined;
}

/** Returns a token or a provider's JWT, or null if the user must sign in. */
export type ClientTokenFunction = () => string | null | PromiseLike<string | null>;

export interface SenderOptions {
  /**
   * A token (`ht1_…`), the JWT of a sign-in provider, or a function that returns either. The function is called before the
   * first request, and again when its token expires or is revoked. Not needed for a node without a cluster key.
   */
  readonly token?: string | ClientTokenFunction | undefined;
  /**
   * Sends all requests, with the token in a header, and so is responsible for encrypting them. Default: the global `fetch`, or an
   * encrypted WebSocket for a token that goes to an `http` URL other than loopback.
   */
  readonly fetch?: Fetch | undefined;
  /** Aborts all calls of this client. */
  readonly signal?: AbortSignal | undefined;
  /** The idle timeout: a request fails after this many ms without a byte. Default: 30,000. */
  readonly silenceMs?: number | undefined;
  /**
   * The longest that one request waits for other members, in ms. A longer `timeoutMs` is split across several requests.
   * Default: 240,000. Lower it if a proxy times out sooner while waiting for a response.
   */
  readonly waitMaxMs?: number | undefined;
  /**
   * With several URLs: repeats a write that has an `idempotencyKey` at the next node, if its node fails without a response.
   * Readers may see it twice until both members have met. Default: false, which throws `OutcomeUnknown` instead.
   */
  readonly retryWrites?: boolean | undefined;
  /** The size limit of a buffered response, in bytes. Default: 32 MiB, which is above the API's own limits. */
  readonly answerBytesMax?: number | undefined;
}

/** A successful response whose body has not been read yet. */
export interface Opened {
  /** The URL that was requested. */
  readonly url: string;
  readonly status: number;
  readonly headers: FetchResponse['headers'];
  /** Throws `Unreachable` if the body is truncated. Iterate it or call `return`. */
  readonly chunks: AsyncGenerator<Uint8Array, void>;
}

export interface Answered<Answer> {
  /** The URL that was requested. */
  readonly url: string;
  readonly json: Answer;
  readonly headers: FetchResponse['headers'];
}

/** The port of a node whose address names none. */
const PORT_DEFAULT = 7717;
const SILENCE_MS = 30_000;
const ANSWER_BYTES_MAX = 32 * 2 ** 20;
/** The size limit of an error response. A node never sends a larger one. */
const PROBLEM_BYTES_MAX = 2 ** 20;

/**
 * Parses a node's address: `localhost:7717`, `localhost`, `http://localhost:7717/` or just the port, `7717`. A path
 * before `/v1` is kept. Throws `InvalidUrl`.
 */
export function nodeUrl(text: string): URL {
  const hasScheme = /^[a-z]+:\/\//i.test(text);
  // `URL` would read 7717 as the address 0.0.30.37.
  const [, port] = /^:?(\d+)\/?$/.exec(text) ?? [];
  const withScheme = hasScheme ? text : `http://${port === undefined ? text : `127.0.0.1:${port}`}`;
  const url = URL.canParse(withScheme) ? new URL(withScheme) : undefined;
  const isPlain = url?.search === '' && url.hash === '' && url.username === '' && url.password === '';
  if (url === undefined || !isPlain || !/^https?:$/.test(url.protocol)) {
    throw new ClientError('InvalidUrl', `Invalid node URL '${text}'. Example: http://127.0.0.1:7717.`);
  }
  // Without a scheme or port, use the node's default port instead of 80.
  if (!hasScheme && port === undefined && url.port === '' && !/:80(\/|$)/.test(text)) url.port = String(PORT_DEFAULT);
  return url;
}

export class Endpoint {
  readonly base: URL;
  readonly options: SenderOptions;
  readonly #token: () => string | undefined;
  readonly #socketClass: unknown;

  /** `token` returns the token to send. Throws `InvalidUrl`. */
  constructor(url: string | URL, options: SenderOptions, token: () => string | undefined, socketClass?: unknown) {
    this.#socketClass = socketClass;
    this.base = nodeUrl(String(url));
    this.#token = token;
    this.options = options;
  }

  /** Returns the full URL for a path such as `/v1/status`. */
  urlOf(path: string, query: Query = {}): string {
    const target = path + queryText(query);
    return this.base.origin + this.base.pathname.replace(/\/$/, '') + (namesIntoQuery(target) ?? target);
  }

  /** Returns the response's JSON object, not decoded. Throws `ClientError`, or the reason of an aborted signal. */
  async ask<Answer extends object>(method: string, path: string, options: AttemptOptions): Promise<Answered<Answer>> {
    const { url, headers, chunks } = await this.open(method, path, options);
    const text = await textOf(chunks, options.answerBytesMax ?? this.options.answerBytesMax ?? ANSWER_BYTES_MAX);
    const json = parseObject(text);
    if (json !== undefined) return { url, json: json as Answer, headers };
    // A node's headers show that the body was a JSON object when it left.
    const isOfNode = headers.get('x-request-id') !== null && headers.get('content-type') === 'application/json';
    throw isOfNode && /^(\{|$)/.test(text) ? truncated(url, 'the JSON is incomplete') : this.#foreignError(null);
  }

  /** Returns a response whose body is streamed. Throws like `ask`. */
  async open(method: string, path: string, options: AttemptOptions): Promise<Opened> {
    const { body, upload, headers = {}, signal, cancelled, waitMs = 0 } = options;
    const { silenceMs = SILENCE_MS } = this.options;
    const isSignIn = path === SIGN_IN_PATH;
    // Signing in replaces the token, which may no longer open an encrypted connection.
    const token = isSignIn ? undefined : this.#token();
    const url = this.urlOf(path, options.query);
    const provided = this.options.fetch;
    const isSealed = provided === undefined && (token !== undefined || isSignIn) && isExposed(url);
    const send = isSealed ? this.#sealedFetch : provided;
    const request = {
      method,
      headers: {
        ...headers,
        ...(token !== undefined && { authorization: `Bearer ${token}` }),
        ...(body !== undefined && { 'content-type': 'application/json' }),
      },
      ...(body !== undefined && { body: sendable(() => JSON.stringify(body)) }),
    };
    const idleTimeout = new IdleTimeout(
      [signal, cancelled, this.options.signal],
      options.silenceMs ?? silenceMs + (waitMs > 0 ? waitMs : 0),
    );
    let response: FetchResponse;
    try {
      idleTimeout.signal.throwIfAborted();
      const init: FetchInit = {
        ...request,
        signal: idleTimeout.signal,
        redirect: 'error',
        cache: 'no-store',
        credentials: 'omit',
      };
      response = await (upload
        ? (await import('./upload.ts')).sendUpload(send, url, init, upload, idleTimeout, isSealed)
        : (send ?? fetch)(url, init));
    } catch (error) {
      idleTimeout.end();
      // `fetch` reports an invalid request, such as a non-Latin header, like a network failure. Tell the two apart.
      sendable(() => typeof Request === 'function' && new Request(url, request));
      throw this.#failure(error, idleTimeout);
    }
    idleTimeout.reset();
    const chunks = this.#chunksOf(response, idleTimeout);
    if (response.status >= 200 && response.status < 300) {
      return { url, status: response.status, headers: response.headers, chunks };
    }
    throw this.#refusal(response, parseObject(await textOf(chunks, PROBLEM_BYTES_MAX)));
  }

  readonly #sealedFetch: Fetch = async (url, init) => {
    const { sealedFetch } = await import('../../platform/transport/sealed-http/fetch.ts');
    return sealedFetch(this.base, url, init, this.#socketClass as typeof WebSocket | undefined);
  };

  async *#chunksOf({ body }: FetchResponse, idleTimeout: IdleTimeout): AsyncGenerator<Uint8Array, void> {
    try {
      for await (const chunk of body === null ? [] : iterated(body, idleTimeout.signal)) {
        idleTimeout.pause();
        yield chunk;
        idleTimeout.reset();
      }
      idleTimeout.signal.throwIfAborted();
    } catch (error) {
      throw this.#brokenOff(error, idleTimeout);
    } finally {
      idleTimeout.end();
    }
  }

  #failure(error: unknown, idleTimeout: IdleTimeout): unknown {
    if (error instanceof ClientError) return error;
    if (idleTimeout.isLost) return this.unreachable(`no response in ${idleTimeout.ms / 1_000} s`, error);
    if (idleTimeout.signal.aborted) return idleTimeout.signal.reason;
    // An encrypted connection could not be opened.
    if (error instanceof HearsayError && hasCode(error, ['Unreachable', 'DependencyMissing']))
      return new ClientError(error.code, error.message, { facts: error.facts, cause: error.cause });
    return this.unreachable(reasonOf(error), error);
  }

  /** Maps an error that occurs while reading the body. Errors of an in-process store pass through unchanged. */
  #brokenOff(error: unknown, idleTimeout: IdleTimeout): unknown {
    if (error instanceof HearsayError) return error;
    const failure = this.#failure(error, idleTimeout);
    if (!(failure instanceof ClientError) || idleTimeout.isLost) return failure;
    return truncated(this.base.href, reasonOf(error), error);
  }

  unreachable(why: string | undefined, cause?: unknown): ClientError {
    const { origin } = this.base;
    return new ClientError('Unreachable', `No node responds at ${origin}${inBrackets(why)}.`, {
      facts: { url: origin },
      cause,
    });
  }

  /** Converts an error response to a `ClientError`. */
  #refusal({ status, headers }: FetchResponse, problem: Readonly<Record<string, Json>> | undefined): ClientError {
    const { code, detail, facts } = problem ?? {};
    if (typeof code !== 'string' || typeof detail !== 'string') return this.#foreignError(status);
    return new ClientError(code, detail, {
      status,
      headers,
      facts: facts as Readonly<Record<string, unknown>> | undefined,
    });
  }

  /** Explains a response that no node has sent. It comes from a proxy, or from another kind of server. */
  #foreignError(status: number | null): ClientError {
    const { origin } = this.base;
    const [code, advice] = PROXY_ERRORS[status ?? 0] ?? ['AnswerInvalid', 'Check the URL and any proxy.'];
    const text =
      status === null || status === 404
        ? `The server at ${origin} is not a hearsay node.`
        : `A proxy or another server at ${origin} responded with status ${status}. ${advice}`;
    return new ClientError(code, text, { status, facts: { url: origin } });
  }
}

const NO_NODE = ['Unreachable', 'It got no response from the node.'] as const;
const TOO_SLOW = ['Unreachable', 'It stopped waiting for the node, which may still run the request.'] as const;
const LONG_HEAD = ['HeadersTooLarge', 'Raise its limit on the size of URLs and headers.'] as const;

/** The code and advice for the statuses that proxies send themselves. Those from 520 on are Cloudflare's. */
const PROXY_ERRORS: Readonly<Record<number, readonly [code: string, advice: string]>> = {
  408: ['RequestTimeout', 'The request did not arrive in time. Send it again.'],
  413: [
    'BodyTooLarge',
    'Raise its limit on request bodies to 8 MiB, or to 100 MiB for files (nginx: client_max_body_size).',
  ],
  414: LONG_HEAD,
  429: ['Overloaded', 'It limits the rate of requests. Try again later.'],
  431: LONG_HEAD,
  502: NO_NODE,
  503: NO_NODE,
  504: TOO_SLOW,
  520: NO_NODE,
  521: NO_NODE,
  522: NO_NODE,
  523: NO_NODE,
  524: TOO_SLOW,
};

/** The error for a response that ended early. */
export function truncated(url: string, why: string | undefined, cause?: unknown): ClientError {
  const { origin } = new URL(url);
  return new ClientError('Unreachable', `Truncated response from ${origin}${inBrackets(why)}.`, {
    facts: { url: origin, hasBegun: true },
    cause,
  });
}

const NOT_CONNECTED: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'UND_ERR_CONNECT_TIMEOUT',
]);

/** True if the node is down and certainly has not run the request: it says so, or no connection was made. */
export function isNotRun({ code, facts, cause }: ClientError): boolean {
  // `fetch` wraps the system's error, and node:http does not. A browser gives no reason.
  const error = cause as { code?: unknown; cause?: { code?: unknown } } | undefined;
  return facts['hasRun'] === false || (code === 'Unreachable' && NOT_CONNECTED.has(error?.cause?.code ?? error?.code));
}

const inBrackets = (text: string | undefined): string => (text === undefined ? '' : ` (${text})`);

/** A timer with a longer delay fires immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** An idle timeout. Its signal is aborted after `ms` without data, or when a signal in `outer` is aborted. */
class IdleTimeout {
  readonly ms: number;
  readonly #controller = new AbortController();
  readonly #stopListening: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** An upload may still report progress after its response. */
  #hasEnded = false;
  /** True if the timeout has fired. */
  isLost = false;

  constructor(outer: readonly (AbortSignal | undefined)[], ms: number) {
    this.ms = Math.min(ms, TIMER_MS_MAX);
    this.#stopListening = abortWith(this.#controller, ...outer);
    this.reset();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  reset(): void {
    this.pause();
    if (!this.signal.aborted && !this.#hasEnded) this.#timer = setTimeout(() => this.#lose(), this.ms);
  }

  /** Stops the timer while the reader processes a chunk, which may take any time. */
  pause(): void {
    clearTimeout(this.#timer);
  }

  end(): void {
    this.#hasEnded = true;
    this.pause();
    this.#stopListening();
  }

  #lose(): void {
    this.isLost = true;
    this.#controller.abort(new Error('silence'));
  }
}

async function* iterated(body: Chunks, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  if (!('getReader' in body)) return yield* body;
  // Some browsers' streams are not async iterable.
  const reader = body.getReader();
  let isDone = false;
  // Once the response has started, Node's `fetch` can lose its signal to garbage collection.
  const stopListening = onAbort(signal, () => void reader.cancel().catch(() => {}));
  try {
    for (;;) {
      const { done, value } = await reader.read();
      isDone = done;
      if (done) return;
      yield value;
    }
  } finally {
    stopListening();
    if (!isDone) await reader.cancel().catch(() => {});
  }
}

export async function textOf(chunks: AsyncIterable<Uint8Array>, bytesMax: number): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    if (bytes > bytesMax) {
      throw new ClientError('AnswerTooLarge', `The response exceeds ${bytesMax} bytes. Read it in parts.`, {
        facts: { limit: bytesMax },
      });
    }
    text += decoder.decode(chunk, { stream: true });
  }
  return text + decoder.decode();
}

/** Returns the result of `make`. Converts any error to `InvalidRequest`. */
function sendable<Made>(make: () => Made): Made {
  try {
    return make();
  } catch (error) {
    throw new ClientError('InvalidRequest', `Invalid request: ${reasonOf(error)}.`, { cause: error });
  }
}

/** Percent-encodes text for a URL. Throws `InvalidValue`. */
export function encoded(text: string): string {
  // A lone surrogate has no UTF-8 encoding.
  if (/\p{Surrogate}/u.test(text)) throw new ClientError('InvalidValue', 'Text has a lone surrogate.');
  return encodeURIComponent(text);
}

/** Encodes a key as a URL path segment. A leading `~` escapes `.`, `..` and the empty key (docs/backend/HTTP-API.md). */
export function keySegment(key: string): string {
  const needsMark = key === '' || key === '.' || key === '..' || key.startsWith('~');
  return encoded(needsMark ? `~${key}` : key);
}

/** Encodes the id of a member or a token. No id has a slash, and a proxy must not turn one into another route. */
export const idSegment = (id: string): string => encoded(String(id).replaceAll('/', '%2F'));

/** Throws `InvalidSpace` for a name that `fetch` would normalise away, and so address the default space. */
export function spacePath(name: string): string {
  if (typeof name === 'string' && !/^\.{0,2}$/.test(name)) return `/v1/spaces/${encoded(name)}`;
  throw new ClientError('InvalidSpace', `A space's name must be a string other than "", "." and "..".`);
}

function queryText(query: Query): string {
  const pairs = Object.entries(query).flatMap(([name, value]) => {
    if (value === undefined || value === false) return [];
    const values = typeof value === 'object' ? value : [String(value)];
    return values.map((each) => `${name}=${encoded(each)}`);
  });
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`;
}

export function parseObject(text: string): Readonly<Record<string, Json>> | undefined {
  try {
    const json = JSON.parse(text) as Json;
    const isObject = typeof json === 'object' && json !== null && !Array.isArray(json);
    return isObject ? (json as Record<string, Json>) : undefined;
  } catch {
    return undefined;
  }
}
