/**
 * Decides what a move (move.ts) writes to the target for a delete that has reached the source late (delete-notes.ts).
 *
 * The result is what the delete would have done without the move. It removes the moved value unless that is newer than the
 * deleted one, and a write to the space since the move survives it. A remove-wins type loses those too. A counter loses the
 * moved amounts that the reset has seen.
 *
 * Each plan updates a receipt (plan.ts), so a note that is carried twice changes nothing.
 */
import type { Edit } from '../../../crdts/engine/engine.ts';
import { type Path, typeOf } from '../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, hasLiveEntry, ofKind } from '../../../crdts/records/record.ts';
import { greatest } from '../../../crdts/types/chains.ts';
import { addToCounter, counterValue, markOf, readMark, resetCounter } from '../../../crdts/types/counter.ts';
import { additionsOf } from '../../../crdts/types/counter-additions.ts';
import { registerValue, removeRecord, rivals, setRegister } from '../../../crdts/types/register.ts';
import { isOff, isOn, turnOffPermanently } from '../../../crdts/types/toggle.ts';
import { type DeleteNote, isRemoveWins, RECEIPT_MS } from './delete-notes.ts';
import { chainsAt, type Read, type Receipt, receiptPathOf, resetsPathOf, stateOf, unfinishedPathOf } from './plan.ts';

export interface LateDelete {
  readonly note: DeleteNote;
  readonly targetPath: Path;
}

/** Returns no edits if the delete has no effect, and null if its record was not moved to this target. */
export function planDelete(late: LateDelete, source: Read, target: Read, nowMs: number): Edit[] | null {
  const { note, targetPath } = late;
  const [path, kind, time] = note;
  const receiptPath = receiptPathOf(path, targetPath);
  if (typeOf(path) === 'counter') return planReset(late, receiptPath, target);
  const stored = target(receiptPath);
  const receipt = registerValue(stored, nowMs) as Receipt | undefined;
  if (receipt === undefined) return null;
  const [dots, state, movedTime] = receipt;
  const current = rivals(target(targetPath), nowMs);
  const removal = (edit: Edit, after: string): Edit[] => [
    edit,
    setRegister(receiptPath, [dots, after, movedTime], nowMs + RECEIPT_MS),
  ];
  if (isRemoveWins(path)) {
    const off = ofKind(source(path), 'live').filter(isOff).slice(0, 1);
    // Without the off, it was turned on again. With the same state, the off was carried before.
    if (off.length === 0 || state === stateOf(off) || !isOn(current, nowMs)) return [];
    return removal(turnOffPermanently(targetPath), stateOf(off));
  }
  const isUntouched = isUntouchedCopy(current, receipt, stored);
  // A receipt gets an expiry time of its own once the move has deleted the record. Until then, any delete is of that value.
  const isUnfinished = expiryOf(stored) === expiryOf(current);
  if (current.length === 0 || !isUntouched || time < movedTime || (kind === 'plain' && !isUnfinished)) return [];
  return removal(removeRecord(targetPath), stateOf([]));
}

/** Whether the target's values are still those that the move wrote. `stored` is the record of the receipt. */
export function isUntouchedCopy(values: readonly Entry[], [, state]: Receipt, stored: readonly Entry[]): boolean {
  const receiptTime = Math.max(...stored.map((entry) => entry.time));
  return state === stateOf(values) && values.every((entry) => entry.time <= receiptTime);
}

function planReset({ note, targetPath }: LateDelete, receiptPath: Path, target: Read): Edit[] | null {
  const moved = greatest(chainsAt(target, receiptPath));
  if (moved.size === 0) return null;
  if (note[1] === 'plain' && !hasLiveEntry(target(unfinishedPathOf(receiptPath)), 0)) return [];
  const reset = greatest(chainsAt(target, resetsPathOf(receiptPath)));
  let [amount, isNew] = [0n, false];
  const listed = greatest(readMark(note[3]));
  const newest = new Map<string, number>();
  for (const { actor, begin } of listed.values()) newest.set(actor, Math.max(begin, newest.get(actor) ?? 0));
  for (const [key, all] of moved) {
    const seen = listed.get(key) ?? (all.begin < (newest.get(all.actor) ?? 0) ? all : undefined);
    if (seen === undefined) continue;
    const before = reset.get(key) ?? { plus: 0, minus: 0 };
    const plus = Math.max(before.plus, Math.min(seen.plus, all.plus));
    const minus = Math.max(before.minus, Math.min(seen.minus, all.minus));
    isNew ||= !reset.has(key) || plus > before.plus || minus > before.minus;
    amount += BigInt(plus - before.plus) - BigInt(minus - before.minus);
    reset.set(key, { ...seen, plus, minus });
  }
  if (!isNew) return [];
  const noted = setRegister(resetsPathOf(receiptPath), markOf(reset.values()), 0);
  const entries = target(targetPath);
  // A reset in the space has removed the moved amount already.
  if (ofKind(entries, 'live').length === 0) return [noted];
  if (counterValue(entries) === amount) return [resetCounter(targetPath), noted];
  return [...additionsOf(-amount).map((each) => addToCounter(targetPath, each)), noted];
}
