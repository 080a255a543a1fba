/**
 * Finds the keys that have a leaf's unsent dots, through the dot index. It looks a dot up when it becomes unsent, and again
 * only when its key changes. So the work follows the unsent writes, and never the size of the store.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { nameAt, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { isTransferPath } from '../../../../crdts/stocks/stock-path.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';

export class RecordedKeys {
  /** The unsent dots that the records of each key hold. No clock is empty. */
  readonly #byKey = new Map<string, Clock>();
  /** The unsent dots that have been looked up. */
  #known = new Clock();
  /** The keys that have left `#byKey` since the last update. */
  #dropped: string[] = [];

  get keys(): Iterable<string> {
    return this.#byKey.keys();
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  /** Call with the paths that have changed, or null if any may have. A withheld write leaves its record while it is still unsent. */
  changed(paths: Iterable<Path> | null): void {
    if (this.#byKey.size === 0 && paths !== null) return;
    for (const key of paths === null ? this.#byKey.keys() : Array.from(paths, (path) => nameAt(path, 0))) {
      const dots = this.#byKey.get(key);
      if (dots === undefined) continue;
      this.#known.removeAll(dots);
      this.#byKey.delete(key);
      this.#dropped.push(key);
    }
    if (paths === null) this.#known.clear();
  }

  /** Takes ownership of `unsent`. Returns the keys that may have come or gone. Throws the errors of a read. */
  update(replica: ReplicaReader, unsent: Clock): string[] {
    if (this.#dropped.length === 0 && unsent.equals(this.#known)) return [];
    const added = replica.walk(unsent.minus(this.#known), Number.POSITIVE_INFINITY);
    const changed = this.#dropped;
    if (!unsent.contains(this.#known))
      for (const [key, dots] of this.#byKey) {
        const left = dots.intersect(unsent);
        if (!left.isEmpty) this.#byKey.set(key, left);
        else if (this.#byKey.delete(key)) changed.push(key);
      }
    for (const { actor, n, path } of added) {
      // Moving a share of a stock is not the user's write.
      if (path.startsWith(SYSTEM) || isTransferPath(path)) continue;
      const key = nameAt(path, 0);
      if (!this.#byKey.has(key)) changed.push(key);
      const dots = this.#byKey.get(key) ?? new Clock();
      dots.add(actor, n);
      this.#byKey.set(key, dots);
    }
    this.#known = unsent;
    this.#dropped = [];
    return changed;
  }
}
