/**
 * A sorted list of rows, stored in blocks. A change moves only the rows of one block. Each block also keeps its rows and
 * ids in arrays of their own, so that a snapshot is made of block copies.
 *
 * Invariant: no block is empty.
 */
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import { isSameArray } from '../../live/sharing.ts';
import type { AnyRow, StoredRow } from '../reading/rows.ts';
import { POSITION, type Sorts } from './sorting.ts';

export type ValidRow = StoredRow & {
  readonly row: AnyRow;
  /** The current values of a row that is filtered and sorted by earlier ones (edited-rows.ts). */
  readonly shown?: AnyRow | undefined;
};

export const shownIn = ({ row, shown = row }: ValidRow): AnyRow => shown;

/** Returns the value of a row that a sort names. */
export const valueIn = ({ row, position }: ValidRow, name: string): unknown =>
  name === POSITION ? position : row[name];

/** Returns a stand-in for a row, with one value for each of `sorts`. */
export function rowOfValues(sorts: Sorts, values: readonly unknown[]): ValidRow {
  const row: Record<string, unknown> = {};
  for (let i = 0; i < sorts.length; i++) row[sorts[i]![0]] = values[i];
  return { id: row['id'] as string, row: row as AnyRow, problem: undefined, position: (row[POSITION] ?? '') as string };
}

interface Block {
  readonly items: ValidRow[];
  readonly rows: AnyRow[];
  readonly ids: string[];
}

const BLOCK_ROWS_MAX = 1_024;

const blockOf = (items: ValidRow[]): Block => ({
  items,
  rows: items.map(({ row }) => row),
  ids: items.map(({ id }) => id),
});

export class RowList {
  readonly #compare: (a: ValidRow, b: ValidRow) => number;
  readonly #blocks: Block[] = [];
  /** The first index at which the list may differ from the last snapshot. */
  readonly #changedFrom = { rows: 0, ids: 0 };

  /** Sorts `items` in place. `compare` must return 0 only for rows with the same id. */
  constructor(compare: (a: ValidRow, b: ValidRow) => number, items: ValidRow[] = []) {
    this.#compare = compare;
    items.sort(compare);
    for (let i = 0; i < items.length; i += BLOCK_ROWS_MAX / 2)
      this.#blocks.push(blockOf(items.slice(i, i + BLOCK_ROWS_MAX / 2)));
  }

  *[Symbol.iterator](): Generator<ValidRow> {
    for (const { items } of this.#blocks) yield* items;
  }

  get last(): ValidRow | undefined {
    return this.#blocks.at(-1)?.items.at(-1);
  }

  /** Returns the first row for which `isReached` is true. It must be true for all later rows too. */
  find(isReached: (item: ValidRow) => boolean): ValidRow | undefined {
    const [block, at] = this.#locate(isReached);
    return this.#blocks[block]?.items[at];
  }

  /** Returns the first `limit` rows or ids, frozen. `previous` is the last result for that part, and is returned if it is equal. */
  snapshot<Part extends 'rows' | 'ids'>(
    part: Part,
    limit: number,
    previous: Readonly<Block[Part]>,
  ): Readonly<Block[Part]> {
    const from = this.#changedFrom[part];
    if (from >= limit) return previous;
    this.#changedFrom[part] = Number.POSITIVE_INFINITY;
    const parts: unknown[][] = [];
    for (const block of this.#blocks) {
      if (limit <= 0) break;
      parts.push(limit < block.items.length ? block[part].slice(0, limit) : block[part]);
      limit -= block.items.length;
    }
    const next = ([] as unknown[]).concat(...parts);
    return isSameArray(previous as readonly unknown[], next, from)
      ? previous
      : (Object.freeze(next) as Readonly<Block[Part]>);
  }

  /** Replaces `before` with `after`. Either may be undefined. */
  replace(before: ValidRow | undefined, after: ValidRow | undefined): void {
    if (before !== undefined) {
      const [index, at] = this.#placeOf(before);
      const block = this.#blocks[index]!;
      if (after !== undefined && this.#compare(before, after) === 0) {
        block.items[at] = after;
        block.rows[at] = after.row;
        return this.#changed(index, at, ['rows']);
      }
      this.#changed(index, at);
      for (const array of [block.items, block.rows, block.ids]) array.splice(at, 1);
      if (block.items.length === 0) this.#blocks.splice(index, 1);
    }
    if (after !== undefined) this.#insert(after);
  }

  #changed(block: number, at: number, parts: readonly ('rows' | 'ids')[] = ['rows', 'ids']): void {
    for (let i = 0; i < block; i++) at += this.#blocks[i]!.items.length;
    for (const part of parts) this.#changedFrom[part] = Math.min(this.#changedFrom[part], at);
  }

  #insert(item: ValidRow): void {
    const [index, at] = this.#locate((other) => this.#compare(other, item) >= 0);
    const { items, rows, ids } = (this.#blocks[index] ??= blockOf([]));
    this.#changed(index, at);
    items.splice(at, 0, item);
    rows.splice(at, 0, item.row);
    ids.splice(at, 0, item.id);
    const half = BLOCK_ROWS_MAX / 2;
    if (items.length > BLOCK_ROWS_MAX)
      this.#blocks.splice(index, 1, blockOf(items.slice(0, half)), blockOf(items.slice(half)));
  }

  #placeOf(item: ValidRow): readonly [block: number, at: number] {
    const [block, at] = this.#locate((other) => this.#compare(other, item) >= 0);
    if (this.#blocks[block]?.items[at] === item) return [block, at];
    // The app's comparison function is not consistent.
    const index = this.#blocks.findIndex(({ items }) => items.includes(item));
    return [index, this.#blocks[index]!.items.indexOf(item)];
  }

  /** If no row is reached, returns the end of the last block. */
  #locate(isReached: (item: ValidRow) => boolean): readonly [block: number, at: number] {
    const blocks = this.#blocks;
    const block = firstIndex(blocks.length - 1, (i) => isReached(blocks[i]!.items.at(-1)!));
    const items = blocks[block]?.items ?? [];
    return [block, firstIndex(items.length, (i) => isReached(items[i]!))];
  }
}
