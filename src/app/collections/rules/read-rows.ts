/**
 * Typed rows for write rules: a collection as a rule's `SpaceReader` shows it. Nothing is kept beyond one batch.
 *
 * An index describes the batches that the member has accepted. It only proposes rows, which are then read and tested. The rows of the
 * validated batch, and those without entries, are searched in memory.
 *
 * Invariant: the result is that of a scan.
 */
import { readStored } from '../../../../crdts/errors/corruption.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, keysPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { isId, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import { indexNotReady, type PathEntries, type SpaceReader } from '../../../core/replica/rules/validation/reader.ts';
import { mapAt, possibleMapAt } from '../../../core/schema/row-records.ts';
import { isErased, isMissing } from '../../../core/schema/row-state.ts';
import { columnIn, type Condition, conditionsOf, equality, meetsAll } from '../queries/conditions.ts';
import { type Definition, isDefinition } from '../schema/definition.ts';
import type { Fields, Row } from '../schema/fields.ts';
import { Filter, type Match } from '../queries/filter.ts';
import { allCandidates } from '../indexes/candidates.ts';
import { bestFit, type Fit, rangeOf } from '../indexes/fit.ts';
import { idOfName, nameOfId } from '../indexes/layout.ts';
import { isCorruptIndex, type MemberIndexes, type Usable } from '../indexes/member-indexes.ts';
import { planOf, type QueryPlan } from '../queries/query-plan.ts';
import { missingFor, snapshotOf } from '../relations/relations.ts';
import { RowBuckets } from './row-buckets.ts';
import { rowOfRecords } from '../reading/row-records.ts';
import { type AnyRow, RowReader } from '../reading/rows.ts';
import { BINARY } from '../queries/sorting.ts';
import { checkNumber, hasNumber } from '../../../../crdts/handles/interface-number.ts';
import { readingIn } from '../schema/row-defaults.ts';

/** Testing this many decoded rows takes about as long as reading one record. */
const ROWS_PER_READ = 20;
const ENTRIES_PER_READ = 4;

/** While its index is being built, a collection with more records is not scanned. The batch waits instead. */
const SCANNED_MAX = 4_000;

/** Like `where` in a query, except that undefined matches only undefined. */
export type RowFilter<F extends Fields> =
  { readonly [N in keyof Row<F>]?: Match<Row<F>[N]> } | ((row: Row<F>) => boolean);

/** Like a `Collection`, it leaves out orphans, what a trash hides, and an invalid row that defaults cannot repair. */
export interface ReadRows<F extends Fields> {
  /** Returns undefined if there is no such row. It reads only that row's records. */
  get(id: string | null | undefined): Row<F> | undefined;
  has(id: string | null | undefined): boolean;
  /** Returns all rows, by id. The first call for a batch reads the whole collection. */
  all(): readonly Row<F>[];
  /** `find` and `filter` use an index that fits, and otherwise read like `all`. The order is that of `all`. */
  find(where: RowFilter<F>): Row<F> | undefined;
  filter(where: RowFilter<F>): Row<F>[];
}

export interface ReadRowsOptions {
  /** Also returns the rows that a trash hides, so that a rule can validate an edit which has met a delete. Default: false. */
  readonly includesTrash?: boolean | undefined;
}

/**
 * Returns the rows of a collection in the space that a rule validates. Throws `InvalidOption`.
 *
 *     readRows(reader, projects).get(after.project)?.owner === user
 */
export function readRows<F extends Fields>(
  reader: SpaceReader,
  definition: Definition<F>,
  options?: ReadRowsOptions,
): ReadRows<F> {
  if (reader?.judging !== undefined) checkReader(reader);
  if (reader?.recordHost === undefined || !isDefinition(definition))
    throw new HearsayError('InvalidOption', "readRows() takes a rule's reader and the result of defineCollection().");
  const rows =
    options?.includesTrash === true
      ? validatedRows(reader.withTrash, definition, 'restorable')
      : validatedRows(reader, definition, 'shown');
  const matching = (where: RowFilter<F>): Iterable<Row<F>> =>
    (typeof where === 'function'
      ? rows.matching([], where as (row: AnyRow) => boolean)
      : rows.matching(conditionsIn(definition, where))) as Iterable<Row<F>>;
  return {
    get: (id) => rows.get(id) as Row<F> | undefined,
    has: (id) => rows.get(id) !== undefined,
    all: () => rows.all() as readonly Row<F>[],
    find: (where) => {
      const [first] = matching(where);
      return first;
    },
    filter: (where) => [...matching(where)],
  };
}

/** Like `filter`, but it also returns orphans and what a trash hides. */
export const storedRowsWith = (reader: SpaceReader, definition: Definition, where: object): AnyRow[] => [
  ...validatedRows(reader, definition, 'stored').matching(conditionsIn(definition, where)),
];

export const recordsOf = (reader: SpaceReader, map: Path): PathEntries[] => [
  ...reader.recordHost.scan(map, endOfPrefix(map)),
];

