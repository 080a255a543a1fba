/**
 * What an app holds in a page: one store for all tabs. It may be open in this tab or in another one, and moves between them (tab-coordinator.ts).
 *
 * Always true: handles, watches and sessions go on through a move. What is asked of the store besides is asked where it is.
 */
import { Handles } from '../../crdts/handles.ts';
import { endOfPrefix, keyPrefix } from '../../crdts/path.ts';
import type { ListedToken } from '../cluster/tokens.ts';
import { type ExportedItem, exportedItems, importItems, type ImportResult } from '../backup/export.ts';
import { syncUrl } from '../transport/sync-url.ts';
import { checkPresence } from '../node/checks.ts';
import type { Config } from '../node/options.ts';
import type { Replication, Write } from '../node/write.ts';
import type { PresenceWord } from '../protocol/terms.ts';
import type { Inspector } from '../store/inspector.ts';
import { latest } from '../store/latest.ts';
import type {
  Copies,
  ExportOptions,
  RefreshOptions,
  SessionOptions,
  Store,
  StoreEvents,
  StoreStatus,
  SyncedOptions,
} from '../store/store.ts';
import type { Demand } from '../store/store-host.ts';
import { checkWriteOptions, Session, View, type WriteOptions } from '../store/view.ts';
import type { Watch, WatchOptions } from '../store/watch.ts';
import { notInBrowser } from './config.ts';
import { until } from './following.ts';
import { inspectorBy } from './inspector.ts';
import { PageWatch } from './page-watch.ts';
import { type OpenStore, TabCoordinator } from './tab-coordinator.ts';

/** What a store shows to those who use it. */
type Shown = { readonly [Name in keyof Store]: unknown };

export class PageStore extends Handles<Write> implements Shown {
  readonly #config: Config;
  readonly #at: TabCoordinator;
  /** What people say of themselves, for all tabs. */
  readonly #words: BroadcastChannel;
  /** In a page nobody listens. */
  readonly port = null;
  readonly address = null;
  readonly #pageWatches = new Set<PageWatch>();
  /** Woken at the end. */
  readonly #enders = new Set<() => void>();
  #copies: { readonly key: string; readonly copies: Copies } | undefined;
  #isClosing = false;
  #closing: Promise<void> | undefined;

  /** `given`: see `Whereabouts`. Resolves when it can be read and written. Throws what opening a store throws. */
  static async begin(config: Config, openStore: OpenStore, given: string): Promise<PageStore> {
    const page = new PageStore(config, new TabCoordinator(config, openStore, given));
    try {
      await page.#at.begin();
      // It is one choice for all tabs: the last one counts.
      if (page.#at.store === null && config.interests !== undefined) await page.hold(config.interests);
      return page;
    } catch (error) {
      await page.close().catch(() => {});
      throw error;
    }
  }

  private constructor(config: Config, at: TabCoordinator) {
    super(at.host);
    this.#config = config;
    this.#at = at;
    this.#words = new BroadcastChannel(`hearsay: ${config.name} (presence)`);
    this.#words.onmessage = ({ data }) => {
      if (at.store === null) at.emitter.emitSafely('presence', data as PresenceWord);
      else at.store.share(data as PresenceWord);
    };
    at.hear = (word) => this.#hear(word);
  }

  // ---------------------------------------------------------------- writing

  /** See `Store.batch`. */
  batch(compose: (store: this) => unknown): Write {
    return this.#at.host.batch(() => compose(this));
  }

  async flush(): Promise<void> {
    if (this.#at.elsewhere === null) this.#at.open();
    this.#at.emitter.emitSafely('flushing');
    await this.#at.flush();
  }

  #demandOf(options: WriteOptions): Demand {
    const demand = checkWriteOptions(options);
    return { ...demand, w: demand.w ?? this.#config.consistency.w };
  }

  with(options: WriteOptions): View {
    return new View(this.#at.host, this.#demandOf(options));
  }

  async refresh(key: string, options: RefreshOptions = {}): Promise<Replication> {
    return this.#catchUp(this.#at.wherever((store, given) => store.refresh(key, given), 'refresh', options, key));
  }

  /** Open documents apply what has arrived before the caller continues. */
  async #catchUp<Result>(arrival: Promise<Result>): Promise<Result> {
    const result = await arrival;
    this.#at.emitter.emitSafely('caughtUp');
    return result;
  }

  async session({ token, timeoutMs, signal, ...options }: SessionOptions = {}): Promise<Session> {
    const caughtUp = async (store: Store, given: SyncedOptions): Promise<void> => {
      await store.session({ ...given, token });
    };
    await this.#catchUp(this.#at.wherever(caughtUp, 'catchUp', { timeoutMs, signal }, token));
    return new Session(this.#at.host, this.#demandOf(options), async () => {
      await this.flush();
      return this.#at.wherever(async (store) => (await store.session()).token(), 'sessionToken');
    });
  }

