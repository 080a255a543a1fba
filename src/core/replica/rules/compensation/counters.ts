/**
 * Reverts refused writes to counters. Read crdts/types/counter.ts first. In short, an actor's additions form a *chain*
 * with running totals. A reset tombstone lists chains with the totals to subtract from them. If several tombstones list
 * one chain, only the greatest totals are subtracted.
 *
 * A *stretch* is the part of a chain between two totals. If Ann adds 5 and then 10, her second addition is the stretch
 * from 5 to 15. The examples show only `plus`. The code treats `minus` in the same way.
 *
 * **A refused addition** cannot be taken out of its chain, because the writer's next totals include it:
 *
 * 1. Ann's chain is at 5. Her leaf adds 10, and sends the total 15.
 * 2. The member refuses that. It stores the 15, and writes a reset tombstone that lists 10. The value is 15 − 10 = 5.
 * 3. ⚑ refusal-once: a second member that refuses the same addition also lists 10. The value is still 5.
 *
 * **A refused reset** has already removed chains on the leaf, and no join brings them back:
 *
 * 1. Ann's chain is at 7. Bob's leaf resets the counter.
 * 2. The member refuses that. It removes Ann's chain too, and starts a chain of its own with 7: a *compensating value*. A note
 *    says that the compensating value stands for the stretch from 0 to 7 of Ann's chain, its *original*.
 *
 * `revert` writes these compensating writes. `settle` adjusts them when concurrent resets and other members' compensating values arrive.
 */
import { Writer } from '../../../../../crdts/encoding/bytes.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import type { Engine } from '../../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../../crdts/encoding/path.ts';
import { type Entry, ofKind, TOMBSTONE, except } from '../../../../../crdts/records/record.ts';
import {
  type Chain,
  chainOf,
  counterValue,
  isCounterPresent,
  readMark,
  type Totals,
} from '../../../../../crdts/types/counter.ts';
import {
  isUndoTombstone,
  readUndoTombstone,
  type Span,
  type Spans,
  spansOf,
  sumOf,
} from '../../../../../crdts/types/counter-undo.ts';
import type { Identity } from '../../../cluster/identity.ts';
import { type CompensatingValue, isSameDot, type Notes, type ChainSegment, type Write } from './compensation-notes.ts';
import type { Change } from '../validation/rule.ts';
import { byDot, COMPENSATION_TIME } from './values.ts';

/** A refused reset of more chains is corrected by one compensating value of their sum. */
const COMPENSATING_VALUES_MAX = 64;

/**
 * A compensating value can be lost to a refused reset too, and is then written once more. Its note names this many of the earlier
 * compensating values, its *forerunners*. A reset that saw only an older one leaves the amount.
 */
const FORERUNNERS_MAX = 16;

const ZERO: Totals = { plus: 0, minus: 0 };

const combined = (a: Totals, b: Totals, combine: (a: number, b: number) => number): Totals => ({
  plus: combine(a.plus, b.plus),
  minus: combine(a.minus, b.minus),
});
const sum = (a: Totals, b: Totals): Totals => combined(a, b, (x, y) => Math.min(x + y, Number.MAX_SAFE_INTEGER));
/** Returns by how much `a` exceeds `b`. It is never negative. */
const excess = (a: Totals, b: Totals): Totals => combined(a, b, (x, y) => Math.max(0, x - y));
const maxOf = (a: Totals, b: Totals): Totals => combined(a, b, Math.max);
const minOf = (a: Totals, b: Totals): Totals => combined(a, b, Math.min);
const sizeOf = ({ plus, minus }: Totals): number => plus + minus;
const lengthOf = ({ from, to }: ChainSegment): Totals => excess(to, from);

/** Notes name a chain by its first dot, which stays the same while the chain grows. */
const firstDotOf = ({ actor, begin }: Chain): Dot => ({ actor, n: begin });

/** The greatest totals of each chain. */
class Chains {
  readonly #byName = new Map<string, Chain>();

