/**
 * Reads a stock's records for the features that work on records: rows, live values, undo, exports, feeds and moves.
 *
 * stock-ledger.ts defines ledgers and generations, and stock-path.ts lists the records.
 */
import { endOfPrefix, type Path } from '../encoding/path.ts';
import { type Entry, ofKind } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { isOff, turnOffPermanently, turnOn } from '../types/toggle.ts';
import { Ledger, type LedgerSource } from './stock-ledger.ts';
import { GENERATION_MAX, openPath, stockPrefix, stockRecordAt } from './stock-path.ts';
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

/** Whether this record is the flag of a generation that `editsOfNewStock` has sealed. */
export const isSeal = (path: Path, entries: readonly Entry[]): boolean =>
  isStockFlag(path) && ofKind(entries, 'live').some(isOff);

/** Two concurrent inserts pick the same generation once in this many times. The step shrinks after about 30,000 inserts of one id. */
const GENERATION_STEP_MAX = 2 ** 16;

/**
 * Returns the edits with which the insert of a row begins its stock, before it adds its amount. They are none if the stock exists.
 * `random` is any whole number from 0.
 *
 * They *seal* the earlier generations. Otherwise an addition that has not seen the delete would open its generation again, and the
 * new row would also have all that the old one had left. A seal is a dot that says off, which beats a concurrent on in every release.
 *
 * They open a random later generation. If two concurrent inserts shared one, the delete of one insert could not hide its amount.
 */
export function editsOfNewStock(source: LedgerSource, map: Path, random: number): Edit[] {
  const records = [...source.scan(stockPrefix(map), endOfPrefix(stockPrefix(map)))];
  if (ledgerIn(records, map).exists) return [];
  const [flags, sealed] = [new Set<Path>(), new Set<Path>()];
  let last = 0;
  for (const [path, entries] of records) {
    const record = stockRecordAt(path);
    if (record?.map !== map) continue;
    last = Math.max(last, record.generation);
    // A second seal would replace the dot of a late addition, which its writer may need.
    if (isSeal(path, entries)) sealed.add(path);
    flags.add(openPath(map, record.generation));
  }
  const step = Math.max(1, Math.min(GENERATION_STEP_MAX, Math.floor((GENERATION_MAX - last) / 1_000)));
  const seals = [...flags].filter((flag) => !sealed.has(flag)).map(turnOffPermanently);
  return last < GENERATION_MAX ? [...seals, turnOn(openPath(map, last + 1 + (random % step)), 0)] : seals;
}

export const isShortage = (error: unknown): error is HearsayError => hasCode(error, ['SoldOut', 'ShareTooSmall']);
