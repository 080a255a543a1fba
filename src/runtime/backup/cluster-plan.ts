/**
 * Works out what the restore of a lost cluster would do (src/api/store/restore-cluster.ts). It changes nothing.
 *
 * A *chain* is a member's full backup and the incremental ones after it. catalog.ts chooses one per member, and
 * format.ts in this folder describes their headers. A member is *unheard* if a backup may lack some of its writes.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { isCurrent, type MemberEntry, mergeEntries } from '../../core/cluster/membership.ts';
import type { UnheardMember } from '../../core/replica/members/freshness.ts';
import type { ClusterKey } from '../../platform/auth/key.ts';
import { type Catalog, type Chain, type DamagedBackup, unknownToNewest } from './catalog.ts';

/** Plain JSON values. */
export interface ClusterRestorePlan {
  readonly cluster: string | null;
  /** When the newest backup was taken. */
  readonly createdMs: number;
  /** The time up to which the backups together have every member's writes. Null if it is unknown. */
  readonly asOfMs: number | null;
  /** The members whose writes the backups may lack from before `createdMs`, the least recently heard first. */
  readonly unheard: readonly UnheardMember[];
  /** The backups that are merged, newest first. */
  readonly chains: readonly PlannedChain[];
  /** The members that the restored one replaces. Devices know them by these addresses. */
  readonly members: readonly Pick<MemberEntry, 'node' | 'name' | 'addresses'>[];
  /** Members that were removed before the newest backup. Their own backups are left out. */
  readonly leftOut: readonly Pick<MemberEntry, 'node' | 'name'>[];
  /** Backups that cannot be used, although they may be newer than the chosen ones. */
  readonly damaged: readonly DamagedBackup[];
  /** Absent if the cluster had no spaces. */
  readonly spaces?: PlannedSpaces;
  readonly hasAgreement: boolean;
  /** `unchecked`: the backups do not tell which key the cluster had, or the check was skipped. */
  readonly key: 'matches' | 'unchecked' | 'none';
  /** False if a backup is corrupt, or slots of spaces are missing. */
  readonly isComplete: boolean;
}

export interface PlannedChain {
  /** The member that was backed up. */
  readonly node: string;
  readonly name: string;
  readonly createdMs: number;
  /** A full backup and its incremental ones. */
  readonly files: readonly string[];
  readonly bytes: number;
}

export interface PlannedSpaces {
  readonly copies: number | 'all';
  readonly slots: number;
  /** The number of slots that only members without a backup here have held. Their spaces are absent or incomplete. */
  readonly missingSlotCount: number;
  /** The time of the data in the slots whose backups are the oldest. */
  readonly oldestMs: number;
}

/** Throws `WrongKey` and `KeyMissing`, unless `skipsKeyCheck` is set. */
export function planOf(catalog: Catalog, key: ClusterKey | undefined, skipsKeyCheck: boolean): ClusterRestorePlan {
  const { chains, damaged, removed } = catalog;
  const entries = new Map<string, MemberEntry>();
  for (const entry of chains.flatMap(({ members }) => members))
    entries.set(entry.node, mergeEntries(entries.get(entry.node) ?? entry, entry));
  const spaces = spacesOf(chains);
  const unheard = unheardOf(chains);
  const isMatch = !skipsKeyCheck && checkKey(chains[0], key);
  return {
    cluster: chains.map(({ header }) => header.cluster).find((cluster) => cluster !== null) ?? null,
    createdMs: chains[0].header.createdMs,
    asOfMs: unheard[0] === undefined ? chains[0].header.createdMs : unheard[0].heardMs,
    unheard,
    chains: chains.map(({ header: { node, name, createdMs }, files, bytes }) => ({
      node,
      name,
      createdMs,
      files,
      bytes,
    })),
    members: [...entries.values()].filter(isCurrent).map(({ node, name, addresses }) => ({ node, name, addresses })),
    leftOut: removed.map(({ node, name }) => ({ node, name })),
    damaged,
    ...(spaces && { spaces }),
    hasAgreement: chains.some(({ header }) => header.agreement !== undefined),
    key: key === undefined ? 'none' : isMatch ? 'matches' : 'unchecked',
    isComplete: damaged.length === 0 && (spaces?.missingSlotCount ?? 0) === 0,
  };
}

