/**
 * Connects a live value to React. All other hooks that read data are built on it.
 *
 * An inline `where` or `select` function is new in every render, and so yields a new result. If that result were
 * returned, an effect that depends on it and sets state would loop. So a result that has the same items or fields as
 * the one on the screen is replaced by that one.
 */
import { useEffect, useMemo, useRef, useSyncExternalStore } from 'react';
import type { Live } from '../live/index.ts';
import { viewOf } from '../live/view.ts';

/**
 * Returns the current value of `live`, and renders the component again when it changes. With `select`, returns that
 * part of the value, and renders again only when the part changes. Arrays and plain objects are compared one level deep.
 */
export function useLive<T>(live: Live<T>): T;
export function useLive<T, Part>(live: Live<T>, select: (value: T) => Part): Part;
export function useLive<T>(given: Live<T>, select?: (value: T) => unknown): unknown {
  const live = viewOf(given);
  const shown = useRef<unknown>(undefined);
  const get = useMemo(() => {
    let last: { readonly value: T; readonly part: unknown } | undefined;
    return (): unknown => {
      const value = live.get();
      if (last !== undefined && Object.is(last.value, value)) return last.part;
      const part = select === undefined ? value : select(value);
      const before = last === undefined ? shown.current : last.part;
      // One live value changes only when its content does, so a long array need not be compared.
      const mayRepeat = last === undefined || select !== undefined;
      last = { value, part: mayRepeat && isShallowEqual(before, part) ? before : part };
      return last.part;
    };
  }, [live, select]);
  const part = useSyncExternalStore(live.subscribe, get, get);
  useEffect(() => void (shown.current = part), [part]);
  return part;
}

function isShallowEqual(a: unknown, b: unknown): boolean {
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, i) => Object.is(item, b[i]));
  if (!isPlain(a) || !isPlain(b)) return false;
  const keys = Object.keys(a);
  return (
    keys.length === Object.keys(b).length && keys.every((key) => Object.hasOwn(b, key) && Object.is(a[key], b[key]))
  );
}

const isPlain = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));
