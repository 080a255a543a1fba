/**
 * Counts how often a check passes only because of a known fault, so that such a fault cannot become common unnoticed.
 *
 * A check that would fail, and finds that a known fault can explain the result, counts `excuseOf(id)` instead. The count
 * travels with the run's other counts, and `excusedIn` collects it for the report. Ask for the excuse last: a result that is
 * right anyway must not count. See docs/internals/TESTING.md.
 */

/** The faults that checks may excuse. A test requires an entry in the manual for each (docs/reference/KNOWN-FAULTS.md). */
export type FaultId = 'F2' | 'F79' | 'F106' | 'F127' | 'F131' | 'F133' | 'F134' | 'F135' | 'F137' | 'F138';

const PREFIX = 'excused: ';

/** The name under which a run counts that it has excused this fault. */
export const excuseOf = (id: FaultId): string => PREFIX + id;

/** Returns the number of excuses by fault id. A fault that was never excused is absent. */
export const excusedIn = (counts: Iterable<readonly [string, number]>): Record<string, number> =>
  Object.fromEntries(
    [...counts].filter(([name]) => name.startsWith(PREFIX)).map(([name, count]) => [name.slice(PREFIX.length), count]),
  );
