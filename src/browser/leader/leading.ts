/**
 * The leader tab. It has the store open, reports its status and commits to the other tabs, and answers their requests.
 * Their writes are applied by forwarded-writes/applier.ts.
 *
 * A *frame* is one commit, and *marks* are named numbers that are stored with each frame (rolling-log.ts). Each tab has a
 * progress mark (applier.ts). tabs.ts says what a tab with another protocol may ask.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { soon } from '../../platform/system/timers.ts';
import type { IndexedDbStorage } from '../../platform/storage/indexeddb/indexeddb.ts';
import type { StoreId } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import type { Frame } from '../../platform/storage/indexeddb/rolling-log.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { Store } from '../../api/store/store.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import type { SyncedOptions } from '../../api/store/space/calls.ts';
import type { LeafMemory } from '../../api/store/space/readiness.ts';
import type { StoreHost } from '../../api/store/space/store-host.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { ForwardedWriteApplier } from '../forwarded-writes/applier.ts';
import type { OwnWrites } from './own-writes.ts';
import { rescued } from '../storage/rescue.ts';
import {
  type BroadcastPair,
  type Done,
  type FromLeader,
  isForAnyProtocol,
  isNewer,
  isOfRole,
  leaderChannel,
  type ForwardedWrite,
  type Question,
  serializeError,
  type TabVersion,
  type ToLeader,
} from '../tabs/tabs.ts';
import { leavePartingTime, takePartingTime } from '../status/parting-time.ts';
import { unlessStalled } from '../../platform/storage/stall.ts';
import type { StoredRefusal } from '../../core/cluster/notices.ts';

/**
 * The stored name of the mark that has the wall clock time at which a member was last connected. Marks whose names
 * start with a space belong to no tab.
 */
const LAST_CONNECTED = ' met';
/** Interval at which the leader looks for writes left by closed tabs. */
const RECOVER_MS = 5_000;

/** Returns what the page has saved about its last contact with a member. `name` is that of the database. */
export function memoryIn({ marks }: IndexedDbStorage, name: string): LeafMemory {
  const partedMs = takePartingTime(name);
  // Without a mark, the time is that of an earlier store with the same name.
  if (partedMs > (marks.get(LAST_CONNECTED) ?? Infinity)) marks.set(LAST_CONNECTED, partedMs);
  return { metMs: marks.get(LAST_CONNECTED) };
}

/** Methods after which the caller expects its reads to show the result. */
const SEEN_AFTER: ReadonlySet<string> = new Set([
  'synced',
  'ready',
  'refresh',
  'catchUp',
  'fetchShares',
  'reserve',
  'setPaused',
]);

/** What a leader has open: a store, or a named space of the store that it leads. */
export type LedStore = SpaceApi &
  Pick<Store, 'hold' | 'join' | 'pauseSync' | 'resumeSync' | 'remove' | 'revokeToken' | 'tokens' | 'renewToken'>;

export interface LeadingParts {
  readonly name: string;
  readonly tab: string;
  /** See `FromLeader`. */
  readonly leader: string;
  readonly version: TabVersion;
  /** This tab's own writes. */
  readonly own: OwnWrites;
  readonly store: LedStore;
  readonly host: StoreHost;
  readonly node: Node;
  readonly storage: IndexedDbStorage;
  /** Returns the connection options most recently passed to `open` in any tab (connection-options.ts). */
  readonly connectionOptions: () => string;
  /** Called with the connection options of a newly opened tab. */
  readonly mergeOptions: (json: string) => void;
  /** Calls the token function of that tab, or any other. */
  readonly renew: (tab: string) => void;
  /** Makes all tabs close and forget the store. */
  readonly abandon: () => void;
  /** See `SpacesOfTab.answer`. */
  readonly answerSpaces: (method: string, values: readonly unknown[], options: SyncedOptions) => Promise<unknown>;
  readonly returnSpaceShares: (isDryRun?: boolean) => Promise<number> | undefined;
  readonly fetchSpaceSharesBack: () => Promise<void> | undefined;
  /** See `SpacesOfTab.countUnsent`. Undefined if the store has no named spaces. */
  readonly countSpaces: () => Promise<() => number> | undefined;
}

