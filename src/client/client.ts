/**
 * `hearsay/client`: a client for a node's HTTP API. It runs in Node, Deno, Bun and browsers.
 *
 *     const client = new Client('http://nas.lan:7717', { token });
 *     await client.register('greeting').set('hello', { w: 'quorum' });
 *     for await (const item of client.watch('user:')) …
 *
 * A client holds no connection, so it is cheap to create and needs no closing. Values are exactly those of the
 * library, including bigints, dates and bytes. Errors are `ClientError`, with the codes in docs/reference/ERRORS.md. An
 * aborted call throws the reason of its signal.
 */
import { fromAnswer, type Json, toJson } from '../http/json.ts';
import type { Storable, Value } from '../../crdts/value.ts';
import type { AgreedKey, HeldLock, LeaseHandle, LockOptions, Queue } from '../coordination/coordination.ts';
import type { AgreementReport, InitOptions, RecoverOptions } from '../coordination/operator.ts';
import type {
  BucketDigests,
  ClockAnswer as Clock,
  Comparison,
  Differences,
  ExplainOptions,
  Explanation,
  FindOptions,
  Found,
  PendingDeletes,
  RecordDigests,
  VerifyEvent,
} from '../inspect/reports.ts';
import type {
  Copies,
  ExportedItem,
  Finding,
  ImportResult,
  LeafPage,
  ListedKey,
  IssuedToken,
  ListedToken,
  MadeToken,
  Member,
  Page,
  Resolution,
  Rights,
  Status,
  TokenMode,
  Topology,
  Usage,
  Written,
} from './shapes.ts';
import { lazyHandle, loaded } from './coordinating.ts';
import { eventsOf, type ServerEvent } from './events.ts';
import {
  type BiasOption,
  keySegment,
  type RemoteCounter,
  type RemoteFlag,
  type RemoteList,
  type RemoteMap,
  RemotePlace,
  type RemoteRegister,
  type RemoteSet,
} from './places.ts';
import {
  type CallOptions,
  type PageOptions,
  pagesOf,
  PlainRequests,
  type Requests,
  SessionRequests,
} from './requests.ts';
import { ClientError, encoded, Sender, type SenderOptions, type SendOptions, textOf } from './http.ts';
import { ask } from './waits.ts';
import { type SocketClass, watch, type WatchItem, type WatchOptions } from './watch.ts';

export interface ClientOptions extends SenderOptions {
  /** The WebSocket class for `watch` with `transport: 'websocket'`. Default: the global one. */
  readonly WebSocket?: SocketClass | undefined;
}

/** The key accessors shared by a client and its sessions. */
class Keys {
  readonly #requests: Requests;

  constructor(requests: Requests) {
    this.#requests = requests;
  }

  /** Returns a handle for everything under one key. */
  key(key: string): RemotePlace {
    return new RemotePlace(this.#requests, key);
  }

  register<T extends Storable<T> = Value>(key: string): RemoteRegister<T> {
    return this.key(key).register<T>();
  }

  counter(key: string): RemoteCounter {
    return this.key(key).counter();
  }

  flag(key: string, options?: BiasOption): RemoteFlag {
    return this.key(key).flag(options);
  }

  set<T extends Storable<T> = Value>(key: string, options?: BiasOption): RemoteSet<T> {
    return this.key(key).set<T>(options);
  }

  list<T extends Storable<T> = Value>(key: string): RemoteList<T> {
    return this.key(key).list<T>();
  }

  map(key: string): RemoteMap {
    return this.key(key).map();
  }
}

/** A session sees its own earlier writes and reads, on any member. Its requests run one at a time. */
export class RemoteSession extends Keys {
  readonly #requests: SessionRequests;

  constructor(requests: SessionRequests) {
    super(requests);
    this.#requests = requests;
  }

  /**
   * Pass it to `client.session(token)` to continue elsewhere. For a new session, undefined until the first response.
   */
  get token(): string | undefined {
    return this.#requests.token;
  }
}

export interface ListOptions extends PageOptions, CallOptions {
  /** Include values. Default: false. */
  readonly hasValues?: boolean | undefined;
}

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
  /** Key prefixes that the user may read. `read` and `write` together need 1–100 prefixes, or 0 with `spaces`. */
  readonly read?: readonly string[] | undefined;
  /** Key prefixes that the user may read and write. */
  readonly write?: readonly string[] | undefined;
  /** The life of the token, at most 30 days. Default: one hour. */
  readonly ttlMs?: number | undefined;
  /** The size quota. Default: none. */
  readonly quotaBytes?: number | undefined;
  /** Up to 100 named spaces, or prefixes of their names, such as `{ name: 'team:7', mode: 'write' }`. */
  readonly spaces?:
    | readonly ({ readonly mode: 'read' | 'write' } & ({ readonly name: string } | { readonly prefix: string }))[]
    | undefined;
  /** How many spaces each member creates for this user, 0–10,000. Default: 100. */
  readonly spacesMax?: number | undefined;
}

