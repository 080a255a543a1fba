/**
 * Decides whether votes form a quorum: a majority of the runs that the table names, or all of its voter ids.
 *
 * A restarted voter may run from an old copy of its directory, and may have forgotten a promise. A named run cannot
 * have. So a restarted voter counts only when every other voter answers too, and one of those remembers.
 */
import type { Head, VoterName, VoterSet } from './terms.ts';

type Voters = Pick<Head, 'sets' | 'trustDisks'>;

/** While the voters change, both sets must have a quorum. */
export const isQuorum = ({ sets, trustDisks }: Voters, votes: readonly VoterName[]): boolean =>
  sets.every((set) => isQuorumOf(set, trustDisks, votes));

function isQuorumOf({ voters, isBootstrap }: VoterSet, trustDisks: boolean, votes: readonly VoterName[]): boolean {
  const matching = (field: 'id' | 'run'): number =>
    voters.filter((voter) => votes.some((vote) => vote[field] === voter[field])).length;
  if (isBootstrap) return matching('id') === voters.length;
  const majority = (voters.length >> 1) + 1;
  // ⚑ agreed-runs
  const idsNeeded = trustDisks ? majority : voters.length;
  return matching('run') >= majority || matching('id') >= idsNeeded;
}

export const isVoter = (sets: readonly VoterSet[], voter: VoterName | null): boolean =>
  voter !== null && sets.some(({ voters }) => voters.some(({ id }) => id === voter.id));
