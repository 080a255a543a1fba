/**
 * The store that `open` returns. It provides handles for reading and writing, plus batches, watches, backups,
 * membership and status. The node behind it persists the data and syncs it with peers. watches.ts manages watches,
 * space/readiness.ts tracks readiness and sync state, and serving.ts runs the server. docs/ARCHITECTURE.md traces one write
 * through all of them.
 *
 * Invariant: once the store has closed or failed, no new operation starts and every waiting caller has been notified.
 */
import type { PresenceWord } from '../../core/protocol/terms.ts';
import type { BackupOptions } from '../../runtime/backup/backup.ts';
import { type Engine, PATHS_END } from '../../../crdts/engine.ts';
import { HearsayError } from '../../../crdts/error.ts';
import { Handles } from '../../../crdts/handles.ts';
import { endOfPrefix, keyPrefix, keysPrefix, type Path } from '../../../crdts/path.ts';
import { checkPresence } from '../../platform/system/checks.ts';
import type { Replication, Write } from '../../runtime/node/write.ts';
import { checkPrefixes, type Config } from '../../runtime/options/options.ts';
import type { ExportedItem } from '../../runtime/backup/export.ts';
import { importItems, type ImportResult } from '../../runtime/backup/import.ts';
import type { Coordinating } from '../../runtime/coordination/coordination.ts';
import type { Snapshot, Storage } from '../../platform/storage/contract.ts';
import type { AgreementOperator } from '../../runtime/coordination/operator.ts';
import type { SpacesOperator, SpacesWait } from '../../runtime/spaces/operator.ts';
import type { DestroyOptions } from './destroying.ts';
import { Emitter } from './emitter.ts';
import type { Inspector } from './space/inspector.ts';
import type { Network } from '../../runtime/mesh/network.ts';
import { Node, now } from '../../runtime/node/node.ts';
import type { Observable } from './observation.ts';
import type { ReplicaCore } from '../../core/replica/contract.ts';
import { Replica } from '../../core/replica/replica.ts';
import type { Prefixes } from '../../core/cluster/prefixes.ts';
import type { IssueOptions } from '../../platform/auth/issuer.ts';
import type { ListedToken } from '../../core/cluster/tokens.ts';
import type { Invitation } from '../../platform/auth/invitation.ts';
import { checkScope } from '../../runtime/node/scope.ts';
import type { SignIn } from '../../runtime/leaves/sign-in.ts';
import { latest } from './space/latest.ts';
import { spaceTagOf } from '../../core/quorum/space-tag.ts';
import { Sessions } from './space/sessions.ts';
import { Readiness } from './space/readiness.ts';
import type { Served, Platform } from './platform.ts';
import { type Demand, StoreHost } from './space/store-host.ts';
import { checkWait, checkWriteOptions, Session, View, type WriteOptions } from './space/view.ts';
import type { Watch, WatchOptions } from './space/watch.ts';
import { UndoLog } from './space/undo-log.ts';
import type { Copies, ExportOptions, RefreshOptions, SessionOptions, SyncedOptions } from './space/calls.ts';
import type { SpaceEvents, StoreEvents } from './events.ts';
import type { StoreStatus } from '../types/status.ts';
import { Watches } from './space/watches.ts';

export interface TokenOptions {
  /** A display name of at most 64 characters. */
  readonly name: string;
  /** `write` includes `read`. `admin` allows every operation of the HTTP API and must cover all keys. */
  readonly mode: 'read' | 'write' | 'admin';
  /** The key prefixes that the token covers, 1–100 of them. Default: all keys. */
  readonly prefixes?: readonly string[] | undefined;
  /** The expiry time in milliseconds since the epoch. Default: null, which never expires. */
  readonly expiresMs?: number | null | undefined;
}

type ReadMethods = 'watch' | 'refresh' | 'copies' | 'inspect' | 'export' | 'backup' | 'status' | 'watchStatus';
type WriteMethods = 'with' | 'session' | 'flush' | 'import' | 'share';

/**
 * An open space, from `Store.space`. It has the data methods of a store, which act on the space's own keys. Quorums count
 * the space's holders, and its status lists them as `members`.
 */
