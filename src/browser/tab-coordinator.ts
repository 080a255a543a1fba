/**
 * Tracks which tab has the store open. From this tab's point of view, the store is in one of two locations, and it can
 * move between them while the app keeps using it:
 *
 *     here       this tab is the leader and has the store open (leader-term.ts, leading.ts)
 *     elsewhere  another tab is the leader; this tab reads a copy and sends its writes there (following.ts)
 *
 * Invariant: reads show one location or the other, never a mixture. During a move they show the old location.
 *
 * This file moves the store and routes calls to it. The other things that tabs share have their own files:
 * connection-options.ts, tab-sign-in.ts, tab-status.ts, and termination.ts for failure and destruction.
 */
import type { HearsayError } from '../../crdts/error.ts';
import { denied, isCleared } from '../platform/storage/indexeddb/indexeddb-frames.ts';
import { DURABLE } from '../runtime/node/group-commit.ts';
import type { Config } from '../runtime/options/options.ts';
import type { PresenceUpdate } from '../core/protocol/terms.ts';
import { Emitter } from '../api/store/emitter.ts';
import type { BackendEvents } from '../api/store/space/backend.ts';
import type { StoreStatus } from '../api/types/status.ts';
import type { SyncedOptions } from '../api/store/space/calls.ts';
import type { WritingHost } from '../api/store/space/store-host.ts';
import { type LeafNotes, type Observed, type Observer, SpaceContext } from '../api/store/space/context.ts';
import { spaceTagOf } from '../core/quorum/space-tag.ts';
import { Watches } from '../api/store/space/watches.ts';
import { ConnectionOptions } from './connection-options.ts';
import { type Electing, Election, type ElectionParts } from './election.ts';
import { Following, NOTHING, until } from './following.ts';
import { type OpenStore, openTerm, type Term } from './leader-term.ts';
import type { LedStore } from './leading.ts';
import { Mirror, watchedIn } from './mirror.ts';
import { storeClosed } from '../platform/storage/refusals.ts';
import { MovingHost } from './moving-host.ts';
import { orderOf, type OwnWrites } from './own-writes.ts';
import { watchPageLifecycle } from './page-lifecycle.ts';
import { Rescue } from './rescue.ts';
import type * as Seal from './seal.ts';
import type { SpacesHome, SpacesOfTab } from './spaces-of-tab.ts';
import { TabSignIn } from './tab-sign-in.ts';
import { TabStatus } from './tab-status.ts';
import {
  type BroadcastPair,
  errorOf,
  type FromLeader,
  isOfRole,
  isOutdated,
  isTaken,
  tabChannel,
  type ToLeader,
} from './tabs.ts';
import { Termination } from './termination.ts';

interface Elsewhere {
  readonly mirror: Mirror;
  readonly watches: Watches;
}

