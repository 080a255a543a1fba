/**
 * Tracks which tab has the store open. From this tab's point of view, the store is in one of two locations, and it can
 * move between them while the app keeps using it:
 *
 *     here       this tab is the leader and has the store open (leading.ts)
 *     elsewhere  another tab is the leader; this tab reads a copy and sends its writes there (following.ts)
 *
 * Invariant: reads show one location or the other, never a mixture. During a move they show the old location.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Storage } from '../platform/storage/contract.ts';
import { type IndexedDbStorage, openIndexedDb } from '../platform/storage/indexeddb/indexeddb.ts';
import { denied, isCleared } from '../platform/storage/indexeddb/indexeddb-frames.ts';
import { soon } from '../platform/system/timers.ts';
import { DURABLE } from '../runtime/node/group-commit.ts';
import type { Node } from '../runtime/node/node.ts';
import type { Config, TokenFunction } from '../runtime/options/options.ts';
import type { PresenceWord } from '../core/protocol/terms.ts';
import { Emitter } from '../api/store/emitter.ts';
import type { Store } from '../api/store/store.ts';
import type { StoreEvents } from '../api/store/events.ts';
import type { StoreStatus } from '../api/store/status.ts';
import type { SyncedOptions } from '../api/store/space/calls.ts';
import type { WritingHost } from '../api/store/space/store-host.ts';
import { type Observed, type Observer, showEmpty } from '../api/store/space/context.ts';
import type { Platform } from '../api/store/platform.ts';
import { spaceTagOf } from '../core/quorum/space-tag.ts';
import { Watches } from '../api/store/space/watches.ts';
import { Election } from './election.ts';
import { Following, NOTHING, until } from './following.ts';
import { Leading, memoryIn } from './leading.ts';
import { Mirror, watchedIn } from './mirror.ts';
import { closed, MovingHost } from './moving-host.ts';
import { orderOf, OwnWrites } from './own-writes.ts';
import { Rescue, rescued } from './rescue.ts';
import type * as Seal from './seal.ts';
import {
  type Channel,
  errorOf,
  type FromLeader,
  isOfRole,
  isOutdated,
  leaderChannel,
  tabChannel,
  type ToLeader,
} from './tabs.ts';

/** Opens the underlying store, which takes ownership of `storage`. */
export type OpenStore = (
  storage: Storage,
  parts: Pick<Platform, 'hosted' | 'memory' | 'signInChanged'> &
    Partial<Pick<Platform, 'warn'>> & {
      /** True if this page has already opened the store, here or through another tab. */
      readonly isOpen?: boolean;
      /** The latest connection options from any tab (see `TabCoordinator`). Defaults to this tab's own. */
      readonly connectionOptions?: string;
      /** Returns the function that fetches a token for all tabs. */
      readonly relay?: (seal: typeof Seal) => TokenFunction;
    },
) => Promise<Store>;

interface Here {
  readonly store: Store;
  readonly host: WritingHost;
  readonly node: Node;
  readonly own: OwnWrites;
  readonly leading: Leading;
}

interface Elsewhere {
  readonly mirror: Mirror;
  readonly watches: Watches;
}

