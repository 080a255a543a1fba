/**
 * Lists and documents by those names. Both are stored as maps, and answers that name the stored type say `map`. Requests may ask for
 * `type=list` or `type=document`, and a map that holds one of them comes with `kinds`.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Place } from '../../crdts/handles.ts';
import { ITEM, itemsOfFields } from '../../crdts/list-fields.ts';
import { kindOfName, kindsIn, type MapKind, removeFields } from '../../crdts/map-kinds.ts';
import type { TypeName } from '../../crdts/path.ts';
import type { Value } from '../../crdts/value.ts';
import type { Writes } from './api-store.ts';
import { list, oneOf, type Schema } from './schema.ts';

/** What `type` may be in a request. */
export type AskedType = TypeName | MapKind;

export const isInMap = (type: AskedType | undefined): type is 'list' | 'document' =>
  type === 'list' || type === 'document';

export const storedType = (type: AskedType): TypeName => (isInMap(type) ? 'map' : type);

export const KINDS: Schema = {
  ...list(oneOf('map', 'list', 'document')),
  description: 'Of a map that holds a list or a document: all that it holds. `map` stands for ordinary fields.',
};

/** The `kinds` field for what `place` gives, as `type`. It is left out for an ordinary map, and for one that cannot be read. */
export function kindsField(place: () => Place<Writes>, type: TypeName): { kinds: MapKind[] } | undefined {
  if (type !== 'map') return undefined;
  try {
    const map = place().map();
    // Most maps have no name this late in the order, and cost one seek.
    if (map.keys({ after: ITEM }).next().done === true) return undefined;
    const kinds = [...kindsIn(map['host'], map.path)];
    return kinds.some(isInMap) ? { kinds } : undefined;
  } catch (error) {
    if (error instanceof HearsayError) return undefined;
    throw error;
  }
}

export function removeKind(place: Place<Writes>, kind: MapKind): Writes {
  const map = place.map();
  return removeFields(map['host'], map.path, kind);
}

/** The list in a map that was read whole. */
export const listIn = (map: Value): Value =>
  Array.isArray(map) ? map : itemsOfFields(new Map(Object.entries(map as object)));

/** A map that was read whole, without the fields of its list. */
export const withoutList = (map: Value): Value =>
  Object.fromEntries(Object.entries(map as object).filter(([name]) => kindOfName(name) !== 'list'));