export interface Space extends Handles<Write>, Pick<Store, ReadMethods | WriteMethods>, AsyncDisposable {
  readonly name: string;
  /** See `Store.batch`. A write to another space inside it throws `CrossSpaceBatch`. */
  batch(compose: (space: this) => unknown): Write;
  /**
   * Resolves when every connected holder has what this copy had at the time of the call, and this copy has what they
   * had. It waits for at least one other holder, unless there is none. Throws like `Store.synced`.
   */
  synced(options?: SyncedOptions): Promise<void>;
  /** True once this copy has been compared with another holder, or if there is none. */
  readonly isReady: boolean;
  ready(options?: SyncedOptions): Promise<void>;
  on<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this;
  once<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this;
  off<Name extends keyof SpaceEvents>(name: Name, listener: (...values: SpaceEvents[Name]) => void): this;
  /**
   * Ends this handle's watches, waits until its writes are durable, and lets the space be unloaded. The handle then
   * throws `StorageClosed`. Other handles of the space stay open. Idempotent.
   */
  close(): Promise<void>;
}

/** User keys sort after system keys. */
const FIRST_KEY: Path = '\x02';

/**
 * A replicated key-value store. Reads are synchronous and use the local replica. A write is applied locally at once and
 * returns a `Write`, which you can await until it is durable.
 */
export class Store extends Handles<Write> {
  readonly #platform: Platform;
  readonly #config: Config;
  readonly #storage: Storage;
  readonly #engine: Engine;
  readonly #node: Node;
  readonly #host: StoreHost;
  readonly #emitter = new Emitter<StoreEvents>();
  readonly #watches: Watches;
  readonly #inspector: Inspector;
  readonly #sessions: Sessions;
  readonly #peers: Network;
  readonly #readiness: Readiness;
  readonly #undoLog: UndoLog;
  readonly #signIn: SignIn | undefined;
  readonly #export: () => Promise<string>;
  readonly #interests: () => Prefixes;
  /** Also woken when the store closes or fails. */
  readonly #statusWatchers = new Set<() => void>();
  #served: Served | null = null;
  /** Set before the `closing` event, whose listeners may still write. */
  #isClosing = false;
  #closing: Promise<void> | undefined;

  /**
   * Internal: use `open`. Resolves when the store is ready for reads and writes. Takes ownership of the storage, and
   * releases it on failure.
   */
  static async begin(platform: Platform): Promise<Store> {
    let store: Store;
    try {
      store = new Store(platform);
    } catch (error) {
      await platform.storage.close();
      throw error;
    }
    try {
      await store.#start();
    } catch (error) {
      await store.close();
      throw error;
    }
    return store;
  }

