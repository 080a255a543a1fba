/**
 * Sorts keys that lie in one buffer, without making a string of any. It is a radix sort from the first byte: it splits
 * a group of keys by the first byte in which they differ, and then each part in the same way. The keys of a store share
 * long prefixes, which a comparison sort would read about 20 times each.
 */

/** Smaller groups are sorted by insertion, which is faster than counting 256 byte values. */
const SPLIT_KEYS_MIN = 16;

/**
 * Key `i` is the bytes from `starts[i]` up to `ends[i]`. Returns the numbers of the keys in key order. Of equal keys,
 * only the last is included. Every step keeps equal keys in their order.
 */
export function sortedKeys(bytes: Uint8Array, starts: readonly number[], ends: readonly number[]): Int32Array {
  const order = new Int32Array(starts.length).map((_, i) => i);
  const spare = order.slice();
  const isRepeated = new Uint8Array(order.length);
  const places = new Int32Array(257);
  /** 0 past the end of the key, which sorts before every byte. */
  const digit = (key: number, depth: number): number =>
    starts[key]! + depth < ends[key]! ? bytes[starts[key]! + depth]! + 1 : 0;
  /** Returns the first depth from `depth` on at which the keys differ or end, or else `depthMax`. */
  const shared = (a: number, b: number, depth: number, depthMax: number): number => {
    const atA = starts[a]!;
    const atB = starts[b]!;
    const end = Math.min(depthMax, ends[a]! - atA, ends[b]! - atB);
    while (depth < end && bytes[atA + depth] === bytes[atB + depth]) depth++;
    return depth;
  };
  const insert = (from: number, at: number, depth: number): void => {
    const key = order[at]!;
    for (; at > from; at--) {
      const other = order[at - 1]!;
      const differing = shared(key, other, depth, bytes.length);
      const sign = digit(key, differing) - digit(other, differing);
      if (sign === 0) isRepeated[other] = 1;
      if (sign >= 0) break;
      order[at] = other;
    }
    order[at] = key;
  };
  // Each group is three numbers: its bounds in `order`, and how many bytes its keys are known to share.
  const groups = [0, order.length, 0];
  while (groups.length > 0) {
    const known = groups.pop()!;
    const to = groups.pop()!;
    const from = groups.pop()!;
    if (to - from < SPLIT_KEYS_MIN) {
      for (let at = from + 1; at < to; at++) insert(from, at, known);
      continue;
    }
    let depth = bytes.length;
    for (let at = from + 1; at < to && depth > known; at++) depth = shared(order[from]!, order[at]!, known, depth);
    places.fill(0);
    for (let at = from; at < to; at++) places[digit((spare[at] = order[at]!), depth)]!++;
    for (let value = 0, at = from; at < to; value++) {
      const count = places[value]!;
      if (value > 0 && count > 1) groups.push(at, at + count, depth + 1);
      places[value] = at;
      at += count;
    }
    for (let at = from; at < to; at++) order[places[digit(spare[at]!, depth)]!++] = spare[at]!;
    // The keys that end at this depth are equal.
    for (let at = from + 1; at < places[0]!; at++) isRepeated[order[at - 1]!] = 1;
  }
  return order.filter((key) => isRepeated[key] === 0);
}
