/**
 * Runs many schedules (schedule.ts): the saved ones, then random ones from consecutive seeds. The report has each
 * failing schedule, shortened by shrink.ts. It also counts how often each fault was injected and each branch of the
 * replica code was reached.
 *
 * The counts show whether the tests themselves are adequate. If no schedule reaches the branch that implements a rule
 * in docs/internals/RULES.md, that rule is untested. test/daily/testing/simulator.test.ts therefore fails if any count is zero.
 */
import { failureOf, type SimulationFailure } from '../kit/failure.ts';
import { excusedIn } from '../kit/excuses.ts';
import type { ProfileName } from './profiles.ts';
import { randomSchedule } from './random-schedule.ts';
import { type RunOptions, type RunResult, runSchedule } from './run.ts';
import { FAULTS, formatSchedule, type Schedule, type StepName } from './schedule.ts';
import { SCRIPTS } from './scripts.ts';
import { shrink } from './shrink.ts';

export interface SimulateOptions {
  /** The seed of the first run. It is incremented for each further run. */
  readonly seed: number;
  /** The number of random schedules. Default: 1,000, or no limit if `budgetMs` is set. */
  readonly runs?: number | undefined;
  /** Stops after this much real time. */
  readonly budgetMs?: number | undefined;
  /** Default: chosen by the seed. */
  readonly profile?: ProfileName | undefined;
  /** Schedules to run before the random ones. Default: `SCRIPTS` if there is more than one run, otherwise none. */
  readonly kept?: readonly Schedule[] | undefined;
  /** Stops after this many failures. Default: 1. */
  readonly failuresMax?: number | undefined;
  /** If false, failing schedules are not shrunk, which saves a few seconds each. Default: true. */
  readonly isShrinking?: boolean | undefined;
  /** Called after every 100 random runs. */
  readonly onProgress?: ((done: number, elapsedMs: number) => void) | undefined;
  readonly create?: RunOptions['create'];
}

export interface Failure {
  readonly code: string;
  readonly message: string;
  /** The original schedule, before shrinking. */
  readonly schedule: Schedule;
  readonly shrunk: Schedule;
  /** A line-by-line trace of the shrunk schedule. */
  readonly story: readonly string[];
  /** The command that reproduces the failure. */
  readonly command: string;
}

export interface Report {
  readonly seed: number;
  readonly runs: number;
  readonly elapsedMs: number;
  readonly failures: readonly Failure[];
  /** How often each fault was injected and each branch of the replicas was reached. */
  readonly counts: ReadonlyMap<string, number>;
  /** How often a check passed only because a known fault can explain the result, by the fault's id, such as `F2`. */
  readonly excused?: Readonly<Record<string, number>>;
  readonly events: number;
  readonly messages: number;
  readonly bytes: number;
}

const RUNS = 1_000;
const PROGRESS_RUNS = 100;

/** Runs random schedules. The report has one `Failure` per failed run. */
export function simulate(options: SimulateOptions): Report {
  const nowMs = (): number => performance.now();
  const startMs = nowMs();
  const { seed, budgetMs = Number.POSITIVE_INFINITY, failuresMax = 1 } = options;
  const runsMax = options.runs ?? (options.budgetMs === undefined ? RUNS : Number.POSITIVE_INFINITY);
  const kept = options.kept ?? (runsMax > 1 ? SCRIPTS : []);
  const counts = new Map<string, number>();
  const failures: Failure[] = [];
  const total = { events: 0, messages: 0, bytes: 0 };
  const run = (schedule: Schedule, command: string): void => {
    const result = attempt(schedule, { create: options.create });
    add(total, counts, result);
    if (result.failure !== null) failures.push({ ...describe(schedule, result.failure, options), command });
  };
  for (const schedule of kept) if (failures.length < failuresMax) run(schedule, commandOfKept(schedule));
  let runs = 0;
  for (; runs < runsMax && failures.length < failuresMax && nowMs() - startMs < budgetMs; runs++) {
    run(randomSchedule(seed + runs, options.profile), commandOfRandom(seed + runs, options.profile));
    if ((runs + 1) % PROGRESS_RUNS === 0) options.onProgress?.(runs + 1, nowMs() - startMs);
  }
  return { seed, runs, elapsedMs: nowMs() - startMs, failures, counts, excused: excusedIn(counts), ...total };
}

/** Like `runSchedule`, but a crash of the simulator itself is a failure too. */
function attempt(schedule: Schedule, options: RunOptions): RunResult {
  try {
    return runSchedule(schedule, options);
  } catch (error) {
    return { failure: failureOf(error), counts: new Map(), events: 0, messages: 0, bytes: 0 };
  }
}

