/**
 * Cooperative scheduling. Long operations are generators that yield every few milliseconds, and this file runs them.
 * Otherwise one request would block all others, and a node with a blocked event loop looks dead to its peers.
 */
import { soon } from '../../platform/system/timers.ts';

/** Resolves in the next turn of the event loop, after pending input has been handled. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => soon(resolve));

/** Runs `work` one step per turn and returns its result. Throws the error of `work` or the signal's reason. */
export async function inTurns<Result>(work: Generator<void, Result>, signal: AbortSignal | undefined): Promise<Result> {
  for (;;) {
    signal?.throwIfAborted();
    const step = work.next();
    if (step.done === true) return step.value;
    await nextTurn();
  }
}
