/**
 * The one row of `mirror_state`: the feed's position, and what the mirror needs to continue from it.
 *
 * Each transaction replaces the row's random `revision`, provided that it still has the one that this process last saw.
 * A process that was paused while another one took over therefore cannot write.
 *
 * `Details` is stored as JSON in the column `details`, so its field names must not change. A release refuses a row with
 * another `FORMAT` than its own.
 */
import { randomUUID } from 'node:crypto';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type Catalog, labelOf, mayBeTruncated, readCatalog, type Table } from './catalog.ts';
import type { Database } from './database.ts';
import { conflict } from './errors.ts';
import { GENERATION, OTHER_KEYS, primaryKeyName, PROBLEMS, qualified, quoted, RELATIONS, STATE } from './names.ts';
import type { Settings } from './options.ts';
import type { Progress } from './plan.ts';
import { checkHasKey, type RestoreWatch } from './restores.ts';

const FORMAT = 1;

export interface Details {
  /** Of the collections and the feed's scope. */
  readonly signature: string;
  /** The cluster that has filled the tables. Earlier releases do not record it. */
  readonly cluster?: string | undefined;
  readonly progress: Progress;
  readonly tables: readonly Table[];
}

export interface State extends Details {
  readonly revision: string;
  readonly position: string | null;
}

const EMPTY: State = {
  revision: '',
  position: null,
  signature: '',
  progress: { generation: 0, reset: null, listings: [] },
  tables: [],
};

const COLUMNS = {
  only_row: 'boolean DEFAULT true CHECK (only_row)',
  feed: 'text',
  is_loaded: 'boolean NOT NULL DEFAULT false',
  updated_at: 'timestamptz',
  position: 'text',
  revision: "text NOT NULL DEFAULT ''",
  details: 'text',
};

type StateRow = Pick<State, 'revision' | 'position'> & { feed: string | null; details: string | null };

/**
 * Creates the schema and the row if they are missing. `wanted` names the tables of the collections. Throws `MirrorConflict`,
 * `MirrorUnavailable` during a restore, and the errors of `query`.
 */
export function readState(
  database: Database,
  settings: Settings,
  wanted: readonly string[],
  restores: RestoreWatch,
): Promise<{ state: State; catalog: Catalog }> {
  const { schema } = settings;
  return database.transaction(async () => {
    const [found] = await database.query<{ encoding: string }>(
      "SELECT current_setting('server_encoding') AS encoding, pg_advisory_xact_lock(hashtext('hearsay mirror'), hashtext($1))",
      [schema],
    );
    if (found?.encoding !== 'UTF8')
      throw conflict(`The database has the encoding ${found?.encoding}. The mirror needs one with ENCODING 'UTF8'.`);
    const stored = await readRow(database, settings);
    const state = stored ?? EMPTY;
    const catalog = await readCatalog(database, schema);
    const names = state.tables.map(({ name }) => name);
    for (const name of [...names, ...wanted, OTHER_KEYS, PROBLEMS, RELATIONS]) {
      const relation = catalog.get(name);
      if (relation?.columns.has(GENERATION)) checkHasKey(database, relation);
    }
    const isComplete = names.map((name) => catalog.get(name)).every((each) => each && !mayBeTruncated(each));
    if (stored !== undefined && isComplete) restores.sawComplete();
    else await restores.checkSettled(database, catalog);
    if (stored === undefined) await createRow(database, schema, catalog);
    const unlisted = [...catalog.values()].flatMap((each) => (names.includes(each.name) ? [] : (labelOf(each) ?? [])));
    const position = unlisted.length === 0 ? state.position : null;
    return { state: { ...state, position, tables: [...state.tables, ...unlisted] }, catalog };
  });
}

async function readRow(database: Database, { schema, name }: Settings): Promise<State | undefined> {
  const path = qualified(schema, STATE);
  const relation = (await readCatalog(database, schema)).get(STATE);
  if (relation === undefined) return undefined;
  if (!Object.keys(COLUMNS).every((column) => relation.columns.has(column)))
    throw conflict(`${path} exists, and the mirror did not make it. Rename it, or give the mirror another schema.`);
  checkHasKey(database, relation);
  // The lock keeps a running mirror from adding a table before the caller has read the catalog.
  const [row] = await database.query<StateRow>(`SELECT feed, position, revision, details FROM ${path} FOR SHARE`);
  if (row === undefined) return undefined;
  const { feed, details, ...rest } = row;
  if (feed !== null && feed !== name)
    throw conflict(`The schema ${quoted(schema)} mirrors the feed "${feed}". Use that name, or another schema.`);
  const { format = FORMAT, ...stored } = JSON.parse(details ?? '{}') as Partial<Details> & { format?: number };
  if (format !== FORMAT) throw conflict(`A newer version of hearsay wrote ${path}. Upgrade this one.`);
  return { ...EMPTY, ...stored, ...rest };
}

async function createRow(database: Database, schema: string, catalog: Catalog): Promise<void> {
  const path = qualified(schema, STATE);
  // `IF NOT EXISTS` would need the right to create schemas, even if this one exists.
  const schemas = await database.query('SELECT FROM pg_catalog.pg_namespace WHERE nspname = $1', [schema]);
  if (schemas.length === 0) await database.query(`CREATE SCHEMA ${quoted(schema)}`);
  if (!catalog.has(STATE)) {
    const list = Object.entries(COLUMNS).map(([column, type]) => `${column} ${type}`);
    const primaryKey = `CONSTRAINT ${quoted(primaryKeyName(STATE))} PRIMARY KEY (only_row)`;
    await database.query(`CREATE TABLE ${path} (${list.join(', ')}, ${primaryKey})`);
  }
  await database.query(`INSERT INTO ${path} DEFAULT VALUES ON CONFLICT DO NOTHING`);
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

export const overtaken = (): HearsayError =>
  new HearsayError('FeedInUse', "The mirror's tables were restored or dropped, or another process has written them.");

/** Makes the next run copy all data, unless another process has written since `revision`. */
export async function forgetPosition(database: Database, { schema }: Settings, revision: string): Promise<void> {
  await database.query(`UPDATE ${qualified(schema, STATE)} SET position = NULL WHERE revision = $1`, [revision]);
}
