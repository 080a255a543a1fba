/**
 * What must always hold (docs/internals/TESTING.md), checked on a simulated cluster: midway, and after all faults have ended.
 *
 * Everything is read from the disks, not asked of the replicas; where a replica has a word to say as well (its clock, its
 * fingerprint), the two must agree.
 */
import type { Clock } from '../../crdts/clock.ts';
import type { Cluster } from './cluster.ts';
import { clockOn } from './disk-clocks.ts';
import { failure } from './failure.ts';
import { findingsOn, tombstonesOf, latestExpiry, liveOn } from './oracle.ts';
import { checkLists, itemsAt } from './lists.ts';
import type { SimulatedNode } from './simulated-node.ts';

/** Virtual time within which a healed cluster must have come to rest. Its rounds take a few of its round delays. */
const SETTLE_MS_MAX = 20_000;
/** Records that live longer than this from now on are not waited for. */
const EXPIRY_MS_MAX = 2_000;
/** Enough virtual time for a few rounds and checks. */
const QUIET_MS = 1_000;
/** How often connections may turn out to be missing while it settles: each replica may close some, for a reason, once or twice. */
const DIALS_MAX = 40;
/** Virtual time within which what nobody needs any more must be gone, once everybody is connected. */
const FORGET_MS_MAX = 10_000;

const isMember = (node: SimulatedNode): boolean => node.role === 'member';

/** Those that belong to the cluster: not who left and stayed away, nor whom an operator removed. */
const insidersOf = (cluster: Cluster): SimulatedNode[] =>
  cluster.nodes.filter((node) => !cluster.membership.isOut(node));

/** Replicas whose batch is closed, so that their disk says all that they know. */
const isBatchClosed = (node: SimulatedNode): boolean => node.core !== null && !node.core.isDirty;

/** Whenever two members have equal clocks and no residue, their contents agree. */
export function checkMidway(cluster: Cluster): void {
  if (cluster.disasters.hasRotted) return;
  const seen: { node: SimulatedNode; clock: Clock }[] = [];
  for (const node of cluster.nodes) {
    if (!isMember(node) || !isBatchClosed(node)) continue;
    const clock = clockOn(node.disk);
    const twin = seen.find((other) => other.clock.equals(clock));
    if (twin === undefined) seen.push({ node, clock });
    else checkTwins(cluster, twin.node, node);
  }
}

function checkTwins(cluster: Cluster, a: SimulatedNode, b: SimulatedNode): void {
  if (cluster.processes.statusOf(a).hasResidue || cluster.processes.statusOf(b).hasResidue) return;
  const atA = liveOn(a.disk);
  const atB = liveOn(b.disk);
  if (atA.join() === atB.join()) return;
  const alone = (ids: readonly string[], others: readonly string[]): string =>
    ids
      .filter((id) => !others.includes(id))
      .map((id) => cluster.oracle.nameOf(id))
      .join(', ') || 'nothing';
  failure(
    'EqualClocks',
    `${a.name} and ${b.name} have equal clocks and no residue, but ${alone(atA, atB)} is only at ${a.name}, ${alone(atB, atA)} only at ${b.name}`,
  );
}

/** Ends all faults, connects everybody, and lets time pass until nobody has anything to say. */
export function settle(cluster: Cluster): void {
  cluster.tell?.('All faults end, everybody is connected.');
  cluster.endFaults();
  for (const node of cluster.nodes) {
    node.isDiskHeld = false;
    node.skews.push(0);
    cluster.processes.syncAll(node);
    if (cluster.membership.isOut(node)) {
      cluster.processes.stop(node);
      continue;
    }
    cluster.processes.start(node);
    cluster.membership.stay(node);
  }
  cluster.membership.excuseOutsiders();
  cluster.membership.breakDeadlock();
  rest(cluster);
  // Of some it was heard only now that they had been in before they went.
  if (cluster.membership.breakDeadlock()) rest(cluster);
  if (cluster.membership.repeatRemovals()) rest(cluster);
}

/** Lets time pass until nobody has anything to say. */
function rest(cluster: Cluster): void {
  const endMs = cluster.nowMs + SETTLE_MS_MAX;
  let looked = -1;
  for (let dials = 0; ; ) {
    // Only what arrives can change anything.
    if (cluster.isCalm && cluster.deliveredCount > looked) {
      looked = cluster.deliveredCount;
      if (connectAll(cluster) && ++dials > DIALS_MAX) failure('NotSettled', describeUnsettled(cluster));
      if (cluster.isCalm && isSettled(cluster)) {
        // Where links need not be equal, a leaf may still have something to bring.
        if (cluster.disasters.hasGoneBack || cluster.membership.hasLostMember) cluster.run(QUIET_MS);
        if (!cluster.disasters.hasRotted || isHealed(cluster)) return;
      }
    }
    if (cluster.nowMs <= endMs && cluster.runToNext()) continue;
    if (cluster.isCalm && isSettled(cluster) && isBlindForGood(cluster)) return;
    failure('NotSettled', describeUnsettled(cluster));
  }
}

