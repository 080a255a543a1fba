/**
 * An ordered in-memory store of bytes. Tests, the simulator and browsers run on it, and disk storage keeps its pending
 * writes in it. It accepts the same keys as a disk.
 */
import { SortedMap } from './sorted-map.ts';
import { checkKey, type Key } from './store.ts';

export class MemoryStore extends SortedMap<Uint8Array> {
  override put(key: Key, value: Uint8Array): void {
    checkKey(key);
    super.put(key, value);
  }
}
