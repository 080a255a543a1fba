/**
 * Refuses the writes of a member that knows that it was removed. No other node would receive them. The code is `Leaving`,
 * on which clients move on to another node.
 *
 * A member that has left and is started again takes writes. It rejoins by itself, so it is only cut off.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Identity } from '../../core/cluster/identity.ts';

const REMOVED =
  'This node was removed from its cluster, so a write would not replicate. Write to another node, or restart this one with --rejoin.';

/** `identity` is that of a member's default space. Throws `Leaving`. */
export function checkInCluster({ isRemoved }: Identity): void {
  if (isRemoved) throw new HearsayError('Leaving', REMOVED);
}
