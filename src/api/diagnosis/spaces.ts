/** Finds problems with named spaces and their placement. Like diagnosis.ts, it computes only from a node's status. */
import type { Status } from '../types/responses.ts';
import { counted } from './text.ts';

interface Problem {
  readonly state: 'warning' | 'bad';
  readonly text: string;
  readonly todo: string;
  /** Set if it ends when the absent members are switched on. */
  readonly needsHolders?: true;
}

/** The most members that one sentence names. */
const NAMES_MAX = 3;

/** Returns the problems, worst first. `quote` prepares a member's name for display. */
export function spacesProblemsOf(
  { members, spaces }: Pick<Status, 'members' | 'spaces'>,
  quote = (text: string) => text,
): Problem[] {
  if (spaces === undefined) return [];
  const { copies, unknownSlots, unavailableSlots, moves, local } = spaces;
  const memberOf = (id: string) => members.find(({ node }) => node === id);
  const namesOf = (some: readonly { readonly node: string }[]): string => {
    const names = [...new Set(some.map(({ node }) => node))].map((id) => quote(memberOf(id)?.name ?? id.slice(0, 8)));
    return names.slice(0, NAMES_MAX).join(', ') + (names.length > NAMES_MAX ? ' and more' : '');
  };
  const problems: Problem[] = [];
  const add = (text: string, todo: string): void => void problems.push({ state: 'warning', text, todo });
  const absent = spaces.members.filter(({ isReachable }) => !isReachable);
  const start = 'Start or reconnect them. Remove only those that are permanently gone: hearsay members remove NODE';

  if (unknownSlots > 0) {
    const text = `The holders of ${counted(unknownSlots, 'slot')} are not known yet.`;
    problems.push({ state: 'warning', text, todo: 'Connect this node to another member.', needsHolders: true });
  }
  if (unavailableSlots > unknownSlots) {
    const holders = namesOf(absent.filter(({ ready, pending, draining }) => ready + pending + draining > 0));
    const slots = counted(unavailableSlots - unknownSlots, 'slot');
    const text = `Quorum requests fail in ${slots}, because of unreachable holders: ${holders}.`;
    problems.push({ state: 'bad', text, todo: start, needsHolders: true });
  }
  const stuckCount = moves.reduce((sum, { stuckSlots }) => sum + stuckSlots, 0);
  if (stuckCount > 0) {
    const awaited = moves.flatMap(({ waitsFor }) => waitsFor.filter(({ isReachable }) => !isReachable));
    add(`${counted(stuckCount, 'move is', 'moves are')} stuck on unreachable members: ${namesOf(awaited)}.`, start);
  }
  const activeCount = spaces.members.filter(({ standing }) => standing === 'active').length;
  if (copies !== 'all' && activeCount < copies) {
    const text = `Each space needs ${counted(copies, 'copy', 'copies')}, but only ${counted(activeCount, 'member')} can own slots.`;
    add(text, 'Add members: hearsay invite');
  }
  if (spaces.members.some(({ zone }) => zone)) {
    const unnamed = spaces.members.filter(({ zone, standing }) => !zone && standing === 'active');
    if (unnamed.length > 0) add(`Members have no zone: ${namesOf(unnamed)}.`, 'Start them with --zone.');
    if (spaces.oneZoneSlots > 0)
      add(
        `Losing one zone can lose quorum writes in ${counted(spaces.oneZoneSlots, 'slot')}.`,
        moves.length > 0
          ? 'Check again when the moves have ended.'
          : 'Use at least three copies, and three zones of similar size.',
      );
  }
  if (local.guests > 0 && moves.length === 0) {
    add(
      `This node has ${counted(local.guests, 'guest copy', 'guest copies')} of spaces that other members hold. Keep its directory.`,
      'A guest copy stays until all holders of its space have it, and while a program has it open here.',
    );
  }
  return problems;
}
