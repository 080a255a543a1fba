/**
 * Tracks which tab has the store open. From this tab's point of view, the store is in one of two locations, and it can
 * move between them while the app keeps using it:
 *
 *     here       this tab is the leader and has the store open (leader-term.ts, leading.ts)
 *     elsewhere  another tab is the leader; this tab reads a copy and sends its writes there (following.ts)
 *
 * Invariant: reads show one location or the other, never a mixture. During a move they show the old location.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import { DURABLE } from '../../runtime/node/group-commit.ts';
import type { Observed, Observer } from '../../api/store/space/context.ts';
import { isEvictionPending } from '../../core/replica/leaves/saved-holding.ts';
import { spaceTagOf } from '../../core/quorum/space-tag.ts';
import { Watches } from '../../api/store/space/watches.ts';
import type { Following } from '../follower/following.ts';
import { NOTHING } from '../follower/overlay.ts';
import type { TabConfig, Term } from '../leader/leader-term.ts';
import { Mirror, watchedIn } from '../follower/mirror.ts';
import type { MovingHost, TabWriter } from '../store/moving-host.ts';
import type { OwnWrites } from '../leader/own-writes.ts';
import type { TabStatus } from '../status/tab-status.ts';
import { isTaken } from './tabs.ts';

export interface Elsewhere {
  readonly mirror: Mirror;
  readonly watches: Watches;
}

export interface LocationParts {
  readonly config: TabConfig;
  readonly tab: string;
  readonly host: MovingHost;
  readonly following: Following;
  readonly status: TabStatus;
  readonly openTerm: (leader: string) => Promise<Term>;
  /** Returns true once this tab has no work left and is closing. The store does not move after that. */
  readonly isOver: () => boolean;
  readonly failure: () => HearsayError | undefined;
  readonly fail: (error: HearsayError) => void;
  readonly statusChanged: () => void;
  readonly askWhoLeads: () => void;
  /** Reads now show the store in this tab. */
  readonly arrived: (term: Term) => void;
  /** Reads now show the mirror. */
  readonly left: () => void;
}

export class StoreLocation {
  /** The current term, as in `FromLeader`. Empty while it is unknown. */
  leader = '';
  readonly #parts: LocationParts;
  #own: OwnWrites | undefined;
  #here: Term | null = null;
  #elsewhere: Elsewhere | null = null;
  /** Serialises the moves. */
  #moving: Promise<void> = Promise.resolve();
  /** Number of times this tab has become the leader. */
  #terms = 0;

  constructor(parts: LocationParts) {
    this.#parts = parts;
  }

  get here(): Term | null {
    return this.#here;
  }

  get elsewhere(): Elsewhere | null {
    return this.#elsewhere;
  }

  /** This tab's writes from its last term as leader. It keeps them until they are durable or handed to `following`. */
  get own(): OwnWrites | undefined {
    return this.#own;
  }

  /** Resolves when the moves that have been requested so far are over. */
  get moving(): Promise<void> {
    return this.#moving;
  }

  lead(): Promise<void> {
    return this.#move(() => this.#moveHere());
  }

  follow(): Promise<void> {
    return this.#move(() => this.#moveElsewhere());
  }

  #move(action: () => Promise<void>): Promise<void> {
    const { isOver, failure, fail } = this.#parts;
    this.#moving = this.#moving.then(async () => {
      if (isOver() || failure() !== undefined) return;
      try {
        await action();
      } catch (error) {
        if (!isOver()) fail(error as HearsayError);
      }
    });
    return this.#moving;
  }

  /**
   * Opens the store in this tab. Throws `StorageLocked`, and changes nothing, if another tab takes it in the meantime.
   */
  async #moveHere(): Promise<void> {
    const leader = `${this.#parts.tab} ${++this.#terms}`;
    const term = await this.#parts.openTerm(leader);
    this.leader = leader;
    const before = this.#elsewhere;
    await term.takeOver(() => this.#switchTo(term, before));
  }

  #switchTo(term: Term, before: Elsewhere | null): void {
    const { host, own, leading } = term;
    this.#here = term;
    this.#own = own;
    this.#elsewhere = null;
    const moved = (): void => this.#parts.host.context.observer?.moved();
    host.context.observer = { aroundWrite: (_, run) => run(), pathsChanged: this.#pathsChanged, moved };
    this.#parts.status.mirrorChanged(undefined);
    this.#readFrom(own, host.context.observed);
    before?.watches.end(null);
    before?.mirror.close();
    leading.arrived();
    this.#parts.arrived(term);
  }

  readonly #pathsChanged: Observer['pathsChanged'] = (paths) => this.#parts.host.context.observer?.pathsChanged(paths);

  #readFrom(writer: TabWriter, observed: Observed | undefined): void {
    this.#parts.host.current = writer;
    this.#parts.host.context.observed = observed;
    this.#pathsChanged(null);
  }

  async #moveElsewhere(): Promise<void> {
    // Already set if this tab tried to become the leader and another tab was faster.
    if (this.#elsewhere === null) await this.#leave(this.#here);
    this.#parts.askWhoLeads();
  }

  async #leave(before: Term | null): Promise<void> {
    const { name, parent, space } = this.#parts.config;
    const following = this.#parts.following;
    before?.leading.end();
    this.leader = '';
    const lost = (error: HearsayError): void => this.#parts.fail(error);
    const mirror: Mirror = new Mirror({ name, parent, storeId: before?.leading.storeId, lost }, (paths) => {
      if (this.#elsewhere?.mirror !== mirror) return;
      following.changed();
      watches.batchClosed(paths);
      this.#pathsChanged(paths);
      // Live values take their step in a microtask, and a status listener must find it done.
      if (this.#parts.status.mirrorChanged(mirror)) queueMicrotask(this.#parts.statusChanged);
    });
    const watches = new Watches(
      { atBatchClose: (callback) => callback(DURABLE) },
      watchedIn(mirror),
      mirror,
      { interests: () => mirror.interests, isEvicting: () => isEvictionPending(mirror.engine) },
      spaceTagOf(space),
    );
    // Use this status until the next leader reports one.
    if (before !== null) this.#parts.status.save(before.store.status());
    this.#here = null;
    this.#elsewhere = { mirror, watches };
    if (before !== null) {
      following.hold();
      following.changed(before.host);
      this.#parts.host.current = following;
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
    this.#parts.left();
  }

  /** Closes the mirror. Reads throw from now on. */
  close(): void {
    this.#elsewhere?.mirror.close();
    this.#elsewhere = null;
    this.#parts.host.current = undefined;
  }

  /** Lets go of the data of a store that has been destroyed. */
  forget(): void {
    this.#here = null;
    this.#own = undefined;
    this.#parts.following.changed(NOTHING);
  }
}
