/**
 * Keeps a member's session tokens usable after it has closed.
 *
 * A token covers everything that its node had seen. Even after a quorum write, that can include other writes that are
 * still on their way. If the member closed with those, the session would time out on all other members until it is back.
 * So a member that has issued a token syncs on until each of its events is on some connected member.
 *
 * The wait is short, because a peer may be slow or far behind. Sessions then wait for this member, as after a crash.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { Waiters } from '../../../platform/system/waiters.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { Feature } from './feature.ts';

/** Enough for a delayed round and the peer's commit. An unresponsive peer delays `close` by this much. */
const WAIT_MS = 1_000;

export function lastSync(space: LocalSpace): Feature {
  const { node } = space;
  const waiters = new Waiters<Clock>();
  return {
    moved: () => {
      for (const clock of waiters.keys()) if (!canSendMore(node, clock)) waiters.resolve(clock);
      return false;
    },
    close: () => {
      if (!space.hasIssuedToken) return undefined;
      const clock = space.replica.engine.clock.clone();
      if (!canSendMore(node, clock)) return undefined;
      return waiters.wait(clock, { timeoutMs: WAIT_MS }, () => new Error('The last sync timed out.')).catch(() => {});
    },
  };
}

/** Whether members are connected, and some event of `clock` is on none of them. */
function canSendMore(node: Node, clock: Clock): boolean {
  if (node.state !== 'closing') return false;
  const { advertised } = node.subject();
  const lacking = node
    .status()
    .links.flatMap((link) => (link.role === 'member' && advertised?.clockOf(link.node ?? '')?.behind) || []);
  return lacking.length > 0 && !lacking.reduce((all, each) => all.intersect(each), clock).isEmpty;
}
