/**
 * The undo of a counter says which earlier additions it restores or cancels, so that each addition counts at most once.
 *
 * A chain's totals only grow (counter.ts), so a *span* of a total names additions exactly: "A's chain, plus, 0 to 5".
 * An undo writes a chain of one dot with its amount, and just before it an *undo tombstone*, which lists spans. The value
 * of a counter with undo tombstones is the union of the unreset and the restored spans, without the cancelled ones:
 *
 *     A: +5     B and C each reset, and restore A's 0–5     value: 5
 *     A: +3     B resets, while A cancels A's 0–3           value: 0
 *
 * Read counter.ts first, for chains and reset tombstones. In identifiers, a *mark* is a
 * reset tombstone's list of chains. A *compensating write* is what a member writes to revert a write that its rules have
 * refused (docs/internals/WRITE-RULES-PROTOCOL.md).
 *
 * An undo tombstone has the format of a reset tombstone. It names the undo's own chain with totals of 0, so it is kept as
 * long as that chain's dot. Its other items name chains that begin at 0, which do not exist.
 *
 * Each span takes two items, whose `plus` and `minus` are merely places for numbers. Suppose that A's chain begins at
 * event 7, and B restores its 0–5. B writes this undo tombstone as event 20, and the amount +5 as event 21:
 *
 *     actor   begin   plus        minus
 *     B       21      0           0           the undo's own chain
 *     A       0       7 (begin)   0 (total)   which total the span lies in; a cancelled span adds 4 to `total`
 *     B       0       0 (from)    5 (to)      the range of the span
 */
import type { Actor, Dot } from '../causality/dot.ts';
import { type Entry, ofKind, TOMBSTONE } from '../records/record.ts';
import { Reader } from '../encoding/bytes.ts';
import { type Chain, chainKey, chainOf, greatest, markOf, readMark } from './chains.ts';

/**
 * A part of one total of one chain. `actor` and `begin` identify the chain. `total` is an index into `SIGNS`. The span
 * has the units above `from`, up to `to`: if a chain adds 5 and then 3, the second addition is the span from 5 to 8.
 */
export type Span = readonly [actor: Actor, begin: number, total: number, from: number, to: number];

/**
 * How each total of a chain affects the counter's value. The indexes are stored in undo tombstones, so their order is fixed:
 *
 *     0  additions       2  additions that members have refused
 *     1  subtractions    3  subtractions that members have refused
 */
const SIGNS = [1n, -1n, -1n, 1n];

/** Added to the index of a total, it gives the index of that total's refused part. */
export const REFUSED_OFFSET = 2;
/** Added to the index of a total in a stored undo tombstone, it marks the span as cancelled. */
const CANCELLED_OFFSET = 4;

/** The contents of one undo tombstone, or of a whole counter. */
export interface Spans {
  /** The spans that make up the value. In an undo tombstone, the spans that the undo restores. An overlap counts once. */
  readonly counted: readonly Span[];
  /** The spans that an undo has taken back. They do not count, even if `counted` has them too. */
  readonly cancelled: readonly Span[];
}

/** Tells an undo tombstone from a reset: only an undo tombstone names a chain that begins after it. */
export function isUndoTombstone({ actor, n, kind, body }: Entry): boolean {
  if (kind !== TOMBSTONE || body.length === 0) return false;
  const reader = new Reader(body);
  const firstActor = reader.byteString(8);
  if (firstActor !== actor) return false;
  const firstBegin = reader.varint();
  return firstBegin === n + 1;
}

/** Returns the body of the undo tombstone with this dot. */
export function undoTombstoneOf({ actor, n }: Dot, { counted, cancelled }: Spans): Uint8Array {
  const items = (spans: readonly Span[], offset: number): Chain[] =>
    spans.flatMap(([chainActor, begin, total, from, to]) => [
      { actor: chainActor, begin: 0, plus: begin, minus: total + offset },
      { actor, begin: 0, plus: from, minus: to },
    ]);
  const ownChain = { actor, begin: n + 1, plus: 0, minus: 0 };
  return markOf([ownChain, ...items(counted, 0), ...items(cancelled, CANCELLED_OFFSET)]);
}

/** Returns the spans that `undoTombstoneOf` wrote. The entry must be an undo tombstone (`isUndoTombstone`). */
export function readUndoTombstone({ body }: Entry): Spans {
  const items = readMark(body);
  const counted: Span[] = [];
  const cancelled: Span[] = [];
  // Item 0 is the undo's own chain. Each following pair of items is one span.
  for (let at = 1; at + 1 < items.length; at += 2) {
    const { actor, plus: begin, minus: storedTotal } = items[at]!;
    const { plus: from, minus: to } = items[at + 1]!;
    const span: Span = [actor, begin, storedTotal % CANCELLED_OFFSET, from, to];
    if (storedTotal < CANCELLED_OFFSET) counted.push(span);
    else cancelled.push(span);
  }
  return { counted, cancelled };
}

