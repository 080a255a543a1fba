/**
 * Counter: exact additions and subtractions on any replica, with an exact reset.
 *
 * An actor's successive additions form a *chain*. Each addition replaces the previous one's dot and stores the running
 * totals, so the record holds one dot per chain. A reset replaces all dots it has seen with a *reset tombstone* (a
 * *mark* in identifiers), which lists those chains and their totals. The counter's value is the totals of the chains
 * minus the totals that reset tombstones list for them:
 *
 *     A: +5                          A's chain: 5
 *     B, having seen it: reset       reset tombstone { A's chain: 5 }
 *     A, concurrently: +2            A's chain: 7          value everywhere: 7 − 5 = 2
 *
 * So additions concurrent with a reset survive it. Nothing is subtracted twice: if several reset tombstones list one
 * chain, only the greatest totals are subtracted. Two concurrent resets that saw the same 5 therefore subtract it once.
 *
 * Taking the greatest works only if totals never shrink, so a chain has two totals: one of additions (plus) and one of
 * subtractions (minus). A record may hold two dots of one chain, such as one restored from a backup and a later one.
 * The chain then counts once, with its greatest totals. Only the actor that started a chain extends it. When a total
 * would exceed the safe integers, the actor starts another chain.
 *
 * A reset tombstone is kept longer than other tombstones: until every actor that it lists is known to have seen the
 * reset or stopped writing (src/core/sync/tombstones/reset-tombstones.ts).
 *
 * Sources: Shapiro et al. (2011), §3.1 (PN-counter). Reset tombstones are our addition, checked by the counter model
 * (docs/internals/decisions/0004).
 */
import { Reader, refuseUnless } from '../encoding/bytes.ts';
import { Clock } from '../causality/clock.ts';
import type { Actor } from '../causality/dot.ts';
import type { Edit } from '../records/records.ts';
import { HearsayError } from '../errors/error.ts';
import type { Path } from '../encoding/path.ts';
import { type Entry, NO_BYTES, ofKind, type SentRecord, TOMBSTONE } from '../records/record.ts';
import { rankOf, RESTORED } from '../causality/timestamp.ts';
import { bodyOf, type Chain, chainOf, greatest, markOf, readMark, readTotals } from './chains.ts';
import { isUndoTombstone, spansOf, sumOf } from './counter-undo.ts';

export { type Chain, chainOf, markOf, partsOfMark, readMark, type Totals } from './chains.ts';

const chainsOf = (entries: readonly Entry[]): Chain[] => ofKind(entries, 'live').map(chainOf);

const marksOf = (entries: readonly Entry[]): Chain[] =>
  ofKind(entries, TOMBSTONE).flatMap(({ body }) => readMark(body));

/** Returns the exact value, or 0n if the counter does not exist. */
export const counterValue = (entries: readonly Entry[]): bigint =>
  entries.some(isUndoTombstone) ? sumOf(spansOf(entries)) : valueIgnoringSpans(entries);

/** Returns the value with every undo counted in full. It is a sum over actors. */
export function valueIgnoringSpans(entries: readonly Entry[]): bigint {
  const seen = greatest(marksOf(entries));
  let value = 0n;
  for (const [key, { plus, minus }] of greatest(chainsOf(entries))) {
    const mark = seen.get(key);
    value += BigInt(Math.max(0, plus - (mark?.plus ?? 0))) - BigInt(Math.max(0, minus - (mark?.minus ?? 0)));
  }
  return value;
}

/**
 * The actor of a *summary*: a dot that stands in for all dots of a large counter (crdts/engine/large-counters.ts).
 */
const SUMMARY = '\xff'.repeat(8) as Actor;

export const isSummary = ({ actor }: Entry): boolean => actor === SUMMARY;

/**
 * Returns one dot that reads like a whole counter with this value, or null if the value does not fit one dot. `name`
 * distinguishes the states of the counter.
 */
export function summaryOf(value: bigint, isPresent: boolean, name: number): Entry[] | null {
  const amount = Number(value);
  if (!Number.isSafeInteger(amount)) return null;
  const actor = SUMMARY;
  const body = isPresent ? bodyOf(grown({ actor, begin: 1, plus: 0, minus: 0 }, amount)) : NO_BYTES;
  return [{ actor, n: name, time: 0, kind: isPresent ? 'live' : TOMBSTONE, expires: 0, body }];
}

/**
 * Gives a partial record its causal context. ⚑ partial-record: an addition replaced the earlier dots of its chain, and
 * nothing else. The actor's events between the chain's start and the addition are those dots, or are at other paths.
 * The context that was sent must not remove dots of other chains, so it becomes the record's `causes`.
 */
