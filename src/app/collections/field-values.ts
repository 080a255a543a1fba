/** The stored values of a row's fields, before validation. They come from its records, or are decoded already. */
import { readStored } from '../../../crdts/corruption.ts';
import { isPresent } from '../../../crdts/host.ts';
import { parsePath, type Path } from '../../../crdts/path.ts';
import type { Entry } from '../../../crdts/record.ts';
import { ledgerIn } from '../../../crdts/stock-records.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/value.ts';
import { fieldsOf, NO_BRANCHES, patch, type Records } from '../live/tree.ts';

/** The fields of a map that is not empty, by the result of `suffixOf`. */
export interface FieldValues {
  /** For anything but a set. */
  has(suffix: Path): boolean;
  register(suffix: Path): Value | undefined;
  counter(suffix: Path): number;
  stock(suffix: Path): number;
  elements(suffix: Path): readonly Value[];
  all(): { readonly [name: string]: Value };
}

/** For values that are decoded already. A set is an array. */
export const fieldValues = (values: ReadonlyMap<Path, Value | undefined>, all: FieldValues['all']): FieldValues => ({
  has: (suffix) => values.get(suffix) !== undefined,
  register: (suffix) => values.get(suffix),
  counter: (suffix) => Number(values.get(suffix) ?? 0),
  // An ordinary map may have the name of a stock.
  stock: (suffix) => Number(values.get(suffix) ?? 0) || 0,
  elements: (suffix) => (values.get(suffix) ?? []) as readonly Value[],
  all,
});

/** `records` are all those under `map`. Returns undefined if none is present. */
export function fieldsIn(map: Path, records: Records, nowMs: number): FieldValues | undefined {
  const present = records.filter((record) => isPresent(record[0], record[1], nowMs));
  return present.length === 0 ? undefined : new StoredFields(map, records, present, nowMs);
}

/** For fewer records, a linear search is faster than building a Map. */
const MAPPED_RECORDS_MIN = 24;

class StoredFields implements FieldValues {
  readonly #map: Path;
  readonly #records: Records;
  readonly #present: Records;
  readonly #byPath: ReadonlyMap<Path, readonly Entry[]> | undefined;
  readonly #nowMs: number;

  constructor(map: Path, records: Records, present: Records, nowMs: number) {
    this.#map = map;
    this.#records = records;
    this.#present = present;
    this.#byPath = present.length < MAPPED_RECORDS_MIN ? undefined : new Map(present);
    this.#nowMs = nowMs;
  }

  has(suffix: Path): boolean {
    return suffix.endsWith('m') ? ledgerIn(this.#present, this.#map + suffix).exists : this.#at(suffix) !== undefined;
  }

  register(suffix: Path): Value | undefined {
    return this.#valueAt(suffix, registerValue);
  }

  counter(suffix: Path): number {
    return Number(this.#valueAt(suffix, counterValue) ?? 0);
  }

  stock(suffix: Path): number {
    return Number(ledgerIn(this.#records, this.#map + suffix).amount);
  }

  elements(suffix: Path): Value[] {
    const inside = this.#present.filter(([path]) => path.startsWith(suffix, this.#map.length));
    return inside.map(([path]) => parsePath(path).element as Value);
  }

  all(): ReturnType<FieldValues['all']> {
    const whole = { records: this.#records, isWhole: true, nowMs: this.#nowMs };
    return Object.fromEntries(fieldsOf(patch(NO_BRANCHES, this.#map.length, whole)));
  }

  #at(suffix: Path): readonly Entry[] | undefined {
    if (this.#byPath !== undefined) return this.#byPath.get(this.#map + suffix);
    const length = this.#map.length + suffix.length;
    return this.#present.find((record) => record[0].length === length && record[0].endsWith(suffix))?.[1];
  }

  /** The error must name the record, so that a member can have it repaired. */
  #valueAt<Result>(suffix: Path, read: (entries: readonly Entry[], nowMs: number) => Result): Result | undefined {
    const entries = this.#at(suffix);
    return entries && readStored(this.#map + suffix, () => read(entries, this.#nowMs));
  }
}
