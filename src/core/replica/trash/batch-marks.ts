/**
 * Shows a batch to write rules as users see its effect, although a delete writes only marks (crdts/deletes/mark.ts):
 *
 *     the batch                      the rules see
 *     adds a mark                    the removal of all that it covers
 *     removes a mark                 the writing of all that returns
 *     makes a mark final             the removal of the row, as it was in the trash
 *     edits a deleted row            an edit of the row, as a restore would show it
 *
 * The change of a mark itself stays in the batch, with a `Marking` for row rules.
 *
 * A batch may both write a row and delete or restore it. Its values would then pass unseen, or as part of the restore. So such a
 * batch is validated in *phases*, each as if it were a batch of its own.
 */
import { Cover, ROW_ID, storedOf } from '../../../../crdts/deletes/cover.ts';
import { CoveredRecords } from '../../../../crdts/deletes/covered-records.ts';
import { decodeMark, type Deletion, isRestorable, isSameDeletion } from '../../../../crdts/deletes/mark.ts';
import { isMarkPath, MARK_SUFFIX } from '../../../../crdts/deletes/mark-path.ts';
import { endOfPrefix, keyPrefixOf, nameAt, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { type Entry, except, hasLiveEntry, ofKind, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { hasOutlivedDelete } from '../../../../crdts/rows/seed-marker.ts';
import { ERASES } from '../../schema/deleting.ts';
import { existsAt, isMarkedAt, type RecordSource as RowSource } from '../../schema/row-records.ts';
import type { DeletesView } from '../rules/validation/features.ts';
import { overlaid, type RecordSource } from '../rules/validation/reader.ts';
import type { Change, Marking, Refusal } from '../rules/validation/rule.ts';

/** False only if no key of the changes has marks, before or after them. */
export const mayConcernMarks = (engine: Engine, changes: readonly Change[]): boolean =>
  changes.some(({ path }) => isMarkPath(path) || engine.marks.has(path));

const withChanges = (records: RecordSource, changes: readonly Change[]): RecordSource =>
  changes.length === 0
    ? records
    : overlaid(
        records,
        changes.map(({ path, after }) => [path, after]),
      );

function covered(records: RecordSource, isLifted: boolean): CoveredRecords & RecordSource {
  const overlay = (start: Path, end: Path): Iterable<Path> => records.overlaid?.(start, end) ?? [];
  return Object.assign(new CoveredRecords(records, isLifted), { overlaid: overlay });
}

/** Returns the records as a restore of all deleted rows would show them, before and after the changes. */
export function withTrash(
  records: RecordSource,
  earlier: readonly Change[],
  changes: readonly Change[],
): DeletesView['withTrash'] {
  const before = withChanges(records, earlier);
  return { before: covered(before, true), after: covered(withChanges(before, changes), true) };
}

const NO_MARKING: Marking = { hasMetRestore: false, actions: [], follows: [], isTooLate: false, undone: [] };

export class BatchMarks implements DeletesView {
  readonly before: CoveredRecords & RecordSource;
  readonly after: CoveredRecords & RecordSource;
  readonly withTrash: DeletesView['withTrash'];
  readonly #changes: readonly Change[];
  readonly #byKey = new Map<Path, Change[]>();
  /** The answers of `#isBelowMove` for the children of a key, by the delete's id and that key. A tree may be deep. */
  readonly #moved = new Map<string, boolean>();

  /** The `earlier` changes count as stored. */
  constructor(records: RecordSource, earlier: readonly Change[], changes: readonly Change[]) {
    const before = withChanges(records, earlier);
    this.before = covered(before, false);
    this.after = covered(withChanges(before, changes), false);
    this.withTrash = withTrash(records, earlier, changes);
    this.#changes = changes;
    for (const change of changes) addToGroup(this.#byKey, keyPrefixOf(change.path), change);
  }

  phases(): (readonly Change[])[] {
    const [first, last] = [new Set<Change>(), new Set<Change>()];
    for (const [key, changes] of this.#byKey) {
      if (!changes.some(({ path }) => isMarkPath(path))) continue;
      const [before, after] = [this.before.coverAt(key), this.after.coverAt(key)];
      const added = newIn(after, before);
      const isDelete = added.length > 0;
      // A purge brings a new mark if it has met a restore, or if its delete comes with it.
      const purged = new Cover(
        key,
        added.filter(({ kind }) => kind !== 'open'),
      );
      const isPurge = !isDelete && after?.deletions.some(({ kind }) => kind !== 'open') === true;
      for (const change of changes.filter(({ path }) => !isMarkPath(path))) {
        const values = ofKind(change.added, 'live');
        const removed = ofKind(except(change.before, change.after), 'live');
        if (values.length === 0 && removed.length > 0 && removed.every((entry) => purged.covers(entry))) continue;
        if (isDelete) (values.length === 0 || values.some((entry) => after!.covers(entry)) ? first : last).add(change);
        else if (values.length === 0 ? !isPurge : !isOfRestore(key, change.path)) last.add(change);
      }
    }
    // What precedes a delete may need the rest of the batch, as a child needs its parent.
    const isFirst = (change: Change): boolean =>
      first.has(change) || (first.size > 0 && !this.#hasMarkChange(keyPrefixOf(change.path)));
    const middle = this.#changes.filter((change) => !isFirst(change) && !last.has(change));
    if (middle.length === this.#changes.length) return [this.#changes];
    return [this.#changes.filter(isFirst), middle, [...last]].filter(({ length }) => length > 0);
  }

  #hasMarkChange(key: Path): boolean {
    return this.#byKey.get(key)!.some(({ path }) => isMarkPath(path));
  }

  forRules(): Change[] {
    return [...this.#byKey].flatMap(([key, changes]) => {
      const [before, after] = [this.before.coverAt(key), this.after.coverAt(key)];
      if (before === undefined && after === undefined && !this.#hasMarkChange(key)) return changes;
      if (changes.every(({ path }) => isMarkPath(path)) && this.#isBelowMove(key))
        return changes.map((change) => ({ ...change, marking: NO_MARKING }));
      const marking = this.#markingOf(key, before, after);
      const marks = changes.filter(({ path }) => isMarkPath(path)).map((change) => ({ ...change, marking }));
      const isPurge = marking.actions.includes('erase');
      const isShown = (records: CoveredRecords): boolean => hasLiveEntry(records.entries(key + ROW_ID), 0);
      const isMovedOut = (after?.voided.length ?? 0) > (before?.voided.length ?? 0);
      if (isMovedOut || (!isShown(this.before) && !isShown(this.after) && (marks.length === 0 || this.#isRow(key)))) {
        const { before: liftedBefore, after: liftedAfter } = this.withTrash as Record<
          'before' | 'after',
          CoveredRecords
        >;
        const seen = isPurge
          ? this.#effectOn(key, liftedBefore, this.after)
          : changes.filter(isNoMark).map((each) => through(each, liftedBefore, liftedAfter));
        return [...marks, ...seen];
      }
      if (marks.length === 0) return changes.map((each) => through(each, this.before, this.after));
      const isOwnRestore = marking.undone;
      return [
        ...marks,
        ...this.#effectOn(key, this.before, this.after).map((each) =>
          isOwnRestore.length > 0 ? { ...each, undone: isOwnRestore } : each,
        ),
      ];
    });
  }

  /**
   * Whether the batch only gives the key a mark under a row that has been moved out. The member removes that mark before it
   * commits (purger.ts), so no rule is asked.
   */
  #isBelowMove(key: Path): boolean {
    const [added, ...others] = newIn(this.after.coverAt(key), this.before.coverAt(key));
    const isOnlyAdded = this.#byKey
      .get(key)!
      .every((each) => except(each.before, each.after).length === 0 && each.added.length === 1);
    if (added === undefined || others.length > 0 || !isOnlyAdded) return false;
    const line = new Set<string>();
    let answer: boolean | undefined;
    for (let mark: Deletion | undefined = added; answer === undefined; ) {
      const parent: Path | undefined = mark?.kind === 'open' ? mark.parent : undefined;
      const name = `${added.id} ${parent}`;
      if (parent === undefined || line.has(name)) answer = false;
      else {
        const cover = this.after.coverAt(parent);
        mark = cover?.deletions.find(({ id }) => id === added.id);
        answer = mark === undefined ? cover?.voided.some(({ id }) => id === added.id) === true : this.#moved.get(name);
        line.add(name);
      }
    }
    for (const name of line) this.#moved.set(name, answer);
    return answer;
  }

  #isRow(key: Path): boolean {
    return hasLiveEntry(this.before.stored(key + ROW_ID), 0);
  }

  forQuota(): Change[] {
    return [...this.#byKey].flatMap(([key, changes]) =>
      this.before.coverAt(key) === undefined && this.after.coverAt(key) === undefined
        ? changes
        : this.#effectOn(key, this.before, this.after),
    );
  }

  /** Returns a change for each record of the key that the batch writes, or that shows other dots after it. */
  #effectOn(key: Path, from: CoveredRecords, to: CoveredRecords): Change[] {
    const written = new Map(this.#byKey.get(key)!.map((change) => [change.path, change]));
    const effects: Change[] = [];
    for (const [path, shown] of to.scan(key, endOfPrefix(key))) {
      const change = written.get(path);
      const [before, after] = [from.entries(path), shown];
      const added = ofKind(except(after, before), 'live');
      if (
        isMarkPath(path) ||
        (change === undefined && added.length + except(before, after).length + except(after, before).length === 0)
      )
        continue;
      effects.push({ ...change, path, before, after, added: [...added, ...ofKind(change?.added ?? [], TOMBSTONE)] });
    }
    return effects;
  }

  #markingOf(key: Path, before: Cover | undefined, after: Cover | undefined): Marking {
    const actions = new Set<Marking['actions'][number]>();
    const follows: string[] = [];
    const hasParent = ({ id, parent }: Deletion): boolean =>
      this.after.coverAt(parent!)?.deletions.some((each) => each.id === id) === true;
    const removed = newIn(before, after).filter((each) => before!.deletions.includes(each));
    for (const each of newIn(after, before)) {
      if (each.parent !== undefined && hasParent(each)) follows.push(nameAt(each.parent, 0));
      else actions.add('trash');
      if (each.kind !== 'open') actions.add('erase');
    }
    for (const each of removed) {
      if (each.parent !== undefined && !hasParent(each)) follows.push(nameAt(each.parent, 0));
      else actions.add('restore');
    }
    for (const each of after?.deletions ?? []) {
      const earlier = before?.deletions.find((other) => isSameDeletion(each, other));
      if (earlier === undefined) continue;
      // Dots that join an older deletion go with its purge, which may be at once.
      const hidesMore =
        hasLiveEntry(this.before.entries(key + ROW_ID), 0) &&
        !hasLiveEntry(this.after.entries(key + ROW_ID), 0) &&
        newIn(after, before).length === 0;
      const isRemoved = except(earlier.entries, each.entries).length > 0;
      if (earlier.kind !== each.kind || hidesMore) actions.add('erase');
      else if (isRemoved) actions.add('restore');
    }
    const isTooLate = removed.some(
      (each) =>
        each.parent === undefined && !isRestorable(each) && !isClosedUnseen(each, this.after.stored(key + MARK_SUFFIX)),
    );
    const restores = ofKind(this.before.stored(key + TYPE_BYTES.map + TRASHED_SUFFIX), 'live');
    const hasMetRestore = newIn(after, before).some(
      ({ kind, seen }) => kind !== 'open' && restores.some(({ actor, n }) => !seen.has(actor, n)),
    );
    return {
      hasMetRestore,
      actions: [...actions],
      follows,
      isTooLate,
      undone: removed.flatMap(({ entries }) => entries.slice(0, 1)),
    };
  }
}

/** A restore that has not seen the closure leaves it stored, and is in time. */
const isClosedUnseen = ({ kind, closure }: Deletion, after: readonly Entry[]): boolean =>
  kind === 'open' && closure !== undefined && except(after, [closure]).length < after.length;

const isNoMark = ({ path }: Change): boolean => !isMarkPath(path);

/** Returns the deletions that only the first cover has. */
function newIn(cover: Cover | undefined, other: Cover | undefined): Deletion[] {
  const known = [...(other?.deletions ?? []), ...(other?.voided ?? [])];
  return [...(cover?.deletions ?? [])].filter((each) => !known.some((one) => isSameDeletion(each, one)));
}

const isOfRestore = (key: Path, path: Path): boolean =>
  [TRASHED_SUFFIX, EDITED_SUFFIX].some((suffix) => path === key + TYPE_BYTES.map + suffix);

const through = (change: Change, from: CoveredRecords, to: CoveredRecords): Change => ({
  ...change,
  before: from.show(change.path, storedOf(change.before)),
  after: to.show(change.path, storedOf(change.after)),
});

/**
 * Refuses the marks that no device writes. One that lists future events would hide the next row with its id, although no rule has
 * allowed that.
 */
export function checkMarks(engine: Engine, changes: readonly Change[]): Refusal | null {
  const latest = new Map<string, number>();
  if (!changes.some(({ path }) => isMarkPath(path))) return null;
  for (const { actor, n } of changes.flatMap(({ added }) => added))
    latest.set(actor, Math.max(n, latest.get(actor) ?? 0));
  const isValid = ({ body, expires }: Entry): boolean => {
    const mark = decodeMark(body);
    if (mark === null || mark.kind === 'closure' || expires !== 0) return false;
    const isPast = (actor: Entry['actor'], n: number): boolean =>
      n <= Math.max(engine.clock.max(actor), latest.get(actor) ?? 0);
    return (
      [...mark.seen.actors()].every((actor) => isPast(actor, mark.seen.max(actor))) &&
      mark.totals.every(({ actor, begin }) => isPast(actor, begin))
    );
  };
  const path = changes.find((change) => isMarkPath(change.path) && !ofKind(change.added, 'live').every(isValid))?.path;
  return path === undefined
    ? null
    : { path, key: nameAt(path, 0), reason: 'The delete refers to changes that this member lacks. Delete it again.' };
}

/**
 * Refuses a leaf's removal of a row's `id` without a mark, which is the delete of 0.6.0. Its undo writes the row again, and if a rule
 * refused that, the row would be lost. Row rules have this check themselves, so `isChecked` leaves their rows out.
 */
export function checkErasures(
  shown: RowSource,
  changes: readonly Change[],
  isChecked: (key: string) => boolean,
): Refusal | null {
  let written: ReadonlySet<Path> | undefined;
  for (const { path, before, after } of changes) {
    if (!path.endsWith(ROW_ID) || hasLiveEntry(after, 0) || !hasLiveEntry(before, 0)) continue;
    const [key, prefix] = [nameAt(path, 0), keyPrefixOf(path)];
    if (path !== prefix + ROW_ID || !isChecked(key)) continue;
    written ??= new Set(changes.flatMap((each) => (hasLiveEntry(each.added, 0) ? each.path : [])));
    const isPurge = written.has(prefix + MARK_SUFFIX) || isMarkedAt(shown, key);
    if (isPurge || hasOutlivedDelete(shown, prefix + TYPE_BYTES.map)) continue;
    if (existsAt(shown, key)) return { path, key, reason: ERASES };
  }
  return null;
}
