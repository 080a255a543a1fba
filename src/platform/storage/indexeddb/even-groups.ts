/**
 * Splits a list into groups of about equal size. Filling each group to its limit would split off a tiny one whenever a
 * full group gains an item.
 */

/** Keeps the order. A group exceeds `sizeMax` only if it has a single item. */
export function evenGroups<Item>(items: readonly Item[], sizeOf: (item: Item) => number, sizeMax: number): Item[][] {
  const total = items.reduce((sum, item) => sum + sizeOf(item), 0);
  const target = total / Math.ceil(total / sizeMax);
  const groups: Item[][] = [];
  let size = Infinity;
  for (const item of items) {
    if (size >= target || size + sizeOf(item) > sizeMax) {
      groups.push([]);
      size = 0;
    }
    groups.at(-1)!.push(item);
    size += sizeOf(item);
  }
  return groups;
}
