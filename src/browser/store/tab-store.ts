/**
 * The backend of a store that all tabs share. It forwards calls to the tab that has the store (tab-coordinator.ts).
 *
 * The method names that are passed to `onLeader` and `ask` are sent to other tabs, so a change to them
 * needs a new `TAB_PROTOCOL`.
 */
import type { DestroyOptions } from '../../api/store/destroying.ts';
import type { StoreBackend, StoreFeatures } from '../../api/store/store.ts';
import type { ListedToken } from '../../core/cluster/tokens.ts';
import { syncUrl } from '../../platform/transport/sync-url.ts';
import type { Config } from '../../runtime/options/options.ts';
import { notInBrowser } from '../config.ts';
import { setPaused } from '../leader/leading.ts';
import type * as Seal from '../sign-in/seal.ts';
import type { TabCoordinator } from '../tabs/tab-coordinator.ts';
import { TabSpace } from './tab-space.ts';
import { TabWork } from '../status/tab-work.ts';

export class TabStore implements StoreBackend {
  readonly space: TabSpace;
  readonly features: StoreFeatures;
  /** A page does not accept connections. */
  readonly served = null;
  readonly #config: Config;
  readonly #tabs: TabCoordinator;

  /** `name` is the one that the app gave. With `space`, that of `config` is longer. */
  constructor(config: Config, tabs: TabCoordinator, features: StoreFeatures, name: string) {
    this.space = new TabSpace(config, tabs);
    this.features = tabs.host.context.features = features;
    this.#config = config;
    this.#tabs = tabs;
    tabs.work = new TabWork(name, () => [[config.space ?? '', tabs], ...(tabs.spaces?.work() ?? [])], config.space);
    tabs.unwritten.changed = tabs.work.update;
    tabs.host.context.flushTab = tabs.work.flushHere;
  }

  /** Resolves when the store can be read and written. Throws the same errors as opening a store, and then closes it. */
  async start(seal: typeof Seal | null): Promise<void> {
    const { interests } = this.#config;
    try {
      await this.#tabs.begin(seal);
      // All tabs share one set of interests, and the last tab to open sets it.
      const hasFollowed = this.#tabs.reported !== undefined;
      if (hasFollowed && interests !== undefined) await this.hold(interests);
      this.#tabs.opened();
      // This tab may have to lead the named spaces later, when it is offline.
      if (this.#tabs.status().device) this.#tabs.loadSpaces().catch(() => {});
    } catch (error) {
      await this.space.close().catch(() => {});
      throw error;
    }
  }

  join(url: string): void {
    if (this.#tabs.store !== null) return this.#tabs.store.join(url);
    syncUrl(url);
    void this.#tabs.ask('join', url).catch(() => {});
  }

  setPaused(isPaused: boolean): Promise<void> {
    return this.#tabs.onLeader((store) => setPaused(store, isPaused), 'setPaused', {}, isPaused);
  }

  async hold(prefixes: readonly string[]): Promise<void> {
    // Copy the array, because one that the app has wrapped in a proxy cannot be sent to another tab.
    const copy = Array.isArray(prefixes) ? [...(prefixes as readonly string[])] : prefixes;
    return this.#tabs.onLeader((store) => store.hold(copy), 'hold', {}, copy);
  }

  renewToken(): Promise<void> {
    return this.#tabs.renewToken();
  }

  async leave(): Promise<void> {
    throw notInBrowser('leave()', 'It applies only to members. Use close().');
  }

  async createToken(): Promise<string> {
    throw notInBrowser('a new token', 'Create it on a member, which has the cluster key.');
  }

  issueToken(): Promise<string> {
    return this.createToken();
  }

  async revokeUser(): Promise<void> {
    throw notInBrowser('revokeUser()', 'It applies only to members.');
  }

  createInvitation(): never {
    throw notInBrowser('an invitation', 'Run hearsay invite --app on the serving node.');
  }

  tokens(): ListedToken[] {
    return this.#tabs.store?.tokens() ?? [];
  }

  async revokeToken(id: string): Promise<void> {
    return this.#tabs.onLeader((store) => store.revokeToken(id), 'revokeToken', {}, id);
  }

  async remove(node: string, options: { readonly isForced?: boolean }): Promise<void> {
    return this.#tabs.onLeader((store) => store.remove(node, options), 'remove', {}, node, options);
  }

  async metrics(): Promise<string> {
    throw notInBrowser('metrics()', 'Use status().');
  }

  async destroy(options: DestroyOptions): Promise<void> {
    return (await import('../sign-in/seal.ts')).destroyPage(this.#tabs, this.#config.name, options);
  }
}
