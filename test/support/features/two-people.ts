/**
 * The keystrokes of two people who edit one text concurrently (bench/crdts/editing.ts).
 */
import { madeUpTrace, realTrace, type Trace } from '../../../bench/crdts/editing.ts';

/** Generated if the recording is missing. */
export const TWO_PEOPLE: Trace = realTrace('two-people') ?? madeUpTrace(1, 2, 3_000);

export interface Scene {
  /** 0 or 1. */
  readonly agent: number;
  /** How many of the other writer's scenes this writer had seen. */
  readonly seen: number;
  readonly patches: Trace['txns'][0]['patches'];
}

/** Yields the first `count` scenes in order. */
export function* scenes(count: number): Generator<Scene> {
  const counts = [0, 0];
  const seenBy: (readonly [number, number])[] = [];
  for (const { agent = 0, parents = [], patches } of TWO_PEOPLE.txns.slice(0, count)) {
    const seen: [number, number] = [0, 0];
    for (const parent of parents) {
      const [first, second] = seenBy[parent] ?? seen;
      seen[0] = Math.max(seen[0], first);
      seen[1] = Math.max(seen[1], second);
    }
    yield { agent, seen: seen[1 - agent] ?? 0, patches };
    seen[agent] = counts[agent] = (counts[agent] ?? 0) + 1;
    seenBy.push(seen);
  }
}
