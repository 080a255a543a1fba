/** What cluster.ts needs from a running cluster, of hearsay or of Serf. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Figures } from '../../harness/harness.ts';

export interface Measured {
  readonly pids: readonly number[];
  /** Writes on one of the members. Resolves to the milliseconds until all have the value. */
  write(number: number, value: string): Promise<number>;
  /** Injects the faults and returns their figures. The cluster is of no use afterwards. */
  faults(isQuick: boolean): Promise<Figures>;
}

const WAIT_MS_MAX = 300_000;

/** Resolves to the milliseconds until `isDone` holds. */
export async function until(what: string, isDone: () => boolean | Promise<boolean>, stepMs: number): Promise<number> {
  const startMs = performance.now();
  while (!(await isDone())) {
    if (performance.now() - startMs > WAIT_MS_MAX)
      throw new Error(`${what} did not finish in ${WAIT_MS_MAX / 1_000} s.`);
    await sleep(stepMs);
  }
  return performance.now() - startMs;
}
