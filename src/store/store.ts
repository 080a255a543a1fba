/**
 * The store that `open` gives: what an app holds in its hand. It reads and writes through handles, and has batches, watches, backups,
 * members, and a status. Behind it is the node, which keeps all of it on a disk and in sync with others; watches.ts, standing.ts
 * and serving.ts do what their names say. docs/ARCHITECTURE.md follows one write through it.
 *
 * Always true: once it is closed, or has failed, nothing new begins, and whoever waited was told.
 */
import type { PresenceWord, SyncState } from '../protocol/terms.ts';
import type { BackupOptions } from '../backup/backup.ts';
import { type Engine, PATHS_END } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { Handles } from '../../crdts/handles.ts';
import { endOfPrefix, keyPrefix, keysPrefix, type Path } from '../../crdts/path.ts';
import { checkPresence } from '../node/checks.ts';
import type { Replication, Write } from '../node/write.ts';
import { checkPrefixes, type Config } from '../node/options.ts';
import { type ExportedItem, exportedItems, type ImportResult, importItems } from '../backup/export.ts';
import type { Snapshot, Storage } from '../storage/contract.ts';
import type { Sighting } from '../discovery/contract.ts';
import { Emitter } from './emitter.ts';
import type { Inspector } from './inspector.ts';
import type { Network, PeersStatus } from '../node/network.ts';
import { Node, type NodeState, now } from '../node/node.ts';
import type { Observable } from './observation.ts';
import type { ReplicaStatus } from '../replica/contract.ts';
import { Replica } from '../replica/replica.ts';
import type { Level } from '../quorum/levels.ts';
import type { Prefixes } from '../cluster/prefixes.ts';
import type { ListedToken } from '../cluster/tokens.ts';
import type { Invitation } from '../auth/invitation.ts';
import { checkScope, type Scope } from '../node/scope.ts';
import { latest } from './latest.ts';
import { Sessions } from './sessions.ts';
import { type LeafStatus, Standing } from './standing.ts';
import type { PortRefusal, Served, Platform } from './platform.ts';
import { type Demand, StoreHost } from './store-host.ts';
import { checkWait, checkWriteOptions, Session, View, type WriteOptions } from './view.ts';
import type { Watch, WatchOptions } from './watch.ts';
import { Watches } from './watches.ts';

export interface StoreEvents {
  /**
   * The store has failed (`StorageFailed`, `StorageFull`, in a page `StorageCleared`), and with it every write that was not durable yet; `facts.lost`
   * says how many of them nobody awaits. Without a listener it becomes a process warning.
   */
  error: [error: HearsayError];
  /** A node of another cluster announced itself on the local network. */
  stranger: [sighting: Sighting];
  /** This node has left its cluster, as the HTTP API was asked to, and closes now. */
  left: [];
  /** It is about to be closed: the last moment to write. */
  closing: [];
  /** `flush()`, `synced()`, a backup or an export begins. Open documents write their buffered changes, so that the call covers them. */
  flushing: [];
  /** `synced()`, `refresh()` or `session()` is about to resolve. Open documents apply the changes that have arrived. */
  caughtUp: [];
  /** Somebody says something of himself beside a key that is held here: for `hearsay/presence`. */
  presence: [word: PresenceWord];
  /** A link or a member has come, gone, or changed its state, or the whole has (`StoreStatus.sync`); raised at most once in a turn of the event loop. */
  status: [status: StoreStatus];
}

