/**
 * Requests of the client, each to its end: the URL, the token, how long silence is borne, how large an answer may be, and
 * what an error means. On `fetch` as every platform has it, or on whatever is handed in with its shape: the command line
 * brings one of its own, and asks a store in its own process through another.
 *
 * Always true: a request ends, in an answer or in an error; what is buffered of an answer has a limit; a token goes to the
 * node it was given for, and to nobody a redirect names.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Json } from '../http/json.ts';
import { reasonOf } from '../system/network-reason.ts';

/** What is needed of `fetch`. */
export type Fetch = (url: string, init: FetchInit) => Promise<FetchResponse>;

export interface FetchInit {
  readonly method: string;
  readonly headers: Record<string, string>;
  readonly body?: string;
  readonly signal: AbortSignal;
  readonly redirect: 'error';
  readonly cache: 'no-store';
  readonly credentials: 'omit';
}

export interface FetchResponse {
  readonly status: number;
  readonly headers: { get(name: string): string | null };
  readonly body: Chunks | null;
}

export type Chunks = ReadableStream<Uint8Array> | AsyncIterable<Uint8Array>;

/**
 * What the client throws: the node's own errors, with their code and facts (docs/reference/ERRORS.md), and its own, `Unreachable`,
 * `AnswerInvalid` and `AnswerTooLarge`. `status` and `headers`: of the HTTP answer; null where none came.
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
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly signal?: AbortSignal | undefined;
  /** ms that the node was told it may take, beyond what is borne of silence anyhow. */
  readonly waitMs?: number | undefined;
  /** ms of silence that are borne instead, for streams that have a pulse of their own. */
  readonly silenceMs?: number | undefined;
}

export interface SenderOptions {
  /** `ht1_…`, as `hearsay token create` prints it; a node on this machine needs none. */
  readonly token?: string | undefined;
  /** Default: that of the platform. */
  readonly fetch?: Fetch | undefined;
  /** Ends everything that goes on through this client. */
  readonly signal?: AbortSignal | undefined;
  /** ms without a byte after which a node is taken for gone. Default 30,000. */
  readonly silenceMs?: number | undefined;
  /**
   * ms that one request may wait for other members; a longer `timeoutMs` is waited for in several. Default 240,000. Less where a proxy
   * gives up sooner on an answer that has not begun.
   */
  readonly waitMaxMs?: number | undefined;
  /** The largest answer that is read as a whole, in bytes. Default 32 MiB; the API's own limits are below that. */
  readonly answerBytesMax?: number | undefined;
}

/** An answer that was no error, of which the body is still to be read. */
export interface Opened {
  readonly status: number;
  readonly headers: FetchResponse['headers'];
  /** Throws `Unreachable` where it breaks off. To be iterated, or ended by its `return`. */
  readonly chunks: AsyncGenerator<Uint8Array, void>;
}

export const PORT_DEFAULT = 7717;
const SILENCE_MS = 30_000;
const ANSWER_BYTES_MAX = 32 * 2 ** 20;
/** Of an error; more is none of ours. */
const PROBLEM_BYTES_MAX = 2 ** 20;

/**
 * `localhost:7717`, `localhost`, `http://localhost:7717/` and the port alone, `7717`, alike; a path before `/v1` stays. Throws
 * `InvalidUrl`.
 */
export function nodeUrl(text: string): URL {
  const hasScheme = /^[a-z]+:\/\//i.test(text);
  // For URLs, 7717 is the address 0.0.30.37.
  const [, port] = /^:?(\d+)\/?$/.exec(text) ?? [];
  const withScheme = hasScheme ? text : `http://${port === undefined ? text : `127.0.0.1:${port}`}`;
  const url = URL.canParse(withScheme) ? new URL(withScheme) : undefined;
  const isPlain = url?.search === '' && url.hash === '' && url.username === '' && url.password === '';
  if (url === undefined || !isPlain || !/^https?:$/.test(url.protocol)) {
    throw new ClientError('InvalidUrl', `'${text}' is not the URL of a node, like http://127.0.0.1:7717`);
  }
  // Without a port, that of a node, not 80.
  if (!hasScheme && port === undefined && url.port === '' && !/:80(\/|$)/.test(text)) url.port = String(PORT_DEFAULT);
  return url;
}

