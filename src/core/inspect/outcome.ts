/**
 * Explains, in words, how each dot of a record affects the value that is read.
 *
 * It calls the CRDT types' own read functions instead of duplicating their rules:
 *
 * - For a register, it sorts the values with the register's own comparison, and the first one wins.
 * - For a flag or set element, it compares each add or remove with the result of reading the record.
 * - For a counter, each entry holds how much one actor has added and subtracted so far (its *chain*). Its
 *   contribution is the value that the counter would have with that chain alone, after any resets.
 *
 * test/full/core/inspect/inspect.test.ts checks every outcome against the value read.
 *
 * All live dots of a record are concurrent, because an event replaces the events it has seen.
 */
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { ParsedPath } from '../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, isExpired, liveEntries, ofKind, TOMBSTONE } from '../../../crdts/records/record.ts';
import {
  type Chain,
  chainOf,
  counterValue,
  partsOfMark,
  readMark,
  valueIgnoringSpans,
} from '../../../crdts/types/counter.ts';
import { isUndoTombstone } from '../../../crdts/types/counter-undo.ts';
import { byPrecedence } from '../../../crdts/types/register.ts';
import { isOff, isOn } from '../../../crdts/types/toggle.ts';
import { DEFAULT, rankOf, RESTORED, wallMsOf } from '../../../crdts/causality/timestamp.ts';
import type { Outcome } from './reports.ts';
import { duration } from './subject.ts';

export interface DotOutcome {
  readonly entry: Entry;
  readonly outcome: Outcome;
  /** A human-readable explanation. */
  readonly why: string;
  /** For a counter chain: its contribution to the sum. */
  readonly sum?: bigint;
}

/** A description of each type's conflict rule. */
export const RULES: Readonly<Record<ParsedPath['type'], string>> = {
  register: 'among concurrent writes, the latest timestamp wins',
  counter: "the sum of each actor's additions, minus those that a reset had seen",
  flag: 'on if there is an enable that no disable has seen',
  'flag-disable-wins': 'on if there is an enable and no concurrent disable',
  set: 'in the set if there is an add that no removal has seen',
  'set-remove-wins': 'in the set if there is an add and no concurrent removal',
};

/**
 * Explains every dot, starting with those that determine the value. `nameOf` returns the display name of an actor's
 * node.
 */
export function outcomesOf(
  type: ParsedPath['type'],
  entries: readonly Entry[],
  nowMs: number,
  nameOf: (actor: Actor) => string,
): DotOutcome[] {
  const latestSurvivor = ofKind(entries, 'live').reduce<Entry | undefined>(
    (latest, entry) => (latest === undefined || entry.time > latest.time ? entry : latest),
    undefined,
  );
  const restores = new Set(entries.filter(({ time }) => rankOf(time) <= RESTORED).map(({ actor, n }) => actor + n));
  const isUndo = (entry: Entry): boolean =>
    type === 'counter' ? isUndoTombstone(entry) : restores.has(entry.actor + (entry.n + 1));
  const tombstones = ofKind(entries, TOMBSTONE).map(
    (entry): DotOutcome =>
      isUndo(entry)
        ? { entry, outcome: 'remembered', why: `an undo: the next write of ${nameOf(entry.actor)} reverts a change` }
        : tombstoneOutcome(entry, latestSurvivor, nameOf),
  );
  const live = isExpired(entries, nowMs) ? expiredOutcomes(entries, nowMs) : liveOutcomes(type, entries, nowMs);
  return [...live, ...tombstones];
}

function liveOutcomes(type: ParsedPath['type'], entries: readonly Entry[], nowMs: number): DotOutcome[] {
  if (type === 'register') return registerOutcomes(entries, nowMs);
  if (type === 'counter') return withUndos(counterOutcomes(entries), entries);
  return toggleOutcomes(type, entries, nowMs);
}

function expiredOutcomes(entries: readonly Entry[], nowMs: number): DotOutcome[] {
  const why = `expired ${duration(nowMs - expiryOf(entries))} ago, so reads do not return it`;
  return ofKind(entries, 'live').map((entry) => ({ entry, outcome: 'expired', why }));
}

function tombstoneOutcome(
  entry: Entry,
  latestSurvivor: Entry | undefined,
  nameOf: (actor: Actor) => string,
): DotOutcome {
  const writer = nameOf(entry.actor);
  const why =
    entry.body.length > 0
      ? `a reset: it cancels the additions that ${writer} had seen; concurrent ones still count`
      : `a delete: it removed what ${writer} had seen${survivalText(entry, latestSurvivor)}`;
  return { entry, outcome: 'remembered', why };
}

/** A write that has seen a delete has a later timestamp. So only an earlier timestamp proves that the two were concurrent. */
function survivalText(tombstone: Entry, latestSurvivor: Entry | undefined): string {
  if (latestSurvivor === undefined) return '';
  const isConcurrent = latestSurvivor.time <= tombstone.time;
  return `; the remaining values were written concurrently${isConcurrent ? '' : ' or later'}`;
}

// ---------------------------------------------------------------- register

function registerOutcomes(entries: readonly Entry[], nowMs: number): DotOutcome[] {
  const [winner, ...others] = liveEntries(entries, nowMs).toSorted(byPrecedence);
  if (winner === undefined) return [];
  const losers = others.map(
    (entry): DotOutcome => ({ entry, outcome: 'loses', why: `concurrent with the winner, ${behind(entry, winner)}` }),
  );
  const why =
    others[0] === undefined
      ? 'the only value'
      : `concurrent with ${count(others.length, 'other write')}, ${ahead(winner, others[0])}`;
  return [{ entry: winner, outcome: 'wins', why }, ...losers];
}

