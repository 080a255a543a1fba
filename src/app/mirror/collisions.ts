/**
 * Puts back the rows that a user's unique index has refused. Such a row may be valid: when two rows swap values, the first
 * to arrive collides with the old state of the second, which may come many batches later. The feed does not deliver the
 * first one again.
 *
 * So the row is *parked* in its entry of `mirror_problems`, together with the user's own columns. Whatever removes that
 * entry, such as the deletion of the key or of the space, removes the parked row too. A new value updates it.
 */
import type { Database } from './database.ts';
import { literal, PARKED, PROBLEMS, qualified } from './names.ts';

/** Real duplicates are tried again and again. This keeps them to a twentieth of the time. */
const REST_FACTOR = 20;

/**
 * Returns the cell that parks a row. `row` is JSON. `reason` is the problem that remains once the row is back. The cell
 * is stored, and `retryingBlock` reads its fields by name.
 */
export const parkedCell = (table: string, row: string, reason: string | null): string =>
  `{"table": ${JSON.stringify(table)}, "reason": ${JSON.stringify(reason)}, "row": ${row}}`;

export class Collisions {
  /** Whether a parked row may fit now. */
  #isPending = true;
  #hasParked = true;
  #nextMs = 0;
  readonly #database: Database;
  readonly #schema: string;

  constructor(database: Database, schema: string) {
    this.#database = database;
    this.#schema = schema;
  }

  get mayHaveRows(): boolean {
    return this.#hasParked;
  }

  get isDue(): boolean {
    return this.#isPending && performance.now() >= this.#nextMs;
  }

  /** Call when a transaction may have parked a row. */
  expectRows(): void {
    this.#hasParked = true;
    this.#nextMs = 0;
  }

  /** Call last in each transaction. Unless `isUrgent`, it may leave the work to a later one. */
  async retry(isUrgent: boolean): Promise<void> {
    this.#isPending = this.#hasParked;
    if (!(isUrgent ? this.#isPending : this.isDue)) return;
    const startMs = performance.now();
    const rows = await this.#database.query(
      `SELECT FROM ${qualified(this.#schema, PROBLEMS)} WHERE ${PARKED} IS NOT NULL LIMIT 1`,
    );
    this.#hasParked = rows.length > 0;
    if (this.#hasParked)
      await this.#database.query(`SET CONSTRAINTS ALL IMMEDIATE; DO ${literal(retryingBlock(this.#schema))}`);
    this.#isPending = false;
    this.#nextMs = startMs + REST_FACTOR * (performance.now() - startMs);
  }
}

/** It runs in Postgres, because each row needs a savepoint of its own. */
function retryingBlock(schema: string): string {
  const problems = qualified(schema, PROBLEMS);
  return `
    DECLARE p record; target regclass; names text;
    BEGIN
      FOR p IN SELECT space, key, ${PARKED} AS parked FROM ${problems} WHERE ${PARKED} IS NOT NULL LOOP
        target := to_regclass(format('%I.%I', ${literal(schema)}, p.parked->>'table'));
        SELECT string_agg(quote_ident(attname), ', ') INTO names FROM pg_catalog.pg_attribute
          WHERE attrelid = target AND attnum > 0 AND attgenerated = '' AND p.parked->'row' ? attname::text;
        CONTINUE WHEN names IS NULL;
        BEGIN
          EXECUTE format(
            'INSERT INTO %1$s (%2$s) OVERRIDING SYSTEM VALUE SELECT %2$s FROM jsonb_populate_record(NULL::%1$s, $1)',
            target, names
          ) USING p.parked->'row';
          UPDATE ${problems} SET ${PARKED} = NULL, reason = p.parked->>'reason' WHERE space = p.space AND key = p.key;
          DELETE FROM ${problems} WHERE space = p.space AND key = p.key AND reason IS NULL;
        EXCEPTION WHEN data_exception OR integrity_constraint_violation OR program_limit_exceeded OR plpgsql_error THEN
          NULL;
        END;
      END LOOP;
    END`;
}
