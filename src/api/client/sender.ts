/** Sends the requests of one space. All senders of a client share its choice of a node (failover.ts). */
import { hasCode } from '../../../crdts/errors/error.ts';
import { isJwt, SIGN_IN_PATH } from '../../platform/auth/jwt.ts';
import type { IssuedToken } from '../types/responses.ts';
import { Failover, type RequestKind } from './failover.ts';
import {
  type Answered,
  ClientError,
  Endpoint,
  type Opened,
  type Query,
  type SenderOptions,
  type SendOptions,
  spacePath,
} from './http.ts';
import { checkToken, Renewal } from './renewal.ts';

/** POST routes that change nothing. They take a body because their input can be too long for a URL. */
const READING_POST = /^\/v1\/(spaces\/[^/]+\/)?(backup|compare|differences|digests|index|rows)$/;

export const OPERATION_HEADER = 'idempotency-key';

/** Begins a key that only guards against a browser's own repeat. The caller has not asked for a retry at another node. */
export const RESEND_KEY_START = 'resend-';

/** The routes whose writes take an idempotency key. */
export const KEY_PATH = /^\/v1\/(spaces\/[^/]+\/)?(keys\/|rows\/|batch$)/;

/** The requests of feed sessions can be repeated. If a repeat opens a second session, the unused one expires. */
const FEED_SESSIONS = '/v1/feed-sessions';

/** Irreversible operations on the node that receives them. The client must not be the one to choose that node. */
const ONE_NODE_ONLY: ReadonlySet<string> = new Set(['/v1/leave', '/v1/agreement/recover']);

export class Sender {
  readonly #failover: Failover;
  /** What replaces `/v1/` in paths. */
  readonly #root: string;
  /** Undefined if the token never changes. */
  readonly #renewal: Renewal | undefined;

  private constructor(failover: Failover, root: string, renewal: Renewal | undefined) {
    this.#renewal = renewal;
    this.#failover = failover;
    this.#root = root;
  }

  /** Returns the sender for the default space. Throws `InvalidUrl`, `InvalidToken`. */
  static to(urls: readonly (string | URL)[], options: SenderOptions, socketClass?: unknown): Sender {
    const { token } = options;
    const failover = new Failover(urls.map((url) => new Endpoint(url, options, () => sender.token, socketClass)));
    if (typeof token !== 'function' && token !== undefined) checkToken(token);
    const fetchToken = typeof token === 'function' ? token : token && isJwt(token) ? () => token : undefined;
    const exchange = async (jwt: string): Promise<IssuedToken> => {
      const { json } = await failover.send('read', options.signal, (node, cancelled) =>
        node.ask<IssuedToken>('POST', SIGN_IN_PATH, { body: { token: jwt }, cancelled }),
      );
      return json;
    };
    const sender: Sender = new Sender(failover, '/v1/', fetchToken && new Renewal(fetchToken, exchange));
    return sender;
  }

  /** Returns a sender whose paths under `/v1/` address a named space. Throws `InvalidSpace`. */
  in(space: string): Sender {
    return new Sender(this.#failover, `${spacePath(space)}/`, this.#renewal);
  }

  /** The URL of the node in use. */
  get base(): URL {
    return this.#failover.current.base;
  }

  get options(): SenderOptions {
    return this.#failover.current.options;
  }

  /** The token to send. If it is renewed, it is current only after `urlOf` or a request. */
  get token(): string | undefined {
    return this.#renewal === undefined ? (this.options.token as string | undefined) : this.#renewal.token;
  }

  get signal(): AbortSignal | undefined {
    return this.options.signal;
  }

  /** Returns the full URL for a path such as `/v1/watch`. With several nodes, it first finds one that responds. */
  async urlOf(path: string, query: Query, signal: AbortSignal): Promise<string> {
    if (this.#renewal !== undefined) await this.#renewal.ready(signal);
    return (await this.#failover.choose(signal)).urlOf(this.#inSpace(path), query);
  }

  /** Returns the response's JSON object, not decoded. Throws `ClientError`, or the reason of an aborted signal. */
  ask<Answer extends object>(method: string, path: string, options: SendOptions = {}): Promise<Answered<Answer>> {
    return this.#send(method, path, options, (node, cancelled) =>
      node.ask<Answer>(method, this.#inSpace(path), { ...options, cancelled }),
    );
  }

  /** Returns a response whose body is streamed. Throws like `ask`. */
  open(method: string, path: string, options: SendOptions = {}): Promise<Opened> {
    return this.#send(method, path, options, (node, cancelled) =>
      node.open(method, this.#inSpace(path), { ...options, cancelled }),
    );
  }

  /** Sends later requests to the next node, if there is one. */
  moveOn(): void {
    this.#failover.moveOn(this.#failover.current);
  }

  unreachable(why: string | undefined, cause?: unknown): ClientError {
    return this.#failover.current.unreachable(why, cause);
  }

  async #send<Result>(
    method: string,
    path: string,
    { signal, upload, headers }: SendOptions,
    attempt: (node: Endpoint, cancelled?: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    if (ONE_NODE_ONLY.has(path) && this.#failover.nodes.length > 1)
      throw new ClientError('InvalidOption', `${path} acts on one node. Use a client that has only that node's URL.`);
    const mayRetry =
      this.options.retryWrites === true && headers?.[OPERATION_HEADER]?.startsWith(RESEND_KEY_START) === false;
    try {
      const send = (): Promise<Result> => this.#failover.send(kindOf(method, path, mayRetry), signal, attempt);
      return await (this.#renewal === undefined ? send() : renewing(this.#renewal, send, signal, upload ? 0 : 1));
    } catch (error) {
      // The client's signal also aborts the probes, which then look like nodes that are down.
      if (error instanceof ClientError && error.code === 'Unreachable') this.signal?.throwIfAborted();
      throw error;
    }
  }

  #inSpace(path: string): string {
    return path.replace(/^\/v1\//, this.#root);
  }
}

/** A node refuses a token before it runs the request, so the request can be repeated. An upload's stream cannot. */
async function renewing<Result>(
  renewal: Renewal,
  send: () => Promise<Result>,
  signal: AbortSignal | undefined,
  retryCount: number,
): Promise<Result> {
  await renewal.ready(signal, retryCount === 0);
  const { token } = renewal;
  try {
    return await send();
  } catch (error) {
    if (!hasCode(error, ['TokenExpired', 'TokenRevoked', 'TokenRefused'])) throw error;
    renewal.drop(token);
    if (retryCount === 0) throw error;
    return renewing(renewal, send, signal, retryCount - 1);
  }
}

function kindOf(method: string, path: string, mayRetry: boolean): RequestKind {
  if (method === 'GET' || method === 'HEAD' || READING_POST.test(path) || path.startsWith(FEED_SESSIONS)) return 'read';
  if (mayRetry && KEY_PATH.test(path)) return 'keyed write';
  return path === '/v1/agreement/tries' ? 'try' : 'write';
}
