/** Runs the simulation of agreement for a series of seeds, and reports what it reached and what failed. */
import { HearsayError } from '../../../crdts/error.ts';
import { SimulationFailure } from '../failure.ts';
import { FAULTS, Faults } from './faults.ts';
import { LeafViews } from './leaf-views.ts';
import { SCENARIOS } from './scenarios.ts';
import { Workload } from './workload.ts';
import { World } from './world.ts';

/** Three to six members, a drawn mix of all faults, and clients of every kind. */
async function mixed(world: World): Promise<void> {
  const { random, pace } = world;
  if (random.chance(0.6)) world.limits = { outcomes: random.pick([4, 30]), messageBytes: random.pick([300, 2_000]) };
  if (random.chance(0.2)) world.limits = { ...world.limits, tableBytes: 5_000 };
  for (let count = random.pick([3, 3, 4, 5, 6]); count > 0; count--) world.addMember();
  const faults = new Faults(world, FAULTS);
  await faults.found();
  const workload = new Workload(world);
  for (let i = 0; i < 3; i++) workload.addKeyClient();
  if (random.chance(0.6)) for (let i = 0; i < 2; i++) workload.addLockClient(pace * random.pick([400, 1_000, 2_500]));
  if (random.chance(0.6)) {
    workload.addProducer();
    for (let i = 0; i < 2; i++) workload.addWorker(pace * random.pick([400, 1_500]));
  }
  const finishViews = world.hasLeaves ? watchFromLeaves(world) : undefined;
  await faults.inflictFor(12_000);
  await faults.end();
  await workload.finish();
  await finishViews?.();
}

/**
 * Changes rows under three prefixes, and watches nested ranges from leaves that may read some of them. The leaves
 * disconnect, restart, and get new tokens. Returns the function that ends this and makes the last check.
 */
function watchFromLeaves(world: World): () => Promise<void> {
  const random = world.newRandom();
  const ranges = [
    { kind: 'key', name: '', isPrefix: true },
    { kind: 'key', name: 'a/', isPrefix: true },
    { kind: 'key', name: 'a/1' },
    { kind: 'key', name: 'b/1' },
    { kind: 'lease', name: 'a/1' },
    { kind: 'job', name: 'jobs' },
  ] as const;
  const all = [0, 1].map(() => {
    const some = ranges.filter(() => random.chance(0.6));
    return new LeafViews(world, world.addLeaf(['a/', 'b/', 'jobs']), some);
  });
  let isOver = false;
  const change = (): void => {
    if (isOver) return;
    world.timeline.after(random.int(200), change);
    const name = `${random.pick(['a', 'a', 'b', 'c'])}/${random.int(3)}`;
    // Two large rows need more than one message.
    const value = random.chance(0.4) ? null : new Uint8Array(random.pick([1, 1, 1, 9_000])).fill(random.int(256));
    void world.try(
      random.pick(world.members),
      random.chance(0.2)
        ? { type: 'acquire', name, owner: 'test', ttlMs: 300 }
        : { type: 'put', name, version: null, value },
    );
    const views = random.pick(all);
    if (views.leaf.computer.isStopped) return;
    const event = random.weighted({
      nothing: 100,
      disconnects: 10,
      restarts: 2,
      'renews its token': 2,
      'loses a prefix': 1,
    });
    if (event === 'nothing') return;
    world.timeline.note(`FAULT ${views.leaf.name} ${event}`);
    world.timeline.count(`a leaf ${event}`);
    if (event === 'disconnects') views.leaf.disconnect();
    else if (event === 'restarts') views.restart();
    else views.leaf.renewToken(event === 'loses a prefix' ? ['a/', 'jobs'] : undefined);
  };
  change();
  return async () => {
    isOver = true;
    await world.sleep(1_000);
    for (const views of all) await views.mustCatchUp();
  };
}

/** Faults of members in quick succession. Each write has a key of its own, so that the loss of any one shows. */
async function storm(world: World): Promise<void> {
  const { random, members, timeline } = world;
  if (random.chance(0.5)) world.limits = { tableBytes: 6_000, messageBytes: 300 };
  for (let count = random.pick([3, 4, 5, 6]); count > 0; count--) world.addMember();
  const faults = new Faults(
    world,
    FAULTS.filter((fault) => !/client|clock/.test(fault)),
  );
  await faults.found();
  let isOver = false;
  timeline.spawn(async () => {
    for (let i = 0; !isOver; i++) {
      void world.try(random.pick(members), { type: 'put', name: `k${i}`, version: 0, value: random.bytes(2) });
      await world.sleep(random.int(400));
    }
  });
  await faults.inflictFor(10_000, random.pick([150, 400]));
  isOver = true;
  await faults.end();
}

