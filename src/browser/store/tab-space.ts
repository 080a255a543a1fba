/**
 * The backend of a space that all tabs share. The space is open in this tab or in another one, and moves between them
 * (tab-coordinator.ts).
 *
 * Invariant: handles, watches and sessions keep working across a move. All other calls are forwarded to the tab that
 * has the space. leading.ts answers the method names that are passed to `onLeader` and `ask`.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { endOfPrefix, keyPrefix } from '../../../crdts/encoding/path.ts';
import type { Emitter } from '../../api/store/emitter.ts';
import type { BackendEvents, CatchUpOptions, SpaceBackend } from '../../api/store/space/backend.ts';
import type { Copies } from '../../api/types/data.ts';
import type { ExportOptions, RefreshOptions, SyncedOptions } from '../../api/store/space/calls.ts';
import { Closing } from '../../api/store/space/closing.ts';
import { dotsUnder, storedCopies } from '../../api/store/space/copies.ts';
import { unsentIn } from '../../api/store/space/withheld-items.ts';
import type { Inspector } from '../../api/store/space/inspector.ts';
import type { Watch } from '../../api/store/space/watch.ts';
import type { WatchOptions } from '../../api/types/data.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import type { PresenceUpdate } from '../../core/protocol/terms.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { ExportedItem } from '../../runtime/backup/export.ts';
import type { Replication } from '../../runtime/node/write.ts';
import type { Config } from '../../runtime/options/options.ts';
import { notInBrowser } from '../config.ts';
import { until } from '../follower/pending-calls.ts';
import { inspectorBy } from './inspector.ts';
import type { LedStore } from '../leader/leading.ts';
import type { MovingHost } from './moving-host.ts';
import { PageWatch } from './page-watch.ts';
import { flushUnlessStalled } from '../storage/stalled-flush.ts';
import type { TabCoordinator } from '../tabs/tab-coordinator.ts';

export class TabSpace implements SpaceBackend {
  readonly host: MovingHost;
  readonly emitter: Emitter<BackendEvents>;
  readonly w: Level | undefined;
  readonly #tabs: TabCoordinator;
  /** Carries presence messages between the tabs. */
  readonly #presence: BroadcastChannel;
  readonly #pageWatches = new Set<PageWatch>();
  readonly #closing = new Closing(
    () => this.emitter.emitSafely('closing'),
    () => this.#close(),
  );

  constructor(config: Config, tabs: TabCoordinator) {
    this.host = tabs.host;
    this.emitter = tabs.emitter;
    this.w = config.consistency.w;
    this.#tabs = tabs;
    this.#presence = new BroadcastChannel(`hearsay: ${config.name} (presence)`);
    this.#presence.onmessage = ({ data }) => {
      if (tabs.store === null) this.emitter.emitSafely('presence', data as PresenceUpdate);
      else tabs.store.share(data as PresenceUpdate);
    };
    tabs.onPresence = (word) => this.#onPresence(word);
    tabs.onDestroy = () => void this.#closing.discard();
  }

  async flush(): Promise<void> {
    if (this.#tabs.elsewhere === null) this.#tabs.open();
    this.emitter.emitSafely('flushing');
    await this.#tabs.limit(this.#tabs.flush());
  }

  async refresh(key: string, options: RefreshOptions): Promise<Replication> {
    return this.#announceCaughtUp(
      this.#tabs.onLeader((store, remaining) => store.refresh(key, remaining), 'refresh', options, key),
    );
  }

  /** Open documents apply what has arrived before the caller continues. */
  async #announceCaughtUp<Result>(arrival: Promise<Result>): Promise<Result> {
    const result = await this.#tabs.limit(arrival);
    this.emitter.emitSafely('caughtUp');
    return result;
  }

  async catchUp(token: string | undefined, { timeoutMs, signal }: CatchUpOptions): Promise<void> {
    const here = async (store: LedStore, remaining: SyncedOptions): Promise<void> => {
      await store.session({ ...remaining, token });
    };
    await this.#announceCaughtUp(this.#tabs.onLeader(here, 'catchUp', { timeoutMs, signal }, token));
  }

  async sessionToken(): Promise<string> {
    await this.flush();
    return this.#tabs.limit(this.#tabs.onLeader(async (store) => (await store.session()).token(), 'sessionToken'));
  }

  /** A follower tab answers from what the leader has stored. No member has a write that is still on its way to the leader. */
  copies(key: string): Copies {
    if (this.#tabs.store !== null) return this.#tabs.store.copies(key);
    const start = keyPrefix(key);
    let events = 0;
    for (const [, entries] of this.host.scan(start, endOfPrefix(start))) events += entries.length;
    const engine = this.host.context.observed?.engine;
    if (engine === undefined) return { events, holders: [], missing: [] };
    const stored = storedCopies(engine, key, dotsUnder(engine, key), unsentIn(engine.store) ?? new Clock());
    if (!this.host.unapplied?.some(({ path }) => path.startsWith(start))) return stored;
    return { events, holders: [], missing: [...stored.holders, ...stored.missing].sort() };
  }

  watch(prefix: string, options: WatchOptions): Watch {
    const watch: PageWatch = new PageWatch(
      (from) => this.#watch(prefix, from),
      options,
      () => this.#pageWatches.delete(watch),
    );
    this.#pageWatches.add(watch);
    return watch as unknown as Watch;
  }

  #watch(prefix: string, options: WatchOptions): Watch {
    const { elsewhere, failure } = this.#tabs;
    if (elsewhere === null) return this.#tabs.open().watch(prefix, options);
    const watch = elsewhere.watches.begin(prefix, options);
    // The mirror of a failed store never changes again, so the watch would wait for ever.
    if (failure !== undefined) watch.fail(failure);
    return watch;
  }

  sendPresence(update: PresenceUpdate): void {
    if (this.#tabs.store === null) this.#onPresence(update);
    else this.#tabs.store.share(update);
  }

  #onPresence(word: PresenceUpdate): void {
    this.emitter.emitSafely('presence', word);
    if (!this.isOver) this.#presence.postMessage(word);
  }

  // oxlint-disable-next-line require-yield -- it throws on the first read, like other generators
  async *backup(): AsyncGenerator<Uint8Array, void> {
    throw notInBrowser('a backup', 'Back up a node, or use export().');
  }

  async *export(options: ExportOptions): AsyncGenerator<ExportedItem, void> {
    if (this.#tabs.elsewhere === null) this.#tabs.open();
    this.emitter.emitSafely('flushing');
    await flushUnlessStalled(this.#tabs);
    if (this.status().failure?.isRetrying)
      return yield* (await import('../../runtime/backup/export.ts')).shownItems(this.host, options);
    if (this.#tabs.elsewhere === null) return yield* this.#tabs.open().export(options);
    const snapshot = this.#tabs.elsewhere.mirror.snapshot();
    const { exportedItems } = await import('../../runtime/backup/export.ts');
    yield* exportedItems(snapshot, options);
  }

  async synced(options: SyncedOptions): Promise<void> {
    if (this.#tabs.store === null) await this.flush();
    else this.emitter.emitSafely('flushing');
    return this.#announceCaughtUp(
      this.#tabs.onLeader((store, remaining) => store.synced(remaining), 'synced', options),
    );
  }

  get isReady(): boolean {
    return this.#tabs.isReady;
  }

  async ready(options: SyncedOptions): Promise<void> {
    return this.#tabs.limit(this.#tabs.onLeader((store, remaining) => store.ready(remaining), 'ready', options));
  }

  status(): StoreStatus {
    return this.#tabs.status();
  }

  inspect(): Inspector {
    if (this.#tabs.store !== null) return this.#tabs.store.inspect();
    return inspectorBy((method, values) => {
      const last = values.at(-1);
      if (typeof last !== 'object' || last === null || !('signal' in last))
        return this.#tabs.ask('inspect', method, ...values);
      const { signal, ...options } = last;
      return until(
        signal as AbortSignal | undefined,
        this.#tabs.ask('inspect', method, ...values.slice(0, -1), options),
      );
    });
  }

  get isOver(): boolean {
    return this.#closing.hasBegun;
  }

  close(): Promise<void> {
    return this.#closing.close();
  }

  async #close(): Promise<void> {
    this.host.isClosed = true;
    for (const watch of [...this.#pageWatches]) watch.end();
    this.emitter.emitSafely('stopped');
    try {
      const releasing = this.host.context.features.agreement?.release();
      if (releasing) await releasing;
      const { spaces } = this.#tabs;
      try {
        if (spaces) await spaces.close();
      } finally {
        await this.#tabs.close();
      }
    } finally {
      this.#presence.close();
    }
  }
}