  constructor(chains: Iterable<Chain> = []) {
    for (const chain of chains) this.raise(chain, chain);
  }

  has({ actor, begin }: Chain): boolean {
    return this.#byName.has(actor + begin);
  }

  of({ actor, begin }: Pick<Chain, 'actor' | 'begin'>): Totals {
    return this.#byName.get(actor + begin) ?? ZERO;
  }

  raise(chain: Chain, totals: Totals): void {
    this.#byName.set(chain.actor + chain.begin, { ...chain, ...maxOf(this.of(chain), totals) });
  }

  get all(): Chain[] {
    return [...this.#byName.values()];
  }
}

const chainsIn = (entries: readonly Entry[]): Chains => new Chains(ofKind(entries, 'live').map(chainOf));
/** Returns the totals that the tombstones among `entries` subtract from each chain. */
const subtractedIn = (entries: readonly Entry[]): Chains =>
  new Chains(ofKind(entries, TOMBSTONE).flatMap(({ body }) => readMark(body)));

/**
 * An amount that a refused write has removed, and that must be written again. `stretch` is a part of the `original` chain.
 */
type Loss = Pick<CompensatingValue, 'original' | 'generation' | 'forerunners'> & {
  readonly stretch: ChainSegment;
  /** The timestamp of the lost dot. The compensating value keeps it, so that an undo history can tell it from a new addition. */
  readonly time?: number | undefined;
};

export class CounterCompensations {
  readonly #engine: Engine;
  readonly #identity: Identity;
  readonly #notes: Notes;
  readonly #write: Write;

  constructor(engine: Engine, identity: Identity, notes: Notes, write: Write) {
    this.#engine = engine;
    this.#identity = identity;
    this.#notes = notes;
    this.#write = write;
  }

  /**
   * Gives the counter the value that it had `before` a refused write. `added` are the events of that write. The caller
   * has joined its additions and removed the chains that it ends, but has not stored its tombstones. `refused` is the
   * write's last tombstone, if it has one.
   */
  revert(path: Path, before: readonly Entry[], added: readonly Entry[], refused: Dot | null): void {
    const [chainsBefore, subtractedBefore] = [chainsIn(before), subtractedIn(before)];
    const { entries } = this.#engine.read(path);
    const chainsNow = chainsIn(entries);
    const subtracted = new Chains();
    // Subtract the refused additions, on top of what was subtracted already. `settle` needs a note of each stretch.
    for (const chain of chainsIn(added).all) {
      const from = maxOf(chainsBefore.of(chain), subtractedBefore.of(chain));
      subtracted.raise(chain, sum(subtractedBefore.of(chain), excess(chain, from)));
      if (chainsBefore.has(chain))
        this.#notes.addRefusedStretch(path, firstDotOf(chain), { from, to: maxOf(chain, from) });
    }
    // The writer of a refused reset subtracts what that reset lists, so all replicas must. The compensating value needs that too:
    // 1. Ann's chain is at 5. Bob's reset lists that, and is refused. The member writes 5 again.
    // 2. Ann has added 2 meanwhile, so her chain returns with the total 7.
    // 3. Unless her first 5 is subtracted, it counts twice: 7 + 5.
    // The reset cannot have seen more than this member had, so greater totals are ignored.
    for (const chain of subtractedIn(added).all)
      if (chainsBefore.has(chain)) subtracted.raise(chain, minOf(chain, chainsBefore.of(chain)));
    const times = new Map(ofKind(before, 'live').map((entry) => [entry.actor + chainOf(entry).begin, entry.time]));
    // A chain has lost whatever counted before the write and does not count after the compensating write.
    const losses = chainsBefore.all.flatMap((chain) => {
      const from = subtractedBefore.of(chain);
      const stillCounted = excess(chainsNow.of(chain), maxOf(from, subtracted.of(chain)));
      const lost = this.#lossesOf(chain, { from, to: sum(from, excess(excess(chain, from), stillCounted)) });
      return lost.map((loss) => ({ ...loss, time: times.get(chain.actor + chain.begin) }));
    });
    // A chain that begins with the refused write has no accepted addition, so its dot is removed.
    const dropped = ofKind(added, 'live').filter((entry) => !chainsBefore.has(chainOf(entry)));
    // A counter exists only while it has a live dot. So one empty compensating value is written if no dot would be left.
    const wouldVanish = isCounterPresent(before) && !isCounterPresent(except(entries, dropped));
    const kept = losses.filter(({ stretch }, at) => sizeOf(lengthOf(stretch)) > 0 || (wouldVanish && at === 0));
    for (const loss of mergedIfTooMany(kept)) this.#writeAgain(path, loss, refused);
    this.#subtract(path, subtracted.all, dropped);
    this.#writeDifference(path, before, refused);
  }

