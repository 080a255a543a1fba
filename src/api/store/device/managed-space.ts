/**
 * One named space of a device, loaded or not. Its loads, unloads and erasures run one after the other.
 *
 * Its *tally* counts the user's work in it that is on no member. The *list* is the durable list of the device's spaces,
 * and entries.ts describes a space's entry there. The *background* loads closed spaces that have work to do
 * (src/api/store/device/background.ts). kept-spaces.ts explains the spaces that are *kept up to date*, and their
 * *versions*.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { HISTORY_LOST } from '../../../core/cluster/space-grants.ts';
import { failureOf } from '../../../runtime/node/failure.ts';
import type { LostSpace, Tally } from '../../types/device.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { Loaded, SpaceStorage } from './space-storage.ts';
import { type Entry, saveEntry } from './entries.ts';
import type { LostHistory } from './lost-history.ts';
import { NOTHING, totalOf } from './tally.ts';

/** How long the background leaves a space alone after it has failed. */
const RETRY_MS = 30_000;

export interface ManagedSpaceParts<Space extends Loaded> {
  /** The default space, which stores the list. */
  readonly home: LocalSpace;
  readonly spaceStorage: SpaceStorage<Space>;
  /** Returns `Entry.rights` for the current token. Undefined while no token is known. */
  readonly rightsIn: (name: string) => string | undefined;
  readonly history: Pick<LostHistory, 'isUnchecked' | 'checked'>;
  readonly changed: () => void;
}

export class ManagedSpace<Space extends Loaded> {
  readonly name: string;
  /** The app's handles. */
  readonly pins = new Set<object>();
  loaded: Space | undefined;
  /** False if the space has no storage. */
  isPresent: boolean;
  /** Set if the space must be loaded once, even if it has nothing to upload. */
  isDue = false;
  /** Set if a member may know that the space is lost. It then stays loaded until it has met one. */
  mustSync = false;
  /** The version that a member has last reported, while the space is kept up to date. */
  reportedVersion: string | undefined;
  /** Why the last load or erasure failed. */
  error: HearsayError | undefined;
  /** Monotonic. When it was last loaded, and the earliest time for the background to try again. */
  loadedMs = Number.NEGATIVE_INFINITY;
  retryMs = Number.NEGATIVE_INFINITY;
  readonly #parts: ManagedSpaceParts<Space>;
  /** What the list has. */
  #entry: Entry | undefined;
  /** The tally while the space is not loaded. */
  #tally: Tally | undefined;
  /** The last tally that was known in this run. */
  #lastTally: Tally = NOTHING;
  /** Undefined for a new space, so that one which starts without a right is not reported as lost. */
  #state: Tally['state'] | undefined;
  #returned: Entry['returned'];
  /** The last `reportedVersion` that the copy has, and the one that it will have once it has caught up. */
  #version: string | undefined;
  #fetchedVersion: string | undefined;
  #last: Promise<unknown> = Promise.resolve();
  #stepCount = 0;
  #doubtCount = 0;
  /** True while a space that had a share is closing. A closing space reports no shares itself. */
  #isClosingWithShares = false;
  /** Kept here, because the space may be unloaded and loaded again while the device returns its shares. */
  #areRefillsPaused = false;

  constructor(parts: ManagedSpaceParts<Space>, name: string, entry?: Entry) {
    this.name = name;
    this.#parts = parts;
    this.#entry = entry;
    this.isPresent = entry !== undefined;
    this.#tally = entry === undefined || entry.isErasing ? NOTHING : entry.tally;
    this.#state = entry && (entry.tally?.state ?? 'held');
    this.#returned = Array.isArray(entry?.returned) ? entry.returned : undefined;
    this.#version = entry?.version;
    this.rightsChanged();
  }

  /** Undefined if it is unknown. An unchecked space has at least one unsent write (lost-history.ts). */
  get tally(): Tally | undefined {
    const tally = this.loaded === undefined ? this.#tally : this.loaded.tally();
    return tally?.unsent === 0 && this.#parts.history.isUnchecked(this.name) ? { ...tally, unsent: 1 } : tally;
  }

