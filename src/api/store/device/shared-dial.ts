/** Makes the named spaces of a device share their connections for files and for agreement (transport/carriers.ts). */
import { Carriers } from '../../../platform/transport/carriers.ts';
import type { SpaceContext } from '../space/context.ts';
import type { SpaceApi } from '../space/space-api.ts';
import type { LeafDial } from '../../access/features.ts';

/** Call once per store or tab. Returns a function that makes the dial of one space. */
export function shareDial(dial: LeafDial): (context: SpaceContext) => LeafDial {
  const carriers = new Carriers();
  return (context) => async (self) => {
    // Read first, so that a carrier's token is never older than its label.
    const tokenId = (context.space as SpaceApi).status().signIn?.tokenId ?? '';
    return carriers.share(await dial(self), tokenId, self().node);
  };
}
