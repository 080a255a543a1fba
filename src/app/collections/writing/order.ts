/**
 * The manual order of a collection. Each row stores its position, so concurrent moves of one row merge like any other
 * register. Rows without a position, such as those from before the collection was ordered, come first, by id.
 *
 * An ordered collection has an index of its positions, so placing a row reads only its neighbours.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { ORDER_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import type { Definition } from '../schema/definition.ts';
import type { Indexes } from '../indexes/finder.ts';
import { type Finder, Sorted } from '../queries/query.ts';
import { planOf, type QueryPlan } from '../queries/query-plan.ts';
import { rowOfValues } from '../queries/row-list.ts';
import type { StoredRow } from '../reading/rows.ts';
import type { Table } from '../reading/table.ts';

export interface Placement {
  /** The id of the row to follow, or null for the start. Default: the end. */
  readonly after?: string | null | undefined;
}

/** Throws `InvalidOption` for `before` without `after`, which would otherwise put the row at the end. */
export function afterIn(placement: Placement): Placement['after'] {
  const { after, before } = placement as Placement & { readonly before?: unknown };
  if (after !== undefined || (before ?? null) === null) return after;
  throw new HearsayError(
    'InvalidOption',
    'There is no option before. Pass after: the id of the row to follow, or null for the start.',
    { option: 'before' },
  );
}

export type Placed = Pick<StoredRow, 'id' | 'position'>;

export const unordered = ({ name }: Definition): HearsayError =>
  new HearsayError('InvalidOption', `${name} has no manual order. Define it with isOrdered.`);

export const unknownRow = ({ name }: Definition, id: string): HearsayError =>
  new HearsayError('ItemUnknown', `${name} has no row ${id}.`, { id });

/** Returns the rows without a position that must follow `id` once it is after `left`. They get a position too. */
export function followersOf(sorted: Iterable<Placed>, left: Placed, id: string): string[] {
  const ids: string[] = [];
  if (left.position !== '') return ids;
  for (const { id: other, position } of sorted) {
    if (position !== '') break;
    if (other > left.id && other !== id) ids.push(other);
  }
  return ids;
}

/** Returns the plan for the last rows of the manual order, given that for the first. */
export const lastPlan = (plan: QueryPlan): QueryPlan => ({
  ...plan,
  sorts: plan.sorts!.map(([name]) => [name, 'desc']),
  compare: (a, b) => plan.compare(b, a),
});

/** The stored rows in the manual order. */
interface Neighbours {
  last(): Placed | undefined;
  /** Returns the first row after this position and id. */
  next(position: string, id: string): Placed | undefined;
  /** Yields the rows in order. It may leave out those up to `left`. */
  from(left: Placed): Iterable<Placed>;
}

function indexedNeighbours(table: Table, indexes: Indexes): Neighbours {
  const plan = planOf(table.definition, { limit: 1 });
  const finder = indexes.finderOf(plan, 'rows') as Finder;
  // It follows the changes, so that a series of appends asks the index only once.
  const end = new Sorted(table, lastPlan(plan), indexes.finderOf(lastPlan(plan), 'rows'));
  const after = (position: string, id: string, count: number): Placed[] =>
    finder.rows(rowOfValues(plan.sorts!, [position, id]), count);
  return {
    last: () => end.first(1)[0],
    next: (position, id) => after(position, id, 1)[0],
    *from(left) {
      for (let count = 1, last: Placed | undefined = left; last !== undefined; count *= 4) {
        const page = after(last.position, last.id, count);
        yield* page;
        last = page[count - 1];
      }
    },
  };
}

/** Without an index each search is a scan, so this one holds all rows. */
function loadedNeighbours(table: Table, indexes: Indexes): Neighbours {
  const plan = planOf(table.definition, { limit: 1 });
  const sorted = new Sorted(table, plan, { ...(indexes.finderOf(plan, 'rows') as Finder), canStop: false });
  return {
    last: () => sorted.list().last,
    next(position, id) {
      const left = rowOfValues(plan.sorts!, [position, id]);
      return sorted.list().find((row) => plan.compare(row, left) > 0);
    },
    from: () => sorted.list(),
  };
}

/** Each search of the index also tests all rows of the running batch. A batch that has placed more rows loads all instead. */
const SEARCHES_MAX = 500;

export class ManualOrder {
  readonly #table: Table;
  readonly #indexes: Indexes;
  #source: { readonly isIndexed: boolean; readonly neighbours: Neighbours } | undefined;
  /** The positions given out in the running batch. */
  #drafted: string[] = [];
  /** By the paths of a running batch: the last position at its first append. Asking again would decode each new row. */
  readonly #ends = new WeakMap<object, string>();

  constructor(table: Table, indexes: Indexes) {
    this.#table = table;
    this.#indexes = indexes;
  }

  #neighbours(isAppend: boolean): Neighbours {
    const isBulk = this.#drafted.length > SEARCHES_MAX && !(isAppend && this.#source?.isIndexed === true);
    const isIndexed = !isBulk && this.#indexes.isReady;
    if (this.#source?.isIndexed !== isIndexed)
      this.#source = {
        isIndexed,
        neighbours: (isIndexed ? indexedNeighbours : loadedNeighbours)(this.#table, this.#indexes),
      };
    return this.#source.neighbours;
  }

  /**
   * Returns the edits that put the row `id` after the row `after`: at the start if that is null, and at the end if it
   * is undefined. Throws `ItemUnknown`.
   */
  place(id: string, after: string | null | undefined): Edit[] {
    if (!this.#table.hub.source.isWriting) this.#drafted = [];
    const neighbours = this.#neighbours(after === undefined);
    if (after === undefined) {
      const batch = this.#table.hub.source.touched ?? [];
      const stored = this.#ends.get(batch) ?? neighbours.last()?.position ?? '';
      this.#ends.set(batch, stored);
      const drafted = this.#drafted.at(-1) ?? '';
      return this.#between(stored > drafted ? stored : drafted, undefined, [id]);
    }
    const left = after === null ? { id: '', position: '' } : this.#table.current(after);
    if (left === undefined) throw unknownRow(this.#table.definition, after as string);
    const followers = followersOf(neighbours.from(left), left, id).filter(
      (other) => this.#table.current(other)?.position === '',
    );
    // No position lies between a text and that text with \0 appended. So this finds the first greater position, and
    // skips the rows that share the position of `left`.
    return this.#between(left.position, neighbours.next(`${left.position}\0`, '')?.position, [id, ...followers]);
  }

  /** Gives `ids` consecutive positions directly after `left`. `next` is the stored position that follows it. */
  #between(left: string, next: string | undefined, ids: readonly string[]): Edit[] {
    const { positions } = this.#table.hub.source.access;
    const drafted = this.#drafted;
    let at = firstIndex(drafted.length, (i) => drafted[i]! > left);
    const own = drafted[at];
    const right = own !== undefined && (next === undefined || own < next) ? own : (next ?? null);
    if (drafted.length === 0) queueMicrotask(() => (this.#drafted = []));
    return ids.map((id) => {
      left = positions.between(left === '' ? null : left, right);
      drafted.splice(at++, 0, left);
      return setRegister(this.#table.pathOf(id) + ORDER_SUFFIX, left, 0);
    });
  }
}
