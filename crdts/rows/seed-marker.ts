/**
 * The marker of a seeded row: the register under the key `<row>/~seed`. It is outside the row's map, so deletes and purges of
 * every release leave it. docs/internals/decisions/0045-seeds.md gives the reasons.
 *
 * Each seed adds one dot to the marker and then one to the row's `id`, with the same timestamp. A delete hides only the ids that
 * it has seen. So a marker without its id proves a delete, also after the tombstones are collected:
 *
 *     Ann seeds                    markers: A      ids: A
 *     Ann deletes the row          markers: A      ids: none
 *     Bob seeds before he syncs    markers: A, B   ids: B        B has outlived a delete
 *
 * A seed's marker holds random text, so that a member's compensating value of it is recognised as a copy. The marker of a row that existed
 * before its first seed holds the timestamp of that row's id.
 *
 * A restored row is kept whatever its ids are, because a restore may bring back only one of two seeds that were deleted apart.
 *
 * Invariant: an id that `insert`, an undo, an import or a move has written is no seed's, so it always keeps its row.
 *
 * To *seed* a row is to write it as a starter row, which every device may do independently
 * (src/app/collections/seeds/seed-edits.ts). The marker's key and values are stored, so they must not change.
 */
import type { Actor } from '../causality/dot.ts';
import { keyPrefix, nameAt, type Path, typed, typeOf } from '../encoding/path.ts';
import { type Entry, ofKind } from '../records/record.ts';
import { spansOf } from '../types/counter-undo.ts';
import { decodeValue } from '../types/register.ts';
import { unlessMalformed } from '../errors/corruption.ts';
import { hasCode } from '../errors/error.ts';
import { ID_SUFFIX, TRASHED_SUFFIX } from './row-layout.ts';

export const MARKER_KEY_END = '/~seed';

/** The writer of the addition that all seeds name. No replica has this actor. It is stored, so it must never change. */
export const SEED_ACTOR = '~seed\0\0\0' as Actor;

/** Returns undefined if the row's key is too long to have a marker. */
export function markerPathOf(map: Path): Path | undefined {
  try {
    return typed(keyPrefix(nameAt(map, 0) + MARKER_KEY_END), 'register');
  } catch (error) {
    if (hasCode(error, ['PathTooLong'])) return undefined;
    throw error;
  }
}

/** True if the row has an `id` only because a seed has not seen its delete. Such a row counts as deleted. */
export function hasOutlivedDelete(records: { entries(path: Path): readonly Entry[] }, map: Path): boolean {
  const path = markerPathOf(map);
  const markers = path === undefined ? [] : ofKind(records.entries(path), 'live');
  if (markers.length < 2 || isRestored(records.entries(map + TRASHED_SUFFIX))) return false;
  const ids = ofKind(records.entries(map + ID_SUFFIX), 'live');
  const seeds = markers.filter(({ body }) => typeof valueOf(body) === 'string');
  return ids.length > 0 && ids.every((id) => seeds.some((seed) => isIdOf(seed, id))) && lacksAnId(markers, ids);
}

/** True if the entry is a marker, or the id or a counter's amount that a seed has written. Its other values are defaults. */
export function isOfSeed(records: { entries(path: Path): readonly Entry[] }, path: Path, entry: Entry): boolean {
  const key = nameAt(path, 0);
  if (key.endsWith(MARKER_KEY_END) && path === typed(keyPrefix(key), 'register')) return true;
  if (typeOf(path) === 'counter') {
    const before = records.entries(path).filter(({ actor, n }) => actor === entry.actor && n === entry.n - 1);
    // An undo may restore a seed's amount together with a user's.
    const { counted } = spansOf([...before, entry]);
    return counted.length > 0 && counted.every(([actor]) => actor === SEED_ACTOR);
  }
  const marker = path.endsWith(ID_SUFFIX) ? markerPathOf(path) : undefined;
  return (
    marker !== undefined && records.entries(marker).some((seed) => seed.actor === entry.actor && isIdOf(seed, entry))
  );
}

/** Members ask this in the middle of a join, where a corrupt value must not throw. */
const valueOf = (body: Uint8Array): unknown => unlessMalformed(() => decodeValue(body));

const isRestored = (trashed: readonly Entry[]): boolean =>
  ofKind(trashed, 'live').some(({ body }) => valueOf(body) === false);

/** An import or a move may copy both records in one batch. It writes them in the order of their keys, so the id comes first. */
const isIdOf = (seed: Entry, id: Entry): boolean => id.time === seed.time && (id.actor !== seed.actor || id.n > seed.n);

/** Two devices may seed at the same timestamp, so each marker needs an id of its own. */
function lacksAnId(markers: readonly Entry[], ids: readonly Entry[]): boolean {
  const unclaimed = ids.map(({ time }) => time);
  for (const [value, time] of new Map(markers.map(({ body, time }) => [valueOf(body), time]))) {
    if (typeof value !== 'string') {
      if (ids.every((id) => id.time !== value)) return true;
      continue;
    }
    if (!unclaimed.includes(time)) return true;
    unclaimed.splice(unclaimed.indexOf(time), 1);
  }
  return false;
}
