/** Scenarios for the quorums of a leaf, which reaches one holder. They follow the conventions of scenarios.ts. */
import type { Leaf } from './leaf.ts';
import type { Member } from './member.ts';
import { becomes, begin, isWritten, must, set, SPACE, STEP_MS } from './scenarios.ts';
import type { World } from './world.ts';

/** Returns a leaf that reaches only `entry`, and has had a quorum through it. */
async function leafAt(world: World, entry: Member): Promise<Leaf> {
  const leaf = world.addLeaf(SPACE);
  world.partition([world.members, [entry, leaf]]);
  leaf.attach(entry);
  await must('the leaf gets all copies through one link', world.writeOnLeaf(leaf, set, 'all'));
  return leaf;
}

/** leaf-reports: the holder's links to the others stall, so it still knows their clocks. */
async function leafOfLoneHolder(world: World): Promise<void> {
  const [a, b, c] = await begin(world, 3, 3);
  const leaf = await leafAt(world, a);
  world.partition(
    [
      [a, leaf],
      [b, c],
    ],
    false,
  );
  const first = world.writeOnLeaf(leaf, set, 'quorum');
  await world.sleep(STEP_MS);
  // The second write makes the leaf ask again, now that its holder has the first.
  const outcomes = await Promise.all([first, world.writeOnLeaf(leaf, set, 'quorum')]);
  await must('the writes get no quorum', !outcomes.includes(true));
}

/** leaf-reports: the leaf's holder has missed a quorum write. */
async function leafOfLaggingHolder(world: World): Promise<void> {
  const [a, b, c] = await begin(world, 3, 3);
  const leaf = await leafAt(world, a);
  world.partition([
    [a, leaf],
    [b, c],
  ]);
  await isWritten(world, b, set, 'quorum');
  await must('the read gets no quorum', !(await world.readOnLeaf(leaf)));
}

/** leaf-list: a fourth holder begins to serve while the leaf stays connected. Two copies are then no quorum. */
async function outdatedLeaf(world: World): Promise<void> {
  const [a, b, c, x] = await begin(world, 3, 4);
  const leaf = await leafAt(world, c);
  world.partition([[b, c, x], [c, leaf], [a]]);
  for (const holder of [b, c]) {
    x.mergeMembers(holder);
    holder.mergeMembers(x);
  }
  await becomes(world, x, 'ready');
  await world.sleep(STEP_MS);
  world.partition([
    [b, c],
    [c, leaf],
  ]);
  await must('the write gets no quorum', !(await world.writeOnLeaf(leaf, set, 'quorum')));
}

export const LEAF_SCRIPTS = {
  'leaf-of-lone-holder': leafOfLoneHolder,
  'leaf-of-lagging-holder': leafOfLaggingHolder,
  'outdated-leaf': outdatedLeaf,
};
