/**
 * Rows in memory, grouped by the values of a field when a filter first names one. A rule may look up a value for each of the thousands of rows in a
 * batch, and testing every row each time would take quadratic time.
 */
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import type { Condition } from '../queries/conditions.ts';
import type { Definition } from '../schema/definition.ts';
import { partOf } from '../indexes/keys.ts';
import type { AnyRow } from '../reading/rows.ts';

/** By the part that the value would have in an index. Values that have none share a bucket. */
type Buckets = Map<string | undefined, AnyRow[]>;

export class RowBuckets {
  readonly rows: readonly AnyRow[];
  readonly #definition: Definition;
  readonly #valueOf: (row: AnyRow, name: string) => unknown;
  readonly #fields = new Map<string, Buckets>();

  /** With `valueOf`, the rows need only their ids. */
  constructor(
    definition: Definition,
    rows: readonly AnyRow[],
    valueOf = (row: AnyRow, name: string): unknown => row[name],
  ) {
    this.#valueOf = valueOf;
    this.#definition = definition;
    this.rows = rows;
  }

  /** Returns all rows that meet the conditions, and maybe others. They may repeat, and come in any order. */
  candidates(conditions: readonly Condition[]): readonly AnyRow[] {
    let fewest = [this.rows];
    for (const { name, values } of conditions) {
      if (values === undefined) continue;
      const buckets = this.#bucketsOf(name);
      const lists = Array.from(new Set(values.map(bucketOf)), (key) => buckets.get(key) ?? []);
      if (sizeOf(lists) < sizeOf(fewest)) fewest = lists;
    }
    return fewest.length === 1 ? fewest[0]! : fewest.flat();
  }

  #bucketsOf(name: string): Buckets {
    if (this.#fields.has(name)) return this.#fields.get(name)!;
    const buckets: Buckets = new Map();
    const isSet = this.#definition.columns.get(name)?.type === 'set';
    for (const row of this.rows) {
      const value = this.#valueOf(row, name);
      const values = isSet ? ((value ?? []) as readonly unknown[]) : [value];
      for (const key of values.length === 0 ? [bucketOf(undefined)] : values.map(bucketOf))
        addToGroup(buckets, key, row);
    }
    this.#fields.set(name, buckets);
    return buckets;
  }
}

/** Only the start of a long text is encoded. */
const bucketOf = (value: unknown): string | undefined =>
  partOf(typeof value === 'string' ? value.slice(0, 2_000) : value, 'asc');

const sizeOf = (lists: readonly (readonly AnyRow[])[]): number => lists.reduce((sum, { length }) => sum + length, 0);
