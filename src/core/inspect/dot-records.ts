/**
 * Reads the records behind the dots on one result page. Each record is read once, however many of the dots it holds.
 */
import type { HeldDot } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry, StoredRecord } from '../../../crdts/records/record.ts';
import type { ValueBudget } from './place.ts';

export interface ReadRecord {
  readonly path: Path;
  readonly row: StoredRecord;
  /** The row's entries that are on the result page. */
  readonly entries: readonly Entry[];
}

/**
 * Returns the records of the first `count` dots, in the order in which they first occur. `count` is less than all if the
 * records are too large for one page, but at least one record is read.
 */
export function readRecords(
  dots: readonly HeldDot[],
  budget: ValueBudget,
  read: (dot: HeldDot) => StoredRecord,
): { records: ReadRecord[]; count: number } {
  const rows = new Map<Path, StoredRecord>();
  const names = new Set<string>();
  for (const dot of dots) {
    if (!rows.has(dot.path)) {
      if (rows.size > 0 && budget.isPageFull) break;
      const row = read(dot);
      rows.set(dot.path, row);
      budget.read(row);
    }
    names.add(dot.actor + dot.n);
  }
  const records = Array.from(rows, ([path, row]) => ({
    path,
    row,
    entries: row.entries.filter(({ actor, n }) => names.has(actor + n)),
  }));
  return { records, count: names.size };
}
