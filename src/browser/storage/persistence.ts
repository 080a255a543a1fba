/**
 * Asks the browser to exempt the site from eviction, once the page has the only copy of some work. Firefox shows a prompt for
 * that, so a page whose writes reach a member at once does not ask.
 */
import { unsentCountOf } from '../../api/store/last-upload.ts';
import type { Store } from '../../api/store/store.ts';

/** Longer than a first connection and an upload usually take. */
const CHECK_MS = 3_000;

export function persistUnsentWork(store: Store): void {
  // Only a secure context has it.
  const storage: StorageManager | undefined = globalThis.navigator?.storage;
  if (storage?.persist === undefined) return;
  let wasUnsent = false;
  // A listener would make the store compute its status after every write.
  const timer = setInterval(() => {
    const status = store.status();
    const isUnsent = unsentCountOf(status) > 0 && (status.links.length === 0 || status.leaf?.waitingFor !== undefined);
    if (isUnsent && wasUnsent) {
      clearInterval(timer);
      storage.persist().catch(() => {});
    }
    wasUnsent = isUnsent;
  }, CHECK_MS);
  store.once('closing', () => clearInterval(timer));
}
