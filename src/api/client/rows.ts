/**
 * Maps with the types of their fields, and atomic writes of rows. It knows no schema: `collection(client, definition)`
 * of `hearsay/collections` adds that.
 *
 * An app may bundle `hearsay/collections` and import the client from a node (`/hearsay/client.js`). So `RemoteRows` is part
 * of the numbered interface.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { checkRequestOptions } from '../../../crdts/handles/misplaced-options.ts';
import type { FieldEdit } from '../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { withOwnSignal } from '../../platform/system/abort.ts';
import { type BatchOperation, type RowOperation, sendBatch } from './batch.ts';
import { ClientError, keySegment } from './http.ts';
import { fromAnswer, type Json } from '../http/json.ts';
import { bodyEncoder } from './body.ts';
import type { IndexAnswer, IndexRequest } from '../types/api-indexes.ts';
import type { Page, TypeName, Written } from '../types/responses.ts';
import { type DeleteOptions, type ReadOptions, RemotePlace, write, type WriteOptions } from './places.ts';
import { type Requests } from './requests.ts';
import { numbered } from '../../../crdts/handles/interface-number.ts';

export interface ListedRow {
  readonly key: string;
  /** One item per field and type. */
  readonly fields: readonly RowField[];
  /** The map has more fields than one response can hold. */
  readonly isTruncated?: true;
  /** The map has a corrupt record, so its fields are unknown. */
  readonly isDamaged?: true;
}

export interface RowField<V = Value> {
  readonly field: string;
  readonly type: TypeName;
  /** Present for a stock. Its type is `map`, and its value is the amount. */
  readonly kinds?: readonly 'stock'[];
  /** Absent if it is too large for one response. See `RemoteRows.whole`. */
  readonly value?: V;
  /** The register has concurrent values. */
  readonly hasConflict?: true;
}

export interface RowReadOptions extends ReadOptions {
  /** The fields to read. Default: all. */
  readonly fields?: readonly string[] | undefined;
}

export interface RowPageOptions extends Omit<RowReadOptions, 'r'> {
  readonly after?: string | undefined;
  /** The number of keys that the first page covers, 1–1,000. Default, and for later pages: 1,000. */
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
  /** Leaves out keys that have a slash after the prefix. */
  readonly isShallow?: boolean | undefined;
  /** The rows in the trash instead, each with the time of its delete in `~trashed`. */
  readonly isTrashed?: boolean | undefined;
}

export interface RowWriteOptions extends WriteOptions, Pick<RowOperation, 'positions'> {}

export interface RowWritten extends Written {
  /** There is no such row, so nothing was written. */
  readonly isMissing?: true;
}

type JsonRow = Omit<ListedRow, 'fields'> & { readonly fields: readonly RowField<Json>[] };

const PAGE_LIMIT_MAX = 1_000;

export class RemoteRows {
  static {
    numbered(this.prototype, 'The client', 'inOneTurn');
  }

  readonly #requests: Requests;
  readonly #inSession: () => Requests;

  /** Internal. `inSession` returns a new session, or `requests` if that is one. */
  constructor(requests: Requests, inSession: () => Requests) {
    this.#requests = requests;
    this.#inSession = inSession;
  }

  /** Returns the same rows in a session, so that a write runs on a node that has what was read before it. */
  inSession(): RemoteRows {
    const requests = this.#inSession();
    return new RemoteRows(requests, () => requests);
  }

