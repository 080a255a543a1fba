/**
 * Follows references in `~relations` (related-rows.ts), inside a transaction. Whether a row is missing is never stored.
 * It is derived from the row's ancestors, so rows that form a cycle cannot keep each other hidden.
 *
 * `~relations` lacks the rows that the row model calls *absent* (src/core/schema/row-state.ts). The queries here are that
 * model's search for *missing* rows, in SQL. plan.ts explains *generation*, *reset* and *sweep*.
 */
import type { Database } from './database.ts';
import { GENERATION, qualified, RELATIONS } from './names.ts';
import type { Child, Plan } from './plan.ts';
import { addressOf, type Copy, type RowKey, SEPARATOR } from './related-rows.ts';

/** The descendants that are in memory at a time. */
const PAGE_ROWS = 500;

const GIVEN_KEYS =
  'SELECT space COLLATE "C", key COLLATE "C" FROM unnest($1::text[], $2::text[]) AS given (space, key)';

const columnsOf = (keys: readonly RowKey[]): string[][] => [keys.map(([space]) => space), keys.map(([, key]) => key)];

export class RelationGraph {
  readonly #database: Database;
  readonly #path: string;

  constructor(database: Database, schema: string) {
    this.#database = database;
    this.#path = qualified(schema, RELATIONS);
  }

  /** Returns the addresses of the missing rows among these and their ancestors. */
  async missingAmong(keys: readonly RowKey[]): Promise<Set<string>> {
    const missing = new Set<string>();
    if (keys.length === 0) return missing;
    const cascades = `(SELECT coalesce(cascades, '[]') FROM ${this.#path} r WHERE r.space = up.space AND r.key = up.key)`;
    const ancestors = await this.#queryByIndex<{ space: string; key: string; parents: string[] | null }>(
      `WITH RECURSIVE up (space, key) AS (
        ${GIVEN_KEYS} UNION SELECT space, parent COLLATE "C" FROM up, jsonb_array_elements_text(${cascades}) AS parent
      ) SELECT space, key, ${cascades} AS parents FROM up`,
      columnsOf(keys),
    );
    const children = new Map(ancestors.map(({ space, key }): [string, string[]] => [addressOf([space, key]), []]));
    for (const { space, key, parents } of ancestors) {
      if (parents === null) missing.add(addressOf([space, key]));
      for (const parent of parents ?? []) children.get(addressOf([space, parent]))?.push(addressOf([space, key]));
    }
    // The loop also visits the rows that it adds.
    for (const address of missing) for (const child of children.get(address) ?? []) missing.add(child);
    return missing;
  }

  /**
   * Finds the rows that depend on one of `keys`, or on a row that the plan will sweep. So call it before the sweep, and
   * then read all pages. It leaves out the rows that a sweep or an unfinished reset will replace or delete.
   */
  async dependentsOf(keys: readonly RowKey[], plan: Plan): Promise<AsyncIterable<Child[]> | []> {
    const { sweeps, sweepAll, progress } = plan;
    if (keys.length === 0 && sweeps.size === 0 && sweepAll === null) return [];
    // `OFFSET 0` makes Postgres look up each row, instead of joining whole tables at each level of a tree.
    await this.#queryByIndex(
      `DECLARE dependents NO SCROLL CURSOR FOR WITH RECURSIVE
        sweeps (space, since) AS (SELECT * FROM unnest($3::text[], $4::bigint[])),
        changed (space, key) AS (
          ${GIVEN_KEYS}
          UNION ALL SELECT r.space, key FROM sweeps JOIN ${this.#path} r USING (space) WHERE ${GENERATION} < since
          UNION ALL SELECT space, key FROM ${this.#path} WHERE ${GENERATION} < $5::bigint
        ),
        down (space, key, is_child, passes_on) AS (
          SELECT space, key, false, true FROM changed
          UNION SELECT child.* FROM down, LATERAL (
            SELECT r.space, r.key, true, r.cascades ? down.key FROM ${this.#path} r
            WHERE r.parents ? ((down.space || '${SEPARATOR}' || down.key) COLLATE "default") OFFSET 0
          ) child WHERE passes_on
        )
      SELECT copy, ${GENERATION} AS generation
      FROM (SELECT DISTINCT space, key FROM down WHERE is_child) d LEFT JOIN sweeps ON sweeps.space = d.space,
        LATERAL (SELECT * FROM ${this.#path} r WHERE r.space = d.space AND r.key = d.key OFFSET 0) found
      WHERE copy IS NOT NULL AND ${GENERATION} >= greatest(0, since, $5::bigint, $6::bigint)`,
      [...columnsOf(keys), [...sweeps.keys()], [...sweeps.values()], sweepAll, progress.reset],
    );
    return this.#pages();
  }

  async *#pages(): AsyncGenerator<Child[], void> {
    for (;;) {
      const rows = await this.#database.query<{ copy: string; generation: string }>(
        `FETCH ${PAGE_ROWS} FROM dependents`,
      );
      if (rows.length > 0)
        yield rows.map((row) => ({ copy: JSON.parse(row.copy) as Copy, generation: Number(row.generation) }));
      if (rows.length < PAGE_ROWS) return;
    }
  }

  /** A new table has no statistics, and Postgres overestimates a recursion. It would scan per row, or compile for a second. */
  async #queryByIndex<Row>(text: string, values: unknown[]): Promise<Row[]> {
    await this.#database.query('SET LOCAL enable_seqscan = off; SET LOCAL jit = off');
    const rows = await this.#database.query<Row>(text, values);
    await this.#database.query('SET LOCAL enable_seqscan TO DEFAULT');
    return rows;
  }
}
