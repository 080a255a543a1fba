/**
 * Operations on the sets of key prefixes that leaves hold. Null means all keys.
 *
 * A *right* is a prefix as the app wrote it in a token or returned it from `authorize`. Apps build rights from ids, and
 * the right `user:1` must not cover `user:10`. So `prefixesFrom` ends a right where its id ends:
 *
 *     user:1      the key `user:1`, and the keys that start with `user:1/` or `user:1:`
 *     user:       ends with a separator, so it is a plain prefix, as are '' and `todos/`
 *     sensor-     other ASCII punctuation is a separator too, unless it ends the user's own id, such as `ann_`
 *
 * Tokens, messages and reports have rights. Whatever is compared with a key must first be turned into prefixes, once.
 *
 * Invariant: in a computed union or intersection, no prefix contains another.
 */
import { KEY_END } from '../../../crdts/encoding/path.ts';

export type Prefixes = readonly string[] | null;

/** Returns the prefixes that the rights of `user` stand for. */
export const prefixesFrom = (rights: readonly string[], user?: string | null): string[] =>
  rights.flatMap((right) =>
    /[ -/:-@[-`{-~]$/.test(right) && !(user && right.endsWith(user)) ? right : idPrefixes(right),
  );

/** Returns the prefixes that the right stands for whoever has it. */
export const idPrefixes = (right: string): string[] =>
  /(^|[/:])$/.test(right) ? [right] : [right + KEY_END, `${right}/`, `${right}:`];

export const coversKey = (prefixes: Prefixes, key: string): boolean => holdsAll(prefixes, [key + KEY_END]);

const contains = (wider: string, prefix: string): boolean =>
  wider.endsWith(KEY_END) ? prefix === wider : prefix.startsWith(wider);

/** Whether `all` covers every key that `some` covers. */
export const holdsAll = (all: Prefixes, some: Prefixes): boolean =>
  (some ?? ['']).every((prefix) => (all ?? ['']).some((wider) => contains(wider, prefix)));

/** The union. */
export const eitherOf = (a: Prefixes, b: Prefixes): Prefixes =>
  a === null || b === null ? null : leastOf([...a, ...b]);

/** The intersection. */
export function bothOf(a: Prefixes, b: Prefixes): Prefixes {
  if (a === null) return b;
  if (b === null) return a;
  return leastOf([...under(a, b), ...under(b, a)]);
}

/** Returns the `prefixes` that one of `wider` contains. */
export const under = (prefixes: readonly string[], wider: readonly string[]): string[] =>
  prefixes.filter((prefix) => wider.some((each) => contains(each, prefix)));

function leastOf(prefixes: readonly string[]): Prefixes {
  const least: string[] = [];
  // In sorted order, a prefix follows any shorter prefix that covers it.
  for (const prefix of prefixes.toSorted()) {
    const last = least.at(-1);
    if (last === undefined || !contains(last, prefix)) least.push(prefix);
  }
  return least[0] === '' ? null : least;
}
