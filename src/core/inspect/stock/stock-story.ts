/**
 * Explains a stock as one value. Its ledger (crdts/stocks/stock-path.ts) becomes one account per holder:
 *
 *     till    added 5, taken 1, given 2     share 2
 *     cellar  received 2, taken 3           share 0, overdrawn by 1
 *
 * A *holder* here is a shareholder, and a *line* is one counter of the ledger. stock-path.ts lists the signs of the
 * lines, and stock-ledger.ts explains *generations*.
 */
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { type Line, stockPrefix, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { wallMsOf } from '../../../../crdts/causality/timestamp.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { isOn } from '../../../../crdts/types/toggle.ts';
import { plainNumber } from '../reading.ts';
import type { ExplainedRecord, StockAccount } from '../reports.ts';
import { holderOf } from './stocks.ts';
import type { Subject } from '../subject.ts';
import { validatedRows } from '../validated-rows.ts';
import { deviceNameIn } from '../../cluster/device-names.ts';

type Account = { -readonly [Name in keyof StockAccount]: StockAccount[Name] };
type Column = 'added' | 'taken' | 'given' | 'received' | 'reclaimed' | 'lost' | 'paid';

/** The columns that a line raises: that of its writer, and that of the other holder. */
const COLUMNS: Readonly<Record<Line['sign'], readonly [Column, Column?]>> = {
  '+': ['added', 'received'],
  '-': ['taken'],
  '>': ['given', 'received'],
  '<': ['reclaimed', 'lost'],
  '!': ['paid'],
};

const NOTHING = { added: 0, taken: 0, given: 0, received: 0, reclaimed: 0, lost: 0, paid: 0, lastMs: null };

const RULE = 'the amount is divided into shares, and each holder takes only from its own';

/** The accounts of a deleted stock are those from before its last delete. Throws `RecordDamaged`. */
export function stockStory(
  subject: Subject,
  map: Path,
): Pick<ExplainedRecord, 'isPresent' | 'value' | 'rule' | 'accounts'> {
  const start = stockPrefix(map);
  const rows = Array.from(
    validatedRows(subject.engine, start, endOfPrefix(start)),
    ([path, { entries }]) => [path, entries] as const,
  );
  const ledger = new Ledger({ scan: () => rows }, map);
  const accounts = new Map<string, Account>();
  const accountOf = (holder: string): Account => {
    const account = accounts.get(holder) ?? {
      holder,
      name: holderOf(subject, holder).name,
      ...deviceNameIn(subject.engine, holder),
      ...NOTHING,
      share: Number(ledger.shareOf(holder)),
      overdrawn: Number(ledger.overdraftOf(holder).total),
    };
    accounts.set(holder, account);
    return account;
  };
  for (const [{ writer, sign, other }, entries] of currentLines(map, rows)) {
    const [amount, [own, others], account] = [Number(counterValue(entries)), COLUMNS[sign], accountOf(writer)];
    account[own] += amount;
    // An addition can go straight to another holder.
    if (sign === '+' && other !== '') account.given += amount;
    if (others !== undefined && other !== '') accountOf(other)[others] += amount;
    for (const { time } of entries) account.lastMs = Math.max(account.lastMs ?? 0, wallMsOf(time));
  }
  return {
    isPresent: ledger.exists,
    ...(ledger.exists && { value: plainNumber(ledger.amount) }),
    rule: RULE,
    accounts: [...accounts.values()],
  };
}

/** Returns the lines of the open generations, or else those of the last one. */
function currentLines(
  map: Path,
  rows: readonly (readonly [Path, readonly Entry[]])[],
): (readonly [Line, readonly Entry[]])[] {
  const open = new Set<number>();
  const lines: (readonly [Line, readonly Entry[]])[] = [];
  let last = 0;
  for (const [path, entries] of rows) {
    const record = stockRecordAt(path);
    if (record?.map !== map) continue;
    last = Math.max(last, record.generation);
    if (record.line === null && isOn(entries, 0)) open.add(record.generation);
    // A line from a holder to itself moves nothing.
    if (record.line !== null && record.line.other !== record.line.writer) lines.push([record.line, entries]);
  }
  return lines.filter(([{ generation }]) => (open.size > 0 ? open.has(generation) : generation === last));
}
