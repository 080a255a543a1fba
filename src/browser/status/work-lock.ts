/**
 * A tab holds a Web Lock while it has the store open. The lock's name is its last report (tab-work.ts). The browser releases
 * the lock if the tab crashes, so the others can tell that from a tab that hangs.
 *
 * Tabs of other releases parse the lock's name, so items may only be appended. Up to 0.6.0, it has no fourth item.
 */
import { leaderLockOf } from '../tabs/election.ts';

export interface TabState {
  /** The spaces with work that is only in the tab's memory. */
  readonly busy: readonly string[];
  readonly isHidden?: boolean | undefined;
}

export class WorkLock {
  readonly #locks: LockManager | undefined = globalThis.navigator?.locks;
  readonly #leaderLock: string;
  readonly #prefix: string;
  #held: { readonly name: string; readonly release: () => void } | undefined;

  constructor(name: string) {
    this.#leaderLock = leaderLockOf(name);
    this.#prefix = `${this.#leaderLock} (work) `;
  }

  /** False without Web Locks, as over plain HTTP. */
  get isAvailable(): boolean {
    return this.#locks !== undefined;
  }

  hold(tab: string, { busy, isHidden }: TabState): void {
    const name = this.#prefix + JSON.stringify([tab, busy, isHidden, true]);
    if (this.#held?.name === name) return;
    this.release();
    // Without `query`, no tab could see the lock.
    if (this.#locks?.query === undefined) return;
    const released = new Promise<void>((release) => (this.#held = { name, release }));
    // The election reports it if the browser denies locks.
    this.#locks.request(name, {}, () => released).catch(() => {});
  }

  /** Call it at `pagehide` too, because a lock keeps a page out of the back/forward cache. */
  release(): void {
    this.#held?.release();
    this.#held = undefined;
  }

  /** Returns the state of each tab that holds a lock. */
  async holders(): Promise<Map<string, TabState>> {
    const { held = [] } = (await this.#query()) ?? {};
    return new Map(
      held.flatMap((lock) => this.#reportsOf(lock)).map(([tab, busy, isHidden]) => [tab, { busy, isHidden }]),
    );
  }

  /** Resolves with true if a tab of 0.6.0 or earlier has the store open, and with undefined if the browser cannot tell. Call it before this tab asks for a lock. */
  async hasOlderTab(): Promise<boolean | undefined> {
    const locks = await this.#query();
    if (locks === undefined) return undefined;
    const all = [...(locks.held ?? []), ...(locks.pending ?? [])];
    const newer = new Set(all.filter((lock) => this.#reportsOf(lock)[0]?.[3]).map(({ clientId }) => clientId));
    // The oldest releases have only the leader's lock, or wait for it.
    const isOfStore = (lock: LockInfo): boolean => lock.name === this.#leaderLock || this.#reportsOf(lock).length > 0;
    return all.some((lock) => isOfStore(lock) && !newer.has(lock.clientId));
  }

  async #query(): Promise<LockManagerSnapshot | undefined> {
    try {
      return await this.#locks?.query();
    } catch {
      return undefined;
    }
  }

  /** Empty for a lock of another kind or store. */
  #reportsOf({ name = '' }: LockInfo): [tab: string, busy: string[], isHidden: boolean, isNewer?: true][] {
    return name.startsWith(this.#prefix) ? [JSON.parse(name.slice(this.#prefix.length))] : [];
  }
}
