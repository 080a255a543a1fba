/** Structural sharing: a new snapshot reuses every part of the previous one that is unchanged. */

type Parts = Record<string, unknown>;

export const isPlain = (value: unknown): value is Parts =>
  typeof value === 'object' && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));

/**
 * Returns `previous` if it equals `next`. Otherwise returns a frozen copy of `next` in which the equal parts are those
 * of `previous`. Instances of classes other than `Date` and `Uint8Array` are compared by identity.
 */
export function share<T>(previous: unknown, next: T): T {
  if (typeof next !== 'object' || next === null || previous === next) return next;
  if (Array.isArray(next)) {
    const old = Array.isArray(previous) ? (previous as unknown[]) : undefined;
    const items = next.map((item: unknown, i) => share(old?.[i], item));
    return (old !== undefined && isSameArray(old, items) ? old : Object.freeze(items)) as T;
  }
  if (isPlain(next)) {
    const old = isPlain(previous) ? previous : undefined;
    const copy: Parts = { ...next };
    const names = Object.keys(copy);
    let isSame = old !== undefined && Object.keys(old).length === names.length;
    for (const name of names) {
      const isOld = old !== undefined && Object.hasOwn(old, name);
      copy[name] = share(isOld ? old[name] : undefined, copy[name]);
      isSame &&= isOld && Object.is(copy[name], old[name]);
    }
    return (isSame ? old : Object.freeze(copy)) as T;
  }
  if (next instanceof Date && previous instanceof Date && +previous === +next) return previous as T;
  if (next instanceof Uint8Array && previous instanceof Uint8Array && isSameArray(previous, next)) return previous as T;
  return next;
}

/** Returns `previous` if it has the same elements, and otherwise `next`, frozen. */
export const reuseArray = <Item>(previous: readonly Item[] | undefined, next: readonly Item[]): readonly Item[] =>
  previous === next || (previous !== undefined && isSameArray(previous, next)) ? previous : Object.freeze(next);

/** Compares the elements by identity. Those before index `from` are known to be the same. */
export function isSameArray(a: ArrayLike<unknown>, b: ArrayLike<unknown>, from = 0): boolean {
  if (a.length !== b.length) return false;
  for (let i = from; i < a.length; i++) if (!Object.is(a[i], b[i])) return false;
  return true;
}
