/**
 * Reading and writing what lives at one place, each type in its own way: what stands between a route and the handles.
 * What holds many records is read by src/inspect/listing.ts.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { BiasOption, List, Place, SetHandle, TtlOption } from '../../crdts/handles.ts';
import { TYPE_BYTES, type TypeName } from '../../crdts/path.ts';
import type { Value } from '../../crdts/value.ts';
import type { ApiPlaces, Writes } from './api-store.ts';
import { fromJson, type Json, parseJson, toJson } from './json.ts';
import { type AskedType, removeKind } from './kinds.ts';
import { invalidRequest } from './request.ts';
import type { Body } from './route.ts';
import { integer, NUMBER, object, oneOf, type Schema } from './schema.ts';

export const TYPES = Object.keys(TYPE_BYTES) as readonly TypeName[];

/** A value in JSON, as json.ts writes it. */
export const VALUE: Schema = {
  title: 'Value',
  description:
    'Any JSON. What JSON cannot say is an object with one tag: {"$bigint": "12"}, {"$date": "…Z"}, {"$bytes": "base64"}, ' +
    '{"$number": "NaN"}; a key of your own that begins with $ has one $ more.',
};

export const TYPE: Schema = { ...oneOf(...TYPES), title: 'Type' };

export const ASKED_TYPE: Schema = { ...oneOf(...TYPES, 'list', 'document'), title: 'AskedType' };

const TTL: Schema = { ...NUMBER, description: 'Time to live in milliseconds, more than 0; default: for ever.' };

/** What `put` takes. */
export const PUT_BODY = object({ value: VALUE, 'ttlMs?': TTL });

const INDEX: Schema = { type: 'integer', description: 'Of an item of a list; from the end where it is less than 0.' };