/** A full mesh of members; each leaf keeps the members it has, or gets one. True when a connection was missing. */
function connectAll(cluster: Cluster): boolean {
  const { network } = cluster;
  const nodes = insidersOf(cluster);
  let isAnyMissing = false;
  const connect = (a: SimulatedNode, b: SimulatedNode): void => {
    isAnyMissing = true;
    cluster.connect(a, b);
  };
  const members = nodes.filter(isMember);
  for (const a of members) {
    for (const b of members) if (a.index < b.index && network.between(a.index, b.index).length === 0) connect(a, b);
  }
  for (const leaf of nodes) {
    if (isMember(leaf) || members.some((member) => network.between(leaf.index, member.index).length > 0)) continue;
    connect(leaf, members[leaf.index % members.length] as SimulatedNode);
  }
  return isAnyMissing;
}

function isSettled(cluster: Cluster): boolean {
  const insiders = insidersOf(cluster);
  // Looked at first, since it costs least: mostly the answer is no.
  const [first, ...others] = insiders.filter(isMember).map(({ disk }) => clockOn(disk));
  if (first !== undefined && !others.every((other) => other.equals(first))) return false;
  let clock: string | undefined;
  for (const node of insiders) {
    const status = cluster.processes.statusOf(node);
    for (const { state, role } of status.links) {
      if (state === 'equal') continue;
      // What members lost for good a leaf may still have in its clock, and cannot vouch for.
      const isWithLeaf = role === 'leaf' || node.role === 'leaf';
      if (!(isWithLeaf && state === 'syncing' && (cluster.disasters.hasGoneBack || cluster.membership.hasLostMember)))
        return false;
    }
    if (node.core?.isLettingGo === true) return false;
    if (!isMember(node)) continue;
    clock ??= status.clock;
    if (status.clock !== clock) return false;
  }
  return true;
}

/** After bit rot the guards have work to do, and may close links and begin anew: until all members hold the same. */
function isHealed(cluster: Cluster): boolean {
  const [first, ...others] = insidersOf(cluster)
    .filter(isMember)
    .map((node) => cluster.processes.statusOf(node).fingerprint + liveOn(node.disk).join());
  return others.every((contents) => contents === first) && isSettled(cluster);
}

/**
 * A leaf has heard of an event that all members have lost with their disks, and has handed on what it replaced: that is residue
 * which nobody can melt, and guards do not compare what has residue (src/repair/guard.ts).
 */
function isBlindForGood(cluster: Cluster): boolean {
  return (
    mayKeepCausalContext(cluster) && insidersOf(cluster).some((node) => cluster.processes.statusOf(node).hasResidue)
  );
}

/** Members lost events with their disks; or one shrank to what it holds, and only a leaf knows what it had replaced. */
const mayKeepCausalContext = ({ oracle, disasters, nodes }: Cluster): boolean =>
  oracle.hasExcuses || (disasters.hasRotted && nodes.some(({ role }) => role === 'leaf'));

function describeUnsettled(cluster: Cluster): string {
  const lines = insidersOf(cluster).map((node) => {
    const { clock, links, hasResidue } = cluster.processes.statusOf(node);
    const described = links.map(
      (link) => `${link.name ?? '?'} ${link.state} (${link.eventsToSend} to send, ${link.eventsToReceive} to come)`,
    );
    return `${node.name}: clock ${clock}${hasResidue ? ', residue' : ''}, ${described.join(', ') || 'no links'}`;
  });
  return `the cluster does not come to rest:\n  ${lines.join('\n  ')}`;
}

/** After `settle`: everybody holds exactly what the surviving events say, and goes on doing so when ghosts are forgotten. */
export function checkFinal(cluster: Cluster): void {
  checkContents(cluster);
  expire(cluster);
  forget(cluster);
  rest(cluster);
  checkContents(cluster);
  checkCounts(cluster);
  checkLiveness(cluster);
}

/** With nothing wrong any more, nobody is thought to be. */
function checkLiveness(cluster: Cluster): void {
  const { heartbeatS } = cluster.detector;
  if (heartbeatS > 1 || cluster.disasters.hasCloned) return;
  cluster.run(3_000 * heartbeatS);
  const members = insidersOf(cluster).filter(isMember);
  for (const node of members) {
    const { members: reports, sync } = cluster.processes.statusOf(node);
    if (sync !== 'in sync') failure('NotSynced', `${node.name} is ${sync} after all is done`);
    for (const { node: id, name, isSelf, isCurrent, peer } of reports) {
      if (isSelf || !isCurrent || !members.some((other) => other.id === id) || peer?.state === 'alive') continue;
      failure('StillSuspect', `${node.name} holds ${name} for ${peer?.state}: ${peer?.reason}`);
    }
  }
}

