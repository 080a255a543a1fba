/**
 * The edits with which a row is deleted, restored and purged. A store's collection, `store.delete` and the HTTP routes all write
 * these. crdts/deletes/mark.ts describes the marks.
 *
 *     shown ──delete──▶ deleted ──the retention ends──▶ closed ──the grace period ends──▶ gone
 *       ▲                 │ └──purge──▶ final ──the grace period ends for its children──▶ gone
 *       └─restore, undo───┘
 *
 * Members take the steps that nobody calls (src/core/replica/trash/purger.ts).
 *
 * The edits of a delete and of a restore begin with the root, and each parent precedes its children. So they may be written in
 * several batches (`slicesOf`): a child that has no mark yet is hidden by its missing parent.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { deadlinePath } from '../../../crdts/deadlines/deadline-path.ts';
import { Cover, coverOf, type ReadStored, ROW_ID, storedOf } from '../../../crdts/deletes/cover.ts';
import type { ReadableRecords } from '../../../crdts/deletes/covered-records.ts';
import { erasuresOf } from '../../../crdts/deletes/erasing.ts';
import {
  addMark,
  changeState,
  type Deletion,
  isRestorable,
  type Mark,
  removeMarks,
} from '../../../crdts/deletes/mark.ts';
import { isMarkPath, MARK_SUFFIX } from '../../../crdts/deletes/mark-path.ts';
import {
  endOfPrefix,
  keyPrefix,
  keyPrefixOf,
  PATH_BYTES_MAX,
  type Path,
  TYPE_BYTES,
  typeOf,
} from '../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { groupsIn, type Host } from '../../../crdts/handles/host.ts';
import { unhide } from '../../../crdts/records/hidden.ts';
import { type Entry, hasLiveEntry, ofKind } from '../../../crdts/records/record.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { TRASHED_SUFFIX, ID_SUFFIX, EDITED_SUFFIX, PURGED_SUFFIX } from '../../../crdts/rows/row-layout.ts';
import { type Chain, chainOf, isSummary } from '../../../crdts/types/counter.ts';
import { removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { type Belongings, belongingsAt } from './belongings.ts';
import type { Cascade, CascadeReferrer } from './cascade.ts';
import { editsOfUpdate } from './row-changes.ts';
import { type RowReference, suffixOfReference } from './row-state.ts';
import { addToGroup } from '../../../crdts/ordered/groups.ts';

/** How long a delete can be undone, unless the collection has the option `trash`. */
export const RETENTION_MS = 30 * 86_400_000;

/** Why write rules refuse the removal of a row's `id`, which is the delete of 0.6.0. */
export const ERASES =
  'Erasing a row could lose the work of others. Delete it through its collection, with an updated app.';

/** The records of a space, as its handles read them. */
export interface DeleteSource extends ReadableRecords, Pick<Host<unknown>, 'nowMs'> {
  /** Returns all dots of a large counter, of which `entries` has only a summary. */
  readonly wholeCounter: ReadStored;
  /** Returns the prefixes of the keys that a delete has marked besides its root, and maybe others. */
  markedBy(id: string): Iterable<Path>;
}

/** What the marks of one delete share. */
export type DeleteStamp = Pick<Mark, 'kind' | 'id' | 'atMs' | 'retentionMs'>;

const storedIn =
  (records: Pick<ReadableRecords, 'entries'>): ReadStored =>
  (path) =>
    storedOf(unhide(records.entries(path)));

/** Returns the cover of the key with this prefix, or undefined if it has no marks. */
export const coverIn = (records: Pick<ReadableRecords, 'entries'>, key: Path): Cover | undefined =>
  coverOf(storedIn(records), key);

/** Returns the deletions that hide the row. It is empty if the row is shown, or is not stored. */
export const deletionsHiding = (records: Pick<ReadableRecords, 'entries'>, key: Path): readonly Deletion[] =>
  coverIn(records, key)?.hiding(storedIn(records)) ?? [];

/** Returns the deletion of a document or file that has gone with an earlier row, if a new row has that id now. */
export function supersededDeletionOf(records: Pick<ReadableRecords, 'entries'>, key: Path): Deletion | undefined {
  return coverIn(records, key)?.deletions.findLast(
    ({ id, parent }) =>
      parent !== undefined &&
      hasLiveEntry(records.entries(parent + ROW_ID), 0) &&
      // Otherwise the row is restored, and the key is about to be.
      coverIn(records, parent)?.deletions.some((each) => each.id === id),
  );
}

