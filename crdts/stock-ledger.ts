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
 * A delete closes the open *generation* and leaves the ledger as it is, because a holder that is cut off may still take
 * from it. Opening that generation again restores the exact amount, however often that is done. An addition after a
 * delete begins the next generation, at zero. An addition that has not seen the delete cancels it.
 *
 * Source: Balegas et al., *Extending eventually consistent cloud databases for enforcing numeric invariants* (2015).
 * Generations, reclaiming and overdrafts are our additions.
 */
import { readStored } from './corruption.ts';
import { HearsayError, overLimit } from './error.ts';
import { endOfPrefix, type Path } from './path.ts';
import type { Entry } from './record.ts';
import type { Edit } from './records.ts';
import { GENERATION_MAX, type Line, linePath, openPath, stockPrefix, stockRecordAt } from './stock-path.ts';
import { addToCounter, counterValue } from './types/counter.ts';
import { isOn, turnOn } from './types/toggle.ts';

/** What a ledger is read from. A `Host` is one. */
export interface LedgerSource {
  scan(start: Path, end: Path): Iterable<readonly [Path, readonly Entry[]]>;
}

interface Generation {
  readonly number: number;
  isOpen: boolean;
  /** By holder. A share is negative if it is overdrawn, or if a write that raises it has not arrived. */
  readonly shares: Map<string, bigint>;
  /** By holder: the part of its overdraft that others have paid. */
  readonly paid: Map<string, bigint>;
}

const least = (a: bigint, b: bigint): bigint => (a < b ? a : b);
const positive = (amount: bigint): bigint => (amount > 0n ? amount : 0n);
const sumOf = (amounts: Iterable<bigint>): bigint => [...amounts].reduce((sum, each) => sum + each, 0n);

function raise(amounts: Map<string, bigint>, holder: string, amount: bigint): void {
  amounts.set(holder, (amounts.get(holder) ?? 0n) + amount);
}

const amountIn = ({ shares }: Generation): bigint => positive(sumOf(shares.values()));

/** After an overdraft, the other shares add up to more than there is. */
const shareIn = (generation: Generation, holder: string): bigint =>
  least(positive(generation.shares.get(holder) ?? 0n), amountIn(generation));

/** The state of one stock at one moment. Its operations return edits, and change nothing. */
export class Ledger {
  readonly #map: Path;
  /** Oldest first. There are several only if a stock was created again while its delete was undone. */
  readonly #open: readonly Generation[];
  readonly #lastGeneration: number;

  /** Reads the stock in the map at `map`. Throws `RecordDamaged`. */
  constructor(source: LedgerSource, map: Path) {
    const generations = new Map<number, Generation>();
    const start = stockPrefix(map);
    for (const [path, entries] of source.scan(start, endOfPrefix(start))) {
      const record = stockRecordAt(path);
      if (record?.map !== map) continue;
      const { generation: number, line } = record;
      const amount = line === null ? 0n : readStored(path, () => counterValue(entries));
      // Nothing else tells that a generation was used, because tombstones are pruned.
      if (line === null ? !isOn(entries, 0) : amount === 0n) continue;
      const generation = generations.get(number) ?? { number, isOpen: false, shares: new Map(), paid: new Map() };
      generations.set(number, generation);
      if (line === null) generation.isOpen = true;
      else enter(generation, line, amount);
    }
    const all = [...generations.values()].sort((a, b) => a.number - b.number);
    this.#map = map;
    this.#open = all.filter(({ isOpen }) => isOpen);
    this.#lastGeneration = all.at(-1)?.number ?? 0;
  }

  get exists(): boolean {
    return this.#open.length > 0;
  }

  /** What is left in all shares together. */
  get amount(): bigint {
    return sumOf(this.#open.map(amountIn));
  }

  /** The holders that the open generations name, sorted. */
  get holders(): string[] {
    return [...new Set(this.#open.flatMap(({ shares }) => [...shares.keys()]))].sort();
  }

  /** What this holder may take or give. */
  shareOf(holder: string): bigint {
    return sumOf(this.#open.map((generation) => shareIn(generation, holder)));
  }

  /** How far this holder's share is below zero. It is an overdraft only if the replica has all causes of its events. */
  debtOf(holder: string): bigint {
    return sumOf(this.#open.map(({ shares }) => positive(-(shares.get(holder) ?? 0n))));
  }

  /** The part of this holder's overdraft that others have paid. */
  paidFor(holder: string): bigint {
    return sumOf(this.#open.map(({ paid }) => paid.get(holder) ?? 0n));
  }

  /** Adds to the share of `receiver`. An amount of 0 only makes the stock exist. Throws `InvalidAmount`. */
  add(writer: string, amount: number, receiver = writer): Edit[] {
    const generation = this.#open.at(-1)?.number ?? this.#lastGeneration + 1;
    if (generation > GENERATION_MAX)
      throw overLimit('InvalidAmount', 'The number of deletes of this stock', GENERATION_MAX, 'use another key');
    const edits = [turnOn(openPath(this.#map, generation), 0)];
    if (checkedAmount(amount) === 0) return edits;
    edits.push(this.#edit({ generation, writer, sign: '+', other: '' }, amount));
    if (receiver !== writer) edits.push(this.#edit({ generation, writer, sign: '>', other: receiver }, amount));
    return edits;
  }

  /** Takes from the writer's share. Throws `SoldOut`, `ShareTooSmall` or `InvalidAmount`. */
  take(writer: string, amount: number): Edit[] {
    return this.#spend(writer, amount, { writer, sign: '-', other: '' });
  }

  /** Moves an amount from the writer's share to that of `receiver`. Throws like `take`. */
  give(writer: string, amount: number, receiver: string): Edit[] {
    const edits = this.#spend(writer, amount, { writer, sign: '>', other: receiver });
    return receiver === writer ? [] : edits;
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

  #transfers(writer: string, sign: Line['sign'], other: string, amountOf: (each: Generation) => bigint): Edit[] {
    return this.#open.flatMap((each) => {
      const amount = Number(least(amountOf(each), BigInt(Number.MAX_SAFE_INTEGER)));
      return amount > 0 && writer !== other ? this.#edit({ generation: each.number, writer, sign, other }, amount) : [];
    });
  }

  #spend(holder: string, amount: number, line: Omit<Line, 'generation'>): Edit[] {
    let left = BigInt(checkedAmount(amount));
    const edits: Edit[] = [];
    for (const generation of this.#open) {
      const part = least(left, shareIn(generation, holder));
      if (part > 0n) edits.push(this.#edit({ ...line, generation: generation.number }, Number(part)));
      left -= part;
    }
    if (left > 0n) throw this.shortage(holder, amount);
    return edits;
  }

  /** Returns the error for a holder that wants more than its share. */
  shortage(holder: string, wanted: number): HearsayError {
    const [left, share] = [Number(this.amount), Number(this.shareOf(holder))];
    if (left < wanted)
      return new HearsayError('SoldOut', `Cannot take ${wanted}: the stock has ${left} left.`, { wanted, left, share });
    const holders = this.holders.filter((each) => each !== holder && this.shareOf(each) > 0n);
    const text = `Cannot take ${wanted}: this replica's share is ${share}. Other replicas hold the other ${left - share}.`;
    return new HearsayError('ShareTooSmall', text, { wanted, left, share, holders });
  }

  #edit(line: Line, amount: number): Edit {
    return addToCounter(linePath(this.#map, line), amount);
  }
}

function enter({ shares, paid }: Generation, { writer, sign, other }: Line, amount: bigint): void {
  const gain = sign === '+' || sign === '<' ? amount : -amount;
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
