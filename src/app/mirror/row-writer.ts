/**
 * Writes the rows of a plan, inside a transaction. Each statement takes one array per column, so a batch costs a few
 * statements per table, and values are always parameters.
 *
 * Postgres may refuse a row, for instance because of an index or a constraint that a user has added. A *careful* write uses
 * savepoints, and halves the rows until it has found those. They are deleted and reported, and may be parked (collisions.ts).
 *
 * src/core/feed/change.ts defines *listings* and *resets*. plan.ts explains the *generations* by which a sweep finds
 * the rows to delete.
 */
import type { Table } from './catalog.ts';
import { escaped } from './cells.ts';
import { parkedCell } from './collisions.ts';
import type { Database } from './database.ts';
import { rowFaultOf } from './errors.ts';
import { GENERATION, PARKED, PROBLEMS, qualified, quoted } from './names.ts';
import { type Plan, type Problem, type Put, spaceCell, type TableWork, type Writes } from './plan.ts';

const REASON_CHARS_MAX = 1_000;
/** Sending this many keys costs more than asking whether the table has any row. */
const MANY_DELETES = 200;

export class RowWriter {
  readonly #database: Database;
  readonly #schema: string;

  constructor(database: Database, schema: string) {
    this.#database = database;
    this.#schema = schema;
  }

  /** Returns the problems that it has recorded. */
  async write(plan: Writes, isCareful: boolean, mayHaveParked: boolean): Promise<Problem[]> {
    const tables = [...plan.work.keys()];
    const problems = new Map(plan.problems.map((problem) => [problem.change, problem]));
    if (isCareful) await this.#database.query('SET CONSTRAINTS ALL IMMEDIATE');
    const parked = new Set<Put>();
    for (const [table, { puts }] of mayHaveParked ? plan.work : [])
      for (const put of await this.#updateParked(table, puts, problems)) parked.add(put);
    for (const [table, { deletes, outdated = [], puts: all }] of plan.work) {
      const puts = all.filter((put) => !parked.has(put));
      await this.#delete(table, deletes);
      await this.#outdate(table, outdated);
      if (isCareful) await this.#putCarefully(table, puts, problems);
      else await this.#put(table, puts);
    }
    const list = tables.find(({ name }) => name === PROBLEMS) as Table;
    await this.#put(
      list,
      Array.from(problems.values(), (problem) => putOf(list, problem)),
    );
    return [...problems.values()];
  }

  /** For an internal table, which refuses no row. */
  async writeTable(table: Table, { puts, deletes }: TableWork): Promise<void> {
    await this.#delete(table, deletes);
    await this.#put(table, puts);
  }

  /** Deletes the rows that a listing or a reset has not delivered. Call it after `write`. */
  async sweep(plan: Plan): Promise<void> {
    for (const table of plan.work.keys()) await this.sweepTable(table, plan);
  }

