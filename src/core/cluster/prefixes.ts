/**
 * Operations on the sets of key prefixes that leaves hold. Null means all keys.
 *
 * Invariant: in a computed union or intersection, no prefix starts with another.
 */

export type Prefixes = readonly string[] | null;

/** Whether `all` covers every key that `some` covers. */
export const holdsAll = (all: Prefixes, some: Prefixes): boolean =>
  (some ?? ['']).every((prefix) => (all ?? ['']).some((wider) => prefix.startsWith(wider)));

/** The union. */
export const eitherOf = (a: Prefixes, b: Prefixes): Prefixes =>
  a === null || b === null ? null : leastOf([...a, ...b]);

/** The intersection. */
export function bothOf(a: Prefixes, b: Prefixes): Prefixes {
  if (a === null) return b;
  if (b === null) return a;
  return leastOf([...under(a, b), ...under(b, a)]);
}

/** Returns the `prefixes` that start with one of `wider`. */
export const under = (prefixes: readonly string[], wider: readonly string[]): string[] =>
  prefixes.filter((prefix) => wider.some((each) => prefix.startsWith(each)));

function leastOf(prefixes: readonly string[]): Prefixes {
  const least: string[] = [];
  // In sorted order, a prefix follows any shorter prefix that covers it.
  for (const prefix of prefixes.toSorted()) {
    const last = least.at(-1);
    if (last === undefined || !prefix.startsWith(last)) least.push(prefix);
  }
  return least[0] === '' ? null : least;
}