  private constructor(platform: Platform) {
    const { config, storage, hash, randomBytes, makeRole, founding, spans } = platform;
    const { name, role, interests, cluster, pace, detector, journal, logger } = config;
    const signIn = platform.signIn?.(config, storage);
    const replica: ReplicaCore = new Replica({
      store: storage,
      hash,
      makeRole,
      random: Math.random,
      randomBytes,
      now: now(),
      name,
      isNameGiven: config.isNameGiven,
      role,
      interests,
      cluster,
      founding,
      space: platform.space,
      grant: signIn?.claims,
      pace,
      detector,
      journal: journal ?? undefined,
      isEphemeral: config.storage === 'memory',
    });
    const node = new Node({
      storage,
      replica,
      logger,
      spans,
      events: {
        batchClosed: (changed) => {
          this.#watches.batchClosed(changed);
          host.slot.observer?.pathsChanged(changed);
        },
        moved: () => this.#moved(),
        members: () => this.#peers?.membersChanged(),
        presence: (word) => this.#emitter.emitSafely('presence', word),
        livenessState: (peer, state) => this.#peers?.suspected(peer, state !== 'alive'),
        failed: (error, lostCount) => this.#failed(error, lostCount),
      },
    });
    const host = new StoreHost(node, replica, config.consistency);
    super(host);
    host.slot.store = this;
    host.slot.signIn = this.#signIn = signIn;
    host.slot.forget = async (key) => {
      node.change((core) => core.deleteLocal(key));
      await node.flush();
    };
    host.slot.changeRefusals = async (removed, added) => {
      node.change((core) => core.refusals?.change(removed, added));
      await node.flush();
    };
    this.#undoLog = new UndoLog(node, replica.engine, () => node.flush().then(() => this.synced()));
    if (replica.history !== null) replica.history.undos = this.#undoLog;
    host.slot.noteUndos = async (notes) => {
      this.#undoLog.add(notes);
      await node.flush();
    };
    platform.hosted?.(host, node);
    this.#platform = platform;
    this.#config = config;
    this.#storage = storage;
    this.#engine = replica.engine;
    this.#interests = () => replica.interests;
    this.#node = node;
    this.#host = host;
    const tag = spaceTagOf(replica.spaceName);
    this.#watches = new Watches(node, replica.engine, replica.bases, tag);
    this.#inspector = platform.inspector({
      subject: () => node.subject(),
      quorum: node.quorum,
      batchClosed: (read) => node.batchClosed(read),
      snapshot: () => this.#snapshot(),
      repair: () => node.change((core, at) => core.repair(at)),
      isDoubtful: () => node.isDoubtful,
      synced: (options) => this.synced(options),
    });
    this.#sessions = new Sessions({
      node,
      tag,
      clock: () => replica.sessionClock(),
      hash,
      ready: (options) => this.ready(options),
      isReady: () => this.isReady,
    });
    this.#peers = platform.network({
      config,
      node,
      signIn,
      otherClusterSeen: (sighting) => this.#emitter.emitSafely('stranger', sighting),
      changed: (error) => {
        if (error) this.#readiness.end(error);
        this.#emitter.emitSafely('status', this.status());
      },
    });
    this.#readiness = platform.readiness?.(node) ?? new Readiness(config, node, platform.memory);
    this.#export = platform.exporter(() => this.#observe());
  }

  /** Commits the replica's initial writes, then listens and dials. */
  async #start(): Promise<void> {
    const { listen: where, swarm, rejoin, journal } = this.#config;
    if (journal === null) this.#node.change((replica) => replica.clearJournal());
    if (rejoin) this.#node.change((replica, at) => replica.admin.rejoin(at));
    if (this.#readiness.isAlone) this.#node.change((replica, at) => replica.admin.standAlone(at));
    this.#node.change((replica, at) => replica.nameClock(at));
    const signingIn = this.#signIn?.start(this.#node, {
      changed: (needed, renewed) => {
        this.#platform.signInChanged?.(renewed);
        this.#emitter.emitSafely('status', this.status());
        if (needed) this.#emitter.emitSafely('signInNeeded', needed);
      },
      redial: () => this.#peers.redial(),
    });
    if (signingIn !== undefined) await signingIn;
    this.#undoLog.start();
    this.#peers.start();
    await this.#node.flush();
    if (where !== null) {
      this.#served = await this.#platform.serve({
        store: this,
        node: this.#node,
        metrics: () => this.metrics(),
        leave: async (options) => {
          await this.#depart(options);
          return () => this.#goAway();
        },
      });
      const { host, port } = this.#served;
      await this.#peers.listening({ host, port, isTls: where.tls !== null });
    }
    if (swarm !== null) await this.#peers.joinSwarm();
  }

  /** Runs after the node has left and the HTTP response has been sent. */
  #goAway(): void {
    this.close().catch(() => {});
    this.#emitter.emitSafely('left');
  }

  // ---------------------------------------------------------------- writing

  /**
   * Applies several writes atomically: either all become durable or none does. A peer that receives the batch by push
   * also applies it atomically. A peer that was offline catches up record by record.
   *
   * `compose` runs immediately and must be synchronous. Reads inside it see its earlier writes. If it throws, nothing
   * is written and the error is rethrown.
   *
   *     await store.batch(() => {
   *       store.counter('stock').subtract(1);
   *       store.set('sold').add('x1');
   *     });
   *
   * Writes inside the batch return the batch's own `Write`. A nested batch becomes part of the outer one. Throws
   * `BatchTooLarge` above 10,000 operations or 8 MiB, `BatchNotSynchronous`, and any error of a single write.
   */
  batch(compose: (store: this) => unknown): Write {
    return this.#host.batch(() => compose(this));
  }

  /**
   * Deletes everything that this store has seen under `key`, of every type. Concurrent updates survive.
   *
   * Local reads see the deletion immediately. A large container is then removed in slices so that other work can run,
   * and the removal resumes at the next start after a crash or `close`. Awaiting the write waits for the whole removal.
   * Inside `batch`, deleting more than 10,000 records throws `BatchTooLarge`.
   */
  override delete(key: string): Write {
    return super.delete(key);
  }

  /** Resolves when all earlier writes are durable. Rejects with the same errors as an awaited write. */
  async flush(): Promise<void> {
    this.#emitter.emitSafely('flushing');
    await this.#node.flush();
  }

  // ---------------------------------------------------------------- quorums and sessions

  /**
   * Returns a view of this store whose writes use `options`: `store.with({ w: 'quorum' }).register('x').set(1)`.
   *
   * Throws `InvalidOption`. If the cluster has too few members, a write throws `QuorumImpossible` and writes nothing.
   * An awaited write rejects with `QuorumNotReached` on timeout.
   */
  with(options: WriteOptions): View {
    return new View(this.#host, this.#demandOf(options));
  }

  /**
   * Performs a quorum read: pulls the data under `key` from `r` members, so that later local reads include it. This
   * node counts toward `r` if it is a member. If R + W > N and membership has not changed, the result includes every
   * acknowledged write and delete. Anything that the local replica lacked is stored (read repair).
   *
   * Throws `QuorumNotReached`, `QuorumImpossible`, `InvalidOption`, `OutsideInterests`, `StorageClosed`, or the
   * signal's reason.
   *
   *     await store.refresh('cart', { r: 'quorum' });
   *     store.set('cart').values();
   */
  async refresh(key: string, options: RefreshOptions = {}): Promise<Replication> {
    const { r = this.#config.consistency.r ?? 'quorum', timeoutMs, signal, isPrefix = false, scope } = options;
    checkWait({ timeoutMs, signal });
    checkScope(scope);
    const interests = this.#interests();
    if (interests !== null && !interests.some((prefix) => key.startsWith(prefix))) {
      const text = 'This leaf does not hold that key. Ask a member, or call hold() with a prefix of the key.';
      throw new HearsayError('OutsideInterests', text, { key, interests });
    }
    const start = isPrefix ? keysPrefix(key) : keyPrefix(key);
    const range = start === '' ? { start: FIRST_KEY, end: PATHS_END } : { start, end: endOfPrefix(start) };
    const replication = await this.#node.quorum.pull(range, { copies: r, timeoutMs, signal, scope });
    this.#emitter.emitSafely('caughtUp');
    return replication;
  }

  /**
   * Starts a session, which can move to another node without ever seeing older data. Given the `token` of an earlier
   * session, resolves when this store has everything that session had seen. Throws `InvalidSession`, `Timeout`,
   * `StorageClosed`.
   */
  async session({ token, timeoutMs, signal, ...options }: SessionOptions = {}): Promise<Session> {
    checkWait({ timeoutMs, signal });
    const { scope } = options;
    checkScope(scope);
    if (token !== undefined) {
      await this.#sessions.catchUp(token, { timeoutMs, signal, scope });
      this.#emitter.emitSafely('caughtUp');
    }
    return new Session(this.#host, this.#demandOf(options), () => this.#sessions.token());
  }

  #demandOf(options: WriteOptions): Demand {
    const demand = checkWriteOptions(options);
    return { ...demand, w: demand.w ?? this.#config.consistency.w };
  }

  /**
   * Leaves only: replaces the key prefixes that this leaf holds (at most 100). Resolves when the change is durable.
   *
   * Data under a new prefix arrives with the next sync; `synced()` waits for it. Data under a dropped prefix stays
   * until a member has all local writes to it. It is then evicted, and watches report no change. Throws
   * `InvalidOption`, `NotPermitted` if the token does not cover a prefix, `TooManyPrefixes`, `StorageClosed`.
   *
   *     await store.hold(['list:home', 'list:work']);
   */
  async hold(prefixes: readonly string[]): Promise<void> {
    checkPrefixes('prefixes', prefixes, this.#config.role);
    this.#node.change((replica, at) => replica.hold(prefixes, at));
    await this.#node.flush();
  }

  /** Reports which members have durably stored the data under `key`, according to what they last advertised. */
  copies(key: string): Copies {
    const start = keyPrefix(key);
    const dots = [];
    for (const [, { entries }] of this.#engine.rows(start, endOfPrefix(start)))
      for (const entry of entries) dots.push(entry);
    const members = this.#node.memberIds();
    const holders = new Set(this.#node.holdersOf(dots));
    return {
      events: dots.length,
      holders: [...holders].sort(),
      missing: [...members].filter((id) => !holders.has(id)).sort(),
    };
  }

  // ---------------------------------------------------------------- watching

  /**
   * Watches the keys that start with `prefix` ('' for all). Yields the latest state of each record that changes,
   * locally or through a peer, once the change is durable. Deletes are included. Throws `InvalidClock`,
   * `InvalidOption`, `StorageClosed`.
   *
   *     for await (const item of store.watch('user:', { since: saved })) { …; saved = item.clock; }
   *
   * The watch ends when you leave the loop, abort `signal` or close the store. A slow reader gets the latest states and
   * skips intermediate ones.
   *
   * An expiry is reported when it happens, and possibly again when the record is removed. If very many records expire
   * at once, some are reported only on removal, about a minute later. With `since`, records that have expired in the
   * meantime are reported first.
   */
  watch(prefix = '', options: WatchOptions = {}): Watch {
    this.#refuseWhenOver();
    return this.#watches.begin(prefix, options);
  }

  /**
   * Sends an ephemeral presence update to local listeners and to all peers that hold its key. The update is not stored.
   * Used by `hearsay/presence`. Throws `InvalidOption`.
   */
  share(word: PresenceWord): void {
    checkPresence(word);
    if (this.#closing !== undefined) return;
    this.#emitter.emitSafely('presence', word);
    this.#node.share(word);
  }

  // ---------------------------------------------------------------- agreed keys, locks and queues
  // coordinating.ts defines these, so that they add nothing to the code that web pages load.

  /** Returns a handle for a linearizable key, with compare-and-set. See docs/guides/AGREEMENT.md. */
  declare readonly agreed: Coordinating['agreed'];
  /** Runs a function while holding a lease that no other caller in the cluster holds. */
  declare readonly lock: Coordinating['lock'];
  /** Returns a handle for the lease that `lock` uses, to hold it without a function or to see who holds it. */
  declare readonly lease: Coordinating['lease'];
  /** Returns a handle for a work queue with at-least-once delivery. */
  declare readonly queue: Coordinating['queue'];

  // ---------------------------------------------------------------- spaces
  // node-spaces.ts defines these, so that web pages do not load their code. A page gets those of leaf-spaces.ts.

  /**
   * Members only: opens a space, a named key space with its own clock. Its first write creates it. It never waits for
   * the network, but at the limit of loaded spaces it waits up to `timeoutMs` (default 5,000) for one to be closed.
   * Throws `SpacesOff`, `InvalidSpace`, `SpaceDeleted`, `Overloaded`. See docs/guides/SPACES.md.
   */
  declare readonly space: (name: string, options?: SpacesWait) => Promise<Space>;
  /** Members only: enables, lists, watches and deletes spaces, and reports where they are. */
  declare readonly spaces: SpacesOperator;

  // ---------------------------------------------------------------- backups

  /**
   * Streams a backup of all data written so far. Write the bytes to a file; `restore` turns the file into a store.
   *
   * The backup reads one consistent snapshot, at the pace of its consumer. Leaving the loop ends it. While it runs, the
   * data file cannot reuse free space. Throws `InvalidClock`, `BackupAhead`, `RecordDamaged`, `StorageClosed`, or the
   * signal's reason.
   *
   *     await pipeline(store.backup(), createWriteStream('monday.backup'));
   *     await pipeline(store.backup({ since: await backupSince('monday.backup') }), createWriteStream('tuesday.backup'));
   */
  async *backup(options: BackupOptions = {}): AsyncGenerator<Uint8Array, void> {
    const backupOf = this.#platform.backup(options);
    const snapshot = await this.#snapshot();
    try {
      yield* backupOf(snapshot);
    } finally {
      snapshot.close();
    }
  }

  /**
   * Yields the live values under the keys that start with `prefix`, from one consistent snapshot. Throws
   * `RecordDamaged`, `StorageClosed`, or the signal's reason.
   */
  async *export({ prefix = '', signal }: ExportOptions = {}): AsyncGenerator<ExportedItem, void> {
    const snapshot = await this.#snapshot();
    try {
      const { exportedItems } = await import('../../runtime/backup/export.ts');
      yield* exportedItems(snapshot, prefix, signal);
    } finally {
      snapshot.close();
    }
  }

  /**
   * Imports up to 10,000 exported items as ordinary writes in one batch. Values that already match are skipped, so it
   * is safe to repeat an import. Throws `InvalidItem`, `BatchTooLarge`, and any error of a write; in that case nothing
   * is written.
   */
  async import(items: readonly ExportedItem[]): Promise<ImportResult> {
    let result: ImportResult | undefined;
    await this.#host.batch(() => {
      result = importItems(this.#host, items);
    });
    return result as ImportResult;
  }

  /** Returns a snapshot that includes all earlier writes. If the store has failed, it includes the durable ones. */
  async #snapshot(): Promise<Snapshot> {
    if (this.#closing !== undefined) throw closed();
    if (this.#node.failure === undefined) await Promise.all([this.flush(), this.#platform.flushSpaces?.()]);
    return this.#storage.snapshot();
  }

  // ---------------------------------------------------------------- peers

  /**
   * Connects to the node at `url` (`http://host:port` or `ws://host:port`) and reconnects as needed. Throws
   * `InvalidUrl`.
   */
  join(url: string): void {
    this.#refuseWhenOver();
    this.#peers.join(url);
  }

  /**
   * Resolves when at least one peer is connected, every connected peer has the data that this store had at the time of
   * the call, and this store has the data that they had advertised by then. That includes open documents. Later writes
   * are not waited for. Throws `Timeout`, `StorageClosed`, or the signal's reason.
   */
  async synced(options: SyncedOptions = {}): Promise<void> {
    checkWait(options);
    this.#refuseWhenOver();
    this.#emitter.emitSafely('flushing');
    const judged = this.#undoLog.waitBegins();
    const synced = this.#readiness.synced(options);
    this.#moved();
    await synced;
    judged();
    this.#emitter.emitSafely('caughtUp');
  }

  /** True if the node is standalone or has compared clocks with a member since it started. Once true, it stays true. */
  get isReady(): boolean {
    return this.#readiness.isReady;
  }

  /**
   * Resolves when `isReady` is true: the node is standalone or has compared clocks with a member. Throws `Timeout`,
   * `StorageClosed`, or the signal's reason.
   */
  async ready(options: SyncedOptions = {}): Promise<void> {
    checkWait(options);
    this.#refuseWhenOver();
    await this.#readiness.ready(options);
  }

  /**
   * Calls the token function again at once. Call it after the user has signed in, or when the user's rights have
   * changed. It does not wait for the token; `status().signIn` shows the result. Does nothing without a token function.
   * Throws `StorageClosed`.
   */
  async renewToken(): Promise<void> {
    this.#refuseWhenOver();
    this.#signIn?.renew();
  }

  /** Called after each turn of the event loop in which something happened. */
  #moved(): void {
    const isNews = this.#readiness.moved(this.#emitter.count('status') > 0);
    if (isNews) this.#emitter.emitSafely('status', this.status());
  }

  // ---------------------------------------------------------------- membership

  /**
   * Leaves the cluster and closes the store. Opening the store again rejoins the cluster.
   *
   * A voter first hands over its vote. The node then refuses new writes, hands over its spaces, waits until every
   * connected member has all its data and at least one of them is staying, and records its departure in the membership
   * table. Throws `LeaveFailed` on timeout; the node then remains a member and accepts writes again.
   */
  async leave(options: SyncedOptions = {}): Promise<void> {
    await this.#depart(options);
    await this.close();
  }

  async #depart(options: SyncedOptions): Promise<void> {
    checkWait(options);
    this.#refuseWhenOver();
    const leave = (given: SyncedOptions): Promise<void> => this.#readiness.leave(given);
    await (this.#platform.leaving?.(options, leave) ?? leave(options));
  }

  /**
   * Creates an access token. Leaves and HTTP API clients use tokens instead of the cluster key. The token is returned
   * only this once; `tokens()` lists it without its secret. Throws `KeyMissing` if the store has no cluster key,
   * `InvalidToken`, `TooManyTokens`, `StorageClosed`.
   */
  async createToken({ name, mode, prefixes = [''], expiresMs = null }: TokenOptions): Promise<string> {
    this.#refuseWhenOver();
    const token = this.#platform.createToken({ mode, prefixes, expiresMs });
    this.#node.change((replica, at) => replica.admin.noteToken({ ...token.claims, name, createdMs: at.wallMs }, at));
    await this.#node.flush();
    return token.text();
  }

  /**
   * Issues a token to a user. Nothing is stored, and `tokens()` does not list it. Throws `KeyMissing`, `InvalidToken`,
   * `StorageClosed`.
   */
  async issueToken(options: IssueOptions): Promise<string> {
    this.#refuseWhenOver();
    return this.#platform.userTokens!(this.#node).issue(options).text();
  }

  /**
   * Revokes all tokens that were issued to the user so far. This node refuses them immediately; other members do so
   * once the revocation reaches them. Resolves after two seconds, and tokens issued from then on work. Throws
   * `KeyMissing`, `InvalidToken`, `StorageClosed`.
   */
  async revokeUser(user: string): Promise<void> {
    this.#refuseWhenOver();
    await this.#platform.userTokens!(this.#node).revoke(user);
  }

  /**
   * Creates an invitation to the web app that this node serves (`listen.serve`). A page opened with `#invite=<code>` in
   * its URL exchanges the code for a write token. The code works once, expires after a day, and is kept only in memory.
   * Throws `AppMissing` if the store serves no app or has no cluster key.
   */
  createInvitation(): Invitation {
    const invitations = this.#served?.invitations;
    if (invitations !== undefined) return invitations.create();
    throw new HearsayError('AppMissing', 'Invitations need the options listen.serve and key.');
  }

  /** Lists the tokens that were created, oldest first, without their secrets. */
  tokens(): ListedToken[] {
    return this.#node.tokens();
  }

  /**
   * Revokes a token by id. This node refuses leaves that use the token immediately; other members do so once the
   * revocation reaches them. Throws `InvalidToken`, `StorageClosed`.
   */
  async revokeToken(id: string): Promise<void> {
    this.#refuseWhenOver();
    this.#node.change((replica, at) => replica.admin.revoke(id, at));
    await this.#node.flush();
  }

  /**
   * Permanently removes the node with this id from the cluster. The node stops counting as a member and is refused
   * until it returns under a new id (option `rejoin`). Data that only that node had is lost. Set `isForced` to remove a
   * node that is connected.
   *
   * Resolves when the removal is durable locally. Throws `MemberUnknown`, `MemberAlive`, `RemoveSelf`, `StorageClosed`,
   * or `AgreementRefused` for a voter that the other voters can still replace.
   */
  async remove(node: string, { isForced = false }: { readonly isForced?: boolean } = {}): Promise<void> {
    this.#refuseWhenOver();
    this.#platform.removing?.(node);
    this.#node.change((replica, at) => replica.admin.remove(node, isForced, at));
    await this.#node.flush();
  }

  // ---------------------------------------------------------------- inspection

  /** Returns the current state of the node, its cluster, its links and its counters, as plain JSON values. */
  status(): StoreStatus {
    const { failure, state } = this.#node;
    const { kind, pendingBytes } = this.#storage;
    const served = this.#served;
    return {
      ...this.#readiness.status(),
      ...(this.#config.role === 'leaf' && { leaf: this.#readiness.leaf() }),
      ...(this.#signIn && { signIn: this.#signIn.status }),
      ...this.#platform.status?.(),
      state,
      failure: failure === undefined ? null : { code: failure.code, message: failure.message },
      storage: { kind, dir: this.#config.dir, pendingBytes },
      listening: served === null ? null : { host: served.host, port: served.port },
      peers: this.#peers.status(),
      isReady: this.isReady,
      refused: served?.sync.refused ?? {},
    };
  }

  /** Returns the inspector, which explains who wrote a value, how replicas differ and why a tombstone is still kept. */
  inspect(): Inspector {
    return this.#inspector;
  }

  /**
   * Returns the metrics listed in docs/reference/METRICS.md, in Prometheus text format 0.0.4. Throws
   * `DependencyMissing` if the package prom-client is not installed.
   */
  metrics(): Promise<string> {
    return this.#export();
  }

  #observe(): Observable {
    return {
      node: this.#node,
      status: this.#readiness.status(),
      storage: this.#storage,
      peers: this.#peers.status(),
      isReady: this.isReady,
      watches: this.#watches.size,
      http: this.#served?.meter ?? null,
      refused: this.#served?.sync.refused ?? {},
    };
  }

  /**
   * Yields the current status, then a new one after each `status` event, until the store closes or `signal` is aborted.
   * A slow reader gets the latest status and skips intermediate ones.
   */
  watchStatus({ signal }: { readonly signal?: AbortSignal | undefined } = {}): AsyncGenerator<StoreStatus, void> {
    return latest({
      read: () => this.status(),
      listen: (note) => {
        this.#emitter.on('status', note);
        this.#statusWatchers.add(note);
        return () => {
          this.#emitter.off('status', note);
          this.#statusWatchers.delete(note);
        };
      },
      isOver: () => this.#closing !== undefined,
      signal,
    });
  }

  /** Members only: turns agreement on, changes its voters, recovers it and reports its state. */
  // open-in.ts defines it, so that it adds nothing to the code that web pages load.
  declare readonly agreement: AgreementOperator;

  /** The port that the store listens on, or null if it is not listening. */
  get port(): number | null {
    return this.#served?.port ?? null;
  }

  /** The port on which the store serves the web console at `/ui/`, or undefined if it serves none. */
  // serving.ts defines it, so that it adds nothing to the code that web pages load.
  declare readonly consolePort?: number | undefined;

  /** The listening address as `http://host:port`, for other nodes to join. Null if the store is not listening. */
  get address(): string | null {
    if (this.#served === null) return null;
    const { host, port } = this.#served;
    return `http://${host.includes(':') ? `[${host}]` : host}:${port}`;
  }

  on<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#emitter.on(name, listener);
    return this;
  }

  once<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#emitter.once(name, listener);
    return this;
  }

  off<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#emitter.off(name, listener);
    return this;
  }

  // ---------------------------------------------------------------- closing and failure

  #refuseWhenOver(): void {
    if (this.#closing !== undefined) throw closed();
    if (this.#node.failure !== undefined) throw this.#node.failure;
  }

  #failed(error: HearsayError, lostCount: number): void {
    this.#stop(error);
    this.#host.slot.observer?.pathsChanged(null);
    const raised = new HearsayError(error.code, error.message, { ...error.facts, lost: lostCount }, error.cause);
    if (this.#emitter.count('error') > 0) this.#emitter.emitSafely('error', raised);
    else this.#platform.warn(raised);
  }

  /** Stops dialling and ends all watches and waits. */
  #stop(error: HearsayError | null): void {
    void this.#peers.stop();
    this.#signIn?.stop();
    for (const wake of [...this.#statusWatchers]) wake();
    this.#watches.end(error);
    this.#readiness.end(error ?? closed());
  }

  /**
   * Closes the store: commits pending writes, says goodbye to peers and releases the storage. New writes throw
   * `StorageClosed`. Rejects if the last commit fails, but still releases everything. Idempotent.
   */
  close(): Promise<void> {
    if (!this.#isClosing) {
      this.#isClosing = true;
      this.#node.liftOverloadLimit();
      this.#emitter.emitSafely('closing');
    }
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#node.stopWriting();
    this.#stop(null);
    const { coordination } = this.#host.slot;
    try {
      if (coordination) await coordination.close();
      await this.#served?.close();
    } finally {
      await this.#platform.closing?.();
      await this.#node.close().finally(() => this.#served?.sync.close());
    }
  }

  /**
   * Leaves only: closes the store and removes its data from the disk and from the memory of every tab. Use it when the
   * user signs out. Afterwards, handles and live values read as empty. Members keep their copies.
   *
   * Throws `WritesUnsent`, and changes nothing, while a write or a file is on no member, unless `isForced` is set. Also
   * throws `InvalidOption` for a member or a `Storage` of your own, `StorageClosed` after `close`, and `StorageFailed`;
   * after that error, call it again.
   */
  async destroy(options: DestroyOptions = {}): Promise<void> {
    this.#emitter.emitSafely('flushing');
    const shut = (): Promise<void> => (this.#closing = this.close().catch(() => {}));
    const erased = (): void => this.#emitter.emitSafely('destroyed');
    await this.#platform.destroy(
      { config: this.#config, node: this.#node, slot: this.#host.slot, shut, erased },
      options,
    );
  }

  /** Calls `close`. Supports `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function closed(): HearsayError {
  return new HearsayError('StorageClosed', 'The store is closed. Open it again.');
}
