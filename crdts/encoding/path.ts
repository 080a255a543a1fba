/**
 * A path is the location of a value, encoded as an order-preserving byte string. It consists of encoded names and
 * values (`text(…)`, `value(…)`) and of letters for types, such as `r` for register, `s` for set and `m` for map:
 *
 *     register "a"                                         text(a) r
 *     element "x" of the set "tags"                        text(tags) s value(x)
 *     the same, if "tags" is a field of the map "user:1"   text(user:1) m text(tags) s value(x)
 *
 * The type is part of the path, so two types never clash under one name. The contents of a set or map are the range of
 * all paths that start with its own. The encoding of a name or value marks its own end (value.ts), so none is a prefix
 * of another.
 *
 * Paths that start with `SYSTEM` hold the store's own data, such as which node an actor belongs to. They are not user
 * keys.
 *
 * Paths are stored and sent to peers as they are, so this layout and the letters in `TYPE_BYTES` cannot change.
 */
import { fromByteString, Reader, refuseUnless, Writer } from './bytes.ts';
import { overLimit } from '../errors/error.ts';
import { invalid, readText, readValue, type Value, writeText, writeValue } from './value.ts';

export type Path = string;

/** The type byte in paths. Letters, so that a path is readable in a dump. */
export const TYPE_BYTES = {
  register: 'r',
  counter: 'c',
  flag: 'f',
  'flag-disable-wins': 'F',
  set: 's',
  'set-remove-wins': 'S',
  map: 'm',
} as const;

export type TypeName = keyof typeof TYPE_BYTES;

/** By type byte. */
const TYPES = new Map(Object.entries(TYPE_BYTES).map(([name, letter]) => [letter.charCodeAt(0), name as TypeName]));

/**
 * Writes to longer paths are rejected. With our key prefixes added, they would exceed the key limit of some storage
 * backends.
 */
export const PATH_BYTES_MAX = 1024;

/** Returns the type for a type byte. Throws `Malformed` if there is none. */
export function typeNameOf(byte: number): TypeName {
  const type = TYPES.get(byte);
  refuseUnless(type !== undefined, PATH);
  return type;
}

export const SYSTEM: Path = '\x01';

const writer = new Writer();
/** Names the input in `Malformed` errors. */
const PATH = 'a path';

const PLAIN = /^[\x02-\x7f]*$/;

/** Whether a name is written in a path as it is. */
export const isPlainName = (text: string): boolean => PLAIN.test(text);

const textPart = (text: string): Path => {
  if (typeof text !== 'string') throw invalid(`a name of type ${typeof text}`);
  // Fast path for ASCII, which most keys are. The result matches `writeText`: '0' is the text tag.
  if (PLAIN.test(text)) return `0${text}\0`;
  writeText(writer.reset(), text);
  return writer.finishString();
};

/** Throws `PathTooLong`. */
export const checkedPath = (path: Path): Path => {
  if (path.length <= PATH_BYTES_MAX) return path;
  throw overLimit('PathTooLong', 'Path size in bytes', PATH_BYTES_MAX, 'use shorter names');
};

/** Returns the prefix of everything under a key, of any type. */
export const keyPrefix = (key: string): Path => fieldPrefix('', key);

/**
 * Appends a type to the prefix of a key or field. The result is a record path for registers, counters and flags, and a
 * container prefix otherwise.
 */
export const typed = (prefix: Path, type: TypeName): Path => checkedPath(prefix + TYPE_BYTES[type]);

/** Returns the prefix of everything under a map field. If `map` is '', `field` is a key. */
export const fieldPrefix = (map: Path, field: string): Path => checkedPath(map + textPart(field));

/** Returns the record path of a set element. */
export function elementPath(set: Path, element: Value): Path {
  writeValue(writer.reset(), element);
  return checkedPath(set + writer.finishString());
}

/**
 * Returns the exclusive end of the range of paths that start with `prefix`, which may be a whole path. This works
 * because no part, type or text continues with 0xff. Other keys of a store may, so use `endOfKeys` for them.
 */
export const endOfPrefix = (prefix: Path): Path => `${prefix}\xff`;

/**
 * Stands for the end of a key, so a key prefix that ends with it selects only that key. It is a noncharacter, which
 * Unicode reserves for internal use. Leaves store it in their list of prefixes, so it cannot change.
 */
export const KEY_END = '\ufdd0';

/** Returns the path prefix of all user keys that start with `text`. '' selects all keys. */
export const keysPrefix = (text: string): Path =>
  typeof text === 'string' && text.endsWith(KEY_END) ? textPart(text.slice(0, -1)) : textPart(text).slice(0, -1);

/** Returns the path range of all user keys that start with `text`. */
export function keyRange(text: string): { start: Path; end: Path } {
  const start = keysPrefix(text);
  return { start, end: endOfPrefix(start) };
}

/**
 * Returns the end of the name that starts at `at`. Text ends at its first zero, because zeros inside it are escaped.
 */
export const endOfName = (path: Path, at: number): number => path.indexOf('\0', at) + 1;

/** Returns the prefix of the key that has this record. */
export const keyPrefixOf = (path: Path): Path => path.slice(0, endOfName(path, 0));

/** Returns the name that starts at `at`. */
export function nameAt(path: Path, at: number): string {
  const text = path.slice(at + 1, path.indexOf('\0', at));
  // Fast path for ASCII, as in `textPart`.
  return PLAIN.test(text) ? text : readText(new Reader(fromByteString(path), at));
}

/**
 * Returns the type of the record at `path` without parsing the whole path. Throws `Malformed` if it has no valid type.
 */
export function typeOf(path: Path, at = endOfName(path, 0)): ParsedPath['type'] {
  const type = typeNameOf(path.charCodeAt(at));
  return type === 'map' ? typeOf(path, endOfName(path, at)) : type;
}

export interface ParsedPath {
  readonly key: string;
  /** The names of the enclosing map fields, outermost first. */
  readonly fields: readonly string[];
  /** The type that the record belongs to. For a set element, this is the set's type. */
  readonly type: Exclude<TypeName, 'map'>;
  /** Present only for a set element. */
  readonly element?: Value;
}

/** Splits a record's path into its parts. Throws `Malformed` for any other string, including system paths. */
export function parsePath(path: Path): ParsedPath {
  const reader = new Reader(fromByteString(path));
  const key = readText(reader);
  const fields: string[] = [];
  for (;;) {
    const type = typeNameOf(reader.byte());
    if (type === 'map') {
      fields.push(readText(reader));
      continue;
    }
    const isElement = type === 'set' || type === 'set-remove-wins';
    const parsed = isElement ? { key, fields, type, element: readValue(reader) } : { key, fields, type };
    refuseUnless(reader.done, PATH);
    return parsed;
  }
}
