/**
 * Answers queries from the indexes of a collection.
 *
 * An index describes the store as of the last closed batch, but a query must show the consistent view. So some rows are
 * *exceptions*: their entries are skipped, and the rows are read directly and merged in. Those are the rows that
 *
 * - have a stale mark, or were changed by the open batch;
 * - the view shows differently: it holds back a remote change, or adds a write that the engine does not have yet;
 * - a large delete is hiding.
 *
 * Without a complete index, or with too many exceptions, the answer comes from a scan of all rows.
 *
 * Invariant: the result is the same either way.
 */
import { Reader } from '../../../../crdts/bytes.ts';
import type { Engine } from '../../../../crdts/engine.ts';
import type { HearsayError } from '../../../../crdts/error.ts';
import type { Path } from '../../../../crdts/path.ts';
import type { Observed } from '../../../api/store/space/context.ts';
import { type IndexEntry, MARKS_MAX } from '../../../core/replica/data/index-sets.ts';
import { type Finder, isSelected } from '../query.ts';
import type { QueryPlan } from '../query-plan.ts';
import { type ValidRow, valueIn } from '../row-list.ts';
import type { AnyRow, StoredRow } from '../rows.ts';
import type { Table } from '../table.ts';
import { allCandidates, type Candidate, sortedCandidates } from './candidates.ts';
import { bestFit, type Fit } from './fit.ts';
import { hasSameDefaults } from './keeper.ts';
import { entriesIn, idOfName, Layout, nameOfId } from './layout.ts';
import { CorruptIndex, StoredSet } from './stored-set.ts';
import { type Upkeep, upkeepOf } from './upkeep.ts';

/** More rows of the open batch are indexed before a query. A loop of writes would otherwise read them again and again. */
const OPEN_ROWS_MAX = 32;

/** An index set that one query may use, until anything is written. */
interface Usable {
  readonly engine: Engine;
  readonly stored: StoredSet;
  readonly exceptions: Exceptions;
}

/** The rows by id, as the view shows them. */
type Exceptions = Map<string, StoredRow | undefined>;

/** The exceptions of a running batch, and how many of its paths they reflect. */
interface InBatch {
  readonly exceptions: Exceptions | undefined;
  pathCount: number;
}

export class Indexes {
  readonly #table: Table;
  readonly #upkeep: Upkeep;
  readonly #layout: Layout | undefined;
  readonly #batches = new WeakMap<object, InBatch>();

  constructor(table: Table) {
    this.#table = table;
    // It also runs for a collection without indexes, to delete those that the app had before.
    this.#upkeep = upkeepOf(table.hub.source);
    if (table.definition.indexes.length === 0) return;
    this.#layout = new Layout(table.definition);
    this.#upkeep.add(this.#layout);
  }

  /** Returns undefined if the query names no ids and fits no index. */
  finderOf(plan: QueryPlan, wanted: 'rows' | 'ids'): Finder | undefined {
    const ids = plan.conditions.find(({ name, values }) => name === 'id' && values !== undefined)?.values;
    if (ids !== undefined) return this.#finderById(plan, ids);
    const fit = this.#layout && bestFit(this.#layout.indexes, plan, wanted);
    return (
      fit && {
        canStop: fit.coversOrder,
        rows: (after, count) =>
          this.#withIndex((usable) => this.#rows(usable, fit, plan, after, count)) ??
          firstOf(this.#table.allForNow().values(), plan, after, count),
        all: () =>
          this.#withIndex((usable) => this.#all(usable, fit, plan)) ?? allOf(this.#table.allForNow().values(), plan),
      }
    );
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
    try {
      const usable = this.#usable();
      if (usable !== undefined) {
        this.#table.shrink();
        return read(usable);
      }
    } catch (error) {
      if (!(error instanceof CorruptIndex || (error as HearsayError).code === 'Malformed')) throw error;
      this.#upkeep.keeperOf(this.#layout!)?.discard();
    }
    this.#upkeep.wake(this.#shrinkIfReady);
    return undefined;
  }

  readonly #shrinkIfReady = (): void => {
    if (this.#upkeep.keeperOf(this.#layout!)?.stored?.head.buildFrom === null) this.#table.shrink();
  };

  #usable(): Usable | undefined {
    const layout = this.#layout!;
    const { observed } = this.#upkeep;
    if (observed === undefined) return undefined;
    const { engine, indexSets } = observed;
    if ((indexSets.open.get(layout.prefix)?.size ?? 0) > OPEN_ROWS_MAX) this.#upkeep.update();
    const stored = StoredSet.find(engine.store, indexSets, layout.prefix, layout.signature);
    if (stored?.head.buildFrom !== null || !hasSameDefaults(stored, layout)) return undefined;
    const exceptions = this.#exceptions(observed, stored);
    return exceptions && { engine, stored, exceptions };
  }

