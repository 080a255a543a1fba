/**
 * A collection over HTTP, for programs without a replica. It validates and decodes with the code of a store's
 * collection, and sends the resulting edits to a node, which applies them as one batch (src/api/http/routes/rows.ts).
 *
 * An update first reads the row, because its edits depend on what is shown. A change between the read and the write
 * merges like a concurrent change on another replica. Both requests are in one session, so the write never runs on a
 * node that has yet to receive the row.
 *
 * In the caller's own session, all requests of a write are one turn, so writes keep their order without being awaited.
 * Inside a turn, use only its `rows`: a request through `#rows` would wait for that turn to end.
 *
 * This file imports only types from the client, so a page that uses a store loads no client code.
 */
import { Opaque } from '../../../../crdts/handles/opaque.ts';
import { hasCode, HearsayError } from '../../../../crdts/errors/error.ts';
import { Positions } from '../../../../crdts/lists/positions.ts';
import { editOf, type FieldEdit, isId, isRecordEdit, refuseTakes } from '../../../../crdts/rows/row-layout.ts';
import type { Written } from '../../../api/types/responses.ts';
import { withOwnSignal } from '../../../platform/system/abort.ts';
import { checkedIds, forceIn, newestFirst, type PurgeOptions } from '../writing/trash.ts';
import { sendInGroups } from '../../../api/text/purge-groups.ts';
import { notInTrash } from '../../../core/schema/deleting.ts';
import { type Definition, type Reference } from '../schema/definition.ts';
import { checkIsText, idToInsert, insertEdits, invalidId, noRow, type Target, updateEdits } from '../writing/edits.ts';
import { unlessAborted } from '../../../platform/system/abort.ts';
import { changesSince } from '../writing/whole-rows.ts';
import type { Fields, Input, NumberName, Patch, Row, UniqueName } from '../schema/fields.ts';
import { type Include, type Including, type Nothing, plansOfInclude, type RowWith } from '../queries/include.ts';
import { afterIn, followersOf, type Placed, type Placement, unknownRow, unordered } from '../writing/order.ts';
import { type Page, pageOf } from '../queries/page-cursor.ts';
import {
  type CountOptions,
  type PageOptions,
  planOf,
  planOfCount,
  planOfPage,
  planOfSum,
  type QueryOptions,
  checkIsOptions,
} from '../queries/query-plan.ts';
import { canHave } from '../relations/relations.ts';
import { RemoteRelations } from './remote-relations.ts';
import { RemoteTable } from './remote-table.ts';
import { snapshotOfOptions, snapshotOfRow } from './snapshot.ts';
import type { Problem, TrashedRow } from '../reading/rows.ts';
import { ExactSum } from '../queries/sum.ts';
import type { Duplicate } from '../relations/unique.ts';
import { checkNumber } from '../../../../crdts/handles/interface-number.ts';
import type {
  BatchOperation,
  RowOperation,
  ReadOptions,
  WriteOptions,
  RemoteRows,
  RowWritten,
} from '../../../api/client/index.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { isCascading } from '../../../core/schema/row-state.ts';

/** Resolves once the updates from the copies of a row have ended, by `Origin.saved`. */
const lastSaves = new WeakMap<object, Promise<void>>();

/** A `Client`, one of its spaces, or a session. */
export interface Remote {
  readonly rows: RemoteRows;
}

/** Throws `VersionMismatch` for a client from a copy of hearsay with another interface. */
export function isRemote(owner: unknown): owner is Remote {
  const rows = (owner as Partial<Remote> | undefined)?.rows;
  if (typeof rows?.inSession !== 'function') return false;
  checkNumber(rows, 'The client');
  return true;
}

/** A listing has no read quorum. */
type ListOptions = Omit<ReadOptions, 'r'>;

interface InBatch {
  /** The operations that come before this one in its batch. References and unique values are checked with their rows. */
  readonly earlier?: readonly BatchOperation[] | undefined;
}

/** A validated row that has not been compared with the stored ones. */
interface NewRow {
  readonly id: string;
  /** Whether the caller chose the id. */
  readonly isProvided: boolean;
  readonly edits: readonly FieldEdit[];
}

/** The tables of each client, space or session. An included row has the same values as in its own collection. */
const tables = new WeakMap<RemoteRows, WeakMap<Definition, RemoteTable>>();

function tableOf(rows: RemoteRows, definition: Definition): RemoteTable {
  const known = tables.get(rows) ?? new WeakMap<Definition, RemoteTable>();
  if (!known.has(definition)) tables.set(rows, known.set(definition, new RemoteTable(definition)));
  return known.get(definition)!;
}

