/**
 * Runs the simulation of agreement for a series of seeds, and reports what it reached and what failed. Every run checks these:
 *
 * - The calls on each key are linearizable. A write with `OutcomeUnknown` may take effect later or never. After any other error it never does.
 * - All answers and views fit one history. No request is executed twice, and no view goes back.
 * - A leaf gets and shows only decided rows under its prefixes. No row goes back while it runs, and its view ends equal to the table.
 * - Tokens only grow, and nobody trusts a lease or a claim that has ended.
 * - No acknowledged job is lost, runs early, overtakes an older one, or exceeds its attempts. Only its last claim can finish it.
 * - After the last fault, service resumes and every waiter gets its turn. Only a lost or cloned disk, or an earlier recovery, may require a recovery.
 *
 * After a recovery that may have lacked an intact majority, each epoch is checked by itself.
 */
import { formatSeries, runSeries, type SeriesOptions, type SeriesReport } from '../kit/series.ts';
import { FAULTS, Faults } from './faults.ts';
import { LeafViews } from './leaf-views.ts';
import { SCENARIOS } from './scenarios.ts';
import { WORK_SCENARIOS } from './work-scenarios.ts';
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
  await faults.injectFor(12_000);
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
  await faults.injectFor(10_000, random.pick([150, 400]));
  isOver = true;
  await faults.end();
}

const PROFILES: Readonly<Record<string, (world: World) => Promise<void>>> = {
  mixed,
  storm,
  leaves: (world) => mixed(Object.assign(world, { hasLeaves: true })),
  wan: (world) => mixed(Object.assign(world, { isWan: true })),
  ...SCENARIOS,
  ...WORK_SCENARIOS,
};

/** `mixed`, `storm`, `leaves`, `wan`, and the scenarios that each aim at one rule. */
export const AGREEMENT_PROFILES: readonly string[] = Object.keys(PROFILES);

/** Shortens the members' node ids to A, B, C and so on. */
export const shortened = (text: string): string =>
  text.replaceAll(/([a-f])\1{15}/g, (_, letter: string) => letter.toUpperCase());

/** Half of the seeds are `storm`, and a quarter `mixed`, `leaves` or `wan`. The rest go through all profiles. */
function profileOf(seed: number): string {
  if (seed % 4 === 0) return AGREEMENT_PROFILES[Math.abs(seed / 4) % AGREEMENT_PROFILES.length] as string;
  if (seed % 4 !== 1) return 'storm';
  return seed % 16 === 5 ? 'leaves' : seed % 16 === 13 ? 'wan' : 'mixed';
}

/** Simulates agreement under faults. The report has at most one failure. `AGREEMENT_PROFILES` lists the profiles. */
export const simulateAgreement = (options: SeriesOptions): Promise<SeriesReport> =>
  runSeries(options, { profiles: PROFILES, profileOf, create: (seed) => new World(seed), shorten: shortened });

export const formatAgreementReport = (report: SeriesReport): string => formatSeries(report, '--agreement');
