/**
 * Describes where slots are and which moves are unfinished, as far as this member knows.
 *
 * An *owner* is a member that a slot should be on (owners.ts). A *holder* has declared that it keeps the slot
 * (holder-list.ts). A move is unfinished while an owner is not ready, or a holder is not an owner.
 *
 * The field names and values of these reports are public: the library, the HTTP API and the CLI return them.
 */
import type { CopyCount, HolderEntry, HolderState } from '../protocol/spaces.ts';
import type { CopiesParts } from './copies.ts';
import { countsOf, sizeOf } from './copy-counts.ts';
import { entryOf, isServing, stateOf } from './holder-list.ts';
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
  /** Whether the member gains the slot, gives it up, was removed, or has yet to adopt the number of copies. */
  readonly direction: 'in' | 'out' | 'removed' | 'copies';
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
  /** Slots in which the holders of one zone are a write quorum. 0 if no member has a zone. */
  readonly oneZoneSlots: number;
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
    zone: owners.siteOf(node)?.zone ?? null,
    weight: owners.siteOf(node)?.weight ?? 1,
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
    const changing = changingOf(parts, slot, holders);
    for (const holder of holders) {
      const { node, state, isOwner } = holder;
      const counts = members.get(node) ?? none(node);
      members.set(node, counts);
      if (isOwner) counts.owned++;
      if (state !== 'released') counts[state]++;
      if (isServing(state) && serving.every((other) => other === holder)) counts.alone++;
      if (!isOwner || state !== 'ready') moves.push(moveOf(parts, slot, holder, holders));
      else if (changing.includes(holder)) moves.push(changeOf(parts, slot, holder, holders));
    }
    const reachable = new Set(holders.filter(({ isReachable }) => isReachable).map(({ node }) => node));
    if (slot.quorums?.isRead('quorum', reachable) !== true) unavailableSlots++;
  }
  const unknownSlots = lists.slots.filter(({ quorums }) => quorums === null).length;
  const hasZones = owners.members.some((node) => owners.siteOf(node)?.zone);
  const oneZoneSlots = hasZones ? lists.slots.filter((slot) => isInOneZone(parts, slot)).length : 0;
  const slots = lists.slots.length;
  return { copies, slots, unknownSlots, unavailableSlots, oneZoneSlots, members: [...members.values()], moves };
}

/** Members without a zone count as one zone. */
function isInOneZone({ owners }: CopiesParts, { quorums }: Slot): boolean {
  const listed = [...(quorums?.listed ?? [])];
  const zoneOf = (node: string): string => owners.siteOf(node)?.zone ?? '';
  const inZone = (zone: string): Set<string> => new Set(listed.filter((node) => zoneOf(node) === zone));
  return [...new Set(listed.map(zoneOf))].some((zone) => quorums?.isWritten('quorum', inZone(zone)));
}

const countsIn = ({ owners }: CopiesParts, slot: Slot, node: string): readonly CopyCount[] =>
  countsOf(entryOf(slot.list, node) as HolderEntry, owners.firstCopies as CopyCount);

/** The listed holders that have not finished adopting the wanted number of copies. */
const changingOf = (parts: CopiesParts, slot: Slot, holders: readonly SlotHolder[]): SlotHolder[] =>
  holders.filter(
    ({ node, state }) => state !== 'released' && countsIn(parts, slot, node).join() !== `${parts.owners.copies}`,
  );

/**
 * Describes a ready owner that has not finished adopting the wanted number of copies (copy-counts.ts). From 3 to 5
 * copies, it waits until the new owners are ready. From 3 to 1, it must first fetch the slot from a read quorum.
 */
function changeOf(parts: CopiesParts, slot: Slot, holder: SlotHolder, holders: readonly SlotHolder[]): Move {
  const { node, state } = holder;
  const [adopted] = countsIn(parts, slot, node) as [CopyCount];
  const reachable = new Set(holders.filter(({ isReachable }) => isReachable).map((each) => each.node));
  const isAwaited = (other: SlotHolder): boolean =>
    sizeOf(adopted) < sizeOf(parts.owners.copies as CopyCount)
      ? other.isOwner && other.state !== 'ready'
      : !other.isReachable && slot.quorums?.isRead('quorum', reachable) !== true;
  const awaited = holder.isReachable ? holders.filter(isAwaited).map((each) => each.node) : [];
  return { slot: slot.number, node, direction: 'copies', state, waitsFor: awaited.length > 0 ? awaited : [node] };
}

/**
 * Describes a member that gains or gives up the slot, and finds the members that it waits for. A pending owner waits
 * for the other holders. A draining holder waits for the owners that are not ready, then for the holders that are
 * changing the number of copies, and then for the owners to confirm.
 */
function moveOf(parts: CopiesParts, slot: Slot, holder: SlotHolder, holders: readonly SlotHolder[]): Move {
  const { owners } = parts;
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
    const first = unready.length > 0 ? unready : changingOf(parts, slot, others);
    awaited = first.length > 0 ? first : others.filter((other) => other.isOwner);
  }
  const reachable = new Set(holders.filter(({ isReachable }) => isReachable).map((each) => each.node));
  const canFinish =
    direction === 'in'
      ? slot.quorums?.isRead('quorum', reachable)
      : direction === 'out' && slot.quorums?.isHandedOver(reachable);
  const unreachable = awaited.filter(({ isReachable }) => !isReachable);
  // An unreachable member does not block the move if the reachable ones are enough to finish it.
  const isStuck = unreachable.length > 0 && !(holder.isReachable && canFinish === true);
  const next = isStuck ? unreachable : awaited.filter(({ isReachable }) => isReachable);
  const waitsFor = next.length > 0 ? next.map((each) => each.node) : [node];
  return { slot: slot.number, node, direction, state, waitsFor };
}