  /**
   * Undo tombstones can keep an addition from counting twice (crdts/types/counter-undo.ts). Compensating values are plain chains
   * without such tombstones, so their sum may differ from the value of `before`. This writes the difference as a compensating value.
   */
  #writeDifference(path: Path, before: readonly Entry[], refused: Dot | null): void {
    const undo = before.filter(isUndoTombstone).sort(byDot).at(-1);
    if (undo === undefined) return;
    this.settle(path);
    const lost = Number(counterValue(before) - counterValue(this.#engine.read(path).entries));
    if (lost === 0) return;
    const stretch = { from: ZERO, to: sum(ZERO, excess({ plus: lost, minus: -lost }, ZERO)) };
    this.#writeAgain(path, { original: { actor: undo.actor, n: undo.n }, generation: 1, stretch }, refused);
  }

  /**
   * Says which originals the lost `stretch` of `chain` stands for. That is the chain itself, unless it is a compensating value:
   *
   * 1. Member A has written Ann's stretch from 0 to 7 again. A client of A then adds 2, which extends that chain to 9.
   * 2. Another refused reset removes the chain.
   * 3. There are two losses. The 7 still stands for Ann's chain, so that a reset of her chain cancels it. The 2 stands
   *    for the stretch from 7 to 9 of A's chain.
   */
  #lossesOf(chain: Chain, stretch: ChainSegment): Loss[] {
    const original = firstDotOf(chain);
    const compensatingValue = this.#notes.compensatingValueAt(original);
    if (compensatingValue === undefined || compensatingValue.stretch === null)
      return [{ original, generation: 1, stretch }];
    const rewritten = lengthOf(compensatingValue.stretch);
    const start = compensatingValue.stretch.from;
    const inner = { from: sum(start, minOf(stretch.from, rewritten)), to: sum(start, minOf(stretch.to, rewritten)) };
    if (sizeOf(lengthOf(inner)) >= sizeOf(rewritten)) this.#notes.forget(original);
    const forerunners = [
      ...(compensatingValue.forerunners ?? []),
      { ...original, stretch: compensatingValue.stretch },
    ].slice(-FORERUNNERS_MAX);
    return [
      {
        original: compensatingValue.original,
        generation: compensatingValue.generation + 1,
        stretch: inner,
        forerunners,
      },
      { original, generation: 1, stretch: { from: maxOf(stretch.from, rewritten), to: maxOf(stretch.to, rewritten) } },
    ];
  }

