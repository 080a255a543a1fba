/** Carries out `reclaimStock`. It is loaded on first use. src/core/replica/stock/reclaims.ts has the guards. */
import { isHolder, placeOfStock } from '../../../../crdts/stocks/stock-path.ts';
import { stocksUnder } from '../../../core/inspect/stocks.ts';
import { notResident } from '../../../core/replica/stock/reclaims.ts';
import { check, checkNames, checkWait } from '../../../platform/system/checks.ts';
import { QUORUM_TIMEOUT_MS } from '../../../runtime/node/limits.ts';
import type { Node } from '../../../runtime/node/node.ts';
import { nextTurn } from '../../../runtime/node/turns.ts';
import type { Reclaimed, ReclaimOptions } from '../../types/stock.ts';
import type { LocalStocks } from './local-stocks.ts';

/** Stocks that the result names. */
const LISTED_MAX = 1_000;

export async function reclaim(
  node: Node,
  stocks: LocalStocks,
  holder: string,
  options: ReclaimOptions,
): Promise<Reclaimed> {
  checkNames(options, ['prefix', 'dryRun', 'timeoutMs', 'signal']);
  const { prefix = '', dryRun = false, timeoutMs = QUORUM_TIMEOUT_MS, signal } = options;
  checkWait({ timeoutMs, signal });
  check('holder', holder, isHolder(holder) && holder.length === 32, 'a node id of 32 hexadecimal digits');
  check('prefix', prefix, typeof prefix === 'string', 'a string');
  check('dryRun', dryRun, typeof dryRun === 'boolean', 'true or false');
  const { keeper } = stocks;
  const { reclaims } = keeper;
  if (reclaims === undefined) throw notResident();
  if (dryRun) reclaims.check(holder);
  else node.change((replica, at) => replica.withStocks(at, () => reclaims.begin(holder, at.monoMs + timeoutMs)));
  try {
    if (!dryRun) await stocks.until(() => reclaims.outcomeOf(holder), signal);
    const moved: Reclaimed['stocks'][number][] = [];
    let [total, stockCount] = [0, 0];
    for (const map of stocksUnder(node.subject(), prefix)) {
      if (map === undefined) await nextTurn();
      signal?.throwIfAborted();
      const amount = map === undefined ? 0 : Number(keeper.ledgerOf(map).shareOf(holder));
      if (map === undefined || amount === 0) continue;
      if (!dryRun) node.write(reclaims.editsFor(map, holder));
      total += amount;
      if (stockCount++ < LISTED_MAX) moved.push({ ...placeOfStock(map), amount });
    }
    await node.flush();
    return { holder, amount: total, stockCount, stocks: moved, isDryRun: dryRun };
  } finally {
    if (!dryRun) reclaims.end(holder);
  }
}
