/**
 * The tab that leads: it has the store open, and does for the other tabs what they ask for.
 *
 * Always true: a write of another tab and the mark that it was done become durable together. So whoever leads next knows what is
 * done already, and an order that is sent again does nothing.
 */
import type { Clock } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import type { HearsayError } from '../../crdts/error.ts';
import { soon } from '../system/timers.ts';
import type { IndexedDbStorage } from '../storage/indexeddb/indexeddb.ts';
import type { Birth } from '../storage/indexeddb/indexeddb-frames.ts';
import type { Frame } from '../storage/indexeddb/rolling-log.ts';
import type { Node } from '../node/node.ts';
import type { ReplicatedOptions } from '../node/write.ts';
import type { Store, SyncedOptions } from '../store/store.ts';
import type { LeafMemory } from '../store/platform.ts';
import type { WritingHost } from '../store/store-host.ts';
import { editOf } from './intent.ts';
import type { OwnWrites } from './own-writes.ts';
import { rescued } from './rescue.ts';
import {
  type Channel,
  type Done,
  type FromLeader,
  isOfRole,
  leaderChannel,
  type Order,
  type Question,
  toldOf,
  type ToLeader,
} from './tabs.ts';

/** Tabs whose last order is remembered, beside those that have said goodbye. Each is in every frame, with some 15 bytes. */
const TABS_MAX = 32;

/** When a member was connected last. Marks that begin with a space belong to no tab. */
const MET = ' met';
/** Between two checks of the connection, and for writes that closed tabs have left, while this tab leads. */
const REMEMBER_MS = 5_000;
/** How exactly it is known since when the store is offline, when its tab was not closed but killed. */
const MET_EXACT_MS = 60_000;

/** What the store remembers of the members it has met. */
export function memoryIn({ marks }: IndexedDbStorage): LeafMemory {
  return { metMs: marks.get(MET) };
}

/** Whoever has asked this reads next. */
const SEEN_AFTER: ReadonlySet<string> = new Set(['synced', 'ready', 'refresh', 'catchUp']);

export interface LeadingParts {
  readonly name: string;
  readonly tab: string;
  /** See `FromLeader`. */
  readonly leader: string;
  /** What this tab writes itself. */
  readonly own: OwnWrites;
  readonly store: Store;
  readonly host: WritingHost;
  readonly node: Node;
  readonly storage: IndexedDbStorage;
  /** What an app has given last, in whichever tab: see `Whereabouts`. */
  readonly given: () => string;
  /** A tab that was opened has been given this. */
  readonly give: (given: string) => void;
}

