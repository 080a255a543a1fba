/** Formats the shares and accounts of a stock. */
import type { StockAccount, StockReport, StockShare } from '../../src/api/client/index.ts';
import { ACCOUNT_COLUMNS, holderName, stateText } from '../../src/api/diagnosis/stock.ts';
import { oneLine, paint } from '../output/output.ts';
import { dim, placeText, timeText } from './records.ts';

export const stockPlace = ({ key, fields }: Pick<StockReport, 'key' | 'fields'>): string =>
  placeText({ key, fields, type: 'stock' });

export const amountText = ({ amount, shortfall }: StockReport): string =>
  shortfall === undefined ? String(amount) : `${amount} (short by ${shortfall.amount})`;

export function shortfallLines({ shortfall }: StockReport): string[] {
  if (shortfall === undefined) return [];
  const takes = shortfall.takes.map((take) =>
    `  ${timeText(take.atMs)}  ${take.amount} by ${takerText(take)}  ${take.keys.map(oneLine).join(', ')}`.trimEnd(),
  );
  return [`Short by ${shortfall.amount}.${takes.length > 0 ? ' The latest takes:' : ''}`, ...takes];
}

/** Names are not unique, so the id stays. */
function takerText(take: NonNullable<StockReport['shortfall']>['takes'][number]): string {
  const [name, id] = [holderName(take), take.holder.slice(0, 8)];
  return name === id ? id : `${oneLine(name)} (${id})`;
}

export const SHARE_HEAD = ['HOLDER', 'ID', 'ROLE', 'STATE', 'SHARE', 'OVERDRAFT'];

export const shareRow = (each: StockShare): string[] => [
  oneLine(holderName(each)),
  each.holder,
  each.role ?? 'unknown',
  stateText(each),
  String(each.share),
  String(each.overdraft),
];

/** For example `till 2, cellar 1 (unreachable)`. */
export const sharesText = (shares: readonly StockShare[]): string =>
  shares
    .map((each) => {
      const remarks = [
        // Devices may have the same name.
        ...(each.role === 'leaf' ? [`id ${each.holder.slice(0, 8)}`] : []),
        ...(each.state === 'self' || each.state === 'reachable' ? [] : [stateText(each)]),
        ...(each.overdraft > 0 ? [`overdrawn by ${each.overdraft}`] : []),
      ];
      return `${oneLine(holderName(each))} ${each.share}${remarks.length > 0 ? ` (${remarks.join(', ')})` : ''}`;
    })
    .join(', ');

export function* accountLines(accounts: readonly StockAccount[]): Generator<string> {
  for (const account of accounts) {
    const totals = ACCOUNT_COLUMNS.filter(([name]) => account[name] > 0).map(([name, label]) =>
      name === 'overdrawn' ? paint(`overdrawn by ${account[name]}`, 'red') : `${label} ${account[name]}`,
    );
    const last = account.lastMs === null ? '' : `  ${dim(`last wrote ${timeText(account.lastMs)}`)}`;
    yield `  ${oneLine(holderName(account))}  holds ${account.share}: ${totals.join(', ')}${last}`;
  }
}
