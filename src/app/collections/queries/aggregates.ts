/** Live counts and sums of the rows that match a query. */
import { type Live, LiveValue } from '../../live/live.ts';
import { type Finder, isSelected, readerOf } from './query.ts';
import type { QueryPlan } from './query-plan.ts';
import type { AnyRow } from '../reading/rows.ts';
import { ExactSum } from './sum.ts';
import type { Table } from '../reading/table.ts';

/**
 * Tells `onRow` of each row that may have changed, with undefined if it does not match. It calls `reset` before it
 * starts over.
 */
export function following<Result>(
  table: Table,
  plan: QueryPlan,
  finder: Finder | undefined,
  { reset, onRow, result }: Aggregate<Result>,
): Live<Result> {
  const cursor = table.cursor();
  const apply = (ids: ReadonlySet<string> | null): void => {
    if (ids === null) {
      reset();
      for (const row of finder?.all() ?? []) onRow(row.id, row);
    }
    const read = readerOf(table, finder);
    for (const id of ids ?? (finder === undefined ? table.all().keys() : [])) {
      const stored = read(id);
      onRow(id, isSelected(plan, stored, undefined) ? stored.row : undefined);
    }
  };
  return new LiveValue(() => {
    cursor.pull(apply);
    return result();
  }, cursor.follow);
}

interface Aggregate<Result> {
  readonly reset: () => void;
  readonly onRow: (id: string, row: AnyRow | undefined) => void;
  readonly result: () => Result;
}

/** It holds the ids of the matching rows, so that a change costs one row. */
export function liveCount(table: Table, plan: QueryPlan, finder: Finder | undefined): Live<number> {
  const members = new Set<string>();
  return following(table, plan, finder, {
    reset: () => members.clear(),
    onRow: (id, row) => void (row === undefined ? members.delete(id) : members.add(id)),
    result: () => members.size,
  });
}

/** It holds the summands by id, so that a change costs one row. */
export function liveSum(table: Table, plan: QueryPlan, finder: Finder | undefined, name: string): Live<number> {
  const summands = new Map<string, unknown>();
  let sum = new ExactSum();
  return following(table, plan, finder, {
    reset() {
      summands.clear();
      sum = new ExactSum();
    },
    onRow(id, row) {
      sum.add(summands.get(id), -1);
      sum.add(row?.[name]);
      if (row === undefined) summands.delete(id);
      else summands.set(id, row[name]);
    },
    result: () => sum.get(),
  });
}
