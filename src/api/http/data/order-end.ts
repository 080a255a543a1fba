/**
 * Finds the end of a collection's manual order, for a new row that a request gives no position. The stored index of the
 * order needs the app's definition, which a member may lack. So the collection is read once, and then its changes.
 *
 * Invariant: no stored row has a later position than the *end*. The end may be that of a row that was moved or deleted.
 *
 * In the *manual order*, rows sort by the position in their field `~order` (crdts/lists/positions.ts).
 */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, keysPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { isPosition } from '../../../../crdts/lists/positions.ts';
import { ORDER, ORDER_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { indexNotReady } from '../../../core/replica/rules/validation/reader.ts';
import { registerAt } from '../../../core/schema/row-records.ts';
import { appliedIn, type LookupSpace } from '../../rows/lookups.ts';

/** For one space. Writers choose the prefixes of collections. */
const COLLECTIONS_MAX = 128;
/** The records that are read between yields, and the changed rows that may wait to be read. */
const SLICE_RECORDS = 5_000;
const CHANGED_MAX = 5_000;

interface End {
  position: string;
  /** Undefined once all rows have been read. */
  unreadFrom: Path | undefined;
  /** The keys of the rows whose position has changed since. */
  readonly changed: Set<string>;
}

const known = new WeakMap<LookupSpace, OrderEnds>();

/** Returns '' if no row has a position. Throws `indexNotReady` while a large collection is being read. */
export function endOfOrder(space: LookupSpace, collection: string): string {
  if (!known.has(space)) known.set(space, new OrderEnds(space));
  return known.get(space)!.of(collection);
}

class OrderEnds {
  readonly #space: LookupSpace;
  /** By collection, the least recently used first. */
  readonly #ends = new Map<string, End>();

  constructor(space: LookupSpace) {
    this.#space = space;
    space.changeListeners.add(this.#noteChange);
  }

  of(collection: string): string {
    const end = this.#ends.get(collection) ?? this.#begin(collection);
    this.#ends.delete(collection);
    this.#ends.set(collection, end);
    if (this.#ends.size > COLLECTIONS_MAX) this.#ends.delete(this.#ends.keys().next().value!);
    if (end.unreadFrom !== undefined) throw indexNotReady();
    for (const key of end.changed) this.#readRow(end, key);
    end.changed.clear();
    return end.position;
  }

  readonly #noteChange = (path: Path): void => {
    if (!path.endsWith(ORDER_SUFFIX)) return;
    const key = nameAt(path, 0);
    const collection = key.slice(0, key.lastIndexOf('/'));
    const changed = this.#ends.get(collection)?.changed.add(key);
    if (changed !== undefined && changed.size > CHANGED_MAX) this.#ends.delete(collection);
  };

  /** Reads the first slice now, and the others in the background. */
  #begin(collection: string): End {
    const prefix = keysPrefix(`${collection}/`);
    const end: End = { position: '', unreadFrom: prefix, changed: new Set() };
    const readSlice = (): void => {
      const paths: Path[] = [];
      for (const [path] of this.#space.engine.storedRows(end.unreadFrom!, endOfPrefix(prefix)))
        if (paths.push(path) === SLICE_RECORDS) break;
      for (const path of paths) if (path.endsWith(ORDER_SUFFIX)) this.#readRow(end, nameAt(path, 0));
      end.unreadFrom = paths.length < SLICE_RECORDS ? undefined : `${paths.at(-1)}\0`;
      if (end.unreadFrom !== undefined) setImmediate(readLater);
    };
    const readLater = (): void => {
      try {
        if (this.#ends.get(collection) === end) readSlice();
      } catch {
        // The storage is closed or has failed. Whoever reads it next gets the error.
        this.#ends.delete(collection);
      }
    };
    readSlice();
    return end;
  }

  #readRow(end: End, key: string): void {
    try {
      const position = registerAt(appliedIn(this.#space), key, ORDER);
      if (typeof position === 'string' && position > end.position && isPosition(position)) end.position = position;
    } catch (error) {
      // The repair of a corrupt record is a change, so the row is read again then.
      if (!hasCode(error, ['RecordDamaged'])) throw error;
    }
  }
}
