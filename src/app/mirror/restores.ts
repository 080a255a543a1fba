/**
 * Keeps the mirror out of the way while its database is restored. A table or a row that it made meanwhile would make the
 * restore fail. A restore that is not one transaction goes through these states:
 *
 *     keys dropped ──▶ tables dropped ──▶ tables created ──▶ rows copied ──▶ keys added
 *
 * So the mirror waits while one of its tables has no key. A missing table may also be gone for good. The mirror replaces it
 * once no `pg_restore` is connected and the schema has stopped changing. It waits likewise before it fills a truncated table.
 * Each check throws `MirrorUnavailable`.
 */
import type { Catalog, Relation } from './catalog.ts';
import type { Database } from './database.ts';
import { unavailable } from './errors.ts';
import { quoted } from './names.ts';

const RESTORERS = `
  SELECT FROM pg_catalog.pg_stat_activity WHERE datname = current_database() AND application_name = 'pg_restore'`;

const DROPPERS = `
  SELECT FROM pg_catalog.pg_locks WHERE classid = 'pg_catalog.pg_database'::regclass AND mode = 'AccessExclusiveLock'
    AND objid = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())`;

export class RestoreWatch {
  readonly #settleMs: number;
  /** A first start has nothing to wait for. */
  #wasComplete = false;
  #incomplete: { readonly relations: string; readonly sinceMs: number } | undefined;

  constructor(settleMs: number) {
    this.#settleMs = settleMs;
  }

  /** Call when the state and all tables are there. */
  sawComplete(): void {
    this.#wasComplete = true;
    this.#incomplete = undefined;
  }

  /** Call before creating what is missing. */
  async checkSettled(database: Database, catalog: Catalog): Promise<void> {
    if ((await database.query(RESTORERS)).length > 0) throw unavailable(database.place, 'pg_restore is running');
    const relations = Array.from(catalog.values(), ({ oid, file }) => `${oid}:${file}`)
      .sort()
      .join();
    if (relations !== this.#incomplete?.relations) this.#incomplete = { relations, sinceMs: performance.now() };
    if (this.#wasComplete && performance.now() - this.#incomplete.sinceMs < this.#settleMs)
      throw unavailable(
        database.place,
        'a table was dropped, truncated or rewritten. Unless a restore follows, the mirror will copy it again',
      );
  }
}

export function checkHasKey({ place }: Database, { name, hasKey }: Relation): void {
  if (!hasKey)
    throw unavailable(place, `the table ${quoted(name)} has no primary key. If no restore is running, drop that table`);
}

/** `DROP DATABASE`, which `pg_restore --clean --create` runs, fails unless the mirror disconnects. So does a rename. */
export async function checkNotDropping(database: Database): Promise<void> {
  if ((await database.query(DROPPERS)).length > 0)
    throw unavailable(database.place, 'the database is being dropped or renamed');
}
