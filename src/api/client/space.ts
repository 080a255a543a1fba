/** The data API of one space. `Client` has it for the default space, and `client.space(name)` for a named one. */
import { checkPageOptions, checkRequestOptions } from '../../../crdts/handles/misplaced-options.ts';
import { Opaque } from '../../../crdts/handles/opaque.ts';
import { fromAnswer, type Json } from '../http/json.ts';
import { bodyEncoder, sentJson } from './body.ts';
import type { Storable, Value } from '../../../crdts/encoding/value.ts';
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
} from '../../core/inspect/reports.ts';
import type { StockReport } from '../../core/inspect/stock/stocks.ts';
import type { Reclaimed, ReclaimOptions } from '../types/stock.ts';
import type { Copies, ExportedItem, ImportResult, ListedKey, Page, Resolution, Written } from '../types/responses.ts';
import type { AgreedKey, HeldLock, LeaseHandle, LockOptions, Queue } from '../../runtime/coordination/coordination.ts';
import { type BatchOperation, sendBatch } from './batch.ts';
import { lazyHandle, loaded } from './coordinating.ts';
import { eventsOf, type ServerEvent } from './events.ts';
import { RemoteFiles } from './files.ts';
import {
  type BiasOption,
  type RemoteCounter,
  type RemoteFlag,
  type RemoteList,
  type RemoteMap,
  RemotePlace,
  type RemoteRegister,
  type RemoteSet,
  type RemoteStock,
  type WriteOptions,
} from './places.ts';
import {
  type CallOptions,
  itemsOf,
  type PageOptions,
  pagesOf,
  PlainRequests,
  type Requests,
  SessionRequests,
} from './requests.ts';
import { keySegment, type Query, type SendOptions, truncated } from './http.ts';
import { RemoteRows } from './rows.ts';
import type { Sender } from './sender.ts';
import { ask } from './waits.ts';
import { type SocketClass, watch, type WatchItem, type WatchOptions } from './watch.ts';

/** The key accessors shared by a space, its sessions and a sharded key space. */
export class Keys extends Opaque {
  readonly #requestsOf: (key: string) => Requests;

  constructor(requestsOf: (key: string) => Requests) {
    super();
    this.#requestsOf = requestsOf;
  }