function conditionsIn(definition: Definition, where: object): Condition[] {
  return Object.entries(where).flatMap(([name, match]: [string, unknown]) => {
    const column = columnIn(definition, 'The filter', name);
    if (match instanceof Filter) return conditionsOf(column, match);
    // The value often comes from the writer, so a wrong type matches no row instead of failing the rule.
    const values = column.type !== 'set' ? [match] : Array.isArray(match) ? [match[0]] : [];
    return { ...equality(column, match), values };
  });
}

/** With 'restorable', every trash is ignored. With 'stored', orphans are rows too, and references are as they are stored. */
type Shows = 'shown' | 'restorable' | 'stored';

const validated = { shown: new WeakMap(), restorable: new WeakMap(), stored: new WeakMap() } as Record<
  Shows,
  WeakMap<SpaceReader, Map<Definition, ValidatedRows>>
>;

function validatedRows(reader: SpaceReader, definition: Definition, shows: Shows): ValidatedRows {
  const known = validated[shows].get(reader) ?? new Map<Definition, ValidatedRows>();
  if (!known.has(definition))
    validated[shows].set(reader, known.set(definition, new ValidatedRows(reader, definition, shows)));
  return known.get(definition)!;
}

/** The index, and the rows that it does not describe for this reader. */
interface Indexed extends Usable {
  readonly exceptions: RowBuckets;
  readonly plan: QueryPlan;
  /** The ids that ranges of entries have given. */
  readonly ranges: Map<string, readonly string[]>;
}

/** One collection as one reader shows it. Nothing changes while a batch is validated, so nothing is read twice. */
class ValidatedRows {
  readonly #reader: SpaceReader;
  readonly #definition: Definition;
  readonly #prefix: Path;
  readonly #decoder: RowReader;
  readonly #byId = new Map<string, AnyRow | undefined>();
  #scanned: RowBuckets | undefined;
  /** Null if there is no index to use. */
  #indexed: Indexed | null | undefined;

  constructor(reader: SpaceReader, definition: Definition, shows: Shows) {
    this.#reader = reader;
    // Deleted rows are in no index.
    if (shows === 'restorable') this.#indexed = null;
    this.#definition = definition;
    this.#prefix = keysPrefix(`${definition.name}/`);
    const isAbsent = shows === 'shown' ? isMissing : isErased;
    const test = missingFor(definition, (parent, id) => isAbsent(snapshotOf(reader.recordHost), parent, id));
    const shape = shows === 'shown' ? definition : { columns: definition.columns };
    this.#decoder = new RowReader(shape, undefined, shows === 'stored' ? undefined : test);
  }

  get(id: unknown): AnyRow | undefined {
    const map = isId(id) ? possibleMapAt(`${this.#definition.name}/${id}`) : undefined;
    return map === undefined ? undefined : this.#decode(id as string, map, recordsOf(this.#reader, map));
  }

  #known(id: string): AnyRow | undefined {
    if (!this.#byId.has(id)) this.#byId.set(id, this.get(id));
    return this.#byId.get(id);
  }