/** Whether `restore` can bring back a row that these deletions hide. One that has gone with its parent returns only with that. */
export const areRestorable = (deletions: readonly Deletion[]): boolean =>
  deletions.length > 0 && deletions.every((each) => each.parent === undefined && isRestorable(each));

// ---------------------------------------------------------------- delete

/** False for a map that `problems` lists for its missing `id`. No trash could list that, so its delete erases it. */
export const hasBeenRow = (records: Pick<ReadableRecords, 'entries'>, key: Path): boolean =>
  [ID_SUFFIX, EDITED_SUFFIX, TRASHED_SUFFIX, PURGED_SUFFIX].some((each) =>
    hasLiveEntry(records.entries(key + TYPE_BYTES.map + each), 0),
  ) || coverIn(records, key) !== undefined;

/** Returns the dots and totals of these records. It includes what is covered already, so that a concurrent restore shows no part of a row. */
export function seenIn(
  source: Pick<DeleteSource, 'wholeCounter'>,
  records: Iterable<readonly [Path, readonly Entry[]]>,
): Pick<Mark, 'seen' | 'totals'> {
  const seen = new Clock();
  const totals: Chain[] = [];
  for (const [path, shown] of records) {
    if (isMarkPath(path)) continue;
    let entries = storedOf(unhide(shown));
    if (entries.some(isSummary))
      entries = [...source.wholeCounter(path), ...entries.filter((each) => !isSummary(each))];
    for (const { actor, n } of entries) seen.add(actor, n);
    if (typeOf(path) === 'counter') for (const entry of ofKind(entries, 'live')) totals.push(chainOf(entry));
  }
  return { seen, totals };
}

/** Returns the edits that mark one key. */
export function editsOfMarking(source: DeleteSource, key: Path, mark: Omit<Mark, 'seen' | 'totals'>): Edit[] {
  const edits = addMark(key, { ...mark, ...seenIn(source, source.scan(key, endOfPrefix(key))) });
  // The deadline would end the next row with this id.
  const deadline = deadlinePath(key);
  return hasLiveEntry(unhide(source.entries(deadline)), 0) ? [...edits, removeRecord(deadline)] : edits;
}

type Referrer = CascadeReferrer & Pick<RowReference, 'column'> & { readonly child: Belongings };

/** Returns the edits that delete the rows of a finished plan, with their documents and files, and clear the references to them. */
export function editsOfDelete<R extends Referrer>(
  source: DeleteSource,
  cascade: Cascade<R>,
  stamp: DeleteStamp,
): Edit[] {
  const edits: Edit[] = [];
  // Only the root's times are used, apart from ordering the deletions of a key.
  const below = { ...stamp, kind: 'open', retentionMs: 0 } as const;
  const shownDotsAt = (path: Path): Clock => seenIn(source, [[path, [...source.entries(path)]]]).seen;
  for (const [name, row] of cascade.deleted) {
    const key = keyPrefix(name);
    if (!('referrer' in row)) edits.push(...editsOfMarking(source, key, stamp));
    else {
      const suffix = TYPE_BYTES.map + suffixOfReference(row.referrer);
      const reference = { suffix, dots: shownDotsAt(key + suffix) };
      edits.push(...editsOfMarking(source, key, { ...below, parent: keyPrefix(row.parentKey), reference }));
    }
    for (const each of belongingKeysIn(source, name, row.collection))
      edits.push(...editsOfMarking(source, each, { ...below, parent: key }));
  }
  for (const { key: name, referrer, parentKey } of cascade.cleared()) {
    const key = keyPrefix(name);
    const hides = key + TYPE_BYTES.map + suffixOfReference(referrer);
    const mark = { ...below, parent: keyPrefix(parentKey), seen: shownDotsAt(hides), totals: [] };
    edits.push(...addMark(key, mark).map((edit) => ({ ...edit, hides })));
  }
  return edits;
}

function belongingKeysIn(source: DeleteSource, rowKey: string, names: Belongings): Path[] {
  const { documents, files } = belongingsAt(rowKey, names);
  const endOf = (path: Path): number => keyPrefixOf(path).length;
  return [...documents, ...files]
    .flatMap((prefix) => Array.from(groupsIn(source, prefix, endOf), ([key]) => key))
    .filter((key) => key.length + MARK_SUFFIX.length <= PATH_BYTES_MAX);
}

export { editsOfAddition } from '../../../crdts/deletes/mark.ts';

// ---------------------------------------------------------------- restore

export const notInTrash = (collection: string, id: string): HearsayError =>
  new HearsayError(
    'NotFound',
    `The trash of ${collection} has no row ${id}. It may have been purged, or deleted with its parent.`,
    { id },
  );

