/**
 * Lists (list.ts), documents (document-log.ts) and stocks (stock-path.ts) are stored as fields of a map, and one map may
 * hold them all next to ordinary fields. This file distinguishes the kinds, so that each can be reported and removed on
 * its own.
 *
 * Their fields lie in a few ranges of names. Each range is skipped with one seek, regardless of its size.
 */
import { kindOfField } from '../documents/chunk-path.ts';
import { groupsIn, type Host, removalsUnder, removeUnder } from './host.ts';
import { isListField, ITEM } from '../lists/list-fields.ts';
import { endOfName, fieldPrefix, nameAt, type Path } from '../encoding/path.ts';
import { isStockField } from '../stocks/stock-path.ts';

/** `map` stands for ordinary fields. */
export type MapKind = 'map' | 'list' | 'document' | 'stock';

export const kindOfName = (field: string): MapKind =>
  isListField(field) ? 'list' : isStockField(field) ? 'stock' : kindOfField(field) === null ? 'map' : 'document';

/** Yields the names of the fields that hold data, starting after `after`. */
function* fieldsOf(host: Pick<Host<unknown>, 'scan' | 'nowMs'>, map: Path, after?: string): Generator<string> {
  const endOf = (path: Path): number => endOfName(path, map.length);
  for (const [field] of groupsIn(host, map, endOf, { after }, (name) => fieldPrefix(map, name)))
    yield nameAt(field, map.length);
}

/**
 * Names that sort before each range of one kind: items, ordinary fields, moves, documents and stocks, and the ordinary
 * fields between those.
 */
const SEEKS = [
  undefined,
  ITEM,
  `${ITEM}z`,
  '~asz',
  '~at',
  '~doc:',
  '~doc:\x7f',
  '~stock:',
  '~stock:\x7f',
  '~tnz',
  '~to',
];

/** Returns the kinds that the map at `map` holds. */
export function kindsIn(host: Pick<Host<unknown>, 'scan' | 'nowMs'>, map: Path): Set<MapKind> {
  const kinds = new Set<MapKind>();
  let found = '';
  for (const after of SEEKS) {
    if (after !== undefined && after < found) continue;
    const { done, value } = fieldsOf(host, map, after).next();
    if (done === true) break;
    kinds.add(kindOfName((found = value)));
  }
  return kinds;
}

/**
 * Removes the fields of one kind. If the map also holds other kinds, this is a single batch, and batch limits apply.
 */
export function removeFields<W>(host: Host<W>, map: Path, kind: MapKind): W {
  const kinds = kindsIn(host, map);
  if (kinds.size <= (kinds.has(kind) ? 1 : 0)) return removeUnder(host, map);
  const fields = [...fieldsOf(host, map)].filter((name) => kindOfName(name) === kind);
  return host.write(fields.flatMap((name) => removalsUnder(host, fieldPrefix(map, name))));
}