  /** Returns undefined if there are too many. */
  #exceptions(observed: Observed, stored: StoredSet): Exceptions | undefined {
    const { touched } = this.#table.hub.source;
    if (touched === null) return this.#exceptionsOfStore(observed, stored);
    // Nothing else changes during a batch, so each of its queries adds only the rows written since the last.
    let batch = this.#batches.get(touched);
    if (batch === undefined) {
      batch = { exceptions: this.#exceptionsOfStore(observed, stored), pathCount: 0 };
      this.#batches.set(touched, batch);
    }
    const { prefix } = this.#layout!;
    const { exceptions } = batch;
    for (; exceptions !== undefined && batch.pathCount < touched.length; batch.pathCount++) {
      const path = touched[batch.pathCount] as Path;
      const id = path.startsWith(prefix) ? idOfName(nameIn(path, prefix)) : undefined;
      if (id !== undefined) exceptions.set(id, this.#table.lend(id));
    }
    return exceptions;
  }

  #exceptionsOfStore({ engine, indexSets }: Observed, stored: StoredSet): Exceptions | undefined {
    const { prefix } = this.#layout!;
    const names = new Set([...stored.marks(), ...(indexSets.open.get(prefix) ?? [])]);
    for (const path of this.#table.hub.source.overlaid(prefix))
      if (names.add(nameIn(path, prefix)).size > MARKS_MAX) break;
    for (const removed of removedPrefixes(engine)) {
      if (removed.startsWith(prefix) && removed.includes('\0')) names.add(nameIn(removed, prefix));
      else if (removed.startsWith(prefix) || prefix.startsWith(removed)) return undefined;
    }
    if (names.size > MARKS_MAX) return undefined;
    return new Map(Array.from(names, idOfName).map((id) => [id, this.#table.lend(id)]));
  }

  #rows(usable: Usable, fit: Fit, plan: QueryPlan, after: ValidRow | undefined, count: number): ValidRow[] {
    const found = [...usable.exceptions.values()];
    const { stored, exceptions } = usable;
    let left = count;
    for (const candidate of fit.coversOrder
      ? sortedCandidates(stored, fit, plan, after)
      : allCandidates(stored, fit, plan)) {
      if (exceptions.has(candidate.values.id)) continue;
      const row = this.#table.lend(candidate.values.id);
      found.push(row);
      if (this.#isInPlace(usable, fit, candidate, row) && isSelected(plan, row, after) && --left === 0) break;
    }
    return firstOf(found, plan, after, count);
  }

  #all(usable: Usable, fit: Fit, plan: QueryPlan): AnyRow[] {
    const found = allOf(usable.exceptions.values(), plan);
    for (const { values } of allCandidates(usable.stored, fit, plan)) {
      if (usable.exceptions.has(values.id)) continue;
      const stored = fit.coversFilter ? values : this.#table.lend(values.id);
      if (fit.coversFilter || isSelected(plan, stored, undefined)) found.push(stored!.row!);
    }
    return found;
  }

  /**
   * Returns true if the row has the values of its entry. It may lack them for a moment, until the view's next step has
   * reached the table. Throws `CorruptIndex` if the stored row lacks them too.
   */
  #isInPlace({ engine }: Usable, fit: Fit, { values, parts, kinds }: Candidate, row: StoredRow | undefined): boolean {
    const isIt = (entry: IndexEntry): boolean =>
      entry.index === fit.number && entry.parts === parts && entry.kinds === kinds;
    if (row?.row !== undefined && entriesIn(fit, (name) => valueIn(row as ValidRow, name))?.some(isIt)) return true;
    const stored = this.#layout!.entriesOf(engine, nameOfId(values.id), () => true);
    // A corrupt record is no fault of the index.
    if (stored === null || stored.some(isIt)) return false;
    throw new CorruptIndex();
  }
}

const nameIn = (path: Path, prefix: Path): string => path.slice(prefix.length, path.indexOf('\0'));

/** The prefixes of the large deletes in progress. See src/core/replica/data/pending-removals.ts. */
const removedPrefixes = ({ store }: Engine): Path[] =>
  Array.from(store.range('p', 'q'), ([, note]) => new Reader(note).byteStringBlob());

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
