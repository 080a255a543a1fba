/** Reads a stock's records for the features that work on records: rows, live values, undo, exports, feeds and moves. */
import type { Path } from '../encoding/path.ts';
import type { Entry } from '../records/record.ts';
import { Ledger, type LedgerSource } from './stock-ledger.ts';
import { stockRecordAt } from './stock-path.ts';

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
