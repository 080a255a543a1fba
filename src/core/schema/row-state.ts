/**
 * What references mean, and which rows they hide. docs/internals/decisions/0033-relations.md gives the reasons.
 *
 * A row is *absent* if the source holds its key, and it has no `id` or is in the trash. It is *missing* if it is absent,
 * or if a cascading reference leads from it to a missing row. Reads leave out a row with such a reference. A clearing
 * reference to a missing row shows as empty.
 *
 *     the project is     its task is    users see                      write rules
 *     trashed            hidden         nothing, until a restore       protect the task
 *     being purged       hidden         nothing                        treat the task as *erased*
 *     gone               an *orphan*    a problem, and unsaved work    treat the task as *erased*
 *
 * Invariant: this depends only on the stored records, and changes none. So replicas agree, nobody has to tell a deleted
 * row from one that has not arrived, and a row that arrives or returns brings its children back.
 *
 * A `RowSource` answers the reads. It may have the records of a store, responses over HTTP, or the change of a feed.
 */
import type { Path } from '../../../crdts/encoding/path.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import {
  ID_SUFFIX,
  isId,
  isTrashMark,
  PURGED_SUFFIX,
  registerSuffixOf,
  TRASHED,
  TRASHED_SUFFIX,
} from '../../../crdts/rows/row-layout.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import { existsAt, isPurgedAt, possibleMapAt, type RecordSource } from './row-records.ts';

/** What the model needs of a collection. An app's definition is one, and so is a member's `DescribedCollection`. */
export interface RowCollection {
  /** The keys of the rows start with this name and a slash. */
  readonly name: string;
  readonly trash: object | undefined;
  readonly references: readonly RowReference[];
}

/** A field of `child` that holds the id of a row of `parent`. */
export interface RowReference {
  readonly column: { readonly name: string; readonly storedName: string };
  readonly child: RowCollection;
  readonly parent: RowCollection;
  readonly onDelete: 'cascade' | 'clear';
}

/** Reads rows by key. row-records.ts defines *exists* and *purged*. */
export interface RowSource {
  readonly exists: (key: string) => boolean;
  readonly isPurged: (key: string) => boolean;
  readonly register: (key: string, storedName: string) => unknown;
  /** False for a row that the source cannot know, such as one that it may not read. That row counts as present. Default: true. */
  readonly holds?: (key: string) => boolean;
  /** Earlier answers by key, if the rows cannot change. Without them, reading a deep tree takes quadratic time. */
  readonly known?: Known;
  /** Gets the key of each row that `isMissing` finds missing, unless that was known. */
  readonly onMissing?: (key: string) => void;
}

export type Known = Readonly<Record<'missing' | 'erased' | 'lost' | 'cyclic', Map<string, boolean>>>;

export const nothingKnown = (): Known => ({
  missing: new Map(),
  erased: new Map(),
  lost: new Map(),
  cyclic: new Map(),
});

/** Reads rows from records. A corrupt record is never mistaken for a deleted one, so it hides no row. */
export const rowsIn = (records: RecordSource): RowSource => ({
  exists: (key) => ifCorrupt(true, () => existsAt(records, key)),
  isPurged: (key) => ifCorrupt(true, () => isPurgedAt(records, key)),
  register(key, storedName) {
    const map = possibleMapAt(key);
    if (map === undefined) return undefined;
    // Unlike `registerAt`, this creates no `RecordDamaged`, which would fail a write rule even if it is caught.
    const read = (): unknown => registerValue(records.entries(map + registerSuffixOf(storedName)), records.nowMs());
    return ifCorrupt(undefined, read);
  },
});

function ifCorrupt<Answer>(answer: Answer, read: () => Answer): Answer {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, ['RecordDamaged', 'Malformed'])) return answer;
    throw error;
  }
}

// ---------------------------------------------------------------- collections

export const isCascading = ({ onDelete }: Pick<RowReference, 'onDelete'>): boolean => onDelete === 'cascade';

/** The path of a reference, relative to the map of its row. */
export const suffixOfReference = ({ column }: Pick<RowReference, 'column'>): Path =>
  registerSuffixOf(column.storedName);

/** True if a row can go missing, or return, when the record with this suffix changes. */
export const decidesExistence = ({ references }: RowCollection, suffix: Path): boolean =>
  [ID_SUFFIX, TRASHED_SUFFIX, PURGED_SUFFIX].includes(suffix) ||
  references.some((each) => isCascading(each) && suffix === suffixOfReference(each));

/** True if the collection has a trash, or if the references that pass `follows` lead to one that has. */
export function leadsToTrash(collection: RowCollection, follows: (reference: RowReference) => boolean): boolean {
  const reached = new Map([[collection.name, collection]]);
  for (const { trash, references } of reached.values()) {
    if (trash !== undefined) return true;
    for (const { parent } of references.filter(follows))
      if (!reached.has(parent.name)) reached.set(parent.name, parent);
  }
  return false;
}

