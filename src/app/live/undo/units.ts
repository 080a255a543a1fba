/**
 * Finds the rows of collections and the items of lists in which a batch has changed records. Each is a *unit*: it has many
 * records, but an undo must revert or leave it whole (plan.ts). rows.ts has the inserts and deletes of rows.
 */
import type { ReadableRecords } from '../../../../crdts/deletes/covered-records.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { AT, ITEM, TO } from '../../../../crdts/lists/list-fields.ts';
import {
  endOfName,
  endOfPrefix,
  fieldPrefix,
  keysPrefix,
  nameAt,
  type Path,
  typed,
  typeOf,
} from '../../../../crdts/encoding/path.ts';
import { isPosition } from '../../../../crdts/lists/positions.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { rowAt } from '../row-keys.ts';
import type { Source } from '../source.ts';

export interface Unit {
  /** The start of the paths of all its records. */
  readonly prefix: Path;
  readonly isRow: boolean;
  /**
   * The record by which a history notices what others do to the unit as a whole. For a row it is the id.
   * For an item it is the register that a move writes.
   */
  readonly anchor: Path;
  /** Whether the device showed the unit before and after the batch. A later refusal does not change these. */
  readonly existedBefore: boolean;
  readonly existedAfter: boolean;
  /** The unit's records that the batch has changed or relied on. */
  readonly paths: Set<Path>;
}

type Records = ReadonlyMap<Path, readonly Entry[]>;

/** Call right after a write, with the records as they were before it. An enclosing unit precedes those inside it. */
export function unitsOf(source: Source, records: ReadableRecords, earlier: Records): Unit[] {
  const units = new Map<Path, Unit>();
  const newUnit = (prefix: Path, anchor: Path, isRow: boolean): Unit => {
    const start = isRow ? anchor : prefix;
    const nowMs = source.access.nowMs();
    const [existedBefore, existedAfter] = [exists(records, start, nowMs, earlier), exists(records, start, nowMs)];
    return { prefix, isRow, anchor, existedBefore, existedAfter, paths: new Set() };
  };
  for (const path of earlier.keys()) {
    const addTo = (prefix: Path, anchor: Path, isRow: boolean): void => {
      if (!units.has(prefix)) units.set(prefix, newUnit(prefix, anchor, isRow));
      units.get(prefix)?.paths.add(path);
    };
    const row = rowAt(source, path);
    if (row !== undefined) addTo(row, row + ID_SUFFIX, true);
    for (const [map, field] of fieldsOf(path)) {
      if (field.startsWith(ITEM) && isPosition(field.slice(1)))
        addTo(fieldPrefix(map, field), positionOf(map, field.slice(1)), false);
    }
  }
  return [...units.values()];
}

/** Yields the paths of the present records. `earlier` overrides those of the store. */
export function* presentUnder(
  records: ReadableRecords,
  prefix: Path,
  nowMs: number,
  earlier?: Records,
): Generator<Path> {
  for (const [path, entries] of records.scan(prefix, endOfPrefix(prefix)))
    if (isPresent(path, earlier?.get(path) ?? entries, nowMs)) yield path;
}

export function exists(records: ReadableRecords, prefix: Path, nowMs: number, earlier?: Records): boolean {
  const [first] = presentUnder(records, prefix, nowMs, earlier);
  return first !== undefined;
}

/** The prefix of the keys under a row's own, such as `tasks/7/files/`. */
export const keysUnder = (row: Path): Path => keysPrefix(`${nameAt(row, 0)}/`);

/** Returns true for the fields that say that a row was edited or restored. They are never reverted. */
export const isBookkeeping = (source: Source, path: Path): boolean =>
  [EDITED_SUFFIX, TRASHED_SUFFIX].some(
    (suffix) => path.endsWith(suffix) && rowAt(source, path) === path.slice(0, -suffix.length),
  );

/** The register that holds the position of a moved item. */
export const positionOf = (list: Path, id: string): Path =>
  typed(fieldPrefix(typed(fieldPrefix(list, TO), 'map'), id), 'register');

/** Yields each map that encloses `path`, outermost first, with the name of the field that leads to `path`. */
export function* fieldsOf(path: Path): Generator<readonly [map: Path, field: string]> {
  for (let end = endOfName(path, 0); path[end] === 'm'; end = endOfName(path, end + 1))
    yield [path.slice(0, end + 1), nameAt(path, end + 1)];
}

/**
 * If the record holds a move of a list, returns the list, the map (`TO` or `AT`) and the field in it. `TO` maps the id
 * of an item to its position, and `AT` maps that position to the id (crdts/lists/list.ts).
 */
export function moveAt(path: Path): { readonly list: Path; readonly kind: string; readonly name: string } | undefined {
  const [outer, inner] = [...fieldsOf(path)].slice(-2);
  if (outer === undefined || inner === undefined || (outer[1] !== TO && outer[1] !== AT)) return undefined;
  return typeOf(path) === 'register' ? { list: outer[0], kind: outer[1], name: inner[1] } : undefined;
}
