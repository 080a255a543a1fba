/**
 * What a batch has added to stocks and taken from them. The counters of a stock's ledger only grow, so an undo cannot
 * restore them. It adds what was taken, and takes what was added. Transfers between shares are no changes.
 *
 * A stock that is deleted and created again starts a new *generation* of its ledger. Each generation has a flag, which
 * is on while it is *open* (crdts/stocks/stock-path.ts). An undo changes only the generation that its step has changed.
 */
import type { ReadableRecords } from '../../../../crdts/deletes/covered-records.ts';
import type { Host } from '../../../../crdts/handles/host.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { isLedgerPath, isTransferPath, openPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { generationAt } from '../../../../crdts/stocks/stock-records.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import type { Write } from '../../../runtime/node/write.ts';

export interface StockChange {
  /** The flag of the generation. */
  readonly path: Path;
  /** Negative for a take. It is 0 if the batch has only opened or closed the generation. */
  readonly amount: number;
}

/** Call right after a write, with the records as they were before it. */
export function stockChangesIn(earlier: ReadonlyMap<Path, readonly Entry[]>, host: ReadableRecords): StockChange[] {
  const amounts = new Map<Path, bigint>();
  for (const [path, before] of earlier) {
    const record = stockRecordAt(path);
    if (record === null || isTransferPath(path)) continue;
    const flag = openPath(record.map, record.generation);
    const growth = record.line === null ? 0n : counterValue(host.entries(path)) - counterValue(before);
    if (record.line !== null && growth === 0n) continue;
    amounts.set(flag, (amounts.get(flag) ?? 0n) + (record.line?.sign === '-' ? -growth : growth));
  }
  return Array.from(amounts, ([path, amount]) => ({ path, amount: Number(amount) }));
}

/**
 * Returns the edits that revert the change, or null if its generation is closed. `flag` is the entry with which the
 * same undo opens it again, if it does. Throws `SoldOut` or `ShareTooSmall`.
 */
export function reversalOf(
  { path, amount }: StockChange,
  records: ReadableRecords,
  manager: Host<unknown>['stocks'],
  flag: Entry | undefined,
): Edit[] | null {
  const ledger = generationAt(records, path, flag && [flag]);
  if (!ledger.exists || manager === undefined) return null;
  const writer = manager.writer?.() ?? manager.holder;
  if (amount > 0 && manager.isFenced?.(stockRecordAt(path)?.map as Path)) throw ledger.shortage(writer, amount, true);
  if (amount > 0) return ledger.take(writer, amount);
  // The items return to the share that they came from. Unlike an ordinary addition, this does not write the flag:
  // 1. Ann takes 2 items. Bob deletes the stock.
  // 2. Ann undoes her take before the delete arrives.
  // 3. If her undo wrote the flag, that would survive the delete, and the stock would be back.
  return ledger.add(writer, -amount).filter((edit) => isLedgerPath(edit.path));
}

/**
 * The history that has reverted the stock changes of a write. Two histories of one store can record the same take. If
 * both undid it, its items would return twice.
 */
export const revertedIn = new WeakMap<Write, object>();
