/**
 * Removes what a browser keeps of a store: its database, the databases of its files (files/page-database.ts) and of
 * its agreed rows (agreement.ts), and its entries in `localStorage` (rescue.ts, kept-token.ts).
 */
import { answered, denied } from '../platform/storage/indexeddb/indexeddb-frames.ts';
import { checkSent, type DestroyOptions, eraseOnce, refuseClosed } from '../api/store/destroying.ts';
import type { Emitter } from '../api/store/emitter.ts';
import type { AgreementFeature } from '../api/store/features/feature.ts';
import type { StoreEvents } from '../api/store/events.ts';
import type { StoreStatus } from '../api/types/status.ts';
import { placeOf } from './kept-token.ts';
import type { MovingHost } from './moving-host.ts';

/** See `TabCoordinator`. */
interface Tabs {
  readonly host: MovingHost;
  readonly emitter: Pick<Emitter<StoreEvents>, 'emitSafely'>;
  readonly isErased: boolean;
  status(): StoreStatus;
  flush(): Promise<void>;
  abandonIfSent(): Promise<void>;
  abandon(isErased?: boolean): void;
}

/** See `Store.destroy`. First all tabs close the store, then this one clears the disk, then all emit `destroyed`. */
export async function destroyPage(tabs: Tabs, name: string, { isForced }: DestroyOptions): Promise<void> {
  const { host } = tabs;
  const { context } = host;
  if (!context.isDestroyed && host.isClosed) refuseClosed();
  try {
    if (isForced !== true && !context.isDestroyed) await abandonIfSent(tabs, name);
  } catch (error) {
    // The leader's answer is to close the store in all tabs.
    if (!context.isDestroyed) throw error;
  }
  if (!context.isDestroyed) tabs.abandon();
  if (!tabs.isErased) await eraseOnce(context, () => erase(name).then(() => tabs.abandon(true)));
}

async function abandonIfSent(tabs: Tabs, name: string): Promise<void> {
  checkSent(await uploadCountOf(name));
  const { failure, leaf } = tabs.status();
  // A store that has failed has no leader.
  if (failure !== null) return checkSent(leaf?.onlyHere);
  tabs.emitter.emitSafely('flushing');
  await tabs.flush();
  await tabs.abandonIfSent();
}

const filesOf = (name: string): string => `hearsay files: ${name}`;
const viewsOf = (name: string): string => `hearsay agreed: ${name}`;

/** Starts agreement if the page has saved agreed rows, so that it removes those that its token stops covering. */
export async function guardViews(name: string, agreement: AgreementFeature): Promise<void> {
  try {
    if ((await indexedDB.databases()).some((each) => each.name === viewsOf(name))) await agreement.gateway();
  } catch {
    // Nothing can read the rows before agreement starts, and it then removes them.
  }
}

/** Returns the number of uploads and deletes of files that no member has, even if the page has not loaded `hearsay/files`. */
async function uploadCountOf(name: string): Promise<number> {
  const request = indexedDB.open(filesOf(name));
  let isMissing = false;
  request.onupgradeneeded = () => {
    isMissing = true;
    request.transaction?.abort();
  };
  let database: IDBDatabase | undefined;
  try {
    database = await answered(request);
    const uploads = await answered<{ state: string }[]>(
      database.transaction('uploads').objectStore('uploads').getAll(),
    );
    return uploads.filter(({ state }) => state === 'waiting' || state === 'deleted').length;
  } catch (error) {
    if (isMissing) return 0;
    throw denied(name, 'IndexedDB', error);
  } finally {
    database?.close();
  }
}

/** Throws `StorageFailed`. */
async function erase(name: string): Promise<void> {
  try {
    const own = (key: string): boolean => key === placeOf(name) || key.startsWith(`hearsay: ${name} (unsaved) `);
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
}
