/**
 * A stock is a counter that never falls below zero. Its amount is divided into *shares*, one per *shareholder*, and a
 * shareholder takes or gives only from its own. So it needs to ask nobody:
 *
 *     A: add 3, give 1 to B        A's share: 2, B's share: 1
 *     A: take 2 │ B: take 1        both succeed during a partition; nobody can take a fourth
 *
 * The ledger is a set of counters that only grow (stock-path.ts). All that lowers a share is written by its own
 * shareholder, so a replica that lacks other shareholders' writes can only underestimate its share. Records may arrive
 * in any order.
 *
 * Two things break that rule: reclaiming the share of a lost shareholder, and a shareholder that runs twice or has
 * forgotten its own writes. Its share can then fall below zero. That is an *overdraft*, and the ledger keeps it on
 * record.
 *
 * A generation can give up the guarantee, and *allow a shortfall*. A take that has already happened then needs no
 * share. The other shareholders pay the debt, and only a negative sum of all shares is reported.
 *
 * A delete closes the open *generation* and leaves the ledger as it is, because a shareholder that is cut off may still
 * take from it. Opening that generation again restores the exact amount, however often that is done. An addition after
 * a delete begins the next generation, at zero. An addition that has not seen the delete cancels it, unless the insert
 * of a row has sealed that generation (stock-records.ts).
 *
 * Source: Balegas et al., *Extending eventually consistent cloud databases for enforcing numeric invariants* (2015).
 * Generations, reclaiming, overdrafts and shortfalls are our additions.
 *
 * A *line* is one counter of the ledger.
 */
import { readStored } from '../errors/corruption.ts';
import { HearsayError, overLimit } from '../errors/error.ts';
import { endOfPrefix, type Path } from '../encoding/path.ts';
import type { Entry } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import {
  GENERATION_MAX,
  isAllowance,
  isHappened,
  type Line,
  linePath,
  openPath,
  placeOfStock,
  stockPrefix,
  stockRecordAt,
} from './stock-path.ts';
import { addToCounter, counterValue } from '../types/counter.ts';
import { isOn, turnOn } from '../types/toggle.ts';

/** What a ledger is read from. A `Host` is one. */
export interface LedgerSource {
  scan(start: Path, end: Path): Iterable<readonly [Path, readonly Entry[]]>;
}

/** One life of a stock, from the addition that creates it to its delete. */
interface Generation {
  /** A later generation has a greater number, which is at least 1. */
  readonly number: number;
  /** Whether the generation's flag is on. Only open generations count for the amount, and can be taken from. */
  isOpen: boolean;
  /** The sum of the lines that allow takes without a share. Several shareholders may have written one. */
  allowances: bigint;
  /** Whether `allowances` is positive. */
  allowsShortfall: boolean;
  /** All additions less all takes, which is also the sum of `balances`. It can be negative. */
  total: bigint;
  /**
   * By shareholder: all that has raised its share, less all that has lowered it. A balance is negative if the
   * shareholder is in debt, or if a line that raises its share has not arrived. A balance of zero has no entry.
   */
  readonly balances: Map<string, bigint>;
  /** By shareholder: how much of its debts others have paid. That is included in `balances`. */
  readonly paid: Map<string, bigint>;
}

/** A line whose record the ledger has seen. */
interface KnownLine {
  readonly line: Line;
  /** The value of the line's counter, as it is entered in the balances and sums. */
  amount: bigint;
}

const least = (a: bigint, b: bigint): bigint => (a < b ? a : b);
const positive = (amount: bigint): bigint => (amount > 0n ? amount : 0n);

function sumOf(amounts: Iterable<bigint>): bigint {
  let sum = 0n;
  for (const amount of amounts) sum += amount;
  return sum;
}

/** Adds `amount`, which may be negative, to one entry. An entry that reaches zero is removed. */
function raise(amounts: Map<string, bigint>, name: string, amount: bigint): void {
  const sum = (amounts.get(name) ?? 0n) + amount;
  if (sum === 0n) amounts.delete(name);
  else amounts.set(name, sum);
}

const amountIn = ({ total }: Generation): bigint => positive(total);

const balanceIn = ({ balances }: Generation, shareholder: string): bigint => balances.get(shareholder) ?? 0n;

const debtIn = (generation: Generation, shareholder: string): bigint => positive(-balanceIn(generation, shareholder));

