/**
 * Answers queries from the indexes of a collection.
 *
 * An index describes the store as of the last closed batch, but a query must show the consistent view. So some rows are
 * *exceptions*: their entries are skipped, and the rows are read directly and merged in. Those are the rows that
 *
 * - have a stale mark, or were changed by the open batch;
 * - the view shows differently: it holds back a remote change, or adds a write that the engine does not have yet;
 * - a large delete is hiding;
 * - show a reference as cleared, although it is stored (row-state.ts).
 *
 * Without a complete index, or with too many exceptions, the answer comes from a scan of all rows.
 *
 * Invariant: the result is the same either way.
 *
 * src/core/replica/data/index-sets.ts explains index sets and stale marks, and src/app/live/consistent-view.ts the view
 * and its steps. The *open batch* is what the engine has applied but not yet closed. A *running batch* is a local write
 * or `store.batch` that is still being composed. The engine has none of its edits yet.
 */
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { TRASHED } from '../../../../crdts/rows/row-layout.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import type { Group } from '../../../core/schema/row-checks.ts';
import { isCascading } from '../../../core/schema/row-state.ts';
import type { Column } from '../schema/column.ts';
import type { Reference } from '../schema/definition.ts';
import { type Finder, isSelected } from '../queries/query.ts';
import { dependsOnEmpty, listedIds, type QueryPlan } from '../queries/query-plan.ts';
import { type ValidRow, valueIn } from '../queries/row-list.ts';
import type { AnyRow, StoredRow } from '../reading/rows.ts';
import type { Table, TableCursor } from '../reading/table.ts';
import { canLookUp } from '../relations/unique-groups.ts';
import { allCandidates, type Candidate, sortedCandidates } from './candidates.ts';
import { bestFit, type Fit } from './fit.ts';
import { hasSameDefaults } from './index-manager.ts';
import { PartReader } from './keys.ts';
import { entriesIn, idOfName, Layout, nameOfId } from './layout.ts';
import { Lookup, type WithEntries } from './lookup.ts';
import { wayOf } from './search.ts';
import { CorruptIndex, StoredSet } from './stored-set.ts';
import { type Upkeep, upkeepOf } from './upkeep.ts';
import { type IndexEntry, MARKS_MAX } from '../../../core/schema/index-keys.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';

/** More rows of the open batch are indexed before a query. A loop of writes would otherwise read them again and again. */
const OPEN_ROWS_MAX = 32;

/** An index set that one query may use, until anything is written. */
interface Usable {
  readonly replica: ReplicaReader;
  readonly stored: StoredSet;
  readonly exceptions: Exceptions;
}

/** The rows by id, as the view shows them. */
type Exceptions = Map<string, StoredRow | undefined>;

/** The exceptions of a running batch, and the changes that they do not reflect yet. */
interface InBatch {
  readonly exceptions: Exceptions | undefined;
  readonly cursor: TableCursor;
}

export class Indexes {
  readonly #table: Table;
  readonly #upkeep: Upkeep;
  readonly #layout: Layout | undefined;
  readonly #batches = new WeakMap<object, InBatch>();
  readonly #lookups = new Map<Column | Group, Lookup>();

  constructor(table: Table) {
    this.#table = table;
    // It also runs for a collection without indexes, to delete those that the app had before.
    this.#upkeep = upkeepOf(table.hub.source);
    const { indexes, search, trash } = table.definition;
    if (indexes.length + search.length === 0 && trash === undefined) return;
    this.#layout = new Layout(table.definition);
    this.#upkeep.add(this.#layout);
  }

  /** False while queries have to scan. */
  get isReady(): boolean {
    return this.#layout !== undefined && this.#withIndex(() => true) === true;
  }

