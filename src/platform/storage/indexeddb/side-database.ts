/**
 * A web page keeps files and agreed rows in *side databases*, beside the database of their store or space. Any tab
 * creates one on first use, and `destroy` and `drop` delete them together with the store's.
 *
 * A tab may hear of that deletion late, and create a side database after it. Nothing would ever remove that one. So the
 * creator checks afterwards that the store still exists: either the deletion is yet to come and includes the new
 * database, or the creator deletes it.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';

/** Call after creating `created`. If the store is gone, this closes and deletes `created`, and throws `StorageCleared`. */
export async function removeUnlessStoreExists(created: IDBDatabase, store: string): Promise<void> {
  if (!(await isMissing(`hearsay: ${store}`))) return;
  created.close();
  await new Promise((resolve) => {
    const request = indexedDB.deleteDatabase(created.name);
    request.onsuccess = resolve;
    request.onerror = resolve;
  });
  throw new HearsayError('StorageCleared', 'The store was removed from this browser. Open it again.');
}

/**
 * Resolves with false if the browser cannot tell. Unlike `indexedDB.databases()`, a request to open the database waits for
 * a deletion that is under way.
 */
export function isMissing(name: string): Promise<boolean> {
  return new Promise((resolve) => {
    const request = indexedDB.open(name);
    let wouldCreate = false;
    request.onupgradeneeded = () => {
      wouldCreate = true;
      request.transaction?.abort();
    };
    request.onerror = () => resolve(wouldCreate);
    request.onsuccess = () => {
      request.result.close();
      resolve(false);
    };
  });
}
