/**
 * What the data routes know about stocks. A stock changes only by `add`, `take`, `recount` and a delete.
 *
 * A client cannot assign an amount: it may have read it before the last sale, and writing it back would offer the sold
 * items again. So a write that repeats the amount changes nothing, and any other is refused.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Host } from '../../../../crdts/handles/host.ts';
import { nameAt, type Path, parsePath, typed } from '../../../../crdts/encoding/path.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { isStockField } from '../../../../crdts/stocks/stock-path.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { ApiStore } from '../../types/api-store.ts';
import { invalidRequest } from '../request.ts';
import { batchingHostOf } from './store-host.ts';

/** The error codes of a take that finds too little. Routes list them in `codes`, for the API's documentation. */
export const SHORTAGE_CODES = ['SoldOut', 'ShareUnreachable'];

/** A stock is stored as reserved fields of a map (crdts/stocks/stock-path.ts). `map` is the path of that map. */
export const hasStock = (host: Host<unknown>, map: Path): boolean => new Ledger(host, map).exists;

/**
 * Runs `work` while no connected member imports or recounts stocks, and after this member has caught up with them. An
 * import or a recount writes the difference from the current amount, so two at once would apply it twice
 * (src/api/store/space/stock-turns.ts). If the store's host has no such turns, `work` runs at once.
 */
export const inStockTurn = <Result>(
  store: ApiStore,
  signal: AbortSignal,
  work: () => Promise<Result>,
): Promise<Result> => batchingHostOf(store).stocks?.inTurn?.(work, signal) ?? work();

export const isWhole = (value: unknown): value is number | bigint =>
  typeof value === 'bigint' || Number.isSafeInteger(value);

/** Throws `TypeMismatch` unless `value` is the amount of the stock in the map at `map`. */
export function checkUnchanged(host: Host<unknown>, map: Path, value: Value | undefined, field?: string): void {
  const { amount } = new Ledger(host, map);
  if (isWhole(value) && BigInt(value) === amount) return;
  const key = nameAt(map, 0);
  const place = field === undefined ? 'The value' : `The field ${JSON.stringify(field)}`;
  const text = `${place} of ${JSON.stringify(key)} is a stock with ${amount} left, and cannot be set. Add to it, take from it or recount it, or leave it out.`;
  throw new HearsayError('TypeMismatch', text, { key, ...(field !== undefined && { field }) });
}

/** Throws `InvalidRequest` if one of the names is that of a reserved field, in which a stock's ledger is stored. */
export function refuseLedger(fields: readonly string[]): void {
  const field = fields.find(isStockField);
  if (field === undefined) return;
  throw invalidRequest(`The field ${JSON.stringify(field)} is part of a stock. Use type=stock to add, take or delete.`);
}

/**
 * Checks the amount with which an assignment creates a stock, and throws `InvalidAmount` if it is out of range. Unlike
 * the error of `StockHandle`, this one says which of a request's stocks it is about.
 */
export function checkFirstAmount(map: Path, amount: number | bigint): void {
  if (amount >= 0 && amount <= Number.MAX_SAFE_INTEGER) return;
  // `parsePath` needs the path of a record, and a map's path is only a prefix. So its type byte is replaced.
  const { key, fields } = parsePath(typed(map.slice(0, -1), 'register'));
  const place = [key, ...fields].map((name) => JSON.stringify(name)).join(', field ');
  const text = `The stock at ${place} must be a whole number from 0 to 2^53 − 1, not ${amount}.`;
  throw new HearsayError('InvalidAmount', text, { key, amount: String(amount) });
}
