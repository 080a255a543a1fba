/** The options and results of a space's reads that the store and the HTTP API share. */
import type { TypeName } from '../../../crdts/encoding/path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';

export interface Copies {
  /** The number of values and tombstones under the key. */
  readonly events: number;
  /** Ids of the members that have stored all of them durably. */
  readonly holders: readonly string[];
  /** Ids of the remaining members. */
  readonly missing: readonly string[];
}

export interface WatchOptions {
  /**
   * Where to start. Pass the `clock` of an earlier item to resume with everything that has changed since, including
   * deletes. Pass `'start'` to list all existing data first. Default: only future changes.
   */
  readonly since?: string | undefined;
  /** Ends the iteration when aborted. */
  readonly signal?: AbortSignal | undefined;
  /**
   * How many changed paths to buffer for a slow reader, 1–1,000,000. Each uses up to 1 KiB. If the buffer overflows,
   * the watch catches up from the index. Default: 1,024.
   */
  readonly bufferMax?: number | undefined;
}

/** The current state of a record that changed. The same state may be delivered twice. */
export interface WatchChange {
  readonly type: Exclude<TypeName, 'map'> | 'stock';
  readonly key: string;
  /** The path through nested maps, outermost field first. Empty for a value directly under the key. */
  readonly fields: readonly string[];
  /** For a set: the element that was added or removed. */
  readonly element?: Value;
  /** False if the value was deleted, removed, reset or disabled, or has expired. */
  readonly isPresent: boolean;
  /**
   * An opaque string that is equal for equal states of one record. A feed with many readers can use it to encode each
   * state only once.
   */
  readonly state: string;
  /**
   * A register's value, a counter's sum or a stock's amount (a bigint beyond ±(2^53 − 1)), or true for a flag or set
   * element. Absent if `isPresent` is false. Reading it throws `RecordDamaged` if the stored value is corrupt.
   */
  readonly value?: Value;
  /**
   * Pass this as `since` to resume, on any node of the cluster. No later change is missed, but some may be repeated.
   */
  readonly clock: string;
}

/**
 * Starts a full listing, which lasts until `listing-ends`. A watch sends one for `since: 'start'`, or if `since` is so
 * old that later tombstones have been garbage-collected. Anything under the prefix that the listing omits does not
 * exist in this store. A leaf also sends one after it has evicted keys, which still exist on the members.
 */
export interface ListingBegins {
  readonly type: 'listing-begins';
  readonly clock: string;
}

export interface ListingEnds {
  readonly type: 'listing-ends';
  readonly clock: string;
}

export type WatchItem = WatchChange | ListingBegins | ListingEnds;