  /** Writes the note, and then a new chain with the lost amount. */
  #writeAgain(path: Path, { time, ...loss }: Loss, refused: Dot | null): void {
    this.#notes.describeNextEvents([{ path, refused, ...loss }]);
    const { plus, minus } = lengthOf(loss.stretch);
    this.#write(
      {
        path,
        decide(keep, { n }) {
          const writer = new Writer();
          // This is the stored format of an addition, which `chainOf` reads. The chain begins with this event.
          for (const number of [n, plus, minus]) writer.varint(number);
          return { keep, kind: 'live', body: writer.finish(), expires: 0 };
        },
      },
      time,
    );
  }

  /**
   * Whether the change undoes an addition that was refused. The compensating write has subtracted that addition already, so the
   * undo would subtract it again.
   */
  cancelsRefused({ added }: Change): boolean {
    return added.filter(isUndoTombstone).some((undo) => {
      const { counted, cancelled } = readUndoTombstone(undo);
      if (counted.length > 0 || cancelled[0] === undefined) return false;
      const [actor, n, total, from, to] = cancelled[0];
      const side = total === 0 ? 'plus' : 'minus';
      const segments = this.#notes.segmentsOf({ actor, n });
      return segments.some((refused) => Math.max(from, refused.from[side]) < Math.min(to, refused.to[side]));
    });
  }

  /**
   * Applies resets to the compensating writes that they had not seen, and cancels duplicate compensating values. It is idempotent.
   *
   * ⚑ refusal-follows: a reset must have the effect that it would have had without the refused write.
   *
   * 1. Ann's chain is at 5. Her addition of 10 is refused, so a compensating write lists 10 of her 15.
   * 2. Bob, offline, has reset the counter at 5. His tombstone lists 5.
   * 3. Only the greater of the two is subtracted, so the value would stay 5. This lists 5 + 10, and the value is 0.
   *
   * Likewise, if Ann's 5 has been written again, Bob's tombstone does not list the compensating value. This subtracts the 5 from it.
   *
   * Members A and B may also refuse the same reset, and each may write the 5 again. A member that holds both compensating values cancels
   * one in the step in which they meet, so it never reads 10.
   */
  settle(path: Path): void {
    const { raised, dropped } = this.#settlementOf(this.#engine.read(path).entries, []);
    if (raised.length > 0) this.#subtract(path, raised, dropped);
  }

  /**
   * Returns the change as it will be after `settle`, for the rules to validate. Writes nothing.
   *
   * 1. A reset of Ann's 7 is refused, and the member writes 7 again.
   * 2. Bob, offline, has reset the counter too. His tombstone lists only Ann's chain, which is gone already.
   * 3. The rules would see 7 → 7 and allow that, and `settle` would then cancel the compensating value. So they are shown the
   *    reset of the 7 instead.
   */
  settled(change: Change): Change {
    const [reset] = ofKind(change.added, TOMBSTONE);
    if (reset === undefined) return change;
    const { raised, dropped } = this.#settlementOf(change.after, change.added);
    return {
      ...change,
      after: [...except(change.after, dropped), { ...reset, time: COMPENSATION_TIME, body: bodyOf(raised) }],
    };
  }

  /**
   * Returns what `settle` must write for a counter with these `entries`: the chains of which more must be subtracted,
   * with the new totals, and the dots of the compensating values that are cancelled completely.
   *
   * The reset whose refusal has caused a compensating value does not cancel it, although a member with other rules may have stored
   * that reset. It does count if it is among `evaluated`, the events that the rules are validating now.
   */
  #settlementOf(entries: readonly Entry[], evaluated: readonly Entry[]): { raised: Chain[]; dropped: Entry[] } {
    const resets = ofKind(entries, TOMBSTONE).filter(
      (tombstone) => tombstone.time !== COMPENSATION_TIME && !isUndoTombstone(tombstone),
    );
    const [subtracted, reset] = [subtractedIn(entries), subtractedIn(resets)];
    const due = new Chains();
    const compensatingValues: (readonly [Chain, CompensatingValue & Loss])[] = [];
    for (const chain of chainsIn(entries).all) {
      const seen = reset.of(chain);
      // Subtract what the resets saw, and also the refused additions that came after that.
      if (reset.has(chain)) due.raise(chain, sum(seen, lengthAbove(this.#notes.segmentsOf(firstDotOf(chain)), seen)));
      const compensatingValue = this.#notes.compensatingValueAt(firstDotOf(chain));
      if (!compensatingValue?.stretch) continue;
      const refused = evaluated.some((entry) => isSameDot(entry, compensatingValue.refused))
        ? null
        : compensatingValue.refused;
      compensatingValues.push([chain, { ...compensatingValue, refused, stretch: compensatingValue.stretch }]);
    }
    // Of two compensating values that overlap, the first in this order stays. All members compute the same order.
    compensatingValues.sort(
      ([a, noteA], [b, noteB]) =>
        sizeOf(noteB.stretch.to) - sizeOf(noteA.stretch.to) ||
        noteB.generation - noteA.generation ||
        byDot(firstDotOf(a), firstDotOf(b)),
    );
    const cancelled: Chain[] = [];
    const spans = compensatingValues.length > 0 && entries.some(isUndoTombstone) ? spansOf(entries) : null;
    for (const [at, [chain, compensatingValue]] of compensatingValues.entries()) {
      const isSpare = compensatingValues.slice(0, at).some(([, other]) => overlaps(compensatingValue, other));
      // The writer of the refused reset had seen the whole amount, perhaps in an earlier compensating value. So a later reset by
      // that writer cancels all of it, whatever its tombstone lists.
      const isResetAgain = resets.some(
        (each) => compensatingValue.refused && this.#isLaterOfSameWriter(each, compensatingValue.refused),
      );
      const seen = isResetAgain ? lengthOf(compensatingValue.stretch) : amountResetIn(compensatingValue, resets);
      const amount = isSpare ? lengthOf(compensatingValue.stretch) : plusUndone(compensatingValue, seen, spans);
      if (amount === null) continue;
      due.raise(chain, amount);
      if (sizeOf(excess(chain, amount)) === 0) cancelled.push(chain);
    }
    const ended = new Chains(cancelled);
    const dropped = ofKind(entries, 'live').filter((entry) => ended.has(chainOf(entry)));
    const raised = due.all.filter((chain) => ended.has(chain) || sizeOf(excess(chain, subtracted.of(chain))) > 0);
    return { raised, dropped };
  }

  /** Whether the writer of `earlier` wrote `event` after it. A restart in between gives the writer another actor. */
  #isLaterOfSameWriter(event: Dot, earlier: Dot): boolean {
    if (event.actor === earlier.actor) return event.n > earlier.n;
    const runs = this.#identity.nodes().get(this.#identity.nodeOf(earlier.actor) ?? '')?.runs ?? [];
    const at = runs.findIndex(({ actor }) => actor === earlier.actor);
    // `ended` is the last event of a run that a later run has found on its disk. A run that starts from a backup may
    // lack `earlier`, and has then not seen the amount. Only the greatest `ended` is kept, so this check misses such a
    // run if another one has started with `earlier`.
    const wasKnown = (runs[at]?.ended ?? 0) >= earlier.n;
    return wasKnown && runs.findIndex(({ actor }) => actor === event.actor) > at;
  }

  /** Writes a compensating write: a reset tombstone that lists `subtracted`, and replaces only the `dropped` dots. */
  #subtract(path: Path, subtracted: readonly Chain[], dropped: readonly Entry[]): void {
    const body = bodyOf(subtracted);
    this.#write(
      { path, decide: (seen) => ({ keep: except(seen, dropped), kind: TOMBSTONE, body, expires: 0 }) },
      COMPENSATION_TIME,
    );
  }
}

