/**
 * The connection between a store and `hearsay/live`, which is a separate entry point. A store without live values has
 * no observer and pays nothing.
 */
import type { Edit } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import type { Write } from '../node/write.ts';
import type { Store } from './store.ts';

export interface Observer {
  /** Called in place of each local write. `what` is its edits, the prefix that it removes, or null for a batch. */
  aroundWrite(what: readonly Edit[] | Path | null, run: () => Write): Write;
  /** Called with the paths that have changed for any reason, or with null if any may have. */
  pathsChanged(paths: readonly Path[] | null): void;
}

/** Shared by a store and all its handles and views. */
export interface ObserverSlot {
  store?: Store;
  observer?: Observer;
}

export const observed = ({ observer }: ObserverSlot, what: readonly Edit[] | Path | null, run: () => Write): Write =>
  observer === undefined ? run() : observer.aroundWrite(what, run);
