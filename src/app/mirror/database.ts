/**
 * One connection to Postgres. No error or log line quotes the URL.
 *
 * After a failover, a proxy may keep a connection open that leads nowhere, so every statement has a deadline. But a sweep
 * of a large table may rightly take minutes. When a statement is overdue, a second connection therefore asks whether it is
 * still running. It finds the statement by a comment in its text, because a pooler hides the backend's process id.
 */
import { randomUUID } from 'node:crypto';
import type { Client } from 'pg';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { isLoopbackHost } from '../../platform/discovery/addresses.ts';
import { unlessAborted } from '../../platform/system/abort.ts';
import { explained, unavailable } from './errors.ts';
import { invalidOption } from './options.ts';

const CONNECT_MS = 10_000;
const KEEP_ALIVE_MS = 10_000;
/** The deadline of a statement that Postgres is still running. */
const STATEMENT_MS_MAX = 3_600_000;
/** The wait for a lock inside a transaction. locks.ts has shorter ones for tables. */
export const LOCK_MS = 10_000;

/**
 * These apply to one transaction, so that they also work through a pooler. The first timeout frees the locks of a
 * paused mirror. Sequential scans, hash joins and merge joins are off, so that every statement of a batch uses the
 * primary key. The planner has no statistics for a table that is being loaded, and would scan it once per batch.
 */
const BEGIN = [
  'BEGIN ISOLATION LEVEL READ COMMITTED',
  "SET LOCAL idle_in_transaction_session_timeout = '30s'",
  `SET LOCAL lock_timeout = ${LOCK_MS}`,
  ...['enable_seqscan', 'enable_hashjoin', 'enable_mergejoin', 'jit'].map((setting) => `SET LOCAL ${setting} = off`),
].join('; ');

const RUNNING = `
  SELECT FROM pg_catalog.pg_stat_activity
  WHERE starts_with(query, $1) AND state = 'active' AND wait_event_type IS DISTINCT FROM 'Client'`;

export interface DatabaseOptions {
  readonly url: string;
  /** See `MirrorLimits`. */
  readonly silenceMs: number;
  readonly onLost: (error: unknown) => void;
  /** Called, maybe repeatedly, while something takes unusually long. */
  readonly onWait: (reason: string) => void;
}

export class Database {
  /** The host, the port and the name of the database. */
  readonly place: string;
  readonly onWait: DatabaseOptions['onWait'];
  /** Whether a statement has missed its deadline. */
  hasTimedOut = false;
  readonly #client: Client;
  readonly #newClient: () => Client;
  readonly #silenceMs: number;
  readonly #tag = `/* ${randomUUID()} */ `;
  readonly #ended = new AbortController();
  #isConnected = false;

  /** Does not connect yet. Throws `DependencyMissing`, `InvalidOption`. */
  static async create(options: DatabaseOptions): Promise<Database> {
    const pg = await import(/* webpackIgnore: true */ 'pg').catch((cause: unknown) => {
      const text = 'The mirror needs the package pg. Run "npm install pg".';
      throw new HearsayError('DependencyMissing', text, { package: 'pg' }, cause);
    });
    try {
      const { host } = new pg.default.Client({ connectionString: options.url });
      // By default, pg sends all data in clear text. An `sslmode` in the URL overrides this.
      const needsTls = !isLoopbackHost(host) && !host.startsWith('/') && !process.env['PGSSLMODE'];
      const newClient = (): Client =>
        new pg.default.Client({
          connectionString: options.url,
          ssl: needsTls || undefined,
          fallback_application_name: 'hearsay mirror',
          connectionTimeoutMillis: CONNECT_MS,
          keepAlive: true,
          keepAliveInitialDelayMillis: KEEP_ALIVE_MS,
        });
      return new Database(newClient, options);
    } catch (error) {
      const { syscall, message } = error as NodeJS.ErrnoException;
      // The URL can name certificate files.
      if (syscall !== undefined) throw invalidOption(`A file in the Postgres URL cannot be read: ${message}`);
      throw invalidOption('The Postgres URL is invalid. Percent-encode characters such as #, / and ? in a password.');
    }
  }

  private constructor(newClient: () => Client, { silenceMs, onLost, onWait }: DatabaseOptions) {
    const client = (this.#client = newClient());
    this.#newClient = newClient;
    this.#silenceMs = silenceMs;
    this.onWait = onWait;
    this.place = `${client.host}:${client.port}/${client.database ?? ''}`;
    client.on('error', (error) => onLost(this.#explained(error)));
  }

  async connect(): Promise<void> {
    await this.#client.connect().catch((error: unknown) => Promise.reject(this.#explained(error)));
    this.#isConnected = true;
  }

  /** Make one call at a time. Throws `MirrorUnavailable` if a later attempt may succeed, and otherwise `MirrorRefused`. */
  async query<Row>(text: string, values?: unknown[]): Promise<Row[]> {
    const { signal } = this.#ended;
    signal.throwIfAborted();
    const stopWatching = this.#watch();
    try {
      return (await unlessAborted(this.#client.query(this.#tag + text, values), signal)).rows as Row[];
    } catch (error) {
      throw this.#explained(error);
    } finally {
      stopWatching();
    }
  }

  /** `first` are statements to send together with the `BEGIN`. */
  async transaction<Result>(work: () => Promise<Result>, first: readonly string[] = []): Promise<Result> {
    try {
      await this.query([BEGIN, ...first].join('; '));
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
  close(reason = 'the connection was closed'): void {
    this.#ended.abort(unavailable(this.place, reason));
    destroy(this.#client);
  }

  /** Closes the connection if the present statement is lost. Returns a function to call when it has ended. */
  #watch(): () => void {
    const startMs = performance.now();
    let isOver = false;
    const overdue = async (): Promise<void> => {
      const waitedMs = performance.now() - startMs;
      const isRunning = waitedMs < STATEMENT_MS_MAX && (await this.#isRunning().catch(() => false));
      if (isOver) return;
      this.hasTimedOut = !isRunning;
      if (!isRunning) return this.close(`no answer for ${Math.round(waitedMs / 1_000)} s`);
      this.onWait('A statement is taking long.');
      timer.refresh();
    };
    const timer = setTimeout(() => void overdue(), this.#silenceMs);
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }

  async #isRunning(): Promise<boolean> {
    // A lost connection also rejects the query.
    const client = this.#newClient().on('error', () => {});
    const timer = setTimeout(() => client.connection.stream.destroy(), CONNECT_MS);
    try {
      const answer = client.connect().then(() => client.query(RUNNING, [this.#tag]));
      return (await unlessAborted(answer, this.#ended.signal)).rows.length > 0;
    } finally {
      clearTimeout(timer);
      destroy(client);
    }
  }

  #explained(error: unknown): HearsayError {
    return explained(error, this.place, this.#isConnected);
  }
}

function destroy(client: Client): void {
  void client.end().catch(() => {});
  client.connection.stream.destroy();
}
