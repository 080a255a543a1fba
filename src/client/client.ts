/**
 * `hearsay/client`: a node from afar, over its HTTP API, in Node, Deno, Bun and browsers alike.
 *
 *     const client = new Client('http://nas.lan:7717', { token });
 *     await client.register('greeting').set('hello', { w: 'quorum' });
 *     for await (const item of client.watch('user:')) …
 *
 * It keeps no connection and no state: making one costs nothing, and there is nothing to close. Values are those of the
 * library, exactly (bigints, dates, bytes). Errors are `ClientError`, with the codes of docs/reference/ERRORS.md; aborted calls throw
 * the reason of their signal.
 */
import { fromAnswer, type Json, toJson } from '../http/json.ts';
import type { Storable, Value } from '../../crdts/value.ts';
import type {
  BucketDigests,
  ClockAnswer as Clock,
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
  ImportResult,
  ListedKey,
  ListedToken,
  MadeToken,
  Member,
  Page,
  Status,
  TokenMode,
} from './shapes.ts';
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
  /** For `watch` with `transport: 'websocket'`. Default: that of the platform. */
  readonly WebSocket?: SocketClass | undefined;
}

/** How to read and write keys: what a client and a session of it have in common. */
class Keys {
  readonly #requests: Requests;

  constructor(requests: Requests) {
    this.#requests = requests;
  }

  /** Everything under one key. */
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

/** Reads what it has written and seen before, at whichever member it goes on. Its requests go one after another. */
export class RemoteSession extends Keys {
  readonly #requests: SessionRequests;

  constructor(requests: SessionRequests) {
    super(requests);
    this.#requests = requests;
  }

  /** To go on with it elsewhere: `client.session(token)`. undefined before its first answer. */
  get token(): string | undefined {
    return this.#requests.token;
  }
}

export interface ListOptions extends PageOptions, CallOptions {
  /** Whether values come along; default false. */
  readonly hasValues?: boolean | undefined;
}

export interface TokenOptions {
  /** For people, at most 64 characters. */
  readonly name: string;
  readonly mode: TokenMode;
  /** Of keys; default: all keys. */
  readonly prefixes?: readonly string[] | undefined;
  /** Wall time at which it ends; null, the default: never. */
  readonly expiresMs?: number | null | undefined;
}

/** Of a report that is longer than one answer. */
export interface ReportPage {
  /** The `next` of the page before. */
  readonly after?: string | undefined;
  /** Items at most, 1–1,000; default 100. */
  readonly limit?: number | undefined;
}

/** Some 100 lines, and 15 for each of up to 100 members. */
const METRICS_BYTES_MAX = 8 * 2 ** 20;

/** While members are asked for what is damaged, nothing is told. */
const REPAIR_MS = 120_000;

/** As the library's default. */
const LEAVE_TIMEOUT_MS = 30_000;

export class Client extends Keys {
  readonly #sender: Sender;
  readonly #socketClass: SocketClass | undefined;

  /** Throws `InvalidUrl`, `InvalidToken`; asks nothing. */
  constructor(url: string | URL, { WebSocket, ...options }: ClientOptions = {}) {
    const sender = new Sender(url, options);
    super(new PlainRequests(sender));
    this.#sender = sender;
    this.#socketClass = WebSocket;
  }