  #decode(id: string, map: Path, records: readonly PathEntries[]): AnyRow | undefined {
    const stored = this.#decoder.read(id, rowOfRecords(map, records), undefined);
    return typeof stored === 'object' ? stored.row : undefined;
  }

  all(): readonly AnyRow[] {
    const { rows } = this.#scan();
    this.#reader.countReads(rows.length / ROWS_PER_READ);
    return rows;
  }

  /** Yields the rows in the order of their keys. */
  *matching(conditions: readonly Condition[], test?: (row: AnyRow) => boolean): Generator<AnyRow> {
    const ids = this.#scanned === undefined ? this.#idsFromIndex(conditions) : undefined;
    const rows = ids === undefined ? this.#scan().candidates(conditions) : undefined;
    const candidates = ids ?? rows!.map(({ id }) => id);
    this.#reader.countReads(candidates.length / ROWS_PER_READ);
    const isSorted = rows !== undefined && rows === this.#scanned!.rows;
    for (const id of isSorted ? candidates : inKeyOrder(candidates)) {
      const row = this.#known(id);
      if (row !== undefined && meetsAll(conditions, row) && (test === undefined || test(row))) yield row;
    }
  }

  #scan(): RowBuckets {
    if (this.#scanned !== undefined) return this.#scanned;
    const byKey = new Map<string, PathEntries[]>();
    for (const record of this.#reader.recordHost.scan(this.#prefix, endOfPrefix(this.#prefix))) {
      const key = nameAt(record[0], 0);
      addToGroup(byKey, key, record);
    }
    const rows: AnyRow[] = [];
    for (const [key, records] of byKey) {
      const id = key.slice(this.#definition.name.length + 1);
      const map = mapAt(key);
      const own = records.filter(([path]) => path.startsWith(map));
      const row = isId(id) ? this.#decode(id, map, own) : undefined;
      if (row === undefined) continue;
      rows.push(row);
      this.#byId.set(id, row);
    }
    return (this.#scanned = new RowBuckets(this.#definition, Object.freeze(rows)));
  }

  /** Returns the ids of all matching rows and maybe others, or undefined if the collection has to be scanned. */
  #idsFromIndex(all: readonly Condition[]): string[] | undefined {
    // The entries of a row whose reference shows as cleared have the stored id.
    const conditions = all.filter(
      ({ name, test }) => this.#definition.columns.get(name)?.reference?.onDelete !== 'clear' || !test(undefined),
    );
    const indexes = this.#reader.judging.indexes as MemberIndexes | undefined;
    if (indexes === undefined || !mayFit(this.#definition, conditions)) return undefined;
    if (this.#indexed === undefined) this.#indexed = this.#open(indexes);
    if (this.#indexed === null) return undefined;
    const indexed = this.#indexed;
    const plan = { ...indexed.plan, conditions };
    const fit = bestFit(indexed.layout.indexes, plan, 'rows');
    if (fit === undefined) return undefined;
    try {
      const ids = fit.combinations.flatMap((combination) =>
        this.#idsOfCombination(indexed, { ...fit, combinations: [combination], conditions: [] }, plan),
      );
      return ids.concat(indexed.exceptions.candidates(conditions).map(({ id }) => id));
    } catch (error) {
      if (!isCorruptIndex(error)) throw error;
      indexes.discard(indexed);
      this.#indexed = undefined;
      return this.#idsFromIndex(conditions);
    }
  }

  #idsOfCombination({ stored, ranges }: Indexed, fit: Fit, plan: QueryPlan): readonly string[] {
    this.#reader.countReads(1);
    const key = JSON.stringify(rangeOf(fit, fit.combinations[0]!, stored.prefixOf(fit.number), plan, undefined));
    if (ranges.has(key)) return ranges.get(key)!;
    const ids: string[] = [];
    for (const { values } of allCandidates(stored, fit, plan)) {
      this.#reader.countReads(1 / ENTRIES_PER_READ);
      ids.push(values.id);
    }
    ranges.set(key, ids);
    return ids;
  }

  /** Throws `indexNotReady`. */
  #open(indexes: MemberIndexes): Indexed | null {
    const prefix = this.#prefix;
    const usable = indexes.usable(this.#definition);
    if (usable === 'later' && indexes.hasMoreRecords(prefix, SCANNED_MAX)) {
      this.#reader.judging.awaitsIndex = true;
      throw indexNotReady();
    }
    if (typeof usable !== 'object') return null;
    const ids = new Set(usable.unindexed);
    for (const path of this.#reader.overlaid(prefix, endOfPrefix(prefix)))
      ids.add(nameAt(path, 0).slice(this.#definition.name.length + 1));
    const rows = [...ids].filter(isId).map((id) => ({ id }));
    const exceptions = new RowBuckets(this.#definition, rows, ({ id }, name) => this.#valueOf(id, name));
    const plan = planOf(this.#definition, { locale: BINARY });
    return { ...usable, exceptions, plan, ranges: new Map() };
  }

  /** A row may lack entries because it is large, so this reads only the one field if it can. */
  #valueOf(id: string, name: string): unknown {
    const column = this.#definition.columns.get(name);
    if (column?.type !== 'register') return name === 'id' ? id : this.#known(id)?.[name];
    const map = possibleMapAt(`${this.#definition.name}/${id}`);
    if (map === undefined) return undefined;
    const { recordHost: records } = this.#reader;
    const path = map + suffixOf(column.storedName, 'register');
    const input = readStored(path, () => registerValue(records.entries(path), records.nowMs()));
    return (readingIn(id, column, input) ?? readingIn(id, column, undefined))?.output;
  }
}

/** Also removes repeats. UTF-16 and UTF-8 have the same order below the surrogates. */
function inKeyOrder(ids: readonly string[]): string[] {
  const unique = [...new Set(ids)];
  if (!unique.some((id) => /[^\0-\ud7ff]/.test(id))) return unique.sort();
  return unique.map(nameOfId).sort().map(idOfName);
}

/** A rule must not wait for an index that it cannot use. */
const mayFit = ({ indexes }: Definition, conditions: readonly Condition[]): boolean =>
  conditions.some(({ name, values, bound }) => (values ?? bound) && indexes.some(([first]) => first?.[0] === name));

/** A member cannot tell at its start that an app's own function calls `readRows`. The batch waits, because its writer is not at fault. */
function checkReader(reader: SpaceReader): void {
  try {
    checkNumber(reader, "A rule's reader");
  } catch (error) {
    reader.judging.awaitsIndex = true;
    // A member of 0.6.0 does not log the error of a batch that waits.
    if (!hasNumber(reader)) console.error((error as Error).message);
    throw error;
  }
}
