/**
 * Makes `close` wait until the connected peers have the last writes. A push waits for the acknowledgement of the one before it,
 * so without this those writes would arrive only after the next start. A close waits for nothing if the peers have them all.
 */
import { Waiters } from '../../../platform/system/waiters.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { Feature } from './feature.ts';

/** The longest wait without progress. It allows for a distant peer's round trip and commit, and is all that a frozen peer costs. */
const STALL_MS = 1_000;

/** The longest wait in all is this many times `STALL_MS`. */
const WAITS_MAX = 3;

export function lastWrites(space: LocalSpace): Feature {
  const { node, replica } = space;
  const waiters = new Waiters<() => number>();
  const wait = async (countLacking: () => number): Promise<void> => {
    await node.flushUnlessStalled().catch(() => {});
    for (let waits = 0, before = Infinity; waits < WAITS_MAX && node.state === 'closing'; waits++) {
      const count = countLacking();
      if (count === 0 || count >= before) return;
      before = count;
      await waiters.wait(countLacking, { timeoutMs: STALL_MS }, () => new Error('late')).catch(() => {});
    }
  };
  let waiting: Promise<void> | undefined;
  const deliver = (): Promise<void> | undefined => {
    if (waiting !== undefined || node.state !== 'closing' || space.closing.isDiscarded) return waiting;
    const countLacking = replica.markLastWrites();
    return countLacking() === 0 ? undefined : (waiting = wait(countLacking));
  };
  return {
    moved() {
      if (waiters.size > 0)
        for (const countLacking of waiters.keys()) if (countLacking() === 0) waiters.resolve(countLacking);
      return false;
    },
    deliver,
    close: deliver,
  };
}
