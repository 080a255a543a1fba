/**
 * A node that cannot reach every member sends the list of members that it can reach to each of them. They use it to
 * decide what to forward (second-hop.ts).
 *
 * Only changes are sent, and a new link assumes "all members", so a full mesh sends nothing.
 */
import { writeIds } from '../protocol/ids.ts';
import { LINKED_MAX } from '../protocol/messages.ts';
import type { Core } from './core.ts';

/** `suspects` count as unreachable, because a link stays open for many seconds after the network fails. */
export function tellLinked({ links, identity }: Core, suspects: readonly string[]): void {
  const withMembers = [...links.values()].filter((link) => link.isReady && link.info?.role === 'member');
  const heard = withMembers.map((link) => link.info?.node as string).filter((node) => !suspects.includes(node));
  const isAll = [...identity.members()].every((node) => node === identity.node || heard.includes(node));
  const members = isAll ? [] : heard;
  const word = members.join('');
  for (const link of withMembers) {
    if (link.advertisedLinked !== word) link.sayNow({ type: 'linked', members: writeIds(members, LINKED_MAX) });
    link.advertisedLinked = word;
  }
}