/** An older backup may have more of a member than the newest has, above all the member's own. */
function unheardOf(chains: Catalog['chains']): UnheardMember[] {
  const [newest, ...older] = chains;
  const bestOf = (member: UnheardMember): UnheardMember =>
    older.reduce((best, { header, members }) => {
      const listed = header.unheard?.find(({ node }) => node === member.node);
      // A backup without a list may be of an earlier release, which vouches only for its own node.
      const isCovered =
        header.unheard === undefined ? header.node === member.node : members.some(({ node }) => node === member.node);
      const other = listed ?? { ...member, reason: 'absent', heardMs: isCovered ? header.createdMs : null };
      return (other.heardMs ?? 0) > (best.heardMs ?? 0) ? other : best;
    }, member);
  // The newest backup cannot list the members that it has never known.
  const unknown = unknownToNewest(chains).flatMap(({ header: { node, name, createdMs, unheard = [] } }) => [
    ...unheard.filter((member) => !newest.members.some((known) => known.node === member.node)),
    { node, name, reason: 'absent', heardMs: createdMs } as const,
  ]);
  const members = new Map([...unknown, ...(newest.header.unheard ?? [])].map((member) => [member.node, member]));
  return [...members.values()].map(bestOf).sort((a, b) => (a.heardMs ?? 0) - (b.heardMs ?? 0));
}

function spacesOf(chains: readonly Chain[]): PlannedSpaces | undefined {
  const headers = chains.flatMap(({ header: { spaces, createdMs } }) => (spaces ? { ...spaces, createdMs } : []));
  const [newest] = headers;
  if (newest === undefined) return undefined;
  let [missing, oldestMs] = [newest.missingSlots, newest.createdMs];
  for (const { missingSlots, createdMs } of headers) {
    const rest = missing.filter((slot) => missingSlots.includes(slot));
    if (rest.length < missing.length) oldestMs = createdMs;
    missing = rest;
  }
  const copies = headers.find((header) => header.copies !== null)?.copies ?? 'all';
  return { copies, slots: newest.slots, missingSlotCount: missing.length, oldestMs };
}

/** Returns true if the key is certainly the cluster's. Throws if the backup contradicts it. */
function checkKey(chain: Chain, key: ClusterKey | undefined): boolean {
  const ids = keyIdsOf(chain, key);
  if (ids === undefined) return false;
  if (key === undefined) {
    const text = 'The cluster had a key, and no backup contains it. Give the key, so that devices can sign in again.';
    throw new HearsayError('KeyMissing', text);
  }
  if (ids.includes(key.id)) return true;
  const expected = ids.length === 0 ? '' : `, which had ${ids.join(' and ')}`;
  const text = `The key ${key.id} is not the key of this cluster${expected}. Nothing was changed. With another key, no token would work.`;
  throw new HearsayError('WrongKey', text, { key: key.id, expected: ids });
}

/**
 * Returns the ids of the cluster's keys as far as they are known, or undefined if any key may be right, or none. A
 * backup of an earlier release has no ids in its header. Its records of the tokens' keys tell, or the cluster id, which
 * derives from the first key.
 */
function keyIdsOf({ header, keys, members }: Chain, key: ClusterKey | undefined): readonly string[] | undefined {
  if (header.keys !== undefined && header.keys.length > 0) return header.keys;
  const isFirst = key?.foundingId === header.cluster;
  const ids = [...keys.used, ...(isFirst ? [key.id] : [])].filter((id) => !keys.ended.includes(id));
  if (ids.length > 0) return ids;
  if (keys.ended.length > 0) return key === undefined || keys.ended.includes(key.id) ? [] : undefined;
  const isDerived = header.cluster !== null && members.every(({ node }) => node !== header.cluster);
  return isDerived && header.keys === undefined ? [] : undefined;
}
