/**
 * `hearsay/client`: a client for a node's HTTP API. It runs in Node, Deno, Bun and browsers.
 *
 *     const client = new Client('http://nas.lan:7717', { token });
 *     await client.register('greeting').set('hello', { w: 'quorum' });
 *     for await (const item of client.watch('user:')) …
 *
 * With a list of URLs, the client moves to the next node when one is down (failover.ts).
 *
 * A client holds no connection, so it is cheap to create and needs no closing. Values are exactly those of the
 * library, including bigints, dates and bytes. Errors are `ClientError`, with the codes in docs/reference/ERRORS.md. An
 * aborted call throws the reason of its signal.
 */
import type { Value } from '../../../crdts/encoding/value.ts';
import { checkOptionNames } from '../../../crdts/handles/misplaced-options.ts';
import { fromJson, type Json } from '../http/json.ts';
import { sentJson } from './body.ts';
import type { AgreementReport, InitOptions, RecoverOptions } from '../../runtime/coordination/operator.ts';
import type { FeedOptions, OpenFeed } from '../../runtime/feed/contract.ts';
import { withOwnSignal } from '../../platform/system/abort.ts';
import type { RecoveryOptions, RecoveryStatus } from '../types/recovery.ts';
import type { Finding } from '../diagnosis/diagnosis.ts';
import type {
  IssuedToken,
  LeafPage,
  ListedToken,
  MadeToken,
  Member,
  Rights,
  Status,
  TokenMode,
  Topology,
  Usage,
} from '../types/responses.ts';
import { isExposed } from '../../platform/transport/sealed-http/contract.ts';
import { lazyFeed, type RemoteFeeds, remoteFeeds } from './feeds.ts';
import type { CallOptions } from './requests.ts';
import { ClientError, idSegment, type SenderOptions, type SendOptions, textOf } from './http.ts';
import { Sender } from './sender.ts';
import { ShardedKeys } from './sharded.ts';
import { RemoteSpace, type ReportPage } from './space.ts';
import { RemoteSpaces } from './spaces.ts';
import type { SocketClass } from './watch.ts';

export interface ClientOptions extends SenderOptions {
  /**
   * The WebSocket class for `watch` with `transport: 'websocket'`, and for encrypted requests to an `http` URL. Default: the global
   * one. In Node, encrypted requests use the package `ws`.
   */
  readonly WebSocket?: SocketClass | undefined;
}

const OPTION_NAMES: readonly (keyof ClientOptions)[] = [
  'token',
  'fetch',
  'signal',
  'silenceMs',
  'waitMaxMs',
  'retryWrites',
  'answerBytesMax',
  'WebSocket',
];

export interface TokenOptions {
  /** A human-readable label of at most 64 characters. */
  readonly name: string;
  readonly mode: TokenMode;
  /** The key prefixes that the token covers. Default: all keys. */
  readonly prefixes?: readonly string[] | undefined;
  /** Wall-clock time at which the token expires. The default, null, means never. */
  readonly expiresMs?: number | null | undefined;
}

export interface IssueOptions {
  /** The application's id of the user: 1–255 bytes of UTF-8, without control characters. */
  readonly user: string;
  /** Key prefixes that the user may read. `read` and `write` together have up to 100. Default: none. */
  readonly read?: readonly string[] | undefined;
  /** Key prefixes that the user may read and write. */
  readonly write?: readonly string[] | undefined;
  /** The life of the token, at most 30 days. Default: one hour. */
  readonly ttlMs?: number | undefined;
  /** The size quota. Default: none. */
  readonly quotaBytes?: number | undefined;
  /** Up to 100 named spaces, or prefixes of their names, such as `{ name: 'team:7', mode: 'write' }`. */
  readonly spaces?:
    | readonly ({ readonly mode: 'read' | 'write'; readonly keys?: readonly string[] | undefined } & (
        | { readonly name: string }
        | { readonly prefix: string }
      ))[]
    | undefined;
  /** How many spaces each member creates for this user, 0–10,000. Default: 100 with `spaces`, otherwise 1,000. */
  readonly spacesMax?: number | undefined;
  /** Your own claims for write rules, as a JSON object such as `{ role: 'admin' }`. The user can read them. */
  readonly claims?: { readonly [name: string]: unknown } | undefined;
}

