/**
 * The rows of a list with "load more". A fixed limit would push a loaded row off the end for each row that arrives before
 * it, as in a chat. So the list grows until it again reaches the place where it ended.
 *
 * That place is the last row's sort values, not its id: a row that moves far away leaves the list.
 */
import { type Live, LiveValue } from '../../live/live.ts';
import type { SortedRows } from './query.ts';
import type { QueryPlan } from './query-plan.ts';
import { shownIn, type ValidRow } from './row-list.ts';
import type { AnyRow } from '../reading/rows.ts';

export interface LoadedRows<R> {
  readonly rows: readonly R[];
  readonly hasMore: boolean;
}

/** Shows `plan.limit` rows if there are that many, and grows up to `countMax`. */
export function liveLoadedRows(sorted: SortedRows, plan: QueryPlan, countMax: number): Live<LoadedRows<AnyRow>> {
  let count = plan.limit;
  let end: ValidRow | undefined;
  let shown: { readonly value: LoadedRows<AnyRow>; readonly changeCount: number } | undefined;
  const isInside = (item: ValidRow | undefined): boolean =>
    item !== undefined && end !== undefined && plan.compare(item, end) <= 0;

  return new LiveValue(() => {
    if (shown?.changeCount === sorted.changeCount()) return shown.value;
    let items = sorted.first(count + 1);
    while (count < countMax && isInside(items[count])) if (++count === items.length) items = sorted.first(2 * count);
    end = items[Math.min(count, items.length) - 1];
    const rows = Object.freeze(items.slice(0, count).map(shownIn));
    shown = { value: { rows, hasMore: items.length > count }, changeCount: sorted.changeCount() };
    return shown.value;
  }, sorted.cursor.follow);
}
