/** Describes where slots are and which moves are unfinished, as far as this member knows. */
import type { CopyCount, HolderState } from '../protocol/spaces.ts';
import type { CopiesParts } from './copies.ts';
import { isServing, stateOf } from './holder-list.ts';
import type { Slot } from './lists.ts';
import type { MemberPlacement } from './summary.ts';

export interface SlotHolder {
  readonly node: string;
  /** `released` for an owner that has not declared itself yet. */
  readonly state: HolderState;
  readonly isOwner: boolean;
  /** Whether this member can reach it. */
  readonly isReachable: boolean;
}

export interface SlotReport {
  readonly slot: number;
  /** The listed holders and the owners. */
  readonly holders: readonly SlotHolder[];
}

export interface Move {
  readonly slot: number;
  readonly node: string;
  /** Whether the member gains the slot, gives it up, or was removed from the cluster. */
  readonly direction: 'in' | 'out' | 'removed';
  readonly state: HolderState;
  /** The members whose step or answer comes next. If the move needs unreachable ones, it names only those. */
  readonly waitsFor: readonly string[];
}

export interface PlacementReport {
  readonly copies: CopyCount;
  readonly slots: number;
  /** Slots whose holder list has not arrived yet. */
  readonly unknownSlots: number;
  /** Slots with fewer reachable serving holders than a quorum read needs. */
  readonly unavailableSlots: number;
  readonly members: readonly MemberPlacement[];
  readonly moves: readonly Move[];
}

export function slotReportOf({ context, owners, peers }: CopiesParts, slot: Slot): SlotReport {
  const owning = owners.of(slot.number);
  const holders = [...new Set([...owning, ...(slot.quorums?.listed ?? [])])].map((node) => ({
    node,
    state: stateOf(slot.list, node),
    isOwner: owning.includes(node),
    isReachable: node === context.node || peers.isReachable(node),
  }));
  return { slot: slot.number, holders };
}

export function reportOf(parts: CopiesParts, copies: CopyCount): PlacementReport {
  const { context, lists, owners, peers } = parts;
  const none = (node: string): { -readonly [Field in keyof MemberPlacement]: MemberPlacement[Field] } => ({
    node,
    standing: owners.eligibilityOf(node),
    isReachable: node === context.node || peers.isReachable(node),
    owned: 0,
    ready: 0,
    pending: 0,
    draining: 0,
    alone: 0,
  });
  const members = new Map(owners.members.map((node) => [node, none(node)]));
  const moves: Move[] = [];
  let unavailableSlots = 0;
  for (const slot of lists.slots) {
    const { holders } = slotReportOf(parts, slot);
    const serving = holders.filter(({ state, isReachable }) => isReachable && isServing(state));
    for (const holder of holders) {
      const { node, state, isOwner } = holder;
      const counts = members.get(node) ?? none(node);
      members.set(node, counts);
      if (isOwner) counts.owned++;
      if (state !== 'released') counts[state]++;
      if (isServing(state) && serving.every((other) => other === holder)) counts.alone++;
      if (!isOwner || state !== 'ready') moves.push(moveOf(parts, slot, holder, holders));
    }
    const reachable = new Set(holders.filter(({ isReachable }) => isReachable).map(({ node }) => node));
    if (slot.quorums?.isRead('quorum', reachable) !== true) unavailableSlots++;
  }
  const unknownSlots = lists.slots.filter(({ quorums }) => quorums === null).length;
  return { copies, slots: lists.slots.length, unknownSlots, unavailableSlots, members: [...members.values()], moves };
}

function moveOf({ owners }: CopiesParts, slot: Slot, holder: SlotHolder, holders: readonly SlotHolder[]): Move {
  const { node, state, isOwner } = holder;
  const direction = isOwner ? 'in' : owners.statusOf(node) === 'removed' ? 'removed' : 'out';
  // Nobody waits for a removed member: the other holders only have to note its removal.
  const others = holders.filter((other) => other !== holder && owners.statusOf(other.node) !== 'removed');
  let awaited: readonly SlotHolder[] = [holder];
  if (direction === 'removed')
    awaited = others.filter((other) =>
      slot.list.some((entry) => entry.node === other.node && entry.state !== 'released' && !entry.noted.includes(node)),
    );
  else if (holder.isReachable && isOwner && state === 'pending')
    awaited = others.filter((other) => other.state !== 'released');
  else if (holder.isReachable && !isOwner && state !== 'ready') {
    const unready = others.filter((other) => other.isOwner && other.state !== 'ready');
    awaited = unready.length > 0 ? unready : others.filter((other) => other.isOwner);
  }
  const reachable = new Set(holders.filter(({ isReachable }) => isReachable).map((each) => each.node));
  const canFinish =
    direction === 'in'
      ? slot.quorums?.isRead('quorum', reachable)
      : direction === 'out' && slot.quorums?.isHandedOver(reachable);
  const unreachable = awaited.filter(({ isReachable }) => !isReachable);
  const isStuck = unreachable.length > 0 && !(holder.isReachable && canFinish === true);
  const next = isStuck ? unreachable : awaited.filter(({ isReachable }) => isReachable);
  const waitsFor = next.length > 0 ? next.map((each) => each.node) : [node];
  return { slot: slot.number, node, direction, state, waitsFor };
}
