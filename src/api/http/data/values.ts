/**
 * Translates requests into reads and writes on the handle for each type. Containers with many records are read by
 * src/core/inspect/listing.ts.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import {
  type BiasOption,
  type List,
  Place,
  type SetHandle,
  type TtlOption,
} from '../../../../crdts/handles/handles.ts';
import { TYPE_BYTES, type TypeName } from '../../../../crdts/encoding/path.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { plainNumber } from '../../../core/inspect/reading.ts';
import type { Writes } from '../../types/hosts.ts';
import type { ApiPlaces } from '../../types/api-store.ts';
import { fromJson, type Json, parseJson, toJson } from '../json.ts';
import { type AskedType, removeKind } from './kinds.ts';
import { invalidRequest } from '../request.ts';
import type { Body } from '../route.ts';
import { BOOLEAN, integer, NUMBER, object, oneOf, orNull, type Schema, table, TEXT } from '../schema.ts';

export const TYPES = Object.keys(TYPE_BYTES) as readonly TypeName[];

/** A value in the JSON encoding of json.ts. */
export const VALUE: Schema = {
  title: 'Value',
  description:
    'Any JSON. Values that JSON lacks are encoded as objects with one tag: {"$bigint": "12"}, {"$date": "…Z"}, {"$bytes": "base64"}, ' +
    '{"$number": "NaN"}. Escape your own keys that begin with $ by adding another $.',
};

export const TYPE: Schema = { ...oneOf(...TYPES), title: 'Type' };

export const ASKED_TYPE: Schema = { ...oneOf(...TYPES, 'list', 'document', 'stock'), title: 'AskedType' };

const TTL: Schema = { ...NUMBER, description: 'Time to live in milliseconds, greater than 0. Default: no expiry.' };

/** The body for `put`. */
export const PUT_BODY = object({
  value: VALUE,
  'ttlMs?': {
    ...orNull(NUMBER),
    description:
      'Time to live in milliseconds, greater than 0, or null for none. Default: none, but unchanged fields of a map keep differing ones.',
  },
  'types?': {
    ...table(oneOf('register', 'counter', 'set', 'stock')),
    description:
      'With `type=map`: the types of fields of the value, such as {"votes": "counter"}. Default: those of the published schema.',
  },
});

const INDEX: Schema = {
  type: 'integer',
  description: 'The index of a list item. A negative index counts from the end.',
};

/** The body for `operate`. `amount` is for counters and stocks; `index`, `to`, `count`, `id` and `after` are for lists. */
export const OPERATION_BODY = object(
  {
    op: oneOf('add', 'take', 'recount', 'allowShortfall', 'remove', 'insert', 'move'),
    'amount?': {
      ...NUMBER,
      description:
        'The integer to add or take, or that a stocktake has counted. For a counter, it may be negative. Default: 1.',
    },
    'hasHappened?': { ...BOOLEAN, description: 'For a take: the items are gone already, so it needs no share.' },
    'value?': VALUE,
    'ttlMs?': TTL,
    'index?': INDEX,
    'to?': { ...INDEX, description: 'The index of the item after the move.' },
    'count?': { ...integer(1, 10_000), description: 'How many items to remove. Default: 1.' },
    'id?': { ...TEXT, description: 'The id of the list item to move or remove, instead of its index.' },
    'after?': {
      ...orNull(TEXT),
      description: 'With `id`: the id of the item to move it behind, or null for the start.',
    },
  },
  {
    examples: [
      { op: 'add' },
      { op: 'add', amount: -3 },
      { op: 'add', value: 'milk' },
      { op: 'remove', value: 'milk' },
      { op: 'insert', value: 'milk', index: 0 },
      { op: 'move', index: 2, to: 0 },
    ],
  },
);

/** The location of a value: a key and a path through nested maps. */
export interface Address {
  readonly key: string;
  readonly fields: readonly string[];
}

export function placeAt(places: ApiPlaces, { key, fields }: Address): Place<Writes> {
  let place = places.key(key);
  for (const field of fields) place = place.map().field(field);
  return place;
}

/**
 * Reads a single-record type as JSON. Returns undefined for a missing register. Counters and flags start as 0 and
 * false.
 */
export function readOne(place: Place<Writes>, type: Exclude<TypeName, ContainerType>): Json | undefined {
  switch (type) {
    case 'register': {
      const value = place.register().get();
      return value === undefined ? undefined : toJson(value);
    }
    case 'counter':
      return counterJson(place);
    case 'flag':
    case 'flag-disable-wins':
      return place.flag(bias(type)).get();
  }
}