  /** The tally to show. If it is unknown, the space may hold anything, so it has at least one unsent write, as for `drop`. */
  get shownTally(): Tally {
    return this.tally ?? { ...this.#lastTally, unsent: Math.max(1, this.#lastTally.unsent) };
  }

  get failure(): HearsayError | undefined {
    const { code, message } = HISTORY_LOST;
    return this.loaded?.error ?? this.error ?? (this.tally?.isTurnedAway && new HearsayError(code, message));
  }

  /** The records that it has returned to this recovery window. Undefined if it has yet to return them. */
  returnedTo(window: string): number | undefined {
    if ((this.tally?.state ?? 'held') !== 'held') return 0;
    const [last, recordCount] = this.#returned ?? [];
    return last === window ? recordCount : undefined;
  }

  /** Whether a member has opened a recovery window to which the space has yet to return its data. */
  get mustReturn(): boolean {
    const window = this.#parts.home.replica.returns?.openWindow ?? null;
    return window !== null && this.isPresent && this.returnedTo(window) === undefined;
  }

  /**
   * Whether it must sync because it is kept up to date. A version that is reported while it is loaded counts only for the next
   * load, because its link may have caught up before that change.
   */
  get isStale(): boolean {
    if (this.reportedVersion === undefined || (this.tally?.state ?? 'held') !== 'held') return false;
    return (
      (this.loaded === undefined ? this.reportedVersion : (this.#fetchedVersion ?? this.#version)) !== this.#version
    );
  }

  get isBusy(): boolean {
    return this.#stepCount > 0;
  }

  /** Whether only loading it can tell its writes and shares, as after a crash. */
  get isUncounted(): boolean {
    return this.isPresent && this.tally === undefined && this.failure === undefined;
  }

  /** Whether the device may have a share of a stock in it. */
  get mayHaveShares(): boolean {
    if (this.loaded === undefined) return this.#entry?.hasShares === true;
    const { stocks } = this.loaded;
    return this.#isClosingWithShares || (stocks !== undefined && (stocks.heldCount > 0 || stocks.isRefilling));
  }

  /** Stops the refills of the standing reserves in this space, until `resumeRefills`. */
  pauseRefills(): void {
    this.#areRefillsPaused = true;
    this.loaded?.stocks?.pauseRefills();
  }

  resumeRefills(): void {
    this.#areRefillsPaused = false;
    this.loaded?.stocks?.resumeRefills();
  }

  get isErasing(): boolean {
    return this.#entry?.isErasing === true;
  }

  /** Call when the token may have changed. A loaded space follows it by itself. */
  rightsChanged(): void {
    if (this.loaded !== undefined || this.#entry === undefined) return;
    const rights = this.#parts.rightsIn(this.name);
    this.isDue ||=
      this.#tally === undefined || this.isErasing || (rights !== undefined && rights !== this.#entry.rights);
  }

  /** Call if a member may know more about the space. */
  suspect(): void {
    this.mustSync = true;
    // A space that is linked already may have no further event.
    if (this.loaded !== undefined && this.#parts.history.isUnchecked(this.name)) this.#observe();
  }

  /** Call if the space's storage was written without an update of the list. Its tally must then be counted again. */
  doubt(): void {
    this.isPresent = true;
    this.#doubtCount++;
    if (this.loaded !== undefined) return;
    this.isDue = true;
    this.#tally = undefined;
  }

  /** Runs `step` after all earlier ones. `load`, `unload` and `erase` may only be called within a step. */
  run<Result>(step: () => Promise<Result>): Promise<Result> {
    this.#stepCount++;
    const result = this.#last.then(step).finally(() => {
      this.#stepCount--;
      this.#parts.changed();
    });
    this.#last = result.catch(() => {});
    return result;
  }

  /** Whether it has caught up since it is kept up to date, in this run or an earlier one. */
  get isFetched(): boolean {
    return (
      (this.tally?.state ?? 'held') === 'held' && (this.#version !== undefined || this.loaded?.isCaughtUp === true)
    );
  }

  async load(): Promise<Space> {
    if (this.loaded !== undefined && this.loaded.tally() === undefined) await this.unload();
    if (this.loaded !== undefined) return this.loaded;
    if (this.isErasing) await this.erase();
    const { home, spaceStorage } = this.#parts;
    const wasListed = this.#entry !== undefined;
    this.loadedMs = performance.now();
    this.#fetchedVersion = this.reportedVersion;
    try {
      home.checkOpen();
      await this.#save(this.mayHaveShares ? { hasShares: true } : {});
      this.isPresent = true;
      this.loaded = await spaceStorage.load(this.name, () => this.#observe());
    } catch (cause) {
      const error = this.#failed(cause);
      if (error.code === 'UserMismatch' && !wasListed) await this.#forget();
      else this.isDue = this.isPresent;
      throw error;
    }
    if (this.#areRefillsPaused) this.pauseRefills();
    this.error = undefined;
    this.isDue = false;
    this.#observe();
    return this.loaded;
  }

  #observe(): void {
    const { home, history, changed } = this.#parts;
    const before = this.#state;
    const tally = this.loaded?.tally();
    this.#lastTally = tally ?? this.#lastTally;
    const state = (this.#state = tally?.state ?? before);
    const { lastWindow = null, recordCount = 0 } = this.loaded?.returns ?? {};
    if (lastWindow !== null) this.#returned = [lastWindow, recordCount];
    if (this.loaded?.isCaughtUp === true) this.#version = this.#fetchedVersion ?? this.#version;
    // A link that has ended says nothing about the rights since.
    const hasMet = this.loaded?.isReady === true && this.loaded.isConnected;
    const isGone = state !== undefined && state !== 'held';
    if (hasMet || isGone) this.mustSync = false;
    if (history.isUnchecked(this.name) && (isGone || this.loaded?.isCompared === true)) history.checked(this.name);
    if (before !== undefined && state !== before && state !== 'held') {
      const lost: LostSpace = { name: this.name, reason: state === 'lost' ? 'NotPermitted' : 'SpaceDeleted' };
      queueMicrotask(() => home.emitter.emitSafely('spaceLost', lost));
    }
    changed();
  }

  /** Closes the space, and erases it if it is lost and has nothing to list as unsaved. */
  async unload(): Promise<void> {
    const { loaded } = this;
    if (loaded === undefined) return;
    // A token that arrives while the space is closing has not been applied.
    const rights = this.#parts.rightsIn(this.name);
    const doubtCount = this.#doubtCount;
    const shares = this.mayHaveShares && { hasShares: true as const };
    this.#isClosingWithShares = shares !== false;
    const tally = await loaded.close();
    this.#isClosingWithShares = false;
    this.#observe();
    this.loaded = undefined;
    this.#tally = tally;
    if (tally === undefined) this.#failed(loaded.error);
    // A closing space takes in no more writes, so its tally lacks those that were found meanwhile.
    else if (this.#doubtCount !== doubtCount) this.doubt();
    else if (tally.state !== 'held' && totalOf(tally) === 0) return this.erase();
    else
      await this.#save({
        tally,
        rights,
        version: this.#version,
        ...shares,
        ...(this.#returned && { returned: this.#returned }),
      });
    this.rightsChanged();
  }

  async erase(): Promise<void> {
    const discarded = this.loaded?.discard();
    this.loaded = undefined;
    this.pins.clear();
    try {
      await Promise.all([discarded, this.#save({ isErasing: true })]);
      this.#tally = NOTHING;
      await this.#parts.spaceStorage.erase(this.name);
      await this.#forget();
    } catch (cause) {
      this.isDue = true;
      throw this.#failed(cause);
    }
  }

  async #forget(): Promise<void> {
    this.isPresent = this.isDue = this.mustSync = false;
    this.error = this.#state = this.#returned = this.#version = this.reportedVersion = undefined;
    this.#tally = this.#lastTally = NOTHING;
    this.#parts.history.checked(this.name);
    await this.#save(undefined);
  }

  #save(entry: Entry | undefined): Promise<void> {
    this.#entry = entry;
    return saveEntry(this.#parts.home, this.name, entry);
  }

  #failed(cause: unknown): HearsayError {
    this.retryMs = performance.now() + RETRY_MS;
    return (this.error = cause instanceof HearsayError ? cause : failureOf(cause));
  }
}
