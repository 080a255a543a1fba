/**
 * A collection over HTTP, for programs without a replica. It validates and decodes with the code of a store's
 * collection, and sends the resulting edits to a node, which applies them as one batch (src/api/http/routes/rows.ts).
 *
 * An update first reads the row, because its edits depend on what is shown. A change between the read and the write
 * merges like a concurrent change on another replica. Both requests are in one session, so the write never runs on a
 * node that has yet to receive the row.
 *
 * This file imports only types from the client, so a page that uses a store loads no client code.
 */
import { HearsayError } from '../../../crdts/error.ts';
import { Positions } from '../../../crdts/positions.ts';
import { editOf, type FieldEdit, ID, isId, isRecordEdit, refuseTakes } from '../../../crdts/row-layout.ts';
import type { RowOperation } from '../../api/client/batch.ts';
import type { ReadOptions, WriteOptions } from '../../api/client/places.ts';
import type { RemoteRows, RowWritten } from '../../api/client/rows.ts';
import type { Written } from '../../api/types/responses.ts';
import type { Definition } from './definition.ts';
import { idToInsert, insertEdits, invalidRow, updateEdits } from './edits.ts';
import type { Fields, Input, NumberName, Patch, Row } from './fields.ts';
import { followersOf, type Placed, type Placement, unknownRow, unordered } from './order.ts';
import { type Page, pageOf } from './page-cursor.ts';
import {
  type CountOptions,
  type PageOptions,
  planOf,
  planOfCount,
  planOfPage,
  planOfSum,
  type QueryOptions,
} from './query-plan.ts';
import { RemoteTable } from './remote-table.ts';
import type { Problem } from './rows.ts';
import { ExactSum } from './sum.ts';
import { warnOfUndefined } from './undefined-filter.ts';

/** A `Client`, one of its spaces, or a session. */
export interface Remote {
  readonly rows: RemoteRows;
}

export const isRemote = (owner: unknown): owner is Remote =>
  typeof (owner as Partial<Remote> | undefined)?.rows?.inSession === 'function';

/** A listing has no read quorum. */
type ListOptions = Omit<ReadOptions, 'r'>;

/** Created on first use, because some serverless runtimes allow no randomness while modules load. */
let positions: Positions | undefined;

const MISSING: RowWritten = Object.freeze({ dots: Object.freeze([]), isMissing: true });

/** The methods are bound, so they can be destructured. They reject like those of `Collection`, and with `ClientError`. */
export class RemoteCollection<F extends Fields> {
  readonly definition: Definition<F>;
  readonly #rows: RemoteRows;
  readonly #table: RemoteTable;

  /** Internal: use `collection`. */
  constructor(rows: RemoteRows, definition: Definition<F>) {
    this.definition = definition;
    this.#rows = rows;
    this.#table = new RemoteTable(definition);
  }