/** What `operate` takes: `amount` for counters, `index`, `to` and `count` for lists. */
export const OPERATION_BODY = object(
  {
    op: oneOf('add', 'remove', 'insert', 'move'),
    'amount?': { ...NUMBER, description: 'Whole; default 1; less than 0 subtracts.' },
    'value?': VALUE,
    'ttlMs?': TTL,
    'index?': INDEX,
    'to?': { ...INDEX, description: 'Where the item is to be then.' },
    'count?': { ...integer(1, 10_000), description: 'So many items; default 1.' },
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

/** Where something lives: a key, and the fields on the way through maps. */
export interface Address {
  readonly key: string;
  readonly fields: readonly string[];
}

export function placeAt(places: ApiPlaces, { key, fields }: Address): Place<Writes> {
  let place = places.key(key);
  for (const field of fields) place = place.map().field(field);
  return place;
}

/** The value of a type that is one record, in JSON. Undefined only for a register that is not there: others begin as 0, false. */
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

/** Every concurrent value of a register, the winner first, where there is more than one. */
export function conflictsOf(place: Place<Writes>): Json[] | undefined {
  const values = place.register().conflicts();
  return values.length > 1 ? values.map(toJson) : undefined;
}

export type SetType = 'set' | 'set-remove-wins';

type ContainerType = SetType | 'map';

export const isSet = (type: AskedType | undefined): type is SetType => type === 'set' || type === 'set-remove-wins';

export const isContainer = (type: TypeName): type is ContainerType => type === 'map' || isSet(type);

export const setOf = (place: Place<Writes>, type: SetType): SetHandle<Writes> => place.set(bias(type));

/** Whether an element is in the set. Throws `InvalidRequest` for a type without elements, and for text that is not JSON. */
export function hasElement(
  place: Place<Writes>,
  type: AskedType | undefined,
  text: string,
): { element: Json; value: boolean } {
  if (!isSet(type)) throw invalidRequest("'element' goes with type=set or set-remove-wins");
  const element = elementOf('element', text);
  return { element: toJson(element), value: setOf(place, type).has(element) };
}

/** An element as the query parameter `name` has it, in JSON. Throws `InvalidJson`, `InvalidValue`. */
export function elementOf(name: string, text: string): Value {
  try {
    return fromJson(parseJson(text));
  } catch (error) {
    if (error instanceof HearsayError) throw error;
    throw new HearsayError('InvalidJson', `'${name}' is not JSON (text needs its quotes): ${String(error)}`, {}, error);
  }
}

/** PUT: a register's value, a flag's state. Throws `InvalidRequest` for types that are not replaced as a whole. */
export function put(place: Place<Writes>, type: AskedType, body: Body): Writes {
  refuseDocument(type);
  const ttl = ttlOf(body);
  if (type === 'register') return place.register().set(fromJson(body['value']), ttl);
  if (type !== 'flag' && type !== 'flag-disable-wins') {
    const op = type === 'list' ? 'insert' : 'add';
    throw invalidRequest(`a ${type} is not replaced as a whole: POST an operation, such as {"op": "${op}", …}`);
  }
  if (typeof body['value'] !== 'boolean') throw invalidRequest('the value of a flag must be true or false');
  if (!body['value'] && ttl.ttlMs !== undefined) throw invalidRequest('only a flag that is on can have a ttlMs');
  return body['value'] ? place.flag(bias(type)).enable(ttl) : place.flag(bias(type)).disable();
}

/** POST: an operation on a counter, a set or a list, which may also be called a map. */
export function operate(place: Place<Writes>, type: AskedType, body: Body): Writes {
  refuseDocument(type);
  const op = body['op'];
  if (type === 'counter' && op === 'add') {
    checkFields(body, ['op', 'amount']);
    return place.counter().add((body['amount'] ?? 1) as number);
  }
  if (isSet(type) && (op === 'add' || op === 'remove')) {
    checkFields(body, op === 'add' ? ['op', 'value', 'ttlMs'] : ['op', 'value']);
    if (body['value'] === undefined) throw invalidRequest('the body has the element: {"op": …, "value": …}');
    const set = setOf(place, type);
    const element = fromJson(body['value']);
    return op === 'add' ? set.add(element, ttlOf(body)) : set.remove(element);
  }
  const written = type === 'list' || type === 'map' ? changeList(place.list(), body) : undefined;
  if (written !== undefined) return written;
  const known =
    'add (counter, set), remove (set), insert, move, remove (list); PUT writes registers and flags, DELETE resets and clears';
  throw invalidRequest(`a ${type} has no operation ${JSON.stringify(op) ?? 'in the body'}; "op" is one of ${known}`);
}

function refuseDocument(type: AskedType): void {
  if (type === 'document')
    throw invalidRequest('a document is edited through its library (Yjs, Automerge); HTTP can read and delete it');
}

function changeList(items: List<Writes>, body: Body): Writes | undefined {
  const [index, to, count] = [body['index'], body['to'], body['count']] as (number | undefined)[];
  switch (body['op']) {
    case 'insert': {
      checkFields(body, ['op', 'value', 'index', 'ttlMs']);
      if (body['value'] === undefined) throw invalidRequest('the body has the value: {"op": "insert", "value": …}');
      const value = fromJson(body['value']);
      return index === undefined ? items.push(value, ttlOf(body)) : items.insert(index, value, ttlOf(body));
    }
    case 'move':
      checkFields(body, ['op', 'index', 'to']);
      if (index === undefined || to === undefined)
        throw invalidRequest('a move has an index, and to: {"op": "move", …}');
      return items.move(index, to);
    case 'remove':
      checkFields(body, ['op', 'index', 'count']);
      if (index === undefined) throw invalidRequest('the body has the index of the item: {"op": "remove", "index": …}');
      return items.delete(index, count);
    default:
      return undefined;
  }
}

/** DELETE: what is seen here, as one type or, without one, whatever it is. */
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
      return removeKind(place, type);
  }
}

const bias = (type: TypeName): BiasOption => (type.endsWith('-wins') ? { wins: 'off' } : {});

const ttlOf = (body: Body): TtlOption => ({ ttlMs: body['ttlMs'] as number | undefined });

/** Of the fields that operations have, those of this one. */
function checkFields(body: Body, known: readonly string[]): void {
  const foreign = Object.keys(body).find((name) => !known.includes(name));
  if (foreign !== undefined)
    throw invalidRequest(`'${foreign}' does not go with this operation: ${known.join(', ')} do`);
}

function counterJson(place: Place<Writes>): Json {
  const exact = place.counter().exact();
  const rounded = Number(exact);
  return toJson(Number.isSafeInteger(rounded) ? rounded : exact);
}

/** Of a set or map that has more than one answer takes: such are never cut short unseen. */
export const tooLarge = (type: AskedType): HearsayError =>
  new HearsayError(
    'AnswerTooLarge',
    `the ${type} is too large for one answer: read it in pages (limit, after), or ask for one element or field`,
  );
