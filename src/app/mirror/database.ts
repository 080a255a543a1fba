/** One connection to Postgres, and what its errors mean for the mirror. No error or log line quotes the URL. */
import type { Client } from 'pg';
import { HearsayError } from '../../../crdts/error.ts';
import { invalidOption } from './options.ts';

const CONNECT_MS = 10_000;
const KEEP_ALIVE_MS = 10_000;

/**
 * These apply to one transaction, so that they also work through a pooler. The timeouts free the locks of a paused mirror, and
 * keep reports from queueing behind a waiting `ALTER TABLE`. Every statement of a batch should use the primary key, but the
 * planner has no statistics for a table that is being loaded, and would scan it once per batch.
 */
const BEGIN = [
  'BEGIN ISOLATION LEVEL READ COMMITTED',
  "SET LOCAL idle_in_transaction_session_timeout = '30s'",
  "SET LOCAL lock_timeout = '10s'",
  ...['enable_seqscan', 'enable_hashjoin', 'enable_mergejoin', 'jit'].map((setting) => `SET LOCAL ${setting} = off`),
].join('; ');

/**
 * SQLSTATEs that may pass: connections, a read-only standby, deadlocks, a full disk, locks, shutdowns and I/O. The last
 * three mean that a schema, table or column was dropped, which the next connection repairs.
 */
const PASSING = /^(08|25006|25P03|40|53|55P03|57|58|3F000|42P01|42703)/;
/** SQLSTATEs that one row can cause: its data, a user's constraint, index or trigger. */
const CAUSED_BY_ROW = /^(22|23|54|P0)/;

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^28/, 'Check the user and the password, in the URL or in PGPASSWORD.'],
  [/^3D000/, 'Create the database.'],
  [/^42501/, "The user needs CREATE on the database, or must own the mirror's schema and tables."],
  [/^0A000/, 'Drop the views that use the column, start the mirror, and create them again.'],
];

export class Database {
  /** The host, the port and the name of the database. */
  readonly place: string;
  readonly #client: Client;
  #isConnected = false;

  /** Does not connect yet. Throws `DependencyMissing`, `InvalidOption`. */
  static async create(url: string, onLost: (error: unknown) => void): Promise<Database> {
    const pg = await import(/* webpackIgnore: true */ 'pg').catch((cause: unknown) => {
      const text = 'The mirror needs the package pg. Run "npm install pg".';
      throw new HearsayError('DependencyMissing', text, { package: 'pg' }, cause);
    });
    try {
      const client = new pg.default.Client({
        connectionString: url,
        fallback_application_name: 'hearsay mirror',
        connectionTimeoutMillis: CONNECT_MS,
        keepAlive: true,
        keepAliveInitialDelayMillis: KEEP_ALIVE_MS,
      });
      return new Database(client, onLost);
    } catch (error) {
      const { syscall, message } = error as NodeJS.ErrnoException;
      // The URL can name certificate files.
      if (syscall !== undefined) throw invalidOption(`A file in the Postgres URL cannot be read: ${message}`);
      throw invalidOption('The Postgres URL is invalid. Percent-encode characters such as #, / and ? in a password.');
    }
  }

  private constructor(client: Client, onLost: (error: unknown) => void) {
    this.#client = client;
    this.place = `${client.host}:${client.port}/${client.database ?? ''}`;
    client.on('error', (error) => onLost(this.#explained(error)));
  }

  async connect(): Promise<void> {
    await this.#client.connect().catch((error: unknown) => Promise.reject(this.#explained(error)));
    this.#isConnected = true;
  }

  /** Throws `MirrorUnavailable` if a later attempt may succeed, and otherwise `MirrorRefused`. */
  async query<Row>(text: string, values?: unknown[]): Promise<Row[]> {
    try {
      return (await this.#client.query(text, values)).rows as Row[];
    } catch (error) {
      throw this.#explained(error);
    }
  }

  async transaction<Result>(work: () => Promise<Result>): Promise<Result> {
    await this.query(BEGIN);
    try {
      const result = await work();
      await this.query('COMMIT');
      return result;
    } catch (error) {
      // If this fails too, the connection is lost, and Postgres rolls back by itself.
      await this.query('ROLLBACK').catch(() => {});
      throw error;
    }
  }

  /** Does not wait for a server that may not answer. Postgres rolls back an open transaction. */
  close(): void {
    void this.#client.end().catch(() => {});
    this.#client.connection.stream.destroy();
  }

  #explained(error: unknown): HearsayError {
    const { code = '', message, severity } = error as NodeJS.ErrnoException & { severity?: string };
    const what = message || code;
    const sqlState = severity === undefined ? undefined : code;
    const facts = { database: this.place, sqlState, reason: what };
    const isNetwork = /^E(?!RR_)[A-Z_]+$/.test(code) || /terminated|timeout|socket disconnected/i.test(message);
    if (sqlState === undefined ? this.#isConnected || isNetwork : PASSING.test(sqlState))
      return new HearsayError('MirrorUnavailable', `Postgres at ${this.place} is unavailable: ${what}.`, facts);
    // `pg` itself reports a missing password.
    const state = sqlState ?? (/password/.test(message) ? '28P01' : '');
    const advice = ADVICE.find(([states]) => states.test(state))?.[1] ?? '';
    return new HearsayError(
      'MirrorRefused',
      `Postgres at ${this.place} refused the mirror: ${what}. ${advice}`.trim(),
      facts,
    );
  }
}

/** Returns Postgres's message if the content of a row may have caused the error. */
export function rowFaultOf(error: unknown): string | undefined {
  if (!(error instanceof HearsayError)) return undefined;
  const { sqlState = '', reason } = error.facts as { sqlState?: string; reason?: string };
  return CAUSED_BY_ROW.test(sqlState) ? reason : undefined;
}