  /** `column` must be a reference. */
  lookupOf(column: Column): Lookup {
    if (!this.#lookups.has(column)) this.#lookups.set(column, this.#newLookup([column.name]));
    return this.#lookups.get(column)!;
  }

  /** `group` must be one of the definition's `uniqueGroups`. */
  lookupOfGroup(group: Group): Lookup {
    if (!this.#lookups.has(group)) this.#lookups.set(group, this.#newLookup(group));
    return this.#lookups.get(group)!;
  }

  #newLookup(group: Group): Lookup {
    const { definition } = this.#table;
    const number = definition.indexes.findIndex((sorts) => canLookUp(definition, sorts, group));
    const withEntries: WithEntries = (read) =>
      this.#withSet((replica, stored) => read(stored, () => this.#staleIds(replica, stored)));
    return new Lookup(this.#table, group, this.#layout!.indexes[number]!, withEntries);
  }

  /** Returns the ids of all rows in the trash, and maybe others. The collection must have a trash. */
  trashedIds(): string[] {
    const indexed = this.#withIndex(({ stored, exceptions }) => {
      const prefix = stored.prefixOf(this.#layout!.trash!.number);
      const entries = stored.entries(prefix, endOfKeys(prefix), {});
      const ids = entries.map(([key]) => new PartReader(key, prefix.length).value('asc', '') as string);
      return [...ids, ...exceptions.keys()];
    });
    return indexed ?? [...this.#table.allForNow().keys()];
  }

  /** Returns undefined if the query names no ids, has no search, and fits no index. */
  finderOf(plan: QueryPlan, wanted: 'rows' | 'ids'): Finder | undefined {
    const ids = listedIds(plan);
    if (ids !== undefined) return this.#finderById(plan, ids);
    const fit = this.#layout && bestFit(this.#layout.indexes, plan, wanted);
    if (fit === undefined && plan.search === undefined) return undefined;
    return {
      canStop: fit?.coversOrder ?? plan.byId !== undefined,
      rows: (after, count) =>
        this.#withIndex((usable) => this.#rows(usable, fit, plan, after, count)) ??
        firstOf(this.#table.allForNow().values(), plan, after, count),
      all: () =>
        this.#withIndex((usable) => this.#all(usable, fit, plan)) ?? allOf(this.#table.allForNow().values(), plan),
    };
  }

  #finderById(plan: QueryPlan, values: readonly unknown[]): Finder {
    const table = this.#table;
    const ids = [...new Set(values)].filter((id): id is string => table.canHave(id));
    const read = (): (StoredRow | undefined)[] => ids.map((id) => table.lend(id));
    return {
      canStop: false,
      rows: (after, count) => firstOf(read(), plan, after, count),
      all: () => allOf(read(), plan),
    };
  }

  /** Returns undefined if the caller has to scan. */
  #withIndex<Result>(read: (usable: Usable) => Result): Result | undefined {
    return this.#withSet((replica, stored) => {
      const exceptions = this.#exceptions(replica, stored);
      if (exceptions === undefined) return undefined;
      this.#table.shrink();
      return read({ replica, stored, exceptions });
    });
  }

  #withSet<Result>(read: (replica: ReplicaReader, stored: StoredSet) => Result | undefined): Result | undefined {
    try {
      const { replica } = this.#upkeep;
      const stored = replica && this.#completeSet(replica);
      const result = stored && read(replica, stored);
      if (result !== undefined) return result;
    } catch (error) {
      if (!(error instanceof CorruptIndex || (error as HearsayError).code === 'Malformed')) throw error;
      this.#upkeep.managerOf(this.#layout!)?.discard();
    }
    this.#upkeep.wake(this.#shrinkIfReady);
    return undefined;
  }

  readonly #shrinkIfReady = (): void => {
    if (this.#upkeep.managerOf(this.#layout!)?.stored?.head.buildFrom === null) this.#table.shrink();
  };

  #completeSet({ indexes }: ReplicaReader): StoredSet | undefined {
    const layout = this.#layout!;
    if ((indexes.open.get(layout.prefix)?.size ?? 0) > OPEN_ROWS_MAX) this.#upkeep.update();
    if (this.#upkeep.managerOf(layout)?.isUnchecked === true) return undefined;
    const stored = StoredSet.find(indexes, layout.prefix, layout.signature);
    return stored?.head.buildFrom === null && hasSameDefaults(stored, layout) ? stored : undefined;
  }

  /** Returns undefined if there are too many. */
  #exceptions(replica: ReplicaReader, stored: StoredSet): Exceptions | undefined {
    const table = this.#table;
    const { touched } = table.hub.source;
    if (touched === null) return this.#exceptionsOfStore(replica, stored);
    // Nothing else changes during a batch, so each of its queries adds only the rows that have changed since the last.
    let batch = this.#batches.get(touched);
    if (batch === undefined) {
      batch = { exceptions: this.#exceptionsOfStore(replica, stored), cursor: table.cursor() };
      this.#batches.set(touched, batch);
    }
    const { exceptions, cursor } = batch;
    if (exceptions === undefined) return undefined;
    const written = (): string[] =>
      touched.flatMap((path) => (path.startsWith(table.prefix) && table.idOf(path)) || []);
    cursor.pull((ids) => {
      for (const id of ids ?? new Set([...exceptions.keys(), ...written()])) exceptions.set(id, table.lend(id));
    });
    return exceptions;
  }

  #exceptionsOfStore(replica: ReplicaReader, stored: StoredSet): Exceptions | undefined {
    const ids = this.#staleIds(replica, stored);
    return ids && new Map(ids.map((id) => [id, this.#table.lend(id)]));
  }

  /** Returns the exceptions besides those of a running batch, or undefined if there are too many. */
  #staleIds(replica: ReplicaReader, stored: StoredSet): string[] | undefined {
    const { prefix } = this.#layout!;
    const names = new Set([...stored.marks(), ...(replica.indexes.open.get(prefix) ?? [])]);
    for (const path of this.#table.hub.source.overlaid(prefix))
      if (names.add(nameIn(path, prefix)).size > MARKS_MAX) break;
    for (const removed of replica.removedPrefixes()) {
      if (removed.startsWith(prefix) && removed.includes('\0')) names.add(nameIn(removed, prefix));
      else if (removed.startsWith(prefix) || prefix.startsWith(removed)) return undefined;
    }
    return names.size > MARKS_MAX ? undefined : Array.from(names, idOfName);
  }

  #rows(usable: Usable, fit: Fit | undefined, plan: QueryPlan, after: ValidRow | undefined, count: number): ValidRow[] {
    const { stored } = usable;
    const way = wayOf(stored, this.#layout!, fit, plan, after);
    const exceptions = way.fit ? this.#withCleared(usable.exceptions, way.fit, plan) : usable.exceptions;
    const found = [...exceptions.values()];
    let left = count;
    if (way.fit === undefined) {
      for (const id of way.ids) {
        if (exceptions.has(id)) continue;
        const row = this.#table.lend(id);
        found.push(row);
        if (plan.byId !== undefined && isSelected(plan, row, after) && --left === 0) break;
      }
      return firstOf(found, plan, after, count);
    }
    const { coversOrder } = way.fit;
    const isHidden = this.#hiddenTest();
    for (const each of coversOrder
      ? sortedCandidates(stored, way.fit, plan, after)
      : allCandidates(stored, way.fit, plan)) {
      const { id } = each.values;
      if (exceptions.has(id) || way.among?.has(id) === false || isHidden(each.values.row)) continue;
      const row = this.#table.lend(id);
      found.push(row);
      const isFound = this.#isInPlace(usable, way.fit, each, row) && isSelected(plan, row, after);
      if (coversOrder && isFound && --left === 0) break;
    }
    return firstOf(found, plan, after, count);
  }

  #all(usable: Usable, fit: Fit | undefined, plan: QueryPlan): AnyRow[] {
    if (fit === undefined || !fit.coversFilter)
      return this.#rows(usable, fit && { ...fit, coversOrder: false }, plan, undefined, Infinity).map(({ row }) => row);
    const exceptions = this.#withCleared(usable.exceptions, fit, plan);
    const found = allOf(exceptions.values(), plan);
    const [isHidden, hasParents] = [this.#hiddenTest(), this.#parentTest(this.#table.definition.references)];
    for (const { values } of allCandidates(usable.stored, fit, plan)) {
      if (exceptions.has(values.id) || isHidden(values.row)) continue;
      const stored = hasParents(values.row) ? values : this.#table.lend(values.id);
      if (stored === values || isSelected(plan, stored, undefined)) found.push(stored.row!);
    }
    return found;
  }

  /** Returns a test of whether an entry is that of a trashed row or an orphan. A trash may hide thousands, which are not read. */
  #hiddenTest(): (row: AnyRow) => boolean {
    const hasParents = this.#parentTest(this.#table.definition.references.filter(isCascading));
    return (row) => row[TRASHED] !== undefined || !hasParents(row);
  }

  /** Returns a test of whether these references of an entry lead to rows. It looks for each of those once. */
  #parentTest(references: readonly Reference[]): (row: AnyRow) => boolean {
    const tests = references.map(({ column }) => {
      const known = new Map<string | undefined, boolean>([[undefined, true]]);
      return (row: AnyRow): boolean => {
        const id = row[column.name] as string;
        if (!known.has(id)) known.set(id, !this.#table.isMissing(column, id));
        return known.get(id)!;
      };
    });
    return (row) => tests.every((test) => test(row));
  }

  /** A row whose reference shows as cleared has its entries in the wrong place. That matters if the query may want it. */
  #withCleared(exceptions: Exceptions, { fields }: Fit, plan: QueryPlan): Exceptions {
    const table = this.#table;
    const ids = table.definition.references.flatMap(({ column, onDelete }) => {
      const isIndexed = fields.some(([name]) => name === column.name);
      if (onDelete !== 'clear' || !isIndexed || !dependsOnEmpty(plan, column.name)) return [];
      const lookup = this.lookupOf(column);
      return lookup.idsWith(lookup.values().filter((id) => id !== undefined && table.isMissing(column, id as string)));
    });
    return ids.length === 0 ? exceptions : new Map([...exceptions, ...ids.map((id) => [id, table.lend(id)] as const)]);
  }

  /**
   * Returns true if the row has the values of its entry. It may lack them for a moment, until the view's next step has
   * reached the table. Throws `CorruptIndex` if the stored row lacks them too.
   */
  #isInPlace({ replica }: Usable, fit: Fit, { values, parts, kinds }: Candidate, row: StoredRow | undefined): boolean {
    const isIt = (entry: IndexEntry): boolean =>
      entry.index === fit.number && entry.parts === parts && entry.kinds === kinds;
    if (row?.row !== undefined && entriesIn(fit, (name) => valueIn(row as ValidRow, name))?.some(isIt)) return true;
    const stored = this.#layout!.contentsOf(replica, nameOfId(values.id), () => true);
    // A corrupt record is no fault of the index.
    if (stored === null || stored.entries.some(isIt)) return false;
    throw new CorruptIndex();
  }
}

const nameIn = (path: Path, prefix: Path): string => path.slice(prefix.length, path.indexOf('\0'));

/** Returns the first `count` matching rows after `after`, in order, without sorting all of them. */
function firstOf(
  rows: Iterable<StoredRow | undefined>,
  plan: QueryPlan,
  after: ValidRow | undefined,
  count: number,
): ValidRow[] {
  let first: ValidRow[] = [];
  let last: ValidRow | undefined;
  for (const row of rows) {
    if (!isSelected(plan, row, after) || (last !== undefined && plan.compare(row, last) > 0)) continue;
    if (first.push(row) < 2 * count) continue;
    first = first.sort(plan.compare).slice(0, count);
    last = first.at(-1);
  }
  return first.sort(plan.compare).slice(0, count);
}

function allOf(rows: Iterable<StoredRow | undefined>, plan: QueryPlan): AnyRow[] {
  const found: AnyRow[] = [];
  for (const stored of rows) if (isSelected(plan, stored, undefined)) found.push(stored.row);
  return found;
}
