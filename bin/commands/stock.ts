/** `hearsay stock`: changes a stock, shows its shares, and reclaims those of a lost replica. */
import { keySegment } from '../../src/api/client/http.ts';
import type { StockReport, StockShare } from '../../src/api/client/index.ts';
import { HolderSearch } from '../../src/api/diagnosis/holder-search.ts';
import { holderName, isOutOfReach, MOVE_UNFINISHED, RECLAIM_RISK, stateText } from '../../src/api/diagnosis/stock.ts';
import { counted } from '../../src/api/diagnosis/text.ts';
import { confirm } from '../input/confirm.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { shellQuote } from '../formats/format.ts';
import { PREFIX_MIN } from '../access/members.ts';
import { type Json, note, oneLine, print, printJson, valueText } from '../output/output.ts';
import { itemsOf, type PageOptions, rowsText } from '../formats/records.ts';
import { type NodeOptions, type Source, sourceOf } from '../access/source.ts';
import { amountText, SHARE_HEAD, shareRow, sharesText, shortfallLines, stockPlace } from '../formats/stock-text.ts';
import { stockFieldsOf, typesAt } from '../access/types-at.ts';
import { warnOfWildcards } from '../input/wildcards.ts';
import { ask, type PlaceOptions, placeQuery } from './data.ts';
import { refuseMixing } from './other-types.ts';
import { checkFreshness } from '../access/freshness.ts';

export interface ChangeOptions extends PlaceOptions {
  readonly happened?: boolean;
}

export async function change(
  op: 'add' | 'take' | 'recount' | 'allowShortfall',
  key: string,
  amount: number | undefined,
  options: ChangeOptions,
): Promise<void> {
  const hint = op === 'take' || options.field !== undefined ? undefined : await fieldHintFor(key, options);
  if (hint !== undefined)
    throw new Failure(EXIT.failed, 'TypeMismatch', `${shellQuote(key)} is not a stock. Nothing was changed.`, { hint });
  // A take never creates a stock.
  if (op !== 'take') await refuseMixing(key, 'stock', options);
  const answer = await ask<{ value: Json }>(options, 'POST', key, placeQuery(options, 'stock'), {
    op,
    amount,
    hasHappened: options.happened,
  }).catch((error) => withFieldHint(error, key, options));
  await (options.json ? printJson(answer) : print(valueText(answer.value)));
}

/** If there is no stock at the place that was named, returns the key's stock fields as a hint. */
async function fieldHintFor(key: string, options: PlaceOptions): Promise<string | undefined> {
  const hasStock = (await typesAt(key, options.field ?? [], options).catch(() => ['stock'])).includes('stock');
  const fields = hasStock ? [] : await stockFieldsOf(key, options).catch(() => []);
  if (fields.length === 0) return undefined;
  return `The key has a stock at: ${fields.map((field) => `--field ${shellQuote(field)}`).join(', ')}`;
}

async function withFieldHint(error: Error & { code?: string }, key: string, options: PlaceOptions): Promise<never> {
  if (error.code !== 'SoldOut' && error.code !== 'NotFound') throw error;
  const hint = await fieldHintFor(key, options);
  if (hint === undefined) throw error;
  throw new Failure(EXIT.failed, error.code, error.message, { hint, cause: error });
}

export async function shares(key: string, options: PlaceOptions): Promise<void> {
  await using source = await sourceOf(options);
  const stock = await source
    .ask<StockReport>('GET', `/v1/stocks/${keySegment(key)}`, { field: options.field })
    .catch((error) => withFieldHint(error, key, options));
  if (options.json) return await printJson(stock);
  for (const line of rowsText(SHARE_HEAD, stock.shares.map(shareRow))) await print(line);
  note(`${stock.amount} left.`, ...shortfallLines(stock));
}

export interface ListOptions extends NodeOptions, PageOptions {
  readonly problems?: boolean;
}

const hasProblem = ({ shares: all, shortfall }: StockReport): boolean =>
  shortfall !== undefined || all.some((each) => each.overdraft > 0 || isOutOfReach(each));

