/**
 * Checks the invariants of docs/internals/TESTING.md on a simulated cluster, during a run and after all faults have
 * ended.
 *
 * The checks read the disks instead of trusting the replicas. If a replica also reports a fact (its clock or
 * fingerprint), the two must agree.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { brokenInvariants } from '../../core/replica/invariants.ts';
import { Replica } from '../../core/replica/replica.ts';
import type { Cluster } from './cluster.ts';
import { clockOn } from './disk-clocks.ts';
import { failure } from '../kit/failure.ts';
import { findingsOn, tombstonesOf, latestExpiry, liveOn } from './disk-records.ts';
import { checkLists, itemsAt } from './lists.ts';
import { hasUnconfirmed } from './rights.ts';
import type { SimulatedNode } from './simulated-node.ts';

/** The virtual time within which a healed cluster must settle. It needs only a few anti-entropy round delays. */
const SETTLE_MS_MAX = 20_000;
/** The check does not wait for records that expire later than this. */
const EXPIRY_MS_MAX = 2_000;
/** Enough virtual time for a few rounds and checks. */
const QUIET_MS = 1_000;
/** The maximum number of reconnections while settling. Each replica may legitimately close some links once or twice. */
const DIALS_MAX = 40;
/** The virtual time within which a fully connected cluster must prune its tombstones. */
const FORGET_MS_MAX = 10_000;
/**
 * In a large cluster it takes this many *rests* more: one for the members' reports of their clocks, and one for what a
 * reset tombstone waits for. A rest is the time between two heartbeats of a quiet link (quiet-links.ts). It has nothing
 * to do with the function `rest`.
 */
const FORGET_RESTS = 2;

const isMember = (node: SimulatedNode): boolean => node.role === 'member';

/** Returns the nodes that have neither left nor been removed. */
const currentMembersOf = (cluster: Cluster): SimulatedNode[] =>
  cluster.nodes.filter((node) => !cluster.membership.isOut(node));

/** Whether the replica has no open batch, so that its disk shows its whole state. */
const isBatchClosed = (node: SimulatedNode): boolean => node.core !== null && !node.core.isDirty;

/** Checks the invariants that each running replica states about its own components. */
export function checkReplicas(cluster: Cluster): void {
  for (const { name, core } of cluster.nodes) {
    // The option `create` may have made another implementation.
    const [broken] = core instanceof Replica ? brokenInvariants(core) : [];
    if (broken !== undefined) failure('BrokenInvariant', `${name}: ${broken}`);
  }
}

/** Checks that members with equal clocks and no per-record causal context have equal contents. */
export function checkMidway(cluster: Cluster): void {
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
  const intactOn = ({ disk }: SimulatedNode): string[] =>
    liveOn(disk).filter((id) => !cluster.oracle.losses.isAtCorruptPath(id));
  const atA = intactOn(a);
  const atB = intactOn(b);
  if (atA.join() === atB.join()) return;
  const alone = (ids: readonly string[], others: readonly string[]): string =>
    ids
      .filter((id) => !others.includes(id))
      .map((id) => cluster.oracle.nameOf(id))
      .join(', ') || 'nothing';
  failure(
    'EqualClocks',
    `${a.name} and ${b.name} have equal clocks and no per-record causal context, but ${alone(atA, atB)} is only on ${a.name} and ${alone(atB, atA)} only on ${b.name}.`,
  );
}

/** Ends all faults, connects all nodes, and runs until the cluster is in sync. */
export function settle(cluster: Cluster): void {
  cluster.tell?.('All faults end and all nodes are connected.');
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
  // Members may have learned only now that a departed node had joined.
  if (cluster.membership.breakDeadlock()) rest(cluster);
  if (cluster.membership.repeatRemovals()) rest(cluster);
}

/** Runs until all nodes have the same events durably. Unlike `rest`, it works on slow links, which are never empty. */
export function spread(cluster: Cluster): void {
  const endMs = cluster.nowMs + SETTLE_MS_MAX;
  const isDurable = (node: SimulatedNode): boolean => isBatchClosed(node) && node.syncs.length === 0;
  while (connectAll(cluster) || !cluster.nodes.every(isDurable) || !isSettled(cluster))
    if (cluster.nowMs > endMs || !cluster.runToNextLook()) failure('NotSettled', describeUnsettled(cluster));
}

