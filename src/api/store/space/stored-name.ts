/**
 * A storage belongs to one named space, or to the default space, from its first commit on. Its clock describes only that
 * space, so syncing it with another one would mix their data.
 */
import { decodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { IDENTITY_KEY, LEAF_SPACE_KEY } from '../../../core/cluster/identity.ts';

/**
 * Throws `SpaceMismatch` unless the storage may be opened as `wanted`, which is undefined for the default space. A storage
 * with neither a space name nor an identity is new, and may become any space. `ConnectedSpace` stores the name.
 */
export function checkStoredName(storage: OrderedStore, wanted: string | undefined): void {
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