export function withChainContext(record: SentRecord): SentRecord {
  const causalContext = new Clock();
  for (const entry of ofKind(record.entries, 'live')) {
    const begin = Math.max(1, chainBegin(entry));
    if (begin < entry.n) causalContext.add(entry.actor, begin, entry.n);
  }
  for (const { actor, n } of record.entries) causalContext.remove(actor, n);
  return { ...record, causalContext, causes: record.causalContext };
}

/** Returns true while any addition survives, even if the sum is 0. */
export const isCounterPresent = (entries: readonly Entry[]): boolean => ofKind(entries, 'live').length > 0;

/** Adds `amount`, which may be negative. Throws `InvalidAmount` if it is not a safe integer. */
export function addToCounter(path: Path, amount: number): Edit {
  if (!Number.isSafeInteger(amount)) {
    throw new HearsayError('InvalidAmount', `Amount must be a safe integer, not ${amount}.`, {
      amount: String(amount),
    });
  }
  return {
    path,
    isOwnOnly: true,
    decide(seen, { actor, n }) {
      const newest = newestOf(seen, actor);
      // An undo's chain keeps the amount that its tombstone describes.
      const own = newest && rankOf(newest.time) === RESTORED ? undefined : newest;
      const fresh: Chain = { actor, begin: n, plus: 0, minus: 0 };
      const extended = grown(own === undefined ? fresh : chainOf(own), amount);
      const fits = Number.isSafeInteger(extended.plus) && Number.isSafeInteger(extended.minus);
      const body = bodyOf(fits ? extended : grown(fresh, amount));
      // An actor may extend only its newest chain. Starting that chain ended the earlier ones.
      const keep = fits ? seen.filter((entry) => entry !== own) : seen;
      return { keep, kind: 'live', body, expires: 0 };
    },
  };
}

function newestOf(entries: readonly Entry[], actor: Actor): Entry | undefined {
  let newest: Entry | undefined;
  for (const entry of entries)
    if (entry.kind === 'live' && entry.actor === actor && entry.n > (newest?.n ?? 0)) newest = entry;
  return newest;
}

const grown = (chain: Chain, amount: number): Chain => ({
  actor: chain.actor,
  begin: chain.begin,
  plus: chain.plus + Math.max(0, amount),
  minus: chain.minus + Math.max(0, -amount),
});

/** Cancels the additions seen here. Concurrent additions survive. Creates no event if no addition is known. */
export const resetCounter = (path: Path): Edit => ({
  path,
  decide(seen, dot) {
    if (!isCounterPresent(seen)) return null;
    // A newer chain that was refused has not ended the live one.
    const live = chainsThatMayGrow(chainsOf(seen), dot.actor);
    const newest = chainsThatMayGrow([...chainsOf(seen), ...marksOf(seen)], dot.actor);
    const body = markOf(greatest([...newest, ...live]).values());
    return { keep: [], kind: TOMBSTONE, body, expires: 0 };
  },
});

/** Removes the chains among `dots` and keeps all else. Only for the chains of undos and seeds, which never grow. */
export const removeChains = (path: Path, dots: readonly Entry[]): Edit => ({
  path,
  decide(seen) {
    const isRemoved = ({ kind, actor, n }: Entry): boolean =>
      kind === 'live' && dots.some((dot) => dot.actor === actor && dot.n === n);
    return { keep: seen.filter((entry) => !isRemoved(entry)), kind: TOMBSTONE, body: NO_BYTES, expires: 0 };
  },
});

/**
 * Returns the chains that a reset tombstone must list: those that may still grow beyond what the reset saw. This
 * actor's own chains end with the reset. An actor that started a newer chain had seen its older one end, so any replica
 * that knows the newer chain covers the last dot of the older one. Without this filter, a tombstone would list every
 * chain of every reset that it merged.
 */
function chainsThatMayGrow(chains: readonly Chain[], self: Actor): Iterable<Chain> {
  const newest = new Map<Actor, Chain>();
  for (const chain of greatest(chains).values()) {
    if (chain.actor !== self && chain.begin > (newest.get(chain.actor)?.begin ?? 0)) newest.set(chain.actor, chain);
  }
  return newest.values();
}

/** Validates a counter's dot received from a peer. Throws `Malformed` if its payload is invalid. */
export function checkCounterEntry({ kind, body, expires }: Entry): void {
  const reader = new Reader(body);
  if (kind === TOMBSTONE) return void readMark(body);
  readTotals(reader);
  refuseUnless(reader.done && expires === 0, 'a counter');
}

/** Returns the first event number of a live dot's chain. */
export const chainBegin = (entry: Entry): number => chainOf(entry).begin;
