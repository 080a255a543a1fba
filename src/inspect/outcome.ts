/**
 * What becomes of each dot of a record when it is read, and why, in words.
 *
 * By the functions that the types read with, never beside them: a register's winner is the first in its own order, what an
 * add or remove says is held against what the toggle reads, a counter's chain adds what the counter itself makes of it
 * when all other chains are left out. test/inspect/inspect.test.ts holds every outcome to the value read.
 *
 * All dots of a record are concurrent: an event that had seen another has replaced it.
 */
import type { Actor } from '../../crdts/dot.ts';
import type { ParsedPath } from '../../crdts/path.ts';
import { type Entry, expiryOf, isExpired, liveEntries, ofKind } from '../../crdts/record.ts';
import { type Chain, chainOf, counterValue, partsOfMark, readMark } from '../../crdts/types/counter.ts';
import { byPrecedence } from '../../crdts/types/register.ts';
import { isOff, isOn } from '../../crdts/types/toggle.ts';
import { wallMsOf } from '../../crdts/timestamp.ts';
import type { Outcome } from './reports.ts';
import { duration } from './subject.ts';

export interface Judged {
  readonly entry: Entry;
  readonly outcome: Outcome;
  /** A sentence for people. */
  readonly why: string;
  /** Of a counter's chain. */
  readonly sum?: bigint;
}

/** What a reader goes by, in a sentence. */
export const RULES: Readonly<Record<ParsedPath['type'], string>> = {
  register: 'of concurrent writes the latest timestamp wins, then the greater event',
  counter: 'the sum of what each actor added, less what resets had seen of it',
  flag: 'on while an enable is left that no disable has seen',
  'flag-disable-wins': 'on while there is an enable and no concurrent disable',
  set: 'in the set while an add is left that no removal has seen',
  'set-remove-wins': 'in the set while there is an add and no concurrent removal',
};

/** Every dot, those that decide first. `nameOf`: how sentences call the writer of an actor. */
export function judge(
  type: ParsedPath['type'],
  entries: readonly Entry[],
  nowMs: number,
  nameOf: (actor: Actor) => string,
): Judged[] {
  const tombstones = ofKind(entries, 'ghost').map((entry) => judgeTombstone(entry, entries, nameOf));
  const live = isExpired(entries, nowMs)
    ? ofKind(entries, 'live').map((entry) => judgeExpired(entry, entries, nowMs))
    : judgeLive(type, entries, nowMs);
  return [...live, ...tombstones];
}

function judgeLive(type: ParsedPath['type'], entries: readonly Entry[], nowMs: number): Judged[] {
  if (type === 'register') return judgeRegister(entries, nowMs);
  if (type === 'counter') return judgeCounter(entries);
  return judgeToggle(type, entries, nowMs);
}

function judgeExpired(entry: Entry, entries: readonly Entry[], nowMs: number): Judged {
  const ago = duration(nowMs - expiryOf(entries));
  return { entry, outcome: 'expired', why: `its time to live ended ${ago} ago: no read shows it any more` };
}

function judgeTombstone(entry: Entry, entries: readonly Entry[], nameOf: (actor: Actor) => string): Judged {
  const writer = nameOf(entry.actor);
  const isSurvived = entries.some(({ kind }) => kind === 'live');
  const why =
    entry.body.length > 0
      ? `a reset: what ${writer} had seen does not count; what was added concurrently does`
      : `a delete: it removed what ${writer} had seen${isSurvived ? '; what is here besides was written concurrently' : ''}`;
  return { entry, outcome: 'remembered', why };
}

// ---------------------------------------------------------------- register

function judgeRegister(entries: readonly Entry[], nowMs: number): Judged[] {
  const [winner, ...others] = liveEntries(entries, nowMs).toSorted(byPrecedence);
  if (winner === undefined) return [];
  const losers = others.map(
    (entry): Judged => ({ entry, outcome: 'loses', why: `concurrent with the winner, ${behind(entry, winner)}` }),
  );
  const why =
    others[0] === undefined
      ? 'the only value: whatever there was before, its writer had seen and replaced'
      : `concurrent with ${count(others.length, 'other write')}, ${ahead(winner, others[0])}`;
  return [{ entry: winner, outcome: 'wins', why }, ...losers];
}

