/** Runs a simulation in virtual time for a series of seeds, and reports what it reached and what failed. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Timeline } from './timeline.ts';
import { excusedIn } from './excuses.ts';
import { failureOf } from './failure.ts';
import { catchingRejections } from './rejections.ts';

export interface SeriesOptions {
  /** The seed of the first run. Each further run takes the next one. */
  readonly seed: number;
  /** Default: 200, or no limit with `budgetMs`. */
  readonly runs?: number | undefined;
  /** Starts no run after this much real time. */
  readonly budgetMs?: number | undefined;
  /** One of the simulation's profiles. Default: chosen by the seed. */
  readonly profile?: string | undefined;
  readonly onProgress?: ((runs: number, elapsedMs: number) => void) | undefined;
}

export interface SeriesFailure {
  readonly seed: number;
  readonly profile: string;
  /** The violation, or `Crashed` if the code threw. */
  readonly code: string;
  readonly message: string;
  readonly trace: readonly string[];
}

export interface SeriesReport {
  readonly seed: number;
  readonly runs: number;
  readonly elapsedMs: number;
  /** How often each fault, answer and error occurred. */
  readonly counts: ReadonlyMap<string, number>;
  /** How often a check passed only because a known fault can explain the result, by the fault's id, such as `F2`. */
  readonly excused?: Readonly<Record<string, number>>;
  /** The simulation stops at its first failure. */
  readonly failures: readonly SeriesFailure[];
}

interface Runnable {
  readonly timeline: Timeline;
  run(main: () => Promise<void>): Promise<void>;
}

export interface Simulation<World extends Runnable> {
  readonly profiles: Readonly<Record<string, (world: World) => Promise<void>>>;
  readonly profileOf: (seed: number) => string;
  readonly create: (seed: number) => World;
  /** Rewrites each line of a failure for reading. */
  readonly shorten?: (text: string) => string;
}

export async function runSeries<World extends Runnable>(
  options: SeriesOptions,
  { profiles, profileOf, create, shorten = (text) => text }: Simulation<World>,
): Promise<SeriesReport> {
  const { seed: first, budgetMs = Infinity, runs: runsMax = budgetMs === Infinity ? 200 : Infinity } = options;
  if (options.profile !== undefined && !Object.hasOwn(profiles, options.profile))
    throw new HearsayError('InvalidOption', `Unknown profile. Choose one of ${Object.keys(profiles).join(', ')}.`);
  const startMs = performance.now();
  const counts = new Map<string, number>();
  const failures: SeriesFailure[] = [];
  let runs = 0;
  while (runs < runsMax && failures.length === 0 && performance.now() - startMs < budgetMs) {
    const seed = first + runs++;
    const profile = options.profile ?? profileOf(seed);
    const world = create(seed);
    try {
      await catchingRejections(() => world.run(async () => profiles[profile]?.(world)));
    } catch (error) {
      const { code, message } = failureOf(error);
      failures.push({ seed, profile, code, message: shorten(message), trace: world.timeline.trace.map(shorten) });
    }
    for (const [name, amount] of world.timeline.counts) counts.set(name, (counts.get(name) ?? 0) + amount);
    options.onProgress?.(runs, performance.now() - startMs);
  }
  return { seed: first, runs, elapsedMs: performance.now() - startMs, counts, excused: excusedIn(counts), failures };
}

const LAST_LINES = 60;

/** Every fault, and the last lines in full. */
export function formatTrace(trace: readonly string[]): string {
  const faults = trace.slice(0, -LAST_LINES).filter((line) => line.includes('FAULT'));
  return [...faults, ...(trace.length > LAST_LINES ? ['       …'] : []), ...trace.slice(-LAST_LINES)].join('\n');
}

/** `flag` selects the simulation on the command line. */
export function formatSeries({ seed, runs, elapsedMs, counts, failures }: SeriesReport, flag: string): string {
  const [failed] = failures;
  if (failed !== undefined) {
    const again = `hearsay simulate ${flag} --seed ${failed.seed} --runs 1 --profile ${failed.profile}`;
    const head = `Seed ${failed.seed} failed with ${failed.code}: ${failed.message}`;
    return `${formatTrace(failed.trace)}\n\n${head}\nTo run it again: ${again}\nAdd --json for the whole trace.`;
  }
  const lines = [...counts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, n]) => `${String(n).padStart(10)}  ${name}`);
  return [`${runs} runs from seed ${seed} passed in ${(elapsedMs / 1_000).toFixed(1)} s.`, ...lines].join('\n');
}
