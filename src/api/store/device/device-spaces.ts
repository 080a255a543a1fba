/**
 * The named spaces of a leaf: which are on the device, which are loaded, and whether everything is saved. It is a feature
 * of the default space, and the same on every platform (space-storage.ts).
 *
 * A space's *tally* counts the user's work in it that is on no member. The *list* is the durable list of the device's
 * spaces, with their tallies (entries.ts). In a *review*, background.ts decides which closed spaces to load.
 *
 * Invariant: `status().isSaved` is true only if the tally of every space is known and empty.
 */
import { Opaque } from '../../../../crdts/handles/opaque.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { grantIn } from '../../../core/cluster/space-grants.ts';
import { checkSpaceName } from '../../../core/cluster/space-name.ts';
import type { SpaceReturns } from '../../../core/replica/recovery/returns.ts';
import type { Need } from '../../../core/replica/stock/escrow-requests.ts';
import { storeClosed } from '../../../platform/storage/refusals.ts';
import { checkWait } from '../../../platform/system/checks.ts';
import { type WaitOptions, Waiters } from '../../../platform/system/waiters.ts';
import type { SignIn } from '../../../runtime/leaves/sign-in.ts';
import { listedIn } from '../../../runtime/leaves/space-list.ts';
import type { SharedNetwork } from '../../../runtime/spaces/leaves/shared-network.ts';
import type { Device, DeviceSpace, DeviceStatus, DropOptions } from '../../types/device.ts';
import { checkReturned, checkSent, type DestroyedSpaces } from '../destroying.ts';
import { failureStatusOf, type LocalSpace } from '../space/local-space.ts';
import { Background } from './background.ts';
import { entryOf } from './entries.ts';
import { type LossWatch, watchLosses } from './loss-watch.ts';
import { LostHistory } from './lost-history.ts';
import type { Loaded, SpaceStorage } from './space-storage.ts';
import type { Versions } from '../../../core/protocol/space-changes.ts';
import { KeptSpaces } from './kept-spaces.ts';
import { ManagedSpace, type ManagedSpaceParts } from './managed-space.ts';
import { deviceStatusOf, NOTHING, Tallier, totalOf } from './tally.ts';
import { waitForUpload } from '../last-upload.ts';

/** Each costs about 300 bytes of memory while it is closed. */
export const DEVICE_SPACES_MAX = 10_000;
/** A member connects 256 spaces of a leaf at once. That leaves room for the closed ones that upload. */
export const OPEN_SPACES_MAX = 200;

export interface Retained<Space> {
  readonly loaded: Space;
  /** Idempotent. */
  readonly release: () => void;
}

export class DeviceSpaces<Space extends Loaded> extends Opaque implements Device, DestroyedSpaces {
  readonly #home: LocalSpace;
  readonly #signIn: SignIn | undefined;
  readonly #parts: ManagedSpaceParts<Space>;
  readonly #byName = new Map<string, ManagedSpace<Space>>();
  readonly #tallier: Tallier;
  readonly #background = new Background(() => this.#changed());
  readonly #waiters = new Waiters<symbol>();
  /** The shares that `destroy` or `drop` has given away, by space. They are fetched back if that call fails. */
  readonly #returned = new Map<string, readonly Need[]>();
  readonly #kept: KeptSpaces;
  readonly #history: LostHistory;
  #losses: LossWatch | undefined;
  /** The recovery window as of the last review. */
  #window: string | null = null;
  #isReviewDue = false;
  #isDiscovering = true;
  /** The status of the last event. Empty if a listener may know another one. */
  #reported = '';

