/** Applies the row model (src/core/schema/row-state.ts) to an app's definitions, and has the reasons that users see for orphans. */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { isId } from '../../../../crdts/rows/row-layout.ts';
import { belongingsAt } from '../../../core/schema/belongings.ts';
import { type Cascade, planCascade, type Walk } from '../../../core/schema/cascade.ts';
import { mapAt, type RecordSource } from '../../../core/schema/row-records.ts';
import { nothingKnown, rowsIn, type RowSource } from '../../../core/schema/row-state.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import type { IsMissing } from '../reading/rows.ts';

const snapshots = new WeakMap<RecordSource, RowSource>();

/** For records that do not change, such as those of a rule's reader. */
export function snapshotOf(records: RecordSource): RowSource {
  if (!snapshots.has(records)) snapshots.set(records, { ...rowsIn(records), known: nothingKnown() });
  return snapshots.get(records)!;
}

// These four texts must not change. Leaves store them as the reasons of unsaved work, and members send the first and
// the last in refusals. An item is recognised by comparing its reason with them.
export const ORPHAN_REASON = 'What it belongs to was deleted, or was never saved.';
export const HIDDEN_REASON = 'It was put under something that is deleted, and is hidden until it is moved elsewhere.';
export const ORPHAN_FILE_REASON = 'What it was attached to was deleted, or was never saved.';
export const PURGED_REASON = 'It was removed from the trash for good, and cannot be restored.';

export const isOrphanReason = (reason: string): boolean => [ORPHAN_REASON, HIDDEN_REASON].includes(reason);

/** Throws `PathTooLong`. */
export const mapOf = ({ name }: Definition, id: string): Path => mapAt(`${name}/${id}`);

/** False for a value that cannot be the id of a row, such as text that is too long for a key. */
export function canHave({ name }: Pick<Definition, 'name'>, id: unknown): id is string {
  try {
    return isId(id) && mapAt(`${name}/${id}`) !== '';
  } catch {
    return false;
  }
}

/** Returns the paths under which a row has its documents and files. */
export function belongingsOf(definition: Pick<Definition, 'name' | 'documents' | 'files'>, id: string): Path[] {
  const { documents, files } = belongingsAt(`${definition.name}/${id}`, definition);
  return [...documents, ...files];
}

/** Plans the delete of a row, over the collections that are defined so far. */
export const cascadeFrom = (collection: Definition, id: string, walk: Walk): Cascade<Reference> =>
  planCascade<Reference>({ collection, id }, ({ referrers }) => referrers, walk);

/** Returns the test that a `RowReader` of the collection takes. */
export const missingFor =
  ({ references }: Definition, test: (parent: Definition, id: string) => boolean): IsMissing =>
  ({ name }, id) =>
    test(references.find(({ column }) => column.name === name)!.parent, id);
