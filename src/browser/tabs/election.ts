/**
 * Elects the leader tab. With Web Locks, the leader is the tab that holds the store's lock. The browser passes the lock
 * on when a tab closes or crashes. Pages served over plain HTTP from another machine have no Web Locks. There, a tab
 * becomes leader if no other tab answers as leader.
 *
 *     undecided ──the lock is free, or no leader answers──▶ leader
 *         └────────────────otherwise──────────────────────▶ follower
 *
 *     follower ──it gets the lock, or the leader is gone, silent or older──▶ leader
 *     leader ────it yields or freezes, or its lock is stolen──────────────▶ follower
 *
 * A frozen tab would keep its lock and its place in the lock queue. So a tab gives up both before it freezes, and
 * queues again when it resumes.
 *
 * Two tabs may briefly both believe that they lead. This is safe, because the database has one owner
 * (indexeddb-frames.ts): the tab that took it last. The other tab finds out at its next commit and becomes a follower.
 */
import { soon } from '../../platform/system/timers.ts';

/** A newer tab takes this lock from an older one, so its name must not change. */
export const leaderLockOf = (name: string): string => `hearsay: ${name}`;

/**
 * Time without an answer after which the leader is considered gone. It is longer with locks, where only a hung leader
 * is silent.
 */
const SILENCE_MS = { locks: 5_000, none: 1_200 } as const;
/** Interval between a follower's checks on the leader. A hidden tab skips them unless it is waiting for the leader. */
const CHECK_MS = 400;
/** A longer gap between two checks means that the browser has paused this tab. */
const PAUSE_MS = 3 * CHECK_MS;
/** How long a starting tab without Web Locks waits for a leader to answer. */
const FIRST_ANSWER_MS = 250;

export interface ElectionParts {
  /** The store's name. */
  readonly name: string;
  /** Asks which tab leads. The caller must call `heard` when the answer arrives. */
  readonly ask: () => void;
  /** Returns true if this tab is waiting for the leader to do something. */
  readonly isWaiting: () => boolean;
  /** Called when this tab becomes the leader. */
  readonly lead: () => void;
  /** Called when this tab becomes a follower. Resolves once the other tab may take the store. */
  readonly follow: () => Promise<void>;
  /** Called when the browser denies Web Locks to this page. The caller must then call `end`. */
  readonly denied: (error: unknown) => void;
}

/** What a tab's coordinator needs of an election. A named space has another kind (spaces/space-election.ts). */
export type Electing = Pick<Election, keyof Election>;

type Role =
  /** `begin` has not found out yet whether another tab leads. */
  | 'undecided'
  /** This tab has called `lead`. It may still be opening the store. */
  | 'leader'
  /** This tab has called `follow`, and checks at intervals that the leader answers. It may still be leaving the store. */
  | 'follower'
  /** This tab has left the election, and never gets another role. */
  | 'ended';

/** Called with the lock, or with null if `ifAvailable` was set and another tab has it. The lock is held until the result resolves. */
type OnGrant = (lock: Lock | null) => Promise<void> | undefined;

export class Election {
  readonly #parts: ElectionParts;
  /** Undefined if the page has no Web Locks. */
  readonly #locks: LockManager | undefined = globalThis.navigator?.locks;
  #role: Role = 'undecided';
  /**
   * True from the moment that `follow` has resolved until this tab leads, steals the lock or calls `follow` again. A candidate
   * has its place in the lock queue, unless it is frozen, has ended or has no Web Locks.
   */
  #isCandidate = false;
  /** The number of calls of `follow`. Only the latest call may make this tab a candidate. */
  #followCount = 0;
  /** True between `freeze` and `resume`. */
  #isFrozen = false;
  /** Releases the lock that this tab was granted last. Calling it again does nothing. */
  #releaseLock: (() => void) | undefined;
  /** Aborting it gives up this tab's place in the lock queue. It does not release a lock that was granted. */
  #placeInQueue = new AbortController();
  /** When the leader's silence began: at its last message, or when this tab last had no way to notice one. Monotonic. */
  #silentSinceMs = 0;
  /** When `#checkLeader` last ran, or when this tab became a follower. Monotonic. */
  #checkedMs = 0;
  /** Runs `#checkLeader` while this tab is a follower. */
  #checkTimer: ReturnType<typeof setInterval> | undefined;
  /** Ends the wait of `#askForLeader`. Undefined once a leader has been heard. */
  #onFirstAnswer: (() => void) | undefined;