/** Created on first use, because some serverless runtimes allow no randomness while modules load. `testApp` resets it. */
export const remotePositions: { writer: Positions | undefined } = { writer: undefined };

const MISSING: RowWritten = Object.freeze({ dots: Object.freeze([]), isMissing: true });

/** The methods are bound, so they can be destructured. They reject like those of `Collection`, and with `ClientError`. */
export class RemoteCollection<F extends Fields> extends Opaque {
  readonly definition: Definition<F>;
  readonly #rows: RemoteRows;
  readonly #table: RemoteTable;

  /** Internal: use `collection`. */
  constructor(rows: RemoteRows, definition: Definition<F>) {
    super();
    this.definition = definition;
    this.#rows = rows;
    this.#table = tableOf(rows, definition);
  }

  /** Returns the row, or undefined if there is none. */
  readonly get = async (id: string, options?: ReadOptions): Promise<Row<F> | undefined> => {
    const row = await this.#table.get(this.#rows, id, options);
    this.#table.noteShown([row]);
    return row as Row<F> | undefined;
  };

  /** Returns the row that has this value in a unique field or group, as `Collection.getBy` does. Throws `InvalidOption`. */
  readonly getBy: {
    (values: Partial<Row<F>>, options?: ListOptions): Promise<Row<F> | undefined>;
    <Name extends UniqueName<F>>(
      name: Name,
      value: Row<F>[Name & keyof Row<F>],
      options?: ListOptions,
    ): Promise<Row<F> | undefined>;
  } = async (by: string | Partial<Row<F>>, second?: unknown, third?: ListOptions) => {
    const [values, options] = typeof by === 'string' ? [{ [by]: second }, third] : [by, second as ListOptions];
    const [row] = await this.#relations(options).claimantsOf(this.definition, values);
    this.#table.noteShown([row]);
    return row as Row<F> | undefined;
  };