/** Selects one page of a report. */
export interface ReportPage {
  /** The `next` value of the previous page. */
  readonly after?: string | undefined;
  /** The maximum number of items, 1–1,000. Default: 100. */
  readonly limit?: number | undefined;
}

/** The operator's calls, as in `store.agreement`. Each resolves to the status, and all but `status` need mode admin. */
export interface RemoteAgreement {
  status(options?: CallOptions): Promise<AgreementReport>;
  init(options?: InitOptions & CallOptions): Promise<AgreementReport>;
  recover(options: RecoverOptions & CallOptions): Promise<AgreementReport>;
  setVoters(ids: readonly string[], options?: CallOptions): Promise<AgreementReport>;
}

/** The node ends these calls after about 30 seconds. */
const AGREEMENT_MS = 30_000;

/** The text has about 100 lines, plus 15 for each of up to 100 members. */
const METRICS_BYTES_MAX = 8 * 2 ** 20;

/** The node sends no events while it fetches corrupt data from other members. */
const REPAIR_MS = 120_000;

/** The same as the library's default. */
const LEAVE_TIMEOUT_MS = 30_000;

export class Client extends Keys {
  readonly #sender: Sender;
  readonly #socketClass: SocketClass | undefined;

  /** Makes no request. Throws `InvalidUrl`, `InvalidToken`. */
  constructor(url: string | URL, { WebSocket, ...options }: ClientOptions = {}) {
    const sender = new Sender(url, options);
    super(new PlainRequests(sender));
    this.#sender = sender;
    this.#socketClass = WebSocket;
  }

