import type { Role } from '../protocol/terms.ts';
/**
 * The membership table: one entry per node, and the rule for merging two versions of an entry. An entry's status moves
 * through these stages:
 *
 *     joining ──caught up with a member──▶ up ──▶ leaving ──others have its events──▶ left
 *        │                                  │         │                                │
 *        └──────────────────────────────────┴─────────┴────────────────────────────────┴──an operator──▶ removed
 *
 * Each entry has a version number, its *incarnation*, which no node increments except the one that the entry describes.
 * In a merge, the higher incarnation wins. If the incarnations are equal, the status that comes later in the diagram
 * wins. A node that finds a wrong entry for itself (after a restore, or from a copied directory) *refutes* it: it
 * writes the right entry with a higher incarnation.
 *
 * Only an operator sets `removed`, and it is final for that node id, whatever the incarnation: a node that returns
 * takes a new id. No node is removed for being unreachable. *Down* is a temporary, local conclusion of each node's
 * failure detector and is not in this table.
 *
 * The table is replicated as ordinary records at system paths (src/core/cluster/identity.ts). It therefore needs no separate
 * gossip, survives restarts, and is as current as the rest of the data.
 *
 * Source for incarnations and refutation: Das, Gupta, Motivala, *SWIM* (2002), §4.2.
 */

/**
 * The largest cluster that is supported. A message lists at most this many ids. A longer table is not refused, but a faulty member
 * may have filled it with nodes that never existed, so those are dialled a few at a time and not monitored.
 */
export const MEMBERS_MAX = 256;

/** In ascending order of rank. Node records store a status as its index here (node-record.ts), so keep the order. */
export const MEMBER_STATUSES = ['joining', 'up', 'leaving', 'left', 'removed'] as const;

export type MemberStatus = (typeof MEMBER_STATUSES)[number];

export interface MemberEntry {
  /** The node id, 32 hexadecimal digits. */
  readonly node: string;
  /** The display name. */
  readonly name: string;
  readonly role: Role;
  readonly incarnation: number;
  readonly status: MemberStatus;
  /**
   * The URLs at which the node accepts connections, such as `http://192.168.1.7:7717`. Empty for a leaf or a node that
   * does not listen.
   */
  readonly addresses: readonly string[];
  /** Set if the restore of a lost cluster has removed this member: the id of the member that took its place. */
  readonly replacedBy?: string;
}

/** The maximum number of addresses per entry. Each is tried when the node is dialled. */
export const ADDRESSES_MAX = 16;
export const ADDRESS_CHARS_MAX = 256;

/** Returns a display name for each node. Duplicate names get the start of the node id appended. */
export function namesOf(members: readonly Pick<MemberEntry, 'node' | 'name'>[]): ReadonlyMap<string, string> {
  const all = members.map(({ name }) => name);
  const shared = new Set(all.filter((name, i) => all.indexOf(name) !== i));
  return new Map(members.map(({ node, name }) => [node, shared.has(name) ? `${name} ${node.slice(0, 8)}` : name]));
}

const rankOf = (status: MemberStatus): number => MEMBER_STATUSES.indexOf(status);

/** Picks one of two versions of a node's entry. This is a join, so the order of arrival does not matter. */
export function mergeEntries(a: MemberEntry, b: MemberEntry): MemberEntry {
  const byRemoval = Number(a.status === 'removed') - Number(b.status === 'removed');
  // ⚑ leaf-id: a leaf could claim the id of a member that has yet to join. The member wins, because it proves the
  // cluster key.
  const byRole = Number(a.role === 'member') - Number(b.role === 'member');
  const order =
    byRemoval || byRole || a.incarnation - b.incarnation || rankOf(a.status) - rankOf(b.status) || byText(a, b);
  return order >= 0 ? a : b;
}

/**
 * Processes on two copies of a directory can write the same incarnation. Any tie-break works if all nodes use the same
 * one.
 */
function byText(a: MemberEntry, b: MemberEntry): number {
  const [textOfA, textOfB] = [a, b].map(({ name, role, addresses }) => JSON.stringify([name, role, addresses]));
  return (textOfA as string) < (textOfB as string) ? -1 : textOfA === textOfB ? 0 : 1;
}

/**
 * True if the node counts toward N and toward tombstone garbage collection. A joining member counts too, because it may
 * hold acknowledged writes and must learn of deletes.
 */
export const isCurrent = ({ role, status }: Pick<MemberEntry, 'role' | 'status'>): boolean =>
  role === 'member' && status !== 'left' && status !== 'removed';

/** True for a current member that has completed its initial sync. A joining member may have no data yet. */
export const isEstablished = (entry: Pick<MemberEntry, 'role' | 'status'>): boolean =>
  isCurrent(entry) && entry.status !== 'joining';