export const stockJson = (place: Place<Writes>): Json =>
  toJson(plainNumber(new Ledger(Place.hostOf(place), place.stock().path).amount));

/** Returns all concurrent values of a register, winner first, or undefined if there is no conflict. */
export function conflictsOf(place: Place<Writes>): Json[] | undefined {
  const values = place.register().conflicts();
  return values.length > 1 ? values.map(toJson) : undefined;
}

export type SetType = 'set' | 'set-remove-wins';

type ContainerType = SetType | 'map';

export const isSet = (type: AskedType | undefined): type is SetType => type === 'set' || type === 'set-remove-wins';

export const isContainer = (type: TypeName): type is ContainerType => type === 'map' || isSet(type);

export const setOf = (place: Place<Writes>, type: SetType): SetHandle<Writes> => place.set(bias(type));

/** Tests whether the set contains an element. Throws `InvalidRequest` if the type is not a set, and as `elementOf`. */
export function hasElement(
  place: Place<Writes>,
  type: AskedType | undefined,
  text: string,
): { element: Json; value: boolean } {
  if (!isSet(type)) throw invalidRequest("'element' needs type=set or set-remove-wins.");
  const element = elementOf('element', text);
  return { element: toJson(element), value: setOf(place, type).has(element) };
}

/** Parses an element from the query parameter `name`. Throws `InvalidJson`, `InvalidValue`. */
export function elementOf(name: string, text: string): Value {
  try {
    return fromJson(parseJson(text));
  } catch (error) {
    if (error instanceof HearsayError) throw error;
    throw new HearsayError(
      'InvalidJson',
      `'${name}' is not JSON (${String(error)}). A string needs quotes.`,
      {},
      error,
    );
  }
}

/** PUT: sets a register or a flag. Throws `InvalidRequest` for types that cannot be replaced as a whole. */
export function put(place: Place<Writes>, type: AskedType, body: Body): Writes {
  refuseDocument(type);
  const ttl = ttlOf(body);
  if (type === 'register') return place.register().set(fromJson(body['value']), ttl);
  if (type !== 'flag' && type !== 'flag-disable-wins') {
    throw invalidRequest(`A ${type} cannot be replaced as a whole. ${adviceForPut(type)}`);
  }
  if (typeof body['value'] !== 'boolean') throw invalidRequest('The value of a flag must be true or false.');
  if (!body['value'] && ttl.ttlMs !== undefined)
    throw invalidRequest("'ttlMs' is allowed only when turning a flag on.");
  return body['value'] ? place.flag(bias(type)).enable(ttl) : place.flag(bias(type)).disable();
}

function adviceForPut(type: AskedType): string {
  if (type === 'counter') return 'POST an operation, such as {"op": "add", "amount": 1}.';
  return `POST an operation, such as {"op": "${type === 'list' ? 'insert' : 'add'}", "value": …}.`;
}

/** POST: applies an operation to a counter, stock, set or list. A list can also be addressed as `type=map`. */
export function operate(place: Place<Writes>, type: AskedType, body: Body): Writes {
  refuseDocument(type);
  const op = body['op'];
  if (type === 'counter' && op === 'add') {
    checkFields(body, ['op', 'amount']);
    return place.counter().add((body['amount'] ?? 1) as number);
  }
  if (type === 'stock' && (op === 'add' || op === 'take')) {
    checkFields(body, op === 'add' ? ['op', 'amount'] : ['op', 'amount', 'hasHappened']);
    const [stock, amount] = [place.stock(), (body['amount'] ?? 1) as number];
    return op === 'add' ? stock.add(amount) : stock.take(amount, { hasHappened: body['hasHappened'] === true });
  }
  if (type === 'stock' && op === 'allowShortfall') {
    checkFields(body, ['op']);
    return place.stock().allowShortfall();
  }
  if (type === 'stock' && op === 'recount') {
    checkFields(body, ['op', 'amount']);
    if (body['amount'] === undefined) throw invalidRequest(`{"op": "recount"} needs the counted 'amount'.`);
    return place.stock().recount(body['amount'] as number);
  }
  if (isSet(type) && (op === 'add' || op === 'remove')) {
    checkFields(body, op === 'add' ? ['op', 'value', 'ttlMs'] : ['op', 'value']);
    if (body['value'] === undefined)
      throw invalidRequest('The body needs the element as "value": {"op": …, "value": …}.');
    const set = setOf(place, type);
    const element = fromJson(body['value']);
    return op === 'add' ? set.add(element, ttlOf(body)) : set.remove(element);
  }
  const written = type === 'list' || type === 'map' ? changeList(place.list(), body) : undefined;
  if (written !== undefined) return written;
  const known =
    'add (counter, stock, set), take, recount or allowShortfall (stock), remove (set, list), insert or move (list). Use PUT for registers, flags and map fields, and DELETE to reset or clear';
  throw invalidRequest(`A ${type} has no operation ${JSON.stringify(op) ?? 'in the body'}. "op" is ${known}.`);
}

