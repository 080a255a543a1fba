/**
 * One tab's share in a store. This file connects the parts, and opens and closes them:
 *
 *     election.ts          decides which tab leads
 *     tab-versions.ts      tells whether the leader is older or newer than this tab
 *     store-location.ts    moves the store into this tab and out of it
 *     leader-listener.ts   handles the leader's messages
 *     leader-calls.ts      routes calls to the leader
 *     rescue.ts            saves the pending writes when the page is closed
 *     stall-limit.ts       ends the app's waits if the storage stalls for long
 *     termination.ts       handles failure and destruction
 *
 * The tabs also share connection-options.ts, tab-sign-in.ts and tab-status.ts.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import { denied, type StoreId } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import type { PresenceUpdate } from '../../core/protocol/terms.ts';
import { Emitter } from '../../api/store/emitter.ts';
import type { BackendEvents } from '../../api/store/space/backend.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { type Observed, SpaceContext } from '../../api/store/space/context.ts';
import { ConnectionOptions } from './connection-options.ts';
import { type Electing, Election, type ElectionParts } from './election.ts';
import { Following } from '../follower/following.ts';
import { type OpenStore, openTerm, type TabConfig, type Term } from '../leader/leader-term.ts';
import type { LedStore } from '../leader/leading.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { MovingHost } from '../store/moving-host.ts';
import { withKept } from '../leader/forward-kept.ts';
import { watchPageLifecycle } from './page-lifecycle.ts';
import { Rescue } from '../storage/rescue.ts';
import type * as Seal from '../sign-in/seal.ts';
import type { SpacesHome, SpacesOfTab } from '../spaces/spaces-of-tab.ts';
import { TabSignIn } from '../sign-in/tab-sign-in.ts';
import { TabStatus } from '../status/tab-status.ts';
import { type BroadcastPair, type FromLeader, isTaken, tabChannel, type ToLeader } from './tabs.ts';
import { Termination } from './termination.ts';
import { LeaderCalls } from '../store/leader-calls.ts';
import { LeaderListener } from '../follower/leader-listener.ts';
import { type Elsewhere, StoreLocation } from './store-location.ts';
import { flushUnlessStalled } from '../storage/stalled-flush.ts';
import type { TabWork } from '../status/tab-work.ts';
import { closedInStall, StallLimit } from '../storage/stall-limit.ts';
import { isRetrying } from '../../platform/system/stalled-waits.ts';
import { TabStocks } from '../store/tab-stocks.ts';
import { TabVersions } from './tab-versions.ts';
import { updateReporter } from '../../api/store/update-event.ts';
import { soon } from '../../platform/system/timers.ts';

export class TabCoordinator {
  readonly #stallLimit: StallLimit = new StallLimit({
    stall: () => {
      const failure = this.hasStatus && !this.#isOver ? this.#status.read().failure : null;
      return failure?.isRetrying && failure.space === undefined ? failure : undefined;
    },
    hasPending: () => this.hasPending,
    overdue: (error) => this.emitter.emitSafely('error', error),
  });
  readonly limit = this.#stallLimit.limit;
  readonly #calls: LeaderCalls = new LeaderCalls({
    limit: this.limit,
    location: () => this.#location,
    following: () => this.#following,
    failure: () => this.failure,
    isClosed: () => this.host.isClosed,
  });
  readonly ask: LeaderCalls['ask'] = this.#calls.ask.bind(this.#calls);
  readonly onLeader: LeaderCalls['onLeader'] = this.#calls.onLeader.bind(this.#calls);
  readonly flush = (): Promise<void> => this.#calls.flush();
  /** The host for handles, wherever the store is. */
  readonly host = new MovingHost(new SpaceContext(this.#calls.notes()));
  readonly unwritten = this.host.context.unwritten;
  readonly emitter = new Emitter<BackendEvents>((name) => name === 'status' && this.#forwardStatus());
  /** Called with each presence message that the store receives. */
  onPresence: (word: PresenceUpdate) => void = () => {};
  /** Closes the page's store, because a tab destroys it. */
  onDestroy = (): void => {};
  /** Loads the code of the store's named spaces, and returns what creates them. Not for a named space itself. */
  importSpaces!: () => Promise<() => SpacesOfTab>;
  /** Undefined until `loadSpaces` has resolved. */
  spaces: SpacesOfTab | undefined;
  /** The work of all tabs. A named space has none of its own. */
  work: TabWork | undefined;
  /** Adds what the leader's status lacks. */
  completeStatus = (status: StoreStatus): StoreStatus => this.spaces?.statusWith(status) ?? status;
  readonly versions: TabVersions;
  readonly #reportUpdate = updateReporter(this.emitter, () =>
    this.hasStatus && !this.host.isClosed ? this.status().updateRequired : undefined,
  );
  /** False until `begin` has checked this tab's options. A tab whose `open` fails must not displace the leader. */
  #maySupersede = false;
  readonly #config: TabConfig;
  readonly #openStore: OpenStore;
  readonly #tab = Array.from(crypto.getRandomValues(new Uint8Array(6)), (byte) => (byte % 36).toString(36)).join('');
  readonly #channel: BroadcastPair<ToLeader, FromLeader>;
  readonly #election: Electing;
  /** Idle while this tab leads. */
  readonly #following: Following;
  readonly #location: StoreLocation;
  readonly #listener: LeaderListener;
  readonly #rescue: Rescue;
  readonly #options: ConnectionOptions;
  readonly #signIn: TabSignIn;
  readonly #status: TabStatus;
  readonly #termination: Termination;
  readonly #stopWatchingPage: () => void;
  /** Makes `begin` check again whether it can return. */
  #wakeBegin: (() => void) | undefined;
  /** True once this tab has no work left and is closing. The store does not move after that. */
  #isOver = false;

  /** `connectionOptions` are those that this tab passed to `open`, as JSON (connection-options.ts). */
  constructor(
    config: TabConfig,
    openStore: OpenStore,
    connectionOptions: string,
    elect = (parts: ElectionParts): Electing => new Election(parts),
  ) {
    this.#options = new ConnectionOptions(connectionOptions);
    this.#config = config;
    this.versions = new TabVersions(config.appVersion);
    this.#openStore = openStore;
    const { name } = config;
    try {
      this.#channel = tabChannel(name, (message) => this.#received(message));
    } catch (error) {
      throw denied(name, 'BroadcastChannel', error);
    }
    this.#following = new Following(this.#tab, config.consistency, this.host.context, (message) =>
      this.#channel.send({ ...message, birth: this.#location.elsewhere?.mirror.storeId, version: this.versions.own }),
    );
    const askWhoLeads = (): void => this.#channel.send({ type: 'who', tab: this.#tab });
    this.#election = elect({
      name,
      isWaiting: () => this.#following.isBusy,
      ask: askWhoLeads,
      lead: () => void this.#location.lead(),
      follow: () => this.#location.follow(),
      denied: (error) => this.fail(denied(name, 'Web Locks', error)),
    });
    this.#rescue = new Rescue({
      name,
      tab: this.#tab,
      storeId: () => this.storeId,
      pending: () => {
        // A message reaches the leader sooner, if the browser still delivers it.
        this.#following.sendOutbox();
        return this.failure === undefined
          ? withKept(this.#tab, this.#location.own?.kept ?? [], this.#following.forwardedWrites)
          : [];
      },
      flush: () => this.flush(),
    });
    this.host.limit = this.limit;
    this.host.stocks = new TabStocks({
      here: () => this.#location.here?.host.stocks,
      isDirect: () => this.host.current === this.#location.here?.own && !this.host.context.isDestroyed,
      holder: () => this.#status.read().node,
      onLeader: this.onLeader,
    });
    this.host.onWrite = () => {
      this.#rescue.writing();
      this.#stallLimit.watch();
    };
    this.#signIn = new TabSignIn({
      config,
      tab: this.#tab,
      emitter: this.emitter,
      isClosed: () => this.host.isClosed,
      status: () => this.status(),
    });
    const isDestroyed = (): boolean => this.host.context.isDestroyed;
    this.#termination = new Termination({
      name,
      tab: this.#tab,
      isDestroyed,
      release: (failure) => this.#release(failure),
      report: (failure) => {
        this.statusChanged();
        this.emitter.emitSafely('error', failure);
      },
      close: () => {
        this.spaces?.discard();
        this.onDestroy();
      },
      discard: (error) => this.#discard(error),
      erased: () => {
        this.#channel.close();
        this.emitter.emitSafely('destroyed');
      },
    });
    this.#status = new TabStatus({
      store: () => this.store,
      forwardedWrites: () => this.#following.forwardedWrites,
      isOver: () => this.#isOver,
      isDestroyed,
      termination: this.#termination,
    });
    this.host.context.isBehindLeader = () => this.#status.isBehind;
    const shared = {
      tab: this.#tab,
      statusChanged: this.statusChanged,
      following: this.#following,
      status: this.#status,
      fail: this.fail.bind(this),
    };
    this.#location = new StoreLocation({
      ...shared,
      config,
      host: this.host,
      openTerm: (leader) => this.#openTerm(leader),
      isOver: () => this.#isOver,
      failure: () => this.failure,
      askWhoLeads,
      arrived: (term) => this.#arrived(term),
      left: () => this.#wakeBegin?.(),
    });
    this.#listener = new LeaderListener({
      ...shared,
      location: this.#location,
      election: this.#election,
      options: this.#options,
    });
    this.#stopWatchingPage = watchPageLifecycle(this.#election, () => this.#location.here);
  }

  /** Resolves when the store can be read and written. Throws the same errors as opening a store. */
  async begin(seal: typeof Seal | null): Promise<void> {
    // A leader's report replaces the shared options, so save this tab's own to send them later.
    const ownOptions = this.#options.json;
    const { fetchToken } = this.#config;
    if (seal && fetchToken) this.#signIn.joinRelay(seal);
    await this.#election.begin();
    await this.#location.moving;
    // Wait for the leader's status. If none arrives, this tab becomes the leader.
    while (!this.#hasBegun && this.failure === undefined)
      await new Promise<void>((resolve) => (this.#wakeBegin = resolve));
    if (this.failure !== undefined) throw this.failure;
    seal?.userToOpen((this.host.context.observed as Observed).engine.store, this.#config, this.#options.user);
    // This also works if this tab has become the leader.
    await this.#following.ask('give', ownOptions);
    this.#maySupersede = true;
    if (this.#shouldSupersede) await this.#supersede();
    // The user may have come back from a sign-in page.
    if (fetchToken && this.#location.here === null && this.#status.reported?.signIn?.isNeeded) await this.renewToken();
  }

  /** While the storage stalls, this tab could not open it. The leader reports when that is over. */
  get #shouldSupersede(): boolean {
    return this.#maySupersede && this.versions.isLeaderOlder && !this.#status.reported?.failure;
  }

  async #supersede(): Promise<void> {
    await this.#election.supersede();
    await this.#location.moving;
    if (this.failure !== undefined) throw this.failure;
  }

  /** Call when `open` is about to resolve. */
  opened(): void {
    this.#signIn.opened();
    soon(this.#reportUpdate);
  }

  renewToken(): Promise<void> {
    return this.onLeader(async () => this.#signIn.renew(this.open()), 'renewToken', {}, this.#tab);
  }

  get failure(): HearsayError | undefined {
    return this.#termination.failure;
  }

  /** See `DatabaseOptions`. */
  get storeId(): StoreId | undefined {
    return (this.#location.here?.leading ?? this.#location.elsewhere?.mirror)?.storeId;
  }

  /** True once the store can be read and has a status. */
  get #hasBegun(): boolean {
    return this.#location.here !== null || (this.host.current !== undefined && this.#status.reported !== undefined);
  }

  /** True if `status` can be read. */
  get hasStatus(): boolean {
    return this.#location.here !== null || this.#status.reported !== undefined;
  }

  /** See `TabStatus.reported`. */
  get reported(): StoreStatus | undefined {
    return this.#status.reported;
  }

  /** True while the leader has not answered a write of this tab. */
  get hasForwardedWrites(): boolean {
    return this.failure === undefined && this.#following.forwardedWrites.length > 0;
  }

  /** True while a write of this tab may be only in memory. */
  get hasPending(): boolean {
    return (
      this.hasForwardedWrites ||
      (this.failure === undefined && !this.#isOver && Boolean(this.#location.own?.kept.length))
    );
  }

  /** Set while this tab leads. */
  get home(): SpacesHome | undefined {
    return this.#location.here?.home;
  }

  readonly loadSpaces = async (): Promise<SpacesOfTab> => {
    const create = await this.importSpaces();
    if (this.#isOver || this.failure) throw this.failure ?? storeClosed();
    return (this.spaces ??= create());
  };

  /** The store if it is open in this tab, otherwise null. */
  get store(): LedStore | null {
    return this.#location.here?.store ?? null;
  }

  /** Like `store`, but throws if the store is not open in this tab or has been closed. */
  open(): LedStore {
    if (this.#location.here === null || this.host.isClosed) throw this.failure ?? storeClosed();
    return this.#location.here.store;
  }

  /** The latest connection options from any tab, as JSON. */
  get connectionOptions(): string {
    return this.#options.json;
  }

  /** The mirror and its watches while another tab leads, otherwise null. */
  get elsewhere(): Elsewhere | null {
    return this.#location.elsewhere;
  }

  /**
   * Handles a failure of the store, which affects all tabs. This tab releases the store and stops using it until the
   * app reopens it.
   */
  fail(error: HearsayError): void {
    // Another tab has taken the store, so this one becomes a follower.
    if (isTaken(error)) return this.#election.yield();
    this.#termination.fail(error);
  }

  #openTerm(leader: string): Promise<Term> {
    return openTerm({
      config: this.#config,
      tab: this.#tab,
      leader,
      storeId: this.#location.elsewhere?.mirror.storeId,
      openStore: this.#openStore,
      options: this.#options,
      signIn: this.#signIn,
      following: this.#following,
      hasBegun: () => this.#hasBegun,
      failure: () => this.failure,
      isOver: () => this.#isOver,
      listen: (store) => this.#forwardEvents(store),
      optionsChanged: () => this.#election.yield(),
      updateChanged: this.#reportUpdate,
      failed: (error) => this.fail(error),
      abandon: () => this.abandon(),
      spaces: () => this.spaces,
      loadSpaces: this.loadSpaces,
    });
  }

  #forwardEvents(store: LedStore): void {
    store.on('stranger', (sighting) => this.emitter.emitSafely('stranger', sighting));
    store.on('left', () => this.emitter.emitSafely('left'));
    // The message may come from a peer, this tab or another tab. In the last case it is delivered twice, and `Presence`
    // drops the duplicate.
    store.on('presence', (word) => this.onPresence(word));
  }

  #arrived(term: Term): void {
    this.#forwardStatus();
    this.statusChanged();
    // The former leader reported newer connection options while the store was opening.
    if (!term.hasLatestOptions()) this.#election.yield();
  }

  #received(message: FromLeader): void {
    this.#termination.received(message);
    if (message.type === 'destroy' || this.failure !== undefined) return;
    if (message.type === 'leads') this.versions.heard(message.version);
    if (message.type === 'spaceLost') this.emitter.emitSafely('spaceLost', message.space);
    else this.#listener.received(message);
    if (message.type === 'leads' && this.#shouldSupersede) void this.#election.supersede();
  }

  /** In the leader: applies the writes that closed tabs have left. Never rejects. */
  async recover(): Promise<void> {
    await this.#location.here?.leading.tryRecover();
  }

  // ---------------------------------------------------------------- failure and destruction

  #release(failure: HearsayError): void {
    this.#location.here?.leading.end(failure);
    // The failure may come from outside, as from the store that a named space belongs to. The node must stop then too,
    // unless it is closing already.
    if (!this.#isOver) this.#location.here?.node.end(failure);
    this.#following.end(failure);
    this.#location.elsewhere?.watches.end(failure);
    this.#election.end();
  }

  /** Asks the leader to `abandon` the store. Throws `WritesUnsent`. */
  abandonIfSent(): Promise<void> {
    return this.onLeader(() => (this.#location.here as Term).leading.destroy(), 'destroy');
  }

  returnShares(): Promise<unknown> {
    return this.onLeader(() => (this.#location.here as Term).leading.returnShares(), 'returnShares');
  }

  /** Makes all tabs close and forget the store. Call it again, with `isErased`, once the disk is clear. */
  abandon(isErased?: boolean): void {
    this.#termination.destroy(isErased);
  }

  /** Like `abandon`, for this tab alone. */
  forget(isErased?: boolean): void {
    this.#termination.received({ type: 'destroy', leader: '', isErased });
  }

  /** True once `destroy` in any tab has cleared the disk. */
  get isErased(): boolean {
    return this.#termination.isErased;
  }

  #discard(error: HearsayError): void {
    this.#following.end(error);
    this.#location.here?.leading.taken();
    this.#location.here?.leading.end();
    this.host.context.showEmpty();
    this.#wakeBegin?.();
  }

  // ---------------------------------------------------------------- status and closing

  status(): StoreStatus {
    return this.completeStatus(this.versions.statusWith(this.#status.read()));
  }

  /** Listens to the store's status only while the app does, because that checks all links in every turn. */
  #forwardStatus(): void {
    this.store?.off('status', this.statusChanged);
    if (this.emitter.count('status') > 0) this.store?.on('status', this.statusChanged);
  }

  readonly statusChanged = (): void => {
    this.#wakeBegin?.();
    if (this.emitter.count('status') > 0) this.emitter.emitSafely('status', this.status());
    this.#signIn.report();
    this.#reportUpdate();
  };

  get isReady(): boolean {
    return this.#location.here?.store.isReady ?? this.#status.reported?.isReady ?? false;
  }

  /**
   * Waits until this tab's writes are durable, and then closes. The leader may be closing too, so this tab stays in the
   * election until then. If the storage stalls for long, it leaves the writes like a page that is closed, and rejects.
   */
  async close(): Promise<void> {
    this.#stopWatchingPage();
    const hadFailed = this.failure !== undefined;
    try {
      await this.limit(flushUnlessStalled(this, () => !this.hasPending));
    } catch (error) {
      if (isRetrying(error)) throw closedInStall(error as HearsayError, this.#rescue.leave());
      // An earlier failure has already been reported.
      if (!hadFailed) throw error;
    } finally {
      this.#isOver = true;
      await this.#end();
    }
  }

  async #end(): Promise<void> {
    const { store, own, leading } = this.#location.here ?? {};
    this.#rescue.end();
    // The progress mark prevents a copy of this tab's writes from being applied again.
    const keepsMark = this.#rescue.hasCopied;
    if (!keepsMark) leading?.forgetOwn();
    try {
      await store?.close();
    } catch (error) {
      // Another tab has already taken the store, with everything written here.
      if (!isTaken(error)) throw error;
    } finally {
      leading?.end();
      own?.end();
      this.#following.end(storeClosed());
      if (this.#location.elsewhere !== null) this.#channel.send({ type: 'bye', tab: this.#tab, keepsMark });
      this.#location.close();
      this.#election.end();
      this.#signIn.close();
      this.spaces?.end();
      this.work?.close();
      if (this.host.context.isDestroyed) {
        // Let go of the data and the token. The channel stays open until the disk is clear.
        if (store !== undefined) this.#status.save(store.status());
        this.#location.forget();
        this.#options.clear();
      } else this.#channel.close();
    }
  }
}
