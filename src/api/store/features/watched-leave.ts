/**
 * A member's departure from its cluster that goes on for as long as data moves, up to `LEAVE_MS_MAX`.
 * src/api/diagnosis/leave-progress.ts decides when it has stalled.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { SpacesWait } from '../../../runtime/spaces/operator.ts';
import { type Departure, LEAVE_MS_MAX, LEAVE_STALL_MS, LeaveProgress } from '../../diagnosis/leave-progress.ts';

const SAMPLE_MS = 1_000;

export interface WatchedLeave {
  readonly signal: AbortSignal | undefined;
  /** Returns undefined once the node is closing. */
  readonly look: () => Departure | undefined;
}

/** Runs `leave`, and aborts it with `LeaveFailed` once it has stalled. */
export async function leaveWhileMoving(
  { signal, look }: WatchedLeave,
  leave: (options: SpacesWait) => Promise<void>,
): Promise<void> {
  const stalled = new AbortController();
  const progress = new LeaveProgress(LEAVE_STALL_MS, performance.now());
  const timer = setInterval(() => {
    const departure = look();
    const stall = departure && progress.sample(departure, performance.now());
    if (stall !== undefined)
      stalled.abort(new HearsayError('LeaveFailed', stall.message, { timeoutMs: stall.timeoutMs }));
  }, SAMPLE_MS);
  try {
    await leave({ timeoutMs: LEAVE_MS_MAX, signal: AbortSignal.any([stalled.signal, ...(signal ? [signal] : [])]) });
  } finally {
    clearInterval(timer);
  }
}
