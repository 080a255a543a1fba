/** Collects items into lists by key. Node 20 has no `Map.groupBy`. */

/** Appends `item` to the list under `key`, and creates that list if it is missing. */
export function addToGroup<Key, Item>(groups: Map<Key, Item[]>, key: Key, item: Item): void {
  const group = groups.get(key);
  if (group === undefined) groups.set(key, [item]);
  else group.push(item);
}