export async function list(prefix: string, { json, problems, ...options }: ListOptions): Promise<void> {
  await using source = await sourceOf(options);
  await checkFreshness(source, options);
  const stocks = itemsOf(async (page) => {
    type Page = { readonly items: readonly StockReport[]; readonly next: string | null };
    const { items, next } = await source.ask<Page>('GET', '/v1/stocks', { prefix, ...page });
    return { items: problems ? items.filter(hasProblem) : items, next };
  }, options);
  const rows: string[][] = [];
  for await (const stock of stocks) {
    if (json) await printJson(stock);
    else rows.push([stockPlace(stock), amountText(stock), sharesText(stock.shares)]);
  }
  for (const line of rowsText(['STOCK', 'LEFT', 'SHARES'], rows)) await print(line);
  if (json || rows.length > 0) return;
  note(problems ? 'No stock has an overdraft, a shortfall, or a share that is out of reach.' : 'No stocks.');
  warnOfWildcards(prefix, 'hearsay stock ls');
}

export interface ReclaimOptions extends NodeOptions {
  readonly prefix?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  /** ms */
  readonly timeout?: number;
}

/** The most stocks that the plan lists. */
const PLANNED_MAX = 20;

export async function reclaim(argument: string, options: ReclaimOptions): Promise<void> {
  const { json, prefix, dryRun, yes, timeout: timeoutMs } = options;
  await using source = await sourceOf(options);
  const found = await holderOf(source, argument, prefix);
  if (found.state === 'moving')
    throw new Failure(EXIT.failed, 'NotPermitted', MOVE_UNFINISHED, { hint: 'See: hearsay spaces move --help' });
  const name = oneLine(holderName(found));
  const plan = await source.data.reclaimStock(found.holder, { prefix, dryRun: true }).catch(withHint);
  if (!json) {
    const rows = plan.stocks.slice(0, PLANNED_MAX).map((stock) => [stockPlace(stock), String(stock.amount)]);
    for (const line of rowsText(['STOCK', 'SHARE'], rows)) await print(line);
    if (plan.stockCount > rows.length) note(`And ${counted(plan.stockCount - rows.length, 'more stock')}.`);
    note(`${name} (${stateText(found)}) holds ${plan.amount} in ${counted(plan.stockCount, 'stock')}.`, RECLAIM_RISK);
  }
  if (dryRun) return json ? await printJson(plan) : undefined;
  if (!yes) await confirm('Reclaiming', 'reclaim');
  const done = await source.data.reclaimStock(found.holder, { prefix, timeoutMs }).catch(withHint);
  if (json) return await printJson(done);
  note(`Reclaimed ${done.amount} in ${counted(done.stockCount, 'stock')} from ${name}.`);
}

const HINTS: Readonly<Record<string, string>> = {
  MemberAlive: 'It is not lost. A member hands its shares over with "hearsay leave", and a device at sign-out.',
  QuorumNotReached: 'Start the other members, or remove those that are gone: hearsay members remove',
};

function withHint(error: Error & { readonly code?: string }): never {
  const hint = HINTS[error.code ?? ''];
  if (hint === undefined) throw error;
  throw new Failure(EXIT.failed, error.code as string, error.message, { hint, cause: error });
}

/**
 * Finds a shareholder by id, id prefix or name. It searches the stocks, because a shareholder may be a device, which is
 * in no list of members.
 */
async function holderOf({ data }: Source, argument: string, prefix = ''): Promise<StockShare> {
  const search = new HolderSearch(argument, argument.length >= PREFIX_MIN);
  for await (const { shares: all } of data.stocks(prefix)) {
    const exact = all.find(({ holder, share }) => holder === argument && share > 0);
    if (exact !== undefined) return exact;
    search.add(all);
  }
  const [found, ...others] = search.matches;
  if (found !== undefined && others.length === 0) return found;
  const text = search.problemText(prefix, `'${oneLine(argument)}'`);
  if (found === undefined) throw new Failure(EXIT.failed, 'NotFound', text, { hint: 'See: hearsay stock ls' });
  throw usageFailure(text, 'Use the id.');
}
