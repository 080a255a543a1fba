/**
 * Law 5 for what members delete by themselves: the purge of a trash, and the rows that they discard from a restore. Both
 * bypass the store's handles, so the ledger is told of them here.
 *
 * A row's *mark* is a time in its field `~trashed`, which puts it in the trash. The *flag* of a purge is the row's
 * field `~purged`, which says that members have yet to remove its children. A *restore* here is the undo of a delete.
 * laws.ts lists the laws, and ledger.ts explains the ledger with its `Batch` and `Write`.
 */
import type { Engine } from '../../../crdts/engine/engine.ts';
import { parsePath, type Path } from '../../../crdts/encoding/path.ts';
import { PURGED_SUFFIX } from '../../../crdts/rows/row-layout.ts';
import type { Change } from '../../core/replica/rules/validation/rule.ts';
import { isRestoredWithRow } from './deleted-rows.ts';
import { violation } from './laws.ts';
import { type Batch, isRowId, isTrashing, type Ledger, type Write } from './ledger.ts';
import type { Version } from './options.ts';
import { cascadingOf, pathOfField, rowAt, type RowName, StoredRows } from './stored-rows.ts';
import { isDocument, nameOf, NOTHING, shown } from './values.ts';

/**
 * Call before a purge writes `paths`. It may erase a row whose retention is over, or whose parent is being purged. Of any other
 * row, it may only clear the references to a row that is being purged.
 */
export function checkPurge(
  member: string,
  ledger: Ledger,
  engine: Engine,
  version: Version,
  paths: readonly Path[],
): void {
  // A purge sets a flag only with the removal of `id`. So this removes one, which changes no row.
  if (paths.length === 1 && paths[0]!.endsWith(PURGED_SUFFIX)) return;
  const rows = new StoredRows((path) => engine.read(path).entries);
  const isDue = (row: RowName): boolean => {
    const mark = rows.markOf(row);
    const sinceMs = mark && (ledger.writeOf(mark)?.batch.resultMs ?? 0);
    return sinceMs !== undefined && Date.now() >= sinceMs + (row.definition.trash?.retentionMs ?? 0);
  };
  for (const path of paths) {
    const row = rowAt(version, parsePath(path).key);
    if (row === undefined || !rows.hasId(row) || isDue(row)) continue;
    const cleared = row.definition.references.filter(({ column }) => pathOfField(row, column) === path);
    const parents = [...cascadingOf(row), ...cleared].flatMap((reference) => rows.parentOf(row, reference) ?? []);
    if (parents.some((parent) => rows.isBeingPurged(parent))) continue;
    const why = rows.markOf(row) ? 'its retention is not over' : 'neither it nor a parent is purged or in the trash';
    throw violation(5, `The purge of ${member} changes ${row.key}, but ${why}.`);
  }
}

/**
 * Call after a member has discarded `changes`, which it does by `discard`. It may drop what an undo has restored, a late mark and
 * the flag of a purge. If that concerns a whole row, somebody else must have deleted it. A mark or a flag may also be dropped
 * because the row's insert was refused. Each record must then read as before.
 */
export function checkDiscard(ledger: Ledger, engine: Engine, discard: Batch, changes: readonly Change[]): void {
  for (const { path, before, added } of changes) {
    const after = discard.writes.find((write) => write.path === path)?.after;
    if (after !== undefined && !isDocument(path) && after !== shown(path, before))
      throw violation(5, `${discard.name} leaves ${nameOf(path)} as ${after}, but it was ${shown(path, before)}.`);
    for (const write of added.flatMap((entry) => ledger.writeOf(entry) ?? [])) {
      const { batch, key } = write;
      const isFlag = isTrashing(write) || (batch.isPurge && path.endsWith(PURGED_SUFFIX));
      const isRestore = !batch.isRecorded && batch.writes.some(isRestoredWithRow);
      const deletes = (other: Batch): boolean =>
        other !== discard &&
        other !== batch &&
        (isFlag || other.author !== batch.author) &&
        other.isStored &&
        other.writes.some((each) => each.key === key && isRowId(each) && each.after === NOTHING);
      if (!isFlag && !isRestore)
        throw violation(5, `${discard.name} discards ${nameOf(path)} of ${batch.name}, which does not undo a delete.`);
      if (isFlag && followsRefusedInsert(ledger, engine, write)) continue;
      if ((isFlag || isRowId(write)) && !ledger.batches.some(deletes))
        throw violation(
          5,
          `${discard.name} discards ${nameOf(path)} of ${batch.name}, but nobody else had deleted that row.`,
        );
    }
  }
}

/** Whether the author's earlier insert of the row was refused, and the member has no such row from anybody else. */
function followsRefusedInsert({ batches }: Ledger, engine: Engine, { batch, key }: Write): boolean {
  const insert = batches
    .filter(({ author, number }) => author === batch.author && number < batch.number)
    .flatMap(({ writes }) => writes)
    .findLast((write) => write.key === key && isRowId(write) && write.after !== NOTHING);
  return insert?.isRefused === true && shown(insert.path, engine.read(insert.path).entries) === NOTHING;
}
