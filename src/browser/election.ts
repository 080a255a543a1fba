/**
 * Which tab leads. Where the browser has Web Locks, the one that holds the lock of this store; it passes on by itself when a tab is
 * closed or has crashed. Pages that came by http from another machine have no locks: there a tab leads when nobody answers that he
 * does.
 *
 *     following ──the lock is free, or the leader is silent──▶ leading ──it yields, or was robbed──▶ following
 *
 * A tab that is frozen keeps its lock, and its place among those who wait for it. So it gives up both before, and comes back to wait.
 *
 * Two tabs may both believe that they lead, for a moment. That does no harm: the database has one owner (indexeddb-frames.ts), the one
 * who took it last; the other finds out with his next commit, and follows.
 */
import { soon } from '../system/timers.ts';

/** ms without an answer after which a leader is taken for gone. With locks only one that hangs is silent: it gets longer. */
const SILENCE_MS = { locks: 5_000, none: 1_200 } as const;
/** Between two questions to the leader, while this tab is seen. A hidden one can wait until it is shown. */
const LOOK_MS = 400;
/** ms for the leader to answer a tab that begins. */
const FIRST_ANSWER_MS = 250;

export interface ElectionParts {
  readonly name: string;
  /** Asks who leads; `heard` is to be called with the answer. */
  readonly ask: () => void;
  /** Somebody waits for what the leader is to do. */
  readonly isWaiting: () => boolean;
  /** This tab leads from now on. */
  readonly lead: () => void;
  /** Another one does. Resolves once that one may have the store. */
  readonly follow: () => Promise<void>;
  /** The browser refuses locks to this page. `end` is to follow. */
  readonly denied: (error: unknown) => void;
}

export class Election {
  readonly #parts: ElectionParts;
  readonly #locks: LockManager | undefined = globalThis.navigator?.locks;
  #release: (() => void) | undefined;
  #isLeading = false;
  /** It waits for its turn, and has nothing else to do for it. */
  #isWaiting = false;
  #isOver = false;
  #heardMs = 0;
  #lookedMs = 0;
  #looks: ReturnType<typeof setInterval> | undefined;
  #firstAnswer: (() => void) | undefined;
  /** Ends the waiting for the lock. */
  #queue = new AbortController();

  constructor(parts: ElectionParts) {
    this.#parts = parts;
  }

  get #lock(): string {
    return `hearsay: ${this.#parts.name}`;
  }

  /** Resolves once it is known whether this tab leads; `lead`, `follow` or `denied` was called. */
  async begin(): Promise<void> {
    const isFree = this.#locks === undefined ? await this.#isSilent() : await this.#takeFree();
    if (this.#isOver) return;
    if (isFree) this.#lead();
    else this.#follow();
  }

  /** Whoever leads says so at once. */
  #isSilent(): Promise<boolean> {
    return new Promise((resolve) => {
      // Where the thread was busy, the answer is here and was not read yet.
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

  /** Until this tab resigns. */
  #held(): Promise<void> {
    return new Promise((resolve) => (this.#release = resolve));
  }

  async #request(options: LockOptions, granted: (lock: Lock | null) => Promise<void> | undefined): Promise<void> {
    let isGranted = false;
    try {
      await this.#locks?.request(this.#lock, options, (lock) => {
        // It was on its way when this tab resigned.
        if (this.#isOver) return undefined;
        isGranted = lock !== null;
        return granted(lock);
      });
    } catch (error) {
      // Another tab has taken it, since this one was silent; or, where it was not granted, nobody waits any more.
      if (isGranted) this.yield();
      else if (options.signal?.aborted !== true && !this.#isOver) this.#parts.denied(error);
    }
  }

  #lead(): void {
    this.#isLeading = true;
    this.#isWaiting = false;
    clearInterval(this.#looks);
    this.#queue.abort();
    this.#parts.lead();
  }

  #follow(): void {
    this.#isLeading = false;
    this.#isWaiting = false;
    this.#heardMs = performance.now();
    this.#lookedMs = this.#heardMs;
    clearInterval(this.#looks);
    this.#looks = setInterval(() => this.#look(), LOOK_MS);
    void this.#parts.follow().then(() => this.#waitForLock());
  }

  #waitForLock(): void {
    this.#release?.();
    this.#isWaiting = true;
    if (this.#locks === undefined || this.#isOver) return;
    this.#queue = new AbortController();
    void this.#request({ signal: this.#queue.signal }, () => {
      this.#lead();
      return this.#held();
    });
  }

  /** The leader has answered. */
  heard(): void {
    this.#heardMs = performance.now();
    this.#firstAnswer?.();
    this.#firstAnswer = undefined;
  }

  #look(): void {
    const nowMs = performance.now();
    // After a pause of this tab nothing is known of the others.
    if (nowMs - this.#lookedMs > 3 * LOOK_MS) this.#heardMs = nowMs;
    this.#lookedMs = nowMs;
    const isHidden = globalThis.document?.visibilityState === 'hidden';
    if (isHidden && !this.#parts.isWaiting()) return void (this.#heardMs = nowMs);
    // What has come meanwhile is read first: this thread may have been the slow one.
    if (this.#isLeaderSilent) soon(() => this.#isLeaderSilent && this.free());
    else this.#parts.ask();
  }

  get #isLeaderSilent(): boolean {
    return performance.now() - this.#heardMs > SILENCE_MS[this.#locks === undefined ? 'none' : 'locks'];
  }

  /** Nobody leads: this tab does, if it is the first to say so. */
  free(): void {
    if (this.#isLeading || this.#isOver) return;
    // With locks whoever waits is next, unless the leader hangs.
    if (this.#locks === undefined) return this.#lead();
    if (performance.now() - this.#heardMs <= SILENCE_MS.locks) return;
    void this.#request({ steal: true }, () => {
      if (!this.#isLeading) this.#lead();
      return this.#held();
    });
  }

  /** Another tab has the store, or shall have it. */
  yield(): void {
    if (this.#isLeading && !this.#isOver) this.#follow();
  }

  /** This tab is about to stand still, in the middle of whatever it does: whoever waits may have the store at once. */
  freeze(): void {
    this.#release?.();
    this.#queue.abort();
    this.yield();
  }

  /** It goes on. Where it led, it comes to wait once it has left the store. */
  resume(): void {
    if (this.#isWaiting) this.#waitForLock();
  }

  /** Leads no more, and will not again. */
  end(): void {
    this.#isOver = true;
    clearInterval(this.#looks);
    this.#queue.abort();
    this.#release?.();
  }
}