  constructor(parts: ElectionParts) {
    this.#parts = parts;
  }

  // ---------------------------------------------------------------- the first role

  /** Resolves once this tab's role is known and `lead`, `follow` or `denied` has been called. */
  async begin(): Promise<void> {
    const mayLead = this.#locks === undefined ? await this.#askForLeader() : await this.#takeLockIfFree();
    if (this.#role === 'ended') return;
    if (mayLead) this.#becomeLeader();
    else this.#becomeFollower();
  }

  /** Asks which tab leads, and resolves with true if no leader answers in time. */
  #askForLeader(): Promise<boolean> {
    return new Promise((resolve) => {
      // If this thread was busy, the leader's answer may be queued behind the timer. `soon` lets it be read first.
      const timer = setTimeout(() => soon(() => resolve(true)), FIRST_ANSWER_MS);
      this.#onFirstAnswer = () => {
        clearTimeout(timer);
        resolve(false);
      };
      this.#parts.ask();
    });
  }

  /** Resolves with true if this tab has got the lock without waiting. */
  #takeLockIfFree(): Promise<boolean> {
    return new Promise((resolve) => {
      const request = this.#requestLock({ ifAvailable: true }, (lock) => {
        resolve(lock !== null);
        return lock === null ? undefined : this.#holdLock();
      });
      // The request ends without that callback if the browser denies locks, or if the election has ended.
      void request.then(() => resolve(false));
    });
  }

  // ---------------------------------------------------------------- changing the role

  #becomeLeader(): void {
    this.#role = 'leader';
    this.#isCandidate = false;
    clearInterval(this.#checkTimer);
    this.#placeInQueue.abort();
    this.#parts.lead();
  }

  #becomeFollower(): void {
    this.#role = 'follower';
    this.#isCandidate = false;
    this.#silentSinceMs = performance.now();
    this.#checkedMs = this.#silentSinceMs;
    clearInterval(this.#checkTimer);
    this.#checkTimer = setInterval(() => this.#checkLeader(), CHECK_MS);
    const followCount = ++this.#followCount;
    // A former leader keeps its lock until it has left the store, unless it freezes or the lock is stolen.
    void this.#parts.follow().then(() => {
      // This tab may have replaced a silent leader in the meantime. It must not release the lock that it took then.
      if (this.#role === 'follower' && followCount === this.#followCount) this.#becomeCandidate();
    });
  }

  /** Releases the lock if this tab has it, and joins the end of the lock queue. */
  #becomeCandidate(): void {
    this.#releaseLock?.();
    this.#isCandidate = true;
    if (this.#locks === undefined || this.#isFrozen || this.#role === 'ended') return;
    this.#placeInQueue = new AbortController();
    const { signal } = this.#placeInQueue;
    void this.#requestLock({ signal }, () => {
      this.#becomeLeader();
      return this.#holdLock();
    });
  }

  /** Gives up leadership because another tab has the store or should have it. Does nothing unless this tab leads. */
  yield(): void {
    if (this.#role === 'leader') this.#becomeFollower();
  }

  /** Leaves the election permanently. */
  end(): void {
    this.#role = 'ended';
    clearInterval(this.#checkTimer);
    this.#placeInQueue.abort();
    this.#releaseLock?.();
  }

  // ---------------------------------------------------------------- watching the leader

  /** Records that a message of the leader has arrived. */
  heard(): void {
    this.#silentSinceMs = performance.now();
    this.#onFirstAnswer?.();
    this.#onFirstAnswer = undefined;
  }

  /** Asks the leader for a sign of life, or replaces a leader that has given none for too long. */
  #checkLeader(): void {
    const nowMs = performance.now();
    const wasPaused = nowMs - this.#checkedMs > PAUSE_MS;
    this.#checkedMs = nowMs;
    // A paused tab has not asked the leader, so the leader's silence means nothing.
    if (wasPaused) this.#silentSinceMs = nowMs;
    const isHidden = globalThis.document?.visibilityState === 'hidden';
    if (isHidden && !this.#parts.isWaiting()) {
      // This tab needs no leader now. It does not ask, so it must not count the silence either.
      this.#silentSinceMs = nowMs;
      return;
    }
    if (!this.#isLeaderSilent) return this.#parts.ask();
    // This thread may have been the slow one, with the leader's answer in its queue. `soon` lets it be read first.
    soon(() => {
      if (this.#isLeaderSilent) this.free();
    });
  }

  get #isLeaderSilent(): boolean {
    const limitMs = this.#locks === undefined ? SILENCE_MS.none : SILENCE_MS.locks;
    return performance.now() - this.#silentSinceMs > limitMs;
  }

  // ---------------------------------------------------------------- replacing the leader

  /** Called when the leader has resigned or is silent. This tab takes over, unless the lock queue decides who does. */
  free(): void {
    if (this.#role === 'leader' || this.#role === 'ended') return;
    // Without locks, several followers may take over at once. The one that takes the database last stays the leader.
    if (this.#locks === undefined) return this.#becomeLeader();
    // A leader that resigns releases the lock, and the first tab in the queue gets it. Only a hung leader keeps the lock.
    if (this.#isLeaderSilent) void this.#stealLock();
  }

  /**
   * Takes the lead from an older tab. That tab finds out as if it had hung, so tabs of every release hand over their writes.
   * Resolves once `lead` has been called, or at once if this tab cannot lead now.
   */
  async supersede(): Promise<void> {
    // Chromium delivers messages to a frozen tab, so even a frozen tab can learn of an older leader.
    if (!this.#isCandidate || this.#isFrozen || this.#role === 'ended') return;
    if (this.#locks === undefined) return this.#becomeLeader();
    await this.#stealLock();
  }

  /** Resolves once this tab leads, or once the request has ended without the lock. */
  #stealLock(): Promise<void> {
    this.#isCandidate = false;
    // If the leader resigns just now, this tab would get the lock from the queue, and then steal it from itself.
    this.#placeInQueue.abort();
    return new Promise((resolve) => {
      const request = this.#requestLock({ steal: true }, () => {
        if (this.#role !== 'leader') this.#becomeLeader();
        resolve();
        return this.#holdLock();
      });
      void request.then(resolve);
    });
  }

  // ---------------------------------------------------------------- freezing

  /** Called just before this tab freezes, possibly mid-operation. Lets a waiting tab take the store immediately. */
  freeze(): void {
    this.#isFrozen = true;
    this.#releaseLock?.();
    this.#placeInQueue.abort();
    this.yield();
  }

  /** Called when this tab resumes. A former leader queues again only after it has left the store. */
  resume(): void {
    this.#isFrozen = false;
    if (this.#isCandidate) this.#becomeCandidate();
  }

  // ---------------------------------------------------------------- the lock

  /** Resolves when the request is over: the lock was released or stolen, or this tab did not get it. */
  async #requestLock(options: LockOptions, onGrant: OnGrant): Promise<void> {
    const isUnwanted = (): boolean => this.#role === 'ended' || options.signal?.aborted === true;
    let wasGranted = false;
    try {
      await this.#locks?.request(leaderLockOf(this.#parts.name), options, (lock) => {
        // The grant was already in flight when this tab left the election or the queue. Returning releases the lock.
        if (isUnwanted()) return undefined;
        wasGranted = lock !== null;
        return onGrant(lock);
      });
    } catch (error) {
      // The request of a granted lock rejects when another tab steals the lock, because this tab is silent or older.
      if (wasGranted) this.yield();
      else if (!isUnwanted()) this.#parts.denied(error);
    }
  }

  /** Returns the promise that keeps a granted lock until `#releaseLock` is called. */
  #holdLock(): Promise<void> {
    return new Promise((resolve) => {
      this.#releaseLock = resolve;
    });
  }
}