/**
 * While a debt is unpaid, the other balances add up to more than there is. With the balances 5 and −2, only 3 are left.
 * So a share is limited to the amount of its generation.
 */
const shareIn = (generation: Generation, shareholder: string): bigint =>
  least(positive(balanceIn(generation, shareholder)), amountIn(generation));

/** What can be known about a stock without its shares. See `Ledger.totalsWith`. */
export type Totals = Pick<Ledger, 'exists' | 'amount' | 'happened' | 'allowsShortfall'>;

/** The state of one stock. Only `update` changes it. Operations such as `take` return edits, and change nothing. */
export class Ledger {
  /** The path of the map that holds the stock. */
  readonly #map: Path;
  /** The open and closed generations, by number. */
  readonly #generations = new Map<number, Generation>();
  /** The open generations, oldest first. There are several after concurrent inserts of a row, or if an old generation was opened again. */
  #open: readonly Generation[] = [];
  /** The lines of all generations, by the path of their record. */
  readonly #lines = new Map<Path, KnownLine>();
  /** Running sums of lines, over all generations. `sumNamesOf` lists the names. */
  readonly #sums = new Map<string, bigint>();
  /** By shareholder: the paths of the lines by which others have raised its share. */
  readonly #gifts = new Map<string, Set<Path>>();
  /** The paths of the lines that allow a shortfall, in any generation. */
  readonly allowancePaths: Path[] = [];
  /** The cached result of `#computeCharges`. Undefined after a change. */
  #charges: Map<string, bigint> | undefined;

  /** Reads the stock in the map at `map`. Throws `RecordDamaged`. */
  constructor(source: LedgerSource, map: Path) {
    this.#map = map;
    const start = stockPrefix(map);
    for (const [path, entries] of source.scan(start, endOfPrefix(start))) this.update(path, entries);
  }

  // ---------------------------------------------------------------- taking in records

  /**
   * Takes in the current dots of one record, and ignores a record that is not of this stock. Throws `RecordDamaged`, and
   * then changes no amount.
   */
  update(path: Path, entries: readonly Entry[]): void {
    this.#charges = undefined;
    let known = this.#lines.get(path);
    if (known === undefined) {
      const record = stockRecordAt(path);
      if (record?.map !== this.#map) return;
      if (record.line === null) return this.#setOpen(record.generation, isOn(entries, 0));
      known = this.#addLine(path, record.line);
    }
    const amount = readStored(path, () => counterValue(entries));
    // The growth is negative if this replica has dropped the record, or if a member has refused a write to it.
    const growth = amount - known.amount;
    if (growth === 0n) return;
    known.amount = amount;
    const generation = this.#ensureGeneration(known.line.generation);
    enterGrowth(generation, known.line, growth);
    for (const name of sumNamesOf(known.line)) raise(this.#sums, name, growth);
  }

  /** Registers a line that was not known, with the amount 0. */
  #addLine(path: Path, line: Line): KnownLine {
    const known = { line, amount: 0n };
    this.#lines.set(path, known);
    const { writer, sign, other } = line;
    if (isAllowance(line)) this.allowancePaths.push(path);
    const raisesOther = other !== '' && other !== writer && sign !== '<';
    if (raisesOther) {
      const paths = this.#gifts.get(other) ?? new Set<Path>();
      paths.add(path);
      this.#gifts.set(other, paths);
    }
    return known;
  }

  /** Returns the generation with this number. An unknown generation is first added, closed and empty. */
  #ensureGeneration(number: number): Generation {
    const known = this.#generations.get(number);
    if (known !== undefined) return known;
    const generation: Generation = {
      number,
      isOpen: false,
      allowances: 0n,
      allowsShortfall: false,
      total: 0n,
      balances: new Map(),
      paid: new Map(),
    };
    this.#generations.set(number, generation);
    return generation;
  }

