/** Data routes: read, write, list, watch, and report which members hold a key. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { Place } from '../../../../crdts/handles/handles.ts';
import type { TypeName } from '../../../../crdts/encoding/path.ts';
import { Refusal } from '../../../core/quorum/operations.ts';
import { documentsAt } from '../data/document-reader.ts';
import type { Writes, Written } from '../../types/hosts.ts';
import {
  DEMAND_CODES,
  OPERATION_HEADER,
  READ_HEADERS,
  READ_PARAMETERS,
  reading,
  SESSION_ANSWER,
  SESSION_HEADER,
  WRITE_HEADERS,
  WRITE_PARAMETERS,
  writing,
} from '../consistency-options.ts';
import { KEY_TTL_LEFT, TTL_LEFT, type TtlFields, ttlFields } from '../data/expiry.ts';
import { fromAnswer, type Json, toJson } from '../json.ts';
import { type AskedType, KINDS, kindsField, listIn, storedType, withoutList } from '../data/kinds.ts';
import { CONTENT_PARAMETERS, listContents, listKeys } from '../data/listing.ts';
import { RAW_MEDIA, rawAnswer } from '../data/raw.ts';
import { unwrapRead } from '../data/read-body.ts';
import { inStockTurn, refuseLedger, SHORTAGE_CODES } from '../data/stocks.ts';
import { invalidRequest, type Parameters } from '../request.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, ID, list, NUMBER, object, orNull, type Schema, TEXT } from '../schema.ts';
import {
  type Address,
  ASKED_TYPE,
  conflictsOf,
  hasElement,
  OPERATION_BODY,
  placeAt,
  PUT_BODY,
  isBlindOperation,
  isContainer,
  isSet,
  readOne,
  stockJson,
  tooLarge,
  TYPE,
  VALUE,
} from '../data/values.ts';
import { checkMode } from '../server/callers.ts';
import { watchEvents } from '../streams/watching.ts';
import type { Put } from '../data/put.ts';
import { catalogForWrites } from '../data/catalog.ts';
import { type Change, CHECK_CODES, isBlindPutAt, Writer } from '../data/writer.ts';

/** Parameters that select a value within a key. */
export const PLACE_PARAMETERS = {
  type: { schema: ASKED_TYPE, description: 'The type to access. One key can hold values of several types.' },
  field: { schema: list(TEXT), description: 'A field of the map under the key. Repeat it to reach nested maps.' },
} satisfies Parameters;

/** The response fields that identify a place. */
export const PLACE_FIELDS = { key: TEXT, 'fields?': list(TEXT) };

const NEXT: Schema = { ...orNull(TEXT), description: 'The `after` value for the next page, or null on the last page.' };

export const pageOf = (item: Schema): Schema => object({ items: list(item), next: NEXT });

const TYPED_VALUE = {
  type: ASKED_TYPE,
  'kinds?': KINDS,
  value: VALUE,
  'conflicts?': list(VALUE),
  'ttlMs?': TTL_LEFT,
  'keyTtlMs?': KEY_TTL_LEFT,
};

const READ_ANSWER: Schema = {
  title: 'Read',
  anyOf: [
    object(
      { ...PLACE_FIELDS, values: list(object(TYPED_VALUE)) },
      { description: 'Without `type`: the values of all types.' },
    ),
    object({ ...PLACE_FIELDS, ...TYPED_VALUE }, { description: 'With `type`.' }),
    object(
      { ...PLACE_FIELDS, type: TYPE, element: VALUE, value: BOOLEAN, 'ttlMs?': TTL_LEFT, 'keyTtlMs?': KEY_TTL_LEFT },
      { description: 'With `element`.' },
    ),
    object(
      { ...PLACE_FIELDS, type: ASKED_TYPE, items: list({}), next: NEXT },
      {
        description:
          'A page of items: the elements of a set, { field, type, kinds?, value? } for a map, or { id, value? } for a list.',
      },
    ),
  ],
};

export const WARNINGS: Schema = {
  ...list(TEXT),
  description: 'Up to 20 warnings. Each names a row and a field that the app does not show, or what a delete has left.',
};