export class Leading {
  readonly #parts: LeadingParts;
  readonly #channel: Channel<FromLeader, ToLeader>;
  /** Those that follow; this one as well, until it reads the store itself. */
  readonly #tabs = new Set<string>();
  #hasArrived = false;
  #isTaken = false;
  readonly #answers: { readonly [method: string]: (...values: never[]) => unknown };
  #last: number;
  /** Orders were applied since the status was last sent. */
  #isStatusStale = false;
  readonly #remembering = setInterval(() => {
    this.#remember();
    void this.#tryRecover();
  }, REMEMBER_MS);

  constructor(parts: LeadingParts) {
    this.#parts = parts;
    const { storage } = parts;
    storage.committing = (marks) => {
      const number = parts.own.committing(storage.last + 1);
      if (number !== undefined) this.#mark(parts.tab, number);
      const { linkCount, partedMs = marks.get(MET) } = parts.node;
      marks.set(MET, linkCount > 0 ? Date.now() : partedMs);
    };
    this.#last = parts.storage.last;
    this.#channel = leaderChannel(parts.name, (message) => this.#received(message));
    const give = async (given: string): Promise<void> => {
      // The tab that asks may be the reload of one that has left writes.
      await this.#tryRecover();
      parts.give(given);
      // Any tab may be next.
      this.#sayWhoLeads();
    };
    this.#answers = { ...answersOf(parts), give };
    this.#sayWhoLeads();
  }

  /**
   * By way of a promise and a turn: only who can work says that he leads. While a dialog is open a tab stands still; Firefox brings it
   * messages all the same, and does nothing that was promised. Chromium does so in a tab that is frozen, and keeps promises there, too. The
   * others would wait for it.
   */
  readonly #tellStatus = (): void => void Promise.resolve().then(() => soon(() => this.#sayWhoLeads()));

  #sayWhoLeads(): void {
    const { store, node, given, storage } = this.#parts;
    const { memberCount } = node.quorum;
    const applied = new Map(storage.marks.names.map((tab) => [tab, storage.marks.get(tab)]));
    this.#isStatusStale = false;
    this.#send({ type: 'leads', last: this.#last, memberCount, status: store.status(), given: given(), applied });
  }

  #send(message: DistributiveOmit<FromLeader, 'leader'>): void {
    this.#channel.send({ ...message, leader: this.#parts.leader });
  }

  /** See `DatabaseOptions`. */
  get birth(): Birth | undefined {
    return this.#parts.storage.birth;
  }

  get hasFollowers(): boolean {
    return this.#tabs.size > 0;
  }

  /** These frames are durable. */
  written(frames: readonly Frame[]): void {
    this.#last = frames.at(-1)?.number ?? this.#last;
    if (this.#tabs.size > 0)
      this.#send({ type: 'frames', frames: frames.map(({ number, bytes }) => ({ number, bytes })) });
  }

  #received(message: ToLeader): void {
    const { tab } = message;
    // To be told of each change costs a look at all links in each turn.
    if (tab !== this.#parts.tab || !this.#hasArrived) {
      if (this.#tabs.size === 0) this.#parts.store.on('status', this.#tellStatus);
      this.#tabs.add(tab);
    }
    switch (message.type) {
      case 'who':
        return this.#tellStatus();
      case 'write':
        this.#isStatusStale = true;
        for (const order of message.orders) void this.#carryOut(tab, order);
        return;
      case 'ask':
        return void this.#answer(tab, message.question);
      case 'bye':
        this.#forget(tab);
        if (message.keepsMark !== true) this.#parts.storage.marks.set(tab, undefined);
    }
  }

  #forget(tab: string): void {
    this.#tabs.delete(tab);
    if (this.#tabs.size === 0) this.#parts.store.off('status', this.#tellStatus);
  }

  /** This tab has followed until now, and reads the store itself from here on. */
  arrived(): void {
    this.#hasArrived = true;
    this.#forget(this.#parts.tab);
  }

  async #carryOut(tab: string, order: Order): Promise<void> {
    const { number } = order;
    let done: Done;
    try {
      const write = this.#begin(tab, order);
      if (write === null) {
        // What it has done may not be durable yet.
        await this.#parts.store.flush();
        done = { number, isRepeated: true };
      } else {
        const { acknowledged } = await write;
        done = { number, dots: write.dots, acknowledged };
      }
    } catch (error) {
      // Whoever leads next is told of it again.
      if (isOfRole(error)) return;
      done = { number, error: toldOf(error) };
    }
    // The tab stops counting the write as unsent when it is done, so the status must count it by then.
    if (this.#isStatusStale) this.#sayWhoLeads();
    this.#send({ type: 'done', tab, done: [done], last: this.#last });
  }

  /** Applies the writes that other tabs have left behind (rescue.ts), and resolves when they are durable. */
  async recover(): Promise<void> {
    const { name, storage, store } = this.#parts;
    const copies = rescued(name, storage.birth, this.#parts.tab);
    if (copies.length === 0) return;
    for (const { tab, orders } of copies) {
      for (const order of orders) {
        try {
          this.#begin(tab, order);
        } catch (error) {
          // The copy stays for the next attempt.
          if (/^(Storage|Overloaded)/.test(toldOf(error).code)) throw error;
          console.warn('A write of a closed tab was refused:', error);
        }
      }
    }
    await store.flush();
    for (const { remove } of copies) remove();
  }

  /** The store reports its own failures, and the copies stay for the next attempt. */
  #tryRecover(): Promise<void> {
    return this.recover().catch(() => {});
  }

  /** null: it is done already. */
  #begin(tab: string, { number, what, ...demand }: Order): ReturnType<WritingHost['write']> | null {
    const { host, storage } = this.#parts;
    const { marks } = storage;
    const before = marks.get(tab);
    if (number <= (before ?? 0)) return null;
    // First: what is written may leave for the disk at once.
    this.#mark(tab, number);
    try {
      return 'removeUnder' in what ? host.removeUnder(what.removeUnder, demand) : host.write(what.map(editOf), demand);
    } catch (error) {
      marks.set(tab, before);
      throw error;
    }
  }

  /** The last order of this tab that is done. */
  #mark(tab: string, number: number): void {
    const { marks } = this.#parts.storage;
    // The last one of all, so that the first are those that were silent for longest.
    marks.set(tab, undefined);
    marks.set(tab, number);
    const tabs = marks.names.filter((name) => !name.startsWith(' '));
    for (const oldest of tabs.slice(0, -TABS_MAX)) marks.set(oldest, undefined);
  }

  async #answer(tab: string, { id, method, values }: Question): Promise<void> {
    try {
      const value = await this.#answers[method]?.(...(values as never[]));
      // What the answer stands for may still be on its way to the disk, and to the tabs.
      if (SEEN_AFTER.has(method)) await this.#parts.store.flush();
      this.#send({ type: 'answer', tab, id, value, last: this.#last });
    } catch (error) {
      if (!isOfRole(error)) this.#send({ type: 'answer', tab, id, error: toldOf(error) });
    }
  }

  /** For the next run, which may be offline for long. */
  #remember(): void {
    const { node, store, storage } = this.#parts;
    const { leaf } = store.status();
    const { marks } = storage;
    if (leaf === undefined || leaf.offlineSinceMs !== null || node.linkCount === 0) return;
    // Pending writes are committed by the node, together with its clock and this mark.
    if (storage.pendingBytes > 0 || Date.now() - (marks.get(MET) ?? 0) < MET_EXACT_MS) return;
    marks.set(MET, Date.now());
    storage.commit().catch(() => {});
  }

  /** Another tab says that it leads. The database knows who does: rejects with `StorageLocked` when it is not this one. */
  async contest(): Promise<void> {
    const { storage } = this.#parts;
    // A commit looks who has the store, and there is one when a mark was set.
    storage.marks.set(MET, storage.marks.get(MET));
    await storage.commit();
    this.#sayWhoLeads();
  }

  /** Another tab has the store: it is not free. */
  taken(): void {
    this.#isTaken = true;
  }

  /** This tab is closed, and has nothing left that could be done twice. */
  forgetOwn(): void {
    const { storage, tab } = this.#parts;
    if (storage.marks.get(tab) !== undefined) storage.marks.set(tab, undefined);
  }

  /** Another tab may lead; or none of those that are open, where the store has failed. Idempotent. */
  end(failure?: HearsayError): void {
    clearInterval(this.#remembering);
    this.#parts.store.off('status', this.#tellStatus);
    if (!this.#isTaken) this.#send({ type: 'free', failure: failure && toldOf(failure) });
    this.#channel.close();
  }
}

type DistributiveOmit<Whole, Name extends PropertyKey> = Whole extends unknown ? Omit<Whole, Name> : never;

/** What other tabs may ask for, by its name in the store. */
function answersOf({ store, node }: LeadingParts): { readonly [method: string]: (...values: never[]) => unknown } {
  return {
    refresh: store.refresh.bind(store),
    synced: store.synced.bind(store),
    ready: store.ready.bind(store),
    hold: store.hold.bind(store),
    copies: store.copies.bind(store),
    join: store.join.bind(store),
    remove: store.remove.bind(store),
    revokeToken: store.revokeToken.bind(store),
    sessionToken: async () => (await store.session()).token(),
    catchUp: async (token: string | undefined, options: SyncedOptions) =>
      void (await store.session({ ...options, token })),
    replicate: (dots: readonly Dot[] | Clock, options: ReplicatedOptions) => node.quorum.replicate(dots, options),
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
