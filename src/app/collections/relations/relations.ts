/**
 * What references mean. docs/internals/decisions/0033-relations.md gives the reasons.
 *
 * A row is *missing* if the replica holds its key and it has no `id`, or if a cascading reference leads from it to a
 * missing row. A stored row with such a reference is an *orphan*, and reads leave it out. A clearing reference to a
 * missing row shows as empty.
 *
 * A row in the trash is missing too (trash.ts). The rows below it are hidden, but they are no orphans: nobody lists
 * them as unsaved, and rules still protect them. For rules, only a row without `id` and the rows below it are *erased*.
 *
 * Invariant: this depends only on the stored records, and changes none. So replicas agree, nobody has to tell a deleted
 * row from one that has not arrived, and a row that arrives or returns brings its children back.
 */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { keyPrefix, keysPrefix, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { type Entry, liveEntries } from '../../../../crdts/records/record.ts';
import {
  ID_SUFFIX,
  isId,
  isTrashMark,
  PURGED_SUFFIX,
  suffixOf,
  TRASHED_SUFFIX,
} from '../../../../crdts/rows/row-layout.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import { belongingKeysAt } from '../../../core/schema/belongings.ts';
import { type Cascade, planCascade, type Walk } from '../../../core/schema/cascade.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import type { IsMissing } from '../reading/rows.ts';

export interface RelationSource {
  entries(path: Path): readonly Entry[];
  nowMs(): number;
  /** Default: it holds every key. */
  holds?(key: string): boolean;
  /** Earlier answers by key, if the records cannot change. Without them, reading a deep tree takes quadratic time. */
  readonly known?: Known | undefined;
}

export type Known = Readonly<Record<'missing' | 'erased' | 'lost' | 'cyclic', Map<string, boolean>>>;

export const nothingKnown = (): Known => ({
  missing: new Map(),
  erased: new Map(),
  lost: new Map(),
  cyclic: new Map(),
});

const snapshots = new WeakMap<RelationSource, RelationSource>();

/** For records that do not change, such as those of a rule's reader. */
export function snapshotOf(records: RelationSource): RelationSource {
  const entries = (path: Path): readonly Entry[] => records.entries(path);
  if (!snapshots.has(records)) snapshots.set(records, { entries, nowMs: () => records.nowMs(), known: nothingKnown() });
  return snapshots.get(records)!;
}

// These four texts must not change. Leaves store them as the reasons of unsaved work, and members send the first and
// the last in refusals. Code of this and earlier releases recognises an item by comparing its reason with them.
export const ORPHAN_REASON = 'What it belongs to was deleted, or was never saved.';
export const HIDDEN_REASON = 'It was put under something that is deleted, and is hidden until it is moved elsewhere.';
export const ORPHAN_FILE_REASON = 'What it was attached to was deleted, or was never saved.';
export const PURGED_REASON = 'It was removed from the trash for good, and cannot be restored.';

export const isOrphanReason = (reason: string): boolean => [ORPHAN_REASON, HIDDEN_REASON].includes(reason);

/** The issue of a reference that would close a cycle. */
export const CYCLIC = 'a row cannot be below itself';

/** Throws `PathTooLong`. */
export const mapOf = ({ name }: Definition, id: string): Path => typed(keyPrefix(`${name}/${id}`), 'map');

/** False for a value that cannot be the id of a row, such as text that is too long for a key. */
export function canHave(definition: Definition, id: unknown): id is string {
  try {
    return isId(id) && mapOf(definition, id) !== '';
  } catch {
    return false;
  }
}

/** Returns the paths under which a row has its documents and files. */
export function belongingsOf(definition: Pick<Definition, 'name' | 'documents' | 'files'>, id: string): Path[] {
  const { documents, files } = belongingKeysAt(`${definition.name}/${id}`, definition);
  return [...documents.map(keyPrefix), ...files.map(keysPrefix)];
}

/** Plans the delete of a row, over the collections that are defined so far. */
export const cascadeFrom = (collection: Definition, id: string, walk: Walk): Cascade<Reference> =>
  planCascade<Reference>({ collection, id }, ({ referrers }) => referrers, walk);

/** The path of a reference, relative to the map of its row. */
export const suffixOfReference = ({ column }: Reference): Path => suffixOf(column.storedName, 'register');

export const isCascading = ({ onDelete }: Reference): boolean => onDelete === 'cascade';

/** Returns the id that the row `id` has stored in a reference. */
export function parentIdOf(source: RelationSource, reference: Reference, id: string): string | undefined {
  const stored = registerIn(source, reference.child, id, suffixOfReference(reference));
  return isId(stored) ? stored : undefined;
}

/** True if the row itself has the mark of the trash. It may lack its `id`. */
export const isTrashed = (source: RelationSource, definition: Definition, id: string): boolean =>
  definition.trash !== undefined && isTrashMark(registerIn(source, definition, id, TRASHED_SUFFIX));

/** True while members have yet to remove the children of a purged row. */
export const isPurged = (source: RelationSource, definition: Definition, id: string): boolean =>
  hasRecord(source, definition, id, PURGED_SUFFIX);

function registerIn(source: RelationSource, definition: Definition, id: string, suffix: Path): unknown {
  try {
    return registerValue(source.entries(mapOf(definition, id) + suffix), source.nowMs());
  } catch (error) {
    if (hasCode(error, ['PathTooLong', 'RecordDamaged', 'Malformed'])) return undefined;
    throw error;
  }
}

/** `onMissing` gets the keys of the row and of those between it and the absent one, unless the source knew of them. */
export function isMissing(
  source: RelationSource,
  definition: Definition,
  id: string,
  onMissing?: (key: string) => void,
): boolean {
  const isAbsent = ({ key, definition, id }: Ancestor): boolean =>
    source.holds?.(key) !== false && (!hasId(source, definition, id) || isTrashed(source, definition, id));
  return leadsTo(source, ancestorOf(definition, id), source.known?.missing ?? new Map(), isAbsent, onMissing);
}

/** For a missing row: true if only a trash hides it, or a purge that is under way. */
export function isInTrash(source: RelationSource, definition: Definition, id: string): boolean {
  const isLost = ({ key, definition, id }: Ancestor): boolean =>
    source.holds?.(key) !== false && !hasId(source, definition, id) && !isPurged(source, definition, id);
  return !leadsTo(source, ancestorOf(definition, id), source.known?.lost ?? new Map(), isLost);
}

/** True if the row, or one that it cascades from, has no `id`. The source must hold every key. */
export function isErased(source: RelationSource, definition: Definition, id: string): boolean {
  const lacksId = (row: Ancestor): boolean => !hasId(source, row.definition, row.id);
  return leadsTo(source, ancestorOf(definition, id), source.known?.erased ?? new Map(), lacksId);
}

/** Returns a test of whether a row is the one with this key, or cascades from it. It remembers its answers. */
export function isBelow(source: RelationSource, key: string): (definition: Definition, id: string) => boolean {
  const known = new Map<string, boolean>();
  return (definition, id) => leadsTo(source, ancestorOf(definition, id), known, (row) => row.key === key);
}

/** True if the row, or one that it cascades from, also cascades from itself. */
export const leadsToCycle = (source: RelationSource, definition: Definition, id: string): boolean =>
  leadsTo(source, ancestorOf(definition, id), source.known?.cyclic ?? new Map(), 'cycle');

/** True if the row `id` would cascade from itself with this parent. */
export const closesCycle = (source: RelationSource, reference: Reference, id: string, parent: string): boolean =>
  isCascading(reference) &&
  reference.parent === reference.child &&
  isBelow(source, `${reference.child.name}/${id}`)(reference.parent, parent);

interface Ancestor {
  readonly key: string;
  readonly definition: Definition;
  readonly id: string;
}

const ancestorOf = (definition: Definition, id: string): Ancestor => ({
  key: `${definition.name}/${id}`,
  definition,
  id,
});

function parentsOf(source: RelationSource, { definition, id }: Ancestor): Ancestor[] {
  const parents: Ancestor[] = [];
  for (const reference of definition.references) {
    const parent = isCascading(reference) ? parentIdOf(source, reference, id) : undefined;
    if (parent !== undefined) parents.push(ancestorOf(reference.parent, parent));
  }
  return parents;
}

/** Searches the rows that `start` cascades from, depth first. A tree may be too deep for recursion. */
function leadsTo(
  source: RelationSource,
  start: Ancestor,
  known: Map<string, boolean>,
  goal: 'cycle' | ((row: Ancestor) => boolean),
  onFound?: (key: string) => void,
): boolean {
  if (known.has(start.key)) return known.get(start.key)!;
  /** True for the rows between `start` and the current one. */
  const visited = new Map<string, boolean>();
  const stack = [{ key: '', left: [start] }];
  while (stack.length > 0) {
    const row = stack.at(-1)!.left.pop();
    if (row === undefined) visited.set(stack.pop()!.key, false);
    else if (known.get(row.key) ?? (goal === 'cycle' ? visited.get(row.key) : !visited.has(row.key) && goal(row))) {
      for (const { key } of [...stack.slice(1), row]) if (known.size < known.set(key, true).size) onFound?.(key);
      return true;
    } else if (!known.has(row.key) && !visited.has(row.key)) {
      visited.set(row.key, true);
      stack.push({ key: row.key, left: parentsOf(source, row) });
    }
  }
  for (const key of visited.keys()) known.set(key, false);
  return false;
}

export const hasId = (source: RelationSource, definition: Definition, id: string): boolean =>
  hasRecord(source, definition, id, ID_SUFFIX);

/** A corrupt record is never mistaken for a deleted one. */
function hasRecord(source: RelationSource, definition: Definition, id: string, suffix: Path): boolean {
  try {
    return liveEntries(source.entries(mapOf(definition, id) + suffix), source.nowMs()).length > 0;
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
