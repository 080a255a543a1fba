/**
 * Elects the leader tab. With Web Locks, the leader is the tab that holds the store's lock. The browser passes the lock
 * on when a tab closes or crashes. Pages served over plain HTTP from another machine have no Web Locks. There, a tab
 * becomes leader if no other tab answers as leader.
 *
 *     follower ──lock is free, or leader is silent or older──▶ leader ──yields, or lock is stolen──▶ follower
 *
 * A frozen tab would keep its lock and its place in the lock queue. So a tab gives up both before it freezes, and
 * queues again when it resumes.
 *
 * Two tabs may briefly both believe that they lead. This is safe, because the database has one owner
 * (indexeddb-frames.ts): the tab that took it last. The other tab finds out at its next commit and becomes a follower.
 */
import { soon } from '../../platform/system/timers.ts';
import { declareBlocks, leaderLockOf, noteHungLeader } from './older-tabs.ts';

/**
 * Time without an answer after which the leader is considered gone. It is longer with locks, where only a hung leader
 * is silent.
 */
const SILENCE_MS = { locks: 5_000, none: 1_200 } as const;
/** Interval between checks on the leader while this tab is visible. A hidden tab can wait until it is shown. */
const CHECK_MS = 400;
/** How long a starting tab waits for a leader to answer. */
const FIRST_ANSWER_MS = 250;

export interface ElectionParts {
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

export class Election {
  readonly #parts: ElectionParts;
  readonly #locks: LockManager | undefined = globalThis.navigator?.locks;
  #release: (() => void) | undefined;
  #isLeading = false;
  /** True if this tab has finished becoming a follower and is only waiting for its turn. */
  #isWaiting = false;
  #isOver = false;
  #isFrozen = false;
  #answeredMs = 0;
  #checkedMs = 0;
  #checkTimer: ReturnType<typeof setInterval> | undefined;
  #firstAnswer: (() => void) | undefined;
  /** Aborts the wait for the lock. */
  #queue = new AbortController();

  constructor(parts: ElectionParts) {
    this.#parts = parts;
  }

  get #lock(): string {
    return leaderLockOf(this.#parts.name);
  }

  /** Resolves once this tab's role is known and `lead`, `follow` or `denied` has been called. */
  async begin(): Promise<void> {
    const isFree = this.#locks === undefined ? await this.#isSilent() : await this.#takeFree();
    if (this.#isOver) return;
    if (isFree) this.#lead();
    else this.#follow();
  }

  /** Resolves to true if no leader answers. A leader answers immediately. */
  #isSilent(): Promise<boolean> {
    return new Promise((resolve) => {
      // If the thread was busy, the answer may already be queued. Let it be read first.
      const timer = setTimeout(() => soon(() => resolve(true)), FIRST_ANSWER_MS);
      this.#firstAnswer = () => {
        clearTimeout(timer);
        resolve(false);
      };
      this.#parts.ask();
    });
  }

