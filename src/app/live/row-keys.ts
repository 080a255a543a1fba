/**
 * Tells the rows of collections from plain maps. Both are stored alike, so each collection declares its name when it is
 * first used in a store. src/app/collections/schema/definition.ts describes how a row is stored.
 */
import { endOfName, nameAt, type Path } from '../../../crdts/encoding/path.ts';
import type { Source } from './source.ts';

const names = new WeakMap<Source, Set<string>>();

export function declareCollection(source: Source, name: string): void {
  names.set(source, (names.get(source) ?? new Set<string>()).add(name));
}

/** Returns the path of the map of the row that `path` belongs to, or undefined if it belongs to none. */
export function rowAt(source: Source, path: Path): Path | undefined {
  const declared = names.get(source);
  const end = endOfName(path, 0);
  if (declared === undefined || path[end] !== 'm') return undefined;
  const key = nameAt(path, 0);
  return declared.has(key.slice(0, Math.max(0, key.lastIndexOf('/')))) ? path.slice(0, end + 1) : undefined;
}
