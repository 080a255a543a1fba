/**
 * Refuses to remove an absent member that may have the only copy of some spaces. The remaining members would take over its
 * slots without the data, and those spaces would read as empty. `MemberAlive` covers a member that is connected.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Feature } from './feature.ts';
import type { MemberSpacesFeature } from './spaces.ts';

export const lastHolderGuard = (spaces: MemberSpacesFeature): Feature => ({
  checkRemoval(node, isForced) {
    const member = isForced ? undefined : spaces.observe()?.members.find((each) => each.node === node);
    if (member === undefined || member.isReachable || member.alone === 0) return;
    const text = `No other reachable member holds ${member.alone} of this member's slots. Start it and let it leave, or force its removal and lose the spaces in them.`;
    throw new HearsayError('SpacesRefused', text, { node, slots: member.alone });
  },
});
