/**
 * Finds the watches whose prefixes cover a path. A lookup costs one map access per distinct prefix length, however many
 * watches there are.
 */
import type { Path } from '../../crdts/path.ts';

export class WatchIndex<Watch> {
  /** By the length of the prefix, then by the prefix. */
  readonly #lengths = new Map<number, Map<Path, Set<Watch>>>();

  add(prefix: Path, watch: Watch): void {
    const prefixes = this.#lengths.get(prefix.length) ?? new Map<Path, Set<Watch>>();
    this.#lengths.set(prefix.length, prefixes.set(prefix, (prefixes.get(prefix) ?? new Set<Watch>()).add(watch)));
  }

  delete(prefix: Path, watch: Watch): void {
    const prefixes = this.#lengths.get(prefix.length);
    const watches = prefixes?.get(prefix);
    watches?.delete(watch);
    if (watches?.size === 0) prefixes?.delete(prefix);
    if (prefixes?.size === 0) this.#lengths.delete(prefix.length);
  }

  /** Returns each affected watch with its paths, in the given order. Watches of one prefix share the array. */
  match(paths: Iterable<Path>): Map<Watch, readonly Path[]> {
    const groups = new Map<Set<Watch>, Path[]>();
    for (const path of paths) {
      for (const [length, prefixes] of this.#lengths) {
        const watches = prefixes.get(path.slice(0, length));
        if (watches !== undefined && groups.get(watches)?.push(path) === undefined) groups.set(watches, [path]);
      }
    }
    const matches = new Map<Watch, readonly Path[]>();
    for (const [watches, own] of groups) for (const watch of watches) matches.set(watch, own);
    return matches;
  }
}
