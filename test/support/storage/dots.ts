/** Access to a store's dot index, to inspect or corrupt it. */
import { DotIndex } from '../../../crdts/engine/dot-index.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';

export const dotIndexOf = (store: OrderedStore): DotIndex => new DotIndex(store);

/** Changes the dot index without the node's knowledge. */
export function changeDots(store: OrderedStore, change: (index: DotIndex) => void): void {
  const index = dotIndexOf(store);
  change(index);
  index.save();
}
