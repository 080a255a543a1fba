/**
 * Moves the names of keys and spaces between a URL's path and its query. The client and the node share this file.
 *
 * Proxies rewrite paths. Under a path prefix, nginx decodes `%2F`, merges slashes and resolves `..`, so the key
 * `users/ann/../bob` would arrive as `users/bob`. Proxies leave the query alone, so such a name travels there, and `-`
 * takes its place in the path:
 *
 *     /v1/spaces/a%2Fb/keys/x%2F..%2Fy   ⇄   /v1/spaces/-/keys/-?space=a%2Fb&key=x%2F..%2Fy
 *
 * The route stays in the path, so a proxy's rules for routes still apply.
 */

const PLACEHOLDER = '-';

/** The routes that end in `{key}`. Agreed keys, leases and queues count as keys. */
const KEYED = 'keys|rows|stocks|files|documents|copies|explain|resolve|agreed|leases|queues';
const NAMED_PATH = new RegExp(`^/v1(?:/spaces/([^/]+))?(?:(/(?:${KEYED})/)(.+)|(/.*))?$`, 's');

/** A proxy that decodes the path without encoding it again changes these characters, or ends the path at them. */
const FRAGILE_CHARACTER = /[%?\\\p{Cc}]/u;
/** An empty, `.` or `..` part between slashes. */
const FRAGILE_PART = /(^|\/)\.{0,2}(\/|$)/;

interface Parts {
  /** Percent-encoded, as is `key`. */
  readonly space: string | undefined;
  readonly route: string;
  readonly key: string | undefined;
  /** The query's `name=value` pairs. */
  readonly pairs: readonly string[];
}

/** Moves the names that a proxy may change to the query. Returns undefined if `url`, a path and query, has none. */
export function namesIntoQuery(url: string): string | undefined {
  const parts = partsOf(url);
  if (parts === undefined) return undefined;
  const [space, key] = [decoded(parts.space), decoded(parts.key)];
  const movesSpace = space !== undefined && (space.includes('/') || FRAGILE_CHARACTER.test(space));
  const movesKey = key !== undefined && (FRAGILE_PART.test(key) || FRAGILE_CHARACTER.test(key));
  if (!movesSpace && !movesKey) return undefined;
  return urlOf({
    space: movesSpace ? PLACEHOLDER : parts.space,
    route: parts.route,
    key: movesKey ? PLACEHOLDER : parts.key,
    pairs: [
      ...(movesSpace ? [`space=${encodeURIComponent(space)}`] : []),
      // In a path, a leading `~` is an escape and not part of the key.
      ...(movesKey ? [`key=${encodeURIComponent(key.replace(/^~/, ''))}`] : []),
      ...parts.pairs,
    ],
  });
}

/** Returns `url` with each name in its place in the path. Other uses of `space` and `key` stay, and are rejected later. */
export function namesIntoPath(url: string): string {
  const parts = url.includes(`/${PLACEHOLDER}`) ? partsOf(url) : undefined;
  if (parts === undefined) return url;
  const pairs = [...parts.pairs];
  const take = (name: 'space' | 'key', escape: string): string | undefined => {
    const index = parts[name] === PLACEHOLDER ? pairs.findIndex((pair) => pair.startsWith(`${name}=`)) : -1;
    if (index < 0) return parts[name];
    const [pair = ''] = pairs.splice(index, 1);
    const value = pair.slice(name.length + 1).replaceAll('+', ' ');
    return escape + value.replace(/[ /?]/g, encodeURIComponent);
  };
  return urlOf({ space: take('space', ''), route: parts.route, key: take('key', '~'), pairs });
}

function partsOf(url: string): Parts | undefined {
  const mark = url.indexOf('?');
  const match = NAMED_PATH.exec(mark < 0 ? url : url.slice(0, mark));
  if (match === null) return undefined;
  const [, space, keyedRoute, key, otherRoute] = match;
  return { space, route: keyedRoute ?? otherRoute ?? '', key, pairs: mark < 0 ? [] : url.slice(mark + 1).split('&') };
}

function urlOf({ space, route, key = '', pairs }: Parts): string {
  const query = pairs.length === 0 ? '' : `?${pairs.join('&')}`;
  return `/v1${space === undefined ? '' : `/spaces/${space}`}${route}${key}${query}`;
}

/** Returns undefined for an invalid encoding, which the node rejects. */
function decoded(text: string | undefined): string | undefined {
  try {
    return text === undefined ? undefined : decodeURIComponent(text);
  } catch {
    return undefined;
  }
}
