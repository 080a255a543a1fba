/**
 * Toggle: an on/off state, used for flags and for each element of a set. There are two kinds, which resolve a
 * concurrent on and off differently.
 *
 *     on-wins  (enable-wins flag, add-wins set)        on: a live dot; off: a tombstone that replaces the ons seen
 *     off-wins (disable-wins flag, remove-wins set)    on and off are both live dots; on only if no dot says off
 *
 *     A: off, B: on, concurrently      on-wins: on      off-wins: off, until a replica that saw both turns it on
 *
 * Either operation replaces every dot that it has seen. Off-wins has a cost: an off must stay as a payload forever,
 * because a concurrent on may arrive after any delay.
 *
 * Source: Bieniusa et al., *An optimized conflict-free replicated set* (2012); Shapiro et al. (2011), §3.3.
 */
import type { Edit } from '../records.ts';
import type { Path } from '../path.ts';
import { type Entry, liveEntries, NO_BYTES } from '../record.ts';
import { overwrite, removeRecord } from './register.ts';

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
export const turnOffForGood = (path: Path): Edit => overwrite(path, OFF, 0);
