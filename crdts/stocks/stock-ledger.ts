/**
 * A stock is a counter that never falls below zero. Its amount is divided into *shares*, one per *holder*, and a holder
 * takes or gives only from its own. So it needs to ask nobody:
 *
 *     A: add 3, give 1 to B        A's share: 2, B's share: 1
 *     A: take 2 │ B: take 1        both succeed during a partition; nobody can take a fourth
 *
 * The ledger is a set of counters that only grow (stock-path.ts). All that lowers a share is written by its own holder,
 * so a replica that lacks other holders' writes can only underestimate its share. Records may arrive in any order.
 *
 * Two things break that rule: reclaiming the share of a lost holder, and a holder that runs twice or has forgotten its
 * own writes. Its share can then fall below zero. That is an *overdraft*, and the ledger keeps it on record.
 *
 * A generation can give up the guarantee, and *allow a shortfall*. A take that has already happened then needs no share.
 * The other holders pay the debt, and only a negative sum of all shares is reported.
 *
 * A delete closes the open *generation* and leaves the ledger as it is, because a holder that is cut off may still take
 * from it. Opening that generation again restores the exact amount, however often that is done. An addition after a
 * delete begins the next generation, at zero. An addition that has not seen the delete cancels it.
 *
 * Source: Balegas et al., *Extending eventually consistent cloud databases for enforcing numeric invariants* (2015).
 * Generations, reclaiming, overdrafts and shortfalls are our additions.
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
  isTransfer,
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

interface Generation {
  readonly number: number;
  isOpen: boolean;
  allowsShortfall: boolean;
  /** The sum of `shares`. */
  total: bigint;
  /** By holder, without empty shares. A share is negative if it is overdrawn, or if a write that raises it has not arrived. */
  readonly shares: Map<string, bigint>;
  /** By holder: the part of its overdraft that others have paid. */
  readonly paid: Map<string, bigint>;
}

const least = (a: bigint, b: bigint): bigint => (a < b ? a : b);
const positive = (amount: bigint): bigint => (amount > 0n ? amount : 0n);

function sumOf(amounts: Iterable<bigint>): bigint {
  let sum = 0n;
  for (const amount of amounts) sum += amount;
  return sum;
}

function raise(amounts: Map<string, bigint>, holder: string, amount: bigint): void {
  const sum = (amounts.get(holder) ?? 0n) + amount;
  if (sum === 0n) amounts.delete(holder);
  else amounts.set(holder, sum);
}

const amountIn = ({ total }: Generation): bigint => positive(total);

/** After an overdraft, the other shares add up to more than there is. */
const shareIn = (generation: Generation, holder: string): bigint =>
  least(positive(generation.shares.get(holder) ?? 0n), amountIn(generation));

export type Totals = Pick<Ledger, 'exists' | 'amount' | 'happened' | 'allowsShortfall'>;

/** The state of one stock. Its operations return edits, and change nothing. */
export class Ledger {
  readonly #map: Path;
  readonly #generations = new Map<number, Generation>();
  readonly #lines = new Map<Path, { readonly line: Line; amount: bigint }>();
  /** Sums of lines in all generations: of each writer, of each pair's gifts, of all takes, of those that had happened, and of everything. */
  readonly #sums = new Map<string, bigint>();
  /** By holder: the lines of others that have raised its share. */
  readonly #gifts = new Map<string, Set<Path>>();
  /** Undefined after a change. */
  #charges: Map<string, bigint> | undefined;
  /** Oldest first. There are several only if a stock was created again while its delete was undone. */
  #open: readonly Generation[] = [];

  /** Reads the stock in the map at `map`. Throws `RecordDamaged`. */
  constructor(source: LedgerSource, map: Path) {
    this.#map = map;
    const start = stockPrefix(map);
    for (const [path, entries] of source.scan(start, endOfPrefix(start))) this.update(path, entries);
  }