export class Sender {
  readonly base: URL;
  readonly options: SenderOptions;

  constructor(url: string | URL, options: SenderOptions) {
    this.base = nodeUrl(String(url));
    if (options.token !== undefined && !/^[\u0021-\u007e]+$/.test(options.token)) {
      throw new ClientError('InvalidToken', 'a token is a line of ASCII that begins with ht1_');
    }
    this.options = options;
  }

  get token(): string | undefined {
    return this.options.token;
  }

  get signal(): AbortSignal | undefined {
    return this.options.signal;
  }

  /** The URL of a path, such as `/v1/status`. */
  urlOf(path: string, query: Query = {}): string {
    return this.base.origin + this.base.pathname.replace(/\/$/, '') + path + queryText(query);
  }

  /** The answer's JSON, an object, as it is. Throws `ClientError`, or the reason of a signal that was aborted. */
  async ask<Answer extends object>(method: string, path: string, options: SendOptions = {}) {
    const { headers, chunks } = await this.open(method, path, options);
    const text = await textOf(chunks, this.options.answerBytesMax ?? ANSWER_BYTES_MAX);
    const json = parseObject(text);
    if (json === undefined) throw this.#noNode();
    return { json: json as Answer, headers };
  }

  /** An answer to be read bit by bit. Throws as `ask`. */
  async open(method: string, path: string, options: SendOptions = {}): Promise<Opened> {
    const { query, body, headers = {}, signal, waitMs = 0 } = options;
    const { token, silenceMs = SILENCE_MS } = this.options;
    const url = this.urlOf(path, query);
    const request = {
      method,
      headers: {
        ...headers,
        ...(token !== undefined && { authorization: `Bearer ${token}` }),
        ...(body !== undefined && { 'content-type': 'application/json' }),
      },
      ...(body !== undefined && { body: sendable(() => JSON.stringify(body)) }),
    };
    const patience = new Patience(
      [signal, this.options.signal],
      options.silenceMs ?? silenceMs + (waitMs > 0 ? waitMs : 0),
    );
    let response: FetchResponse;
    try {
      patience.signal.throwIfAborted();
      response = await this.#fetch(url, {
        ...request,
        signal: patience.signal,
        redirect: 'error',
        cache: 'no-store',
        credentials: 'omit',
      });
    } catch (error) {
      patience.end();
      // What it does not even send, such as a header of other letters, `fetch` refuses as if the node were not there.
      sendable(() => typeof Request === 'function' && new Request(url, request));
      throw this.#failure(error, patience);
    }
    patience.heard();
    const chunks = this.#chunksOf(response, patience);
    if (response.status >= 200 && response.status < 300) {
      return { status: response.status, headers: response.headers, chunks };
    }
    throw this.#refusal(response, parseObject(await textOf(chunks, PROBLEM_BYTES_MAX)));
  }

  #fetch(url: string, init: FetchInit): Promise<FetchResponse> {
    // Called as a function of nobody: a browser's `fetch` refuses to be a method.
    const given = this.options.fetch;
    return given === undefined ? fetch(url, init) : given(url, init);
  }

  async *#chunksOf({ body }: FetchResponse, patience: Patience): AsyncGenerator<Uint8Array, void> {
    try {
      for await (const chunk of body === null ? [] : iterated(body, patience.signal)) {
        patience.pause();
        yield chunk;
        patience.heard();
      }
      patience.signal.throwIfAborted();
    } catch (error) {
      throw this.#brokenOff(error, patience);
    } finally {
      patience.end();
    }
  }

  #failure(error: unknown, patience: Patience): unknown {
    if (error instanceof ClientError) return error;
    if (patience.isLost) return this.unreachable(`no answer within ${patience.ms / 1_000} s`, error);
    if (patience.signal.aborted) return patience.signal.reason;
    return this.unreachable(reasonOf(error), error);
  }

  /** What breaks an answer that has begun: of a store in this process, the error itself. */
  #brokenOff(error: unknown, patience: Patience): unknown {
    if (error instanceof HearsayError) return error;
    const failure = this.#failure(error, patience);
    if (!(failure instanceof ClientError) || patience.isLost) return failure;
    const { origin } = this.base;
    return new ClientError('Unreachable', `the answer of ${origin} broke off${inBrackets(reasonOf(error))}`, {
      facts: { url: origin, hasBegun: true },
      cause: error,
    });
  }

  unreachable(why: string | undefined, cause?: unknown): ClientError {
    const { origin } = this.base;
    return new ClientError('Unreachable', `no node answers at ${origin}${inBrackets(why)}`, {
      facts: { url: origin },
      cause,
    });
  }

  /** What an answer other than the one asked for means. */
  #refusal({ status, headers }: FetchResponse, problem: Readonly<Record<string, Json>> | undefined): ClientError {
    const { code, detail, facts } = problem ?? {};
    if (typeof code !== 'string' || typeof detail !== 'string') return this.#noNode(status);
    return new ClientError(code, detail, {
      status,
      headers,
      facts: facts as Readonly<Record<string, unknown>> | undefined,
    });
  }

  #noNode(status: number | null = null): ClientError {
    const text = `what answers at ${this.base.origin} is not a hearsay node`;
    return new ClientError('AnswerInvalid', text, { status, facts: { url: this.base.origin } });
  }
}

