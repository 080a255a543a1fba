/**
 * Measures how long an upload has been stuck at one event. An upload sends events in order, so it makes progress
 * exactly when the first event that it still has to send changes.
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';

/** The upload has been stuck at `dot` since `sinceMs`, in monotonic time. */
export interface Wait {
  readonly dot: Dot;
  readonly sinceMs: number;
}

/** Returns `earlier` if it is a wait at the same dot. Otherwise there was progress, and a new wait starts now. */
export const waitFor = (dot: Dot, earlier: Wait | null, nowMs: number): Wait =>
  earlier?.dot.actor === dot.actor && earlier.dot.n === dot.n ? earlier : { dot, sinceMs: nowMs };