export class TabCoordinator {
  /** The host for handles, wherever the store is. */
  readonly host = new MovingHost(new SpaceContext(this.#notesOfLeader()));
  readonly emitter = new Emitter<BackendEvents>((name) => name === 'status' && this.#forwardStatus());
  /** Called with each presence message that the store receives. */
  onPresence: (word: PresenceUpdate) => void = () => {};
  /** Closes the page's store, because a tab destroys it. */
  onDestroy = (): void => {};
  /** Loads the code of the store's named spaces, and returns what creates them. Not for a named space itself. */
  importSpaces!: () => Promise<() => SpacesOfTab>;
  /** Undefined until `loadSpaces` has resolved. */
  spaces: SpacesOfTab | undefined;
  readonly #config: Config;
  readonly #openStore: OpenStore;
  readonly #tab = Array.from(crypto.getRandomValues(new Uint8Array(6)), (byte) => (byte % 36).toString(36)).join('');
  readonly #channel: BroadcastPair<ToLeader, FromLeader>;
  readonly #election: Electing;
  /** Idle while this tab leads. */
  readonly #following: Following;
  readonly #rescue: Rescue;
  readonly #options: ConnectionOptions;
  readonly #signIn: TabSignIn;
  readonly #status: TabStatus;
  readonly #termination: Termination;
  readonly #stopWatchingPage: () => void;
  /** This tab's writes from its last term as leader. It keeps them until they are durable or handed to `#following`. */
  #own: OwnWrites | undefined;
  #here: Term | null = null;
  #elsewhere: Elsewhere | null = null;
  /** Serialises the moves. */
  #moving: Promise<void> = Promise.resolve();
  #leader = '';
  /** Number of times this tab has become the leader. */
  #terms = 0;
  /** Makes `begin` check again whether it can return. */
  #wakeBegin: (() => void) | undefined;
  /** True once this tab has no work left and is closing. The store does not move after that. */
  #isOver = false;

  /** `connectionOptions` are those that this tab passed to `open`, as JSON (connection-options.ts). */
  constructor(
    config: Config,
    openStore: OpenStore,
    connectionOptions: string,
    elect = (parts: ElectionParts): Electing => new Election(parts),
  ) {
    this.#options = new ConnectionOptions(connectionOptions);
    this.#config = config;
    this.#openStore = openStore;
    const { name } = config;
    try {
      this.#channel = tabChannel(name, (message) => this.#received(message));
    } catch (error) {
      throw denied(name, 'BroadcastChannel', error);
    }
    this.#following = new Following(this.#tab, config.consistency, this.host.context, (message) =>
      this.#channel.send({ ...message, birth: this.#elsewhere?.mirror.storeId } as ToLeader),
    );
    this.#election = elect({
      name,
      isWaiting: () => this.#following.isBusy,
      ask: () => this.#channel.send({ type: 'who', tab: this.#tab }),
      lead: () => void this.#move(() => this.#moveHere()),
      follow: () => this.#move(() => this.#moveElsewhere()),
      denied: (error) => this.fail(denied(name, 'Web Locks', error)),
    });
    this.#rescue = new Rescue({
      name,
      tab: this.#tab,
      storeId: () => (this.#here?.leading ?? this.#elsewhere?.mirror)?.storeId,
      pending: () => {
        // A message reaches the leader sooner, if the browser still delivers it.
        this.#following.sendOutbox();
        return this.failure === undefined ? [...(this.#own?.kept.map(orderOf) ?? []), ...this.#following.orders] : [];
      },
      flush: () => this.flush(),
    });
    this.host.onWrite = this.#rescue.writing;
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
        this.#statusChanged();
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
      orders: () => this.#following.orders,
      isOver: () => this.#isOver,
      isDestroyed,
      termination: this.#termination,
    });
    this.#stopWatchingPage = watchPageLifecycle(this.#election, () => this.#here);
  }

  /** Resolves when the store can be read and written. Throws the same errors as opening a store. */
  async begin(seal: typeof Seal | null): Promise<void> {
    // A leader's report replaces the shared options, so save this tab's own to send them later.
    const ownOptions = this.#options.json;
    const { user, token, fetchToken } = this.#config;
    if (seal && fetchToken) this.#signIn.joinRelay(seal);
    await this.#election.begin();
    await this.#moving;
    // Wait for the leader's status. If none arrives, this tab becomes the leader.
    while (!this.#hasBegun && this.failure === undefined)
      await new Promise<void>((resolve) => (this.#wakeBegin = resolve));
    if (this.failure !== undefined) throw this.failure;
    seal?.userOf((this.host.context.observed as Observed).engine.store, this.#options.user, user, token?.claims.user);
    // This also works if this tab has become the leader.
    await this.#following.ask('give', ownOptions);
    // The user may have come back from a sign-in page.
    if (fetchToken && this.#here === null && this.#status.reported?.signIn?.isNeeded) await this.renewToken();
  }

  /** Call when `open` is about to resolve. */
  opened(): void {
    this.#signIn.opened();
  }

  renewToken(): Promise<void> {
    return this.onLeader(async () => this.#signIn.renew(this.open()), 'renewToken', {}, this.#tab);
  }

  get failure(): HearsayError | undefined {
    return this.#termination.failure;
  }

  /** True once the store can be read and has a status. */
  get #hasBegun(): boolean {
    return this.#here !== null || (this.host.current !== undefined && this.#status.reported !== undefined);
  }

  /** True if `status` can be read. */
  get hasStatus(): boolean {
    return this.#here !== null || this.#status.reported !== undefined;
  }

  /** Set while this tab leads. */
  get home(): SpacesHome | undefined {
    return this.#here?.home;
  }

  readonly loadSpaces = async (): Promise<SpacesOfTab> => {
    const create = await this.importSpaces();
    if (this.#isOver || this.failure) throw this.failure ?? storeClosed();
    return (this.spaces ??= create());
  };

  /** The store if it is open in this tab, otherwise null. */
  get store(): LedStore | null {
    return this.#here?.store ?? null;
  }

  /** Like `store`, but throws if the store is not open in this tab or has been closed. */
  open(): LedStore {
    if (this.#here === null || this.host.isClosed) throw this.failure ?? storeClosed();
    return this.#here.store;
  }

  /** The latest connection options from any tab, as JSON. */
  get connectionOptions(): string {
    return this.#options.json;
  }

  /** The mirror and its watches while another tab leads, otherwise null. */
  get elsewhere(): Elsewhere | null {
    return this.#elsewhere;
  }

  // ---------------------------------------------------------------- moving

  #move(action: () => Promise<void>): Promise<void> {
    this.#moving = this.#moving.then(async () => {
      if (this.#isOver || this.failure !== undefined) return;
      try {
        await action();
      } catch (error) {
        if (!this.#isOver) this.fail(error as HearsayError);
      }
    });
    return this.#moving;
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

  /**
   * Opens the store in this tab. Throws `StorageLocked`, and changes nothing, if another tab takes it in the meantime.
   */
  async #moveHere(): Promise<void> {
    const leader = `${this.#tab} ${++this.#terms}`;
    const term = await openTerm({
      config: this.#config,
      tab: this.#tab,
      leader,
      storeId: this.#elsewhere?.mirror.storeId,
      openStore: this.#openStore,
      options: this.#options,
      signIn: this.#signIn,
      following: this.#following,
      hasBegun: () => this.#hasBegun,
      failure: () => this.failure,
      listen: (store) => this.#forwardEvents(store),
      optionsChanged: () => this.#election.yield(),
      failed: (error) => this.fail(error),
      abandon: () => this.abandon(),
      spaces: () => this.spaces,
      loadSpaces: this.loadSpaces,
    });
    this.#leader = leader;
    const before = this.#elsewhere;
    await term.takeOver(() => this.#switchTo(term, before));
  }

  #forwardEvents(store: LedStore): void {
    store.on('stranger', (sighting) => this.emitter.emitSafely('stranger', sighting));
    store.on('left', () => this.emitter.emitSafely('left'));
    // The message may come from a peer, this tab or another tab. In the last case it is delivered twice, and `Presence`
    // drops the duplicate.
    store.on('presence', (word) => this.onPresence(word));
  }

  #switchTo(term: Term, before: Elsewhere | null): void {
    const { host, own, leading } = term;
    this.#here = term;
    this.#forwardStatus();
    this.#own = own;
    this.#elsewhere = null;
    host.context.observer = { aroundWrite: (_, run) => run(), pathsChanged: this.#pathsChanged };
    this.#readFrom(own, host.context.observed);
    before?.watches.end(null);
    before?.mirror.close();
    leading.arrived();
    this.#statusChanged();
    // The former leader reported newer connection options while the store was opening.
    if (!term.hasLatestOptions()) this.#election.yield();
  }

  readonly #pathsChanged: Observer['pathsChanged'] = (paths) => this.host.context.observer?.pathsChanged(paths);

  #readFrom(host: WritingHost, observed: Observed | undefined): void {
    this.host.current = host;
    this.host.context.observed = observed;
    this.#pathsChanged(null);
  }

  async #moveElsewhere(): Promise<void> {
    // Already set if this tab tried to become the leader and another tab was faster.
    if (this.#elsewhere === null) await this.#leave(this.#here);
    this.#channel.send({ type: 'who', tab: this.#tab });
  }

  async #leave(before: Term | null): Promise<void> {
    const { name, space } = this.#config;
    const following = this.#following;
    before?.leading.end();
    this.#leader = '';
    const lost = (error: HearsayError): void => this.fail(error);
    const mirror: Mirror = new Mirror({ name, storeId: before?.leading.storeId, lost }, (paths) => {
      if (this.#elsewhere?.mirror !== mirror) return;
      following.changed();
      watches.batchClosed(paths);
      this.#pathsChanged(paths);
    });
    const watches = new Watches(
      { atBatchClose: (callback) => callback(DURABLE) },
      watchedIn(mirror),
      mirror,
      spaceTagOf(space),
    );
    // Use this status until the next leader reports one.
    if (before !== null) this.#status.save(before.store.status());
    this.#here = null;
    this.#elsewhere = { mirror, watches };
    if (before !== null) {
      following.hold();
      following.changed(before.host);
      this.host.current = following;
      // If another tab has already taken the store, it applies the pending writes. Writes that the disk rejected stay
      // rejected.
      await before.store.flush().catch((error: unknown) => isTaken(error) || before.own.giveUp());
      before.own.handOn(following);
    }
    try {
      await mirror.catchUp();
      following.changed(mirror);
      this.#readFrom(following, mirror);
    } finally {
      following.release();
      await before?.store.close().catch(() => {});
    }
    this.#wakeBegin?.();
  }

  // ---------------------------------------------------------------- messages from the leader

  #received(message: FromLeader): void {
    this.#termination.received(message);
    if (message.type === 'destroy' || this.failure !== undefined) return;
    if (message.type === 'spaceLost') return this.emitter.emitSafely('spaceLost', message.space);
    const isOwn = message.leader.startsWith(this.#tab);
    if (message.type === 'free') {
      // Ignore this tab's own resignation, and that of a tab that is not the current leader.
      if (isOwn || (this.#leader !== '' && message.leader !== this.#leader)) return;
      if (message.failure === undefined || this.#leader === '' || isOutdated(message.failure))
        return this.#election.free();
      return this.fail(errorOf(message.failure));
    }
    if (!isOwn) this.#election.heard();
    const elsewhere = this.#elsewhere;
    if (message.type === 'leads') {
      if (elsewhere !== null) this.#follow(elsewhere, message);
      else if (!isOwn) this.#here?.leading.contest().catch((error: HearsayError) => this.#contested(error));
      return;
    }
    if (message.type === 'frames' && elsewhere?.mirror.take(message.frames) === false) this.#catchUp(elsewhere);
    if (
      (message.type === 'answer' || message.type === 'done') &&
      message.tab === this.#tab &&
      elsewhere !== null &&
      (message.last ?? 0) > elsewhere.mirror.last
    )
      return void elsewhere.mirror
        .catchUp()
        .finally(() => this.#following.received(message))
        .catch(() => {});
    this.#following.received(message);
  }

  #follow(
    elsewhere: Elsewhere,
    { leader, last, status, memberCount, given: options, applied }: FromLeader & { readonly type: 'leads' },
  ): void {
    // A new leader may have a new store, if the old one was deleted while this tab was frozen.
    if (last > elsewhere.mirror.last || leader !== this.#leader) this.#catchUp(elsewhere);
    if (leader !== this.#leader) this.#following.repeat();
    this.#leader = leader;
    this.#status.save(status, applied?.get(this.#tab) ?? 0);
    // This tab's own message may predate a renewal.
    if (!leader.startsWith(this.#tab)) this.#options.json = options ?? this.#options.json;
    this.#following.memberCount = memberCount;
    this.#statusChanged();
  }

  #contested(error: HearsayError): void {
    if (!isTaken(error)) return;
    this.#here?.leading.taken();
    this.#election.yield();
  }

  #catchUp({ mirror }: Elsewhere): void {
    // The leader's next message triggers a retry.
    mirror.catchUp().catch((error: unknown) => isCleared(error) && this.fail(error));
  }

  // ---------------------------------------------------------------- calls

  /** Calls a method on the leader tab. */
  ask<Answer>(method: string, ...values: readonly unknown[]): Promise<Answer> {
    if (this.#elsewhere === null) return Promise.reject(this.failure ?? storeClosed());
    return this.#following.ask(method, ...values) as Promise<Answer>;
  }

  /**
   * Runs an operation wherever the store is. Calls `here` if it is in this tab. Otherwise sends `method`, `values` and
   * the options to the leader. If the store moves during the call, retries at the new location.
   */
  async onLeader<Answer>(
    here: (store: LedStore, options: SyncedOptions) => Promise<Answer>,
    method: string,
    options: SyncedOptions = {},
    ...values: readonly unknown[]
  ): Promise<Answer> {
    const beganMs = performance.now();
    for (let attempt = options; ; ) {
      const at = this.#here;
      const { signal, ...rest } = attempt;
      try {
        if (at !== null) return await here(at.store, attempt);
        return await until(signal, this.ask<Answer>(method, ...values, rest));
      } catch (error) {
        if (at === null || at === this.#here || this.host.isClosed || !isOfRole(error)) throw error;
      }
      const { timeoutMs } = options;
      if (timeoutMs !== undefined)
        attempt = { ...options, timeoutMs: Math.max(1, Math.ceil(timeoutMs - (performance.now() - beganMs))) };
    }
  }

  #notesOfLeader(): LeafNotes {
    const here = (): LeafNotes => (this.#here as Term).host.context.notes;
    return {
      forget: (...values) => this.onLeader(() => here().forget(...values), 'forget', {}, ...values),
      changeRefusals: (...values) =>
        this.onLeader(() => here().changeRefusals(...values), 'changeRefusals', {}, ...values),
      keepCommitOpen: () => this.#here?.node.keepCommitOpen(),
      noteUndos: (notes) => this.onLeader(() => here().noteUndos(notes), 'noteUndos', {}, notes),
      sendUndoNote: (note, stored) => this.#following.attachUndoNote(note, stored),
    };
  }

  /** In the leader: applies the writes that closed tabs have left. Never rejects. */
  async recover(): Promise<void> {
    await this.#here?.leading.tryRecover();
  }

  /** Resolves when this tab's writes are durable, even if the store moves. Rejects if the disk rejects a write. */
  async flush(): Promise<void> {
    for (let moving; moving !== this.#moving || this.#following.isBusy; ) {
      moving = this.#moving;
      await (this.#here?.store ?? this.#following).flush().catch((error: unknown) => {
        if (!isTaken(error)) throw error;
      });
      await moving;
    }
    if (this.failure !== undefined) throw this.failure;
  }

  // ---------------------------------------------------------------- failure and destruction

  #release(failure: HearsayError): void {
    this.#here?.leading.end(failure);
    this.#following.end(failure);
    this.#elsewhere?.watches.end(failure);
    this.#election.end();
  }

  /** Asks the leader to `abandon` the store. Throws `WritesUnsent`. */
  abandonIfSent(): Promise<void> {
    return this.onLeader(() => (this.#here as Term).leading.destroy(), 'destroy');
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
    this.#here?.leading.taken();
    this.#here?.leading.end();
    this.host.context.showEmpty();
    this.#wakeBegin?.();
  }

  // ---------------------------------------------------------------- status and closing

  status(): StoreStatus {
    const status = this.#status.read();
    return this.spaces?.statusWith(status) ?? status;
  }

  /** Listens to the store's status only while the app does, because that checks all links in every turn. */
  #forwardStatus(): void {
    this.store?.off('status', this.#statusChanged);
    if (this.emitter.count('status') > 0) this.store?.on('status', this.#statusChanged);
  }

  readonly #statusChanged = (): void => {
    this.#wakeBegin?.();
    if (this.emitter.count('status') > 0) this.emitter.emitSafely('status', this.status());
    this.#signIn.report();
  };

  get isReady(): boolean {
    return this.#here?.store.isReady ?? this.#status.reported?.isReady ?? false;
  }

  /**
   * Waits until this tab's writes are durable, and then closes. The leader may be closing too, so this tab stays in the
   * election until then.
   */
  async close(): Promise<void> {
    this.#stopWatchingPage();
    const hadFailed = this.failure !== undefined;
    try {
      await this.flush();
    } catch (error) {
      // An earlier failure has already been reported.
      if (!hadFailed) throw error;
    } finally {
      this.#isOver = true;
      await this.#end();
    }
  }

  async #end(): Promise<void> {
    const { store, own, leading } = this.#here ?? {};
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
      this.#elsewhere?.mirror.close();
      if (this.#elsewhere !== null) this.#channel.send({ type: 'bye', tab: this.#tab, keepsMark });
      this.#elsewhere = null;
      this.host.current = undefined;
      this.#election.end();
      this.#signIn.close();
      this.spaces?.end();
      if (this.host.context.isDestroyed) {
        // Let go of the data and the token. The channel stays open until the disk is clear.
        if (store !== undefined) this.#status.save(store.status());
        this.#here = null;
        this.#own = undefined;
        this.#options.clear();
        this.#following.changed(NOTHING);
      } else this.#channel.close();
    }
  }
}
