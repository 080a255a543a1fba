/**
 * A space that runs in this process: a replica, the node that drives it, its watches and sessions, and its features. The default
 * space of a store is one (local-store.ts), and so is each loaded copy of a named space (features/space-copy.ts). It opens no
 * connections; its owner does. docs/ARCHITECTURE.md traces one write through it.
 *
 * Invariant: once the space has closed or failed, no new operation starts and every waiting caller has been notified.
 */
import { PATHS_END } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, keyPrefix, keysPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { PresenceUpdate } from '../../../core/protocol/terms.ts';
import type { Level } from '../../../core/quorum/levels.ts';
import { spaceTagOf } from '../../../core/quorum/space-tag.ts';
import type { ReplicaOptions } from '../../../core/replica/contract.ts';
import { isEvictionPending } from '../../../core/replica/leaves/saved-holding.ts';
import { Replica } from '../../../core/replica/replica.ts';
import type { Snapshot, Storage } from '../../../platform/storage/contract.ts';
import { storeClosed } from '../../../platform/storage/refusals.ts';
import type { BackupOptions } from '../../../runtime/backup/backup.ts';
import type { ExportedItem } from '../../../runtime/backup/export.ts';
import { Node, now } from '../../../runtime/node/node.ts';
import { checkScope } from '../../../runtime/node/scope.ts';
import type { Replication } from '../../../runtime/node/write.ts';
import { checkPrefixes, type Config } from '../../../runtime/options/options.ts';
import { RELEASE } from '../../../runtime/options/release.ts';
import { Emitter } from '../emitter.ts';
import type { Feature } from '../features/feature.ts';
import type { Platform } from '../platform.ts';
import type { StoreStatus } from '../../types/status.ts';
import type { BackendEvents, CatchUpOptions, SpaceBackend } from './backend.ts';
import type { Copies } from '../../types/data.ts';
import type { ExportOptions, RefreshOptions, SyncedOptions } from './calls.ts';
import { Closing } from './closing.ts';
import { type LeafBookkeeping, SpaceContext } from './context.ts';
import { copiesAmong, dotsUnder, storedCopies } from './copies.ts';
import type { Inspector } from './inspector.ts';
import { type LeafMemory, Readiness } from './readiness.ts';
import { Sessions } from './sessions.ts';
import { StoreHost } from './store-host.ts';
import { adoptStoredLineages } from '../../../platform/storage/migrations/undo-lineage.ts';
import { checkWait } from '../../../platform/system/checks.ts';
import type { UnheardMember } from '../../../core/replica/members/freshness.ts';
import type { Watch } from './watch.ts';
import type { WatchOptions } from '../../types/data.ts';
import { type Held, Watches } from './watches.ts';
import type { Reclaimed, ReclaimOptions } from '../../types/stock.ts';
import { coversKey } from '../../../core/cluster/prefixes.ts';

export interface SpaceParts extends Pick<ReplicaOptions, 'founding' | 'space' | 'grant'> {
  readonly config: Config;
  /** The space closes it. */
  readonly storage: Storage;
  readonly platform: Platform;
  /** What a leaf remembers about members between runs, if anything. */
  readonly memory?: LeafMemory | undefined;
  /** Decides when the space is ready and in sync, if the default does not apply. */
  readonly readiness?: (node: Node) => Readiness;
}

/** The store that connects a space. */
export interface SpaceOwner {
  status(): Pick<StoreStatus, 'listening' | 'peers' | 'refused' | 'signIn' | 'updateRequired'>;
  membersChanged?(): void;
  suspected?(peer: string, isSuspected: boolean): void;
  /** Runs before a close, while the space still syncs. The close goes on, and then rejects with the result. */
  lastUpload?(): Promise<HearsayError | undefined> | undefined;
  /** The space has begun to close, or has failed. */
  stopped?(): void;
  /** Closes what the owner has opened. It must call `closeSpace` at some point. */
  close?(closeSpace: () => Promise<void>): Promise<void>;
}

/** User keys sort after system keys. */
const FIRST_KEY: Path = '\x02';