  /** Returns the row, or undefined if there is none. */
  readonly get = async (id: string, options?: ReadOptions): Promise<Row<F> | undefined> =>
    (await this.#table.get(this.#rows, id, options)) as Row<F> | undefined;

  /**
   * Returns the matching rows. It reads the collection in pages and filters here, so its cost grows with the
   * collection, unless the order is by id and there is a limit. It uses no index. The pages are not a snapshot.
   */
  readonly query = async (query: QueryOptions<F> = {}, options?: ListOptions): Promise<readonly Row<F>[]> => {
    warnOfUndefined(this.definition, query.where);
    const plan = planOf(this.definition, query as QueryOptions<Fields>);
    const found = await this.#table.query(this.#rows, plan, options);
    return Object.freeze(found.map(({ row }) => row as Row<F>));
  };

  /** Like `query`, with the cursor of the next page. Each page costs as much as a query. */
  readonly page = async (query: PageOptions<F>, options?: ListOptions): Promise<Page<Row<F>>> => {
    warnOfUndefined(this.definition, query?.where);
    const plan = planOfPage(this.definition, query as PageOptions<Fields>);
    return pageOf(await this.#table.query(this.#rows, plan, options), plan) as Page<Row<F>>;
  };

  /** Returns the number of matching rows. It reads the whole collection. */
  readonly count = async (query: CountOptions<F> = {}, options?: ListOptions): Promise<number> => {
    warnOfUndefined(this.definition, query.where);
    const plan = planOfCount(this.definition, query as CountOptions<Fields>);
    let count = 0;
    await this.#table.forEach(this.#rows, plan, options, () => count++);
    return count;
  };

  /** Returns the sum of a field over the matching rows, as `Collection.sum` does. It reads the whole collection. */
  readonly sum = async (name: NumberName<F>, query: CountOptions<F> = {}, options?: ListOptions): Promise<number> => {
    warnOfUndefined(this.definition, query.where);
    const plan = planOfSum(this.definition, name, query as CountOptions<Fields>);
    const sum = new ExactSum();
    await this.#table.forEach(this.#rows, plan, options, ({ row }) => sum.add(row[name]));
    return sum.get();
  };

  /** Returns the stored rows that do not fit the schema, by id. */
  readonly problems = (options?: ListOptions): Promise<readonly Problem[]> => this.#table.problems(this.#rows, options);

  /** Adds a row. With `idempotencyKey`, `values` needs an `id`, because a retry would generate another one. */
  readonly insert = async (
    values: Input<F>,
    { after, ...options }: Placement & WriteOptions = {},
  ): Promise<Written & { readonly id: string }> => {
    if (options.idempotencyKey !== undefined && !idToInsert(this.definition, values).isProvided)
      throw new HearsayError(
        'InvalidOption',
        'An insert with an idempotencyKey needs an id. Pass the same one each time.',
      );
    const { id, key, edits = [], positions: placed } = await this.toInsert(values, { after, ...waitOf(options) });
    return { ...(await this.#rows.insert(key, edits, { ...options, positions: placed })), id };
  };

  /** Validates a new row, and returns its insert as an operation for `client.batch`. It writes nothing. */
  readonly toInsert = async (
    values: Input<F>,
    { after, ...options }: Placement & ListOptions = {},
  ): Promise<RowOperation & { readonly id: string }> => {
    const { definition } = this;
    const { id } = idToInsert(definition, values);
    const edits = this.#checked(id, insertEdits(definition, this.#table.pathOf(id), values));
    if (after !== undefined && !definition.isOrdered) throw unordered(definition);
    const placed = definition.isOrdered
      ? this.#place(await this.#table.order(this.#rows, options), id, after).map((each) =>
          after === undefined ? { ...each, isDefault: true } : each,
        )
      : undefined;
    return { id, key: this.#table.keyOf(id), type: 'row', op: 'insert', edits, positions: placed };
  };

  /**
   * Reads the row, and returns its update as an operation for `client.batch`. It writes nothing, and does not see the
   * other operations of that batch. Throws `NotFound` if there is no such row.
   */
  readonly toUpdate = async (id: string, changes: Patch<F>, options?: ReadOptions): Promise<RowOperation> => {
    const target = await this.#table.target(this.#rows, id, options);
    if (!target.exists) throw new HearsayError('NotFound', `${this.definition.name} has no row ${id}.`, { id });
    const edits = this.#checked(id, updateEdits(this.definition, target, changes));
    return { id, key: this.#table.keyOf(id), type: 'row', op: 'update', edits };
  };

  /** Returns the delete of a row as an operation for `client.batch`. It writes nothing. Throws `InvalidRow` for an invalid id. */
  readonly toDelete = (id: string): RowOperation => {
    if (!isId(id)) throw invalidRow(this.definition, [{ field: ID, message: 'expected text without a slash' }]);
    return { id, key: this.#table.keyOf(id), type: 'row', op: 'delete' };
  };

  /**
   * Changes the given fields in one batch, as `Collection.update` does. If there is no such row, the result has `isMissing`,
   * but a take throws `SoldOut`.
   */
  readonly update = async (id: string, changes: Patch<F>, options: WriteOptions = {}): Promise<RowWritten> => {
    const rows = this.#rows.inSession();
    const target = await this.#table.target(rows, id, waitOf(options));
    const edits = this.#checked(id, updateEdits(this.definition, target, changes));
    // An earlier attempt may have left nothing to do. The node has its result.
    const mayBeRetry = options.idempotencyKey !== undefined && isId(id);
    if (!mayBeRetry && !target.exists) {
      refuseTakes(this.definition.name, id, edits);
      return MISSING;
    }
    if (!mayBeRetry && edits.length === 0) return { dots: [] };
    return rows.update(this.#table.keyOf(id), edits, options);
  };

  /** Moves a row in the manual order. It reads the positions of all rows, as does an insert into such a collection. */
  readonly move = async (id: string, { after, ...options }: Placement & WriteOptions): Promise<RowWritten> => {
    if (!this.definition.isOrdered) throw unordered(this.definition);
    const rows = this.#rows.inSession();
    const order = await this.#table.order(rows, waitOf(options));
    if (!order.some((each) => each.id === id)) return MISSING;
    if (after === id) return { dots: [] };
    return rows.update(this.#table.keyOf(id), [], { ...options, positions: this.#place(order, id, after) });
  };

  /** Deletes a row with all its fields, also those that the schema does not know. It wins over a concurrent update. */
  readonly delete = async (id: string, options?: WriteOptions): Promise<Written> =>
    isId(id) ? this.#rows.delete(this.#table.keyOf(id), options) : { dots: [] };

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
    const writer = (positions ??= new Positions(crypto.getRandomValues(new Uint8Array(8))));
    let { position } = left;
    return [id, ...followersOf(order, left, id)].map((each) => {
      position = writer.between(position === '' ? null : position, right);
      return { id: each, position };
    });
  }
}

const waitOf = ({ timeoutMs, signal }: WriteOptions): ListOptions => ({ timeoutMs, signal });
