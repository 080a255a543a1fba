/**
 * The manual order of a collection. Each row stores its position, so concurrent moves of one row merge like any other
 * register. Rows without a position, such as those from before the collection was ordered, come first, by id.
 */
import { HearsayError } from '../../../crdts/error.ts';
import type { Edit } from '../../../crdts/records.ts';
import { ORDER_SUFFIX } from '../../../crdts/row-layout.ts';
import { firstIndex } from '../../../crdts/search.ts';
import { setRegister } from '../../../crdts/types/register.ts';
import { hostOf } from '../live/source.ts';
import type { Definition } from './definition.ts';
import { Sorted } from './query.ts';
import { planOf } from './query-plan.ts';
import type { RowList } from './row-list.ts';
import type { StoredRow } from './rows.ts';
import type { Table } from './table.ts';

export interface Placement {
  /** The id of the row to follow, or null for the start. Default: the end. */
  readonly after?: string | null | undefined;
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

export class ManualOrder {
  readonly #table: Table;
  readonly #sorted: Sorted;
  /** The positions given out in the running batch, which `#sorted` does not show yet. */
  #drafted: string[] = [];

  constructor(table: Table) {
    this.#table = table;
    this.#sorted = new Sorted(table, planOf(table.definition, {}));
  }

  /**
   * Returns the edits that put the row `id` after the row `after`: at the start if that is null, and at the end if it
   * is undefined. Throws `ItemUnknown`.
   */
  place(id: string, after: string | null | undefined): Edit[] {
    const items = this.#sorted.list();
    if (!this.#table.hub.source.isWriting) this.#drafted = [];
    if (after === undefined) {
      const [stored, drafted] = [items.last?.position ?? '', this.#drafted.at(-1) ?? ''];
      return this.#between(items, stored > drafted ? stored : drafted, [id]);
    }
    const left = after === null ? { id: '', position: '' } : this.#table.current(after);
    if (left === undefined) throw unknownRow(this.#table.definition, after as string);
    const followers = followersOf(items, left, id).filter((other) => this.#table.current(other)?.position === '');
    return this.#between(items, left.position, [id, ...followers]);
  }

  /** Gives `ids` consecutive positions directly after `left`. */
  #between(items: RowList, left: string, ids: readonly string[]): Edit[] {
    const { positions } = hostOf(this.#table.hub.source.store);
    const drafted = this.#drafted;
    let at = firstIndex(drafted.length, (i) => drafted[i]! > left);
    const next = items.find(({ position }) => position > left)?.position;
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
