/**
 * What the packed layout applies to: which store formats (../lmdb/format.ts), and which two kinds of key (crdts/engine/key-layout.ts,
 * crdts/encoding/path.ts). Either kind may follow the prefix of a space's copy (src/core/spaces/keys.ts).
 *
 *     r shard "0" name 00 "m" …      a record of a map
 *     i shard dot                    a group of the dot index
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';

export const isPackedFormat = (format: string): boolean => format === 'hearsay 7' || format === 'hearsay 8';

const [COPIES, RECORDS, GROUPS, TEXT, MAP] = ['S', 'r', 'i', '0', 'm'].map((letter) => letter.charCodeAt(0));
const COPY_PREFIX_BYTES = 7;
/** The letter of the kind, and the shard number. */
const KIND_BYTES = 3;

const kindAt = (key: Key): number => (key.charCodeAt(0) === COPIES ? COPY_PREFIX_BYTES : 0);

/** Returns the part of `key` that all records of its outermost map share, or undefined if it is in no map. */
export function mapKeyOf(key: Key): Key | undefined {
  const at = kindAt(key);
  if (key.charCodeAt(at) !== RECORDS || key.charCodeAt(at + KIND_BYTES) !== TEXT) return undefined;
  const typeAt = key.indexOf('\0', at + KIND_BYTES) + 1;
  return typeAt > 0 && key.charCodeAt(typeAt) === MAP ? key.slice(0, typeAt + 1) : undefined;
}

export const isGroupKey = (key: Key): boolean => key.charCodeAt(kindAt(key)) === GROUPS;

/** Returns the path in the key of a record. */
export const pathOfKey = (key: Key): Path => key.slice(kindAt(key) + KIND_BYTES);
