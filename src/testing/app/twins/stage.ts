/**
 * What the members and devices of one twin run share: virtual time, the network, the cluster key and the log.
 *
 * A *twin run* is one of the two runs of a story that twins.ts compares. A *line* is a process's connection to the
 * simulated network (src/testing/app/network.ts), but `lines` has the text of the log.
 */
import { ClusterKey } from '../../../platform/auth/key.ts';
import { SimulationFailure } from '../../kit/failure.ts';
import { Random } from '../../kit/random.ts';
import { Line, type Network } from '../network.ts';
import type { App } from '../options.ts';
import { Process, Scheduler } from '../scheduler.ts';
import type { PageCode } from '../world.ts';
import { type Role, rolesOf } from './story.ts';

/** The limit for one step. */
const STUCK_MS = 600_000;

export const addressOf = (index: number): string => `http://127.0.0.1:${7001 + index}`;

export class Stage {
  readonly app: App;
  readonly page: PageCode | undefined;
  readonly roles: readonly Role[];
  readonly scheduler = new Scheduler();
  /** It plays the story, and never crashes. */
  readonly process: Process;
  readonly key: ClusterKey;
  readonly lines: string[] = [];
  readonly counts = new Map<string, number>();
  /** The number and seed of the current step. Processes take their seeds from it, so that a shorter story keeps them. */
  step = { label: '', seed: 0 };
  readonly #seed: number;
  readonly #network: Network = new Map();

  constructor(app: App, seed: number, page: PageCode | undefined) {
    this.app = app;
    this.page = page;
    this.roles = rolesOf(app, seed);
    this.process = new Process(this.scheduler, Random.of(seed, 1));
    this.key = new ClusterKey(this.process.random.bytes(32));
    this.#seed = seed;
  }

  /** Creates a process with a line. */
  connect(): Line {
    return new Line(this.#network, new Process(this.scheduler, Random.of(this.#seed, ++this.step.seed, 2)));
  }

  /** The first line of a step gets its number. */
  note(text: string | null, counted?: string): void {
    if (counted !== undefined) this.counts.set(counted, (this.counts.get(counted) ?? 0) + 1);
    if (text === null) return;
    this.lines.push(
      `${this.step.label.padStart(5)} ${(this.scheduler.nowMs / 1_000).toFixed(3).padStart(8)} s  ${text}`,
    );
    this.step.label = '';
  }

  /** Fails the run if `work` does not end. */
  async limited<Result>(what: string, work: () => Promise<Result>): Promise<Result> {
    const text = `${what} did not finish in ${STUCK_MS / 1_000} s of simulated time. The app must not await real I/O.`;
    const limit = this.process.after(STUCK_MS, () => this.scheduler.fail(new SimulationFailure('Stuck', text)));
    return work().finally(() => limit.cancel());
  }

  /** Gives up after `limitMs`. */
  async until(isDone: () => boolean, limitMs = Infinity, pollMs = 50): Promise<void> {
    const endMs = this.scheduler.nowMs + limitMs;
    do await this.process.sleep(pollMs);
    while (!isDone() && this.scheduler.nowMs < endMs);
  }
}
