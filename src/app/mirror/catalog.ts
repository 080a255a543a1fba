/**
 * What the mirror's Postgres schema holds, according to Postgres.
 *
 * The mirror *labels* each of its tables, in a comment on the primary key, with its own columns and the table's OID. So it
 * knows its tables after `mirror_state` was dropped. It also knows a table that was restored from a dump, which keeps its
 * label but gets a new OID. The label also has the number of the table's file, which `TRUNCATE` changes.
 *
 * A `Table` is stored as JSON, in its label and in `mirror_state`. So its field names and those of `Label` must not
 * change.
 */
import { COLUMN_TYPES, type ColumnType } from './cells.ts';
import type { Database } from './database.ts';
import { literal, primaryKeyName, qualified, quoted } from './names.ts';

export interface Table {
  readonly name: string;
  /** The columns of the primary key. The first is `space`. */
  readonly keys: readonly string[];
  /** The other columns but `_generation`. A column keeps its index. */
  readonly columns: { readonly name: string; type: ColumnType }[];
}

export interface Relation {
  readonly name: string;
  readonly oid: number;
  /** Changes with `TRUNCATE`, and with a rewrite such as `VACUUM FULL`. */
  readonly file: number;
  /** The type of each column. */
  readonly columns: ReadonlyMap<string, string>;
  /** Whether it has a primary key, or a unique index in its place. */
  readonly hasKey: boolean;
  /** The name of its primary key, and the comment on that. */
  readonly keyName: string | null;
  readonly comment: string | null;
}

/** By name. */
export type Catalog = ReadonlyMap<string, Relation>;

type Label = Table & Pick<Relation, 'oid' | 'file'>;

const RELATIONS = `
  SELECT c.relname AS name, c.oid, c.relfilenode AS file, k.conname AS "keyName",
    obj_description(k.oid, 'pg_constraint') AS comment,
    EXISTS (SELECT FROM pg_catalog.pg_index i WHERE i.indrelid = c.oid AND i.indisunique AND i.indisvalid) AS "hasKey",
    ARRAY(
      SELECT ARRAY[a.attname, CASE t.typname WHEN 'int8' THEN 'bigint' WHEN 'bool' THEN 'boolean' ELSE t.typname END]::text[]
      FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type t ON t.oid = a.atttypid
      WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
    ) AS columns
  FROM pg_catalog.pg_namespace n JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid
    LEFT JOIN pg_catalog.pg_constraint k ON k.conrelid = c.oid AND k.contype = 'p'
  WHERE n.nspname = $1`;

export async function readCatalog(database: Database, schema: string): Promise<Catalog> {
  const rows = await database.query<Omit<Relation, 'columns'> & { columns: [string, string][] }>(RELATIONS, [schema]);
  return new Map(rows.map((row) => [row.name, { ...row, columns: new Map(row.columns) }]));
}

/** Whether the table, its file, its key and the mirror's columns are the same in both catalogs. */
export function isUnchanged({ name, columns }: Table, earlier: Catalog, later: Catalog): boolean {
  const [a, b] = [earlier.get(name), later.get(name)];
  const isSame = (column: { readonly name: string }): boolean =>
    a?.columns.get(column.name) === b?.columns.get(column.name);
  return a?.oid === b?.oid && a?.file === b?.file && a?.hasKey === b?.hasKey && columns.every(isSame);
}

/** Returns undefined for a user's table, a renamed one, and one that only an older release has written. */
export function labelOf({ name, keyName, comment }: Relation): Label | undefined {
  if (keyName !== primaryKeyName(name) || comment === null) return undefined;
  try {
    const label = JSON.parse(comment) as Label;
    const hasTypes = label.columns.every(({ type }) => COLUMN_TYPES.includes(type));
    return hasTypes && label.name === name && Array.isArray(label.keys) ? label : undefined;
  } catch {
    // A user has replaced the comment.
    return undefined;
  }
}

/** Whether the table was restored, truncated or rewritten since it was labelled. */
export function isReplaced(relation: Relation): boolean {
  const { oid, file } = labelOf(relation) ?? relation;
  return oid !== relation.oid || file !== relation.file;
}

/** Whether it is still the table that was labelled, but with another file. */
export const mayBeTruncated = (relation: Relation): boolean =>
  labelOf(relation)?.oid === relation.oid && isReplaced(relation);

/** Brings the labels up to date. Returns the catalog that it has read for that. */
export async function writeLabels(database: Database, schema: string, tables: readonly Table[]): Promise<Catalog> {
  const catalog = await readCatalog(database, schema);
  for (const { name, keys, columns } of tables) {
    const { oid, file, keyName, comment } = catalog.get(name) ?? {};
    const label = JSON.stringify({ oid, file, name, keys, columns });
    if (keyName === primaryKeyName(name) && comment !== label)
      await database.query(
        `COMMENT ON CONSTRAINT ${quoted(keyName)} ON ${qualified(schema, name)} IS ${literal(label)}`,
      );
  }
  return catalog;
}
