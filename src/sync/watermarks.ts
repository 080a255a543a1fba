/**
 * GC watermarks. A replica that drops a tombstone records the highest dropped dot per actor (Engine.dropTombstone). A
 * peer that lacks a dot below the watermark may have missed a delete whose tombstone is gone. It needs a full
 * anti-entropy round, which lists the live dots.
 *
 * Invariant: watermarks only rise. One that is too high costs a full round. One that is too low would revive deleted
 * data.
 */
import type { Clock } from '../../crdts/clock.ts';

/** Whether some dot of `missing` may have been a tombstone that was dropped. */
export function isBelow(missing: Clock, watermarks: Clock): boolean {
  for (const actor of missing.actors()) {
    const first = missing.firstRun(actor, 0);
    if (first !== null && first.from <= watermarks.max(actor)) return true;
  }
  return false;
}
