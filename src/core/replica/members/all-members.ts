/**
 * The holders of the default space: all current members, including those that are down. A level is a plain count of
 * them (quorum/levels.ts).
 */
import type { Identity } from '../../cluster/identity.ts';
import { MEMBERS_MAX } from '../../cluster/membership.ts';
import type { Role } from '../../protocol/terms.ts';
import { countOf } from '../../quorum/levels.ts';
import type { Holders } from '../../sync/holders.ts';

export interface AllMembersParts extends Pick<Holders, 'isBehind' | 'isOneOfAll'> {
  readonly identity: Identity;
  readonly role: Role;
  /** Whether the membership table is complete (roster.ts). */
  readonly isKnown: () => boolean;
  readonly isLinked: (node: string) => boolean;
}

export const allMembers = ({ identity, role, isKnown, isLinked, isBehind, isOneOfAll }: AllMembersParts): Holders => ({
  listed: () => identity.members(),
  copies: () => (isKnown() ? identity.members().size : null),
  ownCopies: () => (identity.members().has(identity.node) ? 1 : 0),
  quorumOf(level, kind) {
    // A member that needs only its own copy does not have to know the others.
    const isOwnEnough = role === 'member' && kind !== 'session' && countOf(level, 2) === 1;
    if (!isOwnEnough && !isKnown()) return null;
    const nodes = identity.members();
    const required = countOf(level, nodes.size) ?? Number.POSITIVE_INFINITY;
    // Above the limit, a member dials the others only slowly, so the request fails at once unless enough are connected.
    const counted =
      required > MEMBERS_MAX ? [...nodes].filter((node) => node === identity.node || isLinked(node)) : nodes;
    return { nodes: role === 'member' ? counted : nodes, required, lacking: ({ size }) => required - size };
  },
  isBehind,
  isOneOfAll,
});
