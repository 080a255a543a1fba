/**
 * The keys under which the engine stores a replica.
 *
 * Each key starts with a letter for its kind and two zero bytes. A named space
 * puts a prefix before these keys (src/core/spaces/keys.ts). A *row* is a record as it is stored.
 *
 *     r path → row            records
 *     n path …                the dots of large counters (large-counters.ts)
 *     i, d                    the dot index (dot-index.ts)
 *     g dot → ""              tombstones
 *     x expiry path → ""      records with a time to live
 *     e path → ""             rows whose causal context must be found again (`pathsKeptForContext`)
 *     s number → clock        shared causal contexts (shared-contexts.ts)
 *     c…                      the clock
 *     f…                      the GC watermarks: per actor, the highest dot whose tombstone may have been dropped
 *     u                       the next number for an `s` key, and the union of all causal contexts
 *     w                       a leaf's clocks from before it started to hold more prefixes (earlier-clocks.ts)
 *
 * Other modules have kinds of their own (src/core/sync/key-spaces.ts), and each reads the rest of its own keys. Code that
 * meets the keys of another module uses this file. test/quick/project/key-layout.test.ts checks that.
 */
import type { Path } from '../encoding/path.ts';
import type { Key } from '../ordered/store.ts';

/** Sorts after every path, since paths start with `SYSTEM` or a text tag. */
export const PATHS_END: Path = '\xff';

/** Sorts after every key. */
export const KEYS_END = '\u0100';

/** Returns the start of the keys of one kind. */
export const kindPrefix = (letter: string): string => `${letter}\0\0`;

/** The length of a `kindPrefix`. */
const KIND_BYTES = 3;
/** The length of a large counter's key after its path: a letter and an actor. */
const COUNTER_SUFFIX_BYTES = 9;

/** The start of the keys of records. */
export const RECORD_KEYS: Key = 'r\0\0';
export const EARLIER_CLOCKS_KEY: Key = 'w\0\0';
/** The sum over all records (src/core/replica/checks/contents.ts). */
export const FINGERPRINT_KEY: Key = 'k\0\0';
/** Present while the records are known not to match the fingerprint (src/core/repair/record-repair.ts). */
export const DEFICIT_KEY: Key = 'k\0\0o';

// ---------------------------------------------------------------- the keys of one replica

export const isRecordKey = (key: Key): boolean => key[0] === 'r';

/** Whether the key has some dots of a large counter. */
export const isCounterKey = (key: Key): boolean => key[0] === 'n';

/** Whether the key has a group of the dot index. */
export const isGroupKey = (key: Key): boolean => key[0] === 'i';

/** Whether the key holds a pending removal (src/core/replica/data/pending-removals.ts). */
export const isRemovalKey = (key: Key): boolean => key[0] === 'p';

export const pathOfRecordKey = (key: Key): Path => key.slice(KIND_BYTES);

export const pathOfCounterKey = (key: Key): Path => key.slice(KIND_BYTES, -COUNTER_SUFFIX_BYTES);

// ---------------------------------------------------------------- the keys of a disk, which may have copies of spaces

/** The letter `S` and the number of the copy. */
const COPY_PREFIX_BYTES = 7;

const kindAt = (key: Key): number => (key[0] === 'S' ? COPY_PREFIX_BYTES : 0);

/**
 * Returns the part of `key` that all records of its outermost map share, or undefined if it is in no map. Such a key is
 * `r 00 00 "0" name 00 "m" …` (crdts/encoding/path.ts).
 */
export function mapKeyOf(key: Key): Key | undefined {
  const at = kindAt(key);
  if (key[at] !== 'r' || key[at + KIND_BYTES] !== '0') return undefined;
  const typeAt = key.indexOf('\0', at + KIND_BYTES) + 1;
  return typeAt > 0 && key[typeAt] === 'm' ? key.slice(0, typeAt + 1) : undefined;
}

/** Like `pathOfRecordKey`, for a key that may be in a copy. */
export const pathOfKey = (key: Key): Path => key.slice(kindAt(key) + KIND_BYTES);
