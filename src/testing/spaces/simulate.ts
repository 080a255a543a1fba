/** Runs the simulation of spaces for a series of seeds, and reports what it reached and what failed. */
import { formatSeries, runSeries, type SeriesOptions, type SeriesReport } from '../kit/series.ts';
import { CHANGE_SCRIPTS } from './changes.ts';
import { Faults } from './faults.ts';
import { feedUnderFaults } from './feed/profile.ts';
import { FEED_SCRIPTS } from './feed/scenarios.ts';
import { LEAF_SCRIPTS } from './leaf-quorums.ts';
import { comeToRest, settle } from './rest.ts';
import { MEASUREMENTS } from './scale.ts';
import { SCRIPTS } from './scenarios.ts';
import { startWorkload } from './workload.ts';
import { World } from './world.ts';

/** One to seven members, a few slots and spaces, a drawn mix of all faults, and every kind of request. */
async function mixed(world: World, spaceCount: number, isChanging = false, delaysMs = [2, 2, 20]): Promise<void> {
  const { random, network } = world;
  world.copies = random.pick([1, 2, 2, 3, 3, 3, 3, 3, 4, 5, 'all', 'all'] as const);
  world.isRelaxed = random.chance(0.3);
  network.delayMs = random.pick(delaysMs);
  if (isChanging && random.chance(0.5))
    world.newSite = () => ({ zone: random.pick(['', 'x', 'y', 'z']), weight: random.pick([0.5, 1, 1, 3]) });
  const wanted = world.copies === 'all' ? 3 : world.copies;
  for (let count = random.pick([1, wanted, wanted + 1, wanted + 2]); count > 0; count--) world.addMember();
  world.timeline.note(`copies: ${world.copies}, slots: ${world.slotCount}, loadedMax: ${world.limits.loadedMax}`);
  await world.enable();
  if (random.chance(0.6)) await settle(world);
  const spaces = Array.from({ length: spaceCount }, (_, i) => `s${i}`);
  for (let count = random.int(3); count > 0; count--) world.addLeaf(spaces.at(-1) as string);
  world.gossipShare = random.pick([0.02, 0.1, 1]);
  network.lateShare = random.pick([0, 0, 0.02]);
  const endWorkload = startWorkload(world, spaces, random.pick([60, 200]));
  await new Faults(world, spaces, isChanging).injectFor(5_000, random.pick([150, 400, 800]));
  endWorkload();
  await comeToRest(world);
}

const SCENARIOS: Readonly<Record<string, (world: World) => Promise<void>>> = Object.fromEntries(
  Object.entries({ ...SCRIPTS, ...CHANGE_SCRIPTS, ...LEAF_SCRIPTS }).map(([name, script]) => [
    name,
    (world) => script(world).then(() => comeToRest(world)),
  ]),
);

const PROFILES: Readonly<Record<string, (world: World) => Promise<void>>> = {
  'one-slot': (world) => mixed(world, 1),
  mixed: (world) => mixed(Object.assign(world, { slotCount: 4 }), 4),
  crowded: (world) => {
    world.limits = { ...world.limits, loadedMax: world.random.pick([3, 4]), probationMax: 1 };
    return mixed(Object.assign(world, { slotCount: 2 }), 7);
  },
  changing: (world) => mixed(Object.assign(world, { slotCount: 2 }), 2, true),
  distant: (world) => mixed(Object.assign(world, { slotCount: 2 }), 2, false, [60, 100]),
  feed: feedUnderFaults,
  ...FEED_SCRIPTS,
  ...SCENARIOS,
  ...MEASUREMENTS,
};

/** `one-slot`, `mixed`, `crowded`, `changing`, `distant`, the scenarios that each aim at a rule, and the measurements. */
export const SPACES_PROFILES: readonly string[] = Object.keys(PROFILES);

/**
 * One seed in five goes through the scenarios. The others take turns among the first four entries of `PROFILES`, so
 * their order matters. No seed selects `distant`, the profiles of feeds or the measurements.
 */
function profileOf(seed: number): string {
  const scenarios = Object.keys(SCENARIOS);
  const turn = Math.abs(seed % 5);
  return (turn === 0 ? scenarios[Math.abs(seed / 5) % scenarios.length] : SPACES_PROFILES[turn - 1]) as string;
}

/** Simulates spaces under faults. The report has at most one failure. `SPACES_PROFILES` lists the profiles. */
export const simulateSpaces = (options: SeriesOptions): Promise<SeriesReport> =>
  runSeries(options, { profiles: PROFILES, profileOf, create: (seed) => new World(seed) });

export const formatSpacesReport = (report: SeriesReport): string => formatSeries(report, '--spaces');
