/**
 * Finds the rows that a batch has inserted, deleted or restored. An undo reverts these with the marks of deletes
 * (crdts/deletes/mark.ts), and copies no value. row-plan.ts decides that.
 *
 *     the batch has    its undo                                     and the redo
 *     deleted a row    removes the marks of that delete             deletes the row anew
 *     restored one     deletes the row anew                         removes those marks
 *     inserted one     adds a mark that covers only that insert     removes that mark
 *
 * A batch may also have edited a row before it deleted it. So its other changes are read through `Undeleted`.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { isProvisional } from '../../../../crdts/causality/provisional.ts';
import { Cover, storedOf } from '../../../../crdts/deletes/cover.ts';
import type { ReadableRecords } from '../../../../crdts/deletes/covered-records.ts';
import { deletionsIn } from '../../../../crdts/deletes/mark.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { endOfPrefix, keyPrefixOf, nameAt, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { type Entry, hasLiveEntry, NO_BYTES, ofKind } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX, isTrashMark, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { openPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { generationAt, isStockFlag } from '../../../../crdts/stocks/stock-records.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import { coverIn } from '../../../core/schema/deleting.ts';
import { rowAt } from '../row-keys.ts';
import type { Source } from '../source.ts';
import { isCounter, isSameDot, type TracedEntry, withStoredTime, type Trace } from './trace.ts';

type Records = ReadonlyMap<Path, readonly Entry[]>;

/** `path` is that of the row's map. */
export type RowChange = Inserted | Deleted | { readonly type: 'restored'; readonly path: Path };

/** The redo of an insert is one too. */
export interface Inserted {
  readonly type: 'inserted';
  readonly path: Path;
  /** The dots of earlier rows with this id, and of late edits to them. That includes those which a refusal may bring back. */
  readonly earlier: readonly TracedEntry[];
}

/** Only the root of a delete is listed. Its id leads to the other marks. */
export interface Deleted {
  readonly type: 'deleted';
  readonly path: Path;
  readonly id: string;
  /** Set if the delete is the undo of this insert. */
  readonly insert?: Inserted;
}

export const keyOf = ({ path }: RowChange): Path => path.slice(0, -TYPE_BYTES.map.length);

export const isShown = (records: ReadableRecords, map: Path): boolean =>
  hasLiveEntry(records.entries(map + ID_SUFFIX), 0);

/**
 * Shows the records as they would be without some deletes. If another row has taken the id of a deleted one, this shows
 * the deleted one. But the undo of an insert gives way to the row that the insert had replaced.
 */
export class Undeleted implements ReadableRecords {
  readonly #base: ReadableRecords;
  readonly #deletes: ReadonlyMap<string, Deleted>;
  /** By key. `only` is set if the key has two rows. */
  readonly #covers = new Map<Path, { readonly rest: Cover; readonly only: Cover | undefined } | undefined>();

  constructor(base: ReadableRecords, rows: readonly RowChange[]) {
    this.#base = base;
    this.#deletes = new Map(rows.flatMap((row) => (row.type === 'deleted' ? [[row.id, row] as const] : [])));
  }

  entries(path: Path): readonly Entry[] {
    return this.#show(path, this.#base.entries(path));
  }

