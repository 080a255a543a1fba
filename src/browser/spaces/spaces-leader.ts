/**
 * The named spaces during one term of the store's leader. It runs the device's list (api/store/device/), keeps the spaces
 * loaded that any tab has open, and answers the tabs' calls.
 *
 * A tab may disappear without notice. So the leader calls the roll while any space is open, and releases the spaces of a
 * tab that stays silent. Browsers delay the timers of a hidden tab, but not its messages. A tab that was only stalled
 * answers later, and opens its spaces again.
 *
 * The list has a *tally* of each space: the counts of its work that is on no member (tally.ts). A *mark* here is a
 * written mark, which says that the tally may be too low (written-mark.ts). An *outbox* has a space's files that wait
 * for upload (uploads.ts). tab-work.ts defines *busy*. `home` is the store itself, with its default space.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import type { DeviceHome } from '../../api/store/device/connected-space.ts';
import { DeviceSpaces } from '../../api/store/device/device-spaces.ts';
import { NOTHING } from '../../api/store/device/tally.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import type { DeviceSpace, DropOptions } from '../../api/types/device.ts';
import { idle } from '../../platform/system/timers.ts';
import type { WaitOptions } from '../../platform/system/waiters.ts';
import { SharedNetwork } from '../../runtime/spaces/leaves/shared-network.ts';
import { eraseSpace } from '../storage/erase.ts';
import { nameInSpace } from './space-names.ts';
import type { SpacesHome } from './spaces-of-tab.ts';
import { type ReturnPass, type ReturnSite, returnFilesIn } from '../leader/file-returns.ts';
import { bytesOf, readStored } from '../storage/stored.ts';
import { LedCopy } from './led-copy.ts';
import { OutsideWrites } from './outside-writes.ts';
import type { TabCopies } from './tab-copies.ts';
import { Uploads } from './uploads.ts';
import type { TabWork } from '../status/tab-work.ts';
import { setWrittenMark } from './written-mark.ts';

export const ROLL_CALL_MS = 10_000;
/** A tab that has missed this many roll calls in a row is gone. */
const MISSED_MAX = 2;

export interface SpacesLeaderParts {
  /** The store's name. */
  readonly name: string;
  readonly home: SpacesHome;
  readonly copies: TabCopies;
  readonly work: TabWork;
  /** See `TabCoordinator.recover`. */
  readonly recover: () => Promise<void>;
  /** Asks all tabs, including this one, to call `keep`. */
  readonly callRoll: () => void;
}

interface TabSpaces {
  /** Releases each space that the tab has open. */
  readonly spaces: Map<string, () => void>;
  missedCount: number;
}

export class SpacesLeader {
  readonly device: DeviceSpaces<LedCopy>;
  readonly #parts: SpacesLeaderParts;
  readonly #byTab = new Map<string, TabSpaces>();
  readonly #homeUploads: Uploads;
  readonly #network: SharedNetwork;
  readonly #home: DeviceHome;
  readonly #outside: OutsideWrites;
  /** Values of `TabWork.busy`, oldest first. An earlier one counts until the outboxes have been read since it ended. */
  readonly #busy: (readonly string[])[];