export class LocalSpace implements SpaceBackend {
  /** Counts the calls of `LeafBookkeeping.forget`, which change the withheld writes. */
  forgetCount = 0;
  /** Whether a session has asked for its token in this run. */
  hasIssuedToken = false;
  readonly config: Config;
  readonly storage: Storage;
  readonly replica: Replica;
  readonly node: Node;
  readonly context: SpaceContext;
  readonly host: StoreHost;
  readonly readiness: Readiness;
  #lastUnheard: readonly UnheardMember[] | undefined;
  readonly emitter = new Emitter<BackendEvents>();
  readonly closing = new Closing(
    () => this.#announceClosing(),
    () => this.#close(),
  );
  readonly #platform: Platform;
  readonly #owner: SpaceOwner;
  readonly #features: Feature[] = [];
  readonly #watches: Watches;
  readonly #sessions: Sessions;
  readonly #inspector: Inspector;

  /** Attach the features next, and then call `start`. If this throws, the caller must close the storage. */
  constructor(parts: SpaceParts, owner: SpaceOwner) {
    const { config, storage, platform } = parts;
    this.config = config;
    this.storage = storage;
    this.#platform = platform;
    this.#owner = owner;
    const replica = (this.replica = new Replica(replicaOptionsOf(parts)));
    // The first read may be of the trash.
    if (!replica.engine.marks.isComplete && replica.engine.hasRecords('', PATHS_END)) replica.indexMarks();
    const node = (this.node = this.#createNode());
    this.context = new SpaceContext(this.#createBookkeeping());
    this.context.observed = replica;
    if (config.role === 'leaf') this.context.unwritten.changed = () => node.run(() => {});
    (node.disk.ownRoom ?? storage.stall)?.follow(() => this.emitStatus());
    this.host = new StoreHost(node, replica, config.consistency, this.context);
    const tag = spaceTagOf(replica.spaceName);
    const held: Held = {
      interests: () => replica.identity.interests,
      isEvicting: () => isEvictionPending(replica.engine),
    };
    this.#watches = new Watches(node, replica.engine, replica.bases, held, tag);
    this.#inspector = this.#createInspector();
    this.#sessions = new Sessions({
      node,
      tag,
      clock: () => replica.sessionClock(),
      hash: platform.hash,
      ready: (options) => this.ready(options),
      isReady: () => this.isReady,
    });
    const areFeaturesReady = (): boolean => this.#features.every((feature) => feature.isReady?.() ?? true);
    this.readiness = parts.readiness?.(node) ?? new Readiness(config, node, parts.memory, areFeaturesReady);
  }

