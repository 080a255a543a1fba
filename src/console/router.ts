/**
 * Routes live after the `#`, so the console works under any path prefix and keys never reach a proxy's log as page
 * addresses. `#/data?prefix=user%3A` is the page `data` with the parameter `prefix`.
 */
import { useEffect, useState } from 'preact/hooks';

export type Params = Readonly<Record<string, string | undefined>>;

export interface Route {
  readonly page: string;
  readonly params: Params;
}

/** What every page component receives. */
export interface PageProps {
  readonly params: Params;
}

export function routeOf(hash: string): Route {
  const [, page = '', query = ''] = /^#?\/?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  return { page, params: Object.fromEntries(new URLSearchParams(query)) };
}

/**
 * Returns the `href` of a page. Undefined parameters are omitted; empty ones are kept, because a key can be empty.
 * The current `space` is kept unless `params` has that name.
 */
export function hrefOf(page: string, params: Params = {}): string {
  const { space } = routeOf(globalThis.location?.hash ?? '').params;
  const defined = Object.entries({ space, ...params }).filter(
    (entry): entry is [string, string] => entry[1] !== undefined,
  );
  return `#/${page}${defined.length === 0 ? '' : `?${new URLSearchParams(defined).toString()}`}`;
}

/** `isReplacing` adds no history entry, which suits a filter that changes with each keystroke. */
export function navigate(page: string, params?: Params, { isReplacing = false } = {}): void {
  location[isReplacing ? 'replace' : 'assign'](hrefOf(page, params));
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = (): void => setHash(location.hash);
    addEventListener('hashchange', update);
    update();
    return () => removeEventListener('hashchange', update);
  }, []);
  return routeOf(hash);
}
