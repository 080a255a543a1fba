/** Runs without faults that measure how placement scales. Their results are in the counts of the report. */
import { SLOTS } from '../../core/protocol/spaces.ts';
import { SPACES_LIMITS } from '../../core/spaces/contract.ts';
import { failure } from '../kit/failure.ts';
import type { Member } from './member.ts';
import { ownersIn, settle } from './rest.ts';
import type { World } from './world.ts';

/** A move may cost this many times the least possible. */
const MOVED_FACTOR_MAX = 1.3;

/** Checking all disks after every step of a move would take minutes. */
function addUnchecked(world: World): Member {
  const member = world.addMember();
  member.machine.onMoved = () => {};
  return member;
}

async function found(world: World, memberCount: number, slotCount: number): Promise<void> {
  Object.assign(world, { slotCount, limits: SPACES_LIMITS });
  for (let i = 0; i < memberCount; i++) addUnchecked(world);
  await world.enable();
  world.gossipShare = 0;
  await settle(world);
}

const holderOf = (world: World, space: string): Member => ownersIn(world, world.slotOf(space))[0] as Member;

/** Runs `work`, and returns the messages between members and their bytes, without the periodic summaries. */
async function trafficOf(world: World, work: () => Promise<void>): Promise<{ count: number; bytes: number }> {
  const traffic: World['traffic'] = (world.traffic = new Map());
  await work();
  world.traffic = null;
  const total = { count: 0, bytes: 0 };
  for (const [type, { count, bytes }] of traffic) {
    if (type === 'summary') continue;
    world.timeline.count(`result: bytes of ${type}`, bytes);
    total.count += count;
    total.bytes += bytes;
  }
  return total;
}

/** Six members hold three copies of each space, and a seventh joins. */
async function seventhMember(world: World, slotCount: number, spaceCount: number, spaceBytes: number): Promise<void> {
  const { timeline } = world;
  await found(world, 6, slotCount);
  const spaces = Array.from({ length: spaceCount }, (_, i) => `space ${i}`);
  for (const space of spaces) {
    const value = new Uint8Array(spaceBytes).fill(120);
    await world.write(holderOf(world, space), space, (store) => store.register('x').set(value), 'all');
  }
  await world.sleep(SPACES_LIMITS.idleMs + 1_000);
  const claims = (): number =>
    world.members.reduce((sum, member) => sum + (member.spaces?.local().counts['slot: pending'] ?? 0), 0);
  const claimedBefore = claims();
  const seventh = addUnchecked(world);
  world.gossipShare = 0.2;
  const { bytes } = await trafficOf(world, () => settle(world));
  world.checkDisks();
  const owns = (slot: number): boolean => ownersIn(world, slot).includes(seventh);
  const results = {
    slots: [claims() - claimedBefore, Array.from({ length: slotCount }, (_, slot) => slot).filter(owns).length],
    bytes: [bytes, spaceBytes * spaces.filter((space) => owns(world.slotOf(space))).length],
  } as const;
  for (const [unit, [moved, least]] of Object.entries(results)) {
    timeline.count(`result: ${unit} moved`, moved);
    timeline.count(`result: ${unit} that had to move`, least);
    if (moved > MOVED_FACTOR_MAX * least) failure('Wasteful', `The join moved ${moved} ${unit}, but needed ${least}.`);
  }
}

/** Enables spaces, and makes 100 quorum writes on a holder. */
async function manyMembers(world: World, memberCount: number, slotCount: number): Promise<void> {
  const { timeline, members } = world;
  await found(world, memberCount, slotCount);
  timeline.count('result: ms until all slots are placed', Math.round(timeline.nowMs));
  const shares = members.map(({ node }) => members[0]?.spaces?.placement().members.find((each) => each.node === node));
  timeline.count('result: fewest slots of a member', Math.min(...shares.map((share) => share?.ready ?? 0)));
  timeline.count('result: most slots of a member', Math.max(...shares.map((share) => share?.ready ?? 0)));
  const write = (): Promise<boolean> =>
    world.write(holderOf(world, 's'), 's', (store) => store.counter('n').add(1), 'quorum');
  await write();
  await world.sleep(500);
  const { count } = await trafficOf(world, async () => {
    for (let i = 0; i < 100; i++) if (!(await write())) failure('Stuck', 'A write failed without a fault.');
  });
  timeline.count('result: messages for 100 writes', count);
  await settle(world);
}

export const MEASUREMENTS: Readonly<Record<string, (world: World) => Promise<void>>> = {
  'seventh-member': (world) => seventhMember(world, SLOTS, 1_000, 30_000),
  'seventh-member-small': (world) => seventhMember(world, 16, 24, 100_000),
  '3-members': (world) => manyMembers(world, 3, 32),
  '12-members': (world) => manyMembers(world, 12, 32),
  '50-members': (world) => manyMembers(world, 50, SLOTS),
};
