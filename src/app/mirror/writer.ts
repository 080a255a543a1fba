/**
 * Writes a plan and its position in one transaction. Each statement takes one array per column, so a batch costs a few
 * statements per table, and values are always parameters.
 *
 * Postgres may refuse a row, for instance because of an index or a constraint that a user has added. The transaction then
 * runs again with savepoints, and halves the rows until it has found those. They are deleted and reported.
 */
import { escaped } from './cells.ts';
import { type Database, rowFaultOf } from './database.ts';
import { GENERATION, PROBLEMS, qualified, quoted } from './names.ts';
import type { Settings } from './options.ts';
import { type Plan, type Problem, type Put, spaceCell } from './plan.ts';
import { checkRevision, writeState } from './state.ts';
import type { Table } from './tables.ts';

const REASON_CHARS_MAX = 1_000;

export class Writer {
  readonly #database: Database;
  readonly #settings: Settings;
  readonly #signature: string;
  #revision: string;
  #isWriting = false;

  constructor(database: Database, settings: Settings, signature: string, revision: string) {
    this.#database = database;
    this.#settings = settings;
    this.#signature = signature;
    this.#revision = revision;
  }

  /** Returns the problems that it has recorded. Make one call at a time. */
  async write(plan: Plan): Promise<Problem[]> {
    this.#isWriting = true;
    try {
      return await this.#commit(plan, false);
    } catch (error) {
      if (rowFaultOf(error) === undefined) throw error;
      return await this.#commit(plan, true);
    } finally {
      this.#isWriting = false;
    }
  }

  /** Throws `FeedInUse` if another process has written since this one has. A write in progress checks that itself. */
  async checkUnchanged(): Promise<void> {
    if (!this.#isWriting) await checkRevision(this.#database, this.#settings, this.#revision);
  }

  async #commit(plan: Plan, isCareful: boolean): Promise<Problem[]> {
    const { position, progress, work } = plan;
    const tables = [...work.keys()];
    const problems = new Map(plan.problems.map((problem) => [problem.change, problem]));
    const state = { revision: this.#revision, position, signature: this.#signature, progress, tables };
    this.#revision = await this.#database.transaction(async () => {
      const revision = await writeState(this.#database, this.#settings, state);
      if (plan.statements.length > 0) await this.#database.query(plan.statements.join('; '));
      if (isCareful) await this.#database.query('SET CONSTRAINTS ALL IMMEDIATE');
      for (const [table, { deletes, puts }] of work) {
        await this.#delete(table, deletes);
        if (isCareful) await this.#putCarefully(table, puts, problems);
        else await this.#put(table, puts);
      }
      await this.#put(tables.find(({ name }) => name === PROBLEMS) as Table, Array.from(problems.values(), putOf));
      for (const table of tables) await this.#sweep(table, plan);
      return revision;
    });
    return [...problems.values()];
  }

  async #put({ name, keys, columns }: Table, puts: readonly Put[]): Promise<void> {
    if (puts.length === 0) return;
    const others = [{ name: GENERATION, type: 'bigint' }, ...columns];
    const all = [...keys.map((key) => ({ name: key, type: 'text' })), ...others];
    await this.#database.query(
      `INSERT INTO ${this.#path(name)} AS t (${all.map((column) => quoted(column.name)).join(', ')})
        SELECT * FROM unnest(${all.map(({ type }, i) => `$${i + 1}::${type}[]`).join(', ')})
        ON CONFLICT (${keys.map(quoted).join(', ')})
        DO UPDATE SET ${others.map((column) => `${quoted(column.name)} = excluded.${quoted(column.name)}`).join(', ')}`,
      [
        ...keys.map((_, i) => puts.map(({ keyCells }) => keyCells[i])),
        puts.map(({ generation }) => generation),
        ...columns.map((_, i) => puts.map(({ cells }) => cells[i] ?? null)),
      ],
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
    await this.#delete(table, [first.keyCells]);
    const { change, generation } = first;
    problems.set(change, { change, generation, reason: `Postgres refused the row: ${fault}` });
  }

  async #delete({ name, keys }: Table, rows: readonly (readonly string[])[]): Promise<void> {
    if (rows.length === 0) return;
    const columns = keys.map(quoted).join(', ');
    await this.#database.query(
      `DELETE FROM ${this.#path(name)} AS t USING unnest(${keys.map((_, i) => `$${i + 1}::text[]`).join(', ')}) AS d (${columns})
        WHERE ${keys.map((key) => `t.${quoted(key)} = d.${quoted(key)}`).join(' AND ')}`,
      keys.map((_, i) => rows.map((keyCells) => keyCells[i])),
    );
  }

  async #sweep({ name }: Table, { sweeps, sweepAll }: Plan): Promise<void> {
    const from = `DELETE FROM ${this.#path(name)} AS t`;
    if (sweepAll !== null) await this.#database.query(`${from} WHERE ${GENERATION} < $1`, [sweepAll]);
    if (sweeps.size === 0) return;
    await this.#database.query(
      `${from} USING unnest($1::text[], $2::bigint[]) AS s (space, since) WHERE t.space = s.space AND t.${GENERATION} < s.since`,
      [[...sweeps.keys()], [...sweeps.values()]],
    );
  }

  #path(table: string): string {
    return qualified(this.#settings.schema, table);
  }
}

const putOf = ({ change, generation, reason }: Problem): Put => ({
  change,
  generation,
  keyCells: [spaceCell(change.space), escaped(change.key)],
  cells: [escaped(reason.slice(0, REASON_CHARS_MAX))],
});
