/**
 * Makes `store.delete` of a row's key the delete of its collection, so that it has the same cascade and can be undone. A store
 * knows the collections that its program has used, and a member also those of its schema. It erases any other key.
 */
import { mayBeMarked } from '../../../../crdts/deletes/mark-path.ts';
import { endOfName, nameAt, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { isRowAt } from '../../../core/schema/row-records.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { SpaceAccess } from '../../access/contract.ts';
import type { SpaceContext } from './context.ts';

/** See `Host.deleteRow`. */
export function deleteRowAt(
  host: SpaceAccess & { readonly context: SpaceContext | undefined },
  prefix: Path,
): Write | undefined {
  const { context } = host;
  if (context === undefined || !mayBeMarked(prefix)) return undefined;
  if (!['', TYPE_BYTES.map].includes(prefix.slice(endOfName(prefix, 0)))) return undefined;
  const key = nameAt(prefix, 0);
  const slash = key.lastIndexOf('/');
  const deleter = context.rowDeleters.get(key.slice(0, slash));
  if ((deleter === undefined && context.trash?.knowsRow(key) !== true) || !isRowAt(host, key)) return undefined;
  return deleter === undefined ? context.trash!.deleteRow(host, key) : deleter(host, key.slice(slash + 1));
}
