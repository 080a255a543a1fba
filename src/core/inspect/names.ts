/**
 * Converts between paths and the names of keys and fields, also for corrupt paths. Watches and exports need this, so a
 * page loads it at once. The rest of place.ts loads with the inspector.
 */
import { fromByteString } from '../../../crdts/encoding/bytes.ts';
import {
  endOfName,
  fieldPrefix,
  keyPrefix,
  nameAt,
  type ParsedPath,
  type Path,
  typed,
  typeOf,
} from '../../../crdts/encoding/path.ts';

/** Returns the path prefix of everything under a key or a nested field. Throws `PathTooLong`, `InvalidValue`. */
export function prefixOf(key: string, fields: readonly string[]): Path {
  return fields.reduce((prefix, field) => fieldPrefix(typed(prefix, 'map'), field), keyPrefix(key));
}

/** Returns whatever can be decoded from a corrupt path. */
export function placeOfCorrupt(path: Path): { readonly key: string; readonly type: ParsedPath['type'] } {
  const key = nameOfCorrupt(path);
  try {
    return { key, type: typeOf(path) };
  } catch {
    return { key, type: 'register' };
  }
}

/** Returns the name at offset `at` of a corrupt path. Invalid UTF-8 becomes replacement characters. */
export function nameOfCorrupt(path: Path, at = 0): string {
  try {
    return nameAt(path, at);
  } catch {
    return new TextDecoder().decode(fromByteString(path.slice(at + 1, endOfName(path, at) - 1)));
  }
}