  /** Internal: runs `work` as one call, if these rows are a session's. `work` must use only the rows that it is given. */
  asOneCall<Result>(work: (rows: RemoteRows) => Promise<Result>, signal?: AbortSignal): Promise<Result> {
    const rowsIn = (turn: Requests): RemoteRows => (turn === this.#requests ? this : new RemoteRows(turn, () => turn));
    return this.#requests.inOneTurn((turn) => work(rowsIn(turn)), signal);
  }

  /** Returns the map under `key`. It has no fields if there is none. */
  async get(key: string, { fields, r, timeoutMs, signal }: RowReadOptions = {}): Promise<ListedRow> {
    const options = { query: { field: fields, r, timeoutMs }, waitMs: timeoutMs, signal };
    return rowOf(await this.#requests.ask<JsonRow>('GET', pathOf(key), options));
  }

  /** Yields the maps under `prefix`, in the order of their keys. A page may be empty and still have a `next`. */
  async *pages(prefix = '', options: RowPageOptions = {}): AsyncGenerator<Page<ListedRow>, void> {
    const { fields, reverse, isShallow, isTrashed: trashed, timeoutMs, signal } = options;
    for (let { after, limit = PAGE_LIMIT_MAX } = options; ; limit = PAGE_LIMIT_MAX) {
      const query = { prefix, shallow: isShallow, trashed, field: fields, after, limit, reverse, timeoutMs };
      const page = await this.#requests.ask<Page<JsonRow>>('GET', '/v1/rows', { query, waitMs: timeoutMs, signal });
      yield { items: page.items.map(rowOf), next: page.next };
      if (page.next === null) return;
      after = page.next;
    }
  }

  /** Internal: returns the map under each key, or undefined if the caller may not read it. */
  async several(keys: readonly string[], options: RowReadOptions = {}): Promise<(ListedRow | undefined)[]> {
    const { fields, timeoutMs, signal } = options;
    const found: (ListedRow | undefined)[] = [];
    while (found.length < keys.length) {
      const body = { keys: keys.slice(found.length, found.length + PAGE_LIMIT_MAX) };
      const request = { query: { field: fields, timeoutMs }, body, waitMs: timeoutMs, signal };
      const { items } = await this.#requests.ask<{ items: (JsonRow | null)[] }>('POST', '/v1/rows', request);
      if (items.length === 0)
        throw new ClientError('AnswerInvalid', 'The response has no rows. Is this a hearsay node?');
      for (const item of items) found.push(item === null ? undefined : rowOf(item));
    }
    return found;
  }

  /** Internal: reads entries of a collection's indexes. Returns undefined if the node cannot answer from those. */
  async index(
    prefix: string,
    body: IndexRequest,
    { timeoutMs, signal }: ReadOptions = {},
  ): Promise<IndexAnswer | undefined> {
    try {
      const request = { query: { prefix, timeoutMs }, body, waitMs: timeoutMs, signal };
      return (await this.#requests.ask<{ index?: IndexAnswer }>('POST', '/v1/index', request)).index;
    } catch (error) {
      if (hasCode(error, ['BodyTooLarge'])) return undefined;
      throw error;
    }
  }

  /** Internal: like the client's `batch`. */
  batch(operations: readonly BatchOperation[], options?: WriteOptions): Promise<Written> {
    return sendBatch(this.#requests, operations, options);
  }

  /** Fetches the registers and sets that were too large for the row's response. */
  async whole(row: ListedRow, { timeoutMs, signal }: ReadOptions = {}): Promise<ListedRow> {
    const fields: RowField[] = [];
    for (const each of row.fields) {
      const place = new RemotePlace(this.#requests, row.key, [each.field]);
      if (each.value === undefined && each.type === 'register') {
        const value = await place.register().get({ timeoutMs, signal });
        if (value !== undefined) fields.push({ ...each, value });
      } else if (each.value === undefined && each.type === 'set') {
        const value: Value[] = [];
        for await (const element of place.set().values({ timeoutMs, signal })) value.push(element);
        fields.push({ ...each, value });
      } else fields.push(each);
    }
    return { ...row, fields };
  }

  /** Creates a row, whose id is the end of `key`. Throws `RowExists`. */
  async insert(key: string, edits: readonly FieldEdit[], options?: RowWriteOptions): Promise<Written> {
    checkRequestOptions(options ?? {}, ['positions']);
    // The caller may change its arguments while the call waits for its turn.
    const positions = options?.positions?.map((each) => ({ ...each }));
    return writeRow(this.#requests, 'insert', key, jsonOfEdits(edits), { ...withOwnSignal(options), positions });
  }

  /** Applies the edits in one batch, unless the row does not exist. */
  async update(key: string, edits: readonly FieldEdit[], options?: RowWriteOptions): Promise<RowWritten> {
    checkRequestOptions(options ?? {}, ['positions']);
    return writeRow(this.#requests, 'update', key, jsonOfEdits(edits), options);
  }

  /** Moves a row to the trash, with as much of its cascade as the node knows. Does nothing if there is no such row. */
  async delete(key: string, options?: DeleteOptions): Promise<Written> {
    if (options?.cascade) return new RemotePlace(this.#requests, key).map().clear(options);
    return write(this.#requests, { key, fields: [] }, 'DELETE', options, { type: 'map', row: true });
  }
}

function jsonOfEdits(edits: readonly FieldEdit[]): object[] {
  const encode = bodyEncoder();
  return edits.map(({ value, ...edit }) => (value === undefined ? edit : { ...edit, value: encode(value) }));
}

function writeRow(
  requests: Requests,
  op: 'insert' | 'update',
  key: string,
  edits: readonly object[],
  { positions, w, sloppy, timeoutMs, idempotencyKey, signal }: RowWriteOptions = {},
): Promise<RowWritten> {
  return requests.ask<RowWritten>('POST', pathOf(key), {
    query: { w, sloppy, timeoutMs },
    headers: idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey },
    body: { op, edits, positions },
    waitMs: timeoutMs,
    signal,
  });
}

const pathOf = (key: string): string => `/v1/rows/${keySegment(key)}`;

const rowOf = ({ fields, ...row }: JsonRow): ListedRow => ({
  ...row,
  fields: fields.map(({ value, ...field }) => (value === undefined ? field : { ...field, value: fromAnswer(value) })),
});
