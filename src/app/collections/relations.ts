/**
 * What references mean. docs/internals/decisions/0033-relations.md gives the reasons.
 *
 * A row is *missing* if the replica holds its key and it has no `id`, or if a cascading reference leads from it to a
 * missing row. A stored row with such a reference is an *orphan*, and reads leave it out. A clearing reference to a
 * missing row shows as empty.
 *
 * Invariant: this depends only on the stored records, and changes none. So replicas agree, nobody has to tell a deleted
 * row from one that has not arrived, and a row that arrives or returns brings its children back.
 */
import { hasCode } from '../../../crdts/error.ts';
import { keyPrefix, type Path, typed } from '../../../crdts/path.ts';
import { type Entry, liveEntries } from '../../../crdts/record.ts';
import { ID_SUFFIX, isId, suffixOf } from '../../../crdts/row-layout.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import type { Definition, Reference } from './definition.ts';
import type { IsMissing } from './rows.ts';

export interface RelationSource {
  entries(path: Path): readonly Entry[];
  nowMs(): number;
  /** Default: it holds every key. */
  holds?(key: string): boolean;
}

export const ORPHAN_REASON = 'What it belongs to was deleted, or was never saved.';

/** Throws `PathTooLong`. */
export const mapOf = ({ name }: Definition, id: string): Path => typed(keyPrefix(`${name}/${id}`), 'map');

/** The path of a reference, relative to the map of its row. */
export const suffixOfReference = ({ column }: Reference): Path => suffixOf(column.storedName, 'register');

export const isCascading = ({ onDelete }: Reference): boolean => onDelete === 'cascade';

/** Returns the id that the row `id` has stored in a reference. */
export function parentIdOf(source: RelationSource, reference: Reference, id: string): string | undefined {
  try {
    const stored = registerValue(
      source.entries(mapOf(reference.child, id) + suffixOfReference(reference)),
      source.nowMs(),
    );
    return isId(stored) ? stored : undefined;
  } catch (error) {
    if (hasCode(error, ['PathTooLong', 'RecordDamaged', 'Malformed'])) return undefined;
    throw error;
  }
}

/** Yields a row and the rows that it cascades from, by key. References may form a cycle, so each is yielded once. */
export function* lineageOf(
  source: RelationSource,
  definition: Definition,
  id: string,
): Generator<{ readonly key: string; readonly definition: Definition; readonly id: string }> {
  const key = `${definition.name}/${id}`;
  const rows = new Map([[key, { key, definition, id }]]);
  for (const row of rows.values()) {
    yield row;
    for (const reference of row.definition.references.filter(isCascading)) {
      const parentId = parentIdOf(source, reference, row.id);
      const parentKey = `${reference.parent.name}/${parentId}`;
      if (parentId !== undefined) rows.set(parentKey, { key: parentKey, definition: reference.parent, id: parentId });
    }
  }
}

/** `visit` gets the key of each row that the answer depends on. */
export function isMissing(
  source: RelationSource,
  definition: Definition,
  id: string,
  visit?: (key: string) => void,
): boolean {
  for (const row of lineageOf(source, definition, id)) {
    visit?.(row.key);
    if (source.holds?.(row.key) !== false && !hasId(source, row.definition, row.id)) return true;
  }
  return false;
}

/** A corrupt record is never mistaken for a deleted one. */
function hasId(source: RelationSource, definition: Definition, id: string): boolean {
  try {
    return liveEntries(source.entries(mapOf(definition, id) + ID_SUFFIX), source.nowMs()).length > 0;
  } catch (error) {
    if (hasCode(error, ['PathTooLong', 'RecordDamaged', 'Malformed'])) return !hasCode(error, ['PathTooLong']);
    throw error;
  }
}

/** Returns the test that a `RowReader` of the collection takes. */
export const missingFor =
  ({ references }: Definition, test: (parent: Definition, id: string) => boolean): IsMissing =>
  ({ name }, id) =>
    test(references.find(({ column }) => column.name === name)!.parent, id);
