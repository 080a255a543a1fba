/**
 * The keys under which the engine stores a replica.
 *
 * Each key starts with a letter for its kind and a two-byte shard number, which is 0. A named space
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
 */
import type { Path } from '../encoding/path.ts';

/** Sorts after every path, since paths start with `SYSTEM` or a text tag. */
export const PATHS_END: Path = '\xff';

/** Sorts after every key. */
export const KEYS_END = '\u0100';

/** Returns the start of the keys of one kind. */
export const kindPrefix = (letter: string, shard: number): string =>
  letter + String.fromCharCode(shard >> 8, shard & 0xff);