const WRITTEN = object(
  {
    ...PLACE_FIELDS,
    'type?': ASKED_TYPE,
    'value?': VALUE,
    dots: list(TEXT),
    'acknowledged?': list(ID),
    'isSloppy?': BOOLEAN,
    'warnings?': WARNINGS,
    'isTrashed?': { ...BOOLEAN, description: 'After the delete of a row: it is in the trash.' },
    'isUnfinished?': { ...BOOLEAN, description: 'A large delete is still running, and has no dots yet.' },
  },
  {
    title: 'Written',
    description:
      '`value` is the sum of a counter, or what is left of a stock. `acknowledged` is present if the request had `w`, and `isSloppy` if it had `sloppy`.',
  },
);

const CHANGE = object(
  { ...PLACE_FIELDS, type: ASKED_TYPE, 'element?': VALUE, isPresent: BOOLEAN, 'value?': VALUE, 'isDamaged?': BOOLEAN },
  {
    title: 'Change',
    description: 'The latest state of a changed value. `isPresent` is false if it was deleted, removed or expired.',
  },
);

const DOCUMENT = object(
  {
    kind: TEXT,
    bytes: COUNT,
    chunks: COUNT,
    changedMs: { type: 'integer' },
    'text?': TEXT,
    'value?': VALUE,
  },
  {
    title: 'Document',
    description: '`text` is present if the document contains only one text. `value` has all contents by name.',
  },
);

const WRITE = {
  path: '/v1/keys/{key}',
  needs: 'write',
  query: { ...PLACE_PARAMETERS, ...WRITE_PARAMETERS },
  headers: WRITE_HEADERS,
  answer: json(WRITTEN, SESSION_ANSWER),
} as const;

export const WRITE_CODES = [
  ...DEMAND_CODES,
  'BatchTooLarge',
  'WriteRefused',
  'IdempotencyKeyReused',
  'InvalidRow',
  'InvalidValue',
  'Leaving',
  'OperationPending',
  'OutsideInterests',
  'PathTooLong',
  'RecordDamaged',
  'StorageFull',
];
export const VALUE_CODES = ['ClockWrong', 'InvalidTtl', 'ValueTooDeep', 'ValueTooLarge'];

