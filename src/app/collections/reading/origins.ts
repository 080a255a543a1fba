/**
 * Makes `update(id, { ...row, title })` write only what its caller has changed, although others have changed the row since it was
 * read. The *origin* of such values is the version of the row that they were copied from. It is found in one of two ways:
 *
 * - In a browser, a row carries its origin under a symbol, which a spread copies. Rows in Node do not, because tests compare them
 *   deeply, and servers serialise them with libraries that refuse symbols.
 * - For a whole row without that symbol, it is the version that was read last. That can be newer than the true origin, but not older.
 *
 * The origin does not apply to a field that the app has written since. Otherwise it could not set the field back.
 */
import { ID } from '../../../../crdts/rows/row-layout.ts';
import { IS_BROWSER_BUILD } from '../../../platform/system/target.ts';
import type { Column, Shape } from '../schema/column.ts';
import { isPlain, isSame, keyOf, type Parts } from '../schema/equality.ts';

const ORIGIN = Symbol('hearsay.origin');
/** The writes to the rows that were written longest ago are forgotten beyond this number. */
const WRITTEN_ROWS_MAX = 1_000;

interface Origin {
  readonly row: Parts;
  /** The number of updates before it was read. */
  readonly at: number;
}

/** A function, because the frameworks' proxies and deep copies leave one as it is. */
type Carrier = (asker: Origins) => Origin | undefined;

interface WrittenField {
  readonly at: number;
  /** What was given for a set. */
  readonly elements: readonly unknown[] | undefined;
}

interface Written {
  readonly fields: Map<string, WrittenField>;
  /** The number of updates before the row was last read. */
  readAt: number;
}

export class Origins {
  readonly #columns: Shape['columns'];
  #updateCount = 0;
  /** By row id, the latest last. */
  readonly #written = new Map<string, Written>();

  constructor({ columns }: Pick<Shape, 'columns'>) {
    this.#columns = columns;
  }

  /** Call with each row that was just decoded, before it is frozen. */
  mark(row: Parts): void {
    if (!IS_BROWSER_BUILD) return;
    const at = this.#updateCount;
    (row as { [ORIGIN]?: Carrier })[ORIGIN] = (asker) => (asker === this ? { row, at } : undefined);
  }

  /** Call when a reader gets the current version of a row. */
  noteRead(id: string): void {
    const written = this.#written.get(id);
    if (written !== undefined) written.readAt = this.#updateCount;
  }

  /**
   * Returns the part of an update's argument that its caller has changed. `staleRow` returns the version that was read last, if that is no
   * longer the current one.
   */
  changesIn(id: string, values: object, staleRow: () => Parts | undefined): object {
    if (!isPlain(values)) return values;
    const origin = this.#originOf(id, values, staleRow);
    const changes = origin === undefined ? values : this.#since(origin, id, values);
    this.#noteWritten(id, values, changes);
    return changes;
  }

  #originOf(id: string, values: Parts, staleRow: () => Parts | undefined): Origin | undefined {
    const carrier = (values as { [ORIGIN]?: Carrier })[ORIGIN];
    if (carrier !== undefined) {
      const origin = carrier(this);
      return origin?.row[ID] === id ? origin : undefined;
    }
    // A form that has been through JSON lacks the fields that are undefined.
    const row = values[ID] === id ? staleRow() : undefined;
    if (row === undefined || Object.keys(row).some((name) => row[name] !== undefined && !(name in values)))
      return undefined;
    // A server may be sent a row that another has shown. If that equals an old version, it sets something back.
    return isSame(values, row) ? undefined : { row, at: this.#written.get(id)?.readAt ?? 0 };
  }

  #since({ row, at }: Origin, id: string, values: Parts): Parts {
    const written = this.#written.get(id)?.fields;
    const changes = Object.entries(values).flatMap(([name, value]) => {
      const column = this.#columns.get(name);
      if (column === undefined) return [[name, value]];
      const last = written?.get(name);
      const change = changeOf(column, value, row[name], last !== undefined && last.at > at ? last : undefined);
      return change === UNCHANGED ? [] : [[name, change]];
    });
    return Object.fromEntries(changes);
  }

  #noteWritten(id: string, values: Parts, changes: Parts): void {
    const written = this.#written.get(id) ?? { fields: new Map(), readAt: this.#updateCount };
    const at = ++this.#updateCount;
    for (const name of Object.keys(changes)) {
      const [type, value] = [this.#columns.get(name)?.type, values[name]];
      // Additions and removals merge with a copy's changes, as those of others do.
      if (type === undefined || (type !== 'register' && isPlain(value))) continue;
      written.fields.set(name, { at, elements: type === 'set' && Array.isArray(value) ? [...value] : undefined });
    }
    this.#written.delete(id);
    this.#written.set(id, written);
    if (this.#written.size > WRITTEN_ROWS_MAX) this.#written.delete(this.#written.keys().next().value!);
  }
}

const UNCHANGED = Symbol();

/** `written` is what the app has given for the field since it was `read`. */
function changeOf({ type }: Column, value: unknown, read: unknown, written?: WrittenField): unknown {
  if (written === undefined && isSame(value, read)) return UNCHANGED;
  if (type === 'counter' && written === undefined && Number.isSafeInteger(value))
    return { add: (value as number) - (read as number) };
  if (type !== 'set' || !Array.isArray(value) || !Array.isArray(read)) return value;
  // The earlier write may have failed, so the set may have either content.
  const other = written?.elements ?? read;
  return {
    add: [...new Set([...without(value, read), ...without(value, other)])],
    remove: without([...new Set([...read, ...other])], value),
  };
}

/** Returns the elements of a set that another does not have. */
export function without(all: readonly unknown[], some: readonly unknown[]): unknown[] {
  const keys = new Set(some.map((element) => keyOf(element)));
  return all.filter((element) => !keys.has(keyOf(element)));
}
