/** The names under which a browser keeps a store's named spaces. `open({ space })` and `store.space` use the same ones. */
import { checkSpaceName, isSpaceName } from '../../core/cluster/space-name.ts';

/** Earlier builds refuse a store's name of more than 64 characters, so they can never open a longer one. */
const NAME_CHARS_MIN = 65;

const prefixOf = (name: string): string => `${JSON.stringify(name)}, space `;

/** Returns the name of a space's database, tab election and channels. Throws `InvalidSpace`. */
export function nameInSpace(name: string, space: unknown): string {
  checkSpaceName(space);
  return (prefixOf(name) + JSON.stringify(space)).padEnd(NAME_CHARS_MIN, '.');
}

/** Returns the spaces of the store `name` to which these databases or keys of `localStorage` belong. */
export function spacesAmong(name: string, places: readonly string[]): string[] {
  const prefix = prefixOf(name);
  const spaces = places.flatMap((place) => {
    const rest = /^hearsay(?: files| agreed)?: (.*)/s.exec(place)?.[1] ?? '';
    const quoted = rest.startsWith(prefix) && /^"(?:[^"\\\p{Cc}]|\\["\\])*"/u.exec(rest.slice(prefix.length))?.[0];
    const space: unknown = quoted && JSON.parse(quoted);
    return isSpaceName(space) && rest.startsWith(nameInSpace(name, space)) ? [space] : [];
  });
  return [...new Set(spaces)];
}
