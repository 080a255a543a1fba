/**
 * Refuses the writes of a member that knows that it is out of its cluster. No other node would receive them. The code is
 * `Leaving`, on which clients of all releases move on to another node.
 *
 * A member that has left rejoins by itself when it reaches its cluster. One that was removed needs a new id.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Identity } from '../../core/cluster/identity.ts';

const REMOVED =
  'This node was removed from its cluster, so a write would not replicate. Write to another node, or restart this one with --rejoin.';
const LEFT =
  'This node has left its cluster, and has not rejoined it yet. Write to another node, wait until this one is ready, or restart it with --alone.';

/** `identity` is that of a member's default space. Throws `Leaving`. */
export function checkInCluster({ isRemoved, self }: Identity): void {
  if (isRemoved) throw new HearsayError('Leaving', REMOVED);
  if (self.status === 'left') throw new HearsayError('Leaving', LEFT);
}
