/** Where a key has the marks of its deletes (mark.ts): in a register of its map. The path is stored, so it must not change. */
import { endOfName, fieldPrefix, type Path, SYSTEM, TYPE_BYTES, typed } from '../encoding/path.ts';

/** It is no longer than `id`, so that every row has room for it. */
export const MARK = '~d';

/** After the prefix of the key. */
export const MARK_SUFFIX: Path = typed(fieldPrefix(TYPE_BYTES.map, MARK), 'register');

/** Only a row and the keys under it have marks, and all those have a slash. */
export const isMarkPath = (path: Path): boolean =>
  path.endsWith(MARK_SUFFIX) && endOfName(path, 0) === path.length - MARK_SUFFIX.length && mayBeMarked(path);

/** Whether the key of this path or prefix has a slash. */
export const mayBeMarked = (path: Path): boolean => path[0] !== SYSTEM && path.lastIndexOf('/', path.indexOf('\0')) > 0;