  /**
   * Returns the matching rows. It uses an index if the member's write rules have the same definition. Otherwise it reads the
   * collection in pages and filters here. The result is not a snapshot.
   */
  readonly query = async <I extends Include = Nothing>(
    query: QueryOptions<F> & Including<I> = {},
    options?: ListOptions,
  ): Promise<readonly RowWith<F, I>[]> => {
    checkIsOptions(query);
    const { include = {}, ...rest } = query;
    const [plan, includes] = [
      planOf(this.definition, rest as QueryOptions<Fields>),
      plansOfInclude(this.definition, include),
    ];
    const rows = (await this.#table.query(this.#rows, plan, options)).map(({ row }) => row);
    this.#table.noteShown(rows);
    return (await this.#relations(options).attach(rows, includes)) as readonly RowWith<F, I>[];
  };

  /** Like `query`, with the cursor of the next page. Each page costs as much as a query. */
  readonly page = async <I extends Include = Nothing>(
    query: PageOptions<F> & Including<I>,
    options?: ListOptions,
  ): Promise<Page<RowWith<F, I>>> => {
    const { include = {}, ...rest } = query ?? {};
    const [plan, includes] = [
      planOfPage(this.definition, rest as PageOptions<Fields>),
      plansOfInclude(this.definition, include),
    ];
    const { rows, next } = pageOf(await this.#table.query(this.#rows, plan, options), plan);
    this.#table.noteShown(rows);
    return Object.freeze({ rows: await this.#relations(options).attach(rows, includes), next }) as Page<RowWith<F, I>>;
  };

  /** Returns the number of matching rows. It reads like `query`, but no rows if an index decides the filter. */
  readonly count = async (query: CountOptions<F> = {}, options?: ListOptions): Promise<number> => {
    checkIsOptions(query);
    const plan = planOfCount(this.definition, query as CountOptions<Fields>);
    let count = 0;
    await this.#table.forEach(this.#rows, plan, options, () => count++);
    return count;
  };

  /** Returns the sum of a field over the matching rows, as `Collection.sum` does. It reads like `count`. */
  readonly sum = async (name: NumberName<F>, query: CountOptions<F> = {}, options?: ListOptions): Promise<number> => {
    checkIsOptions(query);
    const plan = planOfSum(this.definition, name, query as CountOptions<Fields>);
    const sum = new ExactSum();
    await this.#table.forEach(this.#rows, plan, options, ({ row }) => sum.add(row[name]));
    return sum.get();
  };

  /** Returns the stored rows that do not fit the schema, by id. */
  readonly problems = (options?: ListOptions): Promise<readonly Problem[]> => this.#table.problems(this.#rows, options);

  /** Returns the rows whose unique value a row with a lower id has too, as `Collection.duplicates` does. */
  readonly duplicates = async (options?: ListOptions): Promise<readonly Duplicate<Row<F>>[]> =>
    (await this.#relations(options).duplicates(this.definition)) as readonly Duplicate<Row<F>>[];

  /** Returns the rows in the trash, the latest delete first, as `Collection.trashed` does. */
  readonly trashed = async (options?: ListOptions): Promise<readonly TrashedRow<Row<F>>[]> => {
    const found = await this.#table.trashed(this.#rows, options);
    found.sort(newestFirst);
    return Object.freeze(found) as readonly TrashedRow<Row<F>>[];
  };

  /** Adds a row. With `idempotencyKey`, `values` needs an `id`, because a retry would generate another one. */
  readonly insert = async (
    values: Input<F>,
    options: Placement & WriteOptions = {},
  ): Promise<Written & { readonly id: string }> => {
    const after = afterIn(options);
    const copied = snapshotOfOptions(options);
    if (options.idempotencyKey !== undefined && !idToInsert(this.definition, values).isProvided)
      throw new HearsayError(
        'InvalidOption',
        'An insert with an idempotencyKey needs an id. Pass the same one each time.',
      );
    const row = this.#newRow(values);
    return this.#rows.asOneCall(async (turn) => {
      // The node that writes must have the rows that this one refers to.
      const rows = this.definition.references.length > 0 ? turn.inSession() : turn;
      const { key, positions: placed } = await this.#toInsert(rows, row, { after, ...waitOf(copied) });
      return { ...(await rows.insert(key, row.edits, { ...copied, positions: placed })), id: row.id };
    }, copied.signal);
  };

  /** Validates a new row, and returns its insert as an operation for `client.batch`. It writes nothing. */
  readonly toInsert = async (
    values: Input<F>,
    options: Placement & InBatch & ListOptions = {},
  ): Promise<RowOperation & { readonly id: string }> =>
    this.#toInsert(this.#rows, this.#newRow(values), { ...withOwnSignal(options), after: afterIn(options) });

  #newRow(values: Input<F>): NewRow {
    const { id, isProvided } = idToInsert(this.definition, values);
    const edits = this.#checked(id, insertEdits(this.definition, this.#table.pathOf(id), snapshotOfRow(values)));
    return { id, isProvided, edits };
  }

  async #toInsert(
    rows: RemoteRows,
    { id, isProvided, edits }: NewRow,
    { after, earlier, ...options }: Placement & InBatch & ListOptions,
  ): Promise<RowOperation & { readonly id: string }> {
    const { definition } = this;
    try {
      await this.#relations(options, rows).check('insert', definition, id, edits, earlier);
    } catch (error) {
      // If the row exists, the node answers with `RowExists`, or with the result of an earlier attempt.
      const mayExist = isProvided && earlier === undefined && hasCode(error, ['InvalidRow']);
      if (!mayExist || !(await this.#table.target(rows, id, options, {})).exists) throw error;
    }
    if (after !== undefined && !definition.isOrdered) throw unordered(definition);
    const placed = definition.isOrdered
      ? this.#place(await this.#table.order(rows, after, options), id, after).map((each) =>
          after === undefined ? { ...each, isDefault: true } : each,
        )
      : undefined;
    return { id, key: this.#table.keyOf(id), type: 'row', op: 'insert', edits, positions: placed };
  }

  /**
   * Reads the row, and returns its update as an operation for `client.batch`. It writes nothing, and does not see the
   * changes of that batch to the row. Throws `NotFound` if there is no such row.
   */
  readonly toUpdate = async (
    id: string,
    changes: Patch<F>,
    options: InBatch & ReadOptions = {},
  ): Promise<RowOperation> => {
    const { earlier, ...read } = withOwnSignal(options);
    const patch = snapshotOfRow(changes);
    const origin = this.#table.originOf(id, patch);
    const target = await this.#table.target(this.#rows, id, read, origin ? undefined : patch);
    if (!target.exists) throw noRow(this.definition, id);
    const edits = this.#checked(
      id,
      updateEdits(this.definition, target, changesSince(this.definition, target, origin, patch)),
    );
    await this.#relations(waitOf(read)).check('update', this.definition, id, edits, earlier);
    return { id, key: this.#table.keyOf(id), type: 'row', op: 'update', edits };
  };

  /** Returns the delete of a row as an operation for `client.batch`. It writes nothing. Throws `InvalidRow` for an invalid id. */
  readonly toDelete = (id: string): RowOperation => {
    if (!isId(id)) throw invalidId(this.definition);
    const { trash, referrers, documents, files } = this.definition;
    // The two differ only on a member of 0.6.0.
    const operation = this.#operation(trash === undefined ? 'delete' : 'trash', id);
    const isPlain = trash === undefined && referrers.length + documents.length + files.length === 0;
    return isPlain ? operation : { ...operation, outline: outlineFrom(this.definition) };
  };

  /** Like `toDelete`, as a list. It is empty if the id is empty or has a slash. */
  readonly toCascade = async (id: string, _options?: ListOptions): Promise<BatchOperation[]> => {
    checkIsText(this.definition, id);
    return isId(id) ? [this.toDelete(id)] : [];
  };

  /**
   * Changes the given fields in one batch, as `Collection.update` does. Throws `NotFound` if there is no such row, also for
   * one in the trash. A take throws `SoldOut` instead.
   */
  readonly update = async (id: string, changes: Patch<F>, options: WriteOptions = {}): Promise<RowWritten> => {
    const patch = snapshotOfRow(changes);
    const origin = this.#table.originOf(id, patch);
    const earlier = origin && lastSaves.get(origin.saved);
    const saving = this.#inOneSession(options, async (rows, copied) => {
      // The second save of a double click must know what the first has written.
      if (earlier !== undefined) await unlessAborted(earlier, copied.signal);
      const target = await this.#table.target(rows, id, waitOf(copied), origin ? undefined : patch);
      const changed = changesSince(this.definition, target, origin, patch);
      const written = await this.#update(rows, target, changed, copied);
      this.#table.origins.noteSaved(id, origin, patch, Object.keys(changed));
      return written;
    });
    if (origin !== undefined)
      lastSaves.set(
        origin.saved,
        Promise.allSettled([earlier, saving]).then(() => {}),
      );
    return saving;
  };

  async #update(
    rows: RemoteRows,
    target: Target & { readonly exists: boolean },
    changes: object,
    options: WriteOptions,
  ): Promise<RowWritten> {
    const { id } = target;
    const edits = this.#checked(id, updateEdits(this.definition, target, changes));
    // An earlier attempt may have left nothing to do. The node has its result.
    const mayBeRetry = options.idempotencyKey !== undefined && isId(id);
    if (!mayBeRetry && !target.exists) {
      refuseTakes(this.definition.name, id, edits);
      throw noRow(this.definition, id);
    }
    // With `w`, the node waits until the stored values have reached the quorum.
    if (!mayBeRetry && edits.length === 0 && options.w === undefined) return { dots: [] };
    if (target.exists) await this.#relations(waitOf(options), rows).check('update', this.definition, id, edits);
    const written = await rows.update(this.#table.keyOf(id), edits, options);
    if (written.isMissing) throw noRow(this.definition, id);
    return written;
  }

  /** Moves a row in the manual order. Without an index, it reads the positions of all rows, and so does an insert into such a collection. */
  readonly move = async (id: string, options: Placement & WriteOptions): Promise<RowWritten> => {
    checkIsText(this.definition, id);
    const after = afterIn(options);
    if (!this.definition.isOrdered) throw unordered(this.definition);
    return this.#inOneSession(options, async (rows, copied) => {
      if (!canHave(this.definition, id) || !(await this.#table.target(rows, id, waitOf(copied), {})).exists)
        return MISSING;
      if (after === id) return { dots: [] };
      const order = await this.#table.order(rows, after, waitOf(copied));
      return rows.update(this.#table.keyOf(id), [], { ...copied, positions: this.#place(order, id, after) });
    });
  };

  /** Deletes a row with its cascade, as `Collection.delete` does. It hides what the member has, and `restore` brings that back. */
  readonly delete = async (id: string, options: WriteOptions = {}): Promise<Written> => {
    checkIsText(this.definition, id);
    if (!isId(id)) return { dots: [] };
    const operation = this.toDelete(id);
    if (operation.outline === undefined) return this.#rows.delete(operation.key, options);
    return this.#rows.batch([operation], options);
  };

  /** Takes a row out of the trash, as `Collection.restore` does. Throws `NotFound` if it was purged, and `InvalidRow`. */
  readonly restore = async (id: string, options: WriteOptions = {}): Promise<Written> => {
    try {
      if (canHave(this.definition, id)) return await this.#rows.batch([this.#operation('restore', id)], options);
    } catch (error) {
      // The node's message is about an operation of a batch.
      if (!hasCode(error, ['NotFound'])) throw error;
    }
    throw notInTrash(this.definition.name, id);
  };

  /** Erases a deleted row, as `Collection.purge` does. It does nothing to any other row. Throws `InvalidOption`. */
  readonly purge = async (id: string, options: WriteOptions & PurgeOptions = {}): Promise<Written> => {
    checkIsText(this.definition, id);
    const force = forceIn({ force: options.force });
    return canHave(this.definition, id) ? this.#purge([id], force, snapshotOfOptions(options)) : { dots: [] };
  };

  /**
   * Purges many rows, with one request for up to 100. The first error ends it, and the earlier requests stand. It is safe to
   * repeat. Throws `InvalidOption`.
   */
  readonly purgeMany = async (
    ids: readonly string[],
    options: Omit<WriteOptions, 'operationId'> & PurgeOptions = {},
  ): Promise<Written[]> => {
    const possible = checkedIds(ids).filter((id) => canHave(this.definition, id));
    const [force, shared] = [forceIn({ force: options.force }), snapshotOfOptions(options)];
    return sendInGroups(possible, (group) => this.#purge(group, force, shared));
  };

  #purge(ids: readonly string[], force: boolean, options: WriteOptions): Promise<Written> {
    const { documents, files, referrers } = this.definition;
    const dependents = { documents, files, hasReferrers: referrers.length > 0 };
    const forced = force && { force, ...(referrers.length > 0 && { outline: outlineFrom(this.definition) }) };
    return this.#rows.batch(
      ids.map((id) => ({ ...this.#operation('purge', id), dependents, ...forced })),
      options,
    );
  }

  /** Runs the reads and the write of one call: in a new session, or as one turn of the caller's. */
  #inOneSession<Result>(
    given: WriteOptions,
    work: (rows: RemoteRows, options: WriteOptions) => Promise<Result>,
  ): Promise<Result> {
    const options = snapshotOfOptions(given);
    return this.#rows.asOneCall((turn) => work(turn.inSession(), options), options.signal);
  }

  #operation(op: RowOperation['op'], id: string): RowOperation {
    return { id, key: this.#table.keyOf(id), type: 'row', op };
  }

  #relations(options: ListOptions | undefined, rows = this.#rows): RemoteRelations {
    return new RemoteRelations(rows, (definition) => tableOf(this.#rows, definition), options);
  }

  /** Throws what a store throws for a value that cannot be stored, before anything is sent. */
  #checked(id: string, edits: readonly FieldEdit[]): readonly FieldEdit[] {
    const map = this.#table.pathOf(id);
    for (const edit of edits.filter(isRecordEdit)) editOf(map, edit);
    return edits;
  }

  #place(order: readonly Placed[], id: string, after: Placement['after']): Placed[] {
    const start = { id: '', position: '' };
    const left =
      after === undefined ? (order.at(-1) ?? start) : after === null ? start : order.find((each) => each.id === after);
    if (left === undefined) throw unknownRow(this.definition, after as string);
    const right = order.find(({ position }) => position > left.position)?.position ?? null;
    const writer = (remotePositions.writer ??= new Positions(crypto.getRandomValues(new Uint8Array(8))));
    let { position } = left;
    return [id, ...followersOf(order, left, id)].map((each) => {
      position = writer.between(position === '' ? null : position, right);
      return { id: each, position };
    });
  }
}

/** Returns the collections that the delete of a row may change. Only the references that it follows are listed. */
function outlineFrom(root: Definition): NonNullable<RowOperation['outline']> {
  const deleted = new Set([root]);
  const references = new Map<Definition, Reference[]>([[root, []]]);
  for (const parent of deleted)
    for (const reference of parent.referrers) {
      addToGroup(references, reference.child, reference);
      if (isCascading(reference)) deleted.add(reference.child);
    }
  return Array.from(references, ([{ name, trash, documents, files }, followed]) => ({
    name,
    retentionMs: trash?.retentionMs,
    documents,
    files,
    references: followed.map(({ column, parent, onDelete }) => ({
      field: column.storedName,
      collection: parent.name,
      onDelete,
    })),
  }));
}

const waitOf = ({ timeoutMs, signal }: ListOptions): ListOptions => ({ timeoutMs, signal });
