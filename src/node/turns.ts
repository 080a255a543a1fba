/**
 * Everybody's turn: what reads or writes much is a generator that yields every few milliseconds, and here is what happens then. Else
 * one request would keep all others waiting, and a node whose event loop stands still looks dead to its peers.
 */
import { soon } from '../system/timers.ts';

/** Resolves in the next turn of the event loop, when what had come by now has been seen to. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => soon(resolve));

/** What `work` returns in the end, a turn for each step. Throws what it throws, and the signal's reason. */
export async function inTurns<Result>(work: Generator<void, Result>, signal: AbortSignal | undefined): Promise<Result> {
  for (;;) {
    signal?.throwIfAborted();
    const step = work.next();
    if (step.done === true) return step.value;
    await nextTurn();
  }
}
