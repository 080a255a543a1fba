/**
 * A list is implemented as a map with reserved field names (list.ts). This file recognises them and builds the array.
 *
 * The names are stored, and the HTTP client reads them in responses (src/api/client/places.ts), so they cannot change.
 */
import { isPosition } from './positions.ts';
import type { Value } from '../encoding/value.ts';

/** Prefix of an item's field name. */
export const ITEM = '|';
/** The fields that record moves. */
export const TO = '~to';
export const AT = '~at';

/**
 * Converts the fields of a map to a value: an array in list order if they all belong to a list, and an object
 * otherwise.
 */
export function valueOfFields(fields: ReadonlyMap<string, Value>): Value {
  const isList = fields.size > 0 && [...fields.keys()].every(isListField);
  return isList ? itemsOfFields(fields) : Object.fromEntries(fields);
}

/** Returns true if a map field is part of a list. */
export const isListField = (name: string): boolean => name === TO || name === AT || isItem(name);

/** If an item has several types, all but the first have the type appended to the name. */
const isItem = (name: string): boolean => name.startsWith(ITEM) && isPosition(name.slice(1).split(' ')[0] as string);

type Moves = Readonly<Record<string, Value>>;

/** Returns the values of the list items among `fields`, in list order. */
export function itemsOfFields(fields: ReadonlyMap<string, Value>): Value[] {
  const to = fields.get(TO) as Moves | undefined;
  const at = fields.get(AT) as Moves | undefined;
  const items: [place: string, value: Value][] = [];
  for (const [name, value] of fields) {
    const id = name.slice(1);
    if (!name.startsWith(ITEM) || !isPosition(id)) continue;
    const place = to?.[id] as string;
    // As `ListItem.value` does, prefer the register of an item with several types.
    const register = fields.get(`${name} (register)`);
    items.push([at?.[place] === id ? place : id, register ?? value]);
  }
  return items.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, value]) => value);
}