  #takeFree(): Promise<boolean> {
    return new Promise((resolve) => {
      void this.#request({ ifAvailable: true }, (lock) => {
        resolve(lock !== null);
        return lock === null ? undefined : this.#held();
      }).then(() => resolve(false));
    });
  }

  /** Holds the lock until this tab resigns. */
  #held(): Promise<void> {
    return new Promise((resolve) => (this.#release = resolve));
  }

  async #request(options: LockOptions, granted: (lock: Lock | null) => Promise<void> | undefined): Promise<void> {
    let isGranted = false;
    try {
      await this.#locks?.request(this.#lock, options, (lock) => {
        // The grant was already in flight when this tab resigned or left the queue.
        if (this.#isOver || options.signal?.aborted) return undefined;
        isGranted = lock !== null;
        return granted(lock);
      });
    } catch (error) {
      // If the lock was granted, another tab stole it because this one was silent. Otherwise the wait was aborted or
      // denied.
      if (isGranted) this.yield();
      else if (options.signal?.aborted !== true && !this.#isOver) this.#parts.denied(error);
    }
  }

  #lead(): void {
    this.#isLeading = true;
    this.#isWaiting = false;
    clearInterval(this.#checkTimer);
    this.#queue.abort();
    this.#parts.lead();
  }

  #follow(): void {
    this.#isLeading = false;
    this.#isWaiting = false;
    this.#answeredMs = performance.now();
    this.#checkedMs = this.#answeredMs;
    clearInterval(this.#checkTimer);
    this.#checkTimer = setInterval(() => this.#check(), CHECK_MS);
    void this.#parts.follow().then(() => this.#waitForLock());
  }

  #waitForLock(): void {
    this.#release?.();
    this.#isWaiting = true;
    if (this.#locks === undefined || this.#isOver) return;
    this.#queue = new AbortController();
    declareBlocks(this.#locks, this.#parts.name, this.#queue.signal);
    void this.#request({ signal: this.#queue.signal }, () => {
      this.#lead();
      return this.#held();
    });
  }

  /** Records that the leader has answered. */
  heard(): void {
    this.#answeredMs = performance.now();
    this.#firstAnswer?.();
    this.#firstAnswer = undefined;
  }

  #check(): void {
    const nowMs = performance.now();
    // If this tab was paused, the silence says nothing about the leader.
    if (nowMs - this.#checkedMs > 3 * CHECK_MS) this.#answeredMs = nowMs;
    this.#checkedMs = nowMs;
    const isHidden = globalThis.document?.visibilityState === 'hidden';
    if (isHidden && !this.#parts.isWaiting()) return void (this.#answeredMs = nowMs);
    // Read queued messages first: this thread may have been the slow one.
    if (this.#isLeaderSilent) soon(() => this.#isLeaderSilent && this.free());
    else this.#parts.ask();
  }

  get #isLeaderSilent(): boolean {
    return performance.now() - this.#answeredMs > SILENCE_MS[this.#locks === undefined ? 'none' : 'locks'];
  }

  /** Called when there is no leader. This tab takes over if it is the first to claim the store. */
  free(): void {
    if (this.#isLeading || this.#isOver) return;
    // With locks, the next tab in the queue takes over, unless the leader hangs.
    if (this.#locks === undefined) return this.#lead();
    if (performance.now() - this.#answeredMs <= SILENCE_MS.locks) return;
    noteHungLeader();
    void this.#steal();
  }

  /**
   * Takes the lead from an older tab. That tab finds out as if it had hung, so tabs of every release hand over their writes.
   * Resolves once `lead` has been called, or at once if this tab cannot lead now.
   */
  async supersede(): Promise<void> {
    // Chromium delivers messages to a frozen tab.
    if (!this.#isWaiting || this.#isFrozen || this.#isOver) return;
    if (this.#locks === undefined) return this.#lead();
    await this.#steal();
  }

  #steal(): Promise<void> {
    this.#isWaiting = false;
    // If the leader resigns just now, this tab would get the lock from the queue, and then steal it from itself.
    this.#queue.abort();
    return new Promise((resolve) => {
      void this.#request({ steal: true }, () => {
        if (!this.#isLeading) this.#lead();
        resolve();
        return this.#held();
      }).then(resolve);
    });
  }

  /** Gives up leadership because another tab has the store or should have it. */
  yield(): void {
    if (this.#isLeading && !this.#isOver) this.#follow();
  }

  /** Called just before this tab freezes, possibly mid-operation. Lets a waiting tab take the store immediately. */
  freeze(): void {
    this.#isFrozen = true;
    this.#release?.();
    this.#queue.abort();
    this.yield();
  }

  /** Called when this tab resumes. A former leader queues again only after it has left the store. */
  resume(): void {
    this.#isFrozen = false;
    if (this.#isWaiting) this.#waitForLock();
  }

  /** Leaves the election permanently. */
  end(): void {
    this.#isOver = true;
    clearInterval(this.#checkTimer);
    this.#queue.abort();
    this.#release?.();
  }
}
