/** Builds and recognises the path of a key's deadline (deadline.ts). */
import { endOfName, type Path } from './path.ts';

/** The flag in the key's map that has the deadline. */
export const DEADLINE_FIELD = '~key-ttl';

const SUFFIX: Path = `m0${DEADLINE_FIELD}\0f`;

/** `key` is the prefix of a key. The result may be too long to write. */
export const deadlinePath = (key: Path): Path => key + SUFFIX;

export const isDeadlinePath = (path: Path): boolean =>
  path.endsWith(SUFFIX) && endOfName(path, 0) === path.length - SUFFIX.length;