/**
 * Returns the edits that undo these deletions of a root, which may be none for a row in the trash of 0.6.0.
 *
 * A restore also writes false to `~trashed`. If it meets a purge or another delete, that value is left over, and is listed as
 * unsaved like any edit of a deleted row.
 */
export function editsOfRestore(source: DeleteSource, key: Path, deletions: readonly Deletion[]): Edit[] {
  const map = key + TYPE_BYTES.map;
  const edits = deletions.length === 0 ? [] : [removeMarks(key, deletions)];
  edits.push(...editsOfUpdate(map, [setRegister(map + TRASHED_SUFFIX, false, 0)]));
  for (const { id } of deletions)
    for (const [child, each] of deletionsBelow(source, key, id)) edits.push(removeMarks(child, [each]));
  return edits;
}

/** Returns the other deletions of a delete, each after that of its parent. */
export function deletionsBelow(
  source: Pick<DeleteSource, 'entries' | 'markedBy'>,
  root: Path,
  id: string,
): (readonly [Path, Deletion])[] {
  const byParent = new Map<Path, (readonly [Path, Deletion])[]>();
  const roots = new Set<Path>();
  for (const key of new Set(source.markedBy(id))) {
    const cover = coverIn(source, key);
    for (const each of [...(cover?.deletions ?? []), ...(cover?.voided ?? [])].filter((one) => one.id === id))
      if (each.parent === undefined) roots.add(key);
      else addToGroup(byParent, each.parent, [key, each]);
  }
  const below: (readonly [Path, Deletion])[] = [];
  const parents = new Set([root]);
  for (const parent of parents)
    for (const child of byParent.get(parent) ?? []) {
      below.push(child);
      // A child that has been purged keeps its own children (`editsOfPurge`).
      if (!roots.has(child[0])) parents.add(child[0]);
    }
  return below;
}

// ---------------------------------------------------------------- purge

/** The records that a purge erases itself. Members erase the rest once they have it. */
const ERASED_MAX = 1_000;

/**
 * Returns the edits that end the undo of a row's own deletes, and erase its values. With `force`, members erase its children at once.
 *
 * A row that has only gone with its parent becomes a second root of that delete, and so takes its own children with it.
 */
export function editsOfPurge(source: DeleteSource, key: Path, force: boolean): Edit[] {
  const kind = force ? 'erasing' : 'final';
  const roots = (coverIn(source, key)?.deletions ?? []).filter(({ parent }) => parent === undefined);
  const inherited = deletionsHiding(source, key).filter(({ id }) => !roots.some((each) => each.id === id));
  const own = roots.filter((each) => each.kind !== kind && each.kind !== 'erasing');
  const due = [...own, ...inherited];
  // If the delete is refused, the row is shown again, and must not be erased.
  const dependsOn = due.flatMap(({ entries }) => entries.map(({ actor, n }) => ({ actor, n })));
  const edits: Edit[] = [
    ...own.flatMap((each) => changeState(key, each, kind)),
    ...inherited.flatMap((each) => addMark(key, { ...each, kind, parent: undefined, reference: undefined })),
  ].map((edit) => ({ ...edit, dependsOn }));
  // A follower tab cannot forward the erasure of a counter.
  for (const edit of due.length === 0 ? [] : erasuresOf(source, new Cover(key, due)))
    if (typeOf(edit.path) !== 'counter' && edits.push(edit) > ERASED_MAX) break;
  return edits;
}

// ---------------------------------------------------------------- batches

/** A fifth of a batch's records and half of its bytes, so that the first slice fits into an app's batch. */
const SLICE = { edits: 2_000, bytes: 4 * 2 ** 20 } as const;

/** Splits the edits of a delete, restore or purge into batches, between keys. It returns at least one. */
export function slicesOf(edits: readonly Edit[]): Edit[][] {
  const slices: Edit[][] = [[]];
  let bytes = 0;
  for (const edit of edits) {
    const last = slices.at(-1)!;
    if (
      (last.length >= SLICE.edits || bytes >= SLICE.bytes) &&
      keyPrefixOf(edit.path) !== keyPrefixOf(last.at(-1)!.path)
    ) {
      slices.push([]);
      bytes = 0;
    }
    const slice = slices.at(-1)!;
    slice.push(slice === last ? edit : { ...edit, isSequel: true });
    bytes += edit.path.length + (edit.decide([], PROBE)?.body.length ?? 0);
  }
  return slices;
}

const PROBE = { actor: '\0'.repeat(8) as Entry['actor'], n: 1 };