/** The amount that is written just after an undo tombstone: what it restores or, if it only cancels, the opposite of that. */
export const amountOf = (undo: Spans): bigint =>
  undo.counted.length > 0 ? sumOf(undo) : -lengthOf(united(undo.cancelled));

/** Returns the signed length of the spans that are counted and not cancelled. */
export const sumOf = ({ counted, cancelled }: Spans): bigint =>
  lengthOf(united([...counted, ...cancelled])) - lengthOf(united(cancelled));

/**
 * Returns a counter's contents as spans of the original additions. If B and C have each restored A's 0–5, the counter
 * has two chains of +5. Both chains are replaced by the span that their undo tombstones name, and that span counts once.
 */
export function spansOf(entries: readonly Entry[]): Spans {
  const chains = greatest(ofKind(entries, 'live').map(chainOf));
  const tombstones = ofKind(entries, TOMBSTONE);
  // For each chain, the greatest totals that any tombstone lists, whether it is a reset, a compensating write or an undo.
  const marks = greatest(tombstones.flatMap(({ body }) => readMark(body)));
  // First, replace the chain of each undo with the spans of its tombstone.
  const undos: Spans[] = [];
  for (const tombstone of tombstones.filter(isUndoTombstone)) {
    const key = chainKey({ actor: tombstone.actor, begin: tombstone.n + 1 });
    const chain = chains.get(key);
    // The undo tombstone itself lists this chain, with totals of 0. Greater totals mean that the undo was reset or refused.
    const mark = marks.get(key)!;
    if (chain === undefined || mark.plus + mark.minus > 0) continue;
    const undo = readUndoTombstone(tombstone);
    // An earlier release may have extended the chain, which then counts like any other.
    if (amountOf(undo) !== BigInt(chain.plus - chain.minus)) continue;
    undos.push(undo);
    chains.delete(key);
  }
  const counted = undos.flatMap((undo) => undo.counted);
  // Then add the remaining chains, each from its last reset. Suppose that a chain has added 9, a reset saw 2, and a
  // compensating write lists 6. The additions are 2–9 and the refused additions are 2–6, so the chain is worth 7 - 4 = 3.
  // Without a compensating write, the refused span is empty.
  const resets = resetsIn(tombstones);
  for (const [key, chain] of chains)
    for (const [total, side] of (['plus', 'minus'] as const).entries()) {
      const from = resets.get(key)?.[side] ?? 0;
      const refused = Math.min(chain[side], marks.get(key)?.[side] ?? 0);
      counted.push([chain.actor, chain.begin, total, from, chain[side]]);
      counted.push([chain.actor, chain.begin, total + REFUSED_OFFSET, from, refused]);
    }
  return { counted: united(counted), cancelled: united(undos.flatMap((undo) => undo.cancelled)) };
}

/**
 * Returns how far each chain was reset. A member's compensating write, whose timestamp is 0, subtracts an amount and names no
 * span. If a compensating write lists a chain with the same totals as a reset, that reset was refused. Only the reset's writer
 * has the refused reset, so it is ignored here.
 */
function resetsIn(tombstones: readonly Entry[]): Map<string, Chain> {
  const corrected = tombstones.filter(({ time }) => time === 0).flatMap(({ body }) => readMark(body));
  const reset = tombstones.filter(({ time }) => time !== 0).flatMap(({ body }) => readMark(body));
  const nameOf = (chain: Chain): string => `${chainKey(chain)} ${chain.plus} ${chain.minus}`;
  const compensations = new Set(corrected.map(nameOf));
  return greatest(reset.filter((chain) => !compensations.has(nameOf(chain))));
}

/** Orders spans by chain and then by total. Returns 0 for spans of the same total, which alone can overlap. */
function byTotal([actorA, beginA, totalA]: Span, [actorB, beginB, totalB]: Span): number {
  if (actorA !== actorB) return actorA < actorB ? -1 : 1;
  return beginA - beginB || totalA - totalB;
}

/** The positions of `from` and `to` in a `Span`. */
const FROM = 3;
const TO = 4;

/** Merges the spans that overlap or touch, and drops the empty ones. In one total, 0–5, 3–8 and 9–9 become 0–8. */
function united(spans: readonly Span[]): Span[] {
  const nonEmpty = spans.filter((span) => span[FROM] < span[TO]);
  nonEmpty.sort((a, b) => byTotal(a, b) || a[FROM] - b[FROM]);
  const result: [...Span][] = [];
  for (const span of nonEmpty) {
    const last = result.at(-1);
    const continuesLast = last !== undefined && byTotal(last, span) === 0 && span[FROM] <= last[TO];
    if (continuesLast) last[TO] = Math.max(last[TO], span[TO]);
    else result.push([...span]);
  }
  return result;
}

/** Sums the lengths of the spans, each with the sign of its total. The spans must not overlap. */
const lengthOf = (spans: readonly Span[]): bigint =>
  spans.reduce((sum, [, , total, from, to]) => sum + SIGNS[total]! * BigInt(to - from), 0n);