  get url(): URL {
    return new URL(this.#sender.base);
  }

  /** `token`: of a session to go on with. */
  session(token?: string): RemoteSession {
    return new RemoteSession(new SessionRequests(this.#sender, token));
  }

  // ---------------------------------------------------------------- listing and watching

  /** The keys that begin with `prefix`, an item for each type under a key, a request for each page of them. */
  async *keys(prefix = '', options: ListOptions = {}): AsyncGenerator<ListedKey, void> {
    for await (const { items } of this.keyPages(prefix, options)) yield* items;
  }

  /** The same with the cursor behind each page, to go on from there another time. */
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
   * What changes under a prefix, until the signal is aborted or the loop is left. Goes on by itself where a connection
   * breaks. Throws what the node refuses it for, and `Unreachable` where it cannot be reached at the first try.
   */
  watch(prefix = '', options: WatchOptions = {}): AsyncGenerator<WatchItem, void> {
    return watch(this.#sender, prefix, options, this.#socketClass);
  }

  // ---------------------------------------------------------------- the node and its cluster

  /** Whether it runs at all. Needs no token. */
  health({ signal }: CallOptions = {}): Promise<{ readonly status: string }> {
    return this.#ask('GET', '/healthz', { signal });
  }

  /** Whether to send requests there: false while it has met no member, and while it closes. Needs no token. */
  async ready({ signal }: CallOptions = {}): Promise<boolean> {
    try {
      await this.#ask('GET', '/readyz', { signal });
      return true;
    } catch (error) {
      if (error instanceof ClientError && error.code === 'NotReady') return false;
      throw error;
    }
  }

  /** What may be asked, as a document of OpenAPI 3.1. Needs no token. */
  openapi({ signal }: CallOptions = {}): Promise<object> {
    return this.#ask('GET', '/v1/openapi.json', { signal });
  }

  status({ signal }: CallOptions = {}): Promise<Status> {
    return this.#ask('GET', '/v1/status', { signal });
  }

  /** What Prometheus would be told: text. Throws `DependencyMissing` where the node has no prom-client. */
  async metrics({ signal }: CallOptions = {}): Promise<string> {
    return textOf((await this.#sender.open('GET', '/metrics', { signal })).chunks, METRICS_BYTES_MAX);
  }

  /** All that ever were members. */
  async members({ signal }: CallOptions = {}): Promise<readonly Member[]> {
    return (await this.#ask<{ items: readonly Member[] }>('GET', '/v1/members', { signal })).items;
  }

  /** Removes one for good, by its id; `isForced`: also one that is connected. */
  removeMember(
    node: string,
    { isForced, signal }: CallOptions & { readonly isForced?: boolean | undefined } = {},
  ): Promise<{ readonly node: string; readonly status: string }> {
    return this.#ask('DELETE', `/v1/members/${encoded(node)}`, { query: { force: isForced }, signal });
  }

  /** Lets the node leave: resolves once others have everything; then it ends. */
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

  // ---------------------------------------------------------------- why

  /** Why what is under a key reads as it does, record by record: a page. */
  explain(
    key: string,
    { fields, type, after, limit, signal }: ExplainOptions & CallOptions = {},
  ): Promise<Explanation> {
    const query = { field: fields, type, after, limit };
    return this.#plain('GET', `/v1/explain/${keySegment(key)}`, { query, signal });
  }

  /** What each delete and reset is still remembered for: a page. */
  pending({ after, limit, signal }: ReportPage & CallOptions = {}): Promise<PendingDeletes> {
    return this.#plain('GET', '/v1/pending', { query: { after, limit }, signal });
  }

  /** What the node has seen, by actor and node: a page. Its `clock` is for `differences` of another node. */
  clock({ after, limit, signal }: ReportPage & CallOptions = {}): Promise<Clock> {
    return this.#plain('GET', '/v1/clock', { query: { after, limit }, signal });
  }

  /** What the node has seen, and a holder of that clock has not: a page. */
  differences(clock: string, { after, limit, signal }: ReportPage & CallOptions = {}): Promise<Differences> {
    return this.#plain('POST', '/v1/differences', { body: { clock, after, limit }, signal });
  }

  /** Of equal clocks with unequal contents: what there is, in 256 buckets, each as a digest. Reads everything. */
  digests({ signal }: CallOptions = {}): Promise<BucketDigests> {
    return this.#ask('POST', '/v1/digests', { body: {}, signal });
  }

  /** A digest of each record in some of those buckets: a page. */
  recordDigests(
    buckets: readonly number[],
    { after, limit, signal }: ReportPage & CallOptions = {},
  ): Promise<RecordDigests> {
    return this.#plain('POST', '/v1/digests', { body: { buckets, after, limit }, signal });
  }

  /** Records with conflicts, large ones, or those that expire soon: a page, which may be empty and have a `next`. */
  find({ signal, ...query }: FindOptions & CallOptions): Promise<Found> {
    return this.#plain('GET', '/v1/find', { query: { ...query }, signal });
  }

  /** Plain values, and users' values among them. */
  async #plain<Answer extends object>(method: string, path: string, options: SendOptions): Promise<Answer> {
    return fromAnswer(await this.#ask<Answer>(method, path, options)) as unknown as Answer;
  }

  // ---------------------------------------------------------------- care

  /**
   * Reads all that the node has stored, and holds it against itself; with `isRepaired` members send again what is damaged.
   * Tells how far it is (`progress`), what was found before a repair (`repaired`), and in the end what is found (`report`).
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

  /** A backup of everything, or of what has changed `since` an earlier one: the bytes of the file, docs/guides/BACKUP.md. */
  backup({
    since,
    signal,
  }: CallOptions & { readonly since?: string | undefined } = {}): Promise<AsyncGenerator<Uint8Array, void>> {
    return this.bytes('POST', '/v1/backup', { body: { since }, signal });
  }

  /** What lives under the keys that begin with `prefix`: lines of JSON, as bytes; whole if the last one is `{"end":…}`. */
  export(prefix = '', { signal }: CallOptions = {}): Promise<AsyncGenerator<Uint8Array, void>> {
    return this.bytes('GET', '/v1/export', { query: { prefix: prefix || undefined }, signal });
  }

  /** Makes up to 1,000 things be as an export says, in one batch; what is so already is left alone. */
  import(items: readonly ExportedItem[], { signal }: CallOptions = {}): Promise<ImportResult> {
    const sent = items.map(({ element, value, ...item }) => ({
      ...item,
      ...(element !== undefined && { element: toJson(element) }),
      ...(value !== undefined && { value: toJson(value) }),
    }));
    return this.#ask('POST', '/v1/import', { body: { items: sent }, signal });
  }

  // ---------------------------------------------------------------- tokens

  async tokens({ signal }: CallOptions = {}): Promise<readonly ListedToken[]> {
    return (await this.#ask<{ items: readonly ListedToken[] }>('GET', '/v1/tokens', { signal })).items;
  }

  createToken(options: TokenOptions, { signal }: CallOptions = {}): Promise<MadeToken> {
    return this.#ask('POST', '/v1/tokens', { body: options, signal });
  }

  revokeToken(id: string, { signal }: CallOptions = {}): Promise<{ readonly id: string; readonly isRevoked: boolean }> {
    return this.#ask('DELETE', `/v1/tokens/${encoded(id)}`, { signal });
  }

  // ---------------------------------------------------------------- what has no name of its own

  /** Any route: the answer's JSON as it is, tags and all, and its headers. */
  request<Answer extends object>(
    method: string,
    path: string,
    options?: SendOptions,
  ): Promise<{ readonly json: Answer; readonly headers: { get(name: string): string | null } }> {
    return ask<Answer>(this.#sender, method, path, options);
  }

  /** Any route that answers with an event stream, until it ends. Resolves when the node has taken the request. */
  async events(method: string, path: string, options?: SendOptions): Promise<AsyncGenerator<ServerEvent, void>> {
    return eventsOf((await this.#sender.open(method, path, options)).chunks);
  }

  /** Any route that answers with bytes. To be iterated to the end, or left by `break`. */
  async bytes(method: string, path: string, options?: SendOptions): Promise<AsyncGenerator<Uint8Array, void>> {
    return (await this.#sender.open(method, path, options)).chunks;
  }

  async #ask<Answer extends object>(method: string, path: string, options: SendOptions): Promise<Answer> {
    return (await ask<Answer>(this.#sender, method, path, options)).json;
  }
}

const listedOf = ({ value, ...item }: ListedKey & { readonly value?: Json }): ListedKey =>
  value === undefined ? item : { ...item, value: fromAnswer(value) };
