/**
 * Finds the items that were filed under a prefix of a path. A search takes one map lookup per distinct prefix length,
 * however many items there are.
 */
import type { Path } from '../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../crdts/ordered/groups.ts';

export class PrefixIndex<Item> {
  readonly #byLength = new Map<number, Map<Path, Set<Item>>>();

  add(prefix: Path, item: Item): void {
    const prefixes = this.#byLength.get(prefix.length) ?? new Map<Path, Set<Item>>();
    this.#byLength.set(prefix.length, prefixes);
    prefixes.set(prefix, (prefixes.get(prefix) ?? new Set<Item>()).add(item));
  }

  delete(prefix: Path, item: Item): void {
    const prefixes = this.#byLength.get(prefix.length);
    const items = prefixes?.get(prefix);
    items?.delete(item);
    if (items?.size === 0) prefixes?.delete(prefix);
    if (prefixes?.size === 0) this.#byLength.delete(prefix.length);
  }

  /** Returns a copy. An item occurs once for each of its prefixes that matches. */
  at(path: Path): Item[] {
    const found: Item[] = [];
    for (const [length, prefixes] of this.#byLength)
      if (length <= path.length) for (const item of prefixes.get(path.slice(0, length)) ?? []) found.push(item);
    return found;
  }

  /** Returns each matching item with its paths, in order. Items of one prefix share the array. Each must have one prefix. */
  match(paths: Iterable<Path>): Map<Item, readonly Path[]> {
    const groups = new Map<Set<Item>, Path[]>();
    for (const path of paths) {
      for (const [length, prefixes] of this.#byLength) {
        const items = prefixes.get(path.slice(0, length));
        if (items !== undefined) addToGroup(groups, items, path);
      }
    }
    const matches = new Map<Item, readonly Path[]>();
    for (const [items, own] of groups) for (const item of items) matches.set(item, own);
    return matches;
  }
}
