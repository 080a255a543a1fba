/** Builds and recognises the path of a key's deadline (deadline.ts). */
import { endOfName, type Path } from '../encoding/path.ts';

/** The flag in the key's map that has the deadline. */
export const DEADLINE_FIELD = '~key-ttl';

/** Its path after that of the map. */
export const DEADLINE_SUFFIX: Path = `0${DEADLINE_FIELD}\0f`;

const SUFFIX: Path = `m${DEADLINE_SUFFIX}`;

/** `key` is the prefix of a key. The result may be too long to write. */
export const deadlinePath = (key: Path): Path => key + SUFFIX;

export const isDeadlinePath = (path: Path): boolean =>
  path.endsWith(SUFFIX) && endOfName(path, 0) === path.length - SUFFIX.length;

/** Whether a removal of `prefix` must leave this record. The deadline is stored in the key's map, but it ends the other types too. */
export const outlivesRemovalOf = (prefix: Path, path: Path): boolean =>
  prefix.length > path.length - SUFFIX.length && isDeadlinePath(path);