export class Leading {
  readonly #parts: LeadingParts;
  readonly #channel: BroadcastPair<FromLeader, ToLeader>;
  /** The follower tabs. Includes this tab until it reads the store directly. */
  readonly #tabs = new Set<string>();
  #hasArrived = false;
  #isTaken = false;
  readonly #answers: { readonly [method: string]: (...values: never[]) => unknown };
  readonly #applier: ForwardedWriteApplier;
  #last: number;
  /** Forwarded writes were applied since the status was last sent. */
  #isStatusStale = false;
  #awaitsBatchClose = false;
  /** The store's `sync` when this tab last looked, and how often it has changed. */
  #sync: StoreStatus['sync'] | undefined;
  #syncChangeCount = 0;
  readonly #recovering = setInterval(() => void this.tryRecover(), RECOVER_MS);

  constructor(parts: LeadingParts) {
    this.#parts = parts;
    const { storage } = parts;
    this.#applier = new ForwardedWriteApplier(parts.host, parts.node, storage.marks);
    storage.committing = (marks) => {
      const number = parts.own.committing(storage.last + 1);
      if (number !== undefined) this.#applier.mark(parts.tab, number);
      const { disconnectedMs = marks.get(LAST_CONNECTED) } = parts.node.delivery;
      marks.set(LAST_CONNECTED, parts.node.hasMember ? Date.now() : disconnectedMs);
    };
    this.#last = parts.storage.last;
    this.#channel = leaderChannel(parts.name, (message) => this.#received(message));
    const mergeOptions = async (json: string): Promise<void> => {
      // The requesting tab may be the reload of a page that left writes behind.
      await this.tryRecover();
      parts.mergeOptions(json);
      // Any tab may be the next leader, so all need the options.
      this.#announceLeader();
    };
    const renewToken = (tab: string): void => {
      parts.renew(tab);
      this.#announceLeader();
    };
    const spaces: LeadingParts['answerSpaces'] = async (...values) => {
      const answer = await parts.answerSpaces(...values);
      // The caller's status must show the result.
      this.#announceLeader();
      return answer;
    };
    this.#answers = {
      ...answersOf(parts, this.#applier),
      give: mergeOptions,
      renewToken,
      destroy: this.destroy,
      returnShares: this.returnShares,
      spaces,
    };
    parts.store.on('spaceLost', (space) => this.#send({ type: 'spaceLost', space }));
    this.#announceLeader();
  }

  /**
   * Announces leadership after a promise and an event loop turn, so that a stalled tab stays silent. Otherwise the
   * other tabs would wait for it. While a dialog is open, Firefox still delivers messages to a tab but runs no promise
   * callbacks. In a frozen tab, Chromium delivers messages and runs promise callbacks too.
   */
  readonly #broadcastStatus = (): void => void Promise.resolve().then(() => soon(() => this.#announceLeader()));

  readonly #statusChanged = (status: StoreStatus): void => {
    this.#noteSync(status);
    this.#broadcastStatus();
    // The other tabs read from the commits which writes are unsent.
    this.#parts.node.delivery.commitProgress();
  };

  #noteSync({ sync }: StoreStatus): void {
    if (sync !== this.#sync) this.#syncChangeCount++;
    this.#sync = sync;
  }

  #announceLeader(): void {
    const { host, node, storage } = this.#parts;
    if (!host.context.observed?.isDirty) return this.#sendStatus(storage.last);
    // This cannot wait for the batch: it stays open while the disk stalls, which the tabs must learn.
    this.#sendStatus(Infinity);
    if (this.#awaitsBatchClose) return;
    this.#awaitsBatchClose = true;
    node.atBatchClose(() => {
      this.#awaitsBatchClose = false;
      this.#sendStatus(storage.last);
    });
  }