  /** Call `start` next. Until then, nothing counts as saved. */
  constructor(home: LocalSpace, signIn: SignIn | undefined, spaceStorage: SpaceStorage<Space>) {
    super();
    this.#home = home;
    this.#signIn = signIn;
    this.#tallier = new Tallier(home);
    this.#kept = new KeptSpaces(home, (versions) => this.#versionsReported(versions));
    const listed = new Map(listedIn(home.storage));
    const history = (this.#history = new LostHistory(home, [...listed.keys()]));
    this.#parts = {
      home,
      spaceStorage,
      history,
      rightsIn: (name) => this.#rightsIn(name),
      changed: () => this.#changed(),
    };
    for (const [name, bytes] of listed) this.#byName.set(name, new ManagedSpace(this.#parts, name, entryOf(bytes)));
    home.attach({
      status: () => ({ device: this.status() }),
      moved: (isWatched) => this.#moved(isWatched),
      membersChanged: () => {
        history.membersChanged();
        if (this.#byName.size > 0) this.#changed();
      },
      returnShares: () => {
        const returns = Array.from(this.loaded()).flatMap(({ stocks }) => stocks?.returnAll() ?? []);
        return returns.length > 0 ? Promise.all(returns) : undefined;
      },
      close: () => this.#close(),
    });
    if (home.replica.returns) home.replica.returns.ofSpaces = (window) => this.#returnsTo(window);
    home.emitter.on('stopped', () => {
      this.#background.stop();
      this.#losses?.stop();
      this.#kept.stop();
      this.#waiters.rejectAll(home.node.failure ?? storeClosed());
    });
    const rightsChanged = (): void => {
      for (const managed of this.#byName.values()) managed.rightsChanged();
      this.#changed();
    };
    signIn?.follow({ renewed: rightsChanged, changed: () => signIn.isRevoked && rightsChanged() });
  }

  /** Finds spaces that the list lacks, and starts the work in the background. */
  async start(network: SharedNetwork): Promise<void> {
    const found = (await this.#parts.spaceStorage.discover?.(this.names())) ?? [];
    this.#isDiscovering = false;
    this.recheck(found);
    if (this.#home.isOver) return;
    this.#losses = watchLosses(network, this);
    this.#kept.start(network);
    network.onPause(() => {
      for (const loaded of this.loaded()) loaded.storeChanged();
    });
  }

  #rightsIn(name: string): string | undefined {
    const claims = this.#signIn?.claims;
    return claims && JSON.stringify(grantIn(claims, name)?.prefixes ?? (this.#signIn?.isRevoked ? 'revoked' : null));
  }

  #returnsTo(window: string): SpaceReturns {
    const counts = this.#present.map((managed) => managed.returnedTo(window));
    const recordCount = counts.reduce((sum: number, count) => sum + (count ?? 0), 0);
    return { isDone: !this.#isDiscovering && !counts.includes(undefined), recordCount };
  }

  #managedSpaceOf(name: string): ManagedSpace<Space> {
    if (!this.#byName.has(name)) this.#byName.set(name, new ManagedSpace(this.#parts, name));
    return this.#byName.get(name) as ManagedSpace<Space>;
  }

  get #present(): ManagedSpace<Space>[] {
    return [...this.#byName.values()].filter((managed) => managed.isPresent && !managed.isErasing);
  }

  names(): string[] {
    return [...this.#byName.keys()];
  }

  /** The spaces that are not known to be lost or deleted. */
  heldNames(): string[] {
    return this.#present.filter(({ tally }) => (tally?.state ?? 'held') === 'held').map(({ name }) => name);
  }

  *loaded(among?: readonly string[]): Generator<Space> {
    for (const { name, loaded } of this.#byName.values())
      if (loaded !== undefined && among?.includes(name) !== false) yield loaded;
  }

  // ---------------------------------------------------------------- loading

  /** Loads a space, and keeps it loaded until `release`. Throws like `Store.space`. */
  async retain(name: string): Promise<Retained<Space>> {
    checkSpaceName(name);
    this.#home.checkOpen();
    this.#checkRoom(name);
    const managed = this.#managedSpaceOf(name);
    if (!managed.isPresent) this.#losses?.added(name);
    const pin = {};
    const release = (): void => void (managed.pins.delete(pin) && this.#changed());
    managed.pins.add(pin);
    try {
      const loaded = await managed.run(async () => {
        const space = await managed.load();
        // An erasure may have come first.
        managed.pins.add(pin);
        return space;
      });
      this.#home.checkOpen();
      return { loaded, release };
    } catch (error) {
      release();
      throw error;
    }
  }

  #checkRoom(name: string): void {
    const managed = this.#byName.get(name);
    if (managed === undefined && this.#byName.size >= DEVICE_SPACES_MAX) {
      const text = `This device has ${DEVICE_SPACES_MAX} spaces. Remove some with store.device.drop().`;
      throw new HearsayError('TooManySpaces', text, { limit: DEVICE_SPACES_MAX });
    }
    if (managed?.pins.size || [...this.#byName.values()].filter(({ pins }) => pins.size > 0).length < OPEN_SPACES_MAX)
      return;
    throw new HearsayError('Overloaded', `${OPEN_SPACES_MAX} spaces are open. Close some.`, { limit: OPEN_SPACES_MAX });
  }

  /** Loads and counts these spaces again, because something else has written to their storage. */
  recheck(names: Iterable<string>): void {
    for (const name of names) this.#managedSpaceOf(name).doubt();
    this.#changed();
  }

  /** Connects those of the spaces that are on the device, because they may be lost, deleted, partly readable or unchecked. */
  suspect(names: Iterable<string>): void {
    for (const name of names) {
      const managed = this.#byName.get(name);
      if (managed?.isPresent === true) managed.suspect();
    }
    this.#changed();
  }

  async keepUpToDate(names: readonly string[]): Promise<void> {
    const stored = this.#kept.set(names);
    for (const managed of this.#byName.values())
      if (!this.#kept.names.includes(managed.name)) managed.reportedVersion = undefined;
    this.#changed();
    await stored;
  }

  #versionsReported(versions: Versions): void {
    for (const [name, version] of versions) {
      if (!this.#byName.has(name) && this.#byName.size >= DEVICE_SPACES_MAX) continue;
      const managed = this.#managedSpaceOf(name);
      if (!managed.isPresent) this.#losses?.added(name);
      managed.reportedVersion = version;
    }
    this.#changed();
  }

  /** Leads to `#moved`, once per turn. */
  #changed(): void {
    if (this.#isReviewDue) return;
    this.#isReviewDue = true;
    queueMicrotask(() => this.#home.node.run(() => {}));
  }

  #moved(isWatched: boolean): boolean {
    this.#tallier.moved();
    if (this.#byName.size > 0 && this.#home.node.state === 'open') {
      const names = this.#history.review(() => this.heldNames());
      if (names.length > 0) this.suspect(names);
    }
    const window = this.#home.replica.returns?.openWindow ?? null;
    this.#isReviewDue ||= window !== this.#window;
    this.#window = window;
    if (this.#isReviewDue && this.#home.node.state === 'open') {
      this.#isReviewDue = false;
      for (const [name, managed] of this.#byName)
        if (!managed.isPresent && !managed.isBusy && !managed.isStale) this.#byName.delete(name);
      this.#background.review(this.#byName.values(), this.#home.node.hasMember);
    }
    if (this.#waiters.size > 0) this.#settleWaits();
    const before = this.#reported;
    this.#reported = isWatched ? JSON.stringify(this.status()) : '';
    return isWatched && this.#reported !== before;
  }

  // ---------------------------------------------------------------- is everything saved?

  status(): DeviceStatus {
    const { context } = this.#home;
    const present = context.isDestroyed ? [] : this.#present;
    const tallies = context.isDestroyed ? [] : [this.#tallier.read(), ...present.map(({ tally }) => tally)];
    tallies.push(this.#isDiscovering ? undefined : (this.#parts.spaceStorage.homeFiles?.() ?? NOTHING));
    const counted = deviceStatusOf(tallies, present.length);
    // A tab goes on reporting its work for a while after the tallies include it. A sum would count that work twice.
    const unsent = Math.max(counted.unsent, this.#busyInTabs.length);
    const failed =
      present.find(({ loaded }) => loaded?.stall) ??
      present.find(({ failure, tally }) => failure && !tally?.isTurnedAway) ??
      present.find(({ failure }) => failure);
    const failure = failed && failureStatusOf(failed.failure, failed.loaded?.stall);
    const status: DeviceStatus = {
      ...counted,
      isSaved: counted.isSaved && unsent === 0,
      unsent,
      ...(failure && { failure: { ...failure, space: failed.name } }),
    };
    // A caller that sees an unreported status must also be told when the reported one returns.
    if (this.#reported !== '' && this.#reported !== JSON.stringify(status)) this.#reported = '';
    return status;
  }

  get #busyInTabs(): readonly string[] {
    return this.#home.context.isDestroyed ? [] : (this.#parts.spaceStorage.busyInTabs?.() ?? []);
  }

  /** Makes the open documents of all spaces write their edits. */
  flush(): void {
    this.#home.emitter.emitSafely('flushing');
    this.#home.context.unwritten.write();
    for (const loaded of this.loaded()) loaded.flush();
  }

  async saved(options: WaitOptions = {}): Promise<void> {
    checkWait(options);
    this.#home.checkOpen();
    this.flush();
    const saved = this.#waiters.wait(Symbol('saved'), options, () => {
      const { timeoutMs } = options;
      const { unsent } = this.status();
      const text = `${unsent} writes or files are on no member after ${timeoutMs} ms. See store.device.list().`;
      return new HearsayError('Timeout', text, { timeoutMs, unsent });
    });
    this.#settleWaits();
    await saved;
  }

  #settleWaits(): void {
    const { isSaved, unsent, withheld, refused, uncounted } = this.status();
    if (isSaved) return this.#waiters.resolveAll();
    const failures = this.#present.flatMap((managed) => (managed.tally === undefined && managed.failure) || []);
    if (unsent > 0 || uncounted > failures.length) return;
    const count = withheld + refused;
    const text = `${count} writes or files were withheld or refused. Show them to the user, and dismiss them.`;
    this.#waiters.rejectAll(failures[0] ?? new HearsayError('WritesUnsent', text, { count }));
  }

  // ---------------------------------------------------------------- listing and removing

  async list(): Promise<DeviceSpace[]> {
    this.#home.checkOpen();
    await this.count();
    const spaces: DeviceSpace[] = [];
    for (const managed of this.#present.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const { name, failure } = managed;
      const bytes = await this.#parts.spaceStorage.sizeOf(name);
      const why = failureStatusOf(failure, managed.loaded?.stall);
      const kept = this.#kept.names.includes(name) && { isFetched: managed.isFetched };
      spaces.push({ name, ...managed.shownTally, isOpen: managed.pins.size > 0, bytes, failure: why, ...kept });
    }
    return spaces;
  }

  async drop(name: string, options: DropOptions = {}): Promise<void> {
    checkSpaceName(name);
    this.#home.checkOpen();
    try {
      await this.#drop(name, options);
    } catch (error) {
      if (hasCode(error, ['WritesUnsent'])) await this.#fetchSharesBackIn(name);
      throw error;
    } finally {
      this.#returned.delete(name);
      this.#byName.get(name)?.resumeRefills();
    }
  }

  async #drop(name: string, { isForced }: DropOptions): Promise<void> {
    const managed = this.#byName.get(name);
    const busyCount = (): number => Number(this.#busyInTabs.includes(name));
    if (isForced !== true && managed?.isUncounted === true) await this.#count(managed);
    const upload = async (): Promise<void> => {
      managed?.loaded?.flush();
      const isOnline = (): boolean => this.#home.node.hasMember && managed?.loaded?.stall === undefined;
      await waitForUpload(() => isOnline() && (managed?.tally?.unsent ?? 0) + busyCount() > 0);
    };
    // A space that stays must keep its reservations, so the shares go only when nothing else is in the way.
    if (isForced !== true && managed?.mayHaveShares === true) {
      checkReturned(await this.#returnSharesIn(name, true));
      await upload();
      if (managed.loaded?.stall === undefined) await this.#count(managed);
      checkSent(managed.tally === undefined ? 1 : totalOf(managed.tally) || busyCount());
    }
    managed?.pauseRefills();
    const heldCount = managed?.mayHaveShares === true ? await this.#returnSharesIn(name, false) : 0;
    if (isForced !== true) {
      checkReturned(heldCount);
      await upload();
    }
    // It may be closing, and that step would wait for the storage.
    if (managed?.loaded?.stall !== undefined && managed.isBusy) {
      if (isForced !== true) checkSent(totalOf(managed.tally ?? NOTHING) || busyCount());
      void managed.loaded.discard();
    }
    await managed?.run(async () => {
      this.#home.checkOpen();
      if (!managed.isPresent) return;
      if (isForced !== true) {
        if (managed.tally === undefined) await managed.load();
        managed.loaded?.flush();
        checkSent(managed.tally === undefined ? 1 : totalOf(managed.tally) || busyCount());
      }
      await managed.erase();
    });
  }

  async returnShares(isDryRun = false): Promise<number> {
    if (!isDryRun) for (const managed of this.#present) managed.pauseRefills();
    let heldCount = 0;
    for (const managed of this.#present) {
      if (managed.isUncounted) await this.#count(managed);
      if (managed.mayHaveShares) heldCount += await this.#returnSharesIn(managed.name, isDryRun);
    }
    return heldCount;
  }

  /** Resolves with the number of stocks whose shares stay here. A space that cannot be loaded counts as one. */
  async #returnSharesIn(name: string, isDryRun: boolean): Promise<number> {
    const stuckCount = await this.#whileConnected(name, async ({ stocks }) => {
      if (stocks === undefined) return 0;
      if (isDryRun) return stocks.countStuck();
      this.#returned.set(name, stocks.shares);
      await stocks.returnAll();
      return stocks.unreturnedCount;
    });
    return stuckCount ?? 1;
  }

  async fetchSharesBack(): Promise<void> {
    for (const managed of this.#byName.values()) managed.resumeRefills();
    for (const name of [...this.#returned.keys()]) await this.#fetchSharesBackIn(name);
  }

  async #fetchSharesBackIn(name: string): Promise<void> {
    const shares = this.#returned.get(name);
    this.#returned.delete(name);
    if (shares !== undefined) await this.#whileConnected(name, async ({ stocks }) => stocks?.fetchBack(shares));
  }

  /** Loads a space for `work`, and gives it a moment to connect. Resolves with undefined if it cannot be loaded. */
  async #whileConnected<Result>(name: string, work: (loaded: Space) => Promise<Result>): Promise<Result | undefined> {
    const retained = await this.retain(name).catch(() => undefined);
    if (retained === undefined) return undefined;
    const { loaded, release } = retained;
    try {
      await waitForUpload(() => this.#home.node.hasMember && !loaded.isConnected);
      return await work(loaded);
    } finally {
      release();
    }
  }

  /** Resolves when every space that can be read has a tally, and those that are closing have closed. */
  async count(): Promise<void> {
    for (const managed of this.#present)
      if (managed.tally === undefined || (managed.isBusy && managed.loaded?.stall === undefined))
        await this.#count(managed);
  }

  async #count(managed: ManagedSpace<Space>): Promise<void> {
    await managed.run(async () => managed.isUncounted && managed.load()).catch(() => {});
  }

  unsavedCount(): number {
    for (const loaded of this.loaded()) loaded.flush();
    const counts = this.#present.map(({ tally }) => (tally === undefined ? 1 : totalOf(tally)));
    return counts.reduce((sum, count) => sum + count, 0);
  }

  abandon(): void {
    for (const loaded of this.loaded()) void loaded.discard();
  }

  /** Closes all spaces, and then throws if one of them has lost its last writes. */
  async #close(): Promise<void> {
    const closing = [...this.loaded()];
    await Promise.all(
      Array.from(this.#byName.values(), (managed) => managed.run(() => managed.unload()).catch(() => {})),
    );
    this.#tallier.moved();
    this.#tallier.read();
    for (const { closeError } of closing) if (closeError !== undefined) throw closeError;
  }
}
