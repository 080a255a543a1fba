/**
 * The stored keys of the indexes of collections. An *index set* holds the indexes of one definition. An *index manager*
 * writes its entries (src/app/collections/indexes/index-manager.ts), and the replica its stamp and its stale marks
 * (src/core/replica/data/index-sets.ts).
 *
 *     q                           the stamp: the hash of the clock, and the fingerprint
 *     q 0 set prefix → …          the head of a set. `set` is two bytes, and `prefix` the path prefix of the rows
 *     q set s name → ""           a stale mark. `name` is the rest of the row's key, as in its path
 *     q set e index parts → …     an entry. `index` is one byte
 *     q set r name → …            the list of a row's entries, by which they are deleted when the row changes
 *     q set w name → …            the same for its entries in the index of words
 *
 * These keys and their values are stored, so their formats must not change.
 */
import type { Key } from '../../../crdts/ordered/store.ts';

export const STAMP_KEY = 'q\0\0';
export const HEADS = 'q\0\0\0';
/** The offset of the path prefix in the key of a head. */
export const PREFIX_AT = 6;

/** A set with more marks is dropped. Reading that many rows takes a query about 200 ms. */
export const MARKS_MAX = 10_000;

/** Returns the prefix of a set's other keys. */
export const keysOfSet = (head: Key): Key => STAMP_KEY + head.slice(HEADS.length, PREFIX_AT);

/** The values that a manager writes start with a checksum. */
export const CHECKSUM_BYTES = 3;

/** A row in one index, or one element of its set: the parts of its key, and the kinds of its values (src/app/collections/indexes/keys.ts). */
export interface IndexEntry {
  readonly index: number;
  readonly parts: string;
  readonly kinds: string;
}

/** A row in the index of words. The parts of each entry are one of `words`, and `id`. */
export interface WordList {
  readonly index: number;
  readonly id: string;
  readonly words: readonly string[];
}

/** The work on words that a batch or a background step may still do. Its last row may overdraw it. */
export interface WordBudget {
  entriesLeft: number;
}

/** Reads a row's list of words: one byte for the index, the part of the id, and the part of each word. */
export function unpackWords(bytes: string): WordList {
  const [id = '', ...words] = bytes.slice(1).match(TEXT_PART) ?? [];
  return { index: bytes.charCodeAt(0), id, words };
}

/** A zero ends it, unless that is the second or third byte of a character (src/app/collections/indexes/keys.ts). */
const TEXT_PART = /(?:[\x01-\x7f]|[\x80-\xbf].|\xc0..)+\0/gs;

/**
 * Reads a row's list of entries. Each has two bytes for the length of its parts, the parts, the kinds, and a zero. The list begins with
 * one entry per index. The further elements of sets follow, and their kinds end with `@` and the number of their index. A release
 * without indexes of sets does not find those, and drops the index set.
 */
export function unpackEntries(bytes: string): IndexEntry[] {
  const entries: IndexEntry[] = [];
  for (let at = 0; at < bytes.length; ) {
    const middle = at + 2 + ((bytes.charCodeAt(at) << 8) | bytes.charCodeAt(at + 1));
    const end = bytes.indexOf('\0', middle);
    if (end < 0) return [];
    const [kinds = '', index = entries.length] = bytes.slice(middle, end).split('@');
    entries.push({ index: Number(index), parts: bytes.slice(at + 2, middle), kinds });
    at = end + 1;
  }
  return entries;
}

/** What the manager of a set does for the replica. */
export interface IndexKeeper {
  /** Updates the entries of these rows. New rows have none yet. It must not write records. */
  index(names: Iterable<string>, areNew: boolean): void;
  /** The suffixes of the fields on which entries depend (crdts/rows/row-edits.ts). */
  readonly fields: readonly string[];
}