function checkContents(cluster: Cluster): void {
  const { oracle } = cluster;
  const nodes = insidersOf(cluster);
  const members = nodes.filter(isMember);
  oracle.mayRotSpread = cluster.disasters.hasRotted && cluster.processes.countOf('round: alive applied') > 0;
  const first = members[0];
  if (first === undefined) return failure('NobodyLeft', 'all members have left');
  const clock = clockOn(first.disk);
  const expected = oracle.expect(clock);
  const lists = itemsAt(oracle.pathsOf(expected));
  let order: string | undefined;
  let fingerprint: string | undefined;
  for (const node of members) {
    const own = clockOn(node.disk);
    if (!own.equals(clock))
      failure('ClocksDiffer', `the clocks of ${first.name} and ${node.name} differ after all is done`);
    const status = cluster.processes.statusOf(node);
    oracle.checkContents(node.disk, expected, node.name);
    checkDisk(node);
    if (lists.size > 0 && !cluster.disasters.hasGoneBack) {
      const own = checkLists(node.name, cluster.writes.hostOf(node), lists);
      order ??= own;
      if (own !== order) failure('OrdersDiffer', `${first.name} and ${node.name} have lists in another order`);
    }
    if (status.hasResidue) {
      if (!mayKeepCausalContext(cluster)) failure('ResidueLeft', `${node.name} has residue after all is done`);
      continue;
    }
    fingerprint ??= status.fingerprint;
    if (status.fingerprint !== fingerprint)
      failure('Fingerprints', `${first.name} and ${node.name} hold the same and have other fingerprints`);
  }
  oracle.checkSurvivors(clock, first.name);
  // A member may have told a leaf of records before it noticed that it had lost them, and leaves have no guard.
  if (cluster.disasters.hasRotted) return;
  for (const node of nodes) {
    if (isMember(node)) continue;
    oracle.checkContents(node.disk, expected, node.name, node.interests);
    checkDisk(node);
  }
}

/** Its indexes say what its records say, and its fingerprint is their sum. */
function checkDisk({ name, disk }: SimulatedNode): void {
  const found = findingsOn(disk);
  if (found.length > 0) failure('DiskInconsistent', `verify finds on the disk of ${name}: ${found.join(', ')}`);
}

/** Nothing is kept for good of what was deleted, once every member has heard of it. */
function forget(cluster: Cluster): void {
  // A node that was wiped is a member that never comes back, and one whose disk went back may never melt its residue.
  if (cluster.disasters.hasGoneBack || cluster.disasters.hasCloned) return cluster.run(100);
  const endMs = cluster.nowMs + FORGET_MS_MAX;
  // Of a leaf that came back and has written nothing since, only the member it is connected to knows that its last run ended.
  // And one that had heard what only a removed node had is never heard of altogether (decision 11).
  const withMarks = !cluster.nodes.some(
    ({ role, runCount }) => role === 'leaf' && (runCount > 1 || cluster.membership.hasLostMember),
  );
  // What was pushed by a node that was then removed is covered by events that nobody has any more.
  const withCausalContext = !cluster.membership.hasLostMember;
  const left = (): number =>
    insidersOf(cluster).reduce(
      (sum, { disk, role }) => sum + (role === 'member' ? tombstonesOf(disk, withMarks, withCausalContext) : 0),
      0,
    );
  while (left() > 0) {
    if (cluster.nowMs > endMs || !cluster.runToNext())
      failure('GhostsLeft', `${left()} ghosts stay although every member has them`);
    while (!cluster.isCalm) cluster.runToNext();
  }
}

/** What has expired is removed some time after its grace, by whichever member has its turn. */
function expire(cluster: Cluster): void {
  const members = insidersOf(cluster).filter(isMember);
  const wallMs = cluster.processes.wallMs(members[0] as SimulatedNode);
  // With a wall clock of tomorrow somebody may have written what expires the day after.
  const latestMs = latestExpiry((members[0] as SimulatedNode).disk, wallMs + EXPIRY_MS_MAX);
  if (latestMs === 0) return;
  cluster.run(Math.max(0, latestMs - wallMs));
  const { expiryGraceMs, sweepMs } = cluster.pace;
  const heartbeatMs = 1_000 * cluster.detector.heartbeatS;
  // Members take turns; and how wrong a wall clock was is known until the next heartbeat says that it is right again.
  const endMs = cluster.nowMs + (members.length + 1) * expiryGraceMs + 4 * sweepMs + 2 * heartbeatMs;
  for (const node of members) {
    while (latestExpiry(node.disk, latestMs) > 0) {
      if (cluster.nowMs > endMs || !cluster.runToNext())
        failure('ExpiredLeft', `${node.name} keeps a record long after it has expired`);
    }
  }
}

/** Alarms that only a disk which lost something may set off. */
function checkCounts(cluster: Cluster): void {
  if (cluster.disasters.hasGoneBack) return;
  for (const node of insidersOf(cluster)) {
    const { counts, wentBack } = cluster.processes.statusOf(node);
    // What a copy of its directory wrote under their common id looks to either of them as if it had lost it.
    if (wentBack && !cluster.disasters.hasCloned)
      failure('WentBack', `${node.name} says that its store went back in time, which it did not`);
    for (const name in counts) {
      if (name.startsWith('guard'))
        failure('GuardAlarm', `${node.name} counted "${name}", and no disk had lost anything`);
    }
  }
}
