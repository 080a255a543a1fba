/** Binary search, shared by all sorted structures. */

/**
 * Returns the first index below `count` for which `isReached` is true, or `count` if there is none. `isReached` must be
 * monotonic.
 */
export function firstIndex(count: number, isReached: (index: number) => boolean): number {
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isReached(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
