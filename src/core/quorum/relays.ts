/**
 * Asks other members whether those that this one cannot reach have its writes. Writes cross any number of links, but a
 * clock is reported only over one. Without these questions, a write could be on every member and miss its quorum.
 *
 *     A ── B ── C ── D      A asks B about C and D. B reports on C, and passes the question about D on to C.
 *
 * The question goes only to peers that reach someone whom the sender does not. So nobody is asked in a full mesh, even
 * if members are down. replica/leaves/leaf-quorums.ts answers. A member of 0.6.0 ignores the question.
 */
import { NO_BYTES } from '../../../crdts/records/record.ts';
import { writeIds } from '../protocol/ids.ts';
import { LINKED_MAX } from '../protocol/messages.ts';
import type { Core } from '../sync/core.ts';
import type { Link } from '../sync/link.ts';

/** The longest clock in a question or a report. It has room for about 2,000 writer ids, and fits in one frame. */
export const RELAYED_BYTES_MAX = 32_000;

export interface Relays {
  /** The other members that have no link to this one, or are suspect. */
  readonly unreached: ReadonlySet<string>;
  /** The links that may lead to some of them. */
  readonly links: readonly Link[];
}

export function relaysOf(core: Core, isTrusted: (node: string) => boolean): Relays {
  const { holders, identity, memberLinks, forwarding } = core;
  const ready = [...memberLinks].filter(({ isReady, info }) => isReady && info !== null && isTrusted(info.node));
  const unreached = new Set(holders.listed());
  unreached.delete(identity.node);
  for (const { info } of ready) unreached.delete(info?.node ?? '');
  // A peer at a quiet link does not report whom it reaches. A bridge to another part of the cluster is never quiet.
  const leadsOn = (link: Link): boolean =>
    link.isWatched && [...unreached].some((node) => forwarding.secondHop?.reaches(link, node));
  return { unreached, links: unreached.size === 0 ? [] : ready.filter(leadsOn) };
}

/** Asks about the unreached ones of `nodes`. `passed` is the route so far, which is empty for this member's own question. */
export function askRelays(
  core: Core,
  { unreached, links }: Relays,
  dots: Uint8Array,
  nodes: Iterable<string>,
  passed: readonly string[] = [],
): void {
  const asked = [...nodes].filter((node) => unreached.has(node));
  if (asked.length === 0 || dots.length > RELAYED_BYTES_MAX || passed.length >= LINKED_MAX) return;
  const [route, members] = [writeIds([...passed, core.identity.node], LINKED_MAX), writeIds(asked, LINKED_MAX)];
  for (const link of links)
    if (!passed.includes(link.info?.node ?? ''))
      link.send({ type: 'holds', dots, node: NO_BYTES, route, members }, core.batch());
}
