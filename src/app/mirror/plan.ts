/**
 * Turns a batch of the feed into the work of one transaction. It does no I/O.
 *
 * A listing or a reset must remove the rows that it does not deliver. Deleting them first would show reports an empty space
 * until the listing ends. Instead, each row records the *generation* in which it was written. A listing starts a new
 * generation, and its end deletes the older rows of the space. A reset ends when the feed has caught up, and then deletes the
 * older rows of all spaces. Later writes never have an older generation, so a batch can run its writes first and these
 * sweeps last. The generations of unfinished listings are stored with the position, and so survive a crash.
 *
 * In a *listing*, the feed delivers all keys of one space. After a *reset*, it delivers all spaces again. `Progress` is
 * stored as JSON (state.ts), so its field names must not change.
 */
import type { Table } from './catalog.ts';
import { escaped } from './cells.ts';
import type { Collections } from './collections.ts';
import { type Copy, copyOf, relationCells, type RowKey } from './related-rows.ts';
import { type Cells, type KeyChange, type KeyName, rowsOf } from './rows.ts';
import type { Tables } from './tables.ts';
import type { FeedBatch } from '../../index.ts';

export interface Progress {
  readonly generation: number;
  /** The generation at which an unfinished reset began, or null. */
  readonly reset: number | null;
  /** The same for each space whose listing is unfinished. */
  readonly listings: readonly (readonly [space: string, generation: number])[];
}

export interface Put {
  /** As the feed names it. */
  readonly change: KeyName;
  readonly keyCells: readonly string[];
  readonly generation: number;
  readonly cells: Cells;
}

export interface TableWork {
  readonly puts: Put[];
  /** The primary keys. */
  readonly deletes: (readonly string[])[];
  /** Those of the rows that the next sweep deletes, unless they are written before it. */
  readonly outdated?: (readonly string[])[];
}

/** A row that refers to others. */
export interface Child {
  readonly copy: Copy;
  readonly generation: number;
}

export interface Problem extends Pick<Put, 'change' | 'generation'> {
  readonly reason: string;
  /** See collisions.ts. */
  readonly parked?: string | undefined;
}

export interface Plan {
  readonly statements: readonly string[];
  /** Every table, with the columns that it has after `statements`. */
  readonly work: ReadonlyMap<Table, TableWork>;
  readonly problems: readonly Problem[];
  /** These rows are not in `work` and `problems`, because they depend on what Postgres has. See orphans.ts. */
  readonly children: readonly Child[];
  /** The changed keys that rows may refer to. */
  readonly parents: readonly RowKey[];
  /** Deletes the rows of each space that are older than its generation. */
  readonly sweeps: ReadonlyMap<string, number>;
  /** Deletes all rows that are older than this generation. */
  readonly sweepAll: number | null;
  /** The tables of collections that are no longer mirrored. Their rows stay until `sweepAll`: see no-match.ts. */
  readonly retired: readonly string[];
  readonly progress: Progress;
  readonly position: string;
}

export type Writes = Pick<Plan, 'work' | 'problems'>;

/** The default space is '', which is no space's name. A primary key cannot be NULL. */
export const spaceCell = (space: string | null): string => escaped(space ?? '');

export function planOf(batch: FeedBatch, before: Progress, collections: Collections, tables: Tables): Plan {
  let { generation, reset } = before;
  const listings = new Map(before.listings);
  const sweeps = new Map<string, number>();
  // One statement cannot write a row twice, so only the last change of a key is kept.
  const latest = new Map<string, readonly [KeyChange, number]>();
  for (const change of batch.changes) {
    if (change.type === 'reset') {
      reset = ++generation;
      listings.clear();
      continue;
    }
    const space = spaceCell(change.space);
    if ('key' in change) latest.set(`${space}\0${change.key}`, [change, generation]);
    else if (change.type === 'listing-begins') listings.set(space, ++generation);
    else {
      const since = change.type === 'space-deleted' ? ++generation : listings.get(space);
      if (since !== undefined) sweeps.set(space, since);
      listings.delete(space);
    }
  }

  const work = new Map(tables.all.map((table): [Table, TableWork] => [table, { puts: [], deletes: [] }]));
  const problems: Problem[] = [];
  const children: Child[] = [];
  const parents: RowKey[] = [];
  for (const [change, written] of latest.values()) {
    const add = (table: Table, keyCells: readonly string[], cells: Cells | undefined): void => {
      const { puts, deletes } = work.get(table) as TableWork;
      if (cells === undefined) deletes.push(keyCells);
      else puts.push({ change, keyCells, generation: written, cells });
    };
    const rows = rowsOf(change, collections, tables);
    const { row, related, other, reasons } = rows;
    const space = spaceCell(change.space);
    const keyCells: RowKey = [space, escaped(change.key)];
    const copy = copyOf(change, space, rows);
    add(tables.otherKeys, keyCells, other);
    if (related !== undefined && tables.relations !== undefined)
      add(tables.relations, keyCells, related.links && relationCells(tables.relations, space, related.links, copy));
    if (related?.mayHaveChildren) parents.push(keyCells);
    if (copy !== undefined) {
      children.push({ copy, generation: written });
      continue;
    }
    if (row !== undefined) add(row.table, [space, ...row.keyCells], row.cells);
    add(tables.problems, keyCells, undefined);
    if (reasons.length > 0) problems.push({ change, generation: written, reason: reasons.join('; ') });
  }

  return {
    statements: tables.takeStatements(),
    // The next plan may add columns while this one is being written.
    work: new Map(Array.from(work, ([table, each]) => [{ ...table, columns: [...table.columns] }, each])),
    problems,
    children,
    parents,
    sweeps,
    sweepAll: batch.isCaughtUp ? reset : null,
    retired: tables.retired,
    progress: { generation, reset: batch.isCaughtUp ? null : reset, listings: [...listings] },
    position: batch.position,
  };
}