  #setOpen(number: number, isOpen: boolean): void {
    const generation = this.#ensureGeneration(number);
    generation.isOpen = isOpen;
    this.#open = [...this.#generations.values()].filter((each) => each.isOpen).sort((a, b) => a.number - b.number);
  }

  /**
   * Returns the totals as they would be with these records, and leaves this ledger as it is. The cost does not grow
   * with the number of shareholders. Throws `RecordDamaged`.
   */
  totalsWith(records: Iterable<readonly [Path, readonly Entry[]]>): Totals {
    // The copy has the totals of the generations, but not their balances. So only its `Totals` are right.
    const copy = new Ledger({ scan: () => [] }, this.#map);
    for (const [number, generation] of this.#generations)
      copy.#generations.set(number, { ...generation, balances: new Map(), paid: new Map() });
    copy.#open = this.#open.map(({ number }) => copy.#ensureGeneration(number));
    copy.#sums.set(HAPPENED, this.happened);
    for (const [path, entries] of records) {
      // `update` enters only the growth of a line, so the copy needs the line's earlier amount.
      const known = copy.#lines.get(path) ?? this.#lines.get(path);
      if (known !== undefined) copy.#lines.set(path, { ...known });
      copy.update(path, entries);
    }
    return copy;
  }

  // ---------------------------------------------------------------- the whole stock

  /** Whether a generation is open. */
  get exists(): boolean {
    return this.#open.length > 0;
  }

  /** The paths of the flags of the open generations. */
  get openPaths(): Path[] {
    return this.#open.map(({ number }) => openPath(this.#map, number));
  }

  isOpen(generation: number): boolean {
    return this.#generations.get(generation)?.isOpen === true;
  }

  /** What is left in all shares together. */
  get amount(): bigint {
    return positive(this.#net);
  }

  /**
   * The sum of the open generations, which is negative if there is a shortfall. The shortfall of one open generation lowers
   * the amount of the others. An overdraft does not, so a generation that allows no shortfall counts at least 0.
   */
  get #net(): bigint {
    return sumOf(this.#open.map((each) => (each.allowsShortfall ? each.total : amountIn(each))));
  }

  /** How much more was taken than added, where that is allowed. */
  get shortfall(): bigint {
    return positive(-this.#net);
  }

  /** Whether the newest open generation allows a shortfall. Takes that have already happened go to that generation. */
  get allowsShortfall(): boolean {
    return this.#open.at(-1)?.allowsShortfall === true;
  }

  /** Like `allowsShortfall`, for a generation that may be closed. */
  allowsShortfallIn(generation: number): boolean {
    return this.#generations.get(generation)?.allowsShortfall === true;
  }

  /** The generation that an addition opens if the stock does not exist. */
  get nextGeneration(): number {
    // The flag of a closed generation may be a tombstone, which is pruned. So only its lines tell that it was used.
    let last = 0;
    for (const { line, amount } of this.#lines.values()) if (amount !== 0n) last = Math.max(last, line.generation);
    return last + 1;
  }

  /**
   * Returns what `add` needs to bring the stock up to `amount`, or 0 if more is left. An addition first covers what was
   * taken beyond the stock: with a shortfall of 2, it takes 7 to reach 5.
   */
  lackingFor(amount: number): bigint {
    if (BigInt(amount) < this.amount) return 0n;
    // The addition goes to the newest open generation. `#net` includes a shortfall there, but not an overdraft.
    const newest = this.#open.at(-1);
    const overdraft = newest?.allowsShortfall === false ? positive(-newest.total) : 0n;
    return BigInt(amount) - this.#net + overdraft;
  }

  // ---------------------------------------------------------------- shareholders

  /** The shareholders that have a share, a debt or a paid debt in an open generation, sorted. */
  get holders(): string[] {
    const shareholders = this.#open.flatMap(({ balances, paid }) => [...balances.keys(), ...paid.keys()]);
    return [...new Set(shareholders)].sort();
  }

  /** If the stock is deleted: the shareholders that have a share of any of its generations, sorted. Otherwise none. */
  get formerShareholders(): string[] {
    if (this.exists) return [];
    const shareholders = [...this.#generations.values()].flatMap((generation) =>
      [...generation.balances.keys()].filter((shareholder) => shareIn(generation, shareholder) > 0n),
    );
    return [...new Set(shareholders)].sort();
  }

  /** Returns what this shareholder may take or give. */
  shareOf(shareholder: string): bigint {
    this.#charges ??= this.#computeCharges();
    const charge = this.#charges.get(shareholder) ?? 0n;
    return least(this.#shareBeforeCharge(shareholder) - charge, this.amount);
  }

  #shareBeforeCharge(shareholder: string): bigint {
    return sumOf(this.#open.map((generation) => shareIn(generation, shareholder)));
  }

  /**
   * Returns the *charges*: by shareholder, how much of its share it may not use because another open generation is
   * short.
   *
   * Suppose that generation 1 has a shortfall of 3, and that A and B each hold 2 in generation 2. The amount is then 1.
   * No line pays from one generation to another, so every replica charges the shareholders in the order of their ids: A
   * is charged 2, and B is charged 1. The shares then add up to the amount.
   */
  #computeCharges(): Map<string, bigint> {
    const charges = new Map<string, bigint>();
    // `shareOf` limits every share to the amount, so an empty stock needs no charges.
    if (this.amount === 0n) return charges;
    let uncharged = sumOf(this.#open.map(amountIn)) - this.#net;
    if (uncharged === 0n) return charges;
    for (const shareholder of this.holders) {
      const charge = least(uncharged, this.#shareBeforeCharge(shareholder));
      raise(charges, shareholder, charge);
      uncharged -= charge;
    }
    return charges;
  }

  /**
   * Returns how far this shareholder's balances in the open generations are below zero. The debt is real only if the
   * replica has all causes of the shareholder's events, because a take may arrive before the gift that allowed it.
   */
  debtOf(shareholder: string): bigint {
    return sumOf(this.#open.map((generation) => debtIn(generation, shareholder)));
  }

  /**
   * Returns what this shareholder can put towards the debts of others. Unlike its share, that is not limited by the
   * amount.
   */
  creditOf(shareholder: string): bigint {
    return sumOf(this.#open.map((generation) => positive(balanceIn(generation, shareholder))));
  }

  /**
   * Returns what this shareholder has spent beyond its share, and how much of that others have not paid. Generations
   * that allow a shortfall are left out, because debts are normal there.
   */
  overdraftOf(shareholder: string): { readonly total: bigint; readonly unpaid: bigint } {
    const strict = this.#open.filter(({ allowsShortfall }) => !allowsShortfall);
    const unpaid = sumOf(strict.map((generation) => debtIn(generation, shareholder)));
    const paid = sumOf(strict.map((generation) => generation.paid.get(shareholder) ?? 0n));
    return { total: unpaid + paid, unpaid };
  }

  /** Whether this shareholder has a positive balance in any generation, open or closed. */
  isHeldBy(shareholder: string): boolean {
    return [...this.#generations.values()].some((generation) => balanceIn(generation, shareholder) > 0n);
  }

  /**
   * Returns the shareholder's balance in one generation, open or closed. It is negative if the shareholder is in debt.
   */
  balanceOf(shareholder: string, generation: number): bigint {
    return this.#generations.get(generation)?.balances.get(shareholder) ?? 0n;
  }

  /** Returns the paths of the lines by which others have raised this shareholder's share, in path order. */
  giftsTo(shareholder: string): Path[] {
    return [...(this.#gifts.get(shareholder) ?? [])].sort();
  }

  /** Returns the shareholders whose shares this shareholder has reclaimed. Only members do that. */
  reclaimedBy(shareholder: string): string[] {
    const lines = Array.from(this.#lines.values(), ({ line }) => line);
    return lines.flatMap(({ writer, sign, other }) =>
      writer === shareholder && sign === '<' && other !== shareholder ? other : [],
    );
  }

  // ---------------------------------------------------------------- sums of lines
  // These include closed generations. So they grow as the lines do, and a delete does not lower them.

  /** The sum of all lines. It grows with every addition, take and transfer. */
  get volume(): bigint {
    return this.#sums.get(EVERYTHING) ?? 0n;
  }

  /** The sum of all takes. */
  get taken(): bigint {
    return this.#sums.get(TAKEN) ?? 0n;
  }

  /** The part of `taken` that had already happened. */
  get happened(): bigint {
    return this.#sums.get(HAPPENED) ?? 0n;
  }

  /** Returns the sum of all lines that this shareholder has written, of whatever kind. */
  writtenBy(shareholder: string): bigint {
    return this.#sums.get(shareholder) ?? 0n;
  }

  /** Returns the sum of the gifts from one shareholder to another. Additions to the receiver's share do not count. */
  givenBy(giver: string, receiver: string): bigint {
    return this.#sums.get(giftsName(giver, receiver)) ?? 0n;
  }

  // ---------------------------------------------------------------- operations

  /** The generation that an addition goes to: the newest open one, or else a new one. */
  get #generationToWrite(): number {
    return this.#open.at(-1)?.number ?? this.nextGeneration;
  }

  /** Adds to the share of `receiver`. An amount of 0 only makes the stock exist. Throws `InvalidAmount`. */
  add(writer: string, amount: number, receiver = writer): Edit[] {
    const generation = this.#generationToWrite;
    if (generation > GENERATION_MAX)
      throw overLimit('InvalidAmount', 'The number of deletes of this stock', GENERATION_MAX, 'use another key');
    // Every addition turns the flag on, even if it is on. That is how an addition cancels a concurrent delete.
    const opening = turnOn(openPath(this.#map, generation), 0);
    if (checkedAmount(amount) === 0) return [opening];
    // An addition for another shareholder is one line. As an addition and a gift, the two could arrive apart, and the
    // writer would seem to have a share.
    const other = receiver === writer ? '' : receiver;
    return [opening, this.#edit({ generation, writer, sign: '+', other }, amount)];
  }

  /** Takes from the writer's share. Throws `SoldOut`, `ShareTooSmall` or `InvalidAmount`. */
  take(writer: string, amount: number): Edit[] {
    return this.#spend(writer, amount, '-', '');
  }

  /** Takes without regard to the writer's share. Throws `SoldOut` if there is no stock, `NotPermitted` or `InvalidAmount`. */
  takeHappened(writer: string, amount: number): Edit[] {
    const generation = this.#open.at(-1)?.number;
    if (checkedAmount(amount) === 0) return [];
    if (generation === undefined) throw this.shortage(writer, amount);
    if (!this.allowsShortfall) {
      const text = `The stock ${nameOf(this.#map)} takes only what is left. For a take that has already happened, allow a shortfall first.`;
      throw new HearsayError('NotPermitted', text, placeOfStock(this.#map));
    }
    const take = this.#edit({ generation, writer, sign: '-', other: '' }, amount);
    const happenedMark = this.#edit({ generation, writer, sign: '>', other: writer }, amount);
    return [take, happenedMark];
  }

  /** Allows a shortfall in the newest open generation, and creates the stock if needed. Throws `InvalidAmount`. */
  allowShortfall(writer: string): Edit[] {
    if (this.allowsShortfall) return [];
    const allowance = this.#edit({ generation: this.#generationToWrite, writer, sign: '<', other: writer }, 1);
    return this.exists ? [allowance] : [...this.add(writer, 0), allowance];
  }

  /** Moves an amount from the writer's share to that of `receiver`. Throws like `take`. */
  give(writer: string, amount: number, receiver: string): Edit[] {
    const edits = this.#spend(writer, amount, '>', receiver);
    // A gift to oneself is checked, but not written. Its line would be the mark of takes that have already happened.
    return receiver === writer ? [] : edits;
  }

  /** Gives away all that the writer holds. That includes closed generations, which may be opened again when it is gone. */
  handOver(writer: string, receiver: string): Edit[] {
    return [...this.#generations.values()].flatMap((generation) => {
      const line: Line = { generation: generation.number, writer, sign: '>', other: receiver };
      return this.#transfer(line, balanceIn(generation, writer));
    });
  }

  /** Moves the whole share of `lost` to the writer. Whatever `lost` has spent unseen becomes an overdraft. */
  reclaim(writer: string, lost: string): Edit[] {
    return this.#open.flatMap((generation) => {
      const line: Line = { generation: generation.number, writer, sign: '<', other: lost };
      return this.#transfer(line, shareIn(generation, lost));
    });
  }

  /** Pays as much of the debtor's debt as the writer's balance allows, so that the shares add up to the amount again. */
  pay(writer: string, debtor: string): Edit[] {
    return this.#open.flatMap((generation) => {
      const line: Line = { generation: generation.number, writer, sign: '!', other: debtor };
      return this.#transfer(line, least(balanceIn(generation, writer), debtIn(generation, debtor)));
    });
  }

  /** Like `pay`, for a replaced member from which too much was reclaimed. It is a gift, so no overdraft stays on record. */
  refund(writer: string, replaced: string): Edit[] {
    return this.#open.flatMap((generation) => {
      const line: Line = { generation: generation.number, writer, sign: '>', other: replaced };
      return this.#transfer(line, least(balanceIn(generation, writer), debtIn(generation, replaced)));
    });
  }

  /** Raises a line between two shareholders, by at most a safe integer. There is no edit if nothing would move. */
  #transfer(line: Line, amount: bigint): Edit[] {
    if (amount <= 0n || line.writer === line.other) return [];
    return [this.#edit(line, Number(least(amount, BigInt(Number.MAX_SAFE_INTEGER))))];
  }

  /** Lowers the writer's share by a take or a gift, in the oldest open generation first. Throws like `take`. */
  #spend(writer: string, amount: number, sign: '-' | '>', other: string): Edit[] {
    let unspent = BigInt(checkedAmount(amount));
    const edits: Edit[] = [];
    for (const generation of this.#open) {
      const part = least(unspent, shareIn(generation, writer));
      if (part > 0n) edits.push(this.#edit({ generation: generation.number, writer, sign, other }, Number(part)));
      unspent -= part;
    }
    // `unspent` would not do as the test, because the parts leave out the writer's charge.
    if (amount > this.shareOf(writer)) throw this.shortage(writer, amount);
    return edits;
  }

  /**
   * Returns the error for a shareholder that wants more than its share: `SoldOut` if the whole stock is too small, and
   * otherwise `ShareTooSmall`. With `isFenced`, the shareholder may use none of its share.
   */
  shortage(shareholder: string, wanted: number, isFenced = false): HearsayError {
    const left = Number(this.amount);
    const share = isFenced ? 0 : Number(this.shareOf(shareholder));
    const facts = { ...placeOfStock(this.#map), wanted, left, share };
    const start = `Cannot take ${wanted} of ${nameOf(this.#map)}`;
    const state = this.exists ? `has ${left} left` : 'does not exist';
    if (left < wanted) return new HearsayError('SoldOut', `${start}: the stock ${state}.`, facts);
    const shareholders = this.holders.filter((each) => each !== shareholder && this.shareOf(each) > 0n);
    const why = isFenced
      ? 'this replica must catch up with a member before it uses its share.'
      : `this replica's share is ${share}. Other replicas hold the other ${left - share}.`;
    return new HearsayError('ShareTooSmall', `${start}: ${why}`, { ...facts, holders: shareholders });
  }

  /** Returns the edit that raises the line by `amount`. */
  #edit(line: Line, amount: number): Edit {
    return addToCounter(linePath(this.#map, line), amount);
  }
}

function nameOf(map: Path): string {
  const { key, fields } = placeOfStock(map);
  return JSON.stringify([key, ...fields].join('.'));
}

/** Names in `Ledger.#sums`. The sum of a writer's lines has the writer's id as its name, which is hexadecimal. */
const EVERYTHING = '*';
const TAKEN = '-';
const HAPPENED = '?';
const giftsName = (giver: string, receiver: string): string => `${giver}>${receiver}`;

/** Returns the names of the sums that include the line. */
function sumNamesOf(line: Line): string[] {
  const { writer, sign, other } = line;
  if (isHappened(line)) return [EVERYTHING, writer, HAPPENED];
  if (sign === '-') return [EVERYTHING, writer, TAKEN];
  if (sign === '>') return [EVERYTHING, writer, giftsName(writer, other)];
  return [EVERYTHING, writer];
}

/**
 * Applies the growth of one line to its generation. In a line from a shareholder to itself, the two entries cancel out.
 */
function enterGrowth(generation: Generation, line: Line, growth: bigint): void {
  const { balances, paid } = generation;
  const { writer, sign, other } = line;
  if (isAllowance(line)) {
    generation.allowances += growth;
    generation.allowsShortfall = generation.allowances > 0n;
  }
  switch (sign) {
    case '+': // The writer has added to its own share, or to that of `other`.
      generation.total += growth;
      raise(balances, other || writer, growth);
      break;
    case '-': // The writer has taken.
      generation.total -= growth;
      raise(balances, writer, -growth);
      break;
    case '>': // The writer has given to `other`.
      raise(balances, writer, -growth);
      raise(balances, other, growth);
      break;
    case '<': // The writer has reclaimed from `other`.
      raise(balances, writer, growth);
      raise(balances, other, -growth);
      break;
    case '!': // The writer has paid a debt of `other`.
      raise(balances, writer, -growth);
      raise(balances, other, growth);
      raise(paid, other, growth);
      break;
  }
}

/** Throws `InvalidAmount` unless the amount is a safe integer and not negative. */
export function checkedAmount(amount: number): number {
  if (Number.isSafeInteger(amount) && amount >= 0) return amount;
  const text = `An amount of stock must be a whole number from 0 to 2^53 − 1, not ${String(amount)}.`;
  throw new HearsayError('InvalidAmount', text, { amount: String(amount) });
}
