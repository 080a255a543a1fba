/**
 * `store.space` and `store.device` in one tab.
 *
 *     any tab               a copy of each space that it has open (tab-copy.ts), with any number of handles
 *     the store's leader    the list of spaces, and the replicas of all spaces that are loaded (spaces-leader.ts)
 *
 * A tab asks the store's leader to load a space, and then follows it like a store. When the leader changes, the tab asks
 * the next one. Its reads and writes go on meanwhile.
 */
import type { TabConfig } from '../leader/leader-term.ts';
import type { HearsayError } from '../../../crdts/errors/error.ts';
import { shareDial } from '../../api/store/device/shared-dial.ts';
import { SpaceHandle } from '../../api/store/features/space-handle.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Device } from '../../api/types/device.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { checkSpaceName } from '../../core/cluster/space-name.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { checkWait } from '../../platform/system/checks.ts';
import type { WaitOptions } from '../../platform/system/waiters.ts';
import type { ReturnPass } from '../leader/file-returns.ts';
import { guardViews } from '../storage/erase.ts';
import { type FeaturesOf, type SpacesHome, type SpacesOfTab, USES_SPACES_KEY } from './spaces-of-tab.ts';
import type { TabCoordinator } from '../tabs/tab-coordinator.ts';
import { errorOf, isOfRole, serializeError, type SerializedError } from '../tabs/tabs.ts';
import { tallyIn } from './led-copy.ts';
import { SpacesLeader } from './spaces-leader.ts';
import { TabCopies } from './tab-copies.ts';
import type { TabCopy } from './tab-copy.ts';
import { flushUnlessStalled } from '../storage/stalled-flush.ts';
import type { SpaceWork, TabWork } from '../status/tab-work.ts';
import { StallLimit } from '../storage/stall-limit.ts';
import type { LeafDial } from '../../api/access/features.ts';

/** Older tabs call `open`, `keep` and `list` too (tabs.ts), so the arguments and answers of those must not change. */
type Method = 'open' | 'keep' | 'list' | 'keepUpToDate' | 'drop' | 'saved';

/** A space's `StorageClosed` must reach the caller. Thrown, it would mean that the store has moved to another tab. */
type Answer = { readonly value: unknown } | { readonly error: SerializedError };

export interface PageSpacesParts {
  readonly dial: LeafDial;
  readonly featuresOf: FeaturesOf;
  readonly config: TabConfig;
  readonly tabs: TabCoordinator;
}

/** One call of `store.space`, until its handle has closed. */
interface Use {
  readonly name: string;
  copy?: TabCopy;
}