const behind = (loser: Entry, winner: Entry): string =>
  loser.time === winner.time
    ? `with the same timestamp; the winner's event ${greater(winner, loser)}`
    : `and its timestamp is ${earlier(winner, loser)} earlier`;

const ahead = (winner: Entry, next: Entry): string =>
  winner.time === next.time
    ? `with the same timestamp; its event ${greater(winner, next)}`
    : `and its timestamp is the latest, by ${earlier(winner, next)}`;

const greater = (winner: Entry, loser: Entry): string =>
  winner.n === loser.n ? 'is of the greater actor' : `has the greater number (${winner.n}, not ${loser.n})`;

/** Timestamps are microseconds: within a millisecond they count events. */
function earlier(late: Entry, early: Entry): string {
  const ms = wallMsOf(late.time) - wallMsOf(early.time);
  return ms === 0 ? 'less than 1 ms' : duration(ms);
}

const count = (n: number, what: string): string => `${n} ${what}${n === 1 ? '' : 's'}`;

// ---------------------------------------------------------------- flag, element of a set

const IS_SET: ReadonlySet<string> = new Set(['set', 'set-remove-wins']);

function judgeToggle(type: ParsedPath['type'], entries: readonly Entry[], nowMs: number): Judged[] {
  const live = liveEntries(entries, nowMs);
  const on = isOn(entries, nowMs);
  const [enable, disable] = IS_SET.has(type) ? ['add', 'removal'] : ['enable', 'disable'];
  const offs = live.filter(isOff).length;
  const judged = live.map((entry): Judged => {
    const says = !isOff(entry);
    if (says !== on)
      return { entry, outcome: 'loses', why: `concurrent with ${count(offs, disable)}: here a ${disable} wins` };
    if (!says)
      return {
        entry,
        outcome: 'wins',
        why: `a ${disable}: it wins over every concurrent ${enable}, and is kept for that`,
      };
    const others = live.length - 1;
    return {
      entry,
      outcome: 'wins',
      why: `an ${enable} that no ${disable} has seen${others === 0 ? '' : `, beside ${count(others, 'other')}: one is enough`}`,
    };
  });
  return [
    ...judged.filter(({ outcome }) => outcome === 'wins'),
    ...judged.filter(({ outcome }) => outcome === 'loses'),
  ];
}

// ---------------------------------------------------------------- counter

const keyOf = ({ actor, begin }: Chain): string => `${actor}${begin}`;

/** A chain stands for itself: the sum is the sum of what each comes to beside what the marks say of it. */
function judgeCounter(entries: readonly Entry[]): Judged[] {
  const chains = new Map<string, { readonly dots: Entry[]; readonly marks: Entry[] }>();
  for (const entry of ofKind(entries, 'live')) {
    const key = keyOf(chainOf(entry));
    const chain = chains.get(key);
    if (chain === undefined) chains.set(key, { dots: [entry], marks: [] });
    else chain.dots.push(entry);
  }
  // One mark may name thousands of chains: each is held against its own part alone.
  for (const tombstone of ofKind(entries, 'ghost')) {
    for (const { chain, body } of partsOfMark(tombstone.body))
      chains.get(keyOf(chain))?.marks.push({ ...tombstone, body });
  }
  return [...chains.values()].flatMap(({ dots, marks }) => {
    // The totals of a chain only grow: the latest of its dots has the greatest.
    const [latest, ...copies] = dots.toSorted((a, b) => b.n - a.n) as [Entry, ...Entry[]];
    const whole = counterValue(dots);
    const sum = counterValue([...marks, ...dots]);
    const { plus, minus } = chainOf(latest);
    const totals = minus === 0 ? `${plus} added` : `${plus} added, ${minus} subtracted`;
    const why = sum === whole ? totals : `${totals}; a reset had seen ${whole - sum} of it, so ${sum} counts`;
    return [
      { entry: latest, outcome: 'counts' as const, why, sum },
      ...copies.map((entry) => ({
        entry,
        outcome: 'loses' as const,
        why: 'the same chain is here with greater totals: it counts once',
        sum: 0n,
      })),
    ];
  });
}

/** What a reset had seen, chain by chain. */
export function marksOf({ body }: Entry): Chain[] {
  return readMark(body);
}
