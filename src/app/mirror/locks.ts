/**
 * Runs a transaction that takes its table locks first, in a way that harms no other session.
 *
 * Readers queue behind a waiting `ALTER TABLE`. So the mirror waits only briefly for that lock. It then watches the
 * transactions that were in its way, outside the queue, and asks again when they have ended. Each attempt waits twice as
 * long, or readers that always overlap would keep it out for ever.
 */
import { backoffMs } from '../../core/cluster/backoff.ts';
import { pause } from '../../platform/system/abort.ts';
import { type Database, LOCK_MS } from './database.ts';
import { LOCK_TIMEOUT, sqlStateOf } from './errors.ts';

/** Below the default `deadlock_timeout` of 1 s, so that the mirror gives way before Postgres aborts a restore. */
const WRITE_MS = 500;
/** Above it, because autovacuum gives way only then. Readers do not queue behind this lock. */
const VACUUM_MS = 2_000;
const ALTER_FIRST_MS = 50;
const ALTER_MS_MAX = 3_200;
const POLL_MS = 200;
/** After this long, the wait counts as an outage. */
const WAIT_MS_MAX = 60_000;

const HOLDERS = `
  SELECT virtualtransaction AS id FROM pg_catalog.pg_locks WHERE granted AND relation = ANY ($1::regclass[])
    AND database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())`;

/** The qualified names of existing tables. */
export interface Locks {
  readonly written: readonly string[];
  readonly altered: readonly string[];
}

/** `work` may run several times. Throws like `Database.query`. */
export async function withLocks<Result>(
  database: Database,
  { written, altered }: Locks,
  work: () => Promise<Result>,
): Promise<Result> {
  const endMs = performance.now() + WAIT_MS_MAX;
  for (let failures = 0; ; failures++) {
    try {
      return await database.transaction(work, [
        ...lock(altered, 'SHARE UPDATE EXCLUSIVE', VACUUM_MS),
        ...lock(written, 'ROW EXCLUSIVE', WRITE_MS),
        ...lock(altered, 'ACCESS EXCLUSIVE', backoffMs(failures, ALTER_FIRST_MS, ALTER_MS_MAX)),
        `SET LOCAL lock_timeout = ${LOCK_MS}`,
      ]);
    } catch (error) {
      if (sqlStateOf(error) !== LOCK_TIMEOUT) throw error;
      database.onWait(
        altered.length > 0
          ? `The columns of ${altered.join(', ')} cannot change while another transaction uses them.`
          : 'Another transaction has locked a table or a row.',
      );
      if (altered.length > 0) await outwaitHolders(database, altered, endMs);
      if (performance.now() >= endMs) throw error;
    }
  }
}

const lock = (tables: readonly string[], mode: string, waitMs: number): string[] =>
  tables.length === 0 ? [] : [`SET LOCAL lock_timeout = ${waitMs}`, `LOCK ${tables.join(', ')} IN ${mode} MODE`];

async function outwaitHolders(database: Database, tables: readonly string[], endMs: number): Promise<void> {
  const holders = async (): Promise<string[]> =>
    (await database.query<{ id: string }>(HOLDERS, [tables])).map(({ id }) => id);
  const first = new Set(await holders());
  do await pause(POLL_MS);
  while (performance.now() < endMs && (await holders()).some((id) => first.has(id)));
}