  /** Returns those of the problems that `mirror_problems` still has, with their present reasons. */
  async remaining(problems: readonly Problem[]): Promise<Problem[]> {
    const rows = await this.#database.query<{ index: number; reason: string }>(
      `SELECT d.n::int - 1 AS index, reason FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS d (space, key, n)
        JOIN ${this.#path(PROBLEMS)} USING (space, key)`,
      [0, 1].map((i) => problems.map((problem) => keyCellsOf(problem)[i])),
    );
    return rows.map(({ index, reason }) => ({ ...(problems[index] as Problem), reason }));
  }

  async #put(table: Table, puts: readonly Put[]): Promise<void> {
    if (puts.length === 0) return;
    const { names, rows, values } = sourceOf(table, puts);
    const updates = names.slice(table.keys.length).map((name) => `${name} = excluded.${name}`);
    await this.#database.query(
      `INSERT INTO ${this.#path(table.name)} AS t (${names.join(', ')}) SELECT * FROM ${rows}
        ON CONFLICT (${table.keys.map(quoted).join(', ')}) DO UPDATE SET ${updates.join(', ')}`,
      values,
    );
  }

  async #putCarefully(table: Table, puts: readonly Put[], problems: Map<unknown, Problem>): Promise<void> {
    const [first] = puts;
    if (first === undefined) return;
    await this.#database.query('SAVEPOINT part');
    const fault = await this.#put(table, puts).catch((error: unknown) => rowFaultOf(error) ?? Promise.reject(error));
    await this.#database.query(fault === undefined ? 'RELEASE part' : 'ROLLBACK TO part; RELEASE part');
    if (fault === undefined) return;
    if (puts.length > 1) {
      await this.#putCarefully(table, puts.slice(0, puts.length >> 1), problems);
      return this.#putCarefully(table, puts.slice(puts.length >> 1), problems);
    }
    const row = fault.isCollision ? await this.#jsonOf(table, first, '{}') : undefined;
    await this.#takeOut(table, first, `Postgres refused the row: ${fault.reason}`, row, problems);
  }

  /** Applies the puts whose rows are parked, and returns them. An insert would lose the user's own columns. */
  async #updateParked(table: Table, puts: readonly Put[], problems: Map<unknown, Problem>): Promise<Put[]> {
    if (puts.length === 0) return [];
    const rows = await this.#database.query<{ index: number; reason: string; json: string }>(
      `SELECT d.n::int - 1 AS index, reason, ${PARKED}->>'row' AS json
        FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS d (space, key, n)
        JOIN ${this.#path(PROBLEMS)} USING (space, key) WHERE ${PARKED}->>'table' = $3`,
      [...[0, 1].map((i) => puts.map((put) => keyCellsOf(put)[i])), table.name],
    );
    for (const { index, reason, json } of rows) {
      const put = puts[index] as Put;
      await this.#takeOut(table, put, reason, await this.#jsonOf(table, put, json), problems);
    }
    return rows.map(({ index }) => puts[index] as Put);
  }

  /** Replaces a row with a problem, and parks `row` there. */
  async #takeOut(
    table: Table,
    { change, generation, keyCells }: Put,
    reason: string,
    row: string | undefined,
    problems: Map<unknown, Problem>,
  ): Promise<void> {
    const earlier = problems.get(change);
    const parked = row && parkedCell(table.name, row, earlier ? reasonCellOf(earlier) : null);
    await this.#delete(table, [keyCells]);
    problems.set(change, { change, generation, reason, parked });
  }

  /** Returns the row as it would be after the put. `before` stands in for a row that the table lacks. */
  async #jsonOf(table: Table, put: Put, before: string): Promise<string> {
    const { names, rows, values } = sourceOf(table, [put]);
    const [row] = await this.#database.query<{ json: string }>(
      `SELECT (coalesce(to_jsonb(t.*), $${values.length + 1}::jsonb) || to_jsonb(n.*))::text AS json FROM ${rows} AS n (${names.join(', ')})
        LEFT JOIN ${this.#path(table.name)} AS t USING (${table.keys.map(quoted).join(', ')})`,
      [...values, before],
    );
    return row?.json as string;
  }

  async #delete({ name, keys }: Table, rows: readonly (readonly string[])[]): Promise<void> {
    if (rows.length === 0) return;
    // Each key is deleted from `other_keys` and `mirror_problems`, which are often empty.
    if (rows.length >= MANY_DELETES && (await this.#isEmpty(name))) return;
    const { join, values } = matchOf(keys, rows);
    await this.#database.query(`DELETE FROM ${this.#path(name)} AS t USING ${join}`, values);
  }

  async #outdate({ name, keys }: Table, rows: readonly (readonly string[])[]): Promise<void> {
    if (rows.length === 0) return;
    const { join, values } = matchOf(keys, rows);
    await this.#database.query(`UPDATE ${this.#path(name)} AS t SET ${GENERATION} = 0 FROM ${join}`, values);
  }

  async #isEmpty(table: string): Promise<boolean> {
    return (await this.#database.query(`SELECT FROM ${this.#path(table)} LIMIT 1`)).length === 0;
  }

  async sweepTable({ name }: Table, { sweeps, sweepAll, retired }: Plan): Promise<void> {
    const from = `DELETE FROM ${this.#path(name)} AS t`;
    if (sweepAll !== null) await this.#database.query(`${from} WHERE ${GENERATION} < $1`, [sweepAll]);
    if (sweeps.size === 0 || retired.includes(name)) return;
    await this.#database.query(
      `${from} USING unnest($1::text[], $2::bigint[]) AS s (space, since) WHERE t.space = s.space AND t.${GENERATION} < s.since`,
      [[...sweeps.keys()], [...sweeps.values()]],
    );
  }

  #path(table: string): string {
    return qualified(this.#schema, table);
  }
}

/** Returns the SQL that selects the rows of `t` with these primary keys, and its parameters. */
const matchOf = (
  keys: readonly string[],
  rows: readonly (readonly string[])[],
): { join: string; values: unknown[] } => ({
  join: `unnest(${keys.map((_, i) => `$${i + 1}::text[]`).join(', ')}) AS d (${keys.map(quoted).join(', ')})
    WHERE ${keys.map((key) => `t.${quoted(key)} = d.${quoted(key)}`).join(' AND ')}`,
  values: keys.map((_, i) => rows.map((keyCells) => keyCells[i])),
});

/** Returns the quoted columns, an SQL expression for the rows, and its parameters. */
function sourceOf(
  { keys, columns }: Table,
  puts: readonly Put[],
): { names: string[]; rows: string; values: unknown[] } {
  const all = [...keys.map((name) => ({ name, type: 'text' })), { name: GENERATION, type: 'bigint' }, ...columns];
  return {
    names: all.map(({ name }) => quoted(name)),
    rows: `unnest(${all.map(({ type }, i) => `$${i + 1}::${type}[]`).join(', ')})`,
    values: [
      ...keys.map((_, i) => puts.map(({ keyCells }) => keyCells[i])),
      puts.map(({ generation }) => generation),
      ...columns.map((_, i) => puts.map(({ cells }) => cells[i] ?? null)),
    ],
  };
}

const keyCellsOf = ({ change }: Pick<Put, 'change'>): string[] => [spaceCell(change.space), escaped(change.key)];

/** The cut may split a surrogate pair, which `jsonb` would refuse. */
const reasonCellOf = ({ reason }: Problem): string =>
  escaped(reason.slice(0, REASON_CHARS_MAX)).replaceAll(/\p{Surrogate}/gu, '\ufffd');

const putOf = ({ columns }: Table, problem: Problem): Put => ({
  ...problem,
  keyCells: keyCellsOf(problem),
  cells: columns.map(({ name }) => (name === PARKED ? problem.parked : reasonCellOf(problem))),
});