export interface StoreStatus extends Omit<ReplicaStatus, 'sync'> {
  /** As of a replica; `cut off` also when it has somebody to join, and has met nobody yet. null: no node runs here. */
  readonly sync: SyncState | null;
  /** `read-only`: no node runs here, a directory is looked into (`openReadOnly`). */
  readonly state: NodeState | 'read-only';
  /** Why it failed, when it has. */
  readonly failure: { readonly code: string; readonly message: string } | null;
  readonly storage: { readonly kind: string; readonly dir: string | null; readonly pendingBytes: number };
  readonly listening: { readonly host: string; readonly port: number } | null;
  /** It is alone, or has compared clocks with a member: what it answers is not merely what it held when it started. */
  readonly isReady: boolean;
  /** Whom it keeps connected, and how it finds them. */
  readonly peers: PeersStatus;
  /** Of a leaf: where what is here is besides, and since when it is offline. */
  readonly leaf?: LeafStatus;
  /** What was turned away at the port, how often. */
  readonly refused: Readonly<Partial<Record<PortRefusal, number>>>;
}

export interface SyncedOptions {
  /** ms to wait at most, 1 or more; default: for ever. Then `Timeout` is thrown. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface RefreshOptions {
  /** How many members' copies, as `WriteOptions.w`. Default: the store's `r`, or else `quorum`. */
  readonly r?: Level | undefined;
  /** ms to wait at most, 1 or more; default 5,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** All keys that begin with `key` instead of that one. Default false. */
  readonly isPrefix?: boolean | undefined;
  /** On whose behalf: for log lines and traces. */
  readonly scope?: Scope | undefined;
}

export interface ExportOptions {
  /** Of keys; default: all. */
  readonly prefix?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface SessionOptions extends Omit<WriteOptions, 'operationId'> {
  /** What `Session.token` gave, here or at another member. */
  readonly token?: string | undefined;
}

export interface TokenOptions {
  /** For people, at most 64 characters. */
  readonly name: string;
  /** `write` is `read` too; `admin`, for all keys only, is for the HTTP API and may there do everything. */
  readonly mode: 'read' | 'write' | 'admin';
  /** Of keys, 1–100; default: all keys. */
  readonly prefixes?: readonly string[] | undefined;
  /** Wall time at which it ends; null, the default: never. */
  readonly expiresMs?: number | null | undefined;
}

export interface Copies {
  /** Values and marks of deletes under the key. */
  readonly events: number;
  /** Ids of the members that have all of them, durable. */
  readonly holders: readonly string[];
  /** Of the other members. */
  readonly missing: readonly string[];
}

/** Users' keys come behind those of the store itself. */
const FIRST_KEY: Path = '\x02';

/**
 * A replicated key-value store. Reads are synchronous and answer from the copy here; a write is done here at once, and a
 * `Write` is returned that can be awaited until it is on disk.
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
  readonly #standing: Standing;
  readonly #export: () => Promise<string>;
  readonly #interests: () => Prefixes;
  /** Woken at the end as well. */
  readonly #statusWatchers = new Set<() => void>();
  #served: Served | null = null;
  /** Those who listen for that may write a last time. */
  #isClosing = false;
  #closing: Promise<void> | undefined;

