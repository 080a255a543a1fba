/**
 * What an import does about stocks. It creates those that are absent. The others keep their amounts, unless the import
 * is a *stocktake* (`isStocktake`). That *recounts* them: it sets each to the imported amount.
 *
 * Two members that both create a stock add its amount twice. So the connected members take turns. A quorum is read before
 * the import and written after it, for the members that are not connected.
 *
 * A deleted stock starts again only on request while a replica may go on selling from it unseen, which would not lower the new
 * one. That is a device or an absent member with a share, or any of them if the stock allowed a shortfall.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Host } from '../../../../crdts/handles/host.ts';
import { type Path, typed } from '../../../../crdts/encoding/path.ts';
import { StockHandle } from '../../../../crdts/stocks/stock.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { isCarrier } from '../../../../crdts/stocks/stock-path.ts';
import { prefixOf } from '../../../core/inspect/names.ts';
import type { ExportedItem } from '../../../core/replica/data/exported-item.ts';
import type { BatchingHost } from '../../types/hosts.ts';
import type { Call } from '../route.ts';
import { BOOLEAN, COUNT, oneOf } from '../schema.ts';
import { hasStock, inStockTurn } from './stocks.ts';
import { batchingHostOf } from './store-host.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';

/** The recounts that wait for their shares at one time. */
const RECOUNTS_AT_ONCE = 100;

export const STOCK_IMPORT_BODY = {
  'newStocks?': {
    ...oneOf('quorum', 'skip', 'alone'),
    description:
      'With `skip` and `alone`, no quorum is needed: stocks are neither created nor recounted, or both anyway. Default: quorum.',
  },
  'allowsShortfall?': {
    ...BOOLEAN,
    description: 'Let all these stocks allow a shortfall, also those that exist. `loosenedStocks` counts those.',
  },
  'isStocktake?': { ...BOOLEAN, description: 'Recount the stocks that exist, after the batch.' },
  'restartsStocks?': {
    ...BOOLEAN,
    description:
      'Whether to create a deleted stock again although a device or an absent member may still sell from it. `restartedStocks` counts those. Default: false, which fails with `ShareUnreachable`.',
  },
};

export const STOCK_IMPORT_ANSWER = {
  'skippedStocks?': COUNT,
  'loosenedStocks?': COUNT,
  'recountedStocks?': COUNT,
  'restartedStocks?': COUNT,
};

const mapOf = ({ key, fields = [] }: ExportedItem): Path => typed(prefixOf(key, fields), 'map');

export const hasStockAt = (host: Host<unknown>, item: ExportedItem): boolean => hasStock(host, mapOf(item));

/**
 * Runs `write`, which imports `items` without the `skipped` ones. Throws `QuorumNotReached`, `ShareUnreachable`, and in a
 * stocktake the errors of a take.
 */
export async function importingStocks(
  call: Call,
  items: readonly ExportedItem[],
  write: (skipped: ReadonlySet<ExportedItem>) => Promise<object>,
): Promise<object> {
  const stocks = items.filter(({ type }) => type === 'stock');
  if (stocks.length === 0) return write(new Set());
  const [{ store, body }, signal] = [call, call.signal()];
  const { newStocks = 'quorum', isStocktake = false } = body;
  const absent = (): ExportedItem[] => stocks.filter((item) => !hasStockAt(hostOf(store), item));
  // Without a quorum, the request then fails before it has written anything.
  const keys = new Set([...stocks.slice(0, 1), ...absent()].map(({ key }) => key));
  for (const key of newStocks === 'quorum' ? keys : []) await store.refresh(key, { r: 'quorum', signal });
  const work = async (): Promise<object> => {
    const host = batchingHostOf(store);
    const skipped = new Set(newStocks === 'skip' ? absent() : []);
    const restarts = checkRestarts(call, host, stocks);
    const isStrict = (stock: StockHandle<unknown>): boolean => stock.exists && !stock.allowsShortfall;
    const loosening = body['allowsShortfall'] === true ? stocks : [];
    const loosenedStocks = loosening.filter((item) => isStrict(new StockHandle(host, mapOf(item)))).length;
    const written = await write(skipped);
    const rest = stocks.filter((item) => !skipped.has(item));
    if (body['allowsShortfall'] === true) await allowShortfalls(host, rest);
    // Without a quorum, an amount that matches here may differ elsewhere.
    const skippedStocks = newStocks === 'skip' && isStocktake === true ? stocks.length : skipped.size;
    const result = {
      ...written,
      ...restarts,
      ...(skippedStocks > 0 && { skippedStocks }),
      ...(loosenedStocks > 0 && { loosenedStocks }),
    };
    if (isStocktake !== true) return result;
    const counts = newStocks === 'skip' ? [] : differingCounts(host, rest);
    await recount(counts);
    return { ...result, keptStocks: 0, recountedStocks: counts.length };
  };
  const needsTurn = newStocks !== 'skip' && (isStocktake === true || absent().length > 0);
  const result = await (needsTurn ? inStockTurn(store, signal, work) : work());
  if (newStocks === 'quorum')
    await hostOf(store.with({ w: 'quorum', signal })).batch(() => {}, { reliesOn: stocks.map(mapOf) });
  return result;
}