export const KEY_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/keys',
    filtersKeys: true,
    /**
     * Keys are in UTF-8 order, and `limit` counts keys. With `values`, the page ends early at 1 MiB. With `sizes`,
     * `bytes` is approximate, and `isMore` means that counting stopped.
     */
    summary: 'List a page of keys, with one item for each type under a key',
    needs: 'read',
    query: {
      prefix: { schema: TEXT, description: 'Only keys that begin with this prefix.' },
      ...CONTENT_PARAMETERS,
      sizes: { schema: BOOLEAN, description: 'Include sizes, counting up to 1,000 records per item.' },
    },
    answer: json(
      pageOf(
        object({
          key: TEXT,
          type: TYPE,
          'kinds?': KINDS,
          'value?': VALUE,
          'records?': COUNT,
          'bytes?': COUNT,
          'isMore?': BOOLEAN,
          'isDamaged?': BOOLEAN,
        }),
      ),
    ),
    codes: ['PathTooLong', 'InvalidValue', 'RecordDamaged'],
    handle: async (call) => ({ json: await listKeys(call) }),
  },
  {
    method: 'GET',
    path: '/v1/keys/{key}',
    /**
     * Without `type`, a key without values is `NotFound`. With `type`, a missing register is `NotFound`, and other
     * types default to 0, false, `[]` or `{}`. After concurrent writes to a register, `value` is the winner and
     * `conflicts` lists all of the values.
     *
     * A read of a register, a flag or one `element` has `ttlMs`, the remaining time to live, if the value expires. So
     * has a map of registers that expire together. Send it back in a `PUT` to keep it.
     *
     * With any of `after`, `limit`, `reverse` or `values`, the response is a
     * [page](docs/backend/HTTP-API.md#pagination). See also [raw values](docs/backend/HTTP-API.md#raw-values) and
     * [lists and documents](docs/backend/HTTP-API.md#lists-and-documents).
     */
    summary: 'Read a key, or part of it',
    needs: 'read',
    query: {
      ...PLACE_PARAMETERS,
      element: { schema: VALUE, isJson: true, description: 'An element as JSON. Tests whether the set contains it.' },
      ...CONTENT_PARAMETERS,
      ...READ_PARAMETERS,
      raw: {
        schema: BOOLEAN,
        description: 'Return only the value: text as text/plain, bytes as they are, others as JSON.',
      },
    },
    headers: READ_HEADERS,
    rawMedia: RAW_MEDIA,
    answer: json(READ_ANSWER, SESSION_ANSWER),
    codes: [
      ...DEMAND_CODES,
      'AnswerTooLarge',
      'InvalidJson',
      'InvalidValue',
      'ItemUnknown',
      'NotFound',
      'OutsideInterests',
      'PathTooLong',
      'RecordDamaged',
      'ValueTooDeep',
    ],
    handle: read,
  },
  {
    ...WRITE,
    method: 'PUT',
    /**
     * A `PUT` also takes the whole response of a `GET` as its body, and uses its `type`, `value` and `ttlMs`. The URL
     * names the key and field. If there are several `values`, choose one with `type` in the URL.
     *
     * A `PUT` with the type of a counter, stock, set or list accepts only its current value. Without `type`, the current value
     * of a key's only type creates no register.
     *
     * With `type=map`, it writes a [whole map](docs/backend/HTTP-API.md#whole-maps). In a
     * [row of a published collection](docs/backend/HTTP-API.md#rows-of-a-collection), each field has the type that the app reads,
     * and a `PUT` also assigns a counter or set.
     */
    summary: 'Set a register (the default type), turn a flag on or off, or write a whole map',
    query: {
      ...WRITE.query,
      raw: { schema: BOOLEAN, description: 'The body is the value itself: text, bytes or JSON, by its content type.' },
      ttlMs: { schema: NUMBER, description: 'With `raw`: the time to live in milliseconds.' },
      merge: { schema: BOOLEAN, description: 'With `type=map`: keep the fields that the object does not name.' },
    },
    rawMedia: RAW_MEDIA,
    body: { ...PUT_BODY, description: 'The whole response of a GET is also accepted.' },
    unwrap: unwrapRead,
    codes: [...WRITE_CODES, ...VALUE_CODES, 'InvalidAmount', 'TypeMismatch'],
    isBlind: (call) => isBlindPutAt(catalogForWrites(call), addressOf(call), putOf(call)),
    handle: (call) => change(call, (writer) => writer.put(addressOf(call), putOf(call))),
  },
  {
    ...WRITE,
    method: 'POST',
    /**
     * - `type=counter`: `{ op: "add", amount? }`. The amount is 1 by default, and may be negative.
     * - `type=stock`: `{ op: "add", amount? }` or `{ op: "take", amount? }`. A take beyond this member's share asks other
     *   replicas for up to `timeoutMs`. It fails with `SoldOut` or `ShareUnreachable` (409), and then takes nothing.
     *   `{ op: "recount", amount }` records a [stocktake](docs/lan/STOCK.md#stocktakes).
     *   A take with `hasHappened` needs a stock on which an admin has run `{ op: "allowShortfall" }`.
     * - `type=set`: `{ op: "add", value, ttlMs? }` or `{ op: "remove", value }`.
     * - `type=list`: `{ op: "insert", value, index?, ttlMs? }`, `{ op: "move", index, to }` or
     *   `{ op: "remove", index, count? }`. An insert without `index` appends.
     *
     * An index shifts when another client changes the list. `{ op: "remove", id }` and `{ op: "move", id, after }` name
     * items by id instead. `after: null` moves the item to the start.
     */
    summary: 'Add to a counter, stock or set, take from or recount a stock, remove from a set, or change a list',
    body: OPERATION_BODY,
    codes: [...WRITE_CODES, ...VALUE_CODES, ...SHORTAGE_CODES, 'InvalidAmount', 'ItemUnknown'],
    isBlind: ({ query, body }) => isBlindOperation(query.text<AskedType>('type'), body),
    handle: (call) =>
      call.body['op'] === 'recount'
        ? inStockTurn(call.store, call.signal(), () => change(call, planOperation))
        : change(call, planOperation),
  },
  {
    ...WRITE,
    method: 'DELETE',
    /**
     * This resets a counter, disables a flag, and clears a set or map. A delete removes only what this node has seen,
     * so concurrent updates survive.
     *
     * If deleting a very large container takes over 20 s, the response comes early, with `isUnfinished` and no `dots`,
     * unless the request has `w` or a session.
     *
     * If the node knows the key's collection, it [deletes the row as the app does](docs/backend/HTTP-API.md#delete-a-row), which
     * can be undone.
     */
    summary: 'Delete the values of all types, or of one type',
    query: {
      ...WRITE.query,
      cascade: {
        schema: BOOLEAN,
        description:
          "Fail if the node does not know the row's collection, or if the caller may only read one of its children.",
      },
      row: {
        schema: BOOLEAN,
        description: 'The key is a row: move it to the trash, also if the node does not know its collection.',
      },
    },
    codes: WRITE_CODES,
    handle: (call) => change(call, planDelete),
  },
  {
    method: 'GET',
    path: '/v1/watch',
    filtersKeys: true,
    /**
     * See [watching changes](docs/backend/HTTP-API.md#watching-changes), also for the same stream over a WebSocket.
     */
    summary: 'Stream changes; resume with the last event id',
    needs: 'read',
    query: {
      prefix: { schema: TEXT, description: 'Only keys that begin with this prefix.' },
      since: {
        schema: TEXT,
        description: 'The last event id received, or `start` to list all existing data first. Default: from now on.',
      },
    },
    headers: {
      'last-event-id': {
        schema: TEXT,
        description: 'Like `since`, and overrides it. Browsers send it when they reconnect.',
      },
    },
    answer: { type: 'events', events: { change: CHANGE, 'listing-begins': object({}), 'listing-ends': object({}) } },
    codes: ['InvalidClock', 'InvalidValue', 'PathTooLong', 'StorageReadOnly'],
    handle: watch,
  },
  {
    method: 'GET',
    path: '/v1/documents/{key}',
    summary: 'Read the Yjs, Automerge and other documents under a key, decoded if the node has the library',
    needs: 'read',
    query: { field: PLACE_PARAMETERS.field, ...READ_PARAMETERS },
    headers: READ_HEADERS,
    answer: json(object({ ...PLACE_FIELDS, items: list(DOCUMENT) }), SESSION_ANSWER),
    codes: [...DEMAND_CODES, 'InvalidValue', 'OutsideInterests', 'PathTooLong', 'RecordDamaged'],
    handle: readDocuments,
  },
  {
    method: 'GET',
    path: '/v1/copies/{key}',
    summary: 'List the members that are known to store everything under a key durably',
    needs: 'read',
    answer: json(object({ key: TEXT, events: { type: 'integer' }, holders: list(ID), missing: list(ID) })),
    codes: ['InvalidValue', 'PathTooLong', 'RecordDamaged', 'StorageReadOnly'],
    handle: ({ store, part }) => ({ json: { key: part, ...store.copies(part) } }),
  },
];

