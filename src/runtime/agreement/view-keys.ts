/** Where a store has the view of the agreement table (saved-view.ts). */
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';

/** The key of the head, which is also the prefix of the rows' keys, and the end of their range. */
export const VIEW_KEY: Key = 'v\0\0';
export const VIEW_END: Key = 'v\0\x01';

/** Also true if the range cannot be read. The driver then reports and discards the view. */
export function hasView(store: OrderedStore): boolean {
  try {
    return [...store.range(VIEW_KEY, VIEW_END, { limit: 1 })].length > 0;
  } catch {
    return true;
  }
}
