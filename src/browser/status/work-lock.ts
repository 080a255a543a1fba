/**
 * A tab holds a Web Lock while it has the store open. The lock's name is its last report (tab-work.ts). The browser releases
 * the lock if the tab crashes, so the others can tell that from a tab that hangs.
 *
 * Tabs of other releases parse the lock's name, so items may only be appended. Up to 0.6.0, it has no fourth item.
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

  constructor(name: string) {
    this.#prefix = `hearsay: ${name} (work) `;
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
    return new Map((await this.#reports())?.map(([tab, busy, isHidden]) => [tab, { busy, isHidden }]));
  }

  /** Resolves with true if a tab of 0.6.0 has the store open, or if the browser cannot tell. */
  async mayHaveOlderTab(): Promise<boolean> {
    return (await this.#reports())?.some((report) => report.length < 4) ?? true;
  }

  /** Undefined if the locks cannot be listed. */
  async #reports(): Promise<[tab: string, busy: string[], isHidden: boolean, isNewer?: true][] | undefined> {
    try {
      const names = (await this.#locks?.query())?.held?.map(({ name = '' }) => name);
      return names
        ?.filter((name) => name.startsWith(this.#prefix))
        .map((name) => JSON.parse(name.slice(this.#prefix.length)));
    } catch {
      return undefined;
    }
  }
}