export class PageSpaces implements SpacesOfTab {
  readonly #parts: PageSpacesParts;
  readonly #id = crypto.getRandomValues(new Uint32Array(2)).join('-');
  readonly #copies: TabCopies;
  readonly #work: TabWork;
  readonly #uses = new Set<Use>();
  readonly #leaders = new WeakMap<SpacesHome, { leader: SpacesLeader; started: Promise<void> }>();
  /** Carries the leader's roll call (spaces-leader.ts). Tabs of other releases use the same channel name. */
  readonly #channel: BroadcastChannel;
  /** The copies that the app has had. */
  readonly #seen = new WeakSet<TabCopy>();
  /** For waits that any space can hold up. */
  readonly #stallLimit = new StallLimit({
    stall: () => {
      const { failure } = this.#parts.tabs.status();
      return failure?.isRetrying && failure;
    },
  });

  constructor(parts: PageSpacesParts) {
    const { config, tabs, dial, featuresOf } = parts;
    const dialOf = shareDial(dial);
    this.#parts = parts;
    this.#work = tabs.work as TabWork;
    this.#copies = new TabCopies(tabs.host, () => ({
      config: { ...config, user: (tabs.hasStatus && tabs.status().signIn?.user) || config.user },
      storeId: tabs.storeId,
      equip: (context, space, name) => featuresOf(context, dialOf(context), name, space),
      leaderless: this.#keep,
      workChanged: this.#work.update,
      failed: (error) => tabs.failure ?? tabs.emitter.emitSafely('error', error),
    }));
    this.#channel = new BroadcastChannel(`hearsay: ${config.name} (spaces)`);
    this.#channel.onmessage = this.#answerRoll;
    // A store that has failed has no leader, so its spaces have none either.
    tabs.emitter.on('error', () => {
      if (tabs.failure !== undefined) for (const copy of this.#copies) copy.tabs.fail(tabs.failure);
    });
  }

  // ---------------------------------------------------------------- the app's calls

  async open(name: string): Promise<Space> {
    checkSpaceName(name);
    this.#checkOpen();
    const use: Use = { name };
    const isLoaded = this.#names().includes(name) && this.#seen.has(this.#copies.find(name) as TabCopy);
    this.#uses.add(use);
    const release = (): void => void this.#release(use);
    try {
      if (!isLoaded) await this.#parts.tabs.limit(this.#call('open', [this.#id, name]));
      this.#checkOpen();
      const copy = (use.copy = this.#copies.acquire(name));
      await copy.begin();
      if (!this.#seen.has(copy)) this.#show(copy);
      return new SpaceHandle(copy, release);
    } catch (error) {
      release();
      throw error;
    }
  }

  #show(copy: TabCopy): void {
    const { context } = copy.tabs.host;
    this.#seen.add(copy);
    context.opened();
    if (context.features.agreement) void guardViews(copy.storedName, context.features.agreement);
    copy.api.on('error', this.#keep).on('destroyed', this.#keep);
  }

  async #release(use: Use): Promise<void> {
    // The copy's last writes need a leader. In a stall, they outlast the handle.
    if (use.copy?.tabs.hasPending) await use.copy.tabs.flush().catch(() => {});
    if (use.copy !== undefined) await this.#copies.release(use.copy);
    this.#uses.delete(use);
    this.#keep();
  }

  readonly device: Device = {
    list: async () => {
      await this.#flushAll();
      return this.#parts.tabs.limit(this.#call('list', []));
    },
    keepUpToDate: async (names) => {
      this.#checkOpen();
      // An array that the app has wrapped in a proxy cannot be sent to another tab.
      await this.#parts.tabs.limit(this.#call('keepUpToDate', [Array.isArray(names) ? [...names] : names]));
    },
    drop: async (name, { isForced } = {}) => {
      checkSpaceName(name);
      await this.#flushAll();
      const copy = this.#copies.find(name);
      await this.#call('drop', [name, { isForced }]);
      // The leader's announcement is on another channel, and may come later.
      copy?.tabs.forget(true);
    },
    saved: async (options = {}) => {
      checkWait(options);
      await this.#flushAll();
      await this.#stallLimit.limit(this.#call('saved', [], options));
    },
  };

  #checkOpen(): void {
    const { tabs } = this.#parts;
    if (tabs.host.isClosed || tabs.failure !== undefined) throw tabs.failure ?? storeClosed();
  }

  async #flushAll(): Promise<void> {
    const { tabs } = this.#parts;
    this.#checkOpen();
    tabs.emitter.emitSafely('flushing');
    await Promise.all([flushUnlessStalled(tabs), this.flush()]);
  }

  // ---------------------------------------------------------------- asking the leader

  async #call<Name extends Method>(
    method: Name,
    values: readonly unknown[],
    options: WaitOptions = {},
  ): Promise<Awaited<ReturnType<SpacesLeader[Name]>>> {
    const { tabs } = this.#parts;
    const here = (_: unknown, remaining: WaitOptions): Promise<Answer> =>
      this.answer(tabs.home as SpacesHome, method, values, remaining);
    const answer = await tabs.onLeader(here, 'spaces', options, method, values);
    if ('error' in answer) throw errorOf(answer.error);
    return answer.value as Awaited<ReturnType<SpacesLeader[Name]>>;
  }

  /** The spaces that this tab needs a leader for. */
  #names(): string[] {
    const needed = [...this.#uses].filter(({ copy }) => copy?.tabs.failure === undefined);
    return [...new Set(needed.map(({ name }) => name))];
  }

  readonly #answerRoll = (): void => {
    if (this.#uses.size > 0) this.#keep();
  };

  /** Tells the leader which spaces this tab has open. A space that the leader cannot load fails here. */
  readonly #keep = (): void => {
    const fail = (names: readonly string[], error: HearsayError): void => {
      for (const { name, copy } of this.#uses) if (names.includes(name) && !isOfRole(error)) copy?.tabs.fail(error);
    };
    const names = this.#names();
    const reopen = (missing: readonly string[]): void => {
      for (const name of missing.filter((each) => this.#names().includes(each)))
        this.#call('open', [this.#id, name]).catch((error: HearsayError) => fail([name], error));
    };
    this.#call('keep', [this.#id, names]).then(reopen, (error: HearsayError) => fail(names, error));
  };

  // ---------------------------------------------------------------- as the leader

  lead(home: SpacesHome): void {
    this.#leaderOf(home);
  }

  #leaderOf(home: SpacesHome): { leader: SpacesLeader; started: Promise<void> } {
    const known = this.#leaders.get(home);
    if (known !== undefined) return known;
    const { config } = this.#parts;
    const { space } = home;
    space.checkOpen();
    if (space.storage.get(USES_SPACES_KEY) === undefined) space.node.keep(USES_SPACES_KEY, Uint8Array.of(1));
    const callRoll = (): void => {
      this.#channel.postMessage(null);
      queueMicrotask(this.#answerRoll);
    };
    const leader = new SpacesLeader({
      name: config.name,
      home,
      copies: this.#copies,
      work: this.#work,
      callRoll,
      recover: () => this.#parts.tabs.recover(),
    });
    const started = leader.start();
    started.catch(() => {});
    this.#leaders.set(home, { leader, started });
    return { leader, started };
  }

  async answer(home: SpacesHome, method: string, values: readonly unknown[], options: WaitOptions): Promise<Answer> {
    const { leader, started } = this.#leaderOf(home);
    try {
      if (method !== 'open' && method !== 'keep') await Promise.all([started, this.#parts.tabs.recover()]);
      return { value: await (leader[method as Method] as (...all: unknown[]) => unknown)(...values, options) };
    } catch (error) {
      // The next leader answers.
      if (home.space.isOver || isOfRole(home.space.node.failure)) throw storeClosed();
      if (options.signal?.aborted === true) throw error;
      return { error: serializeError(error) };
    }
  }

  async returnFiles(home: SpacesHome, pass: ReturnPass): Promise<boolean> {
    const { leader, started } = this.#leaderOf(home);
    await started;
    return leader.returnFiles(pass);
  }

  returnShares(home: SpacesHome, isDryRun?: boolean): Promise<number> | undefined {
    return this.#leaders.get(home)?.leader.device.returnShares(isDryRun);
  }

  fetchSharesBack(home: SpacesHome): Promise<void> | undefined {
    return this.#leaders.get(home)?.leader.device.fetchSharesBack();
  }

  async countUnsent(home: SpacesHome): Promise<() => number> {
    const device = this.#leaders.get(home)?.leader.device;
    await device?.count();
    return () => device?.unsavedCount() ?? 0;
  }

  // ---------------------------------------------------------------- following the store

  statusWith(status: StoreStatus): StoreStatus {
    const { device, leaf } = status;
    if (device === undefined || this.#parts.tabs.store !== null) return status;
    // The leader's report may predate this tab's latest writes.
    let unsent = leaf?.onlyHere ?? 0;
    for (const copy of this.#copies)
      if (copy.isUsable && copy.tabs.hasStatus) unsent += tallyIn(copy.api.status()).unsent;
    unsent = Math.max(unsent, this.#work.unwrittenHere.length, this.#work.reportedHere.length);
    return unsent > device.unsent ? { ...status, device: { ...device, isSaved: false, unsent } } : status;
  }

  async flush(): Promise<void> {
    const copies = [...this.#copies].filter((copy) => copy.isUsable && this.#seen.has(copy));
    for (const { tabs } of copies) tabs.emitter.emitSafely('flushing');
    // A space that fails reports that itself, and counts as not saved.
    await Promise.allSettled(copies.map(({ tabs }) => flushUnlessStalled(tabs)));
  }

  work(): [string, SpaceWork][] {
    return Array.from(this.#copies, ({ name, tabs }) => [name, tabs]);
  }

  discard(): void {
    for (const { tabs } of this.#copies) {
      tabs.forget();
      this.#parts.tabs.emitter.once('destroyed', () => tabs.forget(true));
    }
  }

  async close(): Promise<void> {
    const used = new Set([...this.#uses].flatMap(({ copy }) => copy ?? []));
    const results = await Promise.allSettled(Array.from(used, ({ space }) => space.close()));
    this.#uses.clear();
    if (used.size > 0) this.#keep();
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  end(): void {
    this.#channel.close();
  }
}
