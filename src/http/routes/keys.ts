/** The routes about what is stored: reading, writing, listing, watching, and where the copies are. */
import { HearsayError } from '../../../crdts/error.ts';
import type { Place } from '../../../crdts/handles.ts';
import type { TypeName } from '../../../crdts/path.ts';
import { Refusal } from '../../quorum/operations.ts';
import { documentsAt } from '../document-reader.ts';
import type { Writes, Written } from '../api-store.ts';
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
} from '../demands.ts';
import { type Json, toJson } from '../json.ts';
import { type AskedType, KINDS, kindsField, listIn, storedType, withoutList } from '../kinds.ts';
import { CONTENT_PARAMETERS, listContents, listKeys } from '../listing.ts';
import { invalidRequest, type Parameters } from '../request.ts';
import { type Answer, type Body, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, ID, list, object, orNull, type Schema, TEXT } from '../schema.ts';
import {
  type Address,
  ASKED_TYPE,
  conflictsOf,
  hasElement,
  OPERATION_BODY,
  operate,
  placeAt,
  PUT_BODY,
  put,
  isContainer,
  readOne,
  remove,
  tooLarge,
  TYPE,
  VALUE,
} from '../values.ts';
import { watchEvents } from '../watching.ts';

/** Where in a key. */
export const PLACE_PARAMETERS = {
  type: { schema: ASKED_TYPE, description: 'As which type; several may live under one key.' },
  field: { schema: list(TEXT), description: 'A field of the map under the key; repeated, it leads into maps within.' },
} satisfies Parameters;

/** Fields that name a place, for the schema of an answer. */
export const PLACE_FIELDS = { key: TEXT, 'fields?': list(TEXT) };

const NEXT: Schema = { ...orNull(TEXT), description: 'The `after` of the next page; null on the last one.' };

export const pageOf = (item: Schema): Schema => object({ items: list(item), next: NEXT });

const TYPED_VALUE = { type: ASKED_TYPE, 'kinds?': KINDS, value: VALUE, 'conflicts?': list(VALUE) };

const READ_ANSWER: Schema = {
  title: 'Read',
  anyOf: [
    object(
      { ...PLACE_FIELDS, values: list(object(TYPED_VALUE)) },
      { description: 'Without `type`: everything there.' },
    ),
    object({ ...PLACE_FIELDS, ...TYPED_VALUE }, { description: 'With `type`.' }),
    object({ ...PLACE_FIELDS, type: TYPE, element: VALUE, value: BOOLEAN }, { description: 'With `element`.' }),
    object(
      { ...PLACE_FIELDS, type: ASKED_TYPE, items: list({}), next: NEXT },
      {
        description:
          'A page: the elements of a set, { field, type, kinds?, value? } of a map, or { id, value? } of a list.',
      },
    ),
  ],
};

const WRITTEN = object(
  { ...PLACE_FIELDS, 'type?': ASKED_TYPE, 'value?': VALUE, dots: list(TEXT), 'acknowledged?': list(ID) },
  { title: 'Written', description: '`value`: the sum of a counter. `acknowledged`: where `w` was asked for.' },
);

const CHANGE = object(
  { ...PLACE_FIELDS, type: TYPE, 'element?': VALUE, isPresent: BOOLEAN, 'value?': VALUE, 'isDamaged?': BOOLEAN },
  { title: 'Change', description: 'The newest state of what changed; not present: deleted, removed or expired.' },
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
  { title: 'Document', description: '`text`: where it is nothing else. `value`: all that is in it, by name.' },
);

const WRITE = {
  path: '/v1/keys/{key}',
  needs: 'write',
  query: { ...PLACE_PARAMETERS, ...WRITE_PARAMETERS },
  headers: WRITE_HEADERS,
  answer: json(WRITTEN, SESSION_ANSWER),
} as const;

const WRITE_CODES = [
  ...DEMAND_CODES,
  'BatchTooLarge',
  'InvalidValue',
  'Leaving',
  'OperationPending',
  'OutsideInterests',
  'PathTooLong',
  'RecordDamaged',
  'StorageFull',
];
const VALUE_CODES = ['ClockWrong', 'InvalidTtl', 'ValueTooDeep', 'ValueTooLarge'];

