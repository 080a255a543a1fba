/** Scenarios in which the number of copies changes, or a zone is lost. They are built like those of scenarios.ts. */
import type { CopyCount } from '../../core/protocol/spaces.ts';
import type { Member } from './member.ts';
import { ownersIn, settle } from './rest.ts';
import { becomes, begin, isWritten, must, SPACE, STEP_MS, set } from './scenarios.ts';
import type { World } from './world.ts';

const change = (world: World, member: Member, copies: CopyCount): Promise<void> =>
  must(`${member.name} changes the copies to ${copies}`, world.setCopies(member, copies));

/** joint-write: a holder has caught up for one copy, while another has not heard of the change. */
async function halfLowered(world: World): Promise<void> {
  const [a, b, c, d] = await begin(world, 5, 5);
  await change(world, a, 1);
  world.partition([[a, b, c, d]]);
  await world.sleep(4 * STEP_MS);
  world.partition([[a, b, c]]);
  await world.write(a, SPACE, set, 'quorum');
}

/** joint-read, change-catch-up: the holder that has missed a write is the first to adopt one copy. */
async function loweredAlone(world: World): Promise<void> {
  const [a, b, c] = await begin(world, 3, 3);
  world.partition([[a, b]], false);
  await isWritten(world, a, set, 'quorum');
  await change(world, c, 1);
  await world.sleep(STEP_MS);
  await world.read(c, SPACE);
}

/** change-first: the holder that stays has missed a write. It confirms lists, but has no room to fetch the space. */
async function laggingHeir(world: World): Promise<void> {
  world.limits = { ...world.limits, loadedMax: 1 };
  const [a, b, c] = await begin(world, 3, 3);
  const other = c.open('other');
  await isWritten(world, a, set, 'quorum');
  await change(world, b, 1);
  await world.sleep(6 * STEP_MS);
  other?.release();
}

/** raise-last: the number rises while a holder is down. Quorum requests go on, as during a join. */
async function raisedWithoutOne(world: World): Promise<void> {
  const [a, b, c, x, y] = await begin(world, 3, 5);
  await isWritten(world, a, set, 'quorum');
  world.crash(c);
  for (const member of [a, b]) for (const newcomer of [x, y]) member.setStatus(newcomer.node, 'up');
  await change(world, a, 5);
  await world.sleep(STEP_MS);
  await must('a quorum read succeeds before the newcomers hold the slot', world.read(a, SPACE));
  world.gossipShare = 1;
  for (const newcomer of [x, y]) await becomes(world, newcomer, 'ready');
  await isWritten(world, a, set, 'quorum');
  await must('a quorum read succeeds', world.read(y, SPACE));
  await world.sleep(world.limits.stallMs);
  await must('lowering is refused while a member is down', !world.setCopies(a, 3));
}

/** Two operators change the number at once. All members end with the greater one. */
async function twoOperators(world: World): Promise<void> {
  const [a, b, c] = await begin(world, 2, 3, 3);
  await isWritten(world, c, set, 'quorum');
  await Promise.all([change(world, a, 1), change(world, b, 3)]);
  await settle(world);
  await must('the greater number wins', world.copies === 3);
}

/** Both members of a zone are lost with their disks, right after quorum writes that had to do without another zone. */
async function lostZone(world: World): Promise<void> {
  const zones = ['x', 'x', 'y', 'y', 'z', 'z'];
  world.slotCount = 8;
  world.newSite = () => ({ zone: zones.shift() ?? '', weight: world.random.pick([1, 4]) });
  const [a, b, c, d, e] = await begin(world, 3, 6, 6);
  await must('no zone has a write quorum', a.spaces?.placement().oneZoneSlots === 0);
  world.gossipShare = 1;
  world.partition([[a, b, c, d]]);
  const spaces = Array.from({ length: 8 }, (_, i) => `s${i}`);
  for (const space of spaces) {
    const writer = ownersIn(world, world.slotOf(space)).find(({ site }) => site.zone === 'x') as Member;
    await must('a write is acknowledged', world.write(writer, space, set, 'quorum'));
  }
  for (const member of [a, b]) world.remove(member, c);
  world.network.heal();
  await settle(world);
  for (const space of spaces) await must('a quorum read succeeds', world.read(e, space));
  const writes = spaces.flatMap((space) => world.ledgerOf(space).writes);
  await must('the reads had to see every write', world.doQuorumsOverlap && !writes.some((each) => each.isForgotten));
  await must('two zones are reported as too few', (c.spaces?.placement().oneZoneSlots ?? 0) > 0);
}

export const CHANGE_SCRIPTS = {
  'half-lowered': halfLowered,
  'lowered-alone': loweredAlone,
  'lagging-heir': laggingHeir,
  'raised-without-one': raisedWithoutOne,
  'two-operators': twoOperators,
  'lost-zone': lostZone,
};