  /**
   * Not for users: see `open`. Resolves when it can be read and written. Takes over the storage; after a throw nothing is held.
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
    const { config, storage, hash, randomBytes, memberParts, founding, spans } = platform;
    const { name, role, interests, cluster, token, pace, detector, journal, logger } = config;
    const replica = new Replica({
      store: storage,
      hash,
      memberParts,
      random: Math.random,
      randomBytes,
      now: now(),
      name,
      isNameGiven: config.isNameGiven,
      role,
      interests,
      cluster,
      founding,
      grant: token?.claims,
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
        batchClosed: (changed) => this.#watches.batchClosed(changed),
        moved: () => this.#moved(),
        members: () => this.#peers?.membersChanged(),
        presence: (word) => this.#emitter.emitSafely('presence', word),
        livenessState: (peer, state) => this.#peers?.suspected(peer, state !== 'alive'),
        failed: (error, lostCount) => this.#failed(error, lostCount),
      },
    });
    const host = new StoreHost(node, replica, config.consistency);
    super(host);
    platform.hosted?.(host, node);
    this.#platform = platform;
    this.#config = config;
    this.#storage = storage;
    this.#engine = replica.engine;
    this.#interests = () => replica.interests;
    this.#node = node;
    this.#host = host;
    this.#watches = new Watches(node, replica.engine);
    this.#inspector = platform.inspector({
      subject: () => node.subject(),
      batchClosed: (read) => node.batchClosed(read),
      snapshot: () => this.#snapshot(),
      repair: () => node.change((core, at) => core.repair(at)),
      isDoubtful: () => node.isDoubtful,
      synced: (options) => this.synced(options),
    });
    this.#sessions = new Sessions({
      node,
      hash,
      ready: (options) => this.ready(options),
      isReady: () => this.isReady,
    });
    this.#peers = platform.network({
      config,
      node,
      stranger: (sighting) => this.#emitter.emit('stranger', sighting),
    });
    this.#standing = new Standing(config, node, platform.memory);
    this.#export = platform.exporter(() => this.#observe());
  }

  /** Makes what the replica wrote at its beginning durable, listens and dials. */
  async #start(): Promise<void> {
    const { listen: where, swarm, rejoin, journal } = this.#config;
    if (journal === null) this.#node.change((replica) => replica.clearJournal());
    if (rejoin) this.#node.change((replica, at) => replica.rejoin(at));
    if (this.#standing.isAlone) this.#node.change((replica, at) => replica.standAlone(at));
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

  /** After it has left, and whoever asked for it was told. */
  #goAway(): void {
    this.close().catch(() => {});
    this.#emitter.emit('left');
  }

  // ---------------------------------------------------------------- writing

  /**
   * Writes several things as one: durable together or not at all, and a peer that gets them by push applies them together
   * (one that was away gets what is missing record by record). `compose` is called at once and must be synchronous; reads
   * inside it see what it has written so far. When it throws, nothing is written, and the error is passed on.
   *
   *     await store.batch(() => {
   *       store.counter('stock').subtract(1);
   *       store.set('sold').add('x1');
   *     });
   *
   * What writes inside return is what the batch returns. A batch inside a batch is part of it. Throws `BatchTooLarge` beyond
   * 10,000 operations or 8 MiB, `BatchNotSynchronous`, and what single writes throw.
   */
  batch(compose: (store: this) => unknown): Write {
    return this.#host.batch(() => compose(this));
  }

  /**
   * Removes what this store has seen under `key`, of every type; concurrent updates survive. All of it is gone at once for who
   * reads here. A large container is then removed piece by piece, while others have their turns, and after a crash or `close` in
   * the middle at the next start; awaited, all of it is. Inside `batch` more than 10,000 records are `BatchTooLarge`.
   */
  override delete(key: string): Write {
    return super.delete(key);
  }

  /** Resolves once everything written up to now is durable. Rejects like an awaited write. */
  async flush(): Promise<void> {
    this.#emitter.emitSafely('flushing');
    await this.#node.flush();
  }

  // ---------------------------------------------------------------- other members

