/**
 * Lists stocks with their shares, for `inspect().stocks()`. It reads all records under the prefix to find them.
 *
 * A *holder* here is a shareholder. crdts/stocks/stock-path.ts describes a stock's records: its flag and its ledger.
 */
import { endOfPrefix, keyRange, type Path } from '../../../../crdts/encoding/path.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { isCarrier, placeOfStock, stockPrefix, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import type { DeviceNamed, Role } from '../../protocol/terms.ts';
import { type HappenedTake, latestTakes } from './take-notes.ts';
import { LIMIT_DEFAULT, pathOfToken, pathToken } from '../place.ts';
import type { Page, PageOptions } from '../reports.ts';
import type { Subject } from '../subject.ts';
import { deviceNameIn } from '../../cluster/device-names.ts';

/** Records to read before yielding. */
const STEP_RECORDS = 500;

export interface StockShare extends DeviceNamed {
  /** The node id of the replica. */
  readonly holder: string;
  /** Both are null if this replica does not know the node. A leaf knows no other leaves. */
  readonly name: string | null;
  readonly role: Role | null;
  /**
   * As seen from this replica. A leaf that is connected to another member counts as `unreachable`. A share that is `moving`
   * belongs to no replica, but to a move into another space that has not finished.
   */
  readonly state: 'self' | 'reachable' | 'unreachable' | 'left' | 'removed' | 'moving';
  readonly share: number;
  /** How much more the holder has taken than it had. During a sync, it can appear for a moment without a cause. */
  readonly overdraft: number;
  /** The part of `overdraft` that other shares have not covered yet. */
  readonly unpaid: number;
}

export interface StockReport {
  readonly key: string;
  /** The path through nested maps, outermost field first. */
  readonly fields: readonly string[];
  readonly amount: number;
  /** The holders that have a share or an overdraft, by id. */
  readonly shares: readonly StockShare[];
  /** Present if the stock allows takes that have already happened. */
  readonly allowsShortfall?: true;
  /** Present if more was taken than added. `takes` are the latest that explain it, newest first. Only members know those. */
  readonly shortfall?: { readonly amount: number; readonly takes: readonly HappenedTake[] };
}

export type StockPage = Page<StockReport>;

export interface StocksOptions extends PageOptions {
  /** Lists only the stocks under keys that start with this. Default: all. */
  readonly prefix?: string | undefined;
}

/** Yields the path of each map that has the flag of a stock, and undefined now and then, so that the caller can pause. */
export function* stocksUnder({ engine }: Subject, prefix: string, after: Path = ''): Generator<Path | undefined> {
  const { start, end } = keyRange(prefix);
  const from = after === '' ? start : endOfPrefix(stockPrefix(after));
  let [count, last] = [0, ''];
  for (const [path] of engine.records(from > start ? from : start, end)) {
    const record = stockRecordAt(path);
    if (record?.line === null && record.map !== last) yield (last = record.map);
    if (++count % STEP_RECORDS === 0) yield undefined;
  }
}

/** Throws `InvalidCursor`, `RecordDamaged`. */
export function* listStocks(subject: Subject, options: StocksOptions): Generator<void, StockPage> {
  const { prefix = '', after, limit = LIMIT_DEFAULT } = options;
  const items: StockReport[] = [];
  let last = '';
  for (const map of stocksUnder(subject, prefix, after === undefined ? '' : pathOfToken(after))) {
    const report = map === undefined ? yield : stockReportOf(subject, map);
    if (map === undefined || !report) continue;
    if (items.length === limit) return { items, next: pathToken(last) };
    items.push(report);
    last = map;
  }
  return { items, next: null };
}

/** Returns null if the map at this path holds no stock. */
export function stockReportOf(subject: Subject, map: Path): StockReport | null {
  function* scan(start: Path, end: Path): ReturnType<ConstructorParameters<typeof Ledger>[0]['scan']> {
    for (const [path, { entries }] of subject.engine.records(start, end)) yield [path, subject.seen(path, entries)];
  }
  const ledger = new Ledger({ scan }, map);
  if (!ledger.exists) return null;
  const shares = ledger.holders.flatMap((holder): StockShare[] => {
    const spentTwice = ledger.overdraftOf(holder);
    const [share, overdraft, unpaid] = [
      Number(ledger.shareOf(holder)),
      Number(spentTwice.total),
      Number(spentTwice.unpaid),
    ];
    return share + overdraft === 0
      ? []
      : [{ holder, ...holderOf(subject, holder), ...deviceNameIn(subject.engine, holder), share, overdraft, unpaid }];
  });
  const lacking = Number(ledger.shortfall);
  return {
    ...placeOfStock(map),
    amount: Number(ledger.amount),
    shares,
    ...(ledger.allowsShortfall && { allowsShortfall: true }),
    ...(lacking > 0 && { shortfall: { amount: lacking, takes: takesOf(subject, map, lacking) } }),
  };
}

const takesOf = (subject: Subject, map: Path, amount: number): HappenedTake[] =>
  latestTakes(subject.engine, map, amount, subject.nowMs).map((take) => ({
    ...take,
    name: holderOf(subject, take.holder).name,
    ...deviceNameIn(subject.engine, take.holder),
  }));

export function holderOf(
  { identity, advertised }: Subject,
  holder: string,
): Pick<StockShare, 'name' | 'role' | 'state'> {
  if (isCarrier(holder)) return { name: null, role: null, state: 'moving' };
  if (holder === identity.node) return { name: identity.self.name, role: identity.self.role, state: 'self' };
  const {
    name = null,
    role = null,
    status,
  } = advertised?.memberOf?.(holder) ?? identity.nodes().get(holder)?.entry ?? {};
  if (status === 'left' || status === 'removed') return { name, role, state: status };
  return { name, role, state: advertised?.isReachable?.(holder) === true ? 'reachable' : 'unreachable' };
}
