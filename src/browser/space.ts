/** What only a page that is opened with `space` needs. `open` loads it on demand. */
import { checkSpaceName } from '../core/cluster/space-name.ts';

export { leafSpaceOf } from '../api/store/features/in-space.ts';

/** Earlier builds refuse a store's name of more than 64 characters, so they can never open a longer one. */
const NAME_CHARS_MIN = 65;

/** Returns the name of a space's database, tab election and channels. Throws `InvalidSpace`. */
export function nameInSpace(name: string, space: unknown): string {
  checkSpaceName(space);
  return `${JSON.stringify(name)}, space ${JSON.stringify(space)}`.padEnd(NAME_CHARS_MIN, '.');
}
