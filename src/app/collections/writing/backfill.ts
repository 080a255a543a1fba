/**
 * Gives a new field its value in the rows that were written without it.
 *
 * A backfill writes only empty registers, and with the rank of defaults (crdts/causality/timestamp.ts). So a value that a user has
 * entered wins, whenever it arrives, and is no conflict. Of two members' backfills, the earlier one wins. The rows are
 * the only state: a second run finds what is still empty.
 *
 * A tombstone loses against any concurrent value, and is collected within seconds. So a field can be filled only if
 * emptying it stores a value: its default, or the null of `clearable`.
 *
 * It runs only on members. A leaf may hold part of the rows, and rules would validate its writes as those of its user.
 */
import { hasCode, HearsayError } from '../../../../crdts/errors/error.ts';
import { endOfName, endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { hasLiveEntry } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { editOf, ID_SUFFIX, type RecordEdit, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { AppStore } from '../../../api/store/app-store.ts';
import { check, checkOptions } from '../../../platform/system/checks.ts';
import { soon } from '../../../platform/system/timers.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { hubOf } from '../../live/hub.ts';
import type { Source } from '../../live/source.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import { checkEdits } from '../relations/constraints.ts';
import { type Column, type Definition, isDefinition } from '../schema/definition.ts';
import { invalidRow } from './edits.ts';
import { fieldsIn } from '../reading/field-values.ts';
import type { Editable, Fields, Flat, RegisterName, Row } from '../schema/fields.ts';
import { inputFor, isEmptiedByDelete } from './inputs.ts';
import { removeLeftoversOfDeletes } from './leftovers.ts';
import { type Parts, partsOf } from '../parts.ts';
import { isRemote } from '../remote/remote-collection.ts';
import { rowAt } from '../reading/row-records.ts';
import { type AnyRow, type Problem, RowReader, type StoredRow } from '../reading/rows.ts';
import { isRecord } from '../schema/schema.ts';
import { invalidOption } from '../queries/sorting.ts';
import type { Issue } from '../schema/validation.ts';
import { accessOf, type SpaceAccess } from '../../../api/access/contract.ts';
import { editedFlagOf } from '../../../core/schema/row-changes.ts';

/**
 * For each field, a synchronous function that returns its value, or undefined to leave it empty. `row` has the other
 * fields. `stored` has all stored fields, including those that are not in the schema.
 */
export type Fills<F extends Fields, Names extends keyof F> = {
  readonly [Name in Names]: NoInfer<
    (row: Flat<Omit<Row<F>, Names>>, stored: Problem['stored']) => Editable<F, Name> | undefined
  >;
};

export interface BackfillProgress {
  /** The rows when the run began, or `checkedCount` if that is more or the run is over. */
  readonly rowCount: number;
  readonly checkedCount: number;
  readonly filledCount: number;
  /** The rows that were left alone because a function threw, or because the row or a computed value is invalid. */
  readonly failedCount: number;
  /** The first 100 of those. */
  readonly failures: readonly Pick<Problem, 'id' | 'issues'>[];
}

export interface BackfillOptions {
  /** Stops the run before the next slice. What was written stays. */
  readonly signal?: AbortSignal | undefined;
  /** Called after each slice, once its writes are durable. */
  readonly onProgress?: ((progress: BackfillProgress) => void) | undefined;
}

/** The keys of one turn of the event loop. More need fewer flushes of the disk, and delay other requests longer. */
const SLICE_KEYS = 200;
const FAILURES_MAX = 100;
/** The interval at which the end of a catch-up is noticed. */
const POLL_MS = 50;

type Fill = (row: AnyRow, stored: Problem['stored']) => unknown;

/**
 * Computes the fields that have no stored value, in all rows of a member's store or space. It is safe to run again, and
 * on several members at once. Rejects with `InvalidOption`, the reason of the signal, and the errors of any write.
 *
 *     await backfill(store, tasks, { slug: ({ title }) => title.toLowerCase() });
 */
export function backfill<F extends Fields, Names extends RegisterName<F>>(
  store: AppStore<Write>,
  definition: Definition<F>,
  fills: Fills<F, Names>,
  options?: BackfillOptions,
): Promise<BackfillProgress>;
export async function backfill(
  store: AppStore<Write>,
  definition: Definition,
  fills: object,
  options: BackfillOptions = {},
): Promise<BackfillProgress> {
  if (isRemote(store) || hubOf(store).source.isLeaf)
    throw invalidOption("backfill() needs a member's store or space. Call it in onOpen or in a server function.");
  if (!isDefinition(definition) || !isRecord(fills) || Object.keys(fills).length === 0)
    throw invalidOption('backfill() takes a store, a collection, and an object with a function for each field.');
  checkOptions(options, ['signal', 'onProgress']);
  const { signal, onProgress = () => {} } = options;
  check('onProgress', onProgress, typeof onProgress === 'function', 'a function');
  check('signal', signal, signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
  const columns = new Map<Column, Fill>();
  for (const [name, fill] of Object.entries(fills)) {
    check(name, fill, typeof fill === 'function', 'a function that returns the value for a row');
    columns.set(fillableColumn(definition, name), fill as Fill);
  }
  return new Backfill(accessOf(store), partsOf(hubOf(store), definition), columns, signal).run(onProgress);
}

function fillableColumn(definition: Definition, name: string): Column {
  const column = definition.columns.get(name);
  if (column === undefined) throw invalidOption(`${name} is not a field of ${definition.name}.`);
  if (column.type !== 'register')
    throw invalidOption(
      `The ${column.type} ${name} cannot be backfilled: a second run could not tell whether users have emptied it. Use update() once, on one member.`,
    );
  if (isEmptiedByDelete(column))
    throw invalidOption(
      `A backfill would refill the optional field ${name} where users have cleared it. Declare it with clearable(), or give it a default.`,
    );
  return column;
}

class Backfill {
  readonly #host: SpaceAccess;
  readonly #parts: Parts;
  readonly #source: Source;
  readonly #fills: ReadonlyMap<Column, Fill>;
  readonly #signal: AbortSignal | undefined;
  /** Reads the other fields, so it also reads a row that is hidden for lack of a filled one. */
  readonly #reader: RowReader;
  readonly #counts = { checkedCount: 0, filledCount: 0, failedCount: 0 };
  readonly #failures: Pick<Problem, 'id' | 'issues'>[] = [];

  constructor(host: SpaceAccess, parts: Parts, fills: ReadonlyMap<Column, Fill>, signal: AbortSignal | undefined) {
    const { definition, hub, isMissing } = parts.table;
    this.#host = host;
    this.#parts = parts;
    this.#source = hub.source;
    this.#fills = fills;
    this.#signal = signal;
    const columns = new Map([...definition.columns].filter(([, column]) => !fills.has(column)));
    // An orphan is filled too, because its parent may return.
    const isCleared = (column: Column, id: string): boolean =>
      column.reference?.onDelete === 'clear' && isMissing(column, id);
    this.#reader = new RowReader({ columns }, undefined, isCleared);
  }

  async run(onProgress: (progress: BackfillProgress) => void): Promise<BackfillProgress> {
    removeLeftoversOfDeletes(this.#source);
    let rowCount = 0;
    for await (const ids of this.#slices()) rowCount += ids.length;
    for await (const ids of this.#slices()) {
      await Promise.all(ids.map((id) => this.#fill(id)));
      onProgress(this.#progress(rowCount));
    }
    return this.#progress(0);
  }

  #progress(rowCount: number): BackfillProgress {
    const counts = this.#counts;
    return { rowCount: Math.max(rowCount, counts.checkedCount), ...counts, failures: [...this.#failures] };
  }

  /** Yields the ids of the stored rows. It skips from key to key, because a row's document may have many records. */
  async *#slices(): AsyncGenerator<string[], void> {
    const { table } = this.#parts;
    const end = endOfPrefix(table.prefix);
    for (let start = table.prefix; ; ) {
      await this.#nextTurn();
      const ids: string[] = [];
      for (let left = SLICE_KEYS; left > 0; left--) {
        const [record] = this.#source.scan(start, end);
        if (record === undefined) return yield ids;
        const [path] = record;
        start = endOfPrefix(path.slice(0, endOfName(path, 0) + 1));
        const id = table.idOf(path);
        if (id === undefined) continue;
        if (table.exists(id)) ids.push(id);
        // Reading a deleted row removes what an earlier run has left in it.
        else table.lend(id);
      }
      yield ids;
    }
  }

  /** During a catch-up, a row may lack the fields from which its value is computed. */
  async #nextTurn(): Promise<void> {
    await new Promise<void>((resolve) => soon(resolve));
    while (this.#source.isLoading && this.#signal?.aborted !== true)
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    this.#signal?.throwIfAborted();
    if (this.#source.isClosed || this.#host.isClosed === true)
      throw new HearsayError('StorageClosed', 'The store or space was closed during a backfill. Run it again.');
  }

  /** Reads and writes the row before the first `await`, so no other write comes between. */
  async #fill(id: string): Promise<void> {
    this.#counts.checkedCount++;
    const edits = this.#editsUnlessInvalid(id);
    if (edits.length === 0) return;
    // If the row is deleted concurrently, the flag marks the values as leftovers. It comes first, because a default
    // belongs to the batch of the event before it (crdts/records/origin.ts).
    const mark = editedFlagOf(this.#parts.table.pathOf(id));
    await unrecorded(this.#source, () => this.#host.write([mark, ...edits]));
    this.#counts.filledCount++;
  }

  #editsUnlessInvalid(id: string): Edit[] {
    try {
      return this.#editsOf(id);
    } catch (error) {
      if (!hasCode(error, ['InvalidRow'])) throw error;
      const { issues } = (error as HearsayError).facts as Pick<Problem, 'issues'>;
      this.#counts.failedCount++;
      if (this.#failures.length < FAILURES_MAX) this.#failures.push({ id, issues });
      return [];
    }
  }

  /** Throws `InvalidRow`. */
  #editsOf(id: string): Edit[] {
    const { table } = this.#parts;
    const map = table.pathOf(id);
    // Ask the store itself. The view may hold back a user's value, which a write would replace.
    const has = (suffix: Path): boolean => hasLiveEntry(this.#host.entries(map + suffix), this.#host.nowMs());
    const empty = [...this.#fills].filter(([{ storedName }]) => !has(suffixOf(storedName, 'register')));
    if (empty.length === 0 || !has(ID_SUFFIX) || !table.exists(id)) return [];
    const records = rowAt(this.#source, map);
    const { row, problem } = this.#reader.read(id, records, undefined) as StoredRow;
    if (row === undefined) throw invalidRow(table.definition, problem!.issues);
    const stored = fieldsIn(records, this.#host.nowMs())?.all() ?? {};
    const issues: Issue[] = [];
    const fields: RecordEdit[] = [];
    const edits: Edit[] = [];
    for (const [column, fill] of empty) {
      try {
        const field = defaultEdit(column, fill(row, stored), issues);
        if (field === undefined) continue;
        fields.push(field);
        edits.push(editOf(map, field));
      } catch (error) {
        issues.push({ field: column.name, message: String(error) });
      }
    }
    if (issues.length > 0) throw invalidRow(table.definition, issues);
    checkEdits(this.#parts, 'update', id, fields);
    return edits;
  }
}

/** Returns undefined if there is nothing to store. Adds to `issues` if `computed` is invalid. */
function defaultEdit(column: Column, computed: unknown, issues: Issue[]): RecordEdit | undefined {
  if (computed instanceof Promise) {
    computed.catch(() => {});
    issues.push({ field: column.name, message: 'the function must be synchronous' });
    return undefined;
  }
  const value = computed === undefined ? undefined : inputFor(column, computed, undefined, issues);
  if (value === undefined) return undefined;
  return { field: column.storedName, type: 'register', op: 'set', value: value as Value, isDefault: true };
}