export const KEY_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/keys',
    summary: 'A page of the keys, an item for each type under a key',
    needs: 'read',
    query: {
      prefix: { schema: TEXT, description: 'With what the keys begin.' },
      ...CONTENT_PARAMETERS,
      sizes: { schema: BOOLEAN, description: 'How much there is comes along, counted up to 1,000 records each.' },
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
    summary: 'What is under a key, or a part of it',
    needs: 'read',
    query: {
      ...PLACE_PARAMETERS,
      element: { schema: VALUE, isJson: true, description: 'Is this element, in JSON, in the set?' },
      ...CONTENT_PARAMETERS,
      ...READ_PARAMETERS,
    },
    headers: READ_HEADERS,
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
    summary: 'Sets a register, the default type, or puts a flag on or off',
    body: PUT_BODY,
    codes: [...WRITE_CODES, ...VALUE_CODES],
    handle: (call) => change(call, write),
  },
  {
    ...WRITE,
    method: 'POST',
    summary: 'Adds to a counter or a set, removes from a set, or changes a list',
    body: OPERATION_BODY,
    codes: [...WRITE_CODES, ...VALUE_CODES, 'InvalidAmount', 'ItemUnknown'],
    handle: (call) => change(call, applyOperation),
  },
  {
    ...WRITE,
    method: 'DELETE',
    summary: 'Removes what is there, of every type or of one',
    codes: WRITE_CODES,
    handle: (call) => change(call, erase),
  },
  {
    method: 'GET',
    path: '/v1/watch',
    summary: 'Changes as they happen; resumed with the last id',
    needs: 'read',
    query: {
      prefix: { schema: TEXT, description: 'With what the keys begin.' },
      since: { schema: TEXT, description: 'The last id; `start`: everything first. Default: from now on.' },
    },
    headers: { 'last-event-id': { schema: TEXT, description: 'As `since`, as browsers send it, and before it.' } },
    answer: { type: 'events', events: { change: CHANGE, 'listing-begins': object({}), 'listing-ends': object({}) } },
    codes: ['InvalidClock', 'InvalidValue', 'PathTooLong', 'StorageReadOnly'],
    handle: watch,
  },
  {
    method: 'GET',
    path: '/v1/documents/{key}',
    summary: 'Documents of other libraries under a key, legible where the node has the library',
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
    summary: 'Which members have all that is under a key, durable, as far as they have told',
    needs: 'read',
    answer: json(object({ key: TEXT, events: { type: 'integer' }, holders: list(ID), missing: list(ID) })),
    codes: ['InvalidValue', 'PathTooLong', 'RecordDamaged', 'StorageReadOnly'],
    handle: ({ store, part }) => ({ json: { key: part, ...store.copies(part) } }),
  },
];

const addressOf = ({ part, query }: Call): Address => ({ key: part, fields: query.all('field') });

/** How answers name what they are about: the fields only where there are some. */
const named = ({ key, fields }: Address): { key: string; fields?: readonly string[] } =>
  fields.length === 0 ? { key } : { key, fields };

function read(call: Call): Promise<Answer> {
  const address = addressOf(call);
  return reading(call, address.key, (places) => readFrom(placeAt(places, address), address, call));
}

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
  if (Object.keys(CONTENT_PARAMETERS).some((name) => query.has(name))) {
    if (element !== undefined) throw invalidRequest("'element' asks for one element, and not for a page");
    return { ...named(address), type: type ?? null, ...(await listContents(call, address, type)) };
  }
  if (element !== undefined) return { ...named(address), type: type ?? null, ...hasElement(place, type, element) };
  if (type === undefined) return readAll(place, address, call);
  if (type === 'list') return { ...named(address), type, value: await readWhole(address, type, call) };
  if (type === 'document') {
    const documents = await documentsJson(place);
    if (documents.length === 0) throw notFound(address, type);
    return { ...named(address), type, value: documents };
  }
  const value = isContainer(type) ? await readWhole(address, type, call) : readOne(place, type);
  if (value === undefined) throw notFound(address, type);
  return { ...named(address), type, value, ...kindsField(() => place, type), ...conflictsIn(place, type) };
}

