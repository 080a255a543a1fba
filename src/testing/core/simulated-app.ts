/**
 * The app on one machine of `testConvergence`: its store, and the timers of that store and of the app's own code.
 *
 * Collections work in the background, for example to hide a starter row that a concurrent seed has brought back. So the
 * app lives as long as the run, and gets *turns*. In a turn, it learns what its replica has received, its due timers fire,
 * and one function of the app is called. Timers, clocks and randomness are those of `testApp` (../app/globals.ts).
 *
 * The app outlives a crash of its replica, as a follower tab does. It stands for the next start, which calls `seed` again.
 *
 * Limitation: the test is synchronous, so promise callbacks run only after it. Background work must not need them to write.
 */
import { latest } from '../../platform/system/row-ids.ts';
import { Process, Scheduler } from '../app/scheduler.ts';
import type { Random } from '../kit/random.ts';
import type { Cluster } from './cluster.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { type OnWrite, SimulatedHost, SimulatedStore } from './simulated-store.ts';

/** Later than any wall clock, so that an id does not depend on it. */
const IDS_START_MS = 31 * 32 ** 8;
/** The random part of as many ids as a batch has operations. */
const ZEROS = '0'.repeat(100_000);

export interface Turn {
  /** A running node. */
  readonly node: SimulatedNode;
  /** Generated row ids depend only on this number, and those of a later one sort later. */
  readonly step: number;
  /** The source of `Math.random` and of random bytes. */
  readonly random: Random;
  /** How long the app has waited, besides the time of the cluster. */
  readonly waitedMs?: number;
  readonly onWrite: OnWrite;
  /** Called in place of `onWrite` for what a timer writes. */
  readonly onBackgroundWrite: OnWrite;
}

export class SimulatedApp {
  readonly #cluster: Cluster;
  readonly #scheduler = new Scheduler();
  readonly #host = new SimulatedHost();
  readonly #store = new SimulatedStore(this.#host);

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#scheduler.microtasks = [];
  }

  /** The globals must have been replaced. */
  run<Result>(turn: Turn, call: (store: SimulatedStore) => Result): Result {
    const [host, scheduler, before] = [this.#host, this.#scheduler, { ...latest }];
    scheduler.nowMs = Math.max(scheduler.nowMs, this.#cluster.nowMs) + (turn.waitedMs ?? 0);
    scheduler.skippedMs += this.#cluster.processes.wallMs(turn.node) - scheduler.wallMs;
    Object.assign(latest, { ms: IDS_START_MS + turn.step, count: 0, random: ZEROS });
    try {
      return new Process(scheduler, turn.random).run(() => {
        host.attach(this.#cluster.writes, turn.node).onWrite = turn.onBackgroundWrite;
        scheduler.runDue();
        host.onWrite = turn.onWrite;
        const result = call(this.#store);
        host.onWrite = turn.onBackgroundWrite;
        scheduler.runDue();
        return result;
      });
    } finally {
      host.detach();
      Object.assign(latest, before);
    }
  }
}
