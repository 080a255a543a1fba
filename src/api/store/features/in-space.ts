/**
 * Makes a leaf's store a copy of one named space (the option `space`). A page loads this file on demand.
 *
 * Invariant: a store belongs to one space, or to the default space, from its first commit on. Its clock describes only
 * that space, so syncing it with another one would mix their data.
 */
import { decodeUtf8, encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { IDENTITY_KEY, LEAF_SPACE_KEY } from '../../../core/cluster/identity.ts';
import { checkSpaceName } from '../../../core/cluster/space-name.ts';
import type { Grant } from '../../../core/cluster/grants.ts';
import { SpaceLeaf } from '../../../runtime/spaces/leaves/space-leaf.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import type { Network, NetworkOptions } from '../../../runtime/mesh/network.ts';
import type { ReplicaOptions } from '../../../core/replica/contract.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { Tallier } from '../device/tally.ts';
import type { Feature } from './feature.ts';
import { hasSynced } from './has-synced.ts';
import type { StoreStatus } from '../../types/status.ts';

/** How such a store differs from that of a leaf in the default space. */
export interface LeafSpace {
  readonly options: ReplicaOptions['space'];
  /** Returns the rights in the space, for the leaf's current token (known-rights.ts). */
  readonly rightsOf: (claims: Grant) => Grant;
  /** Whether a member has said that the user has no right to the space. Its keys are then evicted. */
  isRightLost(): boolean;
  /** Call when the sign-in status has changed, once the network exists. */
  signInChanged(): void;
  attachTo(space: LocalSpace): void;
  /** Returns the feature that adds `status().unsaved`. */
  tallying(space: LocalSpace): Feature;
  /** Returns the network that `create` makes, with connections that lead to the space. */
  network(options: NetworkOptions, create: (options: NetworkOptions) => Network): Network;
}

/**
 * Call with the option `space`, or if the store has `LEAF_SPACE_KEY`. Returns null for the default space. Throws
 * `SpaceMismatch`, and then closes the storage.
 */
export async function leafSpaceOf(name: string | undefined, storage: Storage): Promise<LeafSpace | null> {
  try {
    if (name !== undefined) checkSpaceName(name);
    checkStoredSpace(storage, name);
  } catch (error) {
    await storage.close();
    throw error;
  }
  if (name === undefined) return null;
  const leaf = new SpaceLeaf(name, storage);
  return {
    options: leaf.options,
    rightsOf: leaf.rights.rightsOf,
    isRightLost: () => leaf.rights.isLost,
    signInChanged: () => leaf.signInChanged(),
    attachTo: (space) => {
      const moved = (): boolean => {
        leaf.moved();
        return false;
      };
      space.attach({ status: () => ({ space: leaf.status }), moved });
      // A store without the space's name is a new copy, so this must read the key before the next line stores it.
      space.attach(hasSynced(space, storage.get(LEAF_SPACE_KEY) === undefined, () => leaf.rights.isLost));
      space.node.keep(LEAF_SPACE_KEY, encodeUtf8(name));
    },
    tallying,
    network: (options, create) => leaf.network(options, create),
  };
}

function tallying(space: LocalSpace): Feature {
  const tallier = new Tallier(space);
  const status = (): Pick<StoreStatus, 'unsaved'> => {
    const tally = tallier.read();
    return tally ? { unsaved: { unsent: tally.unsent, withheld: tally.withheld, refused: tally.refused } } : {};
  };
  let reported = '';
  const moved = (isWatched: boolean): boolean => {
    const before = reported;
    tallier.moved();
    reported = isWatched ? JSON.stringify(status()) : '';
    return isWatched && reported !== before;
  };
  return { status, moved };
}

/**
 * Throws `SpaceMismatch` unless the store may be opened as `wanted`, which is undefined for the default space. A store
 * with neither a space name nor an identity is new, and may become any space. `attachTo` stores the name later.
 */
function checkStoredSpace(storage: Storage, wanted: string | undefined): void {
  const saved = storage.get(LEAF_SPACE_KEY);
  const space = saved && decodeUtf8(saved);
  if (space === wanted || (space === undefined && storage.get(IDENTITY_KEY) === undefined)) return;
  if (space === '') {
    const lost = 'This store held a space whose name was lost in a salvage. Export its data, and use a new directory.';
    throw new HearsayError('SpaceMismatch', lost, { space, wanted: wanted ?? null });
  }
  const textOf = (name: string | undefined): string =>
    name === undefined ? 'the default space' : `the space ${JSON.stringify(name)}`;
  const text = `This store holds ${textOf(space)}, not ${textOf(wanted)}. Use one store per space.`;
  throw new HearsayError('SpaceMismatch', text, { space: space ?? null, wanted: wanted ?? null });
}
