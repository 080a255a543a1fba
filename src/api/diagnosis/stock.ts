/** Describes stocks, for the diagnosis, the command line and the console. */
import type { DifferingRecord, RecordPlace, StockAccount } from '../../core/inspect/reports.ts';
import type { StockShare } from '../../core/inspect/stock/stocks.ts';
import type { Status } from '../types/responses.ts';
import { counted } from './text.ts';
import type { HappenedTake } from '../../core/inspect/stock/take-notes.ts';
import { shownName } from './shown-name.ts';

export const RECLAIM_RISK =
  'Reclaim only if the holder is gone for good. What it has sold unseen, or sells later, is sold twice and becomes an overdraft.';

export const MOVE_UNFINISHED =
  'A move into another space holds this share, and that space may have it already. If the move was interrupted, repeat it.';

export const holderName = ({ name = null, ...rest }: Pick<HappenedTake, 'name' | 'deviceName' | 'holder'>): string =>
  shownName({ name, ...rest }) ?? rest.holder.slice(0, 8);

export const mayBeLost = ({ state, share }: StockShare): boolean =>
  share > 0 && state !== 'self' && state !== 'reachable' && state !== 'moving';

/** A node cannot tell whether such a device is offline or connected to another member. */
const isElsewhere = ({ state, role }: StockShare): boolean => state === 'unreachable' && role === 'leaf';

export const isOutOfReach = (each: StockShare): boolean =>
  (each.state === 'moving' && each.share > 0) || (mayBeLost(each) && !isElsewhere(each));

export const stateText = (each: StockShare): string => (isElsewhere(each) ? 'not connected here' : each.state);

/** The totals of an account, with their labels. */
export const ACCOUNT_COLUMNS = [
  ['added', 'added'],
  ['received', 'received'],
  ['reclaimed', 'reclaimed'],
  ['taken', 'taken'],
  ['given', 'given'],
  ['lost', 'lost by reclaim'],
  ['paid', 'paid for overdrafts'],
  ['overdrawn', 'overdrawn'],
] as const satisfies readonly (readonly [keyof StockAccount, string])[];

export interface StockProblem {
  readonly state: 'warning' | 'bad';
  readonly text: string;
  readonly todo: string;
}

/** An overdraft that other shares have covered stays on record, but the amount is correct again. */
export function stockProblemsOf({ stock }: Pick<Status, 'stock'>, quote: (text: string) => string): StockProblem[] {
  const { overdrawn = 0, unpaid = 0, stranded = 0, short = 0, spaces = [] } = stock ?? {};
  const also = spaces.length === 0 ? '' : `, also with --space for ${spaces.map(quote).join(', ')}`;
  const see = `See: hearsay stock ls --problems${also}`;
  const have = (count: number): string => counted(count, 'stock has', 'stocks have');
  const problems: StockProblem[] = [];
  if (unpaid > 0)
    problems.push({
      state: 'bad',
      text: `${have(unpaid)} an overdraft that is not covered: a share was spent twice, and orders may lack their items.`,
      todo: `The next additions cover it. ${see}`,
    });
  if (overdrawn > unpaid)
    problems.push({
      state: 'warning',
      text: `${have(overdrawn - unpaid)} an overdraft on record, which other shares have covered.`,
      todo: `Its holder was reclaimed, or ran from a copied or restored disk. ${see}`,
    });
  if (short > 0)
    problems.push({
      state: 'warning',
      text: `${have(short)} a shortfall: more was taken than was recorded.`,
      todo: `Record the missing delivery, or recount. ${see}`,
    });
  if (stranded > 0)
    problems.push({
      state: 'bad',
      text: `${have(stranded)} shares of replicas that have left or were removed. Nobody can take those.`,
      todo: `Take them over with "hearsay stock reclaim HOLDER". ${see}`,
    });
  return problems;
}

/** The field of a stock's record (crdts/stocks/stock-path.ts), with the sign of a ledger line. */
const RECORD = /^~stock:\d+(?::[0-9a-f]+([-+<>!])[0-9a-f]*)?$/;

/** Returns the place of the stock that a record belongs to, if any. */
export const stockOf = ({ key, fields = [] }: RecordPlace): RecordPlace | undefined =>
  RECORD.test(fields.at(-1) ?? '') ? { key, fields: fields.slice(0, -1), type: 'stock' } : undefined;

const VERBS: Readonly<Record<string, string>> = {
  '+': 'added',
  '-': 'taken',
  '>': 'given',
  '<': 'reclaimed',
  '!': 'paid',
};

/** Says what a differing record of a stock holds. */
export function stockChangeText({ fields = [], total, isDeleted }: DifferingRecord): string {
  const verb = VERBS[RECORD.exec(fields.at(-1) ?? '')?.[1] ?? ''];
  const [, sign] = /:([0-9a-f]+)([<>])\1$/.exec(fields.at(-1) ?? '')?.slice(1) ?? [];
  if (sign !== undefined) return sign === '<' ? 'allows a shortfall' : 'marks takes as having happened';
  if (verb === undefined) return isDeleted ? 'delete' : 'exists';
  return typeof total === 'number' ? `this writer has ${verb} ${total} in all` : verb;
}