  #createNode(): Node {
    return new Node({
      storage: this.storage,
      replica: this.replica,
      logger: this.config.logger,
      spans: this.#platform.spans,
      events: {
        batchClosed: (changed) => {
          this.#watches.batchClosed(changed);
          this.context.observer?.pathsChanged(changed);
          for (const feature of this.#features) feature.pathsChanged?.(changed);
        },
        moved: () => this.#moved(),
        members: () => {
          for (const each of [this.#owner, ...this.#features]) each.membersChanged?.();
        },
        presence: (word) => this.emitter.emitSafely('presence', word),
        livenessState: (peer, state) => this.#owner.suspected?.(peer, state !== 'alive'),
        failed: (error, lostCount) => this.#failed(error, lostCount),
      },
    });
  }

  #createBookkeeping(): LeafBookkeeping {
    const { node } = this;
    return {
      forget: async (key, instead) => {
        node.change((replica) => replica.deleteLocal(key));
        // A call from another tab may have its options as the last argument, in the place of an omitted `instead`.
        if (instead instanceof Uint8Array) node.keep(key, instead);
        this.forgetCount++;
        await node.disk.limited(node.flush());
      },
      changeRefusals: async (removed, added) => {
        node.change((replica) => replica.refusals.change(removed, added));
        await node.disk.limited(node.flush());
      },
      unsentDots: () => node.delivery.unsentDots(),
    };
  }

  #createInspector(): Inspector {
    const { node } = this;
    return this.#platform.inspector({
      subject: () => node.subject(),
      quorum: node.quorum,
      batchClosed: (read) => (this.storage.room ? node.readEvenIfFull(read) : node.batchClosed(read)),
      snapshot: () => this.#snapshot(),
      repair: () => node.change((replica, at) => replica.repair(at)),
      isDoubtful: () => node.isDoubtful,
      synced: (options) => this.synced(options),
      poll: (about) => {
        const haveAnswered = this.replica.poll(about);
        node.run(() => {});
        return haveAnswered;
      },
    });
  }

  attach(feature: Feature): void {
    this.#features.push(feature);
  }

  get features(): readonly Feature[] {
    return this.#features;
  }

  /** Makes the replica's initial writes. The next flush commits them. */
  start(): void {
    const { config, node } = this;
    if (config.journal === null) node.change((replica) => replica.clearJournal());
    if (config.rejoin) node.change((replica, at) => replica.admin.rejoin(at));
    if (this.readiness.isAlone) node.change((replica, at) => replica.admin.standAlone(at));
    node.change((replica, at) => replica.nameClock(at));
    adoptStoredLineages(node, this.replica.engine.store);
    const indexes = this.#platform.indexes?.({ shared: this.host.shared, flush: () => node.flush() });
    if (indexes === undefined) return;
    this.attach(indexes);
    this.context.indexes = this.replica.rules!.runner.indexes = indexes;
  }

  // ---------------------------------------------------------------- writing and reading

  get w(): Level | undefined {
    return this.config.consistency.w;
  }

  async flush(): Promise<void> {
    this.emitter.emitSafely('flushing');
    await (this.storage.room ? this.node.flushWrites() : this.node.flush());
  }

  async refresh(key: string, options: RefreshOptions): Promise<Replication> {
    const { r = this.config.consistency.r ?? 'quorum', timeoutMs, signal, isPrefix = false, scope } = options;
    checkWait({ timeoutMs, signal });
    checkScope(scope);
    const interests = this.replica.interests;
    // The prefix `user:1` may be a right, of which a leaf holds the key and what is under it.
    if (!coversKey(interests, key)) {
      const text = 'This leaf does not hold that key. Ask a member, or call hold() with a prefix of the key.';
      throw new HearsayError('OutsideInterests', text, { key, interests });
    }
    const start = isPrefix ? keysPrefix(key) : keyPrefix(key);
    const range = start === '' ? { start: FIRST_KEY, end: PATHS_END } : { start, end: endOfPrefix(start) };
    const replication = await this.node.quorum.pull(range, { copies: r, timeoutMs, signal, scope });
    this.emitter.emitSafely('caughtUp');
    return replication;
  }

  async catchUp(token: string | undefined, options: CatchUpOptions): Promise<void> {
    if (token === undefined) return;
    await this.#sessions.catchUp(token, options);
    this.emitter.emitSafely('caughtUp');
  }

  sessionToken(): Promise<string> {
    this.hasIssuedToken = true;
    return this.#sessions.token();
  }

  copies(key: string): Copies {
    const { engine } = this.replica;
    const { delivery } = this.node;
    const dots = dotsUnder(engine, key);
    const members = this.node.memberIds();
    const holders = delivery.isUninformed
      ? storedCopies(engine, key, dots, delivery.unsentDots()).holders.filter((id) => members.has(id))
      : this.node.holdersOf(dots);
    return copiesAmong(members, holders, dots);
  }

  async reclaimStock(holder: string, options: ReclaimOptions): Promise<Reclaimed> {
    const { reclaim } = await import('./reclaiming.ts');
    this.checkOpen();
    return reclaim(this.node, this.host.stocks, holder, options);
  }

  watch(prefix: string, options: WatchOptions): Watch {
    this.checkOpen();
    return this.#watches.begin(prefix, options);
  }

  get watchCount(): number {
    return this.#watches.size;
  }

  sendPresence(update: PresenceUpdate): void {
    if (this.closing.hasBegun) return;
    this.emitter.emitSafely('presence', update);
    this.node.sendPresence(update);
  }

  // ---------------------------------------------------------------- snapshots

  backup(options: BackupOptions): AsyncGenerator<Uint8Array, void> {
    return this.#backup(options, () => this.#snapshot());
  }

  /** The members whose writes may be missing. It stays as it was when the store began to close its links. */
  unheard(): readonly UnheardMember[] | undefined {
    return this.#lastUnheard ?? this.node.freshness()?.unheard;
  }

  /** Like `backup`, for the hook `closed`. */
  finalBackup(options: BackupOptions): AsyncGenerator<Uint8Array, void> {
    return this.#backup(options, () => this.storage.snapshot());
  }

  async *#backup(options: BackupOptions, take: () => Snapshot | Promise<Snapshot>): AsyncGenerator<Uint8Array, void> {
    const backupOf = this.#platform.backup(options);
    const snapshot = await take();
    try {
      yield* backupOf(snapshot);
    } finally {
      snapshot.close();
    }
  }

  async *export(options: ExportOptions): AsyncGenerator<ExportedItem, void> {
    const snapshot = await this.#snapshot();
    try {
      const { exportedItems } = await import('../../../runtime/backup/export.ts');
      yield* exportedItems(snapshot, options, this.context.features.files?.transfer?.exporter);
    } finally {
      snapshot.close();
    }
  }

  /** Returns a snapshot that includes all earlier writes. After a failure or on a full disk, it includes the durable ones. */
  async #snapshot(): Promise<Snapshot> {
    if (this.closing.hasBegun) throw storeClosed();
    if (this.node.failure === undefined)
      await this.node.disk.unlessFull(() =>
        Promise.all([this.flush(), ...this.#features.map(async (feature) => feature.flush?.())]),
      );
    return this.storage.snapshot();
  }

  inspect(): Inspector {
    return this.#inspector;
  }

  // ---------------------------------------------------------------- syncing and status

  async synced(options: SyncedOptions): Promise<void> {
    checkWait(options);
    this.checkOpen();
    this.emitter.emitSafely('flushing');
    const synced = this.readiness.synced(options);
    // The members at quiet links are asked now.
    this.node.run(() => {});
    this.#moved();
    await synced;
    this.emitter.emitSafely('caughtUp');
  }

  /** See `Store.hold`. */
  async hold(prefixes: readonly string[]): Promise<void> {
    checkPrefixes('prefixes', prefixes, this.config.role);
    this.node.change((replica, at) => replica.hold(prefixes, at));
    await this.node.flushUnlessStalled();
  }

  get isReady(): boolean {
    return this.readiness.isReady;
  }

  async ready(options: SyncedOptions): Promise<void> {
    checkWait(options);
    this.checkOpen();
    await this.readiness.ready(options);
  }

  /** Called after each turn of the event loop in which something happened. */
  #moved(): void {
    const isWatched = this.emitter.count('status') > 0;
    this.host.stocks.moved();
    this.context.observer?.moved();
    let isChanged = this.readiness.moved(isWatched);
    for (const feature of this.#features) if (feature.moved?.(isWatched)) isChanged = true;
    if (isChanged) this.emitStatus();
  }

  emitStatus(): void {
    this.emitter.emitSafely('status', this.status());
  }

  status(): StoreStatus {
    const { failure, state } = this.node;
    const { kind, pendingBytes, stall, room } = this.storage;
    const ofReplica = this.readiness.status();
    const status: StoreStatus = {
      // A failure closes all links, but the replica has stopped and does not learn of that.
      ...(failure === undefined ? ofReplica : withoutLinks(ofReplica)),
      ...(this.config.role === 'leaf' && { leaf: this.readiness.leaf() }),
      state,
      failure: failureStatusOf(failure, state === 'open' ? (room?.refusal() ?? stall?.error) : undefined),
      storage: { kind, dir: this.config.dir, pendingBytes },
      isReady: this.isReady,
      ...this.#owner.status(),
    };
    for (const feature of this.#features) Object.assign(status, feature.status?.());
    // Work that is only in memory concerns the whole app, whichever space has it.
    const inSpace = status.device?.failure;
    return status.failure === null && inSpace?.isRetrying ? { ...status, failure: inSpace } : status;
  }

  // ---------------------------------------------------------------- closing and failure

  get isOver(): boolean {
    return this.closing.hasBegun;
  }

  /** Throws `StorageClosed`, or the error with which the space has failed. */
  checkOpen(): void {
    if (this.closing.hasBegun) throw storeClosed();
    if (this.node.failure !== undefined) throw this.node.failure;
  }

  #failed(error: HearsayError, lostCount: number): void {
    this.#stop(error);
    this.context.observer?.pathsChanged(null);
    const raised = new HearsayError(error.code, error.message, { ...error.facts, lost: lostCount }, error.cause);
    if (this.emitter.count('error') > 0) this.emitter.emitSafely('error', raised);
    else this.#platform.warn(raised);
  }

  /** Ends all watches and waits. */
  #stop(error: HearsayError | null): void {
    this.#owner.stopped?.();
    this.emitter.emitSafely('stopped');
    this.#watches.end(error);
    this.host.stocks.end(error ?? storeClosed());
    this.readiness.end(error ?? storeClosed());
  }

  close(): Promise<void> {
    return this.closing.close();
  }

  #announceClosing(): void {
    this.#lastUnheard = this.unheard();
    this.node.liftOverloadLimit();
    this.emitter.emitSafely('closing');
  }

  /**
   * Hands over this replica's shares before it closes, because nobody can sell the shares of a stopped member or of a closed
   * leaf without a disk. Returns undefined if no share can be handed over.
   */
  returnShares(): Promise<unknown> | undefined {
    const { stocks } = this.host;
    const isLeaf = this.config.role === 'leaf';
    // A member's copy of a space also closes when it is idle.
    if (isLeaf ? this.config.storage !== 'memory' : this.replica.spaceName !== undefined) return undefined;
    const returns = [
      isLeaf ? stocks.returnAll() : undefined,
      ...this.#features.map((feature) => feature.returnShares?.()),
    ];
    return returns.some(Boolean) ? Promise.all(returns.flatMap((each) => each ?? [])) : undefined;
  }

  async #close(): Promise<void> {
    const uploading = this.closing.isDiscarded ? undefined : this.#owner.lastUpload?.();
    const lost = uploading && (await uploading);
    const returning = this.returnShares();
    if (returning) await returning;
    this.node.stopWriting();
    this.#stop(null);
    const closeSpace = async (): Promise<void> => {
      // The storage is released even if a feature fails to close.
      const results = await Promise.allSettled(this.#features.map(async (feature) => feature.close?.()));
      const readers = this.#features.filter((feature) => feature.closed !== undefined);
      await this.node.close(
        readers.length === 0 ? undefined : () => Promise.all(readers.map(async (each) => each.closed?.())),
      );
      for (const result of results) if (result.status === 'rejected') throw result.reason;
    };
    await (this.#owner.close?.(closeSpace) ?? closeSpace());
    if (lost) throw lost;
  }
}