/** Returns the body of a reset tombstone, in the stored format that `readMark` reads. */
function bodyOf(subtracted: readonly Chain[]): Uint8Array {
  const writer = new Writer();
  for (const { actor, begin, plus, minus } of subtracted) {
    writer.byteString(actor);
    for (const number of [begin, plus, minus]) writer.varint(number);
  }
  return writer.finish();
}

/** Beyond `COMPENSATING_VALUES_MAX` losses, returns one loss with their sum. It names the first of their originals. */
function mergedIfTooMany(losses: readonly Loss[]): readonly Loss[] {
  const [first] = losses.toSorted((a, b) => byDot(a.original, b.original));
  if (first === undefined || losses.length <= COMPENSATING_VALUES_MAX) return losses;
  const { from } = first.stretch;
  // The sum names no forerunners. A reset that saw a forerunner of one chain has not seen the amounts of the others.
  const { forerunners: _, ...rest } = first;
  return [{ ...rest, stretch: { from, to: losses.map(({ stretch }) => lengthOf(stretch)).reduce(sum, from) } }];
}

/** Whether compensating value `a` repeats part of `b`. An empty compensating value repeats any other one of the same original. */
function overlaps(a: Loss, b: Loss): boolean {
  if (!isSameDot(a.original, b.original)) return false;
  const shared = excess(minOf(a.stretch.to, b.stretch.to), maxOf(a.stretch.from, b.stretch.from));
  return sizeOf(shared) > 0 || sizeOf(lengthOf(a.stretch)) === 0;
}