  /** Returns a handle for everything under one key. */
  key(key: string): RemotePlace {
    return new RemotePlace(this.#requestsOf(key), key);
  }

  register<T extends Storable<T> = Value>(key: string): RemoteRegister<T> {
    return this.key(key).register<T>();
  }

  counter(key: string): RemoteCounter {
    return this.key(key).counter();
  }

  stock(key: string): RemoteStock {
    return this.key(key).stock();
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

/** A session sees its own earlier writes and reads, on any member. Its writes run one at a time, in the order of their calls. */
export class RemoteSession extends Keys {
  /** The rows of collections, without a schema. `collection(session, definition)` uses it. */
  readonly rows: RemoteRows;
  readonly #requests: SessionRequests;

  constructor(requests: SessionRequests) {
    super(() => requests);
    this.#requests = requests;
    this.rows = new RemoteRows(requests, () => requests);
  }

  /**
   * Pass it to `client.session(token)` to continue elsewhere. For a new session, undefined until the first response.
   */
  get token(): string | undefined {
    return this.#requests.token;
  }

  /** Like `RemoteSpace.batch`, in this session. */
  batch(operations: readonly BatchOperation[], options?: WriteOptions): Promise<Written> {
    return sendBatch(this.#requests, operations, options);
  }
}

export interface ListOptions extends PageOptions, CallOptions {
  /** Include values. Default: false. */
  readonly hasValues?: boolean | undefined;
}

export interface BackupOptions extends CallOptions {
  /** Identifies an earlier backup. */
  readonly since?: string | undefined;
  /** Include all spaces of the cluster, not only the node's copies. Not for a named space. */
  readonly cluster?: boolean | undefined;
}

/** Selects one page of a report. */
export interface ReportPage {
  /** The `next` value of the previous page. */
  readonly after?: string | undefined;
  /** The maximum number of items, 1–1,000. Default: 100. */
  readonly limit?: number | undefined;
}

/** The node sends nothing while it fetches spaces from their holders. */
const CLUSTER_BACKUP_MS = 30 * 60_000;

/** The node sends no events while it fetches corrupt data from other members. */
const REPAIR_MS = 120_000;

export class RemoteSpace extends Keys {
  /** Uploads, downloads, lists and deletes the files of this space. */
  readonly files: RemoteFiles;
  /** The rows of collections, without a schema. `collection(client, definition)` uses it. */
  readonly rows: RemoteRows;
  readonly #sender: Sender;
  readonly #socketClass: SocketClass | undefined;

  constructor(sender: Sender, socketClass: SocketClass | undefined) {
    const requests = new PlainRequests(sender);
    super(() => requests);
    this.#sender = sender;
    this.#socketClass = socketClass;
    this.files = new RemoteFiles(sender);
    this.rows = new RemoteRows(requests, () => new SessionRequests(sender, undefined));
  }

  /** Starts a session, or continues the one that `token` came from. A session belongs to one space. */
  session(token?: string): RemoteSession {
    return new RemoteSession(new SessionRequests(this.#sender, token));
  }

  /**
   * Applies up to 1,000 operations in order and atomically, in one request. If one fails, nothing is written, and the
   * error's `facts.operation` is its index. Unlike a store's `batch`, it takes no function (`InvalidOption`).
   */
  batch(operations: readonly BatchOperation[], options?: WriteOptions): Promise<Written> {
    return sendBatch(new PlainRequests(this.#sender), operations, options);
  }

  /**
   * Moves the shares of a lost holder to the node. It needs admin rights. What the holder has taken unseen becomes an
   * overdraft. `holder` is its node id or name. Throws `MemberAlive`, `QuorumNotReached`, `InvalidOption`.
   */
  async reclaimStock(holder: string, options: ReclaimOptions = {}): Promise<Reclaimed> {
    checkRequestOptions(options, ['prefix', 'dryRun']);
    const { prefix, dryRun, timeoutMs, signal } = options;
    const request = { query: { timeoutMs }, body: { holder, prefix, dryRun }, waitMs: timeoutMs, signal };
    return (await this.request<Reclaimed>('POST', '/v1/reclaim', request)).json;
  }

  // ---------------------------------------------------------------- listing and watching

  /** Yields the stocks under `prefix`, with their shares. Makes one request per page. */
  stocks(prefix = '', { signal }: CallOptions = {}): AsyncGenerator<StockReport, void> {
    const page = async (query: Query): Promise<Page<StockReport>> =>
      (await this.request<Page<StockReport>>('GET', '/v1/stocks', { query: { prefix, ...query }, signal })).json;
    return itemsOf(page, {});
  }

  /** Lists the keys that begin with `prefix`, one item for each type under a key. Makes one request per page. */
  async *keys(prefix = '', options: ListOptions = {}): AsyncGenerator<ListedKey, void> {
    for await (const { items } of this.keyPages(prefix, options)) yield* items;
  }

  /** Like `keys`, but yields whole pages with their cursors, so that a listing can be resumed later. */
  async *keyPages(prefix = '', options: ListOptions = {}): AsyncGenerator<Page<ListedKey>, void> {
    checkPageOptions(options, ['hasValues', 'signal']);
    const { hasValues, signal } = options;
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

  copies(key: string, { signal }: CallOptions = {}): Promise<Copies> {
    return this.#ask('GET', `/v1/copies/${keySegment(key)}`, { signal });
  }

  // ---------------------------------------------------------------- agreement (docs/backend/AGREEMENT.md)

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
      ...(value !== undefined && { value: sentJson(value) }),
      ...(element !== undefined && { element: sentJson(element) }),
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
   * Throws `Unreachable` if the stream ends before the report.
   */
  async *verify({
    isRepaired = false,
    signal,
  }: CallOptions & { readonly isRepaired?: boolean | undefined } = {}): AsyncGenerator<VerifyEvent, void> {
    const options = { body: { repair: isRepaired }, waitMs: REPAIR_MS, signal };
    const { url, chunks } = await this.#sender.open('POST', '/v1/verify', options);
    let hasReport = false;
    for await (const { event, data } of eventsOf(chunks)) {
      hasReport ||= event === 'report';
      yield { event, data: fromAnswer(data) } as unknown as VerifyEvent;
    }
    if (!hasReport) throw truncated(url, 'the verification has no report');
  }

  /**
   * Streams a backup file: full, or the changes `since` an earlier backup. See docs/lan/BACKUP.md. The stream throws
   * `Unreachable` if it is truncated.
   */
  backup({ since, cluster, signal }: BackupOptions = {}): Promise<AsyncGenerator<Uint8Array, void>> {
    return this.bytes('POST', '/v1/backup', {
      query: { cluster },
      body: { since },
      waitMs: cluster ? CLUSTER_BACKUP_MS : 0,
      signal,
    });
  }

  /**
   * Streams the data under `prefix` as JSON Lines, with the contents of files unless `files` is false. The stream throws
   * `Unreachable` if it is truncated.
   */
  async export(
    prefix = '',
    { files = true, signal }: CallOptions & { readonly files?: boolean | undefined } = {},
  ): Promise<AsyncGenerator<Uint8Array, void>> {
    const query = { prefix: prefix || undefined, files: files ? undefined : 'false' };
    return this.bytes('GET', '/v1/export', { query, signal });
  }

  /** Imports up to 1,000 exported items in one batch. Items that already match are skipped, as are files without contents. */
  async import(items: readonly ExportedItem[], { signal }: CallOptions = {}): Promise<ImportResult> {
    const toJson = bodyEncoder();
    const sent = items.map(({ element, value, lacksContents: _, ...item }) => ({
      ...item,
      ...(element !== undefined && { element: toJson(element) }),
      ...(value !== undefined && { value: toJson(value) }),
    }));
    return this.#ask('POST', '/v1/import', { body: { items: sent }, signal });
  }

  // ---------------------------------------------------------------- raw requests

  /** Calls any route. In a named space, `/v1/keys` means that space's keys. Returns the response's headers and its JSON, with tags not decoded. */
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
    const { checkedChunks } = await import('./end-markers.ts');
    return checkedChunks(path, await this.#sender.open(method, path, options));
  }

  async #ask<Answer extends object>(method: string, path: string, options: SendOptions): Promise<Answer> {
    return (await ask<Answer>(this.#sender, method, path, options)).json;
  }
}

const listedOf = ({ value, ...item }: ListedKey & { readonly value?: Json }): ListedKey =>
  value === undefined ? item : { ...item, value: fromAnswer(value) };
