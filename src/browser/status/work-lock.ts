/**
 * A tab holds a Web Lock while it has the store open. The lock's name is its last report (tab-work.ts). The browser releases
 * the lock if the tab crashes, so the others can tell that from a tab that hangs.
 *
 * Tabs of other releases parse the lock's name, so its format must not change.
 */

export interface TabState {
  /** The spaces with work that is only in the tab's memory. */
  readonly busy: readonly string[];
  readonly isHidden?: boolean | undefined;
}

export class WorkLock {
  readonly #locks: LockManager | undefined = globalThis.navigator?.locks;
  readonly #prefix: string;
  #held: { readonly name: string; readonly release: () => void } | undefined;

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** False without Web Locks, as over plain HTTP. */
  get isAvailable(): boolean {
    return this.#locks !== undefined;
  }

  hold(tab: string, { busy, isHidden }: TabState): void {
    const name = this.#prefix + JSON.stringify([tab, busy, isHidden]);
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
    try {
      const names = (await this.#locks?.query())?.held?.map(({ name = '' }) => name) ?? [];
      const own = names.filter((name) => name.startsWith(this.#prefix));
      const reports = own.map((name) => JSON.parse(name.slice(this.#prefix.length)));
      return new Map(reports.map(([tab, busy, isHidden]) => [tab, { busy, isHidden }]));
    } catch {
      return new Map();
    }
  }
}
