/**
 * Tells the rows of collections from plain maps. Both are stored alike, so each collection declares its name when it is
 * first used in a store. src/app/collections/schema/definition.ts describes how a row is stored.
 */
import { endOfName, nameAt, type Path } from '../../../crdts/encoding/path.ts';
import type { DeleteSource } from '../../core/schema/deleting.ts';
import type { Source } from './source.ts';
import type { Edit } from '../../../crdts/records/records.ts';

/** What undo needs of a collection. */
export interface RowDeleter {
  /** Returns the edits of a delete (src/core/schema/deleting.ts), or none if there is no such row. The marks list what `records` has. */
  editsOfDelete(id: string, records?: DeleteSource): Edit[];
  readonly records: DeleteSource;
  /** How long a delete can be undone. */
  readonly retentionMs: number;
  /** Call inside the batch that restores the row. Throws `InvalidRow` if a unique value is taken, or if the root's parent is missing. */
  checkReturned(id: string, isRoot: boolean): void;
}

const names = new WeakMap<Source, Map<string, () => RowDeleter>>();

export function declareCollection(source: Source, name: string, deleter: () => RowDeleter): void {
  names.set(source, (names.get(source) ?? new Map<string, () => RowDeleter>()).set(name, deleter));
}

/** Returns undefined unless the key is that of a row. */
export const deleterAt = (source: Source, key: string): RowDeleter | undefined =>
  names.get(source)?.get(key.slice(0, Math.max(0, key.lastIndexOf('/'))))?.();

/** Returns the path of the map of the row that `path` belongs to, or undefined if it belongs to none. */
export function rowAt(source: Source, path: Path): Path | undefined {
  const declared = names.get(source);
  const end = endOfName(path, 0);
  if (declared === undefined || path[end] !== 'm') return undefined;
  const key = nameAt(path, 0);
  return declared.has(key.slice(0, Math.max(0, key.lastIndexOf('/')))) ? path.slice(0, end + 1) : undefined;
}
