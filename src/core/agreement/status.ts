/**
 * Describes agreement as one member sees it.
 *
 * contract.ts explains the states, and terms.ts defines heads, sets of voters, ids and runs.
 */
import type { AgreementStatus, VoterStatus } from './contract.ts';
import type { Member } from './member.ts';
import type { State } from './messages.ts';
import type { Route } from './router.ts';
import type { VoterName } from './terms.ts';

export function statusOf(member: Member, route: Route | null): AgreementStatus {
  const { view, voter } = member;
  const head = view.head ?? voter.head;
  const own = { voter: voter.name, epoch: voter.promised.epoch };
  const running = [own, ...[...member.peers.values()].flatMap(({ state }) => state ?? [])];
  // While the voters change, the old set is the one that is certainly in force.
  const voters = head?.sets.find(({ isBootstrap }) => !isBootstrap)?.voters ?? [];
  return {
    state: stateOf(member, route),
    leader: route?.leader.node ?? null,
    voters: voters.map((named) => ({ node: named.node, state: voterStateOf(named, head!.stamp.epoch, running) })),
    isChangingVoters: (head?.sets.length ?? 0) > 1,
    trustDisks: head?.trustDisks ?? false,
    epoch: head?.stamp.epoch ?? 0,
    term: route?.leader.ballot.term ?? head?.stamp.term ?? 0,
    revision: view.revision,
    ...view.rows.counts(),
    counts: { ...member.counts },
  };
}

function stateOf({ isOn, bootstraps, view }: Member, route: Route | null): AgreementStatus['state'] {
  if (!isOn) return 'off';
  if (bootstraps.isConflict) return 'conflict';
  return route !== null && view.head?.bootstrap.id === route.leader.bootstrap ? 'available' : 'unavailable';
}

function voterStateOf(
  named: VoterName,
  epoch: number,
  running: readonly Pick<State, 'voter' | 'epoch'>[],
): VoterStatus['state'] {
  const found =
    running.find(({ voter }) => voter.run === named.run) ?? running.find(({ voter }) => voter.id === named.id);
  if (found !== undefined && found.epoch > epoch) return 'recovering';
  if (found !== undefined) return found.voter.run === named.run ? 'named' : 'restarted';
  return running.some(({ voter }) => voter.node === named.node) ? 'wiped' : 'absent';
}
