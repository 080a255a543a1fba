/**
 * Ends all faults, and checks that the cluster comes to rest: each space is on exactly its owners, their copies are
 * equal and right, no tombstone is left, nothing is loaded, and members send each other only summaries.
 *
 * docs/internals/SPACES.md explains holder lists and the rows of the directory. A member *parks* the link to a leaf
 * that no new event concerns, and that leaf then keeps an old clock (src/core/replica/links/parking.ts).
 */
import { formatDot } from '../../../crdts/causality/dot.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { entryOf, ofKind } from '../../../crdts/records/record.ts';
import { ownersOf } from '../../core/cluster/placement.ts';
import { isSameList, listedOf } from '../../core/spaces/holder-list.ts';
import { COPIES, endOf, NUMBER_BYTES, numberOfKey } from '../../core/spaces/keys.ts';
import { isMark } from '../../core/sync/tombstones/reset-tombstones.ts';
import { failure } from '../kit/failure.ts';
import { cheapHash } from '../kit/random.ts';
import type { Ledger, Write } from './ledger.ts';
import type { Member } from './member.ts';
import type { World } from './world.ts';

/** Unfinished work is retried at doubling intervals, so it may wait for about as long as the faults lasted. */
const REST_MS = 60_000;

export function ownersIn({ members, copies }: World, slot: number): Member[] {
  const placed = members.map(({ node, site }) => ({ id: node, ...site }));
  const owners = ownersOf(slot, placed, copies === 'all' ? Number.POSITIVE_INFINITY : copies, cheapHash);
  return members.filter(({ node }) => owners.includes(node));
}

/** Waits until the holders of every slot are its owners, and their copies are equal. Members may keep `inUse` open. */
export async function settle(world: World, inUse?: string): Promise<void> {
  const problemIn = (_: World, ledger: Ledger): string | undefined =>
    ledger.space === inUse ? undefined : problemOfCopies(world, ledger);
  await mustReach(world, () => problemOfLists(world) ?? firstProblem(world, problemIn));
}

export async function comeToRest(world: World): Promise<void> {
  stopFaults(world);
  await settle(world);
  await mustReach(world, () => firstProblem(world, problemOfCopies) ?? firstProblem(world, problemOfTombstones));
  await mustReach(world, () => firstProblem(world, problemOfValues));
  world.checkDisks();
  for (const ledger of world.ledgers.values())
    for (const [name, engine] of enginesOf(world, ledger)) ledger.checkContents(name, engine);
  for (const leaf of world.leaves) {
    leaf.isOnline = false;
    leaf.detach();
  }
  await mustBeQuiet(world);
}

export function stopFaults(world: World): void {
  world.noteCopies();
  const { network, members, copies } = world;
  world.timeline.note('all faults end');
  network.heal();
  network.lateShare = 0;
  world.gossipShare = 1;
  for (const leaf of world.leaves) leaf.isOnline = true;
  for (const member of members) {
    Object.assign(member.machine, { commitMs: 2, isDiskHeld: false });
    member.start();
  }
  for (const node of world.stranded) members[0]?.setStatus(node, 'removed');
  // Members that did not know of each other's plans may all be draining.
  const required = copies === 'all' ? 1 : copies;
  for (const member of members)
    if (member.isLeaving && members.filter(({ isLeaving }) => !isLeaving).length < required) world.stay(member);
}

export async function mustReach(world: World, problem: () => string | undefined): Promise<void> {
  if (await world.until(() => problem() === undefined, REST_MS, 200)) return;
  for (const member of world.members) world.timeline.note(`${member.name}: ${JSON.stringify(member.spaces?.local())}`);
  failure('Stuck', `${problem()}`);
}

