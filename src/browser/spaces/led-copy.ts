/**
 * A named space as the list of spaces sees it, in the store's leader. While it is loaded, this tab's copy stands for
 * election. So no tab commits a write to a space whose entry in the list says that everything is saved.
 *
 * The list is in src/api/store/device/device-spaces.ts. It has a *tally* of each space: the counts of its unsent,
 * withheld and refused work (tally.ts). space-election.ts explains the election. `home` is the store that the space
 * belongs to.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { DeviceHome } from '../../api/store/device/connected-space.ts';
import type { Loaded } from '../../api/store/device/space-storage.ts';
import { NOTHING, totalOf } from '../../api/store/device/tally.ts';
import type { FilesFeature } from '../../api/store/features/feature.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import type { Tally } from '../../api/types/device.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { answered } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { viewsOf } from '../storage/stored.ts';
import type { TabCopies } from './tab-copies.ts';
import type { TabCopy } from './tab-copy.ts';
import { Uploads } from './uploads.ts';

/** Includes the writes that a follower has not passed on yet. A leader that has used `open({ space })` reports `unsaved`. */
export function tallyIn({ unsaved, local = { ...NOTHING, ...unsaved }, leaf }: StoreStatus): Tally {
  return local.state === 'held' ? { ...local, unsent: leaf?.onlyHere ?? 0 } : local;
}

export class LedCopy implements Loaded {
  readonly #copies: TabCopies;
  readonly #copy: TabCopy;
  readonly #home: DeviceHome;
  readonly #changed: () => void;
  readonly #uploads: Uploads;
  #closed: Promise<Tally | undefined> | undefined;
  /** The result of `close`, once it is known. */
  #last: { readonly tally: Tally | undefined } | undefined;

  /** See `SpaceStorage.load`. */
  static async load(copies: TabCopies, home: DeviceHome, name: string, changed: () => void): Promise<LedCopy> {
    const led = new LedCopy(copies, home, name, changed);
    try {
      await led.#start();
    } catch (error) {
      await led.close();
      throw error;
    }
    return led;
  }

  private constructor(copies: TabCopies, home: DeviceHome, name: string, changed: () => void) {
    const copy = copies.acquire(name);
    this.#copies = copies;
    this.#copy = copy;
    this.#home = home;
    this.#changed = changed;
    this.#uploads = new Uploads(copy.storedName, copy.api, copy.tabs.host.context.features.files, changed);
  }

  async #start(): Promise<void> {
    const copy = this.#copy;
    const home = this.#home.space;
    // A copy that has followed an earlier leader knows only that leader's last report.
    const reported = nextReport(copy);
    let stop = (): void => {};
    const stopped = new Promise<never>((_, reject) => (stop = () => reject(storeClosed())));
    home.checkOpen();
    home.emitter.on('stopped', stop);
    copy.lead(this.#home);
    try {
      await Promise.race([stopped, copy.unlessEnded(Promise.all([copy.begin(), reported]))]);
    } finally {
      home.emitter.off('stopped', stop);
    }
    for (const event of ['status', 'stopped'] as const) copy.tabs.emitter.on(event, this.#changed);
    await this.#uploads.recount();
  }

  get isConnected(): boolean {
    return this.#copy.isUsable && this.#copy.api.status().space?.state === 'connected';
  }

  get stocks(): Loaded['stocks'] {
    return this.#copy.tabs.store === null ? undefined : this.#copy.connected?.stocks;
  }

  get returns(): Loaded['returns'] {
    return this.#copy.connected?.returns;
  }

  get fileSite(): { readonly api: SpaceApi; readonly files: FilesFeature | undefined } {
    return { api: this.#copy.api, files: this.#copy.tabs.host.context.features.files };
  }

  get isCaughtUp(): boolean {
    return this.#copy.isUsable && this.#copy.api.status().catchUp?.state === 'caught up';
  }

  /** A tab that has used `open({ space })` does not report it. That tab keeps the space linked. */
  get isCompared(): boolean {
    return this.#copy.tabs.store === null ? this.isCaughtUp : this.#copy.connected?.isCompared === true;
  }

  storeChanged(): void {
    this.#copy.connected?.storeChanged();
  }

  get isReady(): boolean {
    return this.#copy.space.isReady;
  }

  get error(): HearsayError | undefined {
    return this.#copy.tabs.failure;
  }

  get stall(): HearsayError | undefined {
    const { tabs, connected } = this.#copy;
    if (tabs.failure !== undefined || !tabs.hasStatus) return undefined;
    if (tabs.store !== null) return connected?.space.storage.stall?.error;
    const { failure } = tabs.status();
    return failure?.isRetrying && new HearsayError(failure.code, failure.message);
  }

  tally(): Tally | undefined {
    if (this.#last !== undefined) return this.#last.tally;
    const { tabs, connected } = this.#copy;
    if (tabs.failure !== undefined) return undefined;
    const tally = tabs.store === null ? tallyIn(tabs.status()) : connected?.tally();
    return tally && this.#uploads.addedTo(tally);
  }

  /** Resolves when the tally includes every stored file, and the writes that closed tabs have left. */
  async recount(): Promise<void> {
    await Promise.all([this.#uploads.recount(), this.#copy.tabs.recover()]);
  }

  flush(): void {
    this.#copy.tabs.emitter.emitSafely('flushing');
  }

  close(): Promise<Tally | undefined> {
    return (this.#closed ??= this.#close());
  }

  async #close(): Promise<Tally | undefined> {
    const copy = this.#copy;
    const { tabs } = copy;
    // A copy that nothing else uses closes as the leader, and need not load a mirror first.
    if (copy.userCount > 1) await copy.resign(this.#home);
    await this.#copies.release(copy);
    for (const event of ['status', 'stopped'] as const) tabs.emitter.off(event, this.#changed);
    await this.#uploads.recount();
    this.#uploads.close();
    const tally = tabs.hasStatus ? this.tally() : undefined;
    if (tally !== undefined && tally.state !== 'held' && totalOf(tally) > 0) await this.#clearCache();
    this.#last = { tally };
    return tally;
  }

  /** Removes its cached files and agreed rows. The space stays on the device for the sake of the user's unsent work. The next load tries again. */
  async #clearCache(): Promise<void> {
    const { storedName, api } = this.#copy;
    await answered(indexedDB.deleteDatabase(viewsOf(storedName))).catch(() => {});
    await import('./outbox-upload.ts').then(({ clearCache }) => clearCache(storedName, api)).catch(() => {});
  }

  async discard(): Promise<void> {
    this.#uploads.close();
    this.#copy.tabs.abandon();
    await this.close();
  }
}

/** Resolves when the copy leads or has a new report. Its status also changes when its mirror catches up. */
function nextReport({ api, tabs }: TabCopy): Promise<void> {
  const { reported } = tabs;
  return new Promise((resolve) => {
    const check = (): void => {
      if (tabs.store === null && tabs.reported === reported) return;
      api.off('status', check);
      resolve();
    };
    api.on('status', check);
  });
}