  get url(): URL {
    return new URL(this.#sender.base);
  }

  /** Starts a session, or continues the one that `token` came from. */
  session(token?: string): RemoteSession {
    return new RemoteSession(new SessionRequests(this.#sender, token));
  }

  // ---------------------------------------------------------------- listing and watching

  /** Lists the keys that begin with `prefix`, one item for each type under a key. Makes one request per page. */
  async *keys(prefix = '', options: ListOptions = {}): AsyncGenerator<ListedKey, void> {
    for await (const { items } of this.keyPages(prefix, options)) yield* items;
  }

  /** Like `keys`, but yields whole pages with their cursors, so that a listing can be resumed later. */
  async *keyPages(
    prefix = '',
    { hasValues, signal, ...options }: ListOptions = {},
  ): AsyncGenerator<Page<ListedKey>, void> {
    const pages = pagesOf<ListedKey & { readonly value?: Json }>(
      (query) =>
        this.#ask('GET', '/v1/keys', {
          query: { prefix: prefix || undefined, values: hasValues, ...query },
          signal,
        }),
      options,
      (items) => new Set(items.map(({ key }) => key)).size,
    );
    for await (const { items, next } of pages) yield { items: items.map(listedOf), next };
  }

  /**
   * Yields changes under a prefix until the signal is aborted or the loop exits. Reconnects automatically. Throws the
   * node's error if it rejects the watch, and `Unreachable` if the first connection fails.
   */
  watch(prefix = '', options: WatchOptions = {}): AsyncGenerator<WatchItem, void> {
    return watch(this.#sender, prefix, options, this.#socketClass);
  }

  // ---------------------------------------------------------------- agreement (docs/guides/AGREEMENT.md)

  /** Returns a handle for a linearizable key. Its local view is that of the node. */
  agreed<T extends Storable<T> = Value>(key: string): AgreedKey<T> {
    return lazyHandle(this.#sender, 'agreed', key);
  }

  /** Waits for the lease `name`, and runs `run` while this client renews it. */
  async lock<Result>(
    name: string,
    run: (lock: HeldLock) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result> {
    return (await loaded(this.#sender)).lock(name, run, options);
  }

  lease(name: string): LeaseHandle {
    return lazyHandle(this.#sender, 'lease', name);
  }

  queue<T extends Storable<T> = Value>(name: string): Queue<T> {
    return lazyHandle(this.#sender, 'queue', name);
  }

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
      setVoters: (voters, options) => send('PUT', 'voters', { ...options, voters }),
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

  status({ signal }: CallOptions = {}): Promise<Status> {
    return this.#ask('GET', '/v1/status', { signal });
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

  /** Returns all current and former members. */
  async members({ signal }: CallOptions = {}): Promise<readonly Member[]> {
    return (await this.#ask<{ items: readonly Member[] }>('GET', '/v1/members', { signal })).items;
  }

  /** Returns the members that each connected member cannot reach. The list is empty on a leaf. */
  topology({ signal }: CallOptions = {}): Promise<Topology> {
    return this.#ask('GET', '/v1/topology', { signal });
  }

  /** Removes a member permanently, by id. `isForced` allows removing a connected member. */
  removeMember(
    node: string,
    { isForced, signal }: CallOptions & { readonly isForced?: boolean | undefined } = {},
  ): Promise<{ readonly node: string; readonly status: string }> {
    return this.#ask('DELETE', `/v1/members/${encoded(node)}`, { query: { force: isForced }, signal });
  }

  /** Makes the node leave its cluster. Resolves once the other members have all its data. The node then stops. */
  leave({
    timeoutMs = LEAVE_TIMEOUT_MS,
    signal,
  }: CallOptions & { readonly timeoutMs?: number | undefined } = {}): Promise<{
    readonly node: string;
    readonly status: string;
  }> {
    return this.#ask('POST', '/v1/leave', { body: { timeoutMs }, waitMs: timeoutMs, signal });
  }

  copies(key: string, { signal }: CallOptions = {}): Promise<Copies> {
    return this.#ask('GET', `/v1/copies/${keySegment(key)}`, { signal });
  }

  // ---------------------------------------------------------------- diagnostics

  /** Explains the value of a key, record by record. Returns one page. */
  explain(
    key: string,
    { fields, type, after, limit, signal }: ExplainOptions & CallOptions = {},
  ): Promise<Explanation> {
    const query = { field: fields, type, after, limit };
    return this.#plain('GET', `/v1/explain/${keySegment(key)}`, { query, signal });
  }

  /** Lists the tombstones of deletes and resets, and what each is waiting for. Returns one page. */
  pending({ after, limit, signal }: ReportPage & CallOptions = {}): Promise<PendingDeletes> {
    return this.#plain('GET', '/v1/pending', { query: { after, limit }, signal });
  }

  /** Returns one page of the node's clock, by actor and node. Pass its `clock` to `differences` on another node. */
  clock({ after, limit, signal }: ReportPage & CallOptions = {}): Promise<Clock> {
    return this.#plain('GET', '/v1/clock', { query: { after, limit }, signal });
  }

  /** Lists the changes that the node has seen and `clock` lacks. Returns one page. */
  differences(clock: string, { after, limit, signal }: ReportPage & CallOptions = {}): Promise<Differences> {
    return this.#plain('POST', '/v1/differences', { body: { clock, after, limit }, signal });
  }

  /** Lists what the member `from` has and the member `to` lacks, as far as the node knows. Returns one page. */
  compare(from: string, to: string, { after, limit, signal }: ReportPage & CallOptions = {}): Promise<Comparison> {
    return this.#plain('POST', '/v1/compare', { body: { from, to, after, limit }, signal });
  }

  /**
   * Replaces the versions of a record with one of them, or with a new value. Throws `ValueChanged`, and writes nothing,
   * if the record's versions are not those in `seen`.
   */
  resolve(
    key: string,
    { fields, type, value, element, ...rest }: Resolution,
    { signal }: CallOptions = {},
  ): Promise<Written> {
    const body = {
      ...rest,
      ...(value !== undefined && { value: toJson(value) }),
      ...(element !== undefined && { element: toJson(element) }),
    };
    return this.#ask('POST', `/v1/resolve/${keySegment(key)}`, { query: { field: fields, type }, body, signal });
  }

  /** Returns digests of all data in 256 buckets, to compare nodes with equal clocks. The node reads all its data. */
  digests({ signal }: CallOptions = {}): Promise<BucketDigests> {
    return this.#ask('POST', '/v1/digests', { body: {}, signal });
  }

  /** Returns a digest of each record in the given buckets, one page at a time. */
  recordDigests(
    buckets: readonly number[],
    { after, limit, signal }: ReportPage & CallOptions = {},
  ): Promise<RecordDigests> {
    return this.#plain('POST', '/v1/digests', { body: { buckets, after, limit }, signal });
  }

  /** Finds records that have conflicts, are large or expire soon. A page may be empty and still have a `next`. */
  find({ signal, ...query }: FindOptions & CallOptions): Promise<Found> {
    return this.#plain('GET', '/v1/find', { query: { ...query }, signal });
  }

  /** Requests a report and decodes the user values in it. */
  async #plain<Answer extends object>(method: string, path: string, options: SendOptions): Promise<Answer> {
    return fromAnswer(await this.#ask<Answer>(method, path, options)) as unknown as Answer;
  }

  // ---------------------------------------------------------------- maintenance

  /**
   * Checks all of the node's stored data for consistency. With `isRepaired`, the node fetches corrupt data again from
   * other members. Yields `progress` events, the findings before a repair (`repaired`), and the final `report`.
   */
  async *verify({
    isRepaired = false,
    signal,
  }: CallOptions & { readonly isRepaired?: boolean | undefined } = {}): AsyncGenerator<VerifyEvent, void> {
    const options = { body: { repair: isRepaired }, waitMs: REPAIR_MS, signal };
    for await (const { event, data } of await this.events('POST', '/v1/verify', options)) {
      yield { event, data: fromAnswer(data) } as unknown as VerifyEvent;
    }
  }

  /** Streams a backup file: full, or the changes `since` an earlier backup. See docs/guides/BACKUP.md. */
  backup({
    since,
    signal,
  }: CallOptions & { readonly since?: string | undefined } = {}): Promise<AsyncGenerator<Uint8Array, void>> {
    return this.bytes('POST', '/v1/backup', { body: { since }, signal });
  }

  /** Returns a URL from which a browser can download a full backup without a token. It works once, within a minute. */
  async backupUrl({ signal }: CallOptions = {}): Promise<string> {
    const { ticket } = await this.#ask<{ ticket: string }>('POST', '/v1/backup-tickets', { body: {}, signal });
    return `${this.url.href.replace(/\/$/, '')}/v1/backup-download?ticket=${ticket}`;
  }

  /** Streams the data under `prefix` as JSON Lines. The export is complete if its last line is `{"end":…}`. */
  export(prefix = '', { signal }: CallOptions = {}): Promise<AsyncGenerator<Uint8Array, void>> {
    return this.bytes('GET', '/v1/export', { query: { prefix: prefix || undefined }, signal });
  }

  /** Imports up to 1,000 exported items in one batch. Items that already match are skipped. */
  import(items: readonly ExportedItem[], { signal }: CallOptions = {}): Promise<ImportResult> {
    const sent = items.map(({ element, value, ...item }) => ({
      ...item,
      ...(element !== undefined && { element: toJson(element) }),
      ...(value !== undefined && { value: toJson(value) }),
    }));
    return this.#ask('POST', '/v1/import', { body: { items: sent }, signal });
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
    return this.#ask('DELETE', `/v1/tokens/${encoded(id)}`, { signal });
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

  // ---------------------------------------------------------------- raw requests

  /** Calls any route. Returns the response's headers and its JSON, with tags not decoded. */
  request<Answer extends object>(
    method: string,
    path: string,
    options?: SendOptions,
  ): Promise<{ readonly json: Answer; readonly headers: { get(name: string): string | null } }> {
    return ask<Answer>(this.#sender, method, path, options);
  }

  /** Calls any route that returns an event stream. Resolves when the node has accepted the request. */
  async events(method: string, path: string, options?: SendOptions): Promise<AsyncGenerator<ServerEvent, void>> {
    return eventsOf((await this.#sender.open(method, path, options)).chunks);
  }

  /** Calls any route that returns bytes. Iterate the result to the end, or exit the loop with `break`. */
  async bytes(method: string, path: string, options?: SendOptions): Promise<AsyncGenerator<Uint8Array, void>> {
    return (await this.#sender.open(method, path, options)).chunks;
  }

  async #ask<Answer extends object>(method: string, path: string, options: SendOptions): Promise<Answer> {
    return (await ask<Answer>(this.#sender, method, path, options)).json;
  }
}

const listedOf = ({ value, ...item }: ListedKey & { readonly value?: Json }): ListedKey =>
  value === undefined ? item : { ...item, value: fromAnswer(value) };