export class TabCoordinator {
  /** The host for handles, wherever the store is. */
  readonly host = new MovingHost();
  readonly emitter = new Emitter<StoreEvents>((name) => name === 'status' && this.#forwardStatus());
  /** Called with each presence message that the store receives. */
  onPresence: (word: PresenceWord) => void = () => {};
  /** Closes the page's store, because a tab destroys it. */
  onDestroy = (): void => {};
  readonly #config: Config;
  readonly #openStore: OpenStore;
  readonly #tab = Array.from(crypto.getRandomValues(new Uint8Array(6)), (byte) => (byte % 36).toString(36)).join('');
  readonly #channel: Channel<ToLeader, FromLeader>;
  readonly #election: Election;
  /** Idle while this tab leads. */
  readonly #following: Following;
  readonly #rescue: Rescue;
  /** This tab's writes from its last term as leader. It keeps them until they are durable or handed to `#following`. */
  #own: OwnWrites | undefined;
  #here: Here | null = null;
  #elsewhere: Elsewhere | null = null;
  /** Serialises the moves. */
  #moving: Promise<void> = Promise.resolve();
  #leader = '';
  /** Number of times this tab has become the leader. */
  #terms = 0;
  /** As last reported by the leader. */
  #status: StoreStatus | undefined;
  /** The number of this tab's last write that `#status` includes. */
  #applied = 0;
  #heardStatus: (() => void) | undefined;
  /** True once this tab has no work left and is closing. The store does not move after that. */
  #isOver = false;
  #failure: HearsayError | undefined;
  /** True while `#failure` is a deleted database that may yet turn out to be the work of `destroy`. */
  #isInDoubt = false;
  /** The latest connection options from any tab. Until `begin` finishes, they may not include this tab's own. */
  #given: string;
  #relay: Seal.TokenRelay | undefined;
  /** Whether the app knows that the user must sign in. It cannot listen before `open` has resolved. */
  #isSignInTold = false;
  #hasOpened = false;
  /** True once `destroy` in any tab has cleared the disk. */
  isErased = false;

  /**
   * `given` holds the connection options: the `token`, `user` and `join` options of `open` as JSON, omitting those that
   * this tab did not pass. A token function is `renews: true`, and its latest result is `token`. All tabs share one set, and the last value passed wins.
   */
  constructor(config: Config, openStore: OpenStore, given: string) {
    this.#given = given;
    this.host.slot.connectionOptions = () => this.#given;
    this.#config = config;
    this.#openStore = openStore;
    const { name } = config;
    try {
      this.#channel = tabChannel(name, (message) => this.#received(message));
    } catch (error) {
      throw denied(name, 'BroadcastChannel', error);
    }
    this.#following = new Following(this.#tab, config.consistency, this.host.slot, (message) =>
      this.#channel.send({ ...message, birth: this.#elsewhere?.mirror.birth } as ToLeader),
    );
    this.#election = new Election({
      name,
      isWaiting: () => this.#following.isBusy,
      ask: () => this.#channel.send({ type: 'who', tab: this.#tab }),
      lead: () => void this.#move(() => this.#moveHere()),
      follow: () => this.#move(() => this.#moveElsewhere()),
      denied: (error) => this.#failed(denied(name, 'Web Locks', error)),
    });
    this.#rescue = new Rescue({
      name,
      tab: this.#tab,
      birth: () => (this.#here?.leading ?? this.#elsewhere?.mirror)?.birth,
      pending: () => {
        // A message reaches the leader sooner, if the browser still delivers it.
        this.#following.sendOutbox();
        return this.#failure === undefined ? [...(this.#own?.kept.map(orderOf) ?? []), ...this.#following.orders] : [];
      },
      flush: () => this.flush(),
    });
    this.host.onWrite = this.#rescue.writing;
    for (const event of MOMENTS) globalThis.addEventListener?.(event, this.#onMoment, true);
  }

  /** Resolves when the store can be read and written. Throws the same errors as opening a store. */
  async begin(seal: typeof Seal | null): Promise<void> {
    const given = this.#given;
    const { user, token, fetchToken } = this.#config;
    if (seal && fetchToken) this.#relayOf(seal);
    await this.#election.begin();
    await this.#moving;
    // Wait for the leader's status. If none arrives, this tab becomes the leader.
    while (!this.#hasBegun && this.#failure === undefined)
      await new Promise<void>((resolve) => (this.#heardStatus = resolve));
    if (this.#failure !== undefined) throw this.#failure;
    seal?.userOf(
      (this.host.slot.observed as Observed).engine.store,
      JSON.parse(this.#given).user,
      user,
      token?.claims.user,
    );
    // This also works if this tab has become the leader.
    await this.#following.ask('give', given);
    // The user may have come back from a sign-in page.
    if (fetchToken && this.#here === null && this.#status?.signIn?.isNeeded) await this.renewToken();
  }

  /** Call when `open` is about to resolve. */
  opened(): void {
    soon(() => {
      this.#hasOpened = true;
      this.#tellSignIn();
    });
  }

  #relayOf(seal: typeof Seal): Seal.TokenRelay {
    return (this.#relay ??= new seal.TokenRelay(this.#config.name, this.#tab, this.#config.fetchToken));
  }

  renewToken(): Promise<void> {
    return this.wherever(async () => this.#renew(), 'renewToken', {}, this.#tab);
  }

  #renew(tab?: string, store = this.open()): Promise<void> {
    if (this.#relay) this.#relay.preferred = tab;
    return store.renewToken();
  }

  /** True once the store can be read and has a status. */
  get #hasBegun(): boolean {
    return this.#here !== null || (this.host.current !== undefined && this.#status !== undefined);
  }

  /** The store if it is open in this tab, otherwise null. */
  get store(): Store | null {
    return this.#here?.store ?? null;
  }

  /** Like `store`, but throws if the store is not open in this tab or has been closed. */
  open(): Store {
    if (this.#here === null || this.host.isClosed) throw this.#failure ?? closed();
    return this.#here.store;
  }

  /** The mirror and its watches while another tab leads, otherwise null. */
  get elsewhere(): Elsewhere | null {
    return this.#elsewhere;
  }

  readonly #onMoment = ({ type }: Event): void => {
    // Resign even if this is the only tab, because a tab opened later would wait for it.
    if (type === 'freeze') this.#election.freeze();
    else if (type === 'resume') this.#election.resume();
    else if (this.#here?.leading.hasFollowers === false)
      // Phones kill hidden pages without notice. Firefox sends nothing from a page after `beforeunload`.
      this.#here.node.setAway(type !== 'visibilitychange' || document.hidden);
    // The page may be closed or put in the back/forward cache, so let another tab lead.
    else if (type === 'pagehide' && this.#here !== null) this.#election.yield();
  };

  // ---------------------------------------------------------------- moving

  #move(action: () => Promise<void>): Promise<void> {
    this.#moving = this.#moving.then(async () => {
      if (this.#isOver || this.#failure !== undefined) return;
      try {
        await action();
      } catch (error) {
        if (!this.#isOver) this.#failed(error as HearsayError);
      }
    });
    return this.#moving;
  }

  /**
   * Handles a failure of the store, which affects all tabs. This tab releases the store and stops using it until the
   * app reopens it.
   */
  #failed(error: HearsayError): void {
    // Another tab has taken the store, so this one becomes a follower.
    if (isTaken(error)) return this.#election.yield();
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#here?.leading.end(error);
    this.#following.end(error);
    this.#elsewhere?.watches.end(error);
    this.#election.end();
    if (!isCleared(error)) return this.#tellFailure();
    // `destroy` in another tab announces itself before it deletes the database, but the deletion may be noticed first.
    // A message that this tab now sends to itself arrives after that announcement.
    this.#isInDoubt = true;
    this.#broadcast({ type: 'answer', leader: this.#tab, tab: this.#tab, id: -1 });
  }

  #tellFailure(): void {
    this.#isInDoubt = false;
    this.#tellStatus();
    this.emitter.emitSafely('error', this.#failure as HearsayError);
  }

  /** Sends to all tabs, including this one. */
  #broadcast(message: FromLeader): void {
    const channel = leaderChannel(this.#config.name, () => {});
    channel.send(message);
    channel.close();
  }

  /**
   * Opens the store in this tab. Throws `StorageLocked`, and changes nothing, if another tab takes it in the meantime.
   */
  async #moveHere(): Promise<void> {
    const { name, durability, interests } = this.#config;
    const leader = `${this.#tab} ${++this.#terms}`;
    const made: { host?: WritingHost; node?: Node; own?: OwnWrites; leading?: Leading } = {};
    let lose = (_: HearsayError): void => {};
    const taken = new Promise<never>((_, reject) => (lose = reject));
    taken.catch(() => {});
    // Keep answering: opening a large store takes longer than the other tabs wait for a silent leader.
    const coming = leaderChannel(name, ({ type }) => {
      if (type === 'who') soon(() => coming.send({ type: 'comes', leader }));
    });
    coming.send({ type: 'comes', leader });
    let storage: IndexedDbStorage;
    let store: Store;
    let given = '';
    // Writes left by an earlier page are for the prefixes that it held. Apply them before this page sets its own.
    let isHoldingLater: boolean;
    try {
      storage = await openIndexedDb({
        name,
        durability,
        birth: this.#elsewhere?.mirror.birth,
        written: (frames) => {
          made.own?.durable(frames.at(-1)?.number ?? 0);
          made.leading?.written(frames);
        },
      });
      given = this.#given;
      isHoldingLater = !this.#hasBegun && rescued(name, storage.birth, this.#tab).length > 0;
      store = await this.#openStore(storage, {
        isOpen: this.#hasBegun || isHoldingLater,
        connectionOptions: given,
        relay: (seal) => this.#relayOf(seal).fetchToken,
        signInChanged: (token) => {
          // If the options have changed meanwhile, the store is about to be reopened with those.
          if (token && given === this.#given) given = this.#given = merged(given, { token: token.text() });
          this.#tellSignIn();
        },
        memory: memoryIn(storage),
        hosted: (host, node) => Object.assign(made, { host, node }),
        warn: (error) => {
          if (isTaken(error)) {
            made.leading?.taken();
            lose(error);
          }
          this.#failed(error as HearsayError);
        },
      });
    } finally {
      coming.close();
    }
    const { host, node } = made as Required<typeof made>;
    store.on('stranger', (sighting) => this.emitter.emitSafely('stranger', sighting));
    store.on('left', () => this.emitter.emitSafely('left'));
    // The message may come from a peer, this tab or another tab. In the last case it is delivered twice, and `Presence`
    // drops the duplicate.
    store.on('presence', (word) => this.onPresence(word));
    const own = (made.own = new OwnWrites(host, this.#config.consistency, this.#following.nextNumber));
    const parts = { name, tab: this.#tab, leader, own, store, host, node, storage, mergeOptions: this.#give };
    const leading = (made.leading = new Leading({
      ...parts,
      connectionOptions: () => this.#given,
      renew: (tab) => void this.#renew(tab, store).catch(() => {}),
      abandon: () => this.abandon(),
    }));
    this.#leader = leader;
    const before = this.#elsewhere;
    // This tab applies its own pending orders like those of any other tab. Until then, reads use the mirror.
    this.#following.repeat();
    try {
      await leading.recover();
      if (isHoldingLater && interests !== undefined) await store.hold(interests);
      do {
        while (this.#following.isBusy) await Promise.race([this.#following.flush(), taken]);
        // Another tab may have taken the store and applied those orders. They would then be missing from the store
        // opened here.
        await leading.contest();
      } while (this.#following.isBusy);
      // The store failed here or in the former leader, whose report may only just have arrived.
      if (this.#failure !== undefined) throw this.#failure;
    } catch (error) {
      if (isTaken(error)) leading.taken();
      leading.end(this.#failure);
      await store.close().catch(() => {});
      throw error;
    }
    this.#here = { store, host, node, own, leading };
    this.#forwardStatus();
    this.#own = own;
    this.#elsewhere = null;
    host.slot!.observer = { aroundWrite: (_, run) => run(), pathsChanged: this.#pathsChanged };
    this.#readFrom(own, host.slot!.observed);
    before?.watches.end(null);
    before?.mirror.close();
    leading.arrived();
    this.#tellStatus();
    // The former leader reported newer connection options while the store was opening.
    if (given !== this.#given) this.#election.yield();
  }

  readonly #pathsChanged: Observer['pathsChanged'] = (paths) => this.host.slot.observer?.pathsChanged(paths);

  #readFrom(host: WritingHost, observed: Observed | undefined): void {
    this.host.current = host;
    this.host.slot.observed = observed;
    this.#pathsChanged(null);
  }

  /** Merges a tab's connection options. If they change anything, the store is reopened, here or in another tab. */
  readonly #give = (given: string): void => {
    const all = merged(this.#given, JSON.parse(given));
    if (all === this.#given) return;
    this.#given = all;
    this.#election.yield();
  };

  async #moveElsewhere(): Promise<void> {
    // Already set if this tab tried to become the leader and another tab was faster.
    if (this.#elsewhere === null) await this.#leave(this.#here);
    this.#channel.send({ type: 'who', tab: this.#tab });
  }

  async #leave(before: Here | null): Promise<void> {
    const { name, space } = this.#config;
    const following = this.#following;
    before?.leading.end();
    this.#leader = '';
    const lost = (error: HearsayError): void => this.#failed(error);
    const mirror: Mirror = new Mirror({ name, birth: before?.leading.birth, lost }, (paths) => {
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
    if (before !== null) this.#status = before.store.status();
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
    this.#heardStatus?.();
  }

  /** Listens to the store's status only while the app does, because that checks all links in every turn. */
  #forwardStatus(): void {
    this.store?.off('status', this.#tellStatus);
    if (this.emitter.count('status') > 0) this.store?.on('status', this.#tellStatus);
  }

  readonly #tellStatus = (): void => {
    this.#heardStatus?.();
    if (this.emitter.count('status') > 0) this.emitter.emitSafely('status', this.status());
    this.#tellSignIn();
  };

  #tellSignIn(): void {
    if (!this.#hasOpened || this.host.isClosed) return;
    const { signIn } = this.status();
    if (signIn?.isNeeded && !this.#isSignInTold) soon(() => this.emitter.emitSafely('signInNeeded', signIn));
    this.#isSignInTold = signIn?.isNeeded === true;
  }

  #received(message: FromLeader): void {
    if (message.type === 'destroy') return this.#destroyed(message.isErased);
    if (this.#isInDoubt && message.leader === this.#tab) this.#tellFailure();
    if (this.#failure !== undefined) return;
    const isOwn = message.leader.startsWith(this.#tab);
    if (message.type === 'free') {
      // Ignore this tab's own resignation, and that of a tab that is not the current leader.
      if (isOwn || (this.#leader !== '' && message.leader !== this.#leader)) return;
      if (message.failure === undefined || this.#leader === '' || isOutdated(message.failure))
        return this.#election.free();
      return this.#failed(errorOf(message.failure));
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
    { leader, last, status, memberCount, given, applied }: FromLeader & { readonly type: 'leads' },
  ): void {
    // A new leader may have a new store, if the old one was deleted while this tab was frozen.
    if (last > elsewhere.mirror.last || leader !== this.#leader) this.#catchUp(elsewhere);
    if (leader !== this.#leader) this.#following.repeat();
    this.#leader = leader;
    this.#status = status;
    this.#applied = applied?.get(this.#tab) ?? 0;
    // This tab's own message may predate a renewal.
    if (!leader.startsWith(this.#tab)) this.#given = given ?? this.#given;
    this.#following.memberCount = memberCount;
    this.#tellStatus();
  }

  #contested(error: HearsayError): void {
    if (!isTaken(error)) return;
    this.#here?.leading.taken();
    this.#election.yield();
  }

  #catchUp({ mirror }: Elsewhere): void {
    // The leader's next message triggers a retry.
    mirror.catchUp().catch((error: unknown) => isCleared(error) && this.#failed(error));
  }

  /** Calls a method on the leader tab. */
  ask<Answer>(method: string, ...values: readonly unknown[]): Promise<Answer> {
    if (this.#elsewhere === null) return Promise.reject(this.#failure ?? closed());
    return this.#following.ask(method, ...values) as Promise<Answer>;
  }

  /**
   * Runs an operation wherever the store is. Calls `here` if it is in this tab. Otherwise sends `method`, `values` and
   * the options to the leader. If the store moves during the call, retries at the new location.
   */
  async wherever<Answer>(
    here: (store: Store, options: SyncedOptions) => Promise<Answer>,
    method: string,
    options: SyncedOptions = {},
    ...values: readonly unknown[]
  ): Promise<Answer> {
    const beganMs = performance.now();
    for (let given = options; ; ) {
      const at = this.#here;
      const { signal, ...rest } = given;
      try {
        if (at !== null) return await here(at.store, given);
        return await until(signal, this.ask<Answer>(method, ...values, rest));
      } catch (error) {
        if (at === null || at === this.#here || this.host.isClosed || !isOfRole(error)) throw error;
      }
      const { timeoutMs } = options;
      if (timeoutMs !== undefined)
        given = { ...options, timeoutMs: Math.max(1, Math.ceil(timeoutMs - (performance.now() - beganMs))) };
    }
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
    if (this.#failure !== undefined) throw this.#failure;
  }

  // ---------------------------------------------------------------- destroying

  /** Asks the leader to `abandon` the store. Throws `WritesUnsent`. */
  abandonIfSent(): Promise<void> {
    return this.wherever(() => (this.#here as Here).leading.destroy(), 'destroy');
  }

  /** Makes all tabs close and forget the store. Call it again, with `isErased`, once the disk is clear. */
  abandon(isErased?: boolean): void {
    this.#broadcast({ type: 'destroy', leader: this.#tab, isErased });
    this.#destroyed(isErased);
  }

  #destroyed(isErased?: boolean): void {
    const { slot } = this.host;
    if (!slot.isDestroyed) {
      this.#isInDoubt = false;
      this.onDestroy();
      // No later failure is reported, and the store does not move.
      this.#following.end((this.#failure ??= closed()));
      this.#here?.leading.taken();
      this.#here?.leading.end();
      showEmpty(slot);
      this.#heardStatus?.();
    }
    if (!isErased || this.isErased) return;
    this.isErased = true;
    this.#channel.close();
    this.emitter.emitSafely('destroyed');
  }

  // ---------------------------------------------------------------- status and closing

  status(): StoreStatus {
    const status = this.#fullStatus();
    // A commit that is in flight fails when `destroy` deletes the database.
    if (this.host.slot.isDestroyed) return { ...status, state: 'closed', failure: null };
    return this.#isInDoubt && !this.#isOver ? { ...status, state: 'open', failure: null } : status;
  }

  #fullStatus(): StoreStatus {
    if (this.#here !== null) return this.#here.store.status();
    if (this.#status === undefined) throw this.#failure ?? closed();
    const failure = this.#failure === undefined ? null : { code: this.#failure.code, message: this.#failure.message };
    const state = this.#isOver ? 'closed' : failure === null ? 'open' : 'failed';
    const { leaf, sync } = this.#status;
    // The leader does not count what has not reached it.
    const count = this.#following.orders.filter(({ number }) => number > this.#applied).length;
    if (leaf === undefined || count === 0) return { ...this.#status, state, failure };
    const unsent = { ...leaf, onlyHere: leaf.onlyHere + count, savedOn: 0 };
    return { ...this.#status, state, failure, leaf: unsent, sync: sync === 'in sync' ? 'catching up' : sync };
  }

  get isReady(): boolean {
    return this.#here?.store.isReady ?? this.#status?.isReady ?? false;
  }

  /**
   * Waits until this tab's writes are durable, and then closes. The leader may be closing too, so this tab stays in the
   * election until then.
   */
  async close(): Promise<void> {
    for (const event of MOMENTS) globalThis.removeEventListener?.(event, this.#onMoment, true);
    const hadFailed = this.#failure !== undefined;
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
      this.#following.end(closed());
      this.#elsewhere?.mirror.close();
      if (this.#elsewhere !== null) this.#channel.send({ type: 'bye', tab: this.#tab, keepsMark });
      this.#elsewhere = null;
      this.host.current = undefined;
      this.#election.end();
      this.#relay?.close();
      if (this.host.slot.isDestroyed) {
        // Let go of the data and the token. The channel stays open until the disk is clear.
        this.#status = store?.status() ?? this.#status;
        this.#here = null;
        this.#own = undefined;
        this.#given = '{}';
        this.#following.changed(NOTHING);
      } else this.#channel.close();
    }
  }
}

const merged = (given: string, more: object): string => JSON.stringify({ ...JSON.parse(given), ...more });

/**
 * Browsers fire these events when a tab is frozen or resumed, before it unloads, and when it is hidden or shown. The
 * first two do not bubble, so the listeners capture.
 */
const MOMENTS = ['freeze', 'resume', 'pagehide', 'visibilitychange', 'beforeunload'] as const;

/** Returns true if the error means that another tab has the store. */
const isTaken = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && error.code === 'StorageLocked';
