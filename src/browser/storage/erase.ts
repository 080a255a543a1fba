/**
 * Removes what a browser keeps of a store and of each of its spaces: its database, the databases of its files
 * (src/app/files/page-database.ts) and of its agreed rows (src/browser/store/agreement.ts), and its entries in
 * `localStorage`. Any release may have stored these, so their names must not change.
 */
import { answered, denied } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import {
  checkSent,
  type DestroyOptions,
  eraseOnce,
  refuseClosed,
  refusedCountIn,
  withheldCountIn,
} from '../../api/store/destroying.ts';
import type { Emitter } from '../../api/store/emitter.ts';
import type { AgreementFeature } from '../../api/store/features/feature.ts';
import type { StoreEvents } from '../../api/store/events.ts';
import { placeOf } from '../sign-in/kept-token.ts';
import type { MovingHost } from '../store/moving-host.ts';
import { partingKeyOf } from '../status/parting-time.ts';
import { nameInSpace } from '../spaces/space-names.ts';
import { ownerKeyOf } from '../spaces/space-owner.ts';
import type { SpacesOfTab } from '../spaces/spaces-of-tab.ts';
import { filesOf } from './file-entries.ts';
import { NO_TAB, readStored, type Stored, storedSpaces, uploadCountOf, viewsOf } from './stored.ts';
import { leaderChannel } from '../tabs/tabs.ts';
import { writtenKeyOf } from '../spaces/written-mark.ts';
import { type Flushable, flushUnlessStalled } from './stalled-flush.ts';
import type { TabWork } from '../status/tab-work.ts';
import { StockIndex } from '../../core/replica/stock/stock-index.ts';
import { waitForUpload } from '../../api/store/last-upload.ts';

/** See `TabCoordinator`. */
interface Tabs extends Flushable {
  readonly host: MovingHost;
  readonly emitter: Pick<Emitter<StoreEvents>, 'emitSafely'>;
  readonly isErased: boolean;
  readonly spaces: Pick<SpacesOfTab, 'flush'> | undefined;
  readonly work: TabWork | undefined;
  abandonIfSent(): Promise<void>;
  returnShares(): Promise<unknown>;
  abandon(isErased?: boolean): void;
}

/**
 * See `Store.destroy`. First all tabs close the store, then this one clears the disk, then all emit `destroyed`. The
 * store's own database goes last, so that a call after an interruption still knows whose spaces to remove.
 */
export async function destroyPage(tabs: Tabs, name: string, { isForced }: DestroyOptions): Promise<void> {
  const { host } = tabs;
  const { context } = host;
  if (!context.isDestroyed && host.isClosed) refuseClosed();
  const spaces = new OwnSpaces(name, tabs.status().signIn?.user);
  try {
    if (isForced !== true && !context.isDestroyed) await abandonIfSent(tabs, name, spaces);
    else if (!context.isDestroyed) await tryReturningShares(tabs);
  } catch (error) {
    // The leader's answer is to close the store in all tabs.
    if (!context.isDestroyed) throw error;
  }
  if (!context.isDestroyed) tabs.abandon();
  if (tabs.isErased) return;
  await eraseOnce(context, async () => {
    const eraseSpaces = async (): Promise<unknown> => Promise.all([...(await spaces.find()).keys()].map(eraseSpace));
    await eraseSpaces();
    await erase(name);
    // A tab may get the lock before the announcement, and load a space again while the store still exists. Any later one
    // removes the database that it has created (`DatabaseOptions.parent`).
    await eraseSpaces();
    tabs.abandon(true);
  });
}

/** It gives up on a leader that does not answer. */
async function tryReturningShares(tabs: Tabs): Promise<void> {
  const { state, failure, links, device } = tabs.status();
  const store = tabs.host.context.observed?.engine.store;
  if (state !== 'open' || failure !== null || links.length === 0 || store === undefined) return;
  if (!device?.spaces && !new StockIndex(store).isUsed) return;
  let isPending = true;
  const end = (): unknown => (isPending = false);
  tabs.returnShares().then(end, end);
  await waitForUpload(() => isPending);
}