const PROFILES: Readonly<Record<string, (world: World) => Promise<void>>> = {
  mixed,
  storm,
  leaves: (world) => mixed(Object.assign(world, { hasLeaves: true })),
  wan: (world) => mixed(Object.assign(world, { isWan: true })),
  ...SCENARIOS,
};

/** `mixed`, `storm`, `leaves`, `wan`, and the scenarios that each aim at one rule. */
export const AGREEMENT_PROFILES: readonly string[] = Object.keys(PROFILES);

export interface AgreementSimulationOptions {
  /** The seed of the first run. Each further run takes the next one. */
  readonly seed: number;
  /** Default: 200, or no limit with `budgetMs`. */
  readonly runs?: number | undefined;
  /** Starts no run after this much real time. */
  readonly budgetMs?: number | undefined;
  /** One of `AGREEMENT_PROFILES`. Default: chosen by the seed. */
  readonly profile?: string | undefined;
  readonly onProgress?: ((runs: number, elapsedMs: number) => void) | undefined;
}

export interface AgreementFailure {
  readonly seed: number;
  readonly profile: string;
  /** The violation, or `Crashed` if the code threw. */
  readonly code: string;
  readonly message: string;
  readonly trace: readonly string[];
}

export interface AgreementSimulationReport {
  readonly seed: number;
  readonly runs: number;
  readonly elapsedMs: number;
  /** How often each fault, answer and error occurred. */
  readonly counts: ReadonlyMap<string, number>;
  /** The simulation stops at its first failure. */
  readonly failures: readonly AgreementFailure[];
}

/** Shortens the members' node ids to A, B, C and so on. */
export const shortened = (text: string): string =>
  text.replaceAll(/([a-f])\1{15}/g, (_, letter: string) => letter.toUpperCase());

/** Half of the seeds are `storm`, and a quarter `mixed`, `leaves` or `wan`. The rest go through all profiles. */
function profileOf(seed: number): string {
  if (seed % 4 === 0) return AGREEMENT_PROFILES[Math.abs(seed / 4) % AGREEMENT_PROFILES.length] as string;
  if (seed % 4 !== 1) return 'storm';
  return seed % 16 === 5 ? 'leaves' : seed % 16 === 13 ? 'wan' : 'mixed';
}

export async function simulateAgreement(options: AgreementSimulationOptions): Promise<AgreementSimulationReport> {
  const { seed: first, budgetMs = Infinity, runs: runsMax = budgetMs === Infinity ? 200 : Infinity } = options;
  if (options.profile !== undefined && !AGREEMENT_PROFILES.includes(options.profile))
    throw new HearsayError('InvalidOption', `Unknown profile. Choose one of ${AGREEMENT_PROFILES.join(', ')}.`);
  const startMs = performance.now();
  const counts = new Map<string, number>();
  const failures: AgreementFailure[] = [];
  let runs = 0;
  while (runs < runsMax && failures.length === 0 && performance.now() - startMs < budgetMs) {
    const seed = first + runs++;
    const profile = options.profile ?? profileOf(seed);
    const world = new World(seed);
    try {
      await world.run(async () => PROFILES[profile]?.(world));
    } catch (error) {
      const [code, message] =
        error instanceof SimulationFailure ? [error.code, error.message] : ['Crashed', String((error as Error).stack)];
      failures.push({ seed, profile, code, message: shortened(message), trace: world.timeline.trace.map(shortened) });
    }
    for (const [name, amount] of world.timeline.counts) counts.set(name, (counts.get(name) ?? 0) + amount);
    options.onProgress?.(runs, performance.now() - startMs);
  }
  return { seed: first, runs, elapsedMs: performance.now() - startMs, counts, failures };
}

const LAST_LINES = 60;

/** Every fault, and the last lines in full. */
export function formatTrace(trace: readonly string[]): string {
  const faults = trace.slice(0, -LAST_LINES).filter((line) => line.includes('FAULT'));
  return [...faults, ...(trace.length > LAST_LINES ? ['       …'] : []), ...trace.slice(-LAST_LINES)].join('\n');
}

export function formatAgreementReport({ seed, runs, elapsedMs, counts, failures }: AgreementSimulationReport): string {
  const [failed] = failures;
  if (failed !== undefined) {
    const again = `hearsay simulate --agreement --seed ${failed.seed} --runs 1 --profile ${failed.profile}`;
    const head = `Seed ${failed.seed} failed with ${failed.code}: ${failed.message}`;
    return `${formatTrace(failed.trace)}\n\n${head}\nTo run it again: ${again}\nAdd --json for the whole trace.`;
  }
  const lines = [...counts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, n]) => `${String(n).padStart(10)}  ${name}`);
  return [`${runs} runs from seed ${seed} passed in ${(elapsedMs / 1_000).toFixed(1)} s.`, ...lines].join('\n');
}