  /** Takes in the current dots of one record. Throws `RecordDamaged`, and then changes nothing. */
  update(path: Path, entries: readonly Entry[]): void {
    this.#charges = undefined;
    let known = this.#lines.get(path);
    if (known === undefined) {
      const record = stockRecordAt(path);
      if (record?.map !== this.#map) return;
      if (record.line === null) return this.#setOpen(record.generation, isOn(entries, 0));
      this.#lines.set(path, (known = { line: record.line, amount: 0n }));
      const { writer, sign, other } = record.line;
      if (other !== '' && other !== writer && sign !== '<')
        this.#gifts.set(other, (this.#gifts.get(other) ?? new Set<Path>()).add(path));
    }
    const amount = readStored(path, () => counterValue(entries));
    const [{ line }, growth] = [known, amount - known.amount];
    known.amount = amount;
    if (growth === 0n) return;
    enter(this.#generation(line.generation), line, growth);
    for (const name of sumsOf(line)) raise(this.#sums, name, growth);
  }

  /** Returns the totals as they would be with these records. The cost does not grow with the holders. Throws `RecordDamaged`. */
  totalsWith(records: Iterable<readonly [Path, readonly Entry[]]>): Totals {
    const copy = new Ledger({ scan: () => [] }, this.#map);
    for (const [number, each] of this.#generations)
      copy.#generations.set(number, { ...each, shares: new Map(), paid: new Map() });
    copy.#open = this.#open.map(({ number }) => copy.#generation(number));
    copy.#sums.set(HAPPENED, this.happened);
    for (const [path, entries] of records) {
      const known = copy.#lines.get(path) ?? this.#lines.get(path);
      if (known !== undefined) copy.#lines.set(path, { ...known });
      copy.update(path, entries);
    }
    return copy;
  }

  #generation(number: number): Generation {
    const generation = this.#generations.get(number) ?? {
      number,
      isOpen: false,
      allowsShortfall: false,
      total: 0n,
      shares: new Map(),
      paid: new Map(),
    };
    this.#generations.set(number, generation);
    return generation;
  }

  #setOpen(number: number, isOpen: boolean): void {
    this.#generation(number).isOpen = isOpen;
    this.#open = [...this.#generations.values()].filter((each) => each.isOpen).sort((a, b) => a.number - b.number);
  }

  /** Only its lines tell that a closed generation was used, because tombstones are pruned. */
  get #lastGeneration(): number {
    let last = 0;
    for (const { line, amount } of this.#lines.values()) if (amount !== 0n) last = Math.max(last, line.generation);
    return last;
  }

  get exists(): boolean {
    return this.#open.length > 0;
  }

  /** The paths of the flags of the open generations. */
  get openPaths(): Path[] {
    return this.#open.map(({ number }) => openPath(this.#map, number));
  }

  /** Returns the paths of the lines by which others have raised this holder's share, in path order. */
  giftsTo(holder: string): Path[] {
    return [...(this.#gifts.get(holder) ?? [])].sort();
  }

  isOpen(generation: number): boolean {
    return this.#generations.get(generation)?.isOpen === true;
  }

  /** What is left in all shares together. */
  get amount(): bigint {
    return positive(this.#net);
  }

  /** The shortfall of one open generation lowers the amount of the others. An overdraft does not. */
  get #net(): bigint {
    return sumOf(this.#open.map((each) => (each.allowsShortfall ? each.total : amountIn(each))));
  }

  /** The generation that an addition opens if the stock does not exist. */
  get nextGeneration(): number {
    return this.#lastGeneration + 1;
  }

  /** What `add` needs to bring the stock up to `amount`. An addition first covers what was taken beyond the stock. */
  lackingFor(amount: number): bigint {
    const last = this.#open.at(-1);
    const overdraft = last?.allowsShortfall === false ? positive(-last.total) : 0n;
    return BigInt(amount) >= this.amount ? BigInt(amount) - this.#net + overdraft : 0n;
  }

  /** The holders that have a share or an overdraft in an open generation, sorted. */
  get holders(): string[] {
    return [...new Set(this.#open.flatMap(({ shares, paid }) => [...shares.keys(), ...paid.keys()]))].sort();
  }

  /** What this holder may take or give. */
  shareOf(holder: string): bigint {
    this.#charges ??= this.#chargesNow();
    return least(this.#heldBy(holder) - (this.#charges.get(holder) ?? 0n), this.amount);
  }

  #heldBy(holder: string): bigint {
    return sumOf(this.#open.map((generation) => shareIn(generation, holder)));
  }

  /**
   * No line pays the shortfall of one open generation from another. It is charged to the holders in the order of their ids
   * instead, so that the shares add up to the amount.
   */
  #chargesNow(): Map<string, bigint> {
    const charges = new Map<string, bigint>();
    let rest = this.amount === 0n ? 0n : sumOf(this.#open.map(amountIn)) - this.#net;
    for (const holder of rest === 0n ? [] : this.holders) {
      const charge = least(rest, this.#heldBy(holder));
      raise(charges, holder, charge);
      rest -= charge;
    }
    return charges;
  }

  /** How far this holder's share is below zero. It is an overdraft only if the replica has all causes of its events. */
  debtOf(holder: string): bigint {
    return sumOf(this.#open.map(({ shares }) => positive(-(shares.get(holder) ?? 0n))));
  }

  /** What this holder has spent twice, and how much of that others have not paid. Debts are normal where a shortfall is allowed. */
  overdraftOf(holder: string): { readonly total: bigint; readonly unpaid: bigint } {
    const strict = this.#open.filter(({ allowsShortfall }) => !allowsShortfall);
    const unpaid = sumOf(strict.map(({ shares }) => positive(-(shares.get(holder) ?? 0n))));
    return { total: unpaid + sumOf(strict.map(({ paid }) => paid.get(holder) ?? 0n)), unpaid };
  }

  get allowsShortfall(): boolean {
    return this.#open.at(-1)?.allowsShortfall === true;
  }

  /** Like `allowsShortfall`, for a generation that may be closed. */
  allowsShortfallIn(generation: number): boolean {
    return this.#generations.get(generation)?.allowsShortfall === true;
  }

  /** How much more was taken than added, where that is allowed. */
  get shortfall(): bigint {
    return positive(-this.#net);
  }

  /** Whether this holder has a share, also in a closed generation. */
  isHeldBy(holder: string): boolean {
    return [...this.#generations.values()].some(({ shares }) => (shares.get(holder) ?? 0n) > 0n);
  }

  /** The holder's share in one generation, open or not. It is negative if it is overdrawn. */
  balanceOf(holder: string, generation: number): bigint {
    return this.#generations.get(generation)?.shares.get(holder) ?? 0n;
  }

  /** These five are sums of lines in all generations, so they only grow. */
  get volume(): bigint {
    return this.#sums.get(EVERYTHING) ?? 0n;
  }

  get taken(): bigint {
    return this.#sums.get('-') ?? 0n;
  }

  /** The part of `taken` that had already happened. */
  get happened(): bigint {
    return this.#sums.get(HAPPENED) ?? 0n;
  }

  writtenBy(holder: string): bigint {
    return this.#sums.get(holder) ?? 0n;
  }

  givenBy(giver: string, receiver: string): bigint {
    return this.#sums.get(`${giver}>${receiver}`) ?? 0n;
  }

  /** Adds to the share of `receiver`. An amount of 0 only makes the stock exist. Throws `InvalidAmount`. */
  add(writer: string, amount: number, receiver = writer): Edit[] {
    const generation = this.#open.at(-1)?.number ?? this.nextGeneration;
    if (generation > GENERATION_MAX)
      throw overLimit('InvalidAmount', 'The number of deletes of this stock', GENERATION_MAX, 'use another key');
    const edits = [turnOn(openPath(this.#map, generation), 0)];
    if (checkedAmount(amount) === 0) return edits;
    // One line, because an addition and a gift could arrive apart, and the writer would seem to have a share.
    return [
      ...edits,
      this.#edit({ generation, writer, sign: '+', other: receiver === writer ? '' : receiver }, amount),
    ];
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
    return [
      this.#edit({ generation, writer, sign: '-', other: '' }, amount),
      this.#edit({ generation, writer, sign: '>', other: writer }, amount),
    ];
  }

  /** It creates the stock if needed. Throws `InvalidAmount`. */
  allowShortfall(writer: string): Edit[] {
    if (this.allowsShortfall) return [];
    const generation = this.#open.at(-1)?.number ?? this.nextGeneration;
    const allowance = this.#edit({ generation, writer, sign: '<', other: writer }, 1);
    return this.exists ? [allowance] : [...this.add(writer, 0), allowance];
  }

  /** Moves an amount from the writer's share to that of `receiver`. Throws like `take`. */
  give(writer: string, amount: number, receiver: string): Edit[] {
    const edits = this.#spend(writer, amount, '>', receiver);
    return receiver === writer ? [] : edits;
  }

  /** Gives away all that the writer holds. That includes closed generations, which may be opened again when it is gone. */
  handOver(writer: string, receiver: string): Edit[] {
    return this.#transfers(writer, '>', receiver, ({ shares }) => shares.get(writer) ?? 0n, [
      ...this.#generations.values(),
    ]);
  }

  /** Moves the whole share of `lost` to the writer. Whatever `lost` has spent unseen becomes an overdraft. */
  reclaim(writer: string, lost: string): Edit[] {
    return this.#transfers(writer, '<', lost, (generation) => shareIn(generation, lost));
  }

  /** Pays as much of the debtor's overdraft as the writer's share allows, so that the shares add up to the amount again. */
  pay(writer: string, debtor: string): Edit[] {
    return this.#transfers(writer, '!', debtor, ({ shares }) =>
      least(positive(shares.get(writer) ?? 0n), positive(-(shares.get(debtor) ?? 0n))),
    );
  }

  #transfers(
    writer: string,
    sign: Line['sign'],
    other: string,
    amountOf: (each: Generation) => bigint,
    generations = this.#open,
  ): Edit[] {
    return generations.flatMap((each) => {
      const amount = Number(least(amountOf(each), BigInt(Number.MAX_SAFE_INTEGER)));
      return amount > 0 && writer !== other ? this.#edit({ generation: each.number, writer, sign, other }, amount) : [];
    });
  }

  #spend(holder: string, amount: number, sign: Line['sign'], other: string): Edit[] {
    let left = BigInt(checkedAmount(amount));
    const edits: Edit[] = [];
    for (const generation of this.#open) {
      const part = least(left, shareIn(generation, holder));
      if (part > 0n)
        edits.push(this.#edit({ generation: generation.number, writer: holder, sign, other }, Number(part)));
      left -= part;
    }
    if (amount > this.shareOf(holder)) throw this.shortage(holder, amount);
    return edits;
  }

  /** Returns the error for a holder that wants more than its share. With `isFenced`, it may use none of that. */
  shortage(holder: string, wanted: number, isFenced = false): HearsayError {
    const [left, share] = [Number(this.amount), isFenced ? 0 : Number(this.shareOf(holder))];
    const facts = { ...placeOfStock(this.#map), wanted, left, share };
    const start = `Cannot take ${wanted} of ${nameOf(this.#map)}`;
    const state = this.exists ? `has ${left} left` : 'does not exist';
    if (left < wanted) return new HearsayError('SoldOut', `${start}: the stock ${state}.`, facts);
    const holders = this.holders.filter((each) => each !== holder && this.shareOf(each) > 0n);
    const why = isFenced
      ? 'this replica must catch up with a member before it uses its share.'
      : `this replica's share is ${share}. Other replicas hold the other ${left - share}.`;
    return new HearsayError('ShareTooSmall', `${start}: ${why}`, { ...facts, holders });
  }

  #edit(line: Line, amount: number): Edit {
    return addToCounter(linePath(this.#map, line), amount);
  }
}

function nameOf(map: Path): string {
  const { key, fields } = placeOfStock(map);
  return JSON.stringify([key, ...fields].join('.'));
}

const [EVERYTHING, HAPPENED] = ['*', '?'];

/** Returns the names of the sums that include the line. */
function sumsOf(line: Line): string[] {
  const { writer, sign, other } = line;
  if (isHappened(line)) return [EVERYTHING, writer, HAPPENED];
  if (sign === '-') return [EVERYTHING, writer, '-'];
  return sign === '>' ? [EVERYTHING, writer, `${writer}>${other}`] : [EVERYTHING, writer];
}

function enter(generation: Generation, line: Line, amount: bigint): void {
  const [{ shares, paid }, { writer, sign, other }] = [generation, line];
  if (isAllowance(line)) generation.allowsShortfall = amount > 0n;
  if (!isTransfer({ sign })) generation.total += sign === '+' ? amount : -amount;
  if (sign === '+') return raise(shares, other || writer, amount);
  const gain = sign === '<' ? amount : -amount;
  raise(shares, writer, gain);
  if (other !== '') raise(shares, other, -gain);
  if (sign === '!') raise(paid, other, amount);
}

/** Throws `InvalidAmount` unless the amount is a safe integer and not negative. */
export function checkedAmount(amount: number): number {
  if (Number.isSafeInteger(amount) && amount >= 0) return amount;
  const text = `An amount of stock must be a whole number from 0 to 2^53 − 1, not ${String(amount)}.`;
  throw new HearsayError('InvalidAmount', text, { amount: String(amount) });
}
