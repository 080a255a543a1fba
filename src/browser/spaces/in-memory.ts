/** The named spaces of a page with `storage: 'memory'` or a `Storage` of its own. No other tab shares them. */
import { sha256 } from '@noble/hashes/sha2.js';
import type { DeviceHome } from '../../api/store/device/connected-space.ts';
import { type LeafSpaces, leafSpaces } from '../../api/store/device/leaf-spaces.ts';
import { memorySpaces } from '../../api/store/device/memory-spaces.ts';
import { shareDial } from '../../api/store/device/shared-dial.ts';
import { leafFiles } from '../../api/store/features/leaf-files.ts';
import type { FeaturesOf, SpacesHome } from './spaces-of-tab.ts';
import type { LeafDial } from '../../api/access/features.ts';

/** Throws `StorageClosed`. */
export function spacesInMemory({ network, ...home }: SpacesHome, dial: LeafDial, featuresOf: FeaturesOf): LeafSpaces {
  home.space.checkOpen();
  const dialOf = shareDial(dial);
  const equip: DeviceHome['equip'] = (space) => {
    const own = dialOf(space.context);
    return { ...featuresOf(space.context, own, false, space.config.space), files: leafFiles(space, own, sha256) };
  };
  const storages = home.space.config.storage === 'memory' ? memorySpaces() : undefined;
  const spaces = leafSpaces({ ...home, equip, storeNetwork: () => network }, storages);
  // There is nothing to discover, so it cannot fail.
  void spaces.start();
  return spaces;
}
