/** Carries out `reclaimStock`. It is loaded on first use. src/core/replica/stock/reclaims.ts has the guards. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { isShareholder, placeOfStock } from '../../../../crdts/stocks/stock-path.ts';
import { stockReportOf, stocksUnder } from '../../../core/inspect/stock/stocks.ts';
import { notResident } from '../../../core/replica/stock/reclaims.ts';
import { check, checkNames, checkWait } from '../../../platform/system/checks.ts';
import { QUORUM_TIMEOUT_MS } from '../../../runtime/node/limits.ts';
import type { Node } from '../../../runtime/node/node.ts';
import { nextTurn } from '../../../runtime/node/turns.ts';
import { HolderSearch } from '../../diagnosis/holder-search.ts';
import type { Reclaimed, ReclaimOptions } from '../../types/stock.ts';
import type { LocalStocks } from './local-stocks.ts';

/** Stocks that the result names. */
const LISTED_MAX = 1_000;

export async function reclaim(
  node: Node,
  stocks: LocalStocks,
  idOrName: string,
  options: ReclaimOptions,
): Promise<Reclaimed> {
  checkNames(options, ['prefix', 'dryRun', 'timeoutMs', 'signal']);
  const { prefix = '', dryRun = false, timeoutMs = QUORUM_TIMEOUT_MS, signal } = options;
  checkWait({ timeoutMs, signal });
  check('holder', idOrName, typeof idOrName === 'string', 'a node id of 32 hexadecimal digits, or a name');
  check('prefix', prefix, typeof prefix === 'string', 'a string');
  check('dryRun', dryRun, typeof dryRun === 'boolean', 'true or false');
  const { manager } = stocks;
  const { reclaims } = manager;
  if (reclaims === undefined) throw notResident();
  const isId = isShareholder(idOrName) && idOrName.length === 32;
  const holder = isId ? idOrName : await holderNamed(node, idOrName, prefix, signal);
  if (dryRun) reclaims.check(holder);
  else node.change((replica, at) => replica.withStocks(at, () => reclaims.begin(holder, at.monoMs + timeoutMs)));
  try {
    if (!dryRun) await stocks.until(() => reclaims.outcomeOf(holder), signal);
    const moved: Reclaimed['stocks'][number][] = [];
    let [total, stockCount] = [0, 0];
    for (const map of stocksUnder(node.subject(), prefix)) {
      if (map === undefined) await nextTurn();
      signal?.throwIfAborted();
      const amount = map === undefined ? 0 : Number(manager.ledgerOf(map).shareOf(holder));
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

/** Throws `InvalidOption` unless exactly one holder of a share under the prefix has the name. */
async function holderNamed(node: Node, name: string, prefix: string, signal?: AbortSignal): Promise<string> {
  const search = new HolderSearch(name);
  for (const map of stocksUnder(node.subject(), prefix)) {
    if (map === undefined) await nextTurn();
    else search.add(stockReportOf(node.subject(), map)?.shares ?? []);
    signal?.throwIfAborted();
  }
  const [found, ...others] = search.matches;
  if (found !== undefined && others.length === 0) return found.holder;
  const text = `${search.problemText(prefix, JSON.stringify(name))} Pass a node id of 32 hexadecimal digits.`;
  throw new HearsayError('InvalidOption', text, {
    option: 'holder',
    holders: search.matches.map(({ holder }) => holder),
  });
}