const behind = (loser: Entry, winner: Entry): string =>
  rankOf(loser.time) === DEFAULT || rankOf(loser.time) < rankOf(winner.time)
    ? `and it is ${unentered(loser)}`
    : loser.time === winner.time
      ? `with the same timestamp; the winner's dot ${greater(winner, loser)}`
      : `and its timestamp is ${earlier(winner, loser)} earlier`;

const ahead = (winner: Entry, next: Entry): string =>
  rankOf(next.time) === DEFAULT || rankOf(next.time) < rankOf(winner.time)
    ? `and the next is ${unentered(next)}`
    : winner.time === next.time
      ? `with the same timestamp; its dot ${greater(winner, next)}`
      : `and its timestamp is the latest, by ${earlier(winner, next)}`;

const unentered = ({ time }: Entry): string => (rankOf(time) === DEFAULT ? 'a default' : 'restored by an undo');

const greater = (winner: Entry, loser: Entry): string =>
  winner.n === loser.n ? 'has the greater actor id' : `has the greater number (${winner.n}, not ${loser.n})`;

/** Timestamps are in microseconds, but the part below a millisecond is a logical counter. */
function earlier(late: Entry, early: Entry): string {
  const ms = wallMsOf(late.time) - wallMsOf(early.time);
  return ms === 0 ? 'less than 1 ms' : duration(ms);
}

const count = (n: number, what: string): string => `${n} ${what}${n === 1 ? '' : 's'}`;

// ---------------------------------------------------------------- flag, element of a set

const IS_SET: ReadonlySet<string> = new Set(['set', 'set-remove-wins']);

function toggleOutcomes(type: ParsedPath['type'], entries: readonly Entry[], nowMs: number): DotOutcome[] {
  const live = liveEntries(entries, nowMs);
  const on = isOn(entries, nowMs);
  const [enable, disable] = IS_SET.has(type) ? ['add', 'removal'] : ['enable', 'disable'];
  const offs = live.filter(isOff).length;
  const outcomes = live.map((entry): DotOutcome => {
    const isSetOn = !isOff(entry);
    if (isSetOn !== on)
      return {
        entry,
        outcome: 'loses',
        why: `concurrent with ${count(offs, disable)}, and a ${disable} wins for this type`,
      };
    if (!isSetOn)
      return {
        entry,
        outcome: 'wins',
        why: `a ${disable}: it is kept so that it wins over any concurrent ${enable}`,
      };
    const others = live.length - 1;
    return {
      entry,
      outcome: 'wins',
      why: `an ${enable} that no ${disable} has seen${others === 0 ? '' : `, along with ${count(others, 'other')}; one is enough`}`,
    };
  });
  return [
    ...outcomes.filter(({ outcome }) => outcome === 'wins'),
    ...outcomes.filter(({ outcome }) => outcome === 'loses'),
  ];
}

// ---------------------------------------------------------------- counter

const keyOf = ({ actor, begin }: Chain): string => `${actor}${begin}`;

/** Chains are independent: the counter is the sum of each chain's totals minus what reset tombstones record for it. */
function counterOutcomes(entries: readonly Entry[]): DotOutcome[] {
  const chains = new Map<string, { readonly dots: Entry[]; readonly marks: Entry[] }>();
  for (const entry of ofKind(entries, 'live')) {
    const key = keyOf(chainOf(entry));
    const chain = chains.get(key);
    if (chain === undefined) chains.set(key, { dots: [entry], marks: [] });
    else chain.dots.push(entry);
  }
  // One reset tombstone may name thousands of chains, so give each chain only its own part.
  for (const tombstone of ofKind(entries, TOMBSTONE)) {
    for (const { chain, body } of partsOfMark(tombstone.body))
      chains.get(keyOf(chain))?.marks.push({ ...tombstone, body });
  }
  return [...chains.values()].flatMap(({ dots, marks }) => {
    // A chain's totals only grow, so its latest dot has the greatest.
    const [latest, ...copies] = dots.toSorted((a, b) => b.n - a.n) as [Entry, ...Entry[]];
    const whole = counterValue(dots);
    const sum = valueIgnoringSpans([...marks, ...dots]);
    const { plus, minus } = chainOf(latest);
    const totals = minus === 0 ? `${plus} added` : `${plus} added, ${minus} subtracted`;
    const why = sum === whole ? totals : `${totals}; a reset cancelled ${whole - sum}, which leaves ${sum}`;
    return [
      { entry: latest, outcome: 'counts' as const, why, sum },
      ...copies.map((entry) => ({
        entry,
        outcome: 'loses' as const,
        why: 'a later dot of the same chain has greater totals, and a chain counts only once',
        sum: 0n,
      })),
    ];
  });
}

/** Undos may overlap with each other or with a reset. The latest one shows the difference, so that the sums add up. */
function withUndos(outcomes: DotOutcome[], entries: readonly Entry[]): DotOutcome[] {
  const undos = new Set(entries.filter(isUndoTombstone).map(({ actor, n }) => actor + (n + 1)));
  const [last] = outcomes
    .filter(({ entry }) => undos.has(keyOf(chainOf(entry))))
    .sort((a, b) => byPrecedence(a.entry, b.entry));
  const twice = last === undefined ? 0n : valueIgnoringSpans(entries) - counterValue(entries);
  if (last === undefined || twice === 0n) return outcomes;
  const sum = (last.sum ?? 0n) - twice;
  const why = `${last.why}; undos would count ${twice} twice, which leaves ${sum}`;
  return outcomes.map((each) => (each === last ? { ...last, why, sum } : each));
}

/** Returns the chains that a reset had seen. */
export function marksOf(entry: Entry): Chain[] {
  return isUndoTombstone(entry) ? [] : readMark(entry.body);
}