export function failureStatusOf(failure: HearsayError | undefined, stall?: HearsayError): StoreStatus['failure'] {
  if (failure !== undefined) return { code: failure.code, message: failure.message };
  return stall === undefined ? null : { code: stall.code, message: stall.message, isRetrying: true };
}

function replicaOptionsOf({ config, storage, platform, founding, space, grant }: SpaceParts): ReplicaOptions {
  const { hash, randomBytes, makeRole, isUnread } = platform;
  const { name, isNameGiven, role, interests, cluster, pace, detector, journal } = config;
  return {
    store: storage,
    hash,
    makeRole,
    isUnread,
    keepsOldFingerprint: storage.hasOlderFormat,
    random: Math.random,
    randomBytes,
    now: now(),
    release: space === undefined ? RELEASE : undefined,
    name,
    isNameGiven,
    role,
    interests,
    cluster,
    founding,
    space,
    grant,
    pace,
    detector,
    journal: journal ?? undefined,
    isEphemeral: config.storage === 'memory',
  };
}

/** Returns the status of a store whose links have closed since it had this one. Losing only leaves does not cut it off. */
export function withoutLinks<Status extends Pick<StoreStatus, 'links' | 'sync' | 'catchUp'>>(status: Status): Status {
  const hadMember = status.links.some(({ role }) => role === 'member');
  const catchUp = status.catchUp && { catchUp: { ...status.catchUp, state: 'offline' } };
  return { ...status, links: [], sync: hadMember ? 'cut off' : status.sync, ...catchUp };
}
