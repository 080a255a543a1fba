/**
 * Toggle: an on/off state, used for flags and for each element of a set. There are two kinds, which differ in the
 * result when one replica turns the toggle on while another turns it off:
 *
 * - On-wins (enable-wins flag, add-wins set). Turning on writes a live dot, and turning off writes a tombstone. The
 *   toggle is on if there is any live dot, so the concurrent "on" wins.
 * - Off-wins (disable-wins flag, remove-wins set). Both operations write a live dot, whose payload says "on" or "off".
 *   The toggle is on only if no dot says "off". So the concurrent "off" wins, until a replica that has seen both turns
 *   the toggle on.
 *
 * `isOn` reads both kinds alike, so a dot that says off also wins in an on-wins flag. A stock's seal relies on that
 * (stocks/stock-records.ts).
 *
 * Either operation replaces every dot that it has seen. Off-wins has a cost: unlike a tombstone, an "off" dot is never
 * collected, because a concurrent "on" may arrive after any delay.
 *
 * Source: Bieniusa et al., *An optimized conflict-free replicated set* (2012); Shapiro et al. (2011), §3.3.
 */
import type { Edit } from '../records/records.ts';
import type { Path } from '../encoding/path.ts';
import { type Entry, liveEntries, NO_BYTES } from '../records/record.ts';
import { overwrite, removeRecord } from './register.ts';

/** The stored payload of a dot that says off. One that says on has an empty payload. */
const OFF = Uint8Array.of(0);

/** For off-wins: returns true if the dot says off. */
export const isOff = (entry: Entry): boolean => entry.body.length > 0;

/** For both kinds: returns true if there are live dots and none of them says off. */
export function isOn(entries: readonly Entry[], nowMs: number): boolean {
  const live = liveEntries(entries, nowMs);
  return live.length > 0 && !live.some(isOff);
}

/**
 * `expires` is a wall clock time in ms, or 0 for never. With off-wins, an expired on leaves no dot, which reads as off.
 */
export const turnOn = (path: Path, expires: number): Edit => overwrite(path, NO_BYTES, expires);

/** For on-wins: writes a tombstone, or nothing if the toggle is already off. */
export const turnOff = removeRecord;

/**
 * For off-wins: writes a live dot that says off. It does so even if the record is empty, because a concurrent on must
 * lose.
 */
export const turnOffPermanently = (path: Path): Edit => overwrite(path, OFF, 0);