const addressOf = ({ part, query }: Call): Address => ({ key: part, fields: query.all('field') });

/** Identifies the place in a response. `fields` is omitted if empty. */
const named = ({ key, fields }: Address): { key: string; fields?: readonly string[] } =>
  fields.length === 0 ? { key } : { key, fields };

async function read(call: Call): Promise<Answer> {
  const address = addressOf(call);
  const isRaw = call.query.flag('raw');
  if (isRaw && isPaged(call))
    throw invalidRequest("'raw' returns a whole value and cannot be combined with paging parameters.");
  const answer = await reading(call, address.key, (places) => readFrom(placeAt(places, address), address, call));
  return isRaw && 'json' in answer ? rawAnswer(answer.json as object) : answer;
}

const isPaged = ({ query }: Call): boolean => Object.keys(CONTENT_PARAMETERS).some((name) => query.has(name));

function readDocuments(call: Call): Promise<Answer> {
  const address = addressOf(call);
  return reading(call, address.key, async (places) => ({
    ...named(address),
    items: await documentsJson(placeAt(places, address)),
  }));
}

async function documentsJson(place: Place<Writes>): Promise<object[]> {
  const documents = await documentsAt(place);
  return documents.map(({ value, ...rest }) => ({ ...rest, ...(value !== undefined && { value: toJson(value) }) }));
}