/** The operator's calls, as in `store.agreement`. Each resolves to the status, and all but `status` need mode admin. */
export interface RemoteAgreement {
  status(options?: CallOptions): Promise<AgreementReport>;
  init(options?: InitOptions & CallOptions): Promise<AgreementReport>;
  recover(options: RecoverOptions & CallOptions): Promise<AgreementReport>;
  setVoters(ids: readonly string[], options?: CallOptions): Promise<AgreementReport>;
}

/** The operator's calls, as in `store.recovery`. They need mode admin, and resolve to the window, or null without one. */
export interface RemoteRecovery {
  status(options?: CallOptions): Promise<RecoveryStatus | null>;
  open(options?: RecoveryOptions & CallOptions): Promise<RecoveryStatus | null>;
  close(options?: CallOptions): Promise<RecoveryStatus | null>;
  decline(options?: CallOptions): Promise<RecoveryStatus | null>;
  resume(user: string, options?: CallOptions): Promise<RecoveryStatus | null>;
}

/** The node ends these calls after about 30 seconds. */
const AGREEMENT_MS = 30_000;

/** The text has about 100 lines, plus 15 for each of up to 100 members. */
const METRICS_BYTES_MAX = 8 * 2 ** 20;

/** The longest that a node takes to leave without a timeout. */
const LEAVE_WAIT_MS = 7 * 86_400_000;

export class Client extends RemoteSpace {
  /** Enables, lists and deletes named spaces. */
  readonly spaces: RemoteSpaces = new RemoteSpaces(this);
  readonly #sender: Sender;
  readonly #socketClass: SocketClass | undefined;

  /** Takes the URL of a node, or a list of nodes of one cluster. Makes no request. Throws `InvalidUrl`, `InvalidToken`, `InvalidOption`. */
  constructor(url: string | URL | readonly (string | URL)[], options: ClientOptions = {}) {
    checkOptionNames(options, OPTION_NAMES);
    const { WebSocket, ...senderOptions } = options;
    const sender = Sender.to([url].flat(), senderOptions, WebSocket);
    super(sender, WebSocket);
    this.#sender = sender;
    this.#socketClass = WebSocket;
  }