  /**
   * The same store, whose writes ask for more: `store.with({ w: 'quorum' }).register('x').set(1)`. Throws `InvalidOption`; the
   * writes throw `QuorumImpossible` before anything is written when there are too few members, and `await` rejects with
   * `QuorumNotReached` when the time is over.
   */
  with(options: WriteOptions): View {
    return new View(this.#host, this.#demandOf(options));
  }

  /**
   * Brings what `r` members have under `key` here, this one counting for one when it is a member; then reads as always see
   * it. With R + W > N (and no membership change in between) that is every write that had been acknowledged, deletes too.
   * What was found to be missing is repaired by it. Throws `QuorumNotReached`, `QuorumImpossible`, `InvalidOption`,
   * `OutsideInterests`, `StorageClosed`, and the signal's reason.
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
      const text = 'this leaf does not hold that key: ask a member, or have it hold a prefix that contains the key';
      throw new HearsayError('OutsideInterests', text, { key, interests });
    }
    const start = isPrefix ? keysPrefix(key) : keyPrefix(key);
    const range = start === '' ? { start: FIRST_KEY, end: PATHS_END } : { start, end: endOfPrefix(start) };
    const replication = await this.#node.quorum.pull(range, { copies: r, timeoutMs, signal, scope });
    this.#emitter.emitSafely('caughtUp');
    return replication;
  }

  /**
   * A session: reads and writes at this store that can go on at another without ever going backwards. With a `token` of an
   * earlier one, resolves once this store has all that it had seen. Throws `InvalidSession`, `Timeout`, `StorageClosed`.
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
   * For leaves: the key prefixes to hold from now on, at most 100, in the place of those before. Resolves when that is noted. What
   * is new comes with the next node that is met: `synced()` waits for it. What is not wanted any more stays until some member has all
   * that was written there, and is then let go: to those who watch, nothing changes by it. Throws `InvalidOption`,
   * `NotPermitted` for keys that its token is not for, `TooManyPrefixes`, `StorageClosed`.
   *
   *     await store.hold(['list:home', 'list:work']);
   */
  async hold(prefixes: readonly string[]): Promise<void> {
    checkPrefixes('prefixes', prefixes, this.#config.role);
    this.#node.change((replica, at) => replica.hold(prefixes, at));
    await this.#node.flush();
  }

  /** On which members what is under `key` is, durable, as far as they have told this one. */
  copies(key: string): Copies {
    const start = keyPrefix(key);
    const dots = [];
    for (const [, { entries }] of this.#engine.rows(start, endOfPrefix(start))) dots.push(...entries);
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
   * What changes under the keys that begin with `prefix` ('' for all), from here and from peers, once it is durable:
   * the newest state of each thing that changed, deletes included. Throws `InvalidClock`, `InvalidOption`, `StorageClosed`.
   *
   *     for await (const item of store.watch('user:', { since: saved })) { …; saved = item.clock; }
   *
   * Leaving the loop ends it, and so do `signal` and `close()`. A reader that is slower than the changes gets the newest
   * states and misses those in between. A time to live that ends is told as it ends, and perhaps again when the record is
   * removed; of very many at once only then, a minute later or so. With `since`, those that ended meanwhile are told first.
   */
  watch(prefix = '', options: WatchOptions = {}): Watch {
    this.#refuseWhenOver();
    return this.#watches.begin(prefix, options);
  }

  /** Tells all who hold its key something that nobody stores, and those who listen here: for `hearsay/presence`. Throws `InvalidOption`. */
  share(word: PresenceWord): void {
    checkPresence(word);
    if (this.#closing !== undefined) return;
    this.#emitter.emitSafely('presence', word);
    this.#node.share(word);
  }

  // ---------------------------------------------------------------- backups

  /**
   * A backup of all that is durable now, as bytes to be written to a file as they come; `restore` makes a store of it. It reads
   * one state, whatever is written meanwhile, and as fast as its reader takes it; leaving the loop ends it. Until it ends the
   * data file does not use room again. Throws `InvalidClock`, `BackupAhead`, `RecordDamaged`, `StorageClosed`, the signal's reason.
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
   * What lives under the keys that begin with `prefix`, one thing after the other, as of one instant. Throws `RecordDamaged`,
   * `StorageClosed`, and the signal's reason.
   */
  async *export({ prefix = '', signal }: ExportOptions = {}): AsyncGenerator<ExportedItem, void> {
    const snapshot = await this.#snapshot();
    try {
      yield* exportedItems(snapshot, prefix, signal);
    } finally {
      snapshot.close();
    }
  }

  /**
   * Makes things be as `items` say, by ordinary writes, in one batch: at most 10,000. What is so already is left alone, so it
   * may be repeated. Throws `InvalidItem`, `BatchTooLarge`, and what writes throw; then nothing was written.
   */
  async import(items: readonly ExportedItem[]): Promise<ImportResult> {
    let result: ImportResult | undefined;
    await this.#host.batch(() => {
      result = importItems(this.#host, items);
    });
    return result as ImportResult;
  }

  /** All that was written before; of a store that has failed, what is durable. */
  async #snapshot(): Promise<Snapshot> {
    if (this.#closing !== undefined) throw closed();
    if (this.#node.failure === undefined) await this.flush();
    return this.#storage.snapshot();
  }

  // ---------------------------------------------------------------- peers

  /** Keeps this store connected to the node at `url` (`http://host:port` or `ws://host:port`), from now on. Throws `InvalidUrl`. */
  join(url: string): void {
    this.#refuseWhenOver();
    this.#peers.join(url);
  }

  /**
   * Resolves once there is a peer, every peer that is connected has what was here when you asked, and this store has what they
   * had told of by then. That includes open documents. What is written meanwhile is not waited for.
   * Throws `Timeout`, `StorageClosed`, and the signal's reason.
   */
  async synced(options: SyncedOptions = {}): Promise<void> {
    checkWait(options);
    this.#refuseWhenOver();
    this.#emitter.emitSafely('flushing');
    const synced = this.#standing.synced(options);
    this.#moved();
    await synced;
    this.#emitter.emitSafely('caughtUp');
  }

  /** It is alone, or has compared clocks with a member since it started. */
  get isReady(): boolean {
    return this.#standing.isReady;
  }

  /**
   * Resolves once this store is ready: it is alone, or has compared clocks with a member. Throws `Timeout`, `StorageClosed`,
   * and the signal's reason.
   */
  async ready(options: SyncedOptions = {}): Promise<void> {
    checkWait(options);
    this.#refuseWhenOver();
    await this.#standing.ready(options);
  }

  /** After each turn in which something happened. */
  #moved(): void {
    const isNews = this.#standing.moved(this.#emitter.count('status') > 0);
    if (isNews) this.#emitter.emit('status', this.status());
  }

  // ---------------------------------------------------------------- membership

  /**
   * Leaves the cluster for good, or until it is opened again: refuses writes from now on, waits until every connected member
   * has all that is here and one of them stays, says so in the table of members, and closes the store. Throws `LeaveFailed`
   * when that does not come about in time; then it stays a member, and takes writes again.
   */
  async leave(options: SyncedOptions = {}): Promise<void> {
    await this.#depart(options);
    await this.close();
  }

  async #depart(options: SyncedOptions): Promise<void> {
    checkWait(options);
    this.#refuseWhenOver();
    await this.#standing.leave(options);
  }

  /**
   * Makes a token: what a leaf proves instead of the cluster key, and a client of the HTTP API shows. It is shown this once; the list has all but its
   * secret. Throws `KeyMissing` on a store without a key, `InvalidToken`, `TooManyTokens`, `StorageClosed`.
   */
  async createToken({ name, mode, prefixes = [''], expiresMs = null }: TokenOptions): Promise<string> {
    this.#refuseWhenOver();
    const token = this.#platform.createToken({ mode, prefixes, expiresMs });
    this.#node.change((replica, at) => replica.noteToken({ ...token.claims, name, createdMs: at.wallMs }, at));
    await this.#node.flush();
    return token.text();
  }

  /**
   * Invites somebody to the web app that this node serves (`listen.serve`): behind `#invite=` in its URL the code gets a page
   * a token for writing, once, within a day. Kept in memory alone. Throws `AppMissing` where no app is served, or none with a key.
   */
  createInvitation(): Invitation {
    const invitations = this.#served?.invitations;
    if (invitations !== undefined) return invitations.create();
    throw new HearsayError('AppMissing', 'this store serves no web app, or has no cluster key: see listen.serve');
  }

  /** Tokens that were made, the oldest first, without their secrets. */
  tokens(): ListedToken[] {
    return this.#node.tokens();
  }

  /**
   * Revokes a token by its id: leaves that came with it are turned away, here at once, elsewhere as the news arrives.
   * Throws `InvalidToken`, `StorageClosed`.
   */
  async revokeToken(id: string): Promise<void> {
    this.#refuseWhenOver();
    this.#node.change((replica, at) => replica.revoke(id, at));
    await this.#node.flush();
  }

  /**
   * Removes a node from the cluster for good, by its id: it does not count any more, and is turned away until it comes back
   * under a new id (`rejoin`). What only it had is lost with it. `isForced`: also one that is connected. Throws
   * `MemberUnknown`, `MemberAlive`, `RemoveSelf`, `StorageClosed`. Resolves once it is durable here.
   */
  async remove(node: string, { isForced = false }: { readonly isForced?: boolean } = {}): Promise<void> {
    this.#refuseWhenOver();
    this.#node.change((replica, at) => replica.remove(node, isForced, at));
    await this.#node.flush();
  }

  // ---------------------------------------------------------------- looking in

  /** How it stands: node, cluster, links, counts. Plain JSON values. */
  status(): StoreStatus {
    const { failure, state } = this.#node;
    const { kind, pendingBytes } = this.#storage;
    const served = this.#served;
    return {
      ...this.#standing.status(),
      ...(this.#config.role === 'leaf' && { leaf: this.#standing.leaf() }),
      state,
      failure: failure === undefined ? null : { code: failure.code, message: failure.message },
      storage: { kind, dir: this.#config.dir, pendingBytes },
      listening: served === null ? null : { host: served.host, port: served.port },
      peers: this.#peers.status(),
      isReady: this.isReady,
      refused: served?.sync.refused ?? {},
    };
  }

  /** Questions about why things are as they are: who wrote what, what differs, what a delete waits for. */
  inspect(): Inspector {
    return this.#inspector;
  }

  /**
   * The metrics of docs/reference/METRICS.md as Prometheus reads them (text format 0.0.4). Throws `DependencyMissing` without the
   * package prom-client.
   */
  metrics(): Promise<string> {
    return this.#export();
  }

  #observe(): Observable {
    return {
      node: this.#node,
      status: this.#standing.status(),
      storage: this.#storage,
      peers: this.#peers.status(),
      isReady: this.isReady,
      watches: this.#watches.size,
      http: this.#served?.meter ?? null,
      refused: this.#served?.sync.refused ?? {},
    };
  }

  /**
   * How it stands, now and whenever a link, a member or the whole changes its state, until the store is closed or `signal`
   * says so. A slow reader gets the newest and misses those in between.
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

  /** The port it listens on, null when it does not. */
  get port(): number | null {
    return this.#served?.port ?? null;
  }

  /** Where it listens, as others may join it: `http://host:port`; null when it does not. */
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

  // ---------------------------------------------------------------- the end

  #refuseWhenOver(): void {
    if (this.#closing !== undefined) throw closed();
    if (this.#node.failure !== undefined) throw this.#node.failure;
  }

  #failed(error: HearsayError, lostCount: number): void {
    this.#stop(error);
    const raised = new HearsayError(error.code, error.message, { ...error.facts, lost: lostCount }, error.cause);
    if (this.#emitter.count('error') > 0) this.#emitter.emit('error', raised);
    else this.#platform.warn(raised);
  }

  /** No more dialling, and an end to what waits. */
  #stop(error: HearsayError | null): void {
    void this.#peers.stop();
    for (const wake of [...this.#statusWatchers]) wake();
    this.#watches.end(error);
    this.#standing.end(error ?? closed());
  }

  /**
   * Finishes what is under way, commits, says goodbye to peers, and closes the store. Pending writes become durable; new
   * ones are refused with `StorageClosed`. Rejects when the last commit fails; everything is released all the same.
   * Idempotent.
   */
  close(): Promise<void> {
    if (!this.#isClosing) {
      this.#isClosing = true;
      this.#node.takeLast();
      this.#emitter.emitSafely('closing');
    }
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#node.stopWriting();
    this.#stop(null);
    try {
      await this.#served?.close();
    } finally {
      await this.#node.close().finally(() => this.#served?.sync.close());
    }
  }

  /** For `await using`: as `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function closed(): HearsayError {
  return new HearsayError('StorageClosed', 'this store is closed: open it again');
}