async function readFrom(place: Place<Writes>, address: Address, call: Call): Promise<Json | object> {
  const { query } = call;
  const type = query.text<AskedType>('type');
  const element = query.text('element');
  if (isPaged(call)) {
    if (element !== undefined)
      throw invalidRequest("'element' tests one element and cannot be combined with paging parameters.");
    return { ...named(address), type: type ?? null, ...(await listContents(call, address, type)) };
  }
  if (element !== undefined) {
    const found = hasElement(place, type, element);
    const ttl = found.value && isSet(type) && ttlFields(place, type, fromAnswer(found.element));
    return { ...named(address), type: type ?? null, ...found, ...ttl };
  }
  if (type === undefined) return readAll(place, address, call);
  if (type === 'list') return { ...named(address), type, value: await readWhole(address, type, call) };
  if (type === 'stock') return { ...named(address), type, value: stockJson(place) };
  if (type === 'document') {
    const documents = await documentsJson(place);
    if (documents.length === 0) throw notFound(address, type);
    return { ...named(address), type, value: documents };
  }
  const value = isContainer(type) ? await readWhole(address, type, call) : readOne(place, type);
  if (value === undefined) throw notFound(address, type);
  return { ...named(address), type, value, ...kindsField(() => place, type), ...detailsOf(place, type, value) };
}

/** Reads everything at a place, one item per type. */
async function readAll(place: Place<Writes>, address: Address, { store }: Call): Promise<object> {
  const things = await store.inspect().things(address.key, { fields: address.fields });
  if (things.length === 0) throw notFound(address);
  const values = things.flatMap(({ type, value }): object[] => {
    if (value === undefined) throw tooLarge(type);
    const kinds = kindsField(() => place, type)?.kinds;
    if (kinds?.includes('list') !== true || Array.isArray(value))
      return [{ type, value: toJson(value), ...(kinds && { kinds }), ...detailsOf(place, type, value) }];
    // Return the list separately. In one object with other fields, its internal field names would show.
    const others = kinds.filter((kind) => kind !== 'list');
    return [
      { type, value: toJson(withoutList(value)), ...(others.some((kind) => kind !== 'map') && { kinds: others }) },
      { type: 'list', value: toJson(listIn(value)) },
    ];
  });
  return { ...named(address), values };
}

async function readWhole({ key, fields }: Address, type: AskedType, { store, signal }: Call): Promise<Json> {
  const value = await store.inspect().whole(key, { fields, type: storedType(type), signal: signal() });
  if (value === undefined) throw tooLarge(type);
  return toJson(type === 'list' ? listIn(value) : value);
}

function detailsOf(place: Place<Writes>, type: TypeName, value: unknown): { conflicts?: Json } & TtlFields {
  const conflicts = type === 'register' ? conflictsOf(place) : undefined;
  const isOff = type !== 'register' && value === false;
  return { ...(conflicts && { conflicts }), ...(!isOff && ttlFields(place, type)) };
}

/** Clients time out after 30 s of silence. */
const WRITE_WAIT_MS = 20_000;

const UNFINISHED: Written = { dots: [], acknowledged: [] };

/**
 * Waits for the write. If a large removal takes longer than `WRITE_WAIT_MS`, resolves once it is certain to complete.
 * Reads already hide the removed data, but the removal has no dots to report yet.
 */
async function awaitWrite(written: Writes): Promise<Written> {
  if (written.noted === undefined) return written;
  let timer: NodeJS.Timeout | undefined;
  const tooLong = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, WRITE_WAIT_MS);
  }).then(written.noted);
  try {
    return await Promise.race([written, tooLong.then(() => UNFINISHED)]);
  } finally {
    clearTimeout(timer);
  }
}

/** The most dots that one batch can have. */
const DOTS_MAX = 10_000;

/** Synchronous, so that its reads and writes see the same state. */
type Plan = (writer: Writer, call: Call) => () => Change;