// ---------------------------------------------------------------- one row

/** The place of a row, which need not exist. */
export interface RowPlace {
  readonly key: string;
  readonly collection: RowCollection;
  readonly id: string;
}

export const placeOf = (collection: RowCollection, id: string): RowPlace => ({
  key: `${collection.name}/${id}`,
  collection,
  id,
});

export const hasId = (source: RowSource, { name }: RowCollection, id: string): boolean =>
  source.exists(`${name}/${id}`);

/** True while members have yet to remove the children of a purged row. */
export const isPurged = (source: RowSource, { name }: RowCollection, id: string): boolean =>
  source.isPurged(`${name}/${id}`);

/** True if the row itself has the mark of the trash. It may lack its `id`. */
export const isTrashed = (source: RowSource, { name, trash }: RowCollection, id: string): boolean =>
  trash !== undefined && isTrashMark(source.register(`${name}/${id}`, TRASHED));

export const isAbsent = (source: RowSource, { key, collection, id }: RowPlace): boolean =>
  source.holds?.(key) !== false && (!source.exists(key) || isTrashed(source, collection, id));

/** Returns the id that the row `id` has stored in a reference. */
export function parentIdOf(source: RowSource, { child, column }: RowReference, id: string): string | undefined {
  const stored = source.register(`${child.name}/${id}`, column.storedName);
  return isId(stored) ? stored : undefined;
}

/** Returns the rows that the cascading references of a row name. */
export function cascadingParentsOf(source: RowSource, { collection, id }: RowPlace): RowPlace[] {
  const parents: RowPlace[] = [];
  for (const reference of collection.references) {
    const parent = isCascading(reference) ? parentIdOf(source, reference, id) : undefined;
    if (parent !== undefined) parents.push(placeOf(reference.parent, parent));
  }
  return parents;
}

// ---------------------------------------------------------------- a row and those that it cascades from

export function isMissing(source: RowSource, collection: RowCollection, id: string): boolean {
  const isGoal = (row: RowPlace): boolean => isAbsent(source, row);
  return leadsTo(source, placeOf(collection, id), source.known?.missing ?? new Map(), isGoal, source.onMissing);
}

/** For a missing row: true if only a trash hides it, or a purge that is under way. */
export function isInTrash(source: RowSource, collection: RowCollection, id: string): boolean {
  const isLost = ({ key }: RowPlace): boolean =>
    source.holds?.(key) !== false && !source.exists(key) && !source.isPurged(key);
  return !leadsTo(source, placeOf(collection, id), source.known?.lost ?? new Map(), isLost);
}

/** True if the row, or one that it cascades from, has no `id`. */
export function isErased(source: RowSource, collection: RowCollection, id: string): boolean {
  const lacksId = ({ key }: RowPlace): boolean => source.holds?.(key) !== false && !source.exists(key);
  return leadsTo(source, placeOf(collection, id), source.known?.erased ?? new Map(), lacksId);
}

/** Says why reads leave out a stored row, if they do. A row that a trash hides is no orphan, also if it has lost another parent. */
export function hiddenAs(source: RowSource, collection: RowCollection, id: string): 'trashed' | 'orphan' | undefined {
  if (isTrashed(source, collection, id)) return 'trashed';
  const parents = cascadingParentsOf(source, placeOf(collection, id));
  const missing = parents.filter((parent) => isMissing(source, parent.collection, parent.id));
  if (missing.length === 0) return undefined;
  return missing.some((parent) => isInTrash(source, parent.collection, parent.id)) ? 'trashed' : 'orphan';
}

/** Returns a test of whether a row is the one with this key, or cascades from it. It remembers its answers. */
export function isBelow(source: RowSource, key: string): (collection: RowCollection, id: string) => boolean {
  const known = new Map<string, boolean>();
  return (collection, id) => leadsTo(source, placeOf(collection, id), known, (row) => row.key === key);
}

/** True if the row, or one that it cascades from, also cascades from itself. */
export const leadsToCycle = (source: RowSource, collection: RowCollection, id: string): boolean =>
  leadsTo(source, placeOf(collection, id), source.known?.cyclic ?? new Map(), 'cycle');

/** Searches the rows that `start` cascades from, depth first. A tree may be too deep for recursion. */
function leadsTo(
  source: RowSource,
  start: RowPlace,
  known: Map<string, boolean>,
  goal: 'cycle' | ((row: RowPlace) => boolean),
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
      stack.push({ key: row.key, left: cascadingParentsOf(source, row) });
    }
  }
  for (const key of visited.keys()) known.set(key, false);
  return false;
}
