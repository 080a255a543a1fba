/**
 * The one row of `mirror_state`: the feed's position, and what the mirror needs to continue from it.
 *
 * Each transaction replaces the row's random `revision`, provided that it still has the one that this process last saw.
 * A process that was paused while another one took over therefore cannot write.
 */
import { randomUUID } from 'node:crypto';
import { HearsayError } from '../../../crdts/error.ts';
import type { Database } from './database.ts';
import { primaryKeyName, qualified, quoted, STATE } from './names.ts';
import type { Settings } from './options.ts';
import type { Progress } from './plan.ts';
import { type Catalog, conflict, type Table } from './tables.ts';

const FORMAT = 1;

export interface Details {
  /** Of the collections and the feed's scope. */
  readonly signature: string;
  readonly progress: Progress;
  readonly tables: readonly Table[];
}

export interface State extends Details {
  readonly revision: string;
  readonly position: string | null;
}

const EMPTY: Details = { signature: '', progress: { generation: 0, reset: null, listings: [] }, tables: [] };

const COLUMNS = {
  only_row: 'boolean DEFAULT true CHECK (only_row)',
  feed: 'text',
  is_loaded: 'boolean NOT NULL DEFAULT false',
  updated_at: 'timestamptz',
  position: 'text',
  revision: "text NOT NULL DEFAULT ''",
  details: 'text',
};

const CATALOG = `
  SELECT c.relname AS relation, a.attname AS name,
    CASE t.typname WHEN 'int8' THEN 'bigint' WHEN 'bool' THEN 'boolean' ELSE t.typname END AS type
  FROM pg_catalog.pg_namespace n JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid
    LEFT JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
    LEFT JOIN pg_catalog.pg_type t ON t.oid = a.atttypid
  WHERE n.nspname = $1`;

/** Creates the schema and the row if they are missing. Throws `MirrorConflict`, and the errors of `query`. */
export function readState(database: Database, { schema, name }: Settings): Promise<{ state: State; catalog: Catalog }> {
  const path = qualified(schema, STATE);
  return database.transaction(async () => {
    const [found] = await database.query<{ encoding: string }>(
      "SELECT current_setting('server_encoding') AS encoding, pg_advisory_xact_lock(hashtext('hearsay mirror'), hashtext($1))",
      [schema],
    );
    if (found?.encoding !== 'UTF8')
      throw conflict(`The database has the encoding ${found?.encoding}. The mirror needs one with ENCODING 'UTF8'.`);
    // `IF NOT EXISTS` would need the right to create schemas, even if this one exists.
    const schemas = await database.query('SELECT FROM pg_catalog.pg_namespace WHERE nspname = $1', [schema]);
    if (schemas.length === 0) await database.query(`CREATE SCHEMA ${quoted(schema)}`);
    const columns = (await readCatalog(database, schema)).get(STATE);
    if (columns === undefined) {
      const list = Object.entries(COLUMNS).map(([column, type]) => `${column} ${type}`);
      const primaryKey = `CONSTRAINT ${quoted(primaryKeyName(STATE))} PRIMARY KEY (only_row)`;
      await database.query(`CREATE TABLE ${path} (${list.join(', ')}, ${primaryKey})`);
    } else if (!Object.keys(COLUMNS).every((column) => columns.has(column)))
      throw conflict(`${path} exists, and the mirror did not make it. Rename it, or give the mirror another schema.`);
    await database.query(`INSERT INTO ${path} DEFAULT VALUES ON CONFLICT DO NOTHING`);
    type Row = Pick<State, 'revision' | 'position'> & { feed: string | null; details: string | null };
    // The lock keeps a running mirror from adding a table between this and the catalog.
    const [row] = await database.query<Row>(`SELECT feed, position, revision, details FROM ${path} FOR SHARE`);
    const { feed, details, ...rest } = row as Row;
    if (feed !== null && feed !== name)
      throw conflict(`The schema ${quoted(schema)} mirrors the feed "${feed}". Use that name, or another schema.`);
    const { format = FORMAT, ...stored } = JSON.parse(details ?? '{}') as Partial<Details> & { format?: number };
    if (format !== FORMAT) throw conflict(`A newer version of hearsay wrote ${path}. Upgrade this one.`);
    return { state: { ...EMPTY, ...stored, ...rest }, catalog: await readCatalog(database, schema) };
  });
}

/** Call it first in a transaction. Returns the new revision. Throws `FeedInUse` if another process has written. */
export async function writeState(database: Database, { schema, name }: Settings, state: State): Promise<string> {
  const { revision, position, ...details } = state;
  const next = randomUUID();
  const rows = await database.query(
    `UPDATE ${qualified(schema, STATE)} SET revision = $2, feed = $3, position = $4, details = $5, is_loaded = $6,
      updated_at = now() WHERE revision = $1 RETURNING 1`,
    [revision, next, name, position, JSON.stringify({ format: FORMAT, ...details }), details.progress.reset === null],
  );
  if (rows.length === 0) throw overtaken();
  return next;
}

/** Throws `FeedInUse` if another process has written. */
export async function checkRevision(database: Database, { schema }: Settings, revision: string): Promise<void> {
  const rows = await database.query(`SELECT FROM ${qualified(schema, STATE)} WHERE revision = $1`, [revision]);
  if (rows.length === 0) throw overtaken();
}

const overtaken = (): HearsayError =>
  new HearsayError('FeedInUse', "The mirror's tables were restored, or another process has written them.");

async function readCatalog(database: Database, schema: string): Promise<Catalog> {
  const catalog = new Map<string, Map<string, string>>();
  for (const { relation, name, type } of await database.query<Record<'relation' | 'name' | 'type', string>>(CATALOG, [
    schema,
  ]))
    catalog.set(relation, (catalog.get(relation) ?? new Map<string, string>()).set(name, type));
  return catalog;
}
