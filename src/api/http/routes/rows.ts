/**
 * The routes behind a client's collections. The client applies its schema, and the node checks the edits against the published
 * one. The test for the row's existence and the write are one synchronous step, and the write is one batch.
 */
import { PATH_BYTES_MAX } from '../../../../crdts/encoding/path.ts';
import { Place } from '../../../../crdts/handles/handles.ts';
import { isStockEdit, refuseTakes } from '../../../../crdts/rows/row-layout.ts';
import { Refusal } from '../../../core/quorum/operations.ts';
import { INDEX_ENTRIES_MAX, INDEX_RANGES_MAX, type IndexRequest } from '../../types/api-indexes.ts';
import type { Written } from '../../types/hosts.ts';
import type { ApiView } from '../../types/api-store.ts';
import { CONTENT_PARAMETERS, PAGE_PARAMETERS } from '../data/listing.ts';
import { listRows, readRow, readRows } from '../data/rows/reading.ts';
import {
  EDITS,
  editsOf,
  MISSING,
  POSITIONS,
  type RowWrite,
  rowWriteOf,
  writeEdits,
  writeRow,
} from '../data/rows/writing.ts';
import { SHORTAGE_CODES } from '../data/stocks.ts';
import { TYPE, VALUE } from '../data/values.ts';
import { CHECK_CODES, Writer } from '../data/writer.ts';
import {
  DEMAND_CODES,
  OPERATION_HEADER,
  orEarlierAttempt,
  READ_HEADERS,
  READ_PARAMETERS,
  reading,
  SESSION_ANSWER,
  TIMEOUT_PARAMETER,
  WRITE_HEADERS,
  WRITE_PARAMETERS,
  writing,
} from '../consistency-options.ts';
import { type Answer, type Body, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, ID as NODE_ID, integer, list, object, oneOf, orNull, type Schema, TEXT } from '../schema.ts';
import { pageOf, receiptOf, VALUE_CODES, WARNINGS, WRITE_CODES } from './keys.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';

const FIELD = { field: { schema: list(TEXT), description: 'Only this field. Repeat it for several. Default: all.' } };

const ROW = object(
  {
    key: TEXT,
    fields: list(
      object({ field: TEXT, type: TYPE, 'kinds?': list(oneOf('stock')), 'value?': VALUE, 'hasConflict?': BOOLEAN }),
    ),
    'isTruncated?': BOOLEAN,
    'isDamaged?': BOOLEAN,
  },
  {
    title: 'Row',
    description:
      'A map, with one item per field and type. A stock is a `map` with `kinds`. A value that is too large is left out.',
  },
);

const KEYS_MAX = 1_000;

/** A store may refuse a longer bound. */
const INDEX_KEY: Schema = { ...TEXT, maxLength: 1_600, pattern: '^[\\u0000-\\u00ff]*$' };

const READ_CODES = [...DEMAND_CODES, 'InvalidValue', 'OutsideInterests', 'PathTooLong', 'RecordDamaged'];

/** The errors that an earlier attempt of the same write can cause. */
const STATE_CODES = ['NotFound', 'RowExists', ...CHECK_CODES];