  *scan(start: Path, end: Path, reverse?: boolean): Generator<readonly [Path, readonly Entry[]]> {
    for (const [path, entries] of this.#base.scan(start, end, reverse)) yield [path, this.#show(path, entries)];
  }

  /** Takes a record as it was before the batch that has made the deletes. */
  earlier(path: Path, entries: readonly Entry[]): readonly Entry[] {
    return this.#coversAt(path)?.rest.show(path, storedOf(entries)) ?? entries;
  }

  /** Whether the store shows another row with this id. */
  isReplaced(map: Path): boolean {
    return this.#coversAt(map)?.only !== undefined;
  }

  #show(path: Path, entries: readonly Entry[]): readonly Entry[] {
    const [shown, only] = [this.earlier(path, entries), this.#coversAt(path)?.only];
    if (only === undefined) return shown;
    const isOfRow = (entry: Entry): boolean => entry.kind !== 'live' || only.covers(entry);
    return Object.assign(shown.filter(isOfRow), { stored: storedOf(entries) });
  }

  #coversAt(path: Path): { readonly rest: Cover; readonly only: Cover | undefined } | undefined {
    if (this.#deletes.size === 0) return undefined;
    const key = keyPrefixOf(path);
    if (!this.#covers.has(key)) {
      const all = coverIn(this.#base, key)?.deletions ?? [];
      const map = key + TYPE_BYTES.map;
      const hasRow = all.length > 0 && isShown(this.#base, map);
      const lifted = all.filter(({ id }) => this.#deletes.has(id) && !(hasRow && this.#deletes.get(id)!.insert));
      const others = all.filter((each) => !lifted.includes(each));
      const [rest, only] = [new Cover(key, others), new Cover(key, lifted)];
      const isReplaced = hasRow && storedOf(this.#base.entries(map + ID_SUFFIX)).some((id) => only.covers(id));
      this.#covers.set(key, lifted.length === 0 ? undefined : { rest, only: isReplaced ? only : undefined });
    }
    return this.#covers.get(key);
  }
}

/** Returns the records that show the row of an insert: the store's, unless the same step has deleted it again. */
export const recordsOf = ({ path }: Inserted, host: ReadableRecords, undeleted: Undeleted): ReadableRecords =>
  isShown(host, path) ? host : undeleted;

/**
 * Leaves out what is not the insert's: its `earlier` dots, and the compensating values of those (trace.ts). That includes
 * tombstones. A mark that listed one of a refused removal would also hide the value that a member has put back.
 */
export function withoutEarlier({ earlier }: Inserted, records: ReadableRecords): ReadableRecords {
  const dots = new Clock();
  for (const { actor, n } of earlier) dots.add(actor, n);
  const writes = [...new Set(earlier.flatMap(({ pending }) => (pending === undefined ? [] : [pending])))];
  const times = new Set(ofKind(earlier, 'live').map((each) => withStoredTime(each).time));
  const isEarlier = (entry: Entry): boolean =>
    dots.has(entry.actor, entry.n) ||
    writes.some((write) => write.hasMade(entry)) ||
    (entry.kind === 'live' && !isProvisional(entry) && times.has(entry.time));
  const later = (entries: readonly Entry[]): Entry[] => entries.filter((entry) => !isEarlier(entry));
  return {
    entries: (path) => later(records.entries(path)),
    *scan(start, end, reverse) {
      for (const [path, entries] of records.scan(start, end, reverse)) yield [path, later(entries)];
    },
  };
}

/** Returns the values of a row's counters and stocks, by the path of the counter or of the stock's flag. */
export function amountsIn(records: ReadableRecords, map: Path): Map<Path, bigint> {
  const amounts = new Map<Path, bigint>();
  for (const [path, entries] of records.scan(map, endOfPrefix(map))) {
    if (!isPresent(path, entries, 0)) continue;
    if (isCounter(path)) amounts.set(path, counterValue(entries));
    else if (isStockFlag(path)) amounts.set(path, generationAt(records, path).amount);
  }
  return amounts;
}

/** Call right after a write that is no undo, with the records as they were before it. `noted` is applied to `earlier`. */
export function rowChangesIn(
  source: Source,
  stacks: { tracesOf(key: string): Iterable<Trace> },
  touched: Records,
  noted: (entry: Entry) => TracedEntry,
): RowChange[] {
  const host = source.access;
  const rows: RowChange[] = [];
  /** The ids of the deletes that have marked more than their root. */
  const cascades = new Set<string>();
  const created = new Set<Path>();
  for (const [path, before] of touched) {
    const map = keyPrefixOf(path) + TYPE_BYTES.map;
    if (isMarkPath(path)) {
      const [old, now] = [deletionsIn(storedOf(before)), deletionsIn(storedOf(host.entries(path)))];
      for (const { id, parent } of now.filter(({ id }) => !old.some((each) => each.id === id))) {
        if (parent === undefined) rows.push({ type: 'deleted', path: map, id });
        else cascades.add(id);
      }
      if (old.some(({ id, parent }) => parent === undefined && !now.some((each) => each.id === id)))
        rows.push({ type: 'restored', path: map });
    } else if (path === map + ID_SUFFIX && !hasLiveEntry(before, 0) && rowAt(source, path) !== undefined) {
      const isNew = (entry: Entry): boolean => !storedOf(before).some((each) => isSameDot(each, entry));
      if (ofKind(storedOf(host.entries(path)), 'live').some(isNew)) created.add(map);
    } else if (path === map + TRASHED_SUFFIX && rowAt(source, path) !== undefined) {
      // The row has left the trash of 0.6.0.
      if (isTrashMark(registerValue(before, 0)) && registerValue(host.entries(path), 0) === false)
        rows.push({ type: 'restored', path: map });
    }
  }
  // A row that the batch has inserted and deleted again is no change, unless the delete has taken other keys along. Or its mark
  // lists an earlier row with this id, which could not return while that mark stays.
  const hadRow = ({ path }: Deleted): boolean => hasLiveEntry(storedOf(touched.get(path + ID_SUFFIX)!), 0);
  const changes = rows.filter(
    (row) => row.type !== 'deleted' || !created.has(row.path) || cascades.has(row.id) || hadRow(row),
  );
  const undeleted = new Undeleted(host, changes);
  for (const map of created) {
    if (!isShown(host, map) && !isShown(undeleted, map)) continue;
    const earlier = [...host.scan(map, endOfPrefix(map))].flatMap(([path, entries]) =>
      isMarkPath(path) ? [] : storedOf(touched.get(path) ?? entries),
    );
    const replaced = [...stacks.tracesOf(nameAt(map, 0))].flatMap((trace) =>
      trace.changes.flatMap(({ seen }) => ofKind(seen, 'live')),
    );
    changes.push({ type: 'inserted', path: map, earlier: [...earlier.map(noted), ...replaced].map(withoutBody) });
  }
  return changes;
}

/** Returns the part of `touched` that belongs to plain keys and to the rows that the batch has found, as it was before the batch. */
export function recordsFoundBy(
  source: Source,
  touched: Records,
  rows: readonly RowChange[],
  undeleted: Undeleted,
): Records {
  const inserted = new Set(rows.flatMap(({ type, path }) => (type === 'inserted' ? path : [])));
  const isOfNewRow = (path: Path): boolean => {
    const map = rowAt(source, path);
    const id = map && touched.get(map + ID_SUFFIX);
    if (!id) return false;
    // The batch may have inserted the row and deleted it again.
    if (!inserted.has(map)) return !hasLiveEntry(id, 0) && !isShown(undeleted, map);
    if (!undeleted.isReplaced(map)) return true;
    // Covers tell the values of two rows apart, but not their ledgers. The new row has the open generation.
    const stock = stockRecordAt(path);
    return stock !== null && generationAt(source.access, openPath(stock.map, stock.generation)).exists;
  };
  const found = new Map<Path, readonly Entry[]>();
  for (const [path, entries] of touched)
    if (!isMarkPath(path) && !isOfNewRow(path)) found.set(path, undeleted.earlier(path, entries));
  return found;
}

const withoutBody = (entry: TracedEntry): TracedEntry => ({ ...entry, body: NO_BYTES });
