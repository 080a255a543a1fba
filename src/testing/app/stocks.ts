/**
 * Law 14, and the count of refused takes. Law 1 already compares each line of additions and takes with the accepted
 * batches, so a refused order has given its takes back. This file sums those lines without the product's ledger.
 *
 * A take may be refused although enough is left, as on an offline device without a share. That is counted, and is no failure.
 *
 * A *line* is one counter in the ledger of a stock. crdts/stocks/stock-path.ts explains their signs, and generations.
 * The class `Ledger` is the test's own list of batches (ledger.ts), and laws.ts lists the laws.
 */
import { type HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { type Path, typed } from '../../../crdts/encoding/path.ts';
import { StockHandle } from '../../../crdts/stocks/stock.ts';
import { isAllowance, type Line, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { isComposing } from '../../api/store/space/drafting.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { prefixOf } from '../../core/inspect/names.ts';
import type { Write } from '../../runtime/node/write.ts';
import { violation } from './laws.ts';
import type { Ledger } from './ledger.ts';
import { dataOf, nameOfStock, NOTHING, stockChangeOf } from './values.ts';
import type { Batch } from './batch.ts';

/** The errors with which a take is refused after it has asked for shares. */
export const SHORTAGES = ['SoldOut', 'ShareUnreachable'] as const;

interface Generation {
  isOpen: boolean;
  allowsShortfall: boolean;
  /** A member has paid for a holder that took more than its share. A later addition hides that in the balance. */
  wasOverdrawn: boolean;
  /** Additions minus takes. */
  balance: number;
}

/** Returns the generations of each stock, from what its records read as. */
function stocksIn(data: Iterable<readonly [Path, string]>): Map<Path, Generation[]> {
  const stocks = new Map<Path, Map<number, Generation>>();
  for (const [path, text] of data) {
    const record = stockRecordAt(path);
    if (record === null || text === NOTHING) continue;
    const { map, generation: number, line } = record;
    const all = stocks.get(map) ?? new Map<number, Generation>();
    const generation = all.get(number) ?? { isOpen: false, allowsShortfall: false, wasOverdrawn: false, balance: 0 };
    stocks.set(map, all.set(number, generation));
    if (line === null) generation.isOpen = true;
    else if (isAllowance(line)) generation.allowsShortfall = true;
    else if (line.sign === '!') generation.wasOverdrawn = true;
    else generation.balance += stockChangeOf(path, Number(text));
  }
  return new Map(Array.from(stocks, ([map, all]) => [map, [...all.values()]]));
}

/** Call in the end, after law 1. `holder` names the copy. */
export function checkStocks(holder: string, copy: Store | Space): void {
  for (const [map, generations] of stocksIn(dataOf(copy))) {
    const name = `On ${holder}, the stock ${nameOfStock(map)}`;
    for (const { balance, wasOverdrawn } of generations.filter(({ allowsShortfall }) => !allowsShortfall)) {
      if (balance < 0) throw violation(14, `${name} is oversold by ${-balance}.`);
      if (wasOverdrawn) throw violation(14, `${name} has an overdraft: a replica took more than its share.`);
    }
    const balance = openBalanceOf(generations);
    const stock = new StockHandle(hostOf(copy), map);
    const [amount, shortfall] = [stock.get(), stock.shortfall];
    if (amount === Math.max(0, balance) && shortfall === Math.max(0, -balance)) continue;
    throw violation(14, `${name} is ${amount} with a shortfall of ${shortfall}, but its batches give ${balance}.`);
  }
}

const openBalanceOf = (generations: readonly Generation[]): number =>
  generations.reduce((sum, { isOpen, balance }) => sum + (isOpen ? balance : 0), 0);

/** Law 9: whether the batch spends from a stock on which an `add` or `allowShortfall` of its device has failed unnoticed. */
export function fallsWithAddition({ author, number, writes, clock }: Batch, { batches }: Ledger): boolean {
  const stocksOf = (all: Batch['writes'], isOfKind: (line: Line) => boolean): Path[] =>
    all.flatMap(({ path }) => {
      const record = stockRecordAt(path);
      return record?.line && isOfKind(record.line) ? [record.map] : [];
    });
  const spent = stocksOf(writes, ({ sign }) => sign === '-' || sign === '>');
  const wasKnown = ({ compensation }: Batch): boolean => compensation !== undefined && clock.contains(compensation);
  const failed = batches.filter(
    (other) => other.author === author && other.number < number && !other.isAccepted && !wasKnown(other),
  );
  const added = stocksOf(
    failed.flatMap(({ intended }) => intended),
    (line) => line.sign === '+' || isAllowance(line),
  );
  return spent.some((map) => added.includes(map));
}

/**
 * Counts the takes that the store refuses, also if the app catches their errors. It changes no result. Limitation: it
 * misses takes through a view with write options, and those inside a plain batch.
 */
export function countRefusedTakes(data: Store | Space, ledger: Ledger, count: (name: string) => void): void {
  const refused = (error: unknown): void => {
    if (!hasCode(error, SHORTAGES)) return;
    count('takes refused');
    if (wasEnoughLeft(ledger, error)) count('takes refused while enough was left');
  };
  const watched = (write: Write): Write => {
    // Inside a batch, the write is that of the batch.
    if (!isComposing) write.then(undefined, refused);
    return write;
  };
  const host = hostOf(data);
  // A space that is opened again may have the same host or handle.
  const taking = Object.hasOwn(host, 'taking') ? undefined : host.taking?.bind(host);
  if (taking !== undefined) host.taking = (attempt) => watched(taking(attempt));
  if (Object.hasOwn(data, 'withStock')) return;
  const withStock = data.withStock.bind(data) as Store['withStock'];
  (data as Store).withStock = (compose, options) => watched(withStock(compose, options));
}

/** It counts the batches of all devices that no member has refused so far, sent or not. */
function wasEnoughLeft(ledger: Ledger, { facts }: HearsayError): boolean {
  const { key, fields, wanted } = facts as { key: string; fields: string[]; wanted: number };
  const map = typed(prefixOf(key, fields), 'map');
  const paths = [...ledger.byPath.keys()].filter((path) => stockRecordAt(path)?.map === map);
  const data = paths.map(
    (path) => [path, ledger.expected(path, ({ batch }) => !batch.isRefused)[0] ?? NOTHING] as const,
  );
  return openBalanceOf(stocksIn(data).get(map) ?? []) >= wanted;
}
