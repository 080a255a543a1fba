/** The store type for application functions that should work with any kind of store. */
import type { Handles } from '../../../crdts/handles/handles.ts';

/**
 * The reads, writes and batches common to a store, a view, a session, the store inside a batch and the simulated store
 * of `testConvergence`. A function that takes an `AppStore` works with all of them:
 *
 *     const buy = <W>(store: AppStore<W>, item: string): W =>
 *       store.batch(() => {
 *         store.set('list').remove(item);
 *         store.counter('bought').add(1);
 *       });
 *
 * `W` is the result of a write: an awaitable `Write`, or nothing in a test.
 */
export interface AppStore<W = unknown> extends Handles<W> {
  /** See `Store.batch`. */
  batch(compose: (store: AppStore<W>) => unknown): W;
  /** See `Store.withStock`. */
  withStock(compose: (store: AppStore<W>) => unknown): W;
}
