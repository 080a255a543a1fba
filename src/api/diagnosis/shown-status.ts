/**
 * Prepares a node's status for people. `--json` and the HTTP API give the status as it is.
 *
 * - Members with the same name get the start of their id, because machines are often all called `raspberrypi`.
 * - A link that is open but carries no data counts for nothing. The node itself keeps such a link for up to 15 s, and until
 *   then its `sync` says that data is on its way.
 * - The node is not current once a member is known to be unreachable. Its own `freshness` waits 30 s for news through others.
 *
 * contact.ts decides whether a member is reachable, and src/core/replica/members/freshness.ts defines *current*.
 */
import type { Member, Status } from '../types/responses.ts';
import { contactOf, isCause, isConnected, othersOf } from './contact.ts';

/** Maps node ids to names. A name that several nodes share gets an id prefix, as in the node's own errors. */
export function namesOf(members: readonly Pick<Member, 'node' | 'name'>[]): ReadonlyMap<string, string> {
  const counts = new Map<string, number>();
  for (const { name } of members) counts.set(name, (counts.get(name) ?? 0) + 1);
  return new Map(
    members.map(({ node, name }) => [node, counts.get(name) === 1 ? name : `${name} ${node.slice(0, 8)}`]),
  );
}

/** Calling it on its own result changes nothing. */
export const shownStatus = <Shown extends Status>(status: Shown): Shown =>
  withUnreachable(withoutDeadLinks(withDistinctNames(status)));

export function withDistinctNames<Shown extends Status>(status: Shown): Shown {
  const { members, links, freshness } = status;
  // A replaced id must not make its successor's name ambiguous.
  const names = namesOf(members.filter(({ isCurrent }) => isCurrent));
  const named = <Node extends { readonly node: string | null; readonly name: string | null }>(each: Node): Node =>
    names.has(each.node ?? '') ? { ...each, name: names.get(each.node ?? '') } : each;
  return {
    ...status,
    members: members.map(named),
    links: links.map(named),
    ...(freshness && { freshness: { ...freshness, unheard: freshness.unheard.map(named) } }),
  };
}

function withoutDeadLinks<Shown extends Status>(status: Shown): Shown {
  const others = othersOf(status.members);
  const dead = new Set<string | null>(others.filter(hasDeadLink).map(({ node }) => node));
  if (dead.size === 0) return status;
  const links = status.links.filter(({ node }) => !dead.has(node));
  const isReceiving = links.some(({ role, eventsToReceive }) => role === 'member' && eventsToReceive > 0);
  const sync = others.some(isConnected) ? 'catching up' : 'cut off';
  return { ...status, links, sync, progress: isReceiving ? status.progress : undefined };
}

const hasDeadLink = ({ peer }: Member): boolean =>
  peer !== null && (Boolean(peer.failedLinks) || (peer.link !== null && (peer.state ?? 'alive') !== 'alive'));

function withUnreachable<Shown extends Status>(status: Shown): Shown {
  const { freshness, state, members } = status;
  if (freshness === undefined || state !== 'open') return status;
  const absent = othersOf(members)
    .filter((member) => isCause(contactOf(status, member)))
    .map(({ node, name, peer }) => ({ node, name, reason: 'absent' as const, heardMs: peer?.heardMs ?? null }));
  if (absent.length === 0) return status;
  const rest = freshness.unheard.filter(({ node }) => !absent.some((each) => each.node === node));
  const unheard = [...absent, ...rest].toSorted((a, b) => (a.heardMs ?? 0) - (b.heardMs ?? 0));
  const isCatchingUp = rest.some(({ reason }) => reason === 'sending' || reason === 'connecting');
  return { ...status, freshness: { ...freshness, unheard, state: isCatchingUp ? 'catching up' : 'stale' } };
}