  #sendStatus(statusFrame: number): void {
    const { store, node, connectionOptions, storage } = this.#parts;
    const { memberCount } = node.quorum;
    const applied = new Map(storage.marks.names.map((tab) => [tab, storage.marks.get(tab)]));
    const status = store.status();
    this.#noteSync(status);
    this.#isStatusStale = false;
    this.#send({
      type: 'leads',
      version: this.#parts.version,
      last: this.#last,
      statusFrame,
      syncChangeCount: this.#syncChangeCount,
      memberCount,
      status,
      given: connectionOptions(),
      applied,
    });
  }

  #send(message: DistributiveOmit<FromLeader, 'leader'>): void {
    this.#channel.send({ ...message, leader: this.#parts.leader });
  }

  /** See `DatabaseOptions`. */
  get storeId(): StoreId | undefined {
    return this.#parts.storage.storeId;
  }

  get hasFollowers(): boolean {
    return this.#tabs.size > 0;
  }

  /** Called when these frames have become durable. */
  written(frames: readonly Frame[]): void {
    this.#last = frames.at(-1)?.number ?? this.#last;
    if (this.#tabs.size > 0)
      this.#send({ type: 'frames', frames: frames.map(({ number, bytes }) => ({ number, bytes })) });
  }

  #received(message: ToLeader): void {
    const { tab, birth: storeId } = message;
    // A tab that was stalled during `destroy` must not change the next user's store.
    if (storeId && storeId !== this.storeId) return;
    // Subscribe to status only while there are followers, because it checks all links in every turn.
    if (tab !== this.#parts.tab || !this.#hasArrived) {
      if (this.#tabs.size === 0) this.#parts.store.on('status', this.#statusChanged);
      this.#tabs.add(tab);
    }
    switch (message.type) {
      case 'who':
        return this.#broadcastStatus();
      case 'orders':
      case 'write':
        this.#isStatusStale = true;
        for (const forwarded of message.orders) void this.#carryOut(tab, forwarded);
        return;
      case 'ask':
      case 'call':
      case 'question':
        return this.#asked(tab, message.question, message.version);
      case 'bye':
        this.#forget(tab);
        if (message.keepsMark !== true) this.#applier.forget(tab);
    }
  }

  #asked(tab: string, question: Question, version: TabVersion | undefined): void {
    const { name, version: own } = this.#parts;
    if (version?.protocol === own.protocol || isForAnyProtocol(question)) return void this.#answer(tab, question);
    // A newer tab takes the lead, and then answers itself.
    if (version !== undefined && isNewer(version, own)) return;
    const text = 'A newer version of this app has opened the store in another tab. Reload this page.';
    const error = serializeError(new HearsayError('VersionMismatch', text, { name }));
    this.#send({ type: 'answer', tab, id: question.id, error });
  }

  #forget(tab: string): void {
    this.#tabs.delete(tab);
    if (this.#tabs.size === 0) this.#parts.store.off('status', this.#statusChanged);
  }

  /** Called when this tab stops following and starts to read the store directly. */
  arrived(): void {
    this.#hasArrived = true;
    this.#forget(this.#parts.tab);
  }

  async #carryOut(tab: string, forwarded: ForwardedWrite): Promise<void> {
    const { number } = forwarded;
    let done: Done;
    try {
      done = await this.#applier.carryOut(tab, forwarded);
    } catch (error) {
      // The tab will resend the forwarded write to the next leader.
      if (isOfRole(error)) return;
      done = { number, error: serializeError(error) };
    }
    // The tab stops counting the write as unsent when it is done, so the status must count it by then.
    if (this.#isStatusStale) this.#announceLeader();
    this.#send({ type: 'done', tab, done: [done], last: this.#last });
  }

  /** Applies the writes that other tabs have left behind (rescue.ts), and resolves when they are durable or the storage stalls. */
  async recover(): Promise<void> {
    const { name, storage, store } = this.#parts;
    const copies = rescued(name, storage.storeId, this.#parts.tab);
    if (copies.length === 0) return;
    for (const { tab, writes } of copies) for (const forwarded of writes) this.#applier.recover(tab, forwarded);
    const removed = store.flush().then(() => copies.forEach(({ remove }) => remove()));
    await unlessStalled(storage.stall, removed);
  }

  /** Gives the device's shares of stocks to members. Resolves with the number of stocks in named spaces that still have one. */
  readonly returnShares = async (): Promise<number> => {
    const { host, returnSpaceShares } = this.#parts;
    return (await Promise.all([host.stocks.returnAll(), returnSpaceShares()]))[1] ?? 0;
  };

  /** Abandons the store unless that would lose a write. No write is accepted between the check and the end. */
  readonly destroy = async (): Promise<void> => {
    const { checkAllSent, checkReturned } = await import('../sign-in/seal.ts');
    const { node, host, countSpaces, returnSpaceShares, fetchSpaceSharesBack } = this.#parts;
    await this.recover();
    // A device that stays must keep its reservations, so the shares go only when nothing else is in the way.
    const stuckInSpaces = (await returnSpaceShares(true)) ?? 0;
    const stuckCount = await host.stocks.countStuck();
    checkAllSent(node, (await countSpaces())?.());
    checkReturned(stuckCount + stuckInSpaces);
    const { shares } = host.stocks;
    const heldInSpaces = await this.returnShares();
    try {
      checkAllSent(node, (await countSpaces())?.());
      checkReturned(host.stocks.unreturnedCount + heldInSpaces);
    } catch (error) {
      await Promise.all([host.stocks.fetchBack(shares), fetchSpaceSharesBack()]);
      throw error;
    }
    this.#parts.abandon();
  };

  /** The store reports its own failures, and the copies stay for the next attempt. */
  tryRecover(): Promise<void> {
    return this.recover().catch(() => {});
  }

  async #answer(tab: string, { id, method, values }: Question): Promise<void> {
    try {
      const value = await this.#answers[method]?.(...(values as never[]));
      if (SEEN_AFTER.has(method)) {
        // The status and the data behind the answer may not have reached the other tabs yet.
        this.#announceLeader();
        await this.#parts.store.flush();
      }
      this.#send({ type: 'answer', tab, id, value, last: this.#last });
    } catch (error) {
      if (!isOfRole(error)) this.#send({ type: 'answer', tab, id, error: serializeError(error) });
    }
  }

  /** Call when the page may go away without further notice. */
  parting(): void {
    const { name, node } = this.#parts;
    if (node.state === 'open' && node.hasMember) leavePartingTime(name);
  }

  /**
   * Asks the database whether this tab still owns the store, as when another tab claims to lead. Rejects with
   * `StorageLocked` if not.
   */
  async contest(): Promise<void> {
    const { storage } = this.#parts;
    // A commit checks ownership, and setting a mark forces a commit.
    storage.marks.set(LAST_CONNECTED, storage.marks.get(LAST_CONNECTED));
    await storage.commit();
    this.#announceLeader();
  }

  /** Records that another tab has taken the store, so that `end` does not announce it as free. */
  taken(): void {
    this.#isTaken = true;
  }

  /** Removes this tab's progress mark. The tab is closing and has no writes left that could be applied twice. */
  forgetOwn(): void {
    this.#applier.forget(this.#parts.tab);
  }

  /**
   * Stops leading, so that another tab can take over. With `failure`, the store fails in all open tabs instead.
   * Idempotent.
   */
  end(failure?: HearsayError): void {
    clearInterval(this.#recovering);
    // The tabs send their pending writes to the next leader.
    this.#parts.storage.stall.giveUp();
    this.#parts.store.off('status', this.#statusChanged);
    if (!this.#isTaken) this.#send({ type: 'free', failure: failure && serializeError(failure) });
    this.#channel.close();
  }
}

type DistributiveOmit<Whole, Name extends PropertyKey> = Whole extends unknown ? Omit<Whole, Name> : never;

export const setPaused = (store: LedStore, isPaused: boolean): Promise<void> =>
  isPaused ? store.pauseSync() : store.resumeSync();

/** The methods that other tabs may call, by name. */
function answersOf(
  { store, host }: LeadingParts,
  applier: ForwardedWriteApplier,
): {
  readonly [method: string]: (...values: never[]) => unknown;
} {
  return {
    refresh: store.refresh.bind(store),
    synced: store.synced.bind(store),
    ready: store.ready.bind(store),
    hold: store.hold.bind(store),
    forget: (key: string, instead?: Uint8Array) => host.context?.notes.forget(key, instead),
    changeRefusals: (removed: readonly string[], added: readonly StoredRefusal[]) =>
      host.context?.notes.changeRefusals(removed, added),
    fetchShares: host.stocks.fetch.bind(host.stocks),
    sharesUsed: host.stocks.done.bind(host.stocks),
    reserve: host.stocks.reserve.bind(host.stocks),
    release: host.stocks.release.bind(host.stocks),
    join: store.join.bind(store),
    setPaused: (isPaused: boolean) => setPaused(store, isPaused),
    remove: store.remove.bind(store),
    revokeToken: store.revokeToken.bind(store),
    sessionToken: async () => (await store.session()).token(),
    catchUp: async (token: string | undefined, options: SyncedOptions) =>
      void (await store.session({ ...options, token })),
    replicate: applier.replicate.bind(applier),
    inspect: async (method: string, ...values: unknown[]) => {
      const answer = (store.inspect() as unknown as Record<string, (...given: unknown[]) => unknown>)[method]?.(
        ...values,
      );
      if (method !== 'verify') return answer;
      const events: unknown[] = [];
      for await (const event of answer as AsyncIterable<unknown>) events.push(event);
      return events;
    },
  };
}
