/**
 * Checks the invariants that tie a replica's components together. The simulator calls this between two inputs
 * (src/testing/core/invariants.ts). A node never does, because the checks visit every link.
 *
 * A replica that breaks one of these may still converge for a long time. Checking them finds such a bug at the step that
 * caused it. The invariants of the stored records are checked by `verify` (src/core/inspect/verify.ts).
 */
import { prefixesOf } from '../cluster/grants.ts';
import { holdsAll } from '../cluster/prefixes.ts';
import type { Components } from './components.ts';
import type { Replica } from './replica.ts';

/** Returns a sentence for each invariant that is broken. Anything but an empty list is a bug. It changes nothing. */
export const brokenInvariants = ({ components }: Replica): string[] => [...brokenAmong(components)];

function* brokenAmong({ batches, engine, holding, identity, links, options }: Components): Generator<string> {
  if (batches.aheadCount < 0) yield 'A batch is durable before it was closed.';

  for (const link of links.all.values()) {
    if (link.state === 'closed') yield `Link ${link.id} is closed, but is still in the table.`;
    if (link.state !== 'ready') continue;
    // See src/core/sync/clocks/peer-clock.ts.
    const { behind, ahead } = link.peer;
    if (!engine.clock.contains(behind))
      yield `The peer of link ${link.id} is behind by dots that the local clock lacks.`;
    if (engine.clock.overlaps(ahead)) yield `The peer of link ${link.id} is ahead by dots that the local clock has.`;
  }
  // See links/link-timers.ts. Work that did not rouse its link would wait for up to a rest.
  for (const { link, sender } of links.awake)
    if (link.idleUntilMs > 0 && !(link.queue.isEmpty && sender.isIdle && link.lacking.isEmpty))
      yield `Link ${link.id} counts as idle, but has work.`;
  for (const link of [...links.members, ...Array.from(links.awake, (peer) => peer.link)])
    if (links.all.get(link.id) !== link) yield `Link ${link.id} is in use, but is not in the table.`;

  if (options.role !== 'leaf') return;
  // See leaves/holding.ts.
  if (!holdsAll(identity.interests, holding.wanted)) yield 'A wanted prefix is not held.';
  if (!holdsAll(prefixesOf(holding.grant), identity.interests)) yield 'The token does not cover a held prefix.';
}
