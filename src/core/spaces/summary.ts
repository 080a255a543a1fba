/**
 * Condenses a placement report (report.ts) for the status, the metrics and the console. A report lists up to several
 * moves per slot. A summary has at most four groups of moves per member.
 *
 * This file imports nothing, so that the client's declarations can use its types.
 *
 * The field names and string values of the exported types are public: `SpacesSummary` is part of the status in the HTTP
 * API. holder-list.ts defines *ready*, *pending* and *draining*.
 */

/**
 * Whether a member can own slots. Only an `active` one can. An `unaware` member has not learned that spaces are enabled:
 * it has not connected since.
 */
export type Eligibility = 'active' | 'joining' | 'leaving' | 'removed' | 'unaware';

export interface MemberPlacement {
  readonly node: string;
  readonly standing: Eligibility;
  /** Whether this member can reach it about spaces. */
  readonly isReachable: boolean;
  /** Empty if it has none. Null if its release has no zones, or it has not announced itself. */
  readonly zone: string | null;
  readonly weight: number;
  /** Numbers of slots. */
  readonly owned: number;
  readonly ready: number;
  readonly pending: number;
  readonly draining: number;
  /** The slots that it serves, and no other reachable member does. */
  readonly alone: number;
}

/** The slots that one member gains, gives up, held when it was removed, or keeps under another number of copies. */
export interface MoveGroup {
  readonly node: string;
  readonly direction: 'in' | 'out' | 'removed' | 'copies';
  readonly slots: number;
  /** Those that wait for an unreachable member. */
  readonly stuckSlots: number;
  /** The members whose step comes next, most slots first. A slot can wait for several. */
  readonly waitsFor: readonly { readonly node: string; readonly slots: number; readonly isReachable: boolean }[];
}

export interface SpacesSummary {
  readonly copies: number | 'all';
  readonly slots: number;
  readonly unknownSlots: number;
  readonly unavailableSlots: number;
  readonly oneZoneSlots: number;
  readonly members: readonly MemberPlacement[];
  readonly moves: readonly MoveGroup[];
  /** The spaces on this member. */
  readonly local: { readonly stored: number; readonly loaded: number; readonly guests: number };
}

interface Summarized extends Omit<SpacesSummary, 'moves'> {
  readonly moves: readonly (Pick<MoveGroup, 'node' | 'direction'> & { readonly waitsFor: readonly string[] })[];
}

export function summarize(placement: Summarized): SpacesSummary {
  const { copies, slots, unknownSlots, unavailableSlots, oneZoneSlots, members } = placement;
  const { stored, loaded, guests } = placement.local;
  const reachable = new Set(members.filter(({ isReachable }) => isReachable).map(({ node }) => node));
  const moves = members.flatMap(({ node }) => {
    const own = placement.moves.filter((move) => move.node === node);
    return (['in', 'out', 'removed', 'copies'] as const).flatMap((direction) => {
      const waits = own.filter((move) => move.direction === direction).map(({ waitsFor }) => waitsFor);
      return waits.length === 0 ? [] : [{ node, direction, ...tally(waits, reachable) }];
    });
  });
  return {
    copies,
    slots,
    unknownSlots,
    unavailableSlots,
    oneZoneSlots,
    members,
    moves,
    local: { stored, loaded, guests },
  };
}

/** `waits` has the awaited members of each slot. */
function tally(
  waits: readonly (readonly string[])[],
  reachable: ReadonlySet<string>,
): Omit<MoveGroup, 'node' | 'direction'> {
  const counts = new Map<string, number>();
  for (const node of waits.flat()) counts.set(node, (counts.get(node) ?? 0) + 1);
  return {
    slots: waits.length,
    stuckSlots: waits.filter((nodes) => nodes.some((node) => !reachable.has(node))).length,
    waitsFor: Array.from(counts, ([node, slots]) => ({ node, slots, isReachable: reachable.has(node) })).toSorted(
      (a, b) => b.slots - a.slots,
    ),
  };
}