/** The steps shared by all writes. */
function change(call: Call, plan: Plan): Promise<Answer> {
  const address = addressOf(call);
  refuseLedger(address.fields);
  return writing(call, async (places) => {
    const writer = new Writer(call, places);
    const { written, type, place, isTrashed } = changeOnce(call, writer, plan);
    // Read the sum now, before any later addition. It is sent only after this addition is durable.
    const value = type === 'counter' && call.method === 'POST' ? readOne(place, type) : undefined;
    const isAsked = call.query.has('w') || call.headers[SESSION_HEADER] !== undefined;
    const receipt = await (isAsked ? written : awaitWrite(written));
    return {
      ...named(address),
      ...(type && { type }),
      // A guest copy does not know the counter's sum.
      ...(value !== undefined && call.isHint !== true && { value }),
      // A take may have waited for its share, so the amount is known only now.
      ...(type === 'stock' && call.method === 'POST' && { value: stockJson(place) }),
      ...receiptOf(call, receipt),
      ...writer.warningsField,
      ...(isTrashed && { isTrashed }),
      ...(receipt === UNFINISHED && { isUnfinished: true }),
    };
  });
}

/** Returns the fields that the response of every write has. */
export function receiptOf(call: Call, receipt: Written): object {
  const dots = receipt.latest?.(DOTS_MAX) ?? receipt.dots;
  // If a write waited for no other member, the local copy satisfied the quorum.
  const isOwnEnough = receipt.acknowledged.length === 0 && dots.length > 0;
  return {
    dots,
    ...(call.query.flag('sloppy') && { isSloppy: call.isHint === true || receipt.isSloppy === true }),
    ...(call.query.has('w') && { acknowledged: isOwnEnough ? [call.store.status().node] : receipt.acknowledged }),
  };
}

/**
 * An unknown list item may have been moved under this idempotency key before, and removed since. A field may have
 * changed its type, or a parent may be gone. The idempotency check must then run before the error is reported.
 */
function changeOnce(call: Call, writer: Writer, plan: Plan): Change {
  try {
    return writer.alone(plan(writer, call));
  } catch (error) {
    const isNamed = call.headers[OPERATION_HEADER] !== undefined;
    if (
      !isNamed ||
      !(error instanceof HearsayError) ||
      !['ItemUnknown', 'TypeMismatch', ...CHECK_CODES].includes(error.code)
    )
      throw error;
    const type = call.query.text<AskedType>('type');
    const place = placeAt(writer.places, addressOf(call));
    // Works on records, because no handle method queues a write that is known to fail.
    return { type, place, written: writer.host.write([new Refusal(Place.prefixOf(place), error)]) };
  }
}

function putOf({ query, body }: Call): Put {
  if (query.has('ttlMs') && !query.flag('raw')) throw invalidRequest("Without 'raw', put 'ttlMs' in the body.");
  return {
    type: query.text<AskedType>('type'),
    body: query.has('ttlMs') ? { ...body, ttlMs: query.number('ttlMs') } : body,
    isMerged: query.has('merge') ? query.flag('merge') : undefined,
  };
}

function planOperation(writer: Writer, call: Call): () => Change {
  const type = call.query.text<AskedType>('type');
  if (type === undefined) throw invalidRequest('POST needs a type. Add type=counter, stock, set or list to the URL.');
  // It ends a guarantee that other users rely on.
  if (call.body['op'] === 'allowShortfall') checkMode(call.caller, { needs: 'admin' });
  return writer.operate(addressOf(call), type, call.body);
}

function planDelete(writer: Writer, call: Call): () => Change {
  const type = call.query.text<AskedType>('type');
  if (call.query.flag('cascade')) return writer.cascade(addressOf(call), type);
  return call.query.flag('row') ? writer.deleteRow(addressOf(call), type) : writer.remove(addressOf(call), type);
}

function watch({ store, caller, query, headers, signal }: Call): Answer {
  // The header wins: a browser that reconnects repeats the original URL and sends its position in the header.
  const since = headers['last-event-id']?.toString() ?? query.text('since');
  const options = { signal: signal(), ...(since !== undefined && { since }) };
  return { events: watchEvents(store, query.text('prefix') ?? '', options, caller.prefixes) };
}

function notFound(address: Address, type?: AskedType): HearsayError {
  const place = [address.key, ...address.fields].map((part) => JSON.stringify(part)).join(' → ');
  return new HearsayError('NotFound', `There is no ${type ?? 'value'} at ${place}.`);
}
