/** The profile `feed`: a change feed under all faults of spaces, and those of its consumers. */
import type { Random } from '../../kit/random.ts';
import { Faults } from '../faults.ts';
import { settle } from '../rest.ts';
import { startWorkload } from '../workload.ts';
import type { World } from '../world.ts';
import { Consumers, type Resuming } from './consumers.ts';
import { HOME } from './host.ts';
import { LIMITS, Rig, type RigOptions } from './rig.ts';
import type { Sink } from './sink.ts';

const SPACES = ['s0', 's1', 's2', 's3'];
/** The feed does not cover it. */
const OTHER = 'other';
const FAULTS_MS = 5_000;

const optionsOf = (random: Random): RigOptions => ({
  spaces: SPACES,
  scope: { spaces: 's', defaultSpace: random.chance(0.4), prefix: random.pick(['', '', '', 't']) },
  limits: {
    ...LIMITS,
    pageRecords: random.pick([1, 1, 2, 3, 4_000]),
    batchChanges: random.pick([1, 2, 1_000]),
    pendingMax: random.pick([1, 2, 5_000]),
  },
  keepsTombstones: random.chance(0.5),
});

export async function feedUnderFaults(world: World): Promise<void> {
  const { random, network, timeline } = world;
  const options = optionsOf(random);
  const resuming = random.pick<Resuming>(['ack', 'ack', 'position', 'function']);
  const rig = new Rig(world, options);
  const consumers = new Consumers(world, rig, resuming);
  world.slotCount = random.pick([1, 2, 4]);
  world.copies = random.pick([1, 2, 3, 3, 3, 3, 3, 5, 'all'] as const);
  world.isRelaxed = random.chance(0.15);
  network.delayMs = random.pick([2, 2, 20]);
  const wanted = world.copies === 'all' ? 3 : world.copies;
  for (let count = wanted + random.int(3); count > 0; count--) world.addMember();
  timeline.note(`copies: ${world.copies}, slots: ${world.slotCount}, ${resuming}, ${JSON.stringify(options)}`);
  await world.enable();
  await settle(world, HOME);
  for (let count = random.int(2); count > 0; count--) world.addLeaf('s3');
  world.gossipShare = random.pick([0.1, 1]);
  network.lateShare = random.pick([0, 0, 0.02]);
  // With `position`, only one consumer runs. A second one would read the stored position before it waits for the lease,
  // and that position would be outdated by the time that it gets the feed.
  for (let count = resuming === 'position' ? 1 : random.between(1, 2); count > 0; count--) consumers.start();
  const endWorkload = startWorkload(world, [...SPACES, OTHER], 200);
  const endMs = timeline.nowMs + FAULTS_MS;
  await Promise.all([
    new Faults(world, SPACES, random.chance(0.2)).injectFor(FAULTS_MS, random.pick([200, 500, 1_500])),
    writeUntil(world, rig, endMs),
    disturbUntil(world, rig, consumers, resuming, endMs),
  ]);
  endWorkload();
  consumers.isErratic = false;
  // The last batch may never be acknowledged otherwise.
  await consumers.crash();
  await rig.finish(() => consumers.stop());
}

async function writeUntil(world: World, { audit, scope }: Rig, endMs: number): Promise<void> {
  const random = world.newRandom();
  const spaces = scope.defaultSpace === true ? [...SPACES, HOME] : SPACES;
  while (world.timeline.nowMs < endMs) {
    await world.sleep(random.int(60));
    const [member, space] = [random.pick(world.members), random.pick(spaces)];
    const level = random.pick(['one', 'quorum', 'quorum'] as const);
    const keys = audit.keysIn(space);
    const action = random.weighted({ grow: 3, insert: 3, remove: keys.length > 0 ? 2 : 0 });
    if (action === 'insert') void audit.insert(member, space, level);
    else if (action === 'remove') void audit.remove(member, space, random.pick(keys), level);
    else void audit.grow(member, space, random.pick(['g1', 'g2'] as const), level);
  }
}

async function disturbUntil(
  world: World,
  rig: Rig,
  consumers: Consumers,
  resuming: Resuming,
  endMs: number,
): Promise<void> {
  const { timeline } = world;
  const random = world.newRandom();
  const restoring = resuming === 'ack' ? 0 : 1;
  let backup: Sink | undefined;
  for (await world.sleep(random.int(1_000)); timeline.nowMs < endMs; await world.sleep(random.int(1_000))) {
    const fault = random.weighted({
      'the lease expires': 2,
      'the consumers crash': 2,
      "the consumer's database is copied": restoring,
      "the consumer's database is restored": backup === undefined ? 0 : restoring,
    });
    timeline.note(`FAULT ${fault}`);
    timeline.count(`fault: ${fault}`);
    if (fault === 'the lease expires') rig.leases.expire(random.pick([0, 500]));
    else if (fault === "the consumer's database is copied") backup = rig.sink.clone();
    else {
      if (fault !== 'the consumers crash') rig.sink = (backup as Sink).clone();
      await consumers.crash();
    }
  }
}
