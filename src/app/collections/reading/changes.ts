/**
 * Reports what changes in a table: its rows, and its problems.
 *
 * A *table* has the decoded rows of one collection (table.ts). A *problem* says why a stored row is invalid (rows.ts).
 * Where `ids` is null, any row may have changed.
 */
import { type Live, LiveValue, reportErrors } from '../../live/live.ts';
import type { AnyRow, Problem, StoredRow } from './rows.ts';
import type { Table } from './table.ts';

export interface RowChange<R> {
  readonly id: string;
  /** Undefined if the row is gone. */
  readonly row: R | undefined;
  /** Undefined if the row is new. */
  readonly previous: R | undefined;
}

/** Brings `known` up to date with one part of each changed row, and returns the differences. */
function update<Part>(
  table: Table,
  ids: ReadonlySet<string> | null,
  known: Map<string, Part>,
  partOf: (stored: StoredRow) => Part | undefined,
): RowChange<Part>[] {
  const all = table.all();
  const changes: RowChange<Part>[] = [];
  for (const id of ids ?? new Set([...known.keys(), ...all.keys()])) {
    const stored = all.get(id);
    const row = stored && partOf(stored);
    const previous = known.get(id);
    if (row === previous) continue;
    changes.push({ id, row, previous });
    if (row === undefined) known.delete(id);
    else known.set(id, row);
  }
  return changes;
}

export function onChange(table: Table, listener: (changes: readonly RowChange<AnyRow>[]) => void): () => void {
  const cursor = table.cursor();
  const known = new Map<string, AnyRow>();
  const take = (): RowChange<AnyRow>[] => {
    let changes: RowChange<AnyRow>[] = [];
    cursor.pull((ids) => (changes = update(table, ids, known, ({ row }) => row)));
    return changes;
  };
  const first = take();
  const stop = cursor.follow(() => {
    const changes = take();
    if (changes.length > 0) reportErrors(() => listener(changes));
  });
  reportErrors(() => listener(first));
  return stop;
}

export function liveProblems(table: Table): Live<readonly Problem[]> {
  table.isQuiet = true;
  const cursor = table.cursor();
  const known = new Map<string, Problem>();
  let problems: readonly Problem[] = Object.freeze([]);
  const apply = (ids: ReadonlySet<string> | null): void => {
    if (update(table, ids, known, ({ problem }) => problem).length > 0)
      problems = Object.freeze([...known.values()].sort((a, b) => (a.id < b.id ? -1 : 1)));
  };
  return new LiveValue(() => {
    cursor.pull(apply);
    return problems;
  }, cursor.follow);
}
