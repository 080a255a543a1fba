/** How the fields of a map are those of a list (list.ts), and what such a map comes to as a value. */
import { isPosition } from './positions.ts';
import type { Value } from './value.ts';

/** Before the name of an item. */
export const ITEM = '|';
/** Where items are that were moved. */
export const TO = '~to';
export const AT = '~at';

/** The value of a map whose fields have these: that of a list as an array, in its order. */
export function valueOfFields(fields: ReadonlyMap<string, Value>): Value {
  const isList = fields.size > 0 && [...fields.keys()].every(isListField);
  return isList ? itemsOfFields(fields) : Object.fromEntries(fields);
}

/** Whether a field of a map is part of a list. */
export const isListField = (name: string): boolean => name === TO || name === AT || isItem(name);

/** Of an item with several types, the others have theirs behind the name. */
const isItem = (name: string): boolean => name.startsWith(ITEM) && isPosition(name.slice(1).split(' ')[0] as string);

type Moves = Readonly<Record<string, Value>>;

/** Of those fields, the items of a list. */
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