/** Runs until the cluster is in sync. */
export function rest(cluster: Cluster): void {
  const endMs = cluster.nowMs + SETTLE_MS_MAX;
  let checked = -1;
  for (let dials = 0; ; ) {
    // Only a delivery can change the result.
    if (cluster.isQuiescent && cluster.deliveredCount > checked) {
      checked = cluster.deliveredCount;
      if (connectAll(cluster) && ++dials > DIALS_MAX) failure('NotSettled', describeUnsettled(cluster));
      if (cluster.isQuiescent && isSettled(cluster)) {
        // Links to leaves need not be equal in these cases, so a leaf may still have events to send.
        if (cluster.disasters.hasGoneBack || cluster.membership.hasLostMember) cluster.run(QUIET_MS);
        if (!cluster.disasters.hasLostRecords || isHealed(cluster)) return;
      }
    }
    const isLookedAt = cluster.isQuiescent && checked === cluster.deliveredCount;
    if (cluster.nowMs > endMs || !(isLookedAt ? cluster.runToNextLook() : cluster.runToNext()))
      failure('NotSettled', describeUnsettled(cluster));
  }
}

/**
 * Connects the members in a full mesh, and each leaf to at least one member. Returns true if a connection was missing.
 */
function connectAll(cluster: Cluster): boolean {
  const { network } = cluster;
  const nodes = currentMembersOf(cluster);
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
  const currentMembers = currentMembersOf(cluster);
  // This check is the cheapest and usually fails, so it comes first.
  const [first, ...others] = currentMembers.filter(isMember).map(({ disk }) => clockOn(disk));
  if (first !== undefined && !others.every((other) => other.equals(first))) return false;
  let clock: string | undefined;
  for (const node of currentMembers) {
    const status = cluster.processes.statusOf(node);
    for (const { state, role } of status.links) {
      if (state === 'equal') continue;
      // A leaf's clock may have events that the members lost permanently and that the leaf cannot resend.
      const isWithLeaf = role === 'leaf' || node.role === 'leaf';
      if (!(isWithLeaf && state === 'syncing' && (cluster.disasters.hasGoneBack || cluster.membership.hasLostMember)))
        return false;
    }
    if (node.core?.isLettingGo === true || hasUnconfirmed(node)) return false;
    if (!isMember(node)) continue;
    clock ??= status.clock;
    if (status.clock !== clock) return false;
  }
  return true;
}

/** After bit rot, the consistency guards may close links and resync. True once all members have the same contents. */
function isHealed(cluster: Cluster): boolean {
  const [first, ...others] = currentMembersOf(cluster)
    .filter(isMember)
    .map((node) => cluster.processes.statusOf(node).fingerprint + liveOn(node.disk).join());
  return others.every((contents) => contents === first) && isSettled(cluster);
}

function describeUnsettled(cluster: Cluster): string {
  const lines = currentMembersOf(cluster).map((node) => {
    const { clock, links, hasResidue } = cluster.processes.statusOf(node);
    const described = links.map(
      (link) => `${link.name ?? '?'} ${link.state} (${link.eventsToSend} to send, ${link.eventsToReceive} to receive)`,
    );
    return `${node.name}: clock ${clock}${hasResidue ? ', has per-record causal context' : ''}, ${described.join(', ') || 'no links'}`;
  });
  return `The cluster does not settle:\n  ${lines.join('\n  ')}`;
}

/**
 * After `settle`, checks that every replica holds exactly the result of the surviving events, before and after pruning.
 */
export function checkFinal(cluster: Cluster): void {
  checkContents(cluster);
  expire(cluster);
  forget(cluster);
  rest(cluster);
  checkContents(cluster);
  checkCounts(cluster);
  checkReplicas(cluster);
  checkLiveness(cluster);
}

/** Checks that every member considers the others alive once the faults have ended. */
function checkLiveness(cluster: Cluster): void {
  const { heartbeatS } = cluster.detector;
  if (heartbeatS > 1 || cluster.disasters.hasCloned) return;
  cluster.run(3_000 * heartbeatS);
  // With a tiny `baseIntervals`, the members go on taking turns at creating a base.
  if (cluster.isLarge) rest(cluster);
  const members = currentMembersOf(cluster).filter(isMember);
  for (const node of members) {
    const { members: reports, sync } = cluster.processes.statusOf(node);
    if (sync !== 'in sync') failure('NotSynced', `${node.name} is still ${sync} after settling.`);
    for (const { node: id, name, isSelf, isCurrent, peer } of reports) {
      if (isSelf || !isCurrent || !members.some((other) => other.id === id) || peer?.state === 'alive') continue;
      failure('StillSuspect', `${node.name} still considers ${name} ${peer?.state}: ${peer?.reason}`);
    }
  }
}

