/**
 * Finds the real dots of a large counter. Reads show one made-up entry with the same value instead, its *summary*
 * (crdts/engine/large-counters.ts). But an undo must name the additions that it restores or cancels, and a trace must
 * notice another writer's reset. Reading all dots is slow, so only a reset does that.
 *
 * A *trace* follows what an undo history has done to one record (trace.ts).
 */
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { type Entry, ofKind, type StoredRecord, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { isSummary } from '../../../../crdts/types/counter.ts';

/** A summary that a write has reset keeps the dots that it stood for. */
type Summary = Entry & { readonly whole?: readonly Entry[] };

/** Attaches all dots of `record` to its summary. Call it before a write that may reset the counter. */
export const keepDotsOfSummary = (entries: readonly Entry[], record: StoredRecord): Summary[] =>
  entries.map((entry) => (isSummary(entry) ? { ...entry, whole: record.entries } : entry));

/** Replaces a summary with its dots, if `keepDotsOfSummary` has attached them. */
export const expandSummary = (entries: readonly Summary[]): Entry[] => entries.flatMap((entry) => entry.whole ?? entry);

/** Replaces a summary with the tombstones, and the live dots of their writers and of `actors`. */
export function narrowSummary(
  entries: readonly Summary[],
  read: () => StoredRecord,
  actors: () => Actor[],
): readonly Entry[] {
  return entries.flatMap((entry) => {
    if (!isSummary(entry)) return entry;
    const record: StoredRecord = entry.whole ? { entries: entry.whole, causalContext: null } : read();
    const tombstones = record.tombstones?.() ?? ofKind(record.entries, TOMBSTONE);
    const liveOf = (actor: Actor): readonly Entry[] =>
      record.liveOf?.(actor) ?? record.entries.filter((each) => each.kind === 'live' && each.actor === actor);
    return tombstones.concat([...new Set([...actors(), ...tombstones.map(({ actor }) => actor)])].flatMap(liveOf));
  });
}