/** Returns how much of a compensating value the resets have seen in its original or in an earlier compensating value. Null if none of it. */
function amountResetIn(
  { original, stretch, refused, forerunners = [] }: CompensatingValue & Loss,
  resets: readonly Entry[],
): Totals | null {
  const others = resets.filter((reset) => !isSameDot(reset, refused));
  const subtracted = subtractedIn(others);
  // A reset can have seen a chain without listing it (`chainsThatMayGrow` in counter.ts). It leaves out the chains of
  // its own actor, and those whose actor has started a newer chain. In both cases it has seen the whole chain.
  const isAfter = ({ actor, n }: Dot): boolean =>
    [original, ...forerunners].some((first) => actor === first.actor && n > first.n);
  if (others.some(isAfter) || subtracted.all.map(firstDotOf).some(isAfter)) return lengthOf(stretch);
  const subtractedFrom = ({ actor, n }: Dot): Totals => subtracted.of({ actor, begin: n });
  // Convert to totals of the original. If a forerunner stands for the stretch from 5 to 12, and a reset lists 3 of it,
  // that reset has reached 8.
  const reached = forerunners
    .map((earlier) => sum(earlier.stretch.from, subtractedFrom(earlier)))
    .reduce(maxOf, subtractedFrom(original));
  const seen = minOf(excess(reached, stretch.from), lengthOf(stretch));
  return sizeOf(seen) > 0 ? seen : null;
}

/**
 * Returns how much of a compensating value to subtract: the part that was `reset`, plus the part that was undone. Null if none.
 *
 * 1. Ann adds 3. Bob's reset is refused, and the member writes the 3 again.
 * 2. Ann undoes her addition. The undo names her own chain, which no longer counts, so it has no effect.
 * 3. So the 3 is subtracted from the compensating value.
 */
function plusUndone(
  { original: { actor, n }, stretch }: Loss,
  reset: Totals | null,
  spans: Spans | null,
): Totals | null {
  if (spans === null) return reset;
  const from = sum(stretch.from, reset ?? ZERO);
  const undoneOf = (side: keyof Totals, total: number): number => {
    const counted: Span[] = [[actor, n, total, from[side], stretch.to[side]]];
    const without = (cancelled: readonly Span[]): number => Math.abs(Number(sumOf({ counted, cancelled })));
    return without(spans.counted) - without([...spans.counted, ...spans.cancelled]);
  };
  const undone = { plus: undoneOf('plus', 0), minus: undoneOf('minus', 1) };
  return sizeOf(undone) === 0 ? reset : sum(reset ?? ZERO, undone);
}

/** Returns the length of the union of the stretches, as far as it lies above `floor`. */
function lengthAbove(segments: readonly ChainSegment[], floor: Totals): Totals {
  let length = ZERO;
  let reached = floor;
  for (const { from, to } of segments.toSorted((a, b) => sizeOf(a.from) - sizeOf(b.from))) {
    length = sum(length, excess(to, maxOf(from, reached)));
    reached = maxOf(reached, to);
  }
  return length;
}
