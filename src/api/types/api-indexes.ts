/**
 * How a client reads the indexes of a collection from a member. The member only returns ranges of stored entries. The client
 * chooses the ranges and decodes the entries, with the code of a store (src/app/collections/indexes/remote-finder.ts).
 *
 * `IndexRequest` and `IndexAnswer` are the JSON of `POST /v1/index`, so their field names must not change.
 * src/app/collections/indexes/keys.ts explains the *parts* and *kinds* of an entry.
 */

export interface IndexRequest {
  /** That of the client's definition (src/app/collections/indexes/signature.ts). It also covers the format of the entries. */
  readonly signature: string;
  /** The keys are byte strings: the number of the index, then the parts of an entry. */
  readonly ranges: readonly { readonly start: string; readonly end: string }[];
  /** Finds the rows that have a word with each prefix, in the order of their ids, from the id `from` on. */
  readonly words?: { readonly prefixes: readonly string[]; readonly from?: string | undefined };
  readonly reverse: boolean;
  /** For each range, and for `words`. */
  readonly limit: number;
}

/** It describes one instant. */
export interface IndexAnswer {
  /** For each range. */
  readonly entries: readonly (readonly (readonly [key: string, kinds: string])[])[];
  /** The ids for `words`. */
  readonly found: readonly string[];
  /** The rows whose entries are missing or may be wrong. */
  readonly unindexed: readonly string[];
  /** The defaults that entries were made from. */
  readonly defaults: readonly (readonly [name: string, encoded: string])[];
}

/** What one request may read. A range counts as an entry too. */
export const INDEX_ENTRIES_MAX = 50_000;
export const INDEX_RANGES_MAX = 10_000;

export interface ApiIndexes {
  /** `prefix` is that of the rows' keys. Returns undefined if there is no such index yet, or the answer would be too large. */
  read(prefix: string, request: IndexRequest): IndexAnswer | undefined;
}
