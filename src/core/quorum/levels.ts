/**
 * Consistency levels for reads and writes, and the number of copies that each requires among N members.
 *
 *     N                1   2   3   4   5   7
 *     one              1   1   1   1   1   1
 *     two              –   2   2   2   2   2
 *     three            –   –   3   3   3   3
 *     quorum           1   2   2   3   3   4     floor(N / 2) + 1
 *     all              1   2   3   4   5   7
 *
 * N counts every member that has not been removed, including those that are down. If it counted only reachable members,
 * both sides of a partition could have a quorum. An impossible level (–) fails immediately with `QuorumImpossible`.
 * Waiting for a member to come back would not help, because only a new member can make it possible.
 *
 * Source: Gifford, *Weighted voting for replicated data* (1979). With R + W > N, every read overlaps every write.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Level } from '../protocol/terms.ts';

export type { Level };

/** More than half, so that any two quorums share a member. */
export const majorityOf = (members: number): number => Math.floor(members / 2) + 1;

/** The member count assumed while the real one is unknown. It makes `quorum` and `all` require more than one copy. */
const UNKNOWN_MEMBERS = 2;

/**
 * Returns the number of copies, at least 1, that `level` requires among `members`, which includes this node. If
 * `members` is null (not known yet), returns a lower bound. `option` names the caller's option, such as `w`, in error
 * messages.
 *
 * Throws `InvalidOption` if `level` is invalid, and `QuorumImpossible` if it needs more copies than there are members.
 * Call this before making a write, so that an impossible write is never applied.
 */
export function requiredCount(level: Level, members: number | null, option: string): number {
  const required = countOf(level, members ?? UNKNOWN_MEMBERS);
  if (required === undefined) {
    const text = typeof level === 'string' ? JSON.stringify(level) : String(level);
    const shown = text.length > 60 ? `${text.slice(0, 60)}…` : text;
    throw new HearsayError(
      'InvalidOption',
      `The option ${option} must be 'one', 'two', 'three', 'quorum', 'all' or a positive integer, not ${shown}.`,
      { option },
    );
  }
  if (members === null || required <= members) return required;
  throw new HearsayError(
    'QuorumImpossible',
    `${option} requires ${required} copies, but the cluster has ${members} ${members === 1 ? 'member' : 'members'}. ` +
      'Ask for fewer, or add members.',
    { option, required, members },
  );
}

/** Returns undefined if `level` is invalid. */
export function countOf(level: Level, members: number): number | undefined {
  switch (level) {
    case 'one':
      return 1;
    case 'two':
      return 2;
    case 'three':
      return 3;
    case 'quorum':
      return majorityOf(members);
    case 'all':
      return members;
    default:
      // JavaScript callers and query strings can pass any value.
      return Number.isSafeInteger(level) && level >= 1 ? level : undefined;
  }
}

/** Whether a read of `r` copies overlaps every write of `w` copies, provided that the membership does not change. */
export const meets = (w: number, r: number, members: number): boolean => w + r > members;
