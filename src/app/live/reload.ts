/**
 * Reloads a page into the newest version of its app. `location.reload()` alone may show the old version again: a service
 * worker answers from its cache, and looks for an update only afterwards.
 */
import { HearsayError } from '../../../crdts/error.ts';
import type { Store } from '../../api/store/store.ts';

/** The longest wait for the new worker. Requests to a host that is out of reach can hang. The download continues afterwards. */
const UPDATE_MS = 30_000;

/**
 * Lets the page's service worker fetch the newest version, waits until the store's writes are durable, and reloads.
 * Without a network, it loads the newest version that the browser has.
 *
 * Rejects, and does not reload, while the browser's storage is full or away and writes wait in memory. Throws
 * `InvalidRequest` outside a page.
 */
export async function reloadApp(store: Pick<Store, 'flush' | 'status'>): Promise<void> {
  if (globalThis.location?.reload === undefined)
    throw new HearsayError('InvalidRequest', 'reloadApp() works only in a web page.');
  const tooLate = new Promise((resolve) => setTimeout(resolve, UPDATE_MS));
  // The update fails offline, but another tab may have fetched it already.
  await Promise.race([updateWorker().catch(() => {}), tooLate]);
  if (store.status().state === 'open') await store.flush();
  location.reload();
}

async function updateWorker(): Promise<void> {
  const registration = await navigator.serviceWorker?.getRegistration();
  if (registration === undefined) return;
  await registration.update();
  const worker = registration.installing ?? registration.waiting;
  if (worker === null) return;
  while (worker.state !== 'activated' && worker.state !== 'redundant')
    await new Promise((resolve) => worker.addEventListener('statechange', resolve, { once: true }));
}
