/**
 * Computes the result of a set of events, without clocks, joins or messages. A dot's value is *live* unless an event in
 * the set replaced it.
 *
 * A counter's value is the sum of its additions, minus those that a reset in the set had seen. A counter stores each
 * actor's additions as a running total, called a *chain*. A reset has seen exactly the chains that were in its author's
 * record, as they stood then.
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Entry, type StoredRecord, TOMBSTONE } from '../../../crdts/records/record.ts';
import { type DotId, dotId, type SimulatedEvent } from './event.ts';

/** The expected result of a set of events. */
export interface Expected {
  /** The dots that are live. */
  readonly live: ReadonlySet<DotId>;
  readonly counters: ReadonlyMap<Path, bigint>;
}

/** Returns the expected result of those `events` that are in `clock`. */
export function expectedOf(events: Iterable<SimulatedEvent>, clock: Clock): Expected {
  const live = new Set<DotId>();
  const counters = new Map<Path, bigint>();
  const chains = new Map<string, number>();
  const survivors: SimulatedEvent[] = [];
  for (const event of events) {
    if (!clock.has(event.actor, event.n)) continue;
    survivors.push(event);
    if (event.entry.kind === 'live') live.add(event.id);
    if (event.seen === undefined) continue;
    for (const { chain, n } of event.seen) if (n > (chains.get(chain) ?? 0)) chains.set(chain, n);
  }
  for (const { replaces } of survivors) for (const id of replaces) live.delete(id);
  for (const { path, chain, delta, n, seen } of survivors) {
    if (chain === undefined && seen === undefined) continue;
    const counts = chain !== undefined && n > (chains.get(chain) ?? 0);
    counters.set(path, (counters.get(path) ?? 0n) + (counts ? (delta as bigint) : 0n));
  }
  return { live, counters };
}

/** Derives a counter event's effect on the sum from the previous row. */
export function countingOf(
  entry: Entry,
  before: StoredRecord,
  replaced: readonly Entry[],
): Pick<SimulatedEvent, 'chain' | 'delta' | 'seen'> {
  if (entry.kind === TOMBSTONE) {
    const seen = before.entries.filter(({ kind }) => kind === 'live').map((e) => ({ chain: chainOf(e).name, n: e.n }));
    return { seen };
  }
  const { name, total } = chainOf(entry);
  const extended = replaced.find((e) => e.kind === 'live' && chainOf(e).name === name);
  return { chain: name, delta: total - (extended === undefined ? 0n : chainOf(extended).total) };
}

function chainOf(entry: Entry): { name: string; total: bigint } {
  const reader = new Reader(entry.body);
  const name = dotId(entry.actor, reader.varint());
  return { name, total: BigInt(reader.varint()) - BigInt(reader.varint()) };
}
