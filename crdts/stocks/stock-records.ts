/**
 * Reads a stock's records for the features that work on records: rows, live values, undo, exports, feeds and moves.
 *
 * stock-ledger.ts defines ledgers and generations, and stock-path.ts lists the records.
 */
import { endOfPrefix, type Path } from '../encoding/path.ts';
import { type Entry, ofKind } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { isOff, turnOffPermanently } from '../types/toggle.ts';
import { Ledger, type LedgerSource } from './stock-ledger.ts';
import { openPath, stockPrefix, stockRecordAt } from './stock-path.ts';
import { hasCode, type HearsayError } from '../errors/error.ts';

type Records = readonly (readonly [Path, readonly Entry[]])[];

/** Returns the ledger of the stock at `map`. `records` must include all of its records, and may include others. */
export const ledgerIn = (records: Records, map: Path): Ledger => new Ledger({ scan: () => records }, map);

/** The end of the path of a gift or a payment. Most of a long ledger is gifts, and neither changes the amount. */
const GIFT = /[>!][0-9a-f]+\0c$/;

/** Like `ledgerIn(…).amount`, but faster. */
export const amountIn = (records: Records, map: Path): bigint =>
  ledgerIn(
    records.filter(([path]) => !GIFT.test(path)),
    map,
  ).amount;

/** Whether the record is the flag of a generation. */
export const isStockFlag = (path: Path): boolean => stockRecordAt(path)?.line === null;

/** Returns the ledger of only the generation whose flag is at `flag`. With `entries`, the flag is read from those. */
export function generationAt(source: LedgerSource, flag: Path, entries?: readonly Entry[]): Ledger {
  const { map = '', generation } = stockRecordAt(flag) ?? {};
  const scan = (start: Path, end: Path): Records => [
    ...[...source.scan(start, end)].filter(([path]) => stockRecordAt(path)?.generation === generation),
    ...(entries === undefined ? [] : [[flag, entries] as const]),
  ];
  return new Ledger({ scan }, map);
}

/** Whether this record is the flag of a generation that `sealsOf` has sealed. */
export const isSeal = (path: Path, entries: readonly Entry[]): boolean =>
  isStockFlag(path) && ofKind(entries, 'live').some(isOff);

/**
 * Returns the edits that *seal* the earlier generations of a deleted stock. The insert of a row writes them before its own
 * amount. Otherwise an addition that has not seen the delete would open its generation again, and the new row would also
 * have all that the old one had left. A seal is a dot that says off, which beats a concurrent on in every release.
 */
export function sealsOf(source: LedgerSource, map: Path): Edit[] {
  const records = [...source.scan(stockPrefix(map), endOfPrefix(stockPrefix(map)))];
  const { exists, nextGeneration } = ledgerIn(records, map);
  if (exists) return [];
  const flags = new Set<Path>();
  for (const [path] of records) {
    const record = stockRecordAt(path);
    if (record?.map === map && record.generation < nextGeneration) flags.add(openPath(map, record.generation));
  }
  // A generation is sealed only once. An addition that has not seen the seal leaves its own dot in the flag. A second
  // seal would replace that dot, which the leaf needs to list its addition as unsaved (lost-edits.ts).
  for (const [path, entries] of records) if (isSeal(path, entries)) flags.delete(path);
  return Array.from(flags, turnOffPermanently);
}

export const isShortage = (error: unknown): error is HearsayError => hasCode(error, ['SoldOut', 'ShareTooSmall']);
