/** The spaces of a leaf that has a directory. */
import { decodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { LEAF_SPACE_KEY } from '../../../core/cluster/identity.ts';
import { eraseSpaceDirectory } from '../../../platform/storage/lmdb/erase.ts';
import { openLmdb } from '../../../platform/storage/lmdb/lmdb.ts';
import { directoryBytes, spaceDirectories, spaceDirectory } from '../../../platform/storage/lmdb/space-directories.ts';
import { userOf } from '../../../runtime/leaves/sign-in.ts';
import type { SpaceStorages } from '../device/leaf-spaces.ts';
import type { LocalSpace } from '../space/local-space.ts';

/** `home` is the absolute path of the store's directory. */
export function diskSpaces(home: string, { config: { durability, logger }, storage }: LocalSpace): SpaceStorages {
  /**
   * Returns the name of a space that the list lacks, as after a restore. An earlier release's `destroy` also leaves such
   * spaces behind. They are removed once the store belongs to another user.
   */
  const adopt = async (dir: string): Promise<string[]> => {
    const stray = await openLmdb({ dir, durability, logger });
    const [bytes, owner, user] = [stray.get(LEAF_SPACE_KEY), userOf(stray), userOf(storage)];
    const name = bytes && decodeUtf8(bytes);
    await stray.close();
    if (name !== undefined && (owner === undefined || user === undefined || owner === user))
      return spaceDirectory(home, name) === dir ? [name] : [];
    await eraseSpaceDirectory(dir);
    return [];
  };
  return {
    open: async (name) => {
      const dir = spaceDirectory(home, name);
      return { storage: await openLmdb({ dir, durability, logger, waitsForRoom: true }), dir };
    },
    erase: (name) => eraseSpaceDirectory(spaceDirectory(home, name)),
    sizeOf: async (name) => directoryBytes(spaceDirectory(home, name)),
    discover: async (listed) => {
      const known = new Set(listed.map((name) => spaceDirectory(home, name)));
      const found: string[] = [];
      for (const dir of spaceDirectories(home).filter((each) => !known.has(each))) {
        try {
          found.push(...(await adopt(dir)));
        } catch (cause) {
          logger.warn({ dir, cause }, 'cannot read a space that this store does not list');
        }
      }
      return found;
    },
  };
}