async function abandonIfSent(tabs: Tabs, name: string, spaces: OwnSpaces): Promise<void> {
  // A store that has failed has no leader.
  const hasFailed = tabs.status().state === 'failed';
  if (!hasFailed) {
    tabs.emitter.emitSafely('flushing');
    await tabs.work?.gather(true);
    await Promise.all([flushUnlessStalled(tabs), tabs.spaces?.flush()]);
    await waitForUpload(() => isUploading(tabs, name));
    tabs.work?.checkAnswered();
  }
  const found = [...(await spaces.find()).values()];
  // Before the outboxes are read, because a file may be moving there.
  const busyCount = tabs.work?.busy.length ?? 0;
  const counts = await Promise.all([uploadCountOf(name), ...found.map((space) => space.unsentCount())]);
  const count = counts.reduce((sum, each) => sum + each);
  if (count + busyCount === 0 && !hasFailed) return tabs.abandonIfSent();
  const home = hasFailed ? undefined : tabs.host.context.observed?.engine.store;
  const listedAsUnsavedCount = home ? withheldCountIn(home) + refusedCountIn(home) : 0;
  checkSent(count + (tabs.status().leaf?.onlyHere ?? 0) + listedAsUnsavedCount || busyCount);
}

async function isUploading(tabs: Tabs, name: string): Promise<boolean> {
  const { state, failure, links, device, leaf } = tabs.status();
  if (state !== 'open' || failure !== null || links.length === 0) return false;
  if (tabs.work?.busy.length || leaf?.onlyHere) return true;
  return (device?.unsent ?? (await uploadCountOf(name))) > 0;
}

/** Finds the spaces that go with a store: those of its user, and those of no user. It reads each database once. */
class OwnSpaces {
  readonly #name: string;
  readonly #user: string | null | undefined;
  readonly #read = new Map<string, Stored>();

  /** `user` is missing if the store was opened with neither a token nor a user. Its database then tells. */
  constructor(name: string, user: string | null | undefined) {
    this.#name = name;
    this.#user = user;
  }

  /** Returns them by the names of their databases. */
  async find(): Promise<Map<string, Stored>> {
    const own = new Map<string, Stored>();
    for (const space of await storedSpaces(this.#name)) {
      const name = nameInSpace(this.#name, space);
      const stored = await this.#stored(name);
      if (stored.user === undefined || stored.user === (this.#user ?? (await this.#stored(this.#name)).user))
        own.set(name, stored);
    }
    return own;
  }

  async #stored(name: string): Promise<Stored> {
    if (!this.#read.has(name)) this.#read.set(name, await readStored(name));
    return this.#read.get(name) as Stored;
  }
}

/**
 * Makes all tabs close and forget a space, also those that opened it with `open({ space })`, and removes it from the
 * disk. `name` is that of its database. Throws `StorageFailed`.
 */
export async function eraseSpace(name: string): Promise<void> {
  const channel = leaderChannel(name, () => {});
  try {
    channel.send({ type: 'destroy', leader: NO_TAB });
    await erase(name);
    channel.send({ type: 'destroy', leader: NO_TAB, isErased: true });
  } finally {
    channel.close();
  }
}

/** Starts agreement if the page has saved agreed rows, so that it removes those that its token stops covering. */
export async function guardViews(name: string, agreement: AgreementFeature): Promise<void> {
  try {
    if ((await indexedDB.databases()).some((each) => each.name === viewsOf(name))) await agreement.gateway();
  } catch {
    // Nothing can read the rows before agreement starts, and it then removes them.
  }
}

/** Throws `StorageFailed`. */
async function erase(name: string): Promise<void> {
  try {
    // The last prefix repeats `prefixOf` in rescue.ts.
    const own = (key: string): boolean =>
      [placeOf, writtenKeyOf, partingKeyOf, ownerKeyOf].some((keyOf) => key === keyOf(name)) ||
      key.startsWith(`hearsay: ${name} (unsaved) `);
    for (const key of Object.keys(localStorage).filter(own)) localStorage.removeItem(key);
  } catch {
    // `localStorage` is denied or missing, so it holds nothing.
  }
  try {
    await Promise.all(
      [filesOf(name), viewsOf(name), `hearsay: ${name}`].map((each) => answered(indexedDB.deleteDatabase(each))),
    );
  } catch (error) {
    throw denied(name, 'IndexedDB', error);
  }
  await freeRoom().catch(() => {});
}

/**
 * Chromium counts a deleted database against the quota until the next one is deleted, or until all tabs have closed. A page
 * would stay full after it has dropped a space. Creating an empty database works over the quota.
 */
async function freeRoom(): Promise<void> {
  const name = 'hearsay scratch';
  (await answered(indexedDB.open(name))).close();
  await answered(indexedDB.deleteDatabase(name));
}
