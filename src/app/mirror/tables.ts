/**
 * The tables and columns that the mirror has made, and the statements that add to them.
 *
 * The mirror changes only what its state lists as its own, and drops nothing: a table may have a user's grants, indexes and
 * views. The table of a removed collection becomes empty, and the column of a removed field becomes NULL.
 *
 * Users' reports query the tables and columns, so a new release must choose the same names and types for the same
 * collections. The state (state.ts) stores each `Table` as JSON.
 */
import { type Catalog, isReplaced, type Table } from './catalog.ts';
import type { ColumnType } from './cells.ts';
import type { Mirrored } from './collections.ts';
import { conflict } from './errors.ts';
import {
  columnName,
  GENERATION,
  MORE,
  OTHER_KEYS,
  PARKED,
  POSITION,
  primaryKeyName,
  PROBLEMS,
  qualified,
  quoted,
  RELATIONS,
} from './names.ts';

/** A row must fit a page of 8 KiB, and Postgres keeps up to 24 bytes of each value there. Further fields go to `_more`. */
export const COLUMNS_MAX = 300;

export class Tables {
  /** False if someone has dropped a table or a column, or has restored or truncated a table, so that data may be missing. */
  readonly isIntact: boolean;
  readonly otherKeys: Table;
  readonly problems: Table;
  /** Undefined if no collection has a reference. */
  readonly relations: Table | undefined;
  /** The names of the tables whose collections were removed. */
  readonly retired: readonly string[];
  readonly #schema: string;
  readonly #catalog: Catalog;
  readonly #own = new Map<string, Table>();
  /** The index of each field's column. */
  readonly #indexes = new Map<Table, Map<string, number>>();
  readonly #statements: string[] = [];

  /** `recorded` is `all` of an earlier run. Throws `MirrorConflict`. */
  constructor(schema: string, recorded: readonly Table[], catalog: Catalog, collections: readonly Mirrored[]) {
    this.#schema = schema;
    this.#catalog = catalog;
    for (const table of recorded) {
      const found = catalog.get(table.name)?.columns;
      if (found === undefined || ![...table.keys, GENERATION].every((name) => found.has(name))) continue;
      const columns = table.columns.filter(({ name, type }) => found.get(name) === type);
      this.#own.set(table.name, { name: table.name, keys: table.keys, columns });
    }
    const isRestored = [...catalog.values()].some((found) => this.#own.has(found.name) && isReplaced(found));
    this.isIntact =
      !isRestored && recorded.every(({ name, columns }) => this.#own.get(name)?.columns.length === columns.length);
    this.otherKeys = this.#ensure(OTHER_KEYS, ['space', 'key'], {
      type: 'text',
      value: 'jsonb',
      other_values: 'jsonb',
    });
    this.problems = this.#ensure(PROBLEMS, ['space', 'key'], { reason: 'text', [PARKED]: 'jsonb' });
    for (const { table: name, keys, types, definition } of collections) {
      const table = this.#ensure(name, keys, {});
      for (const [field, type] of types) {
        const column = columnName(field, keys);
        if (table.columns.length < COLUMNS_MAX || indexOf(table, column) >= 0) this.#ensureColumn(table, column, type);
      }
      if (definition.isOrdered) this.#ensureColumn(table, POSITION, 'text');
      this.#ensureColumn(table, MORE, 'jsonb');
    }
    const hasReferences = collections.some(({ definition }) => definition.references.length > 0);
    this.relations = hasReferences ? this.#ensureRelations() : undefined;
    const used = [OTHER_KEYS, PROBLEMS, RELATIONS, ...collections.map(({ table }) => table)];
    this.retired = [...this.#own.keys()].filter((name) => !used.includes(name));
  }

  get all(): Table[] {
    return [...this.#own.values()];
  }

  of({ table }: Mirrored): Table {
    return this.#own.get(table) as Table;
  }

  /** Returns the index of the field's column, which it adds with `type` if needed. Returns -1 if it cannot have one. */
  columnOf(table: Table, field: string, type: ColumnType): number {
    const indexes = this.#indexes.get(table) ?? new Map<string, number>();
    let index = indexes.get(field);
    if (index !== undefined) return index;
    const name = columnName(field, table.keys);
    index = indexOf(table, name);
    if (index < 0) {
      if (table.columns.length >= COLUMNS_MAX || this.#catalog.get(table.name)?.columns.has(name)) return -1;
      index = table.columns.length;
      this.#ensureColumn(table, name, type);
    }
    this.#indexes.set(table, indexes.set(field, index));
    return index;
  }

  /** Returns the statements that Postgres has not been given yet. */
  takeStatements(): string[] {
    return this.#statements.splice(0);
  }

  #ensureRelations(): Table {
    const isIndexed = this.#catalog.get(RELATIONS)?.columns.has('parents') === true;
    const table = this.#ensure(RELATIONS, ['space', 'key'], { cascades: 'jsonb', parents: 'jsonb', copy: 'text' });
    // With `fastupdate`, each lookup would scan the list of recent entries.
    const index = `CREATE INDEX ON ${qualified(this.#schema, RELATIONS)} USING gin (parents) WITH (fastupdate = off)`;
    if (!isIndexed) this.#statements.push(index);
    return table;
  }

  #ensure(name: string, keys: readonly string[], columns: Readonly<Record<string, ColumnType>>): Table {
    const path = qualified(this.#schema, name);
    let table = this.#own.get(name);
    if (table === undefined) {
      if (this.#catalog.has(name))
        throw conflict(`${path} exists, and the mirror did not make it. Rename it, or give the mirror another schema.`);
      const keyColumns = keys.map((key) => `${quoted(key)} text COLLATE "C"`).join(', ');
      const primaryKey = `CONSTRAINT ${quoted(primaryKeyName(name))} PRIMARY KEY (${keys.map(quoted).join(', ')})`;
      this.#statements.push(`CREATE TABLE ${path} (${keyColumns}, ${GENERATION} bigint NOT NULL, ${primaryKey})`);
      this.#own.set(name, (table = { name, keys, columns: [] }));
    }
    if (table.keys.length !== keys.length) throw conflict(`${path} was made for another collection. Drop that table.`);
    for (const [column, type] of Object.entries(columns)) this.#ensureColumn(table, column, type);
    return table;
  }

  #ensureColumn(table: Table, name: string, type: ColumnType): void {
    const path = qualified(this.#schema, table.name);
    const column = table.columns[indexOf(table, name)];
    if (column === undefined) {
      if (this.#catalog.get(table.name)?.columns.has(name))
        throw conflict(`${path} has a column ${quoted(name)} that the mirror did not make. Rename it or drop it.`);
      // Positions sort by code unit.
      const collation = name === POSITION ? ' COLLATE "C"' : '';
      this.#statements.push(`ALTER TABLE ${path} ADD ${quoted(name)} ${type}${collation}`);
      table.columns.push({ name, type });
    } else if (column.type !== type) {
      // A changed type changes the signature, so all rows are written again.
      this.#statements.push(`ALTER TABLE ${path} ALTER ${quoted(name)} TYPE ${type} USING NULL`);
      column.type = type;
    }
  }
}

export const indexOf = ({ columns }: Table, column: string): number => columns.findIndex(({ name }) => name === column);
