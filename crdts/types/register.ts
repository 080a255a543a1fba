/**
 * Register: one value. The last writer wins, and concurrently written values are kept until the next write.
 *
 *     A: set("tea")  ─┐ concurrent      get(): the value with the greater timestamp, say "coffee"
 *     B: set("coffee")┘                 conflicts(): ["coffee", "tea"]
 *     C, having seen both: set("mate")  get(): "mate", conflicts(): ["mate"], regardless of C's wall clock
 *
 * A write replaces every dot that it has seen, so timestamps only decide between concurrent writes. The greater dot
 * wins a tie. The payload is the value's canonical encoding. A delete leaves a tombstone, and a concurrent write
 * survives it.
 *
 * Source: Shapiro et al., *A comprehensive study of convergent and commutative replicated data types* (2011), §3.2 (MV-
 * and LWW-register).
 */
import { Reader, refuseUnless, toByteString, Writer } from '../encoding/bytes.ts';
import type { Edit } from '../records/records.ts';
import type { Path } from '../encoding/path.ts';
import { EMPTY_RECORD, type Entry, isExpired, liveEntries, NO_BYTES, ofKind, TOMBSTONE } from '../records/record.ts';
import { checkSize, readValue, type Value, writeValue } from '../encoding/value.ts';
import { isEntered, rankOf, RESTORED } from '../causality/timestamp.ts';

const writer = new Writer();

/** Encodes a value as a payload. Throws `InvalidValue`, `ValueTooDeep` or `ValueTooLarge`. */
export function encodeValue(value: Value): Uint8Array {
  writeValue(writer.reset(), value);
  checkSize(writer);
  return writer.finish();
}

/** Decodes a payload. Throws `Malformed`. */
export function decodeValue(payload: Uint8Array): Value {
  const reader = new Reader(payload);
  const value = readValue(reader);
  refuseUnless(reader.done, 'a value');
  return value;
}

/**
 * Sorts by descending rank, timestamp and dot. Every replica must use this order, or they show different winners. The
 * *rank* puts a value that a user has entered before one that an undo has restored, and that before a default
 * (crdts/causality/timestamp.ts).
 */
export const byPrecedence = (a: Entry, b: Entry): number =>
  rankOf(b.time) - rankOf(a.time) || b.time - a.time || b.n - a.n || (b.actor > a.actor ? 1 : -1);

/** Returns the dots that are in conflict, the winner first. That excludes losing defaults and repeated restores. */
export function rivals(entries: readonly Entry[], nowMs: number): Entry[] {
  const live = liveEntries(entries, nowMs).sort(byPrecedence);
  if (live.length < 2 || live.every(isEntered)) return live;
  const bodies = new Set<string>();
  return live.filter((entry, at) => {
    const isNew = bodies.size < bodies.add(toByteString(entry.body)).size;
    return at === 0 || isEntered(entry) || (isNew && rankOf(entry.time) === RESTORED);
  });
}

/**
 * Returns up to `limit` concurrent values, the winner first. There is one if there is no conflict, and none if the
 * register is empty.
 */
export const registerConflicts = (entries: readonly Entry[], nowMs: number, limit?: number): Value[] =>
  rivals(entries, nowMs)
    .slice(0, limit)
    .map(({ body }) => decodeValue(body));

export function registerValue(entries: readonly Entry[], nowMs: number): Value | undefined {
  let winner: Entry | undefined;
  if (isExpired(entries, nowMs)) return undefined;
  for (const entry of entries)
    if (entry.kind === 'live' && (winner === undefined || byPrecedence(entry, winner) < 0)) winner = entry;
  return winner && decodeValue(winner.body);
}

/** `expires` is the wall clock time in ms at which the value expires, or 0 for never. */
export const setRegister = (path: Path, value: Value, expires: number): Edit =>
  overwrite(path, encodeValue(value), expires);

/** The default write, for types without their own rule: replaces all dots seen with one live dot. */
export const overwrite = (path: Path, body: Uint8Array, expires: number): Edit => ({
  path,
  decide: () => ({ keep: EMPTY_RECORD.entries, kind: 'live', body, expires }),
});

/** Adds a live dot beside those seen, as a concurrent write would. */
export const addValue = (path: Path, body: Uint8Array, expires: number): Edit => ({
  path,
  isBeside: true,
  decide: (keep) => ({ keep, kind: 'live', body, expires }),
});

/** Replaces all dots seen with a tombstone, even if none is live, and even where off wins. */
export const writeTombstone = (path: Path): Edit => ({
  path,
  isTombstone: true,
  decide: () => ({ keep: [], kind: TOMBSTONE, body: NO_BYTES, expires: 0 }),
});

/** The default delete: replaces all dots seen with a tombstone. Creates no event if there is no live dot. */
export const removeRecord = (path: Path): Edit => ({
  path,
  decide: (seen) =>
    ofKind(seen, 'live').length > 0 ? { keep: [], kind: TOMBSTONE, body: NO_BYTES, expires: 0 } : null,
});
