/**
 * Reloads a page into the newest version of its app. `location.reload()` alone may show the old version again: a service
 * worker answers from its cache, and looks for an update only afterwards.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Store } from '../../api/store/store.ts';
import { accessOf } from '../../api/access/contract.ts';

/** The longest wait for the new worker. Requests to a host that is out of reach can hang. The download continues afterwards. */
const UPDATE_MS = 30_000;
/** The longest wait for work that is no write yet, such as a file that is being stored. Some of it needs a member. */
const UNWRITTEN_MS = 10_000;
const UNWRITTEN_CHECK_MS = 50;

/**
 * Lets the page's service worker fetch the newest version, waits until this tab's work in all spaces is durable, and reloads.
 * Without a network, it loads the newest version that the browser has.
 *
 * Rejects, and does not reload, while the browser's storage is full or away and writes wait in memory. Throws
 * `WritesUnsent` if other work stays in memory for 10 s, and `InvalidRequest` outside a page.
 */
export async function reloadApp(store: Store): Promise<void> {
  if (globalThis.location?.reload === undefined)
    throw new HearsayError(
      'InvalidRequest',
      'reloadApp() works only in a web page, not on a server. Call it in an event handler.',
    );
  const tooLate = new Promise((resolve) => setTimeout(resolve, UPDATE_MS));
  // The update fails offline, but another tab may have fetched it already.
  await Promise.race([updateWorker().catch(() => {}), tooLate]);
  if (store.status().state === 'open') await flushAllSpaces(store);
  location.reload();
}

async function flushAllSpaces(store: Store): Promise<void> {
  await store.flush();
  const { flushTab } = accessOf(store).shared;
  if (flushTab === undefined) return;
  const endMs = performance.now() + UNWRITTEN_MS;
  for (let count = await flushTab(); count > 0; count = await flushTab()) {
    if (performance.now() > endMs) {
      const text = 'A file or document is not saved yet. Try again, or reload in the browser to discard that change.';
      throw new HearsayError('WritesUnsent', text, { count });
    }
    await new Promise((resolve) => setTimeout(resolve, UNWRITTEN_CHECK_MS));
  }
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
