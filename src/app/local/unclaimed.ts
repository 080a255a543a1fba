/** Finds the leftovers of a deleted row that should not be removed yet, because their writer has yet to find them. */
import type { Path } from '../../../crdts/encoding/path.ts';
import { mayHaveLeftovers, type UnclaimedEdit } from '../../../crdts/rows/leftovers.ts';
import type { SpaceAccess } from '../../api/access/contract.ts';

export function unclaimedIn(host: SpaceAccess, map: Path): readonly UnclaimedEdit[] {
  const { replica } = host.shared;
  return replica !== undefined && mayHaveLeftovers(host, map) ? replica.unclaimedEdits(map) : [];
}