/** See `Route.isBlind`. */
export const isBlindOperation = (type: AskedType | undefined, body: Body): boolean =>
  body['op'] === 'add' && (type === 'counter' || type === 'set');

function refuseDocument(type: AskedType): void {
  if (type === 'document')
    throw invalidRequest('HTTP can only read or delete a document. Edit it through its library (Yjs, Automerge).');
}

function changeList(items: List<Writes>, body: Body): Writes | undefined {
  if (body['id'] !== undefined) return changeItem(items, body['id'] as string, body);
  const [index, to, count] = [body['index'], body['to'], body['count']] as (number | undefined)[];
  switch (body['op']) {
    case 'insert': {
      checkFields(body, ['op', 'value', 'index', 'ttlMs']);
      if (body['value'] === undefined) throw invalidRequest('An insert needs a value: {"op": "insert", "value": …}.');
      const value = fromJson(body['value']);
      return index === undefined ? items.push(value, ttlOf(body)) : items.insert(index, value, ttlOf(body));
    }
    case 'move':
      checkFields(body, ['op', 'index', 'to']);
      if (index === undefined || to === undefined)
        throw invalidRequest('A move needs two indexes: {"op": "move", "index": …, "to": …}.');
      return items.move(index, to);
    case 'remove':
      checkFields(body, ['op', 'index', 'count']);
      if (index === undefined)
        throw invalidRequest('Removing a list item needs its index: {"op": "remove", "index": …}.');
      return items.delete(index, count);
    default:
      return undefined;
  }
}

/** Unlike an index, an id still names the same item after other clients have changed the list. */
function changeItem(items: List<Writes>, id: string, body: Body): Writes {
  if (body['op'] === 'remove') {
    checkFields(body, ['op', 'id']);
    return items.remove(id);
  }
  if (body['op'] !== 'move' || body['after'] === undefined)
    throw invalidRequest(`'id' applies to {"op": "remove", "id": …} and {"op": "move", "id": …, "after": …}.`);
  checkFields(body, ['op', 'id', 'after']);
  const { after } = body;
  if (after !== null && typeof after !== 'string') throw invalidRequest(`'after' must be the id of an item, or null.`);
  return items.moveAfter(id, after);
}

/** DELETE: removes what this node has seen of one type, or of all types if `type` is undefined. */
export function remove(place: Place<Writes>, type: AskedType | undefined): Writes {
  switch (type) {
    case undefined:
      return place.delete();
    case 'register':
      return place.register().delete();
    case 'counter':
      return place.counter().reset();
    case 'flag':
    case 'flag-disable-wins':
      return place.flag(bias(type)).disable();
    case 'set':
    case 'set-remove-wins':
      return setOf(place, type).clear();
    case 'map':
      return place.map().clear();
    case 'list':
    case 'document':
    case 'stock':
      return removeKind(place, type);
  }
}

const bias = (type: TypeName): BiasOption => (type.endsWith('-wins') ? { wins: 'off' } : {});

const ttlOf = (body: Body): TtlOption => ({ ttlMs: (body['ttlMs'] ?? undefined) as number | undefined });

/** Rejects fields that belong to other operations. */
export function checkFields(body: Body, known: readonly string[]): void {
  const foreign = Object.keys(body).find((name) => !known.includes(name));
  if (foreign !== undefined)
    throw invalidRequest(`'${foreign}' does not apply to this operation. Allowed fields: ${known.join(', ')}.`);
}

function counterJson(place: Place<Writes>): Json {
  const exact = place.counter().exact();
  const rounded = Number(exact);
  return toJson(Number.isSafeInteger(rounded) ? rounded : exact);
}

/** The error for a container that does not fit in one response. Containers are never silently truncated. */
export const tooLarge = (type: AskedType): HearsayError =>
  new HearsayError(
    'AnswerTooLarge',
    `The ${type} is too large for one response. Read it in pages (limit, after), or request one element or field.`,
  );