export const ROW_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/rows',
    /**
     * The row routes serve [a client's collections](docs/backend/CLIENT.md#collections). A row is the map under
     * `<collection>/<id>`. Names and values are the stored ones.
     *
     * Here `field` selects fields of the row, and does not nest. `limit` counts keys of every type, so a page may be
     * empty and still have a `next`. Beyond 10,000 records or 8 MiB per map, values are left out: read them from
     * `/v1/keys`. A map with over 10,000 fields has `isTruncated`, and a corrupt one `isDamaged`.
     */
    summary: 'List a page of maps, with the type and value of each field',
    needs: 'read',
    query: {
      prefix: { schema: TEXT, description: 'Only keys that begin with this prefix.' },
      shallow: { schema: BOOLEAN, description: 'Leave out keys that have a slash after the prefix.' },
      trashed: {
        schema: BOOLEAN,
        description: 'The rows in the trash instead, each with the time of its delete in `~trashed`.',
      },
      ...FIELD,
      ...PAGE_PARAMETERS,
      reverse: CONTENT_PARAMETERS.reverse,
      ...TIMEOUT_PARAMETER,
    },
    headers: READ_HEADERS,
    answer: json(pageOf(ROW), SESSION_ANSWER),
    codes: READ_CODES,
    handle: (call) => reading(call, '', () => listRows({ ...call, signal: call.signal() })),
  },
  {
    method: 'POST',
    path: '/v1/rows',
    /**
     * `items` has one item for each key, in order. It is null if the caller may not read the key, or the node does not hold it.
     * A response that exceeds 1 MiB ends early: ask again for the other keys.
     */
    summary: 'Read several maps by key',
    needs: 'read',
    query: { ...FIELD, ...TIMEOUT_PARAMETER },
    headers: READ_HEADERS,
    body: object({ keys: list(TEXT, { maxItems: KEYS_MAX }) }, { examples: [{ keys: ['tasks/1', 'tasks/2'] }] }),
    adviceFor: (body) => ('keys' in body ? undefined : `This route only reads. ${howToPut(body, '')}`),
    answer: json(object({ items: list(orNull(ROW)) }), SESSION_ANSWER),
    codes: READ_CODES,
    handle: (call) =>
      reading(call, '', () => readRows({ ...call, signal: call.signal() }, call.body['keys'] as string[])),
  },
  {
    method: 'POST',
    path: '/v1/index',
    /**
     * `hearsay/client` uses it for queries. The signature and the entries are internal to `hearsay/collections`.
     *
     * `index` is absent unless the member's write rules have a collection with this signature, its indexes are built, and
     * the request stays within [the limits](docs/reference/LIMITS.md#indexes). Then read the rows from `GET /v1/rows`.
     */
    summary: 'Read entries of the indexes of a collection',
    needs: 'read',
    query: { prefix: { schema: TEXT, description: 'The name of the collection, and a slash.' }, ...TIMEOUT_PARAMETER },
    headers: READ_HEADERS,
    body: object(
      {
        signature: TEXT,
        ranges: list(object({ start: INDEX_KEY, end: INDEX_KEY }), { maxItems: INDEX_RANGES_MAX }),
        'words?': object({
          prefixes: list({ ...TEXT, maxLength: 100 }, { maxItems: 100 }),
          'from?': { ...TEXT, maxLength: PATH_BYTES_MAX },
        }),
        reverse: BOOLEAN,
        limit: integer(1, INDEX_ENTRIES_MAX + 1),
      },
      { examples: [{ signature: '1,2', ranges: [], reverse: false, limit: 50 }] },
    ),
    answer: json(
      object({
        'index?': object({
          entries: list(list(list(TEXT))),
          found: list(TEXT),
          unindexed: list(TEXT),
          defaults: list(list(TEXT)),
        }),
      }),
      SESSION_ANSWER,
    ),
    codes: [...DEMAND_CODES, 'InvalidValue', 'PathTooLong'],
    handle: (call) => reading(call, '', () => readIndex(call)),
  },
  {
    method: 'GET',
    path: '/v1/rows/{key}',
    /** `fields` is empty if there is no map. */
    summary: 'Read a map, with the type and value of each field',
    needs: 'read',
    query: { ...FIELD, ...READ_PARAMETERS },
    headers: READ_HEADERS,
    answer: json(ROW, SESSION_ANSWER),
    codes: READ_CODES,
    handle: (call) => reading(call, call.part, () => readRow({ ...call, signal: call.signal() }, call.part)),
  },
  {
    method: 'POST',
    path: '/v1/rows/{key}',
    /**
     * - **`op: "insert"`** sets the field `id`, and fails with `RowExists` (409) if this node has the row. A deleted row's id is free.
     *   **`op: "update"`** writes nothing, and returns `isMissing`, if it does not. A `take` then fails with
     *   `SoldOut`. Delete a row with `DELETE /v1/keys/{key}?row=true`.
     * - **An edit** is `{ field, type, op, value? }`: `set` or `delete` for a `register`, `add` for a `counter`,
     *   `add` or `take` for a `stock`, and `add` or `remove` for a `set`.
     * - **`positions`** lists `{ id, position }` for the manual order of this row and others of its collection. Without one,
     *   an insert goes to the end, if the member knows the collection.
     * - In an insert, **`isDefault: true`** on a register's `set` or on a position makes it lose against any concurrent
     *   value that was entered.
     * - A [published schema](docs/backend/HTTP-API.md#rows-of-a-collection) checks the edits, but allows those of other versions of the app.
     * - [Sessions and idempotency keys](docs/backend/HTTP-API.md#quorums-sessions-and-retries) work as for keys.
     */
    summary: 'Insert a row of a collection, or change some of its fields, in one batch',
    needs: 'write',
    query: WRITE_PARAMETERS,
    headers: WRITE_HEADERS,
    body: object(
      {
        op: oneOf('insert', 'update'),
        edits: EDITS,
        'positions?': POSITIONS,
      },
      { examples: [{ op: 'update', edits: [{ field: 'votes', type: 'counter', op: 'add', value: 1 }] }] },
    ),
    adviceFor: (body, key) => ('edits' in body ? undefined : howToPut(body, key)),
    answer: json(
      object({
        key: TEXT,
        dots: list(TEXT),
        'isMissing?': BOOLEAN,
        'warnings?': WARNINGS,
        'acknowledged?': list(NODE_ID),
        'isSloppy?': BOOLEAN,
      }),
      SESSION_ANSWER,
    ),
    codes: [...WRITE_CODES, ...VALUE_CODES, ...SHORTAGE_CODES, 'InvalidAmount', 'RowExists', 'TypeMismatch'],
    handle: write,
  },
];

