/**
 * The rows of the internal table `~relations`: one for each stored row that has references or may be referred to.
 *
 *     cascades   the keys of the rows that it cascades from, to find its ancestors
 *     parents    the address of each row that it refers to. An index on them finds the children of a row
 *     copy       a `Copy`, if the row has a table and refers to another
 *
 * A *cell* is the text from which Postgres reads a value (cells.ts), and an *address* joins the cells of a space and a
 * key. Addresses and the JSON of `Copy` are stored, so `SEPARATOR` and the field names must not change.
 */
import type { Table } from './catalog.ts';
import { columnName } from './names.ts';
import type { Link } from './references.ts';
import type { Cells, KeyName, KeyRows } from './rows.ts';
import { indexOf } from './tables.ts';

/** The cells of a space and a key. */
export type RowKey = readonly [space: string, key: string];

/** What is needed to write a row again. The feed does not deliver it again when its parent comes or goes. */
export interface Copy {
  readonly change: KeyName;
  readonly table: string;
  /** The first is the space. */
  readonly keyCells: readonly string[];
  /**
   * With the references as they are stored. The indexes of columns hold until the next reset. Undefined if the row is too
   * invalid to show, and only its problem comes and goes with a trash.
   */
  readonly cells: Cells | undefined;
  readonly links: readonly (Omit<Link, 'field'> & { readonly column: number })[];
  readonly reasons: readonly string[];
}

/** `escaped` gives `␀` only before `0` or `␀`, so two rows never share an address. */
export const SEPARATOR = '␀/';

export const addressOf = ([space, key]: readonly string[]): string => space + SEPARATOR + key;

/** Returns undefined if no other row decides what the tables have for this key. */
export function copyOf(change: KeyName, space: string, { row, related, reasons }: KeyRows): Copy | undefined {
  if (!row?.hasReferences || !related?.links?.length) return undefined;
  const { table, cells } = row;
  if (cells === undefined && !related.links.some(({ leadsToTrash }) => leadsToTrash)) return undefined;
  return {
    change: { space: change.space, key: change.key },
    table: table.name,
    keyCells: [space, ...row.keyCells],
    cells,
    links: related.links.map(({ field, ...link }) => ({
      ...link,
      column: indexOf(table, columnName(field, table.keys)),
    })),
    reasons,
  };
}

export function relationCells(relations: Table, space: string, links: readonly Link[], copy: Copy | undefined): Cells {
  if (links.length === 0) return [];
  const values: Readonly<Record<string, unknown>> = {
    cascades: links.filter(({ isCascading }) => isCascading).map(({ parent }) => parent),
    parents: links.map(({ parent }) => addressOf([space, parent])),
    copy,
  };
  return relations.columns.map(({ name }) => JSON.stringify(values[name]));
}
