/**
 * Unique fields. A device and a member refuse a value that they know to be taken, but two members that cannot reach
 * each other may both accept one. Both rows then stay, and the one with the lowest id is the *winner*. That needs no
 * write, and anybody who has the rows can compute it.
 */
import { type Live, LiveValue } from '../live/live.ts';
import { share } from '../live/sharing.ts';
import { following } from './aggregates.ts';
import type { Column, Shape } from './column.ts';
import { keyOf } from './equality.ts';
import type { Parts } from './parts.ts';
import { planOf, withCondition } from './query-plan.ts';
import type { AnyRow } from './rows.ts';
import { compareRaw, invalidOption } from './sorting.ts';

/** Two rows have the same value in a unique field. */
export interface Duplicate<R> {
  readonly field: string;
  /** The row that `getBy` returns. */
  readonly winner: R;
  readonly row: R;
}

export const TAKEN = 'another row has this value';

/** False for the values that any number of rows may have. */
export const isClaim = (value: unknown): boolean => value !== undefined && value !== null && value !== '';

/** Throws `InvalidOption`. */
export function uniqueColumn(definition: Shape, name: string): Column {
  const column = definition.columns.get(name);
  if (column?.isUnique !== true) throw invalidOption(`${name} is not a unique field of ${definition.name}.`);
  return column;
}

/** Returns the rows that show the value, the winner first. */
export function holdersOf({ table, indexes }: Parts, column: Column, value: unknown): AnyRow[] {
  const ids = isClaim(value) ? indexes.lookupOf(column).idsWith([value]).sort(compareRaw) : [];
  return ids.flatMap((id) => table.current(id)?.row ?? []).filter((row) => isClaim(row[column.name]));
}

export function liveDuplicates(parts: Parts): Live<readonly Duplicate<AnyRow>[]> {
  const { table } = parts;
  const fields = [...table.definition.columns.values()].filter(({ isUnique }) => isUnique).map(({ name }) => name);
  const groups = fields.map((field) => liveGroups(parts, field));
  const cursor = table.cursor();
  let list: readonly Duplicate<AnyRow>[] | undefined;
  const read = (): Duplicate<AnyRow>[] =>
    fields.flatMap((field, at) =>
      groups[at]!.get().flatMap((ids) => {
        const [winner, ...others] = ids.flatMap((id) => table.lend(id)?.row ?? []);
        return others.map((row) => ({ field, winner: winner!, row }));
      }),
    );
  return new LiveValue(() => {
    cursor.pull(() => (list = share(list, read())));
    return list!;
  }, cursor.follow);
}

/** The ids of the rows that share a value, for each such value. It holds all values, so that a change costs one row. */
function liveGroups({ table, indexes }: Parts, name: string): Live<string[][]> {
  const plan = withCondition(planOf(table.definition, {}), { name, test: isClaim });
  const keys = new Map<string, string>();
  const holders = new Map<string, Set<string>>();
  const shared = new Set<Set<string>>();
  return following(table, plan, indexes.finderOf(plan, 'ids'), {
    reset: () => [keys, holders, shared].forEach((each) => each.clear()),
    note(id, row) {
      const before = holders.get(keys.get(id) ?? '');
      if (before?.delete(id) && before.size < 2) shared.delete(before);
      if (before?.size === 0) holders.delete(keys.get(id)!);
      if (row === undefined) return void keys.delete(id);
      const key = keyOf(row[name]);
      const after = (holders.get(key) ?? new Set<string>()).add(id);
      keys.set(id, key);
      holders.set(key, after);
      if (after.size > 1) shared.add(after);
    },
    result: () => Array.from(shared, (ids) => [...ids].sort(compareRaw)).sort(([a], [b]) => compareRaw(a, b)),
  });
}
