/** Runs mirrors against one real Postgres for a test file. Call `withPostgres` and `afterEachTidy` once in the file. */
import { afterAll, beforeAll } from 'vitest';
import { mirror, type MirrorOptions, type MirrorSource } from '../../../src/app/mirror/index.ts';
import type { MirrorLimits } from '../../../src/app/mirror/limits.ts';
import { type Postgres, startPostgres } from './postgres.ts';
import { later } from '../stores.ts';

export type Sql = <Row = Record<string, unknown>>(text: string, values?: unknown[]) => Promise<Row[]>;

export interface Target {
  readonly postgres: Postgres;
  readonly to: string;
  readonly sql: Sql;
}

/** Returns a function that creates an empty database. */
export function withPostgres(): () => Promise<Target> {
  let postgres: Postgres;
  beforeAll(async () => void (postgres = await startPostgres()), 60_000);
  afterAll(() => postgres.stop());
  return async () => {
    const to = await postgres.createDatabase();
    return { postgres, to, sql: (text, values) => postgres.query(text, values, to) };
  };
}

const QUICK: Partial<MirrorLimits> = { standbyMs: 100, checkMs: 100, settleMs: 50 };

/** Starts a mirror, which stops after the test at the latest. `log` has its lines, with their fields as JSON. */
export function startMirror(source: MirrorSource, options: MirrorOptions, limits: Partial<MirrorLimits> = {}) {
  const log: string[] = [];
  const write = (fields: object, message: string): void => void log.push(`${message} ${JSON.stringify(fields)}`);
  const stopping = new AbortController();
  const logger = { debug() {}, info: write, warn: write, error: write };
  const internal = { [Symbol.for('hearsay.mirror.limits')]: { ...QUICK, ...limits } };
  const done = mirror(source, { ...options, ...internal, logger, signal: stopping.signal });
  done.catch(() => {});
  const stop = (): Promise<void> => (stopping.abort(), done);
  later(() => stop().catch(() => {}));
  return { log, done, stop, hasLogged: (text: string) => log.some((line) => line.includes(text)) };
}

export const QUIET = { debug() {}, info() {}, warn() {}, error() {} };

export async function columnsOf(sql: Sql, table: string): Promise<Record<string, string>> {
  const rows = await sql<{ name: string; type: string }>(
    `SELECT column_name AS name, udt_name AS type FROM information_schema.columns
      WHERE table_schema = 'hearsay' AND table_name = $1`,
    [table],
  );
  return Object.fromEntries(rows.map(({ name, type }) => [name, type]));
}
