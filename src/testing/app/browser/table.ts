/** An object store of the simulated IndexedDB, and the order of its keys. */

export type Key = number | string | readonly Key[];
type Range = (key: Key) => boolean;
export type Query = Key | Range | null | undefined;

const TYPES = ['number', 'string', 'object'];

function compare(a: Key, b: Key): number {
  if (typeof a !== typeof b) return TYPES.indexOf(typeof a) - TYPES.indexOf(typeof b);
  if (typeof a !== 'object' || typeof b !== 'object') return a < b ? -1 : Number(a > b);
  return a.map((part, i) => compare(part, b[i] ?? part)).find(Boolean) ?? a.length - b.length;
}

const isBelow = (a: Key, b: Key, isOpen = false): boolean => compare(a, b) < (isOpen ? 0 : 1);

/** Stands for `IDBKeyRange`. */
export const KEY_RANGES = {
  lowerBound:
    (low: Key, isOpen?: boolean): Range =>
    (key) =>
      isBelow(low, key, isOpen),
  upperBound:
    (high: Key, isOpen?: boolean): Range =>
    (key) =>
      isBelow(key, high, isOpen),
  bound:
    (low: Key, high: Key, isLowOpen?: boolean, isHighOpen?: boolean): Range =>
    (key) =>
      isBelow(low, key, isLowOpen) && isBelow(key, high, isHighOpen),
};

const matches = (query: Query, key: Key): boolean =>
  typeof query === 'function' ? query(key) : compare(query ?? key, key) === 0;

type Rows = readonly (readonly [Key, unknown])[];

export class Table {
  /** Sorted. Each change replaces the list, so copies can share it. */
  rows: Rows;
  readonly #keyPath: string | undefined;

  constructor(keyPath: string | undefined, rows: Rows = []) {
    this.#keyPath = keyPath;
    this.rows = rows;
  }

  copy(): Table {
    return new Table(this.#keyPath, this.rows);
  }

  keys(query: Query, count?: number): Key[] {
    return this.#find(query, count).map(([key]) => key);
  }

  values(query: Query, count?: number): unknown[] {
    return this.#find(query, count).map(([, value]) => structuredClone(value));
  }

  #find(query: Query, count: number | undefined): Rows {
    return this.rows.filter(([key]) => matches(query, key)).slice(0, count);
  }

  put(value: unknown, key: Key = Reflect.get(value as object, this.#keyPath ?? '')): void {
    this.delete(key);
    this.rows = this.rows.toSpliced(this.rows.findLastIndex(([other]) => isBelow(other, key)) + 1, 0, [key, value]);
  }

  delete(query: Query): void {
    this.rows = this.rows.filter(([key]) => !matches(query, key));
  }
}
