/**
 * Where the store of a page is. It is in one of two places, and moves between them while the app holds on to it.
 *
 *     here       this tab leads: the store is open in it (leading.ts)
 *     elsewhere  another tab leads: a copy is read here, and what is written is written there (following.ts)
 *
 * Always true: reads show one place or the other, never a mixture; while the store moves, they show the place that it leaves.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Storage } from '../storage/contract.ts';
import { type IndexedDbStorage, openIndexedDb } from '../storage/indexeddb/indexeddb.ts';
import { denied, isCleared } from '../storage/indexeddb/indexeddb-frames.ts';
import { soon } from '../system/timers.ts';
import { DURABLE } from '../node/group-commit.ts';
import type { Node } from '../node/node.ts';
import type { Config } from '../node/options.ts';
import type { PresenceWord } from '../protocol/terms.ts';
import { Emitter } from '../store/emitter.ts';
import type { Store, StoreEvents, StoreStatus, SyncedOptions } from '../store/store.ts';
import type { WritingHost } from '../store/store-host.ts';
import type { Platform } from '../store/platform.ts';
import { Watches } from '../store/watches.ts';
import { Election } from './election.ts';
import { Following, until } from './following.ts';
import { Leading, memoryIn } from './leading.ts';
import { Mirror, watchedIn } from './mirror.ts';
import { closed, MovingHost } from './moving-host.ts';
import { orderOf, OwnWrites } from './own-writes.ts';
import { Rescue, rescued } from './rescue.ts';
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

/** Opens the store itself, over a storage that it takes over. */
export type OpenStore = (
  storage: Storage,
  parts: Pick<Platform, 'hosted' | 'memory'> &
    Partial<Pick<Platform, 'warn'>> & {
      /** This page has had it open before, here or in another tab. */
      readonly isOpen?: boolean;
      /** What an app has given last, in whichever tab: see `Whereabouts`. Default: what this one was given. */
      readonly given?: string;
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
  /** What handles write to, wherever the store is. */
  readonly host = new MovingHost();
  readonly emitter = new Emitter<StoreEvents>();
  /** Told what people elsewhere say of themselves. */
  hear: (word: PresenceWord) => void = () => {};
  readonly #config: Config;
  readonly #openStore: OpenStore;
  readonly #tab = Array.from(crypto.getRandomValues(new Uint8Array(6)), (byte) => (byte % 36).toString(36)).join('');
  readonly #channel: Channel<ToLeader, FromLeader>;
  readonly #election: Election;
  /** Idle while this tab leads. */
  readonly #following: Following;
  readonly #rescue: Rescue;
  /** Of the last time that this tab led. It has writes until they are durable or handed to `#following`. */
  #own: OwnWrites | undefined;
  #here: Here | null = null;
  #elsewhere: Elsewhere | null = null;
  /** One move after the other. */
  #moving: Promise<void> = Promise.resolve();
  #leader = '';
  /** How often this tab has come to lead. */
  #terms = 0;
  /** As the leader told it last. */
  #status: StoreStatus | undefined;
  /** The number of this tab's last write that `#status` includes. */
  #applied = 0;
  #heardStatus: (() => void) | undefined;
  /** The store stays where it is: this tab has nothing left to be done. */
  #isOver = false;
  #failure: HearsayError | undefined;
  /** Last, in whichever tab; until this one has begun, perhaps without its own. */
  #given: string;

  /**
   * `given`: the token and the nodes to join, as options of `open` in JSON; without those that this tab was not given. They are one choice for all
   * tabs: the last one counts.
   */
  constructor(config: Config, openStore: OpenStore, given: string) {
    this.#given = given;
    this.#config = config;
    this.#openStore = openStore;
    const { name } = config;
    try {
      this.#channel = tabChannel(name, (message) => this.#received(message));
    } catch (error) {
      throw denied(name, 'BroadcastChannel', error);
    }
    this.#following = new Following(this.#tab, config.consistency, (message) => this.#channel.send(message));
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
        // The leader gets them sooner by message, where the browser still delivers one.
        this.#following.sendOutbox();
        return this.#failure === undefined ? [...(this.#own?.kept.map(orderOf) ?? []), ...this.#following.orders] : [];
      },
      flush: () => this.flush(),
    });
    this.host.onWrite = this.#rescue.writing;
    for (const event of MOMENTS) globalThis.addEventListener?.(event, this.#onMoment, true);
  }

  /** Resolves when the store can be read and written. Throws what opening a store throws. */
  async begin(): Promise<void> {
    const given = this.#given;
    await this.#election.begin();
    await this.#moving;
    // Whoever leads says how the store stands; when he does not, this tab comes to lead.
    while (!this.#hasBegun && this.#failure === undefined)
      await new Promise<void>((resolve) => (this.#heardStatus = resolve));
    if (this.#failure !== undefined) throw this.#failure;
    // Also where this tab leads by now.
    await this.#following.ask('give', given);
  }

  /** It can be read, and says how it stands. */
  get #hasBegun(): boolean {
    return this.#here !== null || (this.host.current !== undefined && this.#status !== undefined);
  }

  /** The store, where it is open in this tab. */
  get store(): Store | null {
    return this.#here?.store ?? null;
  }

  /** The same, for what only it can do: throws where there is none, or not any more. */
  open(): Store {
    if (this.#here === null || this.host.isClosed) throw this.#failure ?? closed();
    return this.#here.store;
  }

  /** What is read here while another tab leads. */
  get elsewhere(): Elsewhere | null {
    return this.#elsewhere;
  }

  readonly #onMoment = ({ type }: Event): void => {
    // Also when it is alone: one that is opened later would wait for it.
    if (type === 'freeze') this.#election.freeze();
    else if (type === 'resume') this.#election.resume();
    else if (this.#here?.leading.hasFollowers === false)
      // A phone ends a page that is hidden without a word. Of one that is left, Firefox sends nothing any more behind `beforeunload`.
      this.#here.node.setAway(type !== 'visibilitychange' || document.hidden);
    // It may be closed, or kept for going back: another one is to lead, if there is any.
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

  /** The store has failed, for all tabs: until the app opens it again, this one does nothing with it, and keeps it from nobody. */
  #failed(error: HearsayError): void {
    // Another tab has taken the store: this one follows.
    if (isTaken(error)) return this.#election.yield();
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#here?.leading.end(error);
    this.#following.end(error);
    this.#elsewhere?.watches.end(error);
    this.#election.end();
    this.tellStatus();
    this.emitter.emit('error', error);
  }

  /** Throws `StorageLocked` when another tab takes the store meanwhile: then all stays as it was. */
  async #moveHere(): Promise<void> {
    const { name, durability, interests } = this.#config;
    const leader = `${this.#tab} ${++this.#terms}`;
    const made: { host?: WritingHost; node?: Node; own?: OwnWrites; leading?: Leading } = {};
    let lose = (_: HearsayError): void => {};
    const taken = new Promise<never>((_, reject) => (lose = reject));
    taken.catch(() => {});
    // A large store takes longer than the others wait for a leader who is silent.
    const coming = leaderChannel(name, ({ type }) => {
      if (type === 'who') soon(() => coming.send({ type: 'comes', leader }));
    });
    coming.send({ type: 'comes', leader });
    let storage: IndexedDbStorage;
    let store: Store;
    let given: string;
    // Writes that an earlier page has left are for the prefixes that it held: this page chooses its own after them.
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
        given,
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
    store.on('stranger', (sighting) => this.emitter.emit('stranger', sighting));
    store.on('left', () => this.emitter.emit('left'));
    // From elsewhere, from here, or from another tab: then this one has it twice, which its reader notices.
    store.on('presence', (word) => this.hear(word));
    if (this.emitter.count('status') > 0) store.on('status', this.tellStatus);
    const own = (made.own = new OwnWrites(host, this.#config.consistency, this.#following.nextNumber));
    const parts = { name, tab: this.#tab, leader, own, store, host, node, storage, give: this.#give };
    const leading = (made.leading = new Leading({ ...parts, given: () => this.#given }));
    this.#leader = leader;
    const before = this.#elsewhere;
    // What this tab has ordered is done by itself now, as for any other tab; meanwhile the mirror shows it.
    this.#following.repeat();
    try {
      await leading.recover();
      if (isHoldingLater && interests !== undefined) await store.hold(interests);
      do {
        while (this.#following.isBusy) await Promise.race([this.#following.flush(), taken]);
        // Another tab may have taken the store since, and done what this one has ordered: then it is not in what was opened here.
        await leading.contest();
      } while (this.#following.isBusy);
      // Here, or in the tab that led: that may be told only now.
      if (this.#failure !== undefined) throw this.#failure;
    } catch (error) {
      if (isTaken(error)) leading.taken();
      leading.end(this.#failure);
      await store.close().catch(() => {});
      throw error;
    }
    this.#here = { store, host, node, own, leading };
    this.#own = own;
    this.#elsewhere = null;
    this.host.current = own;
    before?.watches.end(null);
    before?.mirror.close();
    leading.arrived();
    this.tellStatus();
    // Whoever led before has told of others only now.
    if (given !== this.#given) this.#election.yield();
  }

  /** A tab was given this. Where it is news, the store is opened anew, here or in another tab. */
  readonly #give = (given: string): void => {
    const all = JSON.stringify({ ...JSON.parse(this.#given), ...JSON.parse(given) });
    if (all === this.#given) return;
    this.#given = all;
    this.#election.yield();
  };

  async #moveElsewhere(): Promise<void> {
    // It was to come here, and another tab was faster.
    if (this.#elsewhere === null) await this.#leave(this.#here);
    this.#channel.send({ type: 'who', tab: this.#tab });
  }

  async #leave(before: Here | null): Promise<void> {
    const { name } = this.#config;
    const following = this.#following;
    before?.leading.end();
    this.#leader = '';
    const lost = (error: HearsayError): void => this.#failed(error);
    const mirror: Mirror = new Mirror({ name, birth: before?.leading.birth, lost }, (paths) => {
      if (this.#elsewhere?.mirror !== mirror) return;
      following.changed();
      watches.batchClosed(paths);
    });
    const watches = new Watches({ atBatchClose: (callback) => callback(DURABLE) }, watchedIn(mirror));
    // Until whoever leads next says how it stands.
    if (before !== null) this.#status = before.store.status();
    this.#here = null;
    this.#elsewhere = { mirror, watches };
    if (before !== null) {
      following.hold();
      following.changed(before.host);
      this.host.current = following;
      // Another tab may have the store already: then what was under way is done there. What the disk has refused is refused.
      await before.store.flush().catch((error: unknown) => isTaken(error) || before.own.giveUp());
      before.own.handOn(following);
    }
    try {
      await mirror.catchUp();
      following.changed(mirror);
      this.host.current = following;
    } finally {
      following.release();
      await before?.store.close().catch(() => {});
    }
    this.#heardStatus?.();
  }

  readonly tellStatus = (): void => {
    this.#heardStatus?.();
    if (this.emitter.count('status') > 0) this.emitter.emit('status', this.status());
  };

  #received(message: FromLeader): void {
    if (this.#failure !== undefined) return;
    const isOwn = message.leader.startsWith(this.#tab);
    if (message.type === 'free') {
      // Who gives up leading leaves it to others; and who does not lead has nothing to give up.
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
    if (last > elsewhere.mirror.last) this.#catchUp(elsewhere);
    if (leader !== this.#leader) this.#following.repeat();
    this.#leader = leader;
    this.#status = status;
    this.#applied = applied?.get(this.#tab) ?? 0;
    this.#given = given ?? this.#given;
    this.#following.memberCount = memberCount;
    this.tellStatus();
  }

  #contested(error: HearsayError): void {
    if (!isTaken(error)) return;
    this.#here?.leading.taken();
    this.#election.yield();
  }

  #catchUp({ mirror }: Elsewhere): void {
    // With the next word of the leader it is tried again.
    mirror.catchUp().catch((error: unknown) => isCleared(error) && this.#failed(error));
  }

  /** Has whoever has the store do something. */
  ask<Answer>(method: string, ...values: readonly unknown[]): Promise<Answer> {
    if (this.#elsewhere === null) return Promise.reject(this.#failure ?? closed());
    return this.#following.ask(method, ...values) as Promise<Answer>;
  }

  /**
   * Has the store do something where it is: here, or in the tab that leads, which gets `method`, the `values` and the options. When the store moves
   * while somebody waits, it is asked again there.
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

  /** Wherever the store goes meanwhile. Rejects with what the disk has refused. */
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

  // ---------------------------------------------------------------- how it stands, and the end

  status(): StoreStatus {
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
   * What was written here is durable before another tab is left alone with it. The one that leads may be closed as well: so until then
   * this one may still come to lead.
   */
  async close(): Promise<void> {
    for (const event of MOMENTS) globalThis.removeEventListener?.(event, this.#onMoment, true);
    const hadFailed = this.#failure !== undefined;
    try {
      await this.flush();
    } catch (error) {
      // What was lost long ago was told long ago.
      if (!hadFailed) throw error;
    } finally {
      this.#isOver = true;
      await this.#end();
    }
  }

  async #end(): Promise<void> {
    const { store, own, leading } = this.#here ?? {};
    this.#rescue.end();
    // The mark keeps a copy of this tab's writes from being applied again.
    const keepsMark = this.#rescue.hasCopied;
    if (!keepsMark) leading?.forgetOwn();
    try {
      await store?.close();
    } catch (error) {
      // Then another tab has it already, with all that was written here.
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
      this.#channel.close();
    }
  }
}

/**
 * Browsers say so before they freeze a tab, and when it goes on; before one is left; and when it is hidden or shown. The first two do not bubble:
 * they are captured.
 */
const MOMENTS = ['freeze', 'resume', 'pagehide', 'visibilitychange', 'beforeunload'] as const;

/** Another tab has the store. */
const isTaken = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && error.code === 'StorageLocked';