/** Everything at a place, one item for each type. */
async function readAll(place: Place<Writes>, address: Address, { store }: Call): Promise<object> {
  const things = await store.inspect().things(address.key, { fields: address.fields });
  if (things.length === 0) throw notFound(address);
  const values = things.flatMap(({ type, value }): object[] => {
    if (value === undefined) throw tooLarge(type);
    const kinds = kindsField(() => place, type)?.kinds;
    if (kinds?.includes('list') !== true || Array.isArray(value))
      return [{ type, value: toJson(value), ...(kinds && { kinds }), ...conflictsIn(place, type) }];
    // As one object, a list beside other fields would show its internal names.
    const others = kinds.filter((kind) => kind !== 'list');
    return [
      { type, value: toJson(withoutList(value)), ...(others.includes('document') && { kinds: others }) },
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

function conflictsIn(place: Place<Writes>, type: TypeName): { conflicts?: Json } | undefined {
  const conflicts = type === 'register' ? conflictsOf(place) : undefined;
  return conflicts && { conflicts };
}

interface Change {
  readonly written: Writes;
  readonly type: AskedType | undefined;
  /** What the answer tells besides. */
  readonly value?: Json | undefined;
}

/** Clients take who says nothing for 30 s for gone. */
const PATIENCE_MS = 20_000;

/** Of what takes longer, the answer says that it will be: nobody reads it any more, and its events have no names yet. */
async function patiently(written: Writes): Promise<Written> {
  if (written.noted === undefined) return written;
  let timer: NodeJS.Timeout | undefined;
  const tooLong = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, PATIENCE_MS);
  }).then(written.noted);
  try {
    return await Promise.race([written, tooLong.then(() => ({ dots: [], acknowledged: [] }))]);
  } finally {
    clearTimeout(timer);
  }
}

/** As many as one batch can have. */
const DOTS_MAX = 10_000;

/** Synchronous: what it reads is of one moment with what it writes. */
type Act = (place: Place<Writes>, type: AskedType | undefined, body: Body) => Change;

/** What is common to writes. */
function change(call: Call, act: Act): Promise<Answer> {
  const address = addressOf(call);
  return writing(call, async (places) => {
    const { written, type, value } = changeOnce(call, placeAt(places, address), act);
    const isAsked = call.query.has('w') || call.headers[SESSION_HEADER] !== undefined;
    const receipt = await (isAsked ? written : patiently(written));
    const dots = receipt.latest?.(DOTS_MAX) ?? receipt.dots;
    // Of a write that was made and waited for nobody, the copy here was enough.
    const isOwnEnough = receipt.acknowledged.length === 0 && dots.length > 0;
    return {
      ...named(address),
      ...(type && { type }),
      ...(value !== undefined && { value }),
      dots,
      ...(call.query.has('w') && { acknowledged: isOwnEnough ? [call.store.status().node] : receipt.acknowledged }),
    };
  });
}

/** An item that is not there may have been moved under this name before, and removed since. */
function changeOnce({ query, headers, body }: Call, place: Place<Writes>, act: Act): Change {
  const type = query.text<AskedType>('type');
  try {
    return act(place, type, body);
  } catch (error) {
    const isNamed = headers[OPERATION_HEADER] !== undefined;
    if (!isNamed || !(error instanceof HearsayError) || error.code !== 'ItemUnknown') throw error;
    // Handles keep these to themselves, and none of them writes what cannot be done.
    return { type, written: place['host'].write([new Refusal(place['prefix'], error)]) };
  }
}

function write(place: Place<Writes>, asked: AskedType | undefined, body: Body): Change {
  const type = asked ?? 'register';
  return { type, written: put(place, type, body) };
}

function applyOperation(place: Place<Writes>, type: AskedType | undefined, body: Body): Change {
  if (type === undefined) throw invalidRequest('say what it is: add type=counter, set or list to the URL');
  const written = operate(place, type, body);
  // The sum with this addition and before any later one; but told only once the addition is durable.
  return { type, written, value: type === 'counter' ? readOne(place, type) : undefined };
}

const erase = (place: Place<Writes>, type: AskedType | undefined): Change => ({ type, written: remove(place, type) });

function watch({ store, query, headers, signal }: Call): Answer {
  // What the client saw last: a browser that reconnects by itself repeats the URL, and tells this in the header.
  const since = headers['last-event-id']?.toString() ?? query.text('since');
  const options = { signal: signal(), ...(since !== undefined && { since }) };
  return { events: watchEvents(store, query.text('prefix') ?? '', options) };
}

function notFound(address: Address, type?: AskedType): HearsayError {
  const place = [address.key, ...address.fields].map((part) => JSON.stringify(part)).join(' → ');
  return new HearsayError('NotFound', `there is no ${type ?? 'value'} at ${place}`);
}
