/** Deleting a row, and what can be done with it afterwards. */
import type { VNode } from 'preact';
import type { RemoteSpace } from '../../api/client/index.ts';
import type { Catalog, DescribedCollection } from '../../core/schema/catalog.ts';
import { confirm } from '../dialog.ts';
import { html } from '../html.ts';
import { Path } from './parts.ts';
import type { Place } from './place.ts';

/** A deleted row reads as absent, so only the listing of the trash tells. A key is the first under its own prefix. */
export async function isInTrash(space: RemoteSpace, key: string): Promise<boolean> {
  const { value: page } = await space.rows.pages(key, { isTrashed: true, limit: 1, fields: ['id'] }).next();
  return page?.items[0]?.key === key;
}

export const hasRowId = async (space: RemoteSpace, key: string): Promise<boolean> =>
  (await space.rows.get(key, { fields: ['id'] })).fields.some(({ type }) => type === 'register');

export async function trash(
  space: RemoteSpace,
  place: Place,
  catalog: Catalog,
  collection: DescribedCollection,
): Promise<void> {
  const body: VNode = html`<${Path} place=${place} /> will be deleted on all members. ${cascadeOf(catalog, collection)}You can restore it until it is purged.`;
  if (await confirm({ title: 'Move this row to the trash?', body, action: 'Move to trash' }))
    await space.batch([{ key: place.key, type: 'row', op: 'trash' }]);
}

/** Returns false if the user cancels, or somebody has restored the row meanwhile. */
export async function purge(space: RemoteSpace, place: Place): Promise<boolean> {
  const body = html`<${Path} place=${place} /> and all that belongs to it will be erased on all members. Only a backup can bring it back.`;
  if (!(await confirm({ title: 'Purge this row from the trash?', body, action: 'Purge' }))) return false;
  await space.batch([{ key: place.key, type: 'row', op: 'purge' }]);
  return !(await hasRowId(space, place.key));
}

/** Says what the delete does beyond the row itself. Empty if nothing depends on the collection's rows. */
function cascadeOf(catalog: Catalog, collection: DescribedCollection): string {
  const namesWith = (kind: string): string[] =>
    catalog.referrersOf(collection).flatMap(({ onDelete, child }) => (onDelete === kind ? child.name : []));
  const deleted = [...new Set([...namesWith('cascade'), ...collection.documents, ...collection.files])].join(', ');
  const cleared = [...new Set(namesWith('clear'))].join(', ');
  const parts = [deleted && `deletes its ${deleted}`, cleared && `clears the references in ${cleared}`].filter(Boolean);
  return parts.length === 0 ? '' : `This also ${parts.join(', and ')}. `;
}
