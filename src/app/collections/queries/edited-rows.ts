/**
 * Keeps a row in its place in a list while the user types in it. Each key is written at once. So the first key of a new title
 * would take the row out of a search, or move it in a sorted list, and the input would lose the focus with one letter saved.
 *
 * A row is *held* while it is typed in. The view of a query (live/view.ts) filters and sorts it by the values that it had when
 * the typing began, and shows its current ones. No state belongs to a query, so this survives options that change in each render.
 * A deleted row leaves at once, and a row that is moved in the manual order moves.
 */
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import type { Follow } from '../../live/live.ts';
import { reuseArray } from '../../live/sharing.ts';
import type { AnyRow } from '../reading/rows.ts';
import type { Table } from '../reading/table.ts';
import { type Page, pageOf } from './page-cursor.ts';
import type { QueryPlan } from './query-plan.ts';
import { isSelected, type Sorted, type SortedRows } from './query.ts';
import { shownIn, type ValidRow } from './row-list.ts';

interface Held {
  /** The row at the start of each edit, oldest first. A later edit may be in another list than the first. */
  readonly versions: AnyRow[];
  readonly holders: Set<object>;
}

/** The held rows of one collection. */
export class EditedRows {
  readonly #table: Table;
  readonly #held = new Map<string, Held>();
  readonly #wakes = new Set<() => void>();
  /** Rises whenever a row is held or released. */
  changeCount = 0;

  constructor(table: Table) {
    this.#table = table;
  }

  isHeld(id: string): boolean {
    return this.#held.has(id);
  }

  /** Call before the first write of an edit. It changes no list yet. */
  hold(id: string, holder: object): void {
    const row = this.#table.get(id)?.row;
    if (row === undefined) return;
    const held = this.#held.get(id) ?? { versions: [], holders: new Set() };
    this.#held.set(id, held);
    held.holders.add(holder);
    if (held.versions.at(-1) !== row) held.versions.push(row);
    this.changeCount++;
  }

  /** The row takes its true place once all its holders have released it. */
  release(id: string, holder: object): void {
    const holders = this.#held.get(id)?.holders;
    if (holders?.delete(holder) !== true || holders.size > 0) return;
    this.#held.delete(id);
    this.changeCount++;
    for (const wake of this.#wakes) wake();
  }

  readonly follow: Follow = (wake) => {
    const own = (): void => wake();
    this.#wakes.add(own);
    return () => void this.#wakes.delete(own);
  };

  /** Returns the held rows that the query has selected when an edit began. */
  selectedBy(plan: QueryPlan): ValidRow[] {
    return [...this.#held].flatMap(([id, { versions }]) => {
      const stored = this.#table.get(id);
      if (stored?.row === undefined) return [];
      const items = versions.map((row) => ({ ...stored, row, shown: stored.row }));
      return items.find((item) => isSelected(plan, item, plan.after)) ?? [];
    });
  }
}

/** The rows of a query, with the held ones in their earlier places. */
export class KeptRows implements SortedRows {
  readonly cursor: { readonly follow: Follow };
  readonly #sorted: Sorted;
  readonly #edited: EditedRows;
  #kept: readonly ValidRow[] = [];
  #changeCount = -1;
  #rows: { readonly rows: readonly AnyRow[]; readonly changeCount: number } | undefined;
  #ids: { readonly ids: readonly string[]; readonly changeCount: number } | undefined;
  #page: Page<AnyRow> | undefined;

  constructor(sorted: Sorted, edited: EditedRows) {
    this.#sorted = sorted;
    this.#edited = edited;
    this.cursor = {
      follow(wake) {
        const stops = [sorted.cursor.follow(wake), edited.follow(wake)];
        return () => stops.forEach((stop) => stop());
      },
    };
  }

  changeCount(): number {
    const changeCount = this.#sorted.changeCount() + this.#edited.changeCount;
    if (changeCount !== this.#changeCount) this.#kept = this.#edited.selectedBy(this.#sorted.plan);
    return (this.#changeCount = changeCount);
  }

  first(count: number): ValidRow[] {
    this.changeCount();
    const kept = this.#kept;
    if (kept.length === 0) return this.#sorted.first(count);
    const { compare } = this.#sorted.plan;
    const items = this.#sorted.first(count + kept.length).filter(({ id }) => !kept.some((each) => each.id === id));
    for (const item of kept) {
      const at = firstIndex(items.length, (i) => compare(items[i]!, item) > 0);
      items.splice(at, 0, item);
    }
    return items.slice(0, count);
  }

  readonly rows = (): readonly AnyRow[] => {
    const changeCount = this.changeCount();
    if (this.#rows?.changeCount !== changeCount) {
      const rows = this.#kept.length === 0 ? this.#sorted.rows() : this.#items().map(shownIn);
      this.#rows = { rows: reuseArray(this.#rows?.rows, rows), changeCount };
    }
    return this.#rows.rows;
  };

  readonly ids = (): readonly string[] => {
    const changeCount = this.changeCount();
    if (this.#ids?.changeCount !== changeCount) {
      const ids = this.#kept.length === 0 ? this.#sorted.ids() : this.#items().map(({ id }) => id);
      this.#ids = { ids: reuseArray(this.#ids?.ids, ids), changeCount };
    }
    return this.#ids.ids;
  };

  readonly page = (): Page<AnyRow> => (this.#page = pageOf(this.#items(), this.#sorted.plan, this.#page));

  #items(): ValidRow[] {
    const { limit } = this.#sorted.plan;
    return limit === 0 ? [] : this.first(limit);
  }
}
