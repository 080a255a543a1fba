/**
 * Splits the undo of a delete into *steps* that the rules can recognise. batch-validator.ts asks about them if the batch was
 * refused.
 *
 * Each step is a write that the sender could have made as a batch of its own, and the last one leaves the records
 * reading as the batch does. So the steps allow nothing new, whatever timestamps a device forges. There are two cases.
 *
 * **The member has missed the delete.**
 *
 * 1. Ann deletes a row, and undoes that.
 * 2. The member gets only the undo, because it was restored from a backup or the leaf's history has overflowed.
 * 3. It still has the row, so the undo looks like an overwrite of each field. Ann may have no right to that, as in the
 *    rows of other users that her delete had cascaded to.
 *
 *     stored: { title a, votes 5 }    sent: { title a, votes 6 }      asked: delete │ restore │ votes 5 → 6
 *
 * **The delete has *uncovered* a value.**
 *
 * 1. Ann and Bob edit a text concurrently, and Bob's value wins.
 * 2. Bob deletes the row before he has received Ann's value. So hers stays, and is now the only one.
 * 3. Bob undoes the delete. Ann's value wins against his restored one (crdts/causality/timestamp.ts).
 * 4. The row does not read as it did before the delete, so the restore is not exact (restores.ts).
 *
 *     stored: { text ann }            sent: { id, text bob }          asked: restore with bob │ text bob → ann
 *
 * restores.ts defines *restore* and *unit*. `~edited` is the flag that each update of a row turns on
 * (crdts/rows/row-layout.ts).
 */
import { rankOf, RESTORED } from '../../../../../crdts/causality/timestamp.ts';
import type { Path } from '../../../../../crdts/encoding/path.ts';
import { type Entry, ofKind, except } from '../../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX } from '../../../../../crdts/rows/row-layout.ts';
import { unitOf } from './delete-notes.ts';
import { type Digests, unlessDamaged } from './digests.ts';
import type { Change } from './rule.ts';

export type Step = readonly Change[];

/** Whether a value had lost a conflict until the sender's delete of its row removed the winner. Throws `RecordDamaged`. */
export type IsUncovered = (path: Path, value: Entry) => boolean;

const NO_ENTRIES: readonly Entry[] = [];

/** Whether the batch brings back a row. Only such a batch has steps. */
export const restoresRow = (changes: readonly Change[]): boolean => changes.some(restoresId);

/** Returns the steps in order, or undefined if neither case applies. `isUncovered` is undefined if deletes are not noted. */
export function undoStepsOf(
  changes: readonly Change[],
  digests: Digests,
  isUncovered: IsUncovered | undefined,
): Step[] | undefined {
  return unlessDamaged(
    () => stepsWithMissedDelete(changes, digests) ?? (isUncovered && stepsWithUncoveredValues(changes, isUncovered)),
  );
}

/** Deletes and restores the records that read as before, and then changes the others. */
function stepsWithMissedDelete(changes: readonly Change[], digests: Digests): Step[] | undefined {
  const readsAsBefore = ({ path, before, after }: Change): boolean =>
    hasValue(before) && digests.ofState([[path, before]]) === digests.ofState([[path, after]]);
  const rewritten = new Set(changes.filter((change) => !isEditedMark(change) && readsAsBefore(change)));
  if (!restoresRow([...rewritten])) return undefined;
  const removal: Change[] = [];
  const restore: Change[] = [];
  for (const { path, before, after, added } of rewritten) {
    const kept = except(after, added);
    if (kept.length < before.length) removal.push({ path, before, after: kept, added: NO_ENTRIES });
    restore.push({ path, before: kept, after, added });
  }
  // Every undo turns on `~edited`. On its own, that would be an update of the row.
  const rows = new Set([...rewritten].map(({ path }) => unitOf(path)));
  const marks = new Set(changes.filter((change) => isEditedMark(change) && rows.has(unitOf(change.path))));
  const rest = changes.filter((change) => !rewritten.has(change) && !marks.has(change));
  return [removal, [...restore, ...marks], rest];
}

/** Restores the rows without the uncovered values, and then writes those. An undo that has seen such a value writes a copy. */
function stepsWithUncoveredValues(changes: readonly Change[], isUncovered: IsUncovered): Step[] | undefined {
  const rows = new Set(changes.filter(restoresId).map(({ path }) => unitOf(path)));
  const restore: Change[] = [];
  const update: Change[] = [];
  for (const change of changes) {
    const { path, before, after, added } = change;
    const values = rows.has(unitOf(path)) ? ofKind(after, 'live') : NO_ENTRIES;
    const uncovered = values.filter((value) => isUncovered(path, value));
    if (uncovered.length === 0) {
      restore.push(change);
      continue;
    }
    const between = except(after, uncovered);
    restore.push({ path, before, after: between, added: except(added, uncovered) });
    update.push({ path, before: between, after, added: uncovered });
  }
  return update.length === 0 ? undefined : [restore, update];
}

const restoresId = ({ path, added }: Change): boolean => path.endsWith(ID_SUFFIX) && added.some(isRestored);

export const isRestored = ({ kind, time }: Entry): boolean => kind === 'live' && rankOf(time) === RESTORED;

export const isEditedMark = ({ path }: Pick<Change, 'path'>): boolean => path === unitOf(path) + EDITED_SUFFIX;

const hasValue = (entries: readonly Entry[]): boolean => entries.some(({ kind }) => kind === 'live');