function firstProblem(world: World, find: (world: World, ledger: Ledger) => string | undefined): string | undefined {
  for (const ledger of world.ledgers.values()) {
    const problem = find(world, ledger);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function problemOfLists(world: World): string | undefined {
  world.noteCopies();
  const { members } = world;
  const leaving = members.find(({ isLeaving }) => isLeaving);
  if (leaving !== undefined) return `${leaving.name} has not left.`;
  for (let slot = 0; slot < world.slotCount; slot++) {
    const list = world.listOn(members[0] as Member, slot);
    const listed = listedOf(list);
    const owners = ownersIn(world, slot);
    const isReady = ({ node }: Member): boolean => listed.some((each) => each.node === node && each.state === 'ready');
    if (listed.length !== owners.length || !owners.every(isReady))
      return `Slot ${slot} belongs on ${owners.map(({ name }) => name).join()}, but its list is ${JSON.stringify(list)}.`;
    const changing = members.find(
      ({ spaces }) => world.counts.size > 0 && (spaces?.copies !== world.copies || spaces.placement().moves.length > 0),
    );
    if (changing !== undefined) return `${changing.name} reports moves. Slot ${slot} has ${JSON.stringify(list)}.`;
    const other = members.find((member) => !isSameList(list, world.listOn(member, slot)));
    if (other !== undefined) return `${other.name} has another list of slot ${slot}.`;
  }
  return undefined;
}

function problemOfCopies(world: World, { space, deletion, hasLostDeletion, writes }: Ledger): string | undefined {
  const owners = ownersIn(world, world.slotOf(space));
  const [{ machine, name }] = owners as [Member];
  const row = machine.disk.rowOf(space);
  for (const member of world.members) {
    const theirs = member.machine.disk.rowOf(space);
    if (!owners.includes(member) && theirs !== undefined) return `${member.name} keeps a guest copy of ${space}.`;
    if (owners.includes(member) && theirs?.digest !== row?.digest)
      return `${name} and ${member.name} have different copies of ${space}.`;
  }
  if (row?.isDeleted === true) return deletion === null ? `Nobody deleted ${space}, but it is deleted.` : undefined;
  if (deletion === 'confirmed' && !hasLostDeletion) return `${space} was deleted, but is back.`;
  for (const leaf of world.leaves) {
    if (leaf.space !== space || !leaf.isOnline) continue;
    // The contents are checked in its replica, and the ledger learns of a write only when it is committed.
    if (leaf.copy.isDirty) return `${leaf.machine.name} has changes that are not committed.`;
    const [ofLeaf, ofOwner] = [leaf.machine.disk.clockOf(null), machine.disk.clockOf(space)];
    // A leaf passes on only its own events, so it may keep some that a member has lost. While it is parked, its clock may
    // lack the node records of other leaves, so only writes are compared.
    const isUnsent = ({ actor, n, lostCount }: Write): boolean =>
      ofLeaf.has(actor, n) ? lostCount === 0 && !ofOwner.has(actor, n) : ofOwner.has(actor, n);
    if (!leaf.isAttached || writes.some(isUnsent))
      return `${leaf.machine.name} and ${name} have different clocks of ${space}.`;
  }
  return undefined;
}

/** Leaves and owners have the same values, also where a disk has lost events and their clocks differ. */
function problemOfValues(world: World, ledger: Ledger): string | undefined {
  const copies = enginesOf(world, ledger).map(([name, engine]) => {
    const values = [...ledger.paths].flatMap((path) => ofKind(engine.read(path).entries, 'live'));
    return {
      name,
      dots: values
        .map(({ actor, n }) => formatDot(actor, n))
        .sort()
        .join(),
    };
  });
  const [first] = copies;
  const other = copies.find(({ dots }) => dots !== first?.dots);
  return other && `In ${ledger.space}, ${first?.name} has [${first?.dots}] and ${other.name} has [${other.dots}].`;
}

/** The stored copies of a space that is not deleted, on its owners and its leaves. */
function enginesOf(world: World, { space }: Ledger): [string, Engine][] {
  const owners = ownersIn(world, world.slotOf(space));
  if (owners[0]?.machine.disk.rowOf(space)?.isDeleted === true) return [];
  const leaves = world.leaves.filter((leaf) => leaf.space === space && leaf.isOnline);
  return [
    ...owners.map(({ name, machine }): [string, Engine] => [name, new Engine(machine.disk.copyOf(space))]),
    ...leaves.map(({ machine, copy }): [string, Engine] => [machine.name, copy.replica.engine]),
  ];
}

/**
 * An event that was lost with a disk may leave causal context, and with it a tombstone, for good. A reset tombstone
 * stays while an actor that it names may still write, which the holders cannot rule out for an erased copy.
 */
function problemOfTombstones(world: World, ledger: Ledger): string | undefined {
  if (ledger.hasLostEvents) return undefined;
  for (const [name, engine] of enginesOf(world, ledger))
    for (const dot of engine.tombstones(1_000)) {
      const entry = entryOf(engine.read(engine.pathOf(dot.actor, dot.n) ?? ''), dot);
      if (entry === undefined || !isMark(entry)) return `${name} keeps a tombstone of ${ledger.space}.`;
    }
  return undefined;
}

/** Tombstones that must stay are looked at again, ever less often, so a quiet spell comes in any case. */
async function mustBeQuiet(world: World): Promise<void> {
  const { limits, members, timeline } = world;
  let quietSinceMs = timeline.nowMs;
  const traffic: World['traffic'] = (world.traffic = new Map());
  let noise = '';
  await mustReach(world, () => {
    const types = [...traffic.keys()].filter((type) => type !== 'summary' && type !== 'credit');
    // The scrub loads one space at a time.
    const loaded = members.find(({ spaces }) => (spaces?.local().loaded ?? 0) > 1);
    traffic.clear();
    if (types.length > 0 || loaded !== undefined) {
      noise = loaded === undefined ? `Members keep sending ${types.join()}.` : `${loaded.name} keeps spaces loaded.`;
      quietSinceMs = timeline.nowMs;
    }
    return timeline.nowMs - quietSinceMs > 1.5 * limits.compareMs ? undefined : noise;
  });
  for (const { name, machine } of members) {
    const kept = new Set([...world.ledgers.keys()].map((space) => machine.disk.rowOf(space)?.copy));
    for (const [key] of machine.disk.stored.range(COPIES, endOf(COPIES)))
      if (!kept.has(numberOfKey(key.slice(COPIES.length, COPIES.length + NUMBER_BYTES))))
        failure('Stuck', `${name} keeps the keys of an erased copy.`);
  }
}
