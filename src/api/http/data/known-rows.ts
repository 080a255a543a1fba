/** `POST /v1/import/known`: tells an import which of its rows the store has, or has had (bin/import/known-rows.ts). */
import { elementPath, keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { existsAt, isMarkedAt, isPurgedAt, isRowAt } from '../../../core/schema/row-records.ts';
import { importedKeyOf, type KnownRows } from '../../text/collection-file.ts';
import type { Answer, Call } from '../route.ts';
import { checkKey } from '../server/callers.ts';

export function knownRows({ store, body, caller }: Call): Answer {
  const { prefix, ids } = body as { prefix: string; ids: string[] };
  checkKey(caller, prefix, false, true);
  const host = hostOf(store);
  const imported = typed(keyPrefix(importedKeyOf(prefix)), 'set');
  const known: KnownRows = { stored: [], deleted: [] };
  for (const id of ids) {
    const [key, element] = [prefix + id, elementPath(imported, id)];
    if (existsAt(host, key) && !isMarkedAt(host, key)) known.stored.push(id);
    // Earlier releases kept no set of ids, but their rows may still be in the trash.
    else if (isPresent(element, host.entries(element), host.nowMs()) || isRowAt(host, key) || isPurgedAt(host, key))
      known.deleted.push(id);
  }
  return { json: known };
}