  /** In a tab that follows: as the leader said when it was asked last, which this call does; at first nobody. */
  copies(key: string): Copies {
    if (this.#at.store !== null) return this.#at.store.copies(key);
    this.#at.ask<Copies>('copies', key).then(
      (copies) => (this.#copies = { key, copies }),
      () => {},
    );
    if (this.#copies?.key === key) return this.#copies.copies;
    const start = keyPrefix(key);
    let events = 0;
    for (const [, entries] of this.#at.host.scan(start, endOfPrefix(start))) events += entries.length;
    return { events, holders: [], missing: [] };
  }

  // ---------------------------------------------------------------- watching

  watch(prefix = '', options: WatchOptions = {}): Watch {
    const watch: PageWatch = new PageWatch(
      (from) => this.#watch(prefix, from),
      options,
      () => this.#pageWatches.delete(watch),
    );
    this.#pageWatches.add(watch);
    return watch as unknown as Watch;
  }

  #watch(prefix: string, options: WatchOptions): Watch {
    return this.#at.elsewhere?.watches.begin(prefix, options) ?? this.#at.open().watch(prefix, options);
  }

  share(word: PresenceWord): void {
    checkPresence(word);
    if (this.#at.store === null) this.#hear(word);
    else this.#at.store.share(word);
  }

  #hear(word: PresenceWord): void {
    this.#at.emitter.emitSafely('presence', word);
    if (this.#closing === undefined) this.#words.postMessage(word);
  }

  // ---------------------------------------------------------------- everything at once

  // oxlint-disable-next-line require-yield -- it is refused when it is read, as elsewhere
  async *backup(): AsyncGenerator<Uint8Array, void> {
    throw notInBrowser('a backup', 'the nodes that it syncs with have them; export() gives what it holds');
  }

  async *export(options: ExportOptions = {}): AsyncGenerator<ExportedItem, void> {
    await this.flush();
    if (this.#at.elsewhere === null) return yield* this.#at.open().export(options);
    yield* exportedItems(this.#at.elsewhere.mirror.snapshot(), options.prefix ?? '', options.signal);
  }

  async import(items: readonly ExportedItem[]): Promise<ImportResult> {
    let result: ImportResult | undefined;
    await this.#at.host.batch(() => {
      result = importItems(this.#at.host, items);
    });
    return result as ImportResult;
  }

  // ---------------------------------------------------------------- nodes

  join(url: string): void {
    if (this.#at.store !== null) return this.#at.store.join(url);
    syncUrl(url);
    void this.#at.ask('join', url).catch(() => {});
  }

  async hold(prefixes: readonly string[]): Promise<void> {
    // A list that an app has wrapped cannot be handed to another tab.
    const given = Array.isArray(prefixes) ? [...(prefixes as readonly string[])] : prefixes;
    return this.#at.wherever((store) => store.hold(given), 'hold', {}, given);
  }

  async synced(options: SyncedOptions = {}): Promise<void> {
    if (this.#at.store === null) await this.flush();
    else this.#at.emitter.emitSafely('flushing');
    return this.#catchUp(this.#at.wherever((store, given) => store.synced(given), 'synced', options));
  }

  get isReady(): boolean {
    return this.#at.isReady;
  }

  async ready(options: SyncedOptions = {}): Promise<void> {
    return this.#at.wherever((store, given) => store.ready(given), 'ready', options);
  }

  async leave(): Promise<void> {
    throw notInBrowser('leave()', 'only members leave their cluster, and a page is none: close it');
  }

  async createToken(): Promise<string> {
    throw notInBrowser('a new token', 'it takes the key of the cluster: ask a member');
  }

  async createInvitation(): Promise<never> {
    throw notInBrowser('an invitation', 'the node that serves the app makes it: hearsay invite --app');
  }

  tokens(): ListedToken[] {
    return this.#at.store?.tokens() ?? [];
  }

  async revokeToken(id: string): Promise<void> {
    return this.#at.wherever((store) => store.revokeToken(id), 'revokeToken', {}, id);
  }

  async remove(node: string, options: { readonly isForced?: boolean } = {}): Promise<void> {
    return this.#at.wherever((store) => store.remove(node, options), 'remove', {}, node, options);
  }

  // ---------------------------------------------------------------- looking in

  status(): StoreStatus {
    return this.#at.status();
  }

  inspect(): Inspector {
    if (this.#at.store !== null) return this.#at.store.inspect();
    return inspectorBy((method, values) => {
      const last = values.at(-1);
      if (typeof last !== 'object' || last === null || !('signal' in last))
        return this.#at.ask('inspect', method, ...values);
      const { signal, ...options } = last;
      return until(signal as AbortSignal | undefined, this.#at.ask('inspect', method, ...values.slice(0, -1), options));
    });
  }

  async metrics(): Promise<string> {
    throw notInBrowser('metrics()', 'nobody can ask a page for them; status() says how it stands');
  }

  watchStatus({ signal }: { readonly signal?: AbortSignal | undefined } = {}): AsyncGenerator<StoreStatus, void> {
    return latest({
      read: () => this.status(),
      listen: (note) => {
        this.on('status', note);
        this.#enders.add(note);
        return () => {
          this.off('status', note);
          this.#enders.delete(note);
        };
      },
      isOver: () => this.#closing !== undefined,
      signal,
    });
  }

  on<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    if (name === 'status' && this.#at.emitter.count('status') === 0) this.#at.store?.on('status', this.#at.tellStatus);
    this.#at.emitter.on(name, listener);
    return this;
  }

  once<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    if (name === 'status' && this.#at.emitter.count('status') === 0) this.#at.store?.on('status', this.#at.tellStatus);
    this.#at.emitter.once(name, listener);
    return this;
  }

  off<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#at.emitter.off(name, listener);
    return this;
  }

  // ---------------------------------------------------------------- the end

  close(): Promise<void> {
    if (!this.#isClosing) {
      this.#isClosing = true;
      this.#at.emitter.emitSafely('closing');
    }
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#at.host.isClosed = true;
    for (const watch of [...this.#pageWatches]) watch.end();
    for (const wake of [...this.#enders]) wake();
    try {
      await this.#at.close();
    } finally {
      this.#words.close();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
