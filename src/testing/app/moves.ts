/**
 * A delete stands or falls with its device's moves out of the deleted row. A *move* changes a cascading reference of a row that
 * exists. Law 9 lets members refuse a delete with such a move, and law 5 demands that they do.
 * A delete may also fall with the last move of a child that goes with it, or with any from before that child was brought back.
 *
 * A tab knows which parent a row has left only for the moves that it has made with `update` since it loaded the space. So any
 * other move may take a delete with it, if its collection can cascade from the deleted one.
 *
 * A delete *falls with* a move if it is refused because the move was. `Move` in ledger.ts has an example and the
 * reason, and laws.ts lists the laws.
 */
import { decodeValue } from '../../../crdts/types/register.ts';
import type { Definition } from '../../app/collections/schema/definition.ts';
import { violation } from './laws.ts';
import { deletedBy, isRowId } from './ledger.ts';
import type { Version } from './options.ts';
import { cascadingOf, pathOfField, rowAt, rowNamed, type StoredRows } from './stored-rows.ts';
import { NOTHING } from './values.ts';
import type { Batch, Write } from './batch.ts';

/** Sets `batch.moves` and `movesOfErased`. Call when the batch is written, with the `earlier` ones of its device. */
export function noteMoves(batch: Batch, earlier: readonly Batch[], version: Version, rows: StoredRows): void {
  const deleted = deletedBy(batch).flatMap((key) => rowAt(version, key) ?? []);
  if (deleted.length === 0) return;
  const keys = new Set(deleted.map(({ key }) => key));
  const below = new Set<Definition>(deleted.map(({ definition }) => definition));
  for (const { referrers } of below)
    for (const { child, onDelete } of referrers) if (onDelete === 'cascade') below.add(child);

  const open = earlier.filter(({ compensation }) => compensation === undefined || !batch.clock.contains(compensation));
  for (const write of open.flatMap(({ intended }) => intended)) {
    const row = rowAt(version, write.key);
    const reference = row && cascadingOf(row).find(({ column }) => pathOfField(row, column) === write.path);
    if (row === undefined || reference === undefined) continue;
    if (write.batch.intended.some((other) => other.key === write.key && isRowId(other))) continue;
    const isLast = !earlier.some(({ intended }) => intended.some(({ seen }) => seen.has(write)));
    const mayCascadeTo = (other: (typeof deleted)[number]): boolean =>
      other.key !== row.key && cascadingOf(row).some(({ parent }) => parent.name === other.definition.name);
    const isBroughtBack = earlier
      .slice(earlier.indexOf(write.batch))
      .some(({ intended }) => intended.some((later) => later.key === row.key && (isRowId(later) || later.isMark)));
    if ((isLast || isBroughtBack) && keys.has(row.key) && deleted.some(mayCascadeTo)) batch.movesOfErased.push(write);
    if (!rows.hasId(row)) continue;
    const left = [...write.seen].find(({ after }) => after === write.before && after !== NOTHING);
    const leftId = left && decodeValue(left.entry.body);
    const isOut =
      typeof leftId === 'string' && rows.lineOf(rowNamed(reference.parent, leftId)).some(({ key }) => keys.has(key));
    const isKnown = write.batch.source === batch.source && write.batch.isRecorded;
    if (isOut || [...below].some(({ name }) => name === reference.parent.name))
      batch.moves.push({ write, isOut, isLast, isKnown });
  }
}

/** Law 9: whether a move that no member has accepted explains the refusal of the batch. */
export function fallsWithMove({ moves, movesOfErased }: Batch): boolean {
  if (movesOfErased.some(({ batch }) => !batch.isAccepted)) return true;
  const isOn = ({ path }: Write): boolean =>
    moves.some(({ write, isOut, isKnown }) => write.path === path && (isOut || !isKnown));
  return moves.some(({ write }) => !write.batch.isAccepted && isOn(write));
}

/** Law 5. Call in the end, with the batches of a user. */
export function checkMoves(batches: readonly Batch[]): void {
  for (const batch of batches.filter(({ isAccepted, isRecorded, isPurge }) => isAccepted && (isRecorded || isPurge)))
    for (const { write, isOut, isLast } of batch.moves)
      if (isOut && isLast && write.batch.tab === batch.tab && write.batch.isRefused && !write.batch.isStored)
        throw violation(
          5,
          `A member refused ${write.batch.name}, which moves ${write.key} out of a row. But it accepted the delete of that row, ${batch.name}.`,
        );
}
