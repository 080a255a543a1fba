/**
 * Unique groups in a store. A device and a member refuse a value that they know to be taken, but two members that cannot reach
 * each other may both accept one. Both rows then stay, and the one with the lowest id is the *winner*. That needs no
 * write, and anybody who has the rows can compute it.
 */
import { type Group, isClaim, isFilled, type Values } from '../../../core/schema/row-checks.ts';
import { type Live, LiveValue } from '../../live/live.ts';
import { share } from '../../live/sharing.ts';
import { following } from '../queries/aggregates.ts';
import type { Definition } from '../schema/definition.ts';
import type { Parts } from '../parts.ts';
import { planOf, type QueryPlan, withCondition } from '../queries/query-plan.ts';
import type { AnyRow } from '../reading/rows.ts';
import { compareRaw } from '../queries/sorting.ts';
import { groupOf, keyIn } from './unique-groups.ts';

/** Two rows have the same value in a unique field, or the same values in a unique group. */
export interface Duplicate<R> {
  /** The first of `fields`. */
  readonly field: string;
  readonly fields: readonly string[];
  /** The row that `getBy` returns. */
  readonly winner: R;
  readonly row: R;
}

/** Returns the rows that show the values of a group, the winner first. Throws `InvalidOption`. */
export function claimantsOf({ table, indexes }: Parts, values: Values): AnyRow[] {
  const group = groupOf(table.definition, values);
  const ids = isClaim(group, values) ? indexes.lookupOfGroup(group).idsMatching([values]).sort(compareRaw) : [];
  return ids.flatMap((id) => table.current(id)?.row ?? []).filter((row) => isClaim(group, row));
}

/** Returns the plan for all rows that have no empty field in the group. */
export const claimsPlan = (definition: Definition, group: Group): QueryPlan =>
  group.reduce((plan, name) => withCondition(plan, { name, test: isFilled }), planOf(definition, {}));

export function liveDuplicates(parts: Parts): Live<readonly Duplicate<AnyRow>[]> {
  const { table } = parts;
  const { uniqueGroups } = table.definition;
  const sharers = uniqueGroups.map((group) => liveSharers(parts, group));
  const cursor = table.cursor();
  let list: readonly Duplicate<AnyRow>[] | undefined;
  const read = (): Duplicate<AnyRow>[] =>
    uniqueGroups.flatMap((fields, at) =>
      sharers[at]!.get().flatMap((ids) => {
        const [winner, ...others] = ids.flatMap((id) => table.lend(id)?.row ?? []);
        return others.map((row) => ({ field: fields[0]!, fields, winner: winner!, row }));
      }),
    );
  return new LiveValue(() => {
    cursor.pull(() => (list = share(list, read())));
    return list!;
  }, cursor.follow);
}

/** The ids of the rows that share a value, for each such value. It holds all values, so that a change costs one row. */
function liveSharers({ table, indexes }: Parts, group: Group): Live<string[][]> {
  const plan = claimsPlan(table.definition, group);
  const keys = new Map<string, string>();
  const claimants = new Map<string, Set<string>>();
  const shared = new Set<Set<string>>();
  return following(table, plan, indexes.finderOf(plan, 'ids'), {
    reset: () => [keys, claimants, shared].forEach((each) => each.clear()),
    onRow(id, row) {
      const before = claimants.get(keys.get(id) ?? '');
      if (before?.delete(id) && before.size < 2) shared.delete(before);
      if (before?.size === 0) claimants.delete(keys.get(id)!);
      if (row === undefined) return void keys.delete(id);
      const key = keyIn(group, row);
      const after = (claimants.get(key) ?? new Set<string>()).add(id);
      keys.set(id, key);
      claimants.set(key, after);
      if (after.size > 1) shared.add(after);
    },
    result: () => Array.from(shared, (ids) => [...ids].sort(compareRaw)).sort(([a], [b]) => compareRaw(a, b)),
  });
}