function add(
  total: { events: number; messages: number; bytes: number },
  counts: Map<string, number>,
  result: RunResult,
): void {
  total.events += result.events;
  total.messages += result.messages;
  total.bytes += result.bytes;
  for (const [name, count] of result.counts) counts.set(name, (counts.get(name) ?? 0) + count);
}

function describe(schedule: Schedule, failure: SimulationFailure, options: SimulateOptions): Omit<Failure, 'command'> {
  const { create, isShrinking = true } = options;
  const stillFails = (candidate: Schedule): boolean => attempt(candidate, { create }).failure?.code === failure.code;
  const shrunk = isShrinking ? shrink(schedule, stillFails) : schedule;
  const story: string[] = [];
  const again = attempt(shrunk, { create, tell: (line) => story.push(line) });
  return { code: failure.code, message: again.failure?.message ?? failure.message, schedule, shrunk, story };
}

function commandOfRandom(seed: number, profile: ProfileName | undefined): string {
  return `hearsay simulate --seed ${seed} --runs 1${profile === undefined ? '' : ` --profile ${profile}`}`;
}

/** The seed does not generate a kept schedule, which may be shrunk or written by hand. */
function commandOfKept({ name }: Schedule): string {
  return `hearsay simulate --schedule <the file of ${name === undefined ? 'this schedule' : `"${name}"`}>`;
}

/**
 * Replica code branches that a full run must reach, by their names in `status().counts`. Those names are public, so
 * some keep earlier words: `ghost` is a tombstone, `seat` a writer id, and `verdict` a liveness state.
 */
export const BRANCHES: readonly string[] = [
  'link: parked',
  'link: offered clock read',
  'push: several in flight',
  'round: by paths',
  'round: compressed',
  'round: alive by paths',
  'round: slow',
  'round: skipped, the peer has it',
  'round: changed ahead of the walk',
  'round: empty record sent',
  'round: refused by the peer',
  'round: complete ignored',
  'round: alive applied',
  'round: dots named',
  'round: named dots answered',
  'ghost: dropped',
  'ghost: kept for residue',
  'ghost: mark kept',
  'ghost: clock heard',
  'ghost: passed on as heard',
  'ghost: ended actor heard of all members',
  'guard: alarm',
  'guard: events lost here',
  'guard: record damaged',
  'guard: dots copied',
  'seat: left',
  'seat: given',
  'actor: gone on',
  'expiry: records removed',
  'timestamps too far ahead',
  'identity: a copy of this store is running',
  'link: closed, MessageLost',
  'link: closed, NotPermitted',
  'link: closed, Removed',
  'link: closed, Down',
  'member: up',
  'member: left',
  'member: returned',
  'member: refuted',
  'member: told that it was removed',
  'read: answered',
  'read: answered with what is alive',
  'read: alive applied',
  'quorum: write reached',
  'quorum: write not reached',
  'quorum: read reached',
  'quorum: read not reached',
  'quorum: read checked',
  'verdict: suspect',
  'verdict: down',
  'verdict: alive',
];

/** Formats a report as text: the failures with their traces, the totals, and the histogram. */
export function formatReport(report: Report): string {
  const lines: string[] = [];
  for (const failure of report.failures) lines.push(formatFailure(failure), '');
  const { seed, runs, elapsedMs, events, messages, bytes, failures } = report;
  const perSecond = elapsedMs > 0 ? Math.round((1000 * runs) / elapsedMs) : 0;
  lines.push(
    `${runs} schedules from seed ${seed} in ${(elapsedMs / 1000).toFixed(1)} s (${perSecond} per second): ${failures.length} failed`,
  );
  lines.push(`${events} events, ${messages} messages, ${bytes} bytes`, '');
  const names = new Set([...FAULTS, ...BRANCHES, ...[...report.counts.keys()].sort()]);
  for (const name of names) {
    const count = report.counts.get(name) ?? 0;
    lines.push(`${String(count).padStart(10)}  ${name}${FAULTS.has(name as StepName) ? ' (fault)' : ''}`);
  }
  return lines.join('\n');
}

export function formatFailure({ code, message, schedule, shrunk, story, command }: Failure): string {
  const { members, leaves } = shrunk.setup;
  return [
    `FAILED: ${code}: ${message}`,
    '',
    `seed ${schedule.seed}${schedule.profile === undefined ? '' : `, profile ${schedule.profile}`}; ${schedule.steps.length} steps, shrunk to ${shrunk.steps.length}, with ${members} members and ${leaves.length} leaves:`,
    ...story.map((line) => `  ${line}`),
    '',
    `To reproduce: ${command}`,
    'To keep it as a test, save this as test/schedules/<name>.json:',
    formatSchedule(shrunk),
  ].join('\n');
}