/** The longest key or body that an error repeats. */
const ECHO_MAX = 200;

/** For a script that sends a row as a plain object. `key` may lack the id, or be empty. */
function howToPut(body: Body, key: string): string {
  const path = key === '' || key.length > ECHO_MAX ? 'COLLECTION' : key.split('/').map(encodeURIComponent).join('/');
  const own = JSON.stringify('value' in body ? body : { value: body });
  const example = own.length > ECHO_MAX || 'op' in body ? '{"value":{"title":"Tea"}}' : own;
  const request = `PUT /v1/keys/${path.includes('/') ? path : `${path}/ID`}?type=map`;
  return `To write an object as a row, send ${request} with the body ${example}. Add &merge=true to change only those fields.`;
}

function readIndex({ store, query, body }: Call): object {
  const prefix = query.text('prefix') ?? '';
  // Refuses a prefix that is not a valid key.
  store.key(prefix);
  const { context } = hostOf(store);
  return { index: context?.indexes?.read(prefix, body as unknown as IndexRequest) };
}

function write(call: Call): Promise<Answer> {
  const request = rowWriteOf(call.part, call.body, call.caller);
  return writing(call, async (places) => {
    const key = call.part;
    try {
      const writer = new Writer(call, places);
      const planned = writer.row(request);
      const attempt = (): PromiseLike<Written> => writer.alone(() => apply(call, places, planned));
      const written = await orEarlierAttempt(call, places, STATE_CODES, attempt);
      return { key, ...receiptOf(call, written), ...writer.warningsField };
    } catch (error) {
      if (error !== MISSING) throw error;
      refuseTakes(request.collection, request.id, request.edits);
      return { key, ...receiptOf(call, { dots: [], acknowledged: [] }), isMissing: true };
    }
  });
}

function apply(call: Call, places: ApiView, request: RowWrite): PromiseLike<Written> {
  if (request.edits.some(isStockEdit)) return places.withStock(() => writeRow(places, request));
  const host = Place.hostOf(places.key(call.part));
  const edits = editsOf(places, host, request);
  // An earlier attempt with this idempotency key may be the cause of the refusal, so the host looks it up first.
  if (edits[0] instanceof Refusal && call.headers[OPERATION_HEADER] === undefined) throw edits[0].why;
  return writeEdits(places.key(call.part), edits);
}