/** Counts the deleted stocks from which others may still sell. Throws `ShareUnreachable` if they may not be restarted. */
export function checkRestarts(
  { context, body }: Call,
  host: Host<unknown>,
  items: readonly ExportedItem[],
): { readonly restartedStocks?: number } {
  if (body['newStocks'] === 'skip') return {};
  let restartedStocks = 0;
  let replicas: ReadonlySet<string> | undefined;
  const mayBeAway = (holder: string): boolean => {
    if (replicas === undefined) {
      const { node, members } = context.store.status();
      const present = members.filter(({ peer }) => peer === null || peer.link !== null);
      replicas = new Set([node, ...present.map((member) => member.node)]);
    }
    return !replicas.has(holder) && !isCarrier(holder);
  };
  for (const item of items) {
    const ledger = new Ledger(host, mapOf(item));
    const holders = ledger.formerShareholders.filter(mayBeAway);
    const needsNoShare = !ledger.exists && ledger.allowsShortfallIn(ledger.nextGeneration - 1);
    if (holders.length === 0 && !needsNoShare) continue;
    restartedStocks++;
    if (body['restartsStocks'] === true) continue;
    const text = `The stock in ${JSON.stringify(item.key)} was deleted while devices or absent members could sell from it. What they sell offline would not lower the imported amount. Let them sync and correct the amount, then allow the import to restart the stock.`;
    throw new HearsayError('ShareUnreachable', text, { key: item.key, holders, isDeleted: true });
  }
  return restartedStocks > 0 ? { restartedStocks } : {};
}

async function allowShortfalls(host: BatchingHost, items: readonly ExportedItem[]): Promise<void> {
  await host.batch(() => items.map((item) => new StockHandle(host, mapOf(item)).allowShortfall()));
}

/** Returns the keys in which the request recounts a stock. Call it before the recount. */
export function recountedKeys({ body }: Call, host: BatchingHost, items: readonly ExportedItem[]): Set<string> {
  const isRecounting = body['isStocktake'] === true && body['newStocks'] !== 'skip';
  return new Set(differingCounts(host, isRecounting ? items : []).map(({ key }) => key));
}

interface Count {
  readonly key: string;
  readonly stock: StockHandle<unknown>;
  readonly amount: number;
}

const differingCounts = (host: BatchingHost, items: readonly ExportedItem[]): Count[] =>
  items
    .map((item) => ({ key: item.key, stock: new StockHandle<unknown>(host, mapOf(item)), amount: Number(item.value) }))
    .filter(({ stock, amount }) => stock.get() !== amount || stock.shortfall > 0);

/** One that fails does not keep the others from being recounted. */
async function recount(counts: readonly Count[]): Promise<void> {
  const failures: unknown[] = [];
  for (let at = 0; at < counts.length; at += RECOUNTS_AT_ONCE) {
    const some = counts.slice(at, at + RECOUNTS_AT_ONCE);
    for (const outcome of await Promise.allSettled(some.map(async ({ stock, amount }) => stock.recount(amount))))
      if (outcome.status === 'rejected') failures.push(outcome.reason);
  }
  if (failures.length > 0) throw failures[0] as Error;
}
