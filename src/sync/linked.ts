/**
 * A node that does not hear all members tells those that it does hear who these are. So they know what to pass on to it (second-hop.ts).
 *
 * Only changes are told, and a link begins with "all": in a full mesh nothing is said.
 */
import { writeIds } from '../protocol/ids.ts';
import { LINKED_MAX } from '../protocol/messages.ts';
import type { Core } from './core.ts';

/** `suspects` are not heard: a link outlives a cable that was cut by many seconds. */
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