  constructor(parts: SpacesLeaderParts) {
    const { name, home, work } = parts;
    const { context, emitter } = home.space;
    this.#parts = parts;
    this.#busy = [work.busy];
    work.changed = () => void this.#workChanged();
    this.#outside = new OutsideWrites(name, home);
    this.#network = new SharedNetwork(home.network);
    // Each tab has its own files and agreement, so the replicas need none.
    this.#home = { ...home, network: (options) => this.#network.create(options), equip: () => ({}) };
    this.device = new DeviceSpaces(home.space, home.signIn, {
      load: (space, changed) => this.#load(space, changed),
      erase: (space) => eraseSpace(nameInSpace(name, space)),
      sizeOf: (space) => bytesOf(nameInSpace(name, space)),
      discover: () => this.#outside.find(() => this.device.names()),
      homeFiles: () => this.#homeUploads.addedTo(NOTHING),
      busyInTabs: () => [...new Set([...this.#busy.flat(), ...work.unwrittenHere])],
    });
    const changed = (): void => this.device.recheck([]);
    this.#homeUploads = new Uploads(name, context.space as SpaceApi, context.features.files, changed);
    const tick = (): void => {
      this.#callRoll();
      this.#checkMarks();
    };
    work.marked = this.#checkMarks;
    // This also tells of the writes that a tab leaves, and of the marks of earlier releases.
    globalThis.addEventListener?.('storage', this.#onStorage);
    const timer = idle(setInterval(tick, ROLL_CALL_MS));
    // The token may be the first to name the user.
    if (home.signIn?.status.user === null) home.signIn.follow({ renewed: this.#lookAround });
    emitter.on('stopped', () => {
      clearInterval(timer);
      work.changed = work.marked = () => {};
      globalThis.removeEventListener?.('storage', this.#onStorage);
      this.#homeUploads.close();
    });
  }

  /** Resolves when the spaces that the list lacks have been found. */
  async start(): Promise<void> {
    this.#parts.callRoll();
    await Promise.all([this.#homeUploads.recount(), this.device.start(this.#network)]);
  }

  async #workChanged(): Promise<void> {
    const wasBusy = this.#busy.at(-1)?.length !== 0;
    const busy = this.#parts.work.busy;
    this.#busy.push(busy);
    this.device.recheck([]);
    if (!wasBusy) return;
    await this.#recountLoaded(this.#parts.work.isBusyExact ? this.#busy.flat() : undefined);
    this.#busy.splice(0, this.#busy.indexOf(busy));
    this.device.recheck([]);
  }

  readonly #onStorage = (event: Event): void => {
    const { key, newValue } = event as StorageEvent;
    if (newValue === null || !key?.startsWith('hearsay: ')) return;
    this.#checkMarks();
    void Promise.all([this.#parts.recover(), this.#recountLoaded()]);
  };

  readonly #checkMarks = (): void => {
    const marked = this.#outside.marked();
    if (marked.length === 0) return;
    // The others may belong to another user, which takes a while to find out.
    this.device.recheck(this.device.names().filter((space) => marked.includes(space)));
    this.#lookAround();
  };

  /** Counts the spaces again that were written without the list. */
  async #findOutsideWrites(): Promise<void> {
    this.device.recheck(await this.#outside.find(() => this.device.names()));
  }

  /** The next call tries again if it fails. */
  readonly #lookAround = (): void => void this.#findOutsideWrites().catch(() => {});

  async #load(space: string, changed: () => void): Promise<LedCopy> {
    const { name, copies, home } = this.#parts;
    // The stored list may still have the space's old tally.
    if (home.space.storage.stall?.error) setWrittenMark(nameInSpace(name, space));
    else this.#outside.unmark(space);
    try {
      return await LedCopy.load(copies, this.#home, space, changed);
    } catch (error) {
      const user = hasCode(error, ['UserMismatch']) ? await this.#outside.user() : undefined;
      if (user === undefined) throw error;
      const storedName = nameInSpace(name, space);
      const stored = await readStored(storedName);
      // The `destroy` of earlier releases left the spaces behind. They must not lock out the next user.
      if (stored.user !== user) {
        if ((await stored.unsentCount()) > 0) throw error;
        await eraseSpace(storedName);
      }
      return LedCopy.load(copies, this.#home, space, changed);
    }
  }

  #callRoll(): void {
    for (const [tab, ofTab] of this.#byTab) if (ofTab.missedCount++ >= MISSED_MAX) this.keep(tab, []);
    if (this.#byTab.size > 0) this.#parts.callRoll();
  }

  /** Resolves when `DeviceSpaces.status` includes every stored file, and the writes that closed tabs have left. */
  async #recount(): Promise<void> {
    await this.#findOutsideWrites();
    await this.#recountLoaded();
  }

  /** Each space costs the opening of a database, so `spaces` can name the only ones to read besides the default space. */
  async #recountLoaded(spaces?: readonly string[]): Promise<void> {
    const loaded = Array.from(this.device.loaded(spaces));
    await Promise.all([this.#homeUploads.recount(), ...loaded.map((led) => led.recount())]);
  }

  /** See `SpacesOfTab.returnFiles`. It loads the spaces that have files, one at a time. */
  async returnFiles(pass: ReturnPass): Promise<boolean> {
    let isDone = true;
    for (const space of this.device.heldNames()) {
      const open: ReturnSite = async () => {
        const { loaded, release } = await this.device.retain(space);
        return { ...loaded.fileSite, release };
      };
      pass.signal.throwIfAborted();
      if (!(await returnFilesIn(nameInSpace(this.#parts.name, space), open, pass))) isDone = false;
    }
    return isDone;
  }

  // ---------------------------------------------------------------- the tabs' calls

  // Other tabs call these methods by name (`Method` in page-spaces.ts).

  /** Resolves when the space is loaded. It stays loaded until the tab calls `keep` without it, or is gone. */
  async open(tab: string, space: string): Promise<void> {
    const { release } = await this.device.retain(space);
    const ofTab = this.#byTab.get(tab) ?? { spaces: new Map(), missedCount: 0 };
    this.#byTab.set(tab, ofTab);
    ofTab.spaces.get(space)?.();
    ofTab.spaces.set(space, release);
  }

  /** Releases the tab's other spaces. Returns those of `spaces` that it must `open`. */
  keep(tab: string, spaces: readonly string[]): string[] {
    const ofTab = this.#byTab.get(tab);
    if (ofTab === undefined) return [...spaces];
    ofTab.missedCount = 0;
    for (const [space, release] of ofTab.spaces) {
      if (spaces.includes(space)) continue;
      ofTab.spaces.delete(space);
      release();
    }
    if (ofTab.spaces.size === 0) this.#byTab.delete(tab);
    return spaces.filter((space) => !ofTab.spaces.has(space));
  }

  async list(): Promise<DeviceSpace[]> {
    await this.#recount();
    return this.device.list();
  }

  keepUpToDate(names: readonly string[]): Promise<void> {
    return this.device.keepUpToDate(names);
  }

  async drop(space: string, options: DropOptions): Promise<void> {
    if (options.isForced !== true) await this.#parts.work.gather(true);
    await this.#recount();
    if (options.isForced !== true && this.device.names().includes(space)) this.#parts.work.checkAnswered();
    await this.device.drop(space, options);
    // Another user's space is in no list.
    if (options.isForced === true && !this.device.names().includes(space))
      await eraseSpace(nameInSpace(this.#parts.name, space));
  }

  async saved(options: WaitOptions): Promise<void> {
    await this.#parts.work.gather(true);
    await this.#recount();
    await this.device.saved(options);
  }
}
