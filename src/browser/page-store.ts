/**
 * The store object that an app uses in a browser. All tabs share one store. It is open in this tab or in another one,
 * and moves between them (tab-coordinator.ts).
 *
 * Invariant: handles, watches and sessions keep working across a move. All other calls are forwarded to the tab that
 * has the store.
 */
import { Handles } from '../../crdts/handles.ts';
import { endOfPrefix, keyPrefix } from '../../crdts/path.ts';
import type { ListedToken } from '../core/cluster/tokens.ts';
import type { ExportedItem } from '../runtime/backup/export.ts';
import { importItems, type ImportResult } from '../runtime/backup/import.ts';
import { syncUrl } from '../platform/transport/sync-url.ts';
import { checkPresence } from '../platform/system/checks.ts';
import type { Config } from '../runtime/options/options.ts';
import type { Replication, Write } from '../runtime/node/write.ts';
import type { PresenceWord } from '../core/protocol/terms.ts';
import type { DestroyOptions } from '../api/store/destroying.ts';
import type { Inspector } from '../api/store/space/inspector.ts';
import type { WritingHost } from '../api/store/space/store-host.ts';
import { latest } from '../api/store/space/latest.ts';
import type { Copies, ExportOptions, RefreshOptions, SessionOptions, SyncedOptions } from '../api/store/space/calls.ts';
import type { Store } from '../api/store/store.ts';
import type { StoreEvents } from '../api/store/events.ts';
import type { StoreStatus } from '../api/types/status.ts';
import type { Demand } from '../api/store/space/store-host.ts';
import { checkWriteOptions, Session, View, type WriteOptions } from '../api/store/space/view.ts';
import type { Watch, WatchOptions } from '../api/store/space/watch.ts';
import { notInBrowser } from './config.ts';
import { until } from './following.ts';
import { inspectorBy } from './inspector.ts';
import type { OpenStore } from './leader-term.ts';
import { PageWatch } from './page-watch.ts';
import type * as Seal from './seal.ts';
import { TabCoordinator } from './tab-coordinator.ts';

/** The public members of `Store`. */
type Shown = { readonly [Name in keyof Omit<Store, 'space' | 'spaces'>]: unknown };

export class PageStore extends Handles<Write> implements Shown {
  readonly #config: Config;
  readonly #at: TabCoordinator;
  /** Carries presence messages between the tabs. */
  readonly #words: BroadcastChannel;
  /** A page does not accept connections. */
  readonly port = null;
  readonly address = null;
  readonly #pageWatches = new Set<PageWatch>();
  /** Called when the store closes. */
  readonly #enders = new Set<() => void>();
  #copies: { readonly key: string; readonly copies: Copies } | undefined;
  #isClosing = false;
  #closing: Promise<void> | undefined;

  /**
   * Resolves when the store can be read and written. Throws the same errors as opening a store. For
   * `connectionOptions`, see connection-options.ts.
   */
  static async begin(
    config: Config,
    openStore: OpenStore,
    connectionOptions: string,
    seal: typeof Seal | null,
  ): Promise<PageStore> {
    const page = new PageStore(config, new TabCoordinator(config, openStore, connectionOptions));
    try {
      await page.#at.begin(seal);
      // All tabs share one set of interests, and the last tab to open sets it.
      if (page.#at.store === null && config.interests !== undefined) await page.hold(config.interests);
      page.#at.opened();
      return page;
    } catch (error) {
      await page.close().catch(() => {});
      throw error;
    }
  }

  private constructor(config: Config, at: TabCoordinator) {
    super(at.host);
    at.host.slot.store = this as unknown as Store;
    at.host.slot.forget = (key) =>
      at.wherever(
        async (store) => (store as unknown as { host: WritingHost }).host.slot?.forget?.(key),
        'forget',
        {},
        key,
      );
    at.host.slot.changeRefusals = (removed, added) =>
      at.wherever(
        async (store) => (store as unknown as { host: WritingHost }).host.slot?.changeRefusals?.(removed, added),
        'changeRefusals',
        {},
        removed,
        added,
      );
    at.host.slot.noteUndos = (notes) =>
      at.wherever(
        async (store) => (store as unknown as { host: WritingHost }).host.slot?.noteUndos?.(notes),
        'noteUndos',
        {},
        notes,
      );
    this.#config = config;
    this.#at = at;
    this.#words = new BroadcastChannel(`hearsay: ${config.name} (presence)`);
    this.#words.onmessage = ({ data }) => {
      if (at.store === null) at.emitter.emitSafely('presence', data as PresenceWord);
      else at.store.share(data as PresenceWord);
    };
    at.onPresence = (word) => this.#hear(word);
    at.onDestroy = () => void (this.#closing = this.close().catch(() => {}));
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

  /**
   * In a follower tab, returns the leader's previous answer and requests a new one. The first call reports no holders.
   */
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

  // ---------------------------------------------------------------- agreed keys, locks and queues
  // stand-ins.ts defines these, because a store that no tabs share needs them too.

  declare readonly agreement: unknown;
  declare readonly agreed: unknown;
  declare readonly lock: unknown;
  declare readonly lease: unknown;
  declare readonly queue: unknown;

  // ---------------------------------------------------------------- backup, export and import

  // oxlint-disable-next-line require-yield -- it throws on the first read, like other generators
  async *backup(): AsyncGenerator<Uint8Array, void> {
    throw notInBrowser('a backup', 'Back up a node, or use export().');
  }

  async *export(options: ExportOptions = {}): AsyncGenerator<ExportedItem, void> {
    await this.flush();
    if (this.#at.elsewhere === null) return yield* this.#at.open().export(options);
    const snapshot = this.#at.elsewhere.mirror.snapshot();
    const { exportedItems } = await import('../runtime/backup/export.ts');
    yield* exportedItems(snapshot, options.prefix ?? '', options.signal);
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
    // Copy the array, because one that the app has wrapped in a proxy cannot be sent to another tab.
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

  renewToken(): Promise<void> {
    return this.#at.renewToken();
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

  async createInvitation(): Promise<never> {
    throw notInBrowser('an invitation', 'Run hearsay invite --app on the serving node.');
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

  // ---------------------------------------------------------------- status and inspection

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
    throw notInBrowser('metrics()', 'Use status().');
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
    this.#at.emitter.on(name, listener);
    return this;
  }

  once<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#at.emitter.once(name, listener);
    return this;
  }

  off<Name extends keyof StoreEvents>(name: Name, listener: (...values: StoreEvents[Name]) => void): this {
    this.#at.emitter.off(name, listener);
    return this;
  }

  // ---------------------------------------------------------------- closing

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
    const { coordination } = this.#at.host.slot;
    try {
      if (coordination) await coordination.close();
      await this.#at.close();
    } finally {
      this.#words.close();
    }
  }

  async destroy(options: DestroyOptions = {}): Promise<void> {
    return (await import('./seal.ts')).destroyPage(this.#at, this.#config.name, options);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
