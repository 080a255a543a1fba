/**
 * A seeded model of a stock on the real `Ledger`: three members and a leaf with two tabs. Records arrive one by one, in
 * any order, repeatedly or only at the end, which covers every partition. Each safeguard has a mutant that must be caught.
 */
import { expect, test } from 'vitest';
import type { Edit } from '../../../crdts/records/records.ts';
import { keyPrefix, type Path, typed } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { Ledger } from '../../../crdts/stocks/stock-ledger.ts';
import { type Line, openPath, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { addToCounter, counterValue } from '../../../crdts/types/counter.ts';
import { turnOn } from '../../../crdts/types/toggle.ts';
import { Random } from '../../../src/testing/kit/random.ts';
import { actorOf } from '../../support/arbitraries.ts';
import { isDefaultSeed, runs, SEED } from '../../support/effort.ts';

const MUTANTS = [
  'a write is sent before it is durable',
  'a request names an amount instead of a total',
  'the leader does not check the take of a tab',
  'a member does not check the share of a leaf',
  'the undo of an addition subtracts it',
  'a copy that was erased spends before it has caught up',
] as const;
/** These may overdraw. */
type Accident = 'a disk is rolled back' | 'a live holder is reclaimed';
type Fault = (typeof MUTANTS)[number] | Accident;

const MAP = typed(keyPrefix('teapot'), 'map');
const MEMBERS = ['a', 'b', 'c'];
const LEAF = 'd';

/** One chain of a line, or a flag, whose `amount` is 1 or 0. Each run of a holder has its own chains. */
interface Version {
  readonly path: Path;
  readonly run: number;
  readonly time: number;
  readonly amount: number;
}
type Disk = Map<string, Version>;

const DOT = { actor: actorOf(1), n: 1 };
const entriesOf = ({ decide }: Edit): Entry[] => [{ ...DOT, time: 0, ...decide([], DOT) } as Entry];
const amountOf = (edit: Edit): number => Number(counterValue(entriesOf(edit)));
const lineAt = (path: Path): Line | null => stockRecordAt(path)?.line ?? null;

function ledgerOf(disk: Disk): Ledger {
  const sums = new Map<Path, number>();
  for (const { path, amount } of disk.values()) sums.set(path, (sums.get(path) ?? 0) + amount);
  const records = Array.from(sums, ([path, sum]): [Path, Entry[]] => [
    path,
    sum === 0 ? [] : entriesOf(lineAt(path) ? addToCounter(path, sum) : turnOn(path, 0)),
  ]);
  return new Ledger({ scan: () => records }, MAP);
}

function join(disk: Disk, version: Version): void {
  const name = version.path + version.run;
  if (version.time > (disk.get(name)?.time ?? 0)) disk.set(name, version);
}

class Model {
  readonly disks = new Map([...MEMBERS, LEAF].map((holder): [string, Disk] => [holder, new Map()]));
  /** All versions that have left their writer. */
  readonly sent: Version[] = [];
  readonly totals = { added: 0, taken: 0 };
  readonly #random: Random;
  readonly #fault: Fault | undefined;
  readonly #runs = new Map<string, number>();
  readonly #requests: { giver: string; asker: string; amount: number; total: bigint; given: number }[] = [];
  /** The leaf's batches that are not validated yet, and the compensating writes that it has yet to get. */
  readonly #uploads: Edit[][] = [];
  readonly #compensations: Edit[] = [];
  /** The leaf's lines as members have accepted them. */
  readonly #accepted: Disk = new Map();
  #tab: Disk = new Map();
  #backup: Disk = new Map();
  readonly #fenced = new Set<string>();
  #time = 0;

  constructor(seed: number, fault?: Fault) {
    this.#random = new Random(seed);
    this.#fault = fault;
  }

  disk(holder: string): Disk {
    return this.disks.get(holder) as Disk;
  }

  #apply(disk: Disk, holder: string, edit: Edit, sign = 1): Version {
    const { path } = edit;
    const run = lineAt(path) ? (this.#runs.get(holder) ?? 0) : 0;
    const amount = lineAt(path) ? (disk.get(path + run)?.amount ?? 0) + sign * amountOf(edit) : Math.max(0, sign);
    const version = { path, run, time: ++this.#time, amount };
    join(disk, version);
    return version;
  }

  #publish(disk: Disk, holder: string, edits: readonly Edit[]): void {
    for (const edit of edits) {
      this.sent.push(this.#apply(disk, holder, edit));
      const sign = lineAt(edit.path)?.sign;
      if (sign === '+') this.totals.added += amountOf(edit);
      if (sign === '-') this.totals.taken += amountOf(edit);
    }
  }

  write(holder: string, edits: readonly Edit[]): void {
    if (holder !== LEAF) return this.#publish(this.disk(holder), holder, edits);
    for (const edit of edits) this.#apply(this.disk(LEAF), LEAF, edit);
    this.#uploads.push([...edits]);
  }

  #spendable(holder: string, disk = this.disk(holder)): number {
    return this.#fenced.has(holder) ? 0 : Number(ledgerOf(disk).shareOf(holder));
  }

  #restart(holder: string, disk: Disk): void {
    this.disks.set(holder, new Map(disk));
    this.#runs.set(holder, ++this.#time);
  }

  step(): void {
    const random = this.#random;
    const [holder, other, member] = [
      random.pick([...MEMBERS, LEAF]),
      random.pick([...MEMBERS, LEAF]),
      random.pick(MEMBERS),
    ];
    const amount = 1 + random.int(3);
    const ledger = (): Ledger => ledgerOf(this.disk(holder));
    const actions = {
      add: () =>
        this.write(holder, ledger().add(holder, amount, holder === LEAF && random.chance(0.7) ? member : holder)),
      take: () => this.#spendable(holder) >= amount && this.write(holder, ledger().take(holder, amount)),
      deliver: () => this.sent.length > 0 && this.#deliver(holder, random.pick(this.sent.slice(-12))),
      ask: () => {
        const total = ledger().givenBy(other, holder) + BigInt(amount);
        if (other !== holder) this.#requests.push({ giver: other, asker: holder, amount, total, given: 0 });
      },
      serve: () => this.#requests.length > 0 && this.#serve(random.pick(this.#requests)),
      validate: () => this.validate(random.chance(0.3)),
      correct: () => this.correct(),
      refreshTab: () => (this.#tab = new Map(this.disk(LEAF))),
      takeInTab: () => this.#takeInTab(amount),
      crash: () => this.#crash(member, amount),
      toggle: () =>
        this.sent.push(this.#apply(this.disk(member), member, turnOn(openPath(MAP, 1), 0), random.pick([1, 1, -1]))),
      undo: () => this.#undoAddition(member, amount),
      move: () => this.#move(member),
      catchUp: () => this.catchUp(holder),
      accident: () => this.#haveAccident(other),
    };
    const weights = {
      add: 2,
      take: 8,
      deliver: 12,
      ask: 3,
      serve: 5,
      validate: 3,
      correct: 1,
      refreshTab: 1,
      takeInTab: 3,
    };
    actions[random.weighted({ ...weights, crash: 1, toggle: 0.5, undo: 1, move: 0.5, catchUp: 1, accident: 2 })]();
    if (!this.#fault?.match(/rolled back|reclaimed/) && this.totals.taken > this.totals.added)
      throw new Error('oversold');
  }

  #deliver(holder: string, version: Version): void {
    if (holder !== LEAF || lineAt(version.path)?.writer !== LEAF) join(this.disk(holder), version);
  }

  catchUp(holder: string): void {
    for (const version of this.sent) this.#deliver(holder, version);
    this.#fenced.delete(holder);
  }

  /** A request stays in the list, so it is repeated and late. */
  #serve(request: { giver: string; asker: string; amount: number; total: bigint; given: number }): void {
    const { giver, asker, total } = request;
    const ledger = ledgerOf(this.disk(giver));
    const isNaive = this.#fault === 'a request names an amount instead of a total';
    const gift = Math.min(
      this.#spendable(giver),
      isNaive ? request.amount : Number(total - ledger.givenBy(giver, asker)),
    );
    if (gift <= 0) return;
    this.write(giver, ledger.give(giver, gift, asker));
    // A refused or forgotten gift is made again.
    if (giver !== LEAF && (isNaive || !this.#fault) && (request.given += gift) > request.amount)
      throw new Error('given twice');
  }

  /** The member has what the leaf had seen, because it postpones the batch until then. */
  validate(isRefusedByRule: boolean): boolean {
    const edits = this.#uploads.shift();
    if (edits === undefined) return false;
    const after: Disk = new Map();
    for (const version of this.sent) join(after, version);
    for (const edit of edits) this.#apply(after, LEAF, edit);
    const isBeyond = edits.some(({ path }) => {
      const line = lineAt(path);
      return line !== null && line.sign !== '+' && ledgerOf(after).balanceOf(LEAF, line.generation) < 0n;
    });
    const isAsked = edits.some(({ path }) => lineAt(path)?.sign !== '>');
    const isChecked = this.#fault !== 'a member does not check the share of a leaf';
    if ((isBeyond && isChecked) || (isRefusedByRule && isAsked))
      this.#compensations.push(...edits.filter(({ path }) => lineAt(path)));
    else this.#publish(this.#accepted, LEAF, edits);
    return true;
  }

  correct(): boolean {
    const edit = this.#compensations.shift();
    if (edit !== undefined) this.#apply(this.disk(LEAF), LEAF, edit, -1);
    return edit !== undefined;
  }

  #takeInTab(amount: number): void {
    if (this.#spendable(LEAF, this.#tab) < amount) return;
    const edits = ledgerOf(this.#tab).take(LEAF, amount);
    const isCovered = (edit: Edit): boolean =>
      ledgerOf(this.disk(LEAF)).balanceOf(LEAF, lineAt(edit.path)?.generation ?? 0) >= amountOf(edit);
    if (edits.every(isCovered)) return this.write(LEAF, edits);
    // The tab would hand out the items while the device is offline.
    if (this.#fault === 'the leader does not check the take of a tab') throw new Error('sold twice');
  }

  /** The member crashes in the middle of a gift. */
  #crash(member: string, amount: number): void {
    const durable = new Map(this.disk(member));
    if (this.#fault === 'a write is sent before it is durable' && this.#spendable(member) >= amount)
      this.write(member, ledgerOf(durable).give(member, amount, member === 'a' ? 'b' : 'a'));
    this.#restart(member, durable);
  }

  /** The undo of an addition is a take, and that of a take is an addition. */
  #undoAddition(member: string, amount: number): void {
    const ledger = ledgerOf(this.disk(member));
    if (this.#spendable(member) >= amount) return this.write(member, ledger.take(member, amount));
    if (this.#fault !== 'the undo of an addition subtracts it' || ledger.writtenBy(member) < amount) return;
    this.sent.push(this.#apply(this.disk(member), member, ledger.add(member, amount).at(-1) as Edit, -1));
    this.totals.added -= amount;
  }

  /** The space moves away from a member and back. Its copy is erased and fetched again. */
  #move(member: string): void {
    if (this.#fenced.has(member)) return;
    this.write(member, ledgerOf(this.disk(member)).handOver(member, member === 'a' ? 'b' : 'a'));
    this.#restart(member, new Map());
    if (this.#fault !== 'a copy that was erased spends before it has caught up') this.#fenced.add(member);
  }

  #haveAccident(holder: string): void {
    if (this.#fault === 'a live holder is reclaimed') this.write('a', ledgerOf(this.disk('a')).reclaim('a', holder));
    if (this.#fault !== 'a disk is rolled back' || this.#fenced.has('b')) return;
    if (this.#random.chance(0.4)) this.#backup = new Map(this.disk('b'));
    else this.#restart('b', this.#backup);
  }

  /** Delivers everything, and opens every generation. */
  heal(): Ledger {
    while (this.validate(false) || this.correct());
    for (const path of new Set(this.sent.map((version) => version.path)))
      if (lineAt(path) === null) this.sent.push({ path, run: 0, time: ++this.#time, amount: 1 });
    for (const holder of this.disks.keys()) this.catchUp(holder);
    return ledgerOf(this.disk('a'));
  }
}

const sumOver = (ledger: Ledger, of: (holder: string) => bigint): number =>
  Number(ledger.holders.reduce((sum, holder) => sum + of(holder), 0n));

function run(seed: number, fault?: Fault): { model: Model; ledger: Ledger; debt: number } {
  const model = new Model(seed, fault);
  for (let step = 0; step < 120; step++) model.step();
  const ledger = model.heal();
  return { model, ledger, debt: sumOver(ledger, (holder) => ledger.debtOf(holder)) };
}

function check(seed: number, fault?: Fault): number {
  const { model, ledger, debt } = run(seed, fault);
  const left = model.totals.added - model.totals.taken;
  if (debt > 0) throw new Error(`overdrawn with seed ${seed}`);
  if (sumOver(ledger, (holder) => ledger.shareOf(holder)) !== left) throw new Error(`lost with seed ${seed}`);
  if (ledgerOf(model.disk(LEAF)).amount !== BigInt(left)) throw new Error(`diverged with seed ${seed}`);
  return model.totals.taken;
}

const SEEDS = Array.from({ length: runs(100) }, (_, at) => SEED + at);

test('takes never exceed additions, and no amount is lost', () => {
  expect(SEEDS.reduce((taken, seed) => taken + check(seed), 0)).toBeGreaterThan(2 * SEEDS.length);
});

test.each(MUTANTS)('the model catches it if %s', (mutant) => {
  expect(() => {
    for (let seed = 1; seed <= 1_000; seed++) check(seed, mutant);
  }).toThrow(/^(oversold|overdrawn|lost|given twice|sold twice)/);
});

test.each(['a disk is rolled back', 'a live holder is reclaimed'] as const)(
  'if %s, the overdraft is on record and is paid',
  (accident) => {
    let overdrawnCount = 0;
    for (const seed of SEEDS.slice(0, 40)) {
      const { model, ledger: found, debt } = run(seed, accident);
      overdrawnCount += Number(debt > 0);
      expect(debt).toBeGreaterThanOrEqual(model.totals.taken - model.totals.added);
      for (const payer of [...MEMBERS, LEAF])
        for (const debtor of found.holders) {
          if (payer === LEAF) model.write(LEAF, ledgerOf(model.disk(LEAF)).handOver(LEAF, 'a'));
          model.heal();
          const writer = payer === LEAF ? 'a' : payer;
          model.write(writer, ledgerOf(model.disk(writer)).pay(writer, debtor));
        }
      const ledger = model.heal();
      expect(sumOver(ledger, (holder) => ledger.overdraftOf(holder).total)).toBe(debt);
      expect(sumOver(ledger, (holder) => ledger.shareOf(holder))).toBe(Number(ledger.amount));
    }
    if (isDefaultSeed) expect(overdrawnCount).toBeGreaterThan(0);
  },
);
