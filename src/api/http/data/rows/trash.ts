/**
 * Moves a row to the trash, restores it and purges it, with the edits of a device (src/app/collections/writing/trash.ts).
 *
 * These need no description, because a client may have a definition that the member lacks. Each function tests the row
 * and writes in one step, so it must run inside a batch.
 *
 * A *description* is a collection's schema as plain data (src/core/schema/description.ts). crdts/rows/closed-mark.ts
 * defines the *mark* of a row in the trash, and a *closed* row.
 */
import { HearsayError } from '../../../../../crdts/errors/error.ts';
import { removeUnder } from '../../../../../crdts/handles/host.ts';
import { closuresIn } from '../../../../../crdts/rows/closed-mark.ts';
import {
  EDITED_SUFFIX,
  ID,
  isTrashMark,
  PURGED_SUFFIX,
  TRASHED,
  TRASHED_SUFFIX,
} from '../../../../../crdts/rows/row-layout.ts';
import { setRegister } from '../../../../../crdts/types/register.ts';
import { turnOn } from '../../../../../crdts/types/toggle.ts';
import type { RowHost } from '../../../../core/replica/outcomes/lost-rows.ts';
import { belongingsAt } from '../../../../core/schema/belongings.ts';
import type { RowIssue } from '../../../../core/schema/row-input.ts';
import { exists, isPurgedAt, mapOf, type RecordSource, registerAt } from './lookups.ts';

/** What a purge must know of a collection. */
export interface Dependents {
  readonly documents: readonly string[];
  readonly files: readonly string[];
  /** Rows of some collection may refer to its rows. */
  readonly hasReferrers: boolean;
}

/** True if the row is stored with the mark. That hides it only if its collection has a trash. */
export const isMarked = (source: RecordSource, key: string): boolean =>
  isTrashMark(registerAt(source, key, TRASHED)) && exists(source, key);

/** True if members have closed the row, so that it counts as purged. */
export const isClosed = (source: RecordSource, key: string): boolean =>
  isMarked(source, key) && closuresIn(source.entries(mapOf(key) + TRASHED_SUFFIX)).length > 0;

/** Returns why a whole row cannot be written under the key: the app would hide it, or it would adopt a purged row's children. */
export function takenIdIssue(source: RecordSource, key: string, hasTrash: boolean): RowIssue | undefined {
  if (hasTrash && isMarked(source, key))
    return { field: ID, message: 'the row is in the trash. Restore or purge it first' };
  if (!isPurgedAt(source, key) || exists(source, key)) return undefined;
  return { field: ID, message: 'the row was in the trash, and is still being purged. Try again later' };
}

/** Does nothing if the row is absent, or in the trash already. */
export function trashRow(host: RowHost, key: string): void {
  if (exists(host, key) && !isMarked(host, key)) host.write([setRegister(mapOf(key) + TRASHED_SUFFIX, Date.now(), 0)]);
}

/** Does nothing if the row is not in the trash. Throws `NotFound` if it is absent or closed. */
export function restoreRow(host: RowHost, key: string): void {
  if (!exists(host, key) || isClosed(host, key)) {
    const slash = key.lastIndexOf('/');
    const id = key.slice(slash + 1);
    const text = `The trash of ${key.slice(0, slash)} has no row ${id}. It may have been purged.`;
    throw new HearsayError('NotFound', text, { id });
  }
  if (!isMarked(host, key)) return;
  host.write([setRegister(mapOf(key) + TRASHED_SUFFIX, false, 0), turnOn(mapOf(key) + EDITED_SUFFIX, 0)]);
}

/** Does nothing if the row is not in the trash. Members remove the children later, and what this one lacks of the documents (features/trash-purge.ts). */
export function purgeRow(host: RowHost, key: string, dependents: Dependents): void {
  if (!isMarked(host, key)) return;
  const { documents, files } = belongingsAt(key, dependents);
  for (const prefix of [mapOf(key), ...documents, ...files]) removeUnder(host, prefix);
  if (dependents.hasReferrers || documents.length + files.length > 0)
    host.write([turnOn(mapOf(key) + PURGED_SUFFIX, 0)]);
}
