/**
 * Turns a leaf's platform into that of a leaf in one space (the option `space`). A page loads this file on demand.
 *
 * Invariant: a store belongs to one space, or to the default space, from its first commit on. Its clock describes only
 * that space, so syncing it with another one would mix their data.
 */
import { decodeUtf8, encodeUtf8 } from '../../../../crdts/bytes.ts';
import { HearsayError } from '../../../../crdts/error.ts';
import { IDENTITY_KEY, LEAF_SPACE_KEY } from '../../../core/cluster/identity.ts';
import { checkSpaceName } from '../../../core/cluster/space-name.ts';
import { grantIn } from '../../../core/cluster/space-grants.ts';
import type { Grant } from '../../../core/cluster/grants.ts';
import { SpaceLeaf } from '../../../runtime/spaces/leaves/space-leaf.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import type { ObserverSlot } from '../space/context.ts';
import type { Platform } from '../platform.ts';

/** Call with the option `space`, or if the store has `LEAF_SPACE_KEY`. Throws `SpaceMismatch`, and then closes the storage. */
export async function inSpace(platform: Platform): Promise<Platform> {
  const { config, storage, signIn, network, hosted } = platform;
  const { space } = config;
  try {
    if (space !== undefined) checkSpaceName(space);
    bind(storage, space);
  } catch (error) {
    await storage.close();
    throw error;
  }
  if (space === undefined) return platform;
  const leaf = new SpaceLeaf(space, storage);
  // A token that does not cover the space allows nothing, so the leaf evicts its data.
  const rightsOf = (claims: Grant): Grant => grantIn(claims, space) ?? { ...claims, prefixes: [], writable: [] };
  return {
    ...platform,
    space: leaf.options,
    signIn: signIn && ((...[given, kept]) => signIn(given, kept, rightsOf)),
    network: (parts) => leaf.network(parts, network),
    hosted: (host, node) => {
      hosted?.(host, node);
      keepOutOfDefault(host.slot);
      node.keep(LEAF_SPACE_KEY, encodeUtf8(space));
    },
    status: () => ({ space: leaf.status }),
  };
}

/** Files and agreement belong to the default space, whose members and rights this leaf does not follow. */
export function keepOutOfDefault(slot: ObserverSlot): void {
  delete slot.files;
  slot.agreement = async () => {
    const text = 'Agreed keys, locks and queues belong to the default space. Use a store that is opened without space.';
    throw new HearsayError('InvalidOption', text, { option: 'space' });
  };
}

function bind(storage: Storage, wanted: string | undefined): void {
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
