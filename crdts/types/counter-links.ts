/**
 * Links say which earlier additions an undo restores or cancels, so that each addition counts at most once.
 *
 * A chain's totals only grow (counter.ts), so a *span* of a total names additions exactly: "A's chain, plus, 0 to 5".
 * An undo writes a chain of one dot with its amount, and just before it a *link*: a tombstone that lists spans. A
 * counter with links counts the union of the unreset and the restored spans, without the cancelled ones:
 *
 *     A: +5     B and C each reset, and restore A's 0–5     value: 5
 *     A: +3     B resets, while A cancels A's 0–3           value: 0
 *
 * A link has the format of a reset tombstone. It names its own chain with totals of 0, so it is kept as long as that
 * dot. Its other items name chains that begin at 0, which do not exist. Earlier releases therefore just add the amount.
 */
import type { Actor, Dot } from '../causality/dot.ts';
import { type Entry, ofKind } from '../records/record.ts';
import { Reader } from '../encoding/bytes.ts';
import { type Chain, chainKey, chainOf, greatest, markOf, readMark } from './chains.ts';

/** `total` is an index into `SIGNS`. The span has the units above `from`, up to `to`. */
export type Span = readonly [actor: Actor, begin: number, total: number, from: number, to: number];

/** A chain's additions, its subtractions, and the part of each that members have refused. */
const SIGNS = [1n, -1n, -1n, 1n];

export interface Spans {
  readonly counted: readonly Span[];
  readonly cancelled: readonly Span[];
}

/** Tells a link from a reset: only a link names a chain that begins after it. */
export function isLink({ actor, n, kind, body }: Entry): boolean {
  if (kind !== 'ghost' || body.length === 0) return false;
  const reader = new Reader(body);
  return reader.byteString(8) === actor && reader.varint() === n + 1;
}

/** Returns the body of the link with this dot. */
export function linkOf({ actor, n }: Dot, { counted, cancelled }: Spans): Uint8Array {
  const items = (spans: readonly Span[], offset: number): Chain[] =>
    spans.flatMap(([of, begin, total, from, to]) => [
      { actor: of, begin: 0, plus: begin, minus: total + offset },
      { actor, begin: 0, plus: from, minus: to },
    ]);
  return markOf([{ actor, begin: n + 1, plus: 0, minus: 0 }, ...items(counted, 0), ...items(cancelled, SIGNS.length)]);
}

export function readLink({ body }: Entry): Spans {
  const items = readMark(body);
  const [counted, cancelled]: [Span[], Span[]] = [[], []];
  for (let at = 2; at < items.length; at += 2) {
    const [{ actor, plus: begin, minus: total }, { plus: from, minus: to }] = [items[at - 1]!, items[at]!];
    (total < SIGNS.length ? counted : cancelled).push([actor, begin, total % SIGNS.length, from, to]);
  }
  return { counted, cancelled };
}

/** The amount of a link's dot: what it restores or, if it only cancels, the opposite of that. */
export const amountOf = (link: Spans): bigint =>
  link.counted.length > 0 ? sumOf(link) : -lengthOf(united(link.cancelled));

/** Returns the signed length of the spans that are counted and not cancelled. */
export const sumOf = ({ counted, cancelled }: Spans): bigint =>
  lengthOf(united([...counted, ...cancelled])) - lengthOf(united(cancelled));

/** Returns a counter's contents, by the names of the original additions. */
export function spansOf(entries: readonly Entry[]): Spans {
  const chains = greatest(ofKind(entries, 'live').map(chainOf));
  const ghosts = ofKind(entries, 'ghost');
  const marks = greatest(ghosts.flatMap(({ body }) => readMark(body)));
  const links: Spans[] = [];
  for (const ghost of ghosts.filter(isLink)) {
    const key = chainKey({ actor: ghost.actor, begin: ghost.n + 1 });
    const [chain, mark] = [chains.get(key), marks.get(key)!];
    if (chain === undefined || mark.plus + mark.minus > 0) continue;
    const link = readLink(ghost);
    // An earlier release may have extended the chain, which then counts like any other.
    if (amountOf(link) !== BigInt(chain.plus - chain.minus)) continue;
    links.push(link);
    chains.delete(key);
  }
  const counted = links.flatMap((link) => link.counted);
  const resets = resetsIn(ghosts);
  for (const [key, chain] of chains)
    for (const [total, side] of (['plus', 'minus'] as const).entries()) {
      const from = resets.get(key)?.[side] ?? 0;
      const refused = Math.min(chain[side], marks.get(key)?.[side] ?? 0);
      counted.push([chain.actor, chain.begin, total, from, chain[side]]);
      counted.push([chain.actor, chain.begin, total + 2, from, refused]);
    }
  return { counted: united(counted), cancelled: united(links.flatMap((link) => link.cancelled)) };
}

/**
 * Returns how far each chain was reset. A member's correction, whose timestamp is 0, subtracts an amount and names no
 * span. If it repeats a reset, that reset was refused, and only its writer has it.
 */
function resetsIn(ghosts: readonly Entry[]): Map<string, Chain> {
  const listed = (isCorrection: boolean): Chain[] =>
    ghosts.flatMap(({ time, body }) => ((time === 0) === isCorrection ? readMark(body) : []));
  const nameOf = (chain: Chain): string => `${chainKey(chain)} ${chain.plus} ${chain.minus}`;
  const corrections = new Set(listed(true).map(nameOf));
  return greatest(listed(false).filter((chain) => !corrections.has(nameOf(chain))));
}

const byTotal = (a: Span, b: Span): number => (a[0] === b[0] ? a[1] - b[1] || a[2] - b[2] : a[0] < b[0] ? -1 : 1);

/** Merges the spans that overlap or touch, and drops the empty ones. */
function united(spans: readonly Span[]): Span[] {
  const result: [...Span][] = [];
  for (const span of spans.filter(([, , , from, to]) => from < to).sort((a, b) => byTotal(a, b) || a[3] - b[3])) {
    const last = result.at(-1);
    if (last !== undefined && byTotal(last, span) === 0 && span[3] <= last[4]) last[4] = Math.max(last[4], span[4]);
    else result.push([...span]);
  }
  return result;
}

const lengthOf = (spans: readonly Span[]): bigint =>
  spans.reduce((sum, [, , total, from, to]) => sum + SIGNS[total]! * BigInt(to - from), 0n);
