/**
 * Finds the type of a field that a row lacks. An unused counter or an empty set is not stored. So unless a description
 * has the field, the first row of the collection that has the field decides.
 *
 * A *description* is a collection's schema as plain data (src/core/schema/description.ts). A *column* is the field of
 * one name in all rows of a collection.
 */
import { groupsIn, type Host } from '../../../../crdts/handles/host.ts';
import {
  endOfName,
  fieldPrefix,
  keyPrefix,
  keysPrefix,
  nameAt,
  type Path,
  typed,
} from '../../../../crdts/encoding/path.ts';
import { ID, ID_SUFFIX, isId } from '../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { Catalog } from '../../../core/schema/catalog.ts';
import type { ApiHost } from '../../types/hosts.ts';
import { type FieldType, holds, kindAt, mismatch, thingsAt, typeAt } from './assignment.ts';

/** The most fields that one request reads. Usually the first row answers. */
const FIELDS_MAX = 2_000;

type ColumnType = FieldType | 'list';
type TakenType = 'counter' | 'stock' | 'set' | 'list';

interface Search {
  readonly types: Map<string, ColumnType>;
  readonly unread: Iterator<readonly [Path, unknown]>;
}

/** Returns the id that a row under this key has. */
export const idIn = (key: string): string | undefined => /.\/([^/]+)$/s.exec(key)?.[1];

/** Lives for one request. */
export class ColumnTypes {
  readonly #host: Host<unknown> & Pick<ApiHost, 'context'>;
  readonly #catalog: Catalog | undefined;
  readonly #searches = new Map<string, Search>();
  /** By collection and field: the key in which this request has last given the field a type. */
  readonly #written = new Map<string, string>();
  #readCount = 0;

  constructor(host: Host<unknown> & Pick<ApiHost, 'context'>, catalog?: Catalog) {
    this.#host = host;
    // That of the trash also has the collections that the member's program uses.
    this.#catalog = host.context?.trash?.catalog ?? catalog;
  }

  /** A batch may name a type in its first row only, after the search has passed that row. */
  noteWritten(key: string, field: string): void {
    this.#written.set(collectionIn(key) + field, key);
  }

  #writtenType(prefix: string, field: string): ColumnType | undefined {
    const key = this.#written.size === 0 ? undefined : this.#written.get(prefix + field);
    if (key === undefined) return undefined;
    const map = typed(keyPrefix(key), 'map');
    const [thing] = thingsAt(this.#host, fieldPrefix(map, field));
    const isRow = holds(this.#host, map + ID_SUFFIX, key.slice(prefix.length));
    return isRow && thing !== undefined ? kindAt(this.#host, thing) : undefined;
  }

  /** `key` must hold a row. Throws `TypeMismatch` if the column's counter, stock or set cannot hold the value. */
  typeFor(key: string, field: string, value: Value): FieldType {
    const type = this.columnOf(key, field);
    if (type === undefined) return 'register';
    if (type === 'list') return Array.isArray(value) ? 'map' : 'register';
    if (type === 'set' ? Array.isArray(value) : typeof value === 'bigint' || Number.isSafeInteger(value)) return type;
    throw mismatch(key, field, type, 'It has that type in other rows of the collection.');
  }

  /** Returns the type of the field in the rows beside `key`, if a new field takes it over. */
  columnOf(key: string, field: string): TakenType | undefined {
    return this.#takenType(collectionIn(key), field);
  }

  /** Whether `columnOf` is undefined for all these fields. */
  arePlain(key: string, fields: readonly string[]): boolean {
    const prefix = collectionIn(key);
    return fields.every((field) => this.#takenType(prefix, field) === undefined);
  }

  #takenType(prefix: string, field: string): TakenType | undefined {
    if (field === ID) return undefined;
    const described = this.#catalog?.collection(prefix.slice(0, -1))?.storedAs(field) ?? [];
    const only = described.length === 1 ? described[0]?.description.type : undefined;
    if (only !== undefined) return only === 'register' ? undefined : only;
    const type = this.#find(prefix, field) ?? this.#writtenType(prefix, field);
    return type === 'counter' || type === 'stock' || type === 'set' || type === 'list' ? type : undefined;
  }

  #find(prefix: string, field: string): ColumnType | undefined {
    const search: Search = this.#searches.get(prefix) ?? {
      types: new Map(),
      unread: groupsIn(this.#host, keysPrefix(prefix), endOfField),
    };
    this.#searches.set(prefix, search);
    while (!search.types.has(field) && this.#readCount < FIELDS_MAX) {
      const next = search.unread.next();
      if (next.done) break;
      this.#readCount++;
      const [thing] = next.value;
      const [map, id] = [outerOf(thing), nameAt(thing, 0).slice(prefix.length)];
      if (map === thing || !isId(id)) continue;
      const name = nameAt(thing, map.length);
      if (!search.types.has(name) && holds(this.#host, map + ID_SUFFIX, id))
        search.types.set(name, kindAt(this.#host, thing));
    }
    return search.types.get(field);
  }
}

const collectionIn = (key: string): string => key.slice(0, key.lastIndexOf('/') + 1);

const outerOf = (path: Path): Path => path.slice(0, endOfName(path, 0) + 1);

function endOfField(path: Path): number {
  const outer = outerOf(path);
  return typeAt(outer) === 'map' ? endOfName(path, outer.length) + 1 : outer.length;
}