function checkContents(cluster: Cluster): void {
  const { oracle } = cluster;
  const nodes = currentMembersOf(cluster);
  const members = nodes.filter(isMember);
  oracle.losses.hasListedLiveDots = cluster.processes.countOf('round: alive applied') > 0;
  const first = members[0];
  if (first === undefined) return failure('NobodyLeft', 'All members have left.');
  const clock = clockOn(first.disk);
  const expected = cluster.rights.splitBatches.expect(clock.minus(cluster.rights.checkWithheld()));
  const lists = itemsAt(oracle.pathsOf(expected));
  let order: string | undefined;
  let fingerprint: string | undefined;
  for (const node of members) {
    const own = clockOn(node.disk);
    if (!own.equals(clock))
      failure('ClocksDiffer', `The clocks of ${first.name} and ${node.name} differ after settling.`);
    const status = cluster.processes.statusOf(node);
    oracle.checkContents(node.disk, expected, node.name);
    checkDisk(node);
    if (lists.size > 0 && !cluster.disasters.hasGoneBack) {
      const own = checkLists(node.name, cluster.writes.hostOf(node), lists);
      order ??= own;
      if (own !== order) failure('OrdersDiffer', `${first.name} and ${node.name} order a list differently.`);
    }
    if (status.hasResidue) {
      oracle.checkCausalContext(new Engine(node.disk).causalContext, node.name);
      continue;
    }
    fingerprint ??= status.fingerprint;
    if (status.fingerprint !== fingerprint)
      failure('Fingerprints', `${first.name} and ${node.name} have the same contents but different fingerprints.`);
  }
  oracle.checkSurvivors(clock, first.name);
  for (const node of nodes) {
    if (isMember(node)) continue;
    oracle.checkContents(node.disk, expected, node.name, node.interests);
    checkDisk(node);
  }
}

/** Checks that the indexes and the fingerprint match the records. */
function checkDisk({ name, disk }: SimulatedNode): void {
  const found = findingsOn(disk);
  if (found.length > 0)
    failure('DiskInconsistent', `verify found problems on the disk of ${name}: ${found.join(', ')}.`);
}

/** Checks that tombstones are pruned once every member has them. */
function forget(cluster: Cluster): void {
  // A wiped node's old id is a member that never returns, and a rolled-back node may never prune its causal context.
  if (cluster.disasters.hasGoneBack || cluster.disasters.hasCloned) return cluster.run(100);
  const endMs = cluster.nowMs + FORGET_MS_MAX + FORGET_RESTS * cluster.restMs;
  // Reset tombstones may stay in two cases. If a leaf restarted and has not written since, only its member knows that
  // its previous actor ended. And a leaf that has events which only a removed node had is never fully caught up with
  // (docs/internals/decisions/0011-members-are-records.md).
  // The tombstones of a partial reset stay while the chains that they name may grow.
  const withMarks =
    cluster.oracle.uncheckedCounters.size === 0 &&
    !cluster.nodes.some(({ role, runCount }) => role === 'leaf' && (runCount > 1 || cluster.membership.hasLostMember));
  // Records pushed by a node that was then removed have causal context with events that no replica has.
  const withCausalContext = !cluster.membership.hasLostMember;
  const left = (): number =>
    currentMembersOf(cluster).reduce(
      (sum, { disk, role }) => sum + (role === 'member' ? tombstonesOf(disk, withMarks, withCausalContext) : 0),
      0,
    );
  while (left() > 0) {
    if (cluster.nowMs > endMs || !cluster.runToNextLook())
      failure('GhostsLeft', `${left()} tombstones were not pruned although every member has them.`);
    while (!cluster.isQuiescent) cluster.runToNext();
  }
}

/** Checks that a member deletes expired records after the grace period. */
function expire(cluster: Cluster): void {
  const members = currentMembersOf(cluster).filter(isMember);
  const wallMs = cluster.processes.wallMs(members[0] as SimulatedNode);
  // A node whose wall clock was far ahead may have written records that expire much later.
  const latestMs = latestExpiry((members[0] as SimulatedNode).disk, wallMs + EXPIRY_MS_MAX);
  if (latestMs === 0) return;
  cluster.run(Math.max(0, latestMs - wallMs));
  const { expiryGraceMs, sweepMs } = cluster.pace;
  const heartbeatMs = 1_000 * cluster.detector.heartbeatS;
  // Members take turns, and a corrected wall clock is not known to peers until the next heartbeat.
  const endMs = cluster.nowMs + (members.length + 1) * expiryGraceMs + 4 * sweepMs + 2 * heartbeatMs + cluster.restMs;
  for (const node of members) {
    while (latestExpiry(node.disk, latestMs) > 0) {
      if (cluster.nowMs > endMs || !cluster.runToNextLook())
        failure('ExpiredLeft', `${node.name} still has a record long after it expired.`);
    }
  }
}

/** Checks that no data-loss alarm fired unless a disk really lost data. */
function checkCounts(cluster: Cluster): void {
  if (cluster.disasters.hasGoneBack) return;
  for (const node of currentMembersOf(cluster)) {
    const { counts, wentBack } = cluster.processes.statusOf(node);
    // A node and its clone share an id, so each takes the other's writes for events that it lost.
    if (wentBack && !cluster.disasters.hasCloned)
      failure('WentBack', `${node.name} reports that its store was rolled back, but it was not.`);
    for (const name in counts) {
      if (name.startsWith('guard'))
        failure('GuardAlarm', `${node.name} counted "${name}" although no disk lost anything.`);
    }
  }
}
