/**
 * How a leaf's delete names the values that it has seen. Each name is the `expires` of one tombstone. It tells a member
 * whether the delete applies to a compensating value (src/core/replica/rules/compensation/values.ts). The names are
 * stored and sent with the tombstones, so every release must compute the same ones.
 *
 * A value's name is its timestamp. All restores of one value share theirs, so a restored value also gets a *dot name*:
 * 2^52 plus the CRC-32 of its actor and its decimal event number. That is no timestamp, so the two kinds cannot be confused.
 * A default gets none, which would double the tombstones of most rows. It follows the id of its row instead.
 */
import { fromByteString } from '../encoding/bytes.ts';
import { crc32 } from '../encoding/crc32.ts';
import { type Dot, NUMBERS_END } from '../causality/dot.ts';
import { isCounterPath } from '../engine/large-counters.ts';
import type { Path } from '../encoding/path.ts';
import type { Entry } from './record.ts';
import { rankOf, RESTORED } from '../causality/timestamp.ts';

/**
 * A delete has at most this many names of each of the two kinds. Together they fit the 32 events with which a member
 * compares a compensating value (`COMPARED_EVENTS_MAX`).
 */
const NAMES_MAX = 16;

export const dotNameOf = ({ actor, n }: Dot): number => NUMBERS_END + crc32(fromByteString(actor + n));

export const isDotName = (name: number): boolean => name >= NUMBERS_END;

/** Returns the newest timestamps of these live entries, oldest first, and then the dot names. */
export function deletedNames(path: Path, deleted: readonly Entry[]): number[] {
  const times = [...new Set(deleted.map(({ time }) => time))].sort((a, b) => a - b);
  if (isCounterPath(path)) return times.slice(-1);
  const restored = deleted.filter(({ time }) => rankOf(time) === RESTORED);
  return [...times.slice(-NAMES_MAX), ...restored.slice(-NAMES_MAX).map(dotNameOf)];
}