const inBrackets = (text: string | undefined): string => (text === undefined ? '' : ` (${text})`);

/** A timer that is set for longer goes off at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** How long silence is borne: a signal that is aborted after `ms` without a word, or when one of `outer` is. */
class Patience {
  readonly ms: number;
  readonly #controller = new AbortController();
  readonly #outer: readonly AbortSignal[];
  readonly #abort: (this: AbortSignal) => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** It was lost to silence. */
  isLost = false;

  constructor(outer: readonly (AbortSignal | undefined)[], ms: number) {
    this.ms = Math.min(ms, TIMER_MS_MAX);
    const controller = this.#controller;
    this.#abort = function (): void {
      controller.abort(this.reason);
    };
    this.#outer = outer.filter((signal) => signal !== undefined);
    for (const signal of this.#outer) {
      if (signal.aborted) controller.abort(signal.reason);
      else signal.addEventListener('abort', this.#abort);
    }
    this.heard();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  heard(): void {
    this.pause();
    if (!this.signal.aborted) this.#timer = setTimeout(() => this.#lose(), this.ms);
  }

  /** It is the reader's turn, and the reader may take its time. */
  pause(): void {
    clearTimeout(this.#timer);
  }

  end(): void {
    this.pause();
    for (const signal of this.#outer) signal.removeEventListener('abort', this.#abort);
  }

  #lose(): void {
    this.isLost = true;
    this.#controller.abort(new Error('silence'));
  }
}

async function* iterated(body: Chunks, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  if (!('getReader' in body)) return yield* body;
  // Not every browser's streams can be iterated.
  const reader = body.getReader();
  let isDone = false;
  // Node's `fetch` forgets its signal, after some garbage collection, once the answer has begun.
  const leave = (): void => void reader.cancel().catch(() => {});
  signal.addEventListener('abort', leave);
  if (signal.aborted) leave();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      isDone = done;
      if (done) return;
      yield value;
    }
  } finally {
    signal.removeEventListener('abort', leave);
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
      throw new ClientError('AnswerTooLarge', `the answer is over the limit of ${bytesMax} bytes: read it in parts`, {
        facts: { limit: bytesMax },
      });
    }
    text += decoder.decode(chunk, { stream: true });
  }
  return text + decoder.decode();
}

/** What `make` gives. Throws `InvalidRequest` where it throws. */
function sendable<Made>(make: () => Made): Made {
  try {
    return make();
  } catch (error) {
    throw new ClientError('InvalidRequest', `this cannot be sent: ${reasonOf(error)}`, { cause: error });
  }
}

/** Text as a part of a URL. Throws `InvalidValue`. */
export function encoded(text: string): string {
  // It has no UTF-8.
  if (/\p{Surrogate}/u.test(text)) throw new ClientError('InvalidValue', 'a lone surrogate');
  return encodeURIComponent(text);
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
