/**
 * Checks that the machines that are on keep working, whichever others are off. The checks of invariants.ts cannot tell,
 * because they start every node first.
 *
 * The running nodes are connected, and within `PROGRESS_MS_MAX` all of this must hold:
 *
 * - Each of them reports `in sync`. A member that is the only one running reports `cut off`.
 * - The running members have equal clocks. If all members of a large cluster run, each is `current`.
 * - Each leaf reports its writes as saved, waits for no member, and has evicted the prefixes that it has dropped.
 *
 * `checkBlocked` then checks that a majority can sell its half of a stock (src/core/replica/stock/fair-shares.ts).
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Replica } from '../../core/replica/replica.ts';
import { failure } from '../kit/failure.ts';
import type { Cluster } from './cluster.ts';
import { clockOn } from './disk-clocks.ts';
import type { SimulatedNode } from './simulated-node.ts';

/** The failure detector needs up to 20 s to mark a member down that has lost its power. */
const PROGRESS_MS_MAX = 30_000;
/** The time between two looks, and two dials. */
const LOOK_MS = 200;
/** As in a store. */
const LEAF_LINKS_MAX = 3;

const runningOf = ({ nodes, membership }: Cluster, role: SimulatedNode['role']): SimulatedNode[] =>
  nodes.filter((node) => node.role === role && node.core !== null && !membership.isOut(node));

/** Connects the running nodes as their stores would. Members also learn which others do not answer. */
export function dial(cluster: Cluster): void {
  cluster.dialMembers();
  const members = runningOf(cluster, 'member');
  for (const leaf of runningOf(cluster, 'leaf')) {
    const unlinked = members.filter(({ index }) => cluster.network.between(leaf.index, index).length === 0);
    const wanted = LEAF_LINKS_MAX - (members.length - unlinked.length);
    for (const member of unlinked.slice(0, Math.max(0, wanted))) cluster.connect(leaf, member);
  }
}

/** Returns false if no member is running. */
export function checkProgress(cluster: Cluster): boolean {
  const endMs = cluster.nowMs + PROGRESS_MS_MAX;
  for (;;) {
    dial(cluster);
    cluster.run(LOOK_MS);
    const members = runningOf(cluster, 'member');
    if (members.length === 0) return false;
    const stalls = [
      ...members.flatMap((member) => stallOfMember(cluster, member, members) ?? []),
      ...runningOf(cluster, 'leaf').flatMap((leaf) => stallOfLeaf(cluster, leaf) ?? []),
    ];
    if (stalls.length === 0) return true;
    if (cluster.nowMs < endMs) continue;
    const names = members.map(({ name }) => name).join(', ');
    failure('NoProgress', `With the members ${names} running, after ${PROGRESS_MS_MAX} ms:\n  ${stalls.join('\n  ')}`);
  }
}

/**
 * Runs until the liveness states are right on every running member: it suspects the members that it cannot hear, and no others.
 * A member that is heard but cannot hear it may be in either state.
 */
export function checkNoticed(cluster: Cluster, withinMs: number): void {
  const { directions, processes } = cluster;
  const isAwake = (node: SimulatedNode): boolean => node.core !== null && !processes.isPaused(node);
  for (const endMs = cluster.nowMs + withinMs; ; cluster.run(Math.min(LOOK_MS, endMs - cluster.nowMs))) {
    const members = cluster.membership.currentMembers();
    const wrong = members.filter(isAwake).flatMap((observer) =>
      members.flatMap((member) => {
        const isUnheard = !isAwake(member) || directions.isHeld(member.index, observer.index);
        if (member === observer || (!isUnheard && directions.isHeld(observer.index, member.index))) return [];
        if (observer.core?.admin.isSuspect(member.id) === isUnheard) return [];
        return `${observer.name} ${isUnheard ? 'does not suspect' : 'suspects'} ${member.name}`;
      }),
    );
    if (wrong.length === 0) return;
    if (cluster.nowMs >= endMs)
      failure('NotNoticed', `After ${withinMs} ms, ${wrong.length} states are wrong: ${wrong.slice(0, 8).join(', ')}.`);
  }
}

/** Runs until each running member has the events that any of them has now, by whatever route. */
export function checkSpread(cluster: Cluster, withinMs: number): void {
  const members = runningOf(cluster, 'member');
  const all = new Clock();
  for (const { disk } of members) all.addAll(clockOn(disk));
  for (const endMs = cluster.nowMs + withinMs; ; cluster.run(Math.min(LOOK_MS, endMs - cluster.nowMs))) {
    const names = members.filter(({ disk }) => !clockOn(disk).contains(all)).map(({ name }) => name);
    if (names.length === 0) return;
    if (cluster.nowMs >= endMs) failure('NotSpread', `After ${withinMs} ms, ${names.join(', ')} still lack events.`);
  }
}

/** Returns false unless a majority of the members is running. Call it when they are in sync. */
export function checkBlocked(cluster: Cluster, at: string, amountMax: number): boolean {
  const members = cluster.membership.currentMembers();
  const running = runningOf(cluster, 'member');
  if (2 * running.length <= members.length) return false;
  const shares = cluster.stocks.handleOf(running[0] as SimulatedNode, at).shares();
  const absent = members.filter((member) => !running.includes(member));
  const blocked = absent.reduce((sum, { id }) => sum + (shares[id] ?? 0), 0);
  if (blocked <= amountMax) return true;
  const names = absent.map(({ name }) => name).join(', ');
  return failure('ShareBlocked', `${names} are off with ${blocked} of stock ${at}. The limit is ${amountMax}.`);
}

function stallOfMember(cluster: Cluster, member: SimulatedNode, running: readonly SimulatedNode[]): string | null {
  const { sync, clock, freshness } = cluster.processes.statusOf(member);
  if (
    cluster.isLarge &&
    running.length === cluster.membership.currentMembers().length &&
    freshness?.state !== 'current'
  )
    return describe(cluster, member, `is ${freshness?.state}`);
  if (sync === 'catching up' || (sync === 'cut off' && running.length > 1))
    return describe(cluster, member, `is ${sync}`);
  const first = running[0] as SimulatedNode;
  return cluster.processes.statusOf(first).clock === clock
    ? null
    : describe(cluster, member, `differs from ${first.name}`);
}

function stallOfLeaf(cluster: Cluster, leaf: SimulatedNode): string | null {
  const { sync, members } = cluster.processes.statusOf(leaf);
  if (sync !== 'in sync') return describe(cluster, leaf, `is ${sync}`);
  const { outcomes, identity, isLettingGo } = leaf.core as Replica;
  const pending = outcomes?.pending();
  const isUnsent = pending === undefined || [...pending.actors()].some((actor) => identity.isOwn(actor));
  if (isUnsent) return describe(cluster, leaf, 'has unsent writes');
  if (!members.some(({ peer }) => peer?.link === 'equal' && peer.eventsToSend === 0))
    return describe(cluster, leaf, 'counts no member that has its data');
  if (outcomes?.awaitedMembers.length !== 0) return describe(cluster, leaf, 'waits for a member');
  return isLettingGo ? describe(cluster, leaf, 'still holds prefixes that it has dropped') : null;
}

function describe(cluster: Cluster, node: SimulatedNode, stall: string): string {
  const links = cluster.processes
    .statusOf(node)
    .links.map(
      (link) => `${link.name} ${link.state} (${link.eventsToSend} to send, ${link.eventsToReceive} to receive)`,
    );
  return `${node.name} ${stall}: ${links.join(', ') || 'no links'}`;
}