  /** The URL of the node in use. */
  get url(): URL {
    return new URL(this.#sender.base);
  }

  // ---------------------------------------------------------------- named spaces (docs/apps/SPACES.md)

  /** Returns the data API of a named space. Makes no request: a space is created by its first write. */
  space(name: string): RemoteSpace {
    return new RemoteSpace(this.#sender.in(name), this.#socketClass);
  }

  /** Spreads keys over `count` spaces, 1–65,536. Another count is another key space. Throws `InvalidOption`. */
  sharded(name: string, count: number): ShardedKeys {
    return new ShardedKeys(name, count, (space) => this.#sender.in(space));
  }

  // ---------------------------------------------------------------- change feeds (docs/backend/FEED.md)

  /** Returns a named, durable consumer of the cluster's changes, as `store.feed` does. It connects on the first `next`. */
  readonly feed = ((name: string, options?: FeedOptions) => lazyFeed(this.#sender, name, options)) as OpenFeed;

  get feeds(): RemoteFeeds {
    return remoteFeeds(this.#sender);
  }

  // ---------------------------------------------------------------- agreement (docs/backend/AGREEMENT.md)

  get agreement(): RemoteAgreement {
    const send = (
      method: string,
      path: string,
      { signal, ...body }: CallOptions & InitOptions = {},
    ): Promise<AgreementReport> => this.#ask(method, `/v1/agreement/${path}`, { body, signal, waitMs: AGREEMENT_MS });
    return {
      status: ({ signal } = {}) => this.#ask('GET', '/v1/agreement', { signal }),
      init: (options) => send('POST', 'init', options),
      recover: (options) => send('POST', 'recover', options),
      setVoters: (voters, options) => send('PUT', 'voters', { ...withOwnSignal(options), voters }),
    };
  }

  // ---------------------------------------------------------------- the node and its cluster

  /** Checks that the node is running. Needs no token. */
  health({ signal }: CallOptions = {}): Promise<{ readonly status: string }> {
    return this.#ask('GET', '/healthz', { signal });
  }

  /**
   * Checks that the node is ready for requests. False before it has reached a member and while it closes. Needs no
   * token.
   */
  async ready({ signal }: CallOptions = {}): Promise<boolean> {
    try {
      await this.#ask('GET', '/readyz', { signal });
      return true;
    } catch (error) {
      if (error instanceof ClientError && error.code === 'NotReady') return false;
      throw error;
    }
  }

  /** Returns the OpenAPI 3.1 document. Needs no token. */
  openapi({ signal }: CallOptions = {}): Promise<object> {
    return this.#ask('GET', '/v1/openapi.json', { signal });
  }

  /** Throws `VersionMismatch` for a node before 0.6.0, whose status lacks fields that callers rely on. */
  async status({ signal }: CallOptions = {}): Promise<Status> {
    const status = await this.#ask<Status>('GET', '/v1/status', { signal });
    // Neither a directory nor a leaf of one named space states a release.
    if (status.release !== undefined || status.state === 'read-only' || 'space' in status) return status;
    const text = `The node at ${this.url.origin} runs hearsay 0.5.0 or earlier. Upgrade it to 0.6.0, with the command of that release.`;
    throw new ClientError('VersionMismatch', text);
  }

  /** Returns the number of keys and the size on disk. */
  usage({ signal }: CallOptions = {}): Promise<Usage> {
    return this.#ask('GET', '/v1/usage', { signal });
  }

  /** Returns the metrics in Prometheus text format. Throws `DependencyMissing` if the node lacks prom-client. */
  async metrics({ signal }: CallOptions = {}): Promise<string> {
    return textOf((await this.#sender.open('GET', '/metrics', { signal })).chunks, METRICS_BYTES_MAX);
  }

  /** Returns the node's problems and suggested fixes. `omitted` counts those beyond the first 50 of a check. */
  doctor({ signal }: CallOptions = {}): Promise<{ readonly items: readonly Finding[]; readonly omitted: number }> {
    return this.#ask('GET', '/v1/doctor', { signal });
  }

  /** Returns one page of the connected leaves, oldest connection first. `search` selects those that contain a text. */
  leaves({
    signal,
    ...query
  }: ReportPage & CallOptions & { readonly search?: string | undefined } = {}): Promise<LeafPage> {
    return this.#ask('GET', '/v1/leaves', { query, signal });
  }

  /** The window in which devices return what a restored cluster lacks. See docs/lan/RECOVERY.md. */
  get recovery(): RemoteRecovery {
    const send = async (method: string, options: SendOptions, path = '/v1/recovery'): Promise<RecoveryStatus | null> =>
      (await this.#ask<{ recovery: RecoveryStatus | null }>(method, path, options)).recovery;
    return {
      status: ({ signal } = {}) => send('GET', { signal }),
      open: (options = {}) => {
        const { signal, ...body } = withOwnSignal(options);
        return send('PUT', { body, signal });
      },
      close: ({ signal } = {}) => send('DELETE', { signal }),
      decline: ({ signal } = {}) => send('POST', { signal }, '/v1/recovery/decline'),
      resume: (user, { signal } = {}) => send('POST', { body: { user }, signal }, '/v1/recovery/resume'),
    };
  }

  /** Returns all current and former members. */
  async members({ signal }: CallOptions = {}): Promise<readonly Member[]> {
    return (await this.#ask<{ items: readonly Member[] }>('GET', '/v1/members', { signal })).items;
  }

  /** Returns the members that each connected member cannot reach. The list is empty on a leaf. */
  topology({ signal }: CallOptions = {}): Promise<Topology> {
    return this.#ask('GET', '/v1/topology', { signal });
  }

  /** Removes a member permanently, by id. `isForced` allows removing a connected member, or the last holder of spaces. */
  removeMember(
    node: string,
    { isForced, signal }: CallOptions & { readonly isForced?: boolean | undefined } = {},
  ): Promise<{ readonly node: string; readonly status: string }> {
    return this.#ask('DELETE', `/v1/members/${idSegment(node)}`, { query: { force: isForced }, signal });
  }

  /**
   * Makes the node leave its cluster. Resolves once the other members have all its data. The node then stops. Without
   * `timeoutMs`, it waits for as long as data moves. Throws `InvalidOption` if the client has several URLs.
   */
  leave({ timeoutMs, signal }: CallOptions & { readonly timeoutMs?: number | undefined } = {}): Promise<{
    readonly node: string;
    readonly status: string;
  }> {
    return this.#ask('POST', '/v1/leave', { body: { timeoutMs }, waitMs: timeoutMs ?? LEAVE_WAIT_MS, signal });
  }

  /**
   * Returns a URL from which a browser can download a full backup without a token. It works once, within a minute. Throws
   * `InvalidUrl` if the node's URL is neither `https` nor loopback. Use `backup` there.
   */
  async backupUrl({ signal }: CallOptions = {}): Promise<string> {
    const { url, json } = await this.#sender.ask<{ ticket: string }>('POST', '/v1/backup-tickets', {
      body: {},
      signal,
    });
    if (isExposed(url))
      throw new ClientError('InvalidUrl', 'A link would send the backup in clear text. Use backup(), or an https URL.');
    // Only the node that issued the ticket knows it.
    return new URL(`backup-download?ticket=${json.ticket}`, url).href;
  }

  // ---------------------------------------------------------------- tokens

  /** Returns what this client may do. */
  rights({ signal }: CallOptions = {}): Promise<Rights> {
    return this.#ask('GET', '/v1/rights', { signal });
  }

  async tokens({ signal }: CallOptions = {}): Promise<readonly ListedToken[]> {
    return (await this.#ask<{ items: readonly ListedToken[] }>('GET', '/v1/tokens', { signal })).items;
  }

  createToken(options: TokenOptions, { signal }: CallOptions = {}): Promise<MadeToken> {
    return this.#ask('POST', '/v1/tokens', { body: options, signal });
  }

  revokeToken(id: string, { signal }: CallOptions = {}): Promise<{ readonly id: string; readonly isRevoked: boolean }> {
    return this.#ask('DELETE', `/v1/tokens/${idSegment(id)}`, { signal });
  }

  /** Issues a token to a user. The node stores nothing, and `tokens` does not list it. */
  issueToken(options: IssueOptions, { signal }: CallOptions = {}): Promise<IssuedToken> {
    return this.#ask('POST', '/v1/user-tokens', { body: options, signal });
  }

  /** Revokes all tokens that were issued to the user so far. It takes two seconds. Tokens issued afterwards work. */
  revokeUser(
    user: string,
    { signal }: CallOptions = {},
  ): Promise<{ readonly user: string; readonly isRevoked: boolean }> {
    return this.#ask('POST', '/v1/user-tokens/revoke', { body: { user }, signal });
  }

  /**
   * Runs one of the app's server functions as the token's user, and returns its result. `Result` is not checked. Like
   * any write, a call that may have run is not repeated.
   */
  async call<Result = Value | undefined>(name: string, input?: Value, { signal }: CallOptions = {}): Promise<Result> {
    const body = input === undefined ? { name } : { name, input: sentJson(input) };
    const { result } = await this.#ask<{ result?: Json }>('POST', '/v1/call', { body, signal });
    return (result === undefined ? undefined : fromJson(result)) as Result;
  }

  async #ask<Answer extends object>(method: string, path: string, options: SendOptions): Promise<Answer> {
    return (await this.request<Answer>(method, path, options)).json;
  }
}
