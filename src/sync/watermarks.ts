/**
 * What floors are for. Whoever drops a ghost remembers up to where he did, per actor (Engine.dropGhost). A peer that lacks a dot
 * below its floor may have missed a delete which nobody can tell it any more: it has to be told what is still alive instead.
 *
 * Always true: floors only rise. One that is too high costs a slow round, one that is too low would bring back what was deleted.
 */
import type { Clock } from '../../crdts/clock.ts';

/** True when some dot of `missing` may have been a ghost that was dropped. */
export function isBelow(missing: Clock, watermarks: Clock): boolean {
  for (const actor of missing.actors()) {
    const first = missing.firstRun(actor, 0);
    if (first !== null && first.from <= watermarks.max(actor)) return true;
  }
  return false;
}
