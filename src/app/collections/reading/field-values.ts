/** The stored values of a row's fields, before validation. They come from its records, or are decoded already. */
import { readStored } from '../../../../crdts/errors/corruption.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { endOfName, parsePath, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { type Entry, hasLiveEntry } from '../../../../crdts/records/record.ts';
import type { RowRecords } from '../../../../crdts/rows/row-access.ts';
import { amountIn, ledgerIn } from '../../../../crdts/stocks/stock-records.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { fieldsOf, NO_BRANCHES, patch, type Records } from '../../live/tree.ts';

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

/** `row` has all records of its map. Returns undefined if none is present. */
export function fieldsIn(row: RowRecords, nowMs: number): FieldValues | undefined {
  const present = row.records.map((record, at) => {
    const entries = record.summary ?? record.entries;
    const suffix = row.suffixes[at]!;
    const isRegister = suffix[endOfName(suffix, 0)] === TYPE_BYTES.register;
    return (isRegister ? hasLiveEntry(entries, nowMs) : isPresent(row.map + suffix, entries, nowMs))
      ? entries
      : undefined;
  });
  return present.some((entries) => entries !== undefined) ? new StoredFields(row, present, nowMs) : undefined;
}

/** For fewer records, a linear search is faster than building a Map. */
const MAPPED_RECORDS_MIN = 24;

class StoredFields implements FieldValues {
  readonly #row: RowRecords;
  /** The dots of each record, or undefined if it is not present. */
  readonly #present: readonly (readonly Entry[] | undefined)[];
  readonly #places: ReadonlyMap<Path, number> | undefined;
  readonly #nowMs: number;

  constructor(row: RowRecords, present: readonly (readonly Entry[] | undefined)[], nowMs: number) {
    this.#row = row;
    this.#present = present;
    this.#places =
      present.length < MAPPED_RECORDS_MIN ? undefined : new Map(row.suffixes.map((each, at) => [each, at]));
    this.#nowMs = nowMs;
  }

  has(suffix: Path): boolean {
    if (suffix.at(-1) !== TYPE_BYTES.map) return this.#at(suffix) !== undefined;
    const present = this.#records().filter((_, at) => this.#present[at] !== undefined);
    return ledgerIn(present, this.#row.map + suffix).exists;
  }

  register(suffix: Path): Value | undefined {
    return this.#valueAt(suffix, registerValue);
  }

  counter(suffix: Path): number {
    return Number(this.#valueAt(suffix, counterValue) ?? 0);
  }

  stock(suffix: Path): number {
    return Number(amountIn(this.#records(), this.#row.map + suffix));
  }

  elements(suffix: Path): Value[] {
    const { map, suffixes } = this.#row;
    const inside = suffixes.filter((each, at) => this.#present[at] !== undefined && each.startsWith(suffix));
    return inside.map((each) => parsePath(map + each).element as Value);
  }

  all(): ReturnType<FieldValues['all']> {
    const whole = { records: this.#records(), isWhole: true, nowMs: this.#nowMs };
    return Object.fromEntries(fieldsOf(patch(NO_BRANCHES, this.#row.map.length, whole)));
  }

  #records(): Records {
    const { map, suffixes, records } = this.#row;
    return records.map((record, at) => [map + suffixes[at]!, record.summary ?? record.entries]);
  }

  #at(suffix: Path): readonly Entry[] | undefined {
    const at = this.#places === undefined ? this.#row.suffixes.indexOf(suffix) : (this.#places.get(suffix) ?? -1);
    return at < 0 ? undefined : this.#present[at];
  }

  /** The error must name the record, so that a member can have it repaired. */
  #valueAt<Result>(suffix: Path, read: (entries: readonly Entry[], nowMs: number) => Result): Result | undefined {
    const entries = this.#at(suffix);
    return entries && readStored(this.#row.map + suffix, () => read(entries, this.#nowMs));
  }
}
