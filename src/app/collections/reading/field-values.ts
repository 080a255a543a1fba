/**
 * Reads the stored values of a row's fields, before rows.ts checks them against the schema.
 *
 * A row is stored as a map. A field is identified by its *suffix*: the rest of its path after the path of the map,
 * which encodes the field's name and type (`suffixOf` in crdts/rows/row-layout.ts). So a register and a counter of one
 * name are two fields. The types are stored as follows:
 *
 *     register, counter, flag    one record, at the suffix
 *     set                        one record for each element, under the suffix
 *     stock                      a nested map, with the records of its ledger under the suffix
 *
 * A record is *present* if it reads as a value, and is not deleted or expired. `FieldValues` has two sources:
 * `fieldsIn` reads the records of a local store, and `fieldValues` wraps values that are decoded already, such as a
 * response over HTTP. A new method needs both.
 *
 * Indexes (../indexes/layout.ts) and writes (../writing/edits.ts) read stored fields with code of their own.
 * test/full/app/collections/remote.test.ts and decode-row.test.ts check that the two sources give the same rows.
 */
import { readStored } from '../../../../crdts/errors/corruption.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { endOfName, parsePath, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { type Entry, hasLiveEntry } from '../../../../crdts/records/record.ts';
import type { RowRecords } from '../../../../crdts/rows/row-access.ts';
import { amountIn, ledgerIn } from '../../../../crdts/stocks/stock-records.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { NO_BRANCHES, objectOfFields, patch, type Records } from '../../live/tree.ts';

/** The fields of one row. Each method takes a suffix of the type that it is named after. */
export interface FieldValues {
  /** Whether a register, counter, flag or stock is present. For a set, use `elements`. */
  has(suffix: Path): boolean;
  /** Returns undefined if the register is absent, and the winner if it has a conflict. */
  register(suffix: Path): Value | undefined;
  /** Returns 0 if the counter is absent. A value beyond the safe integers is rounded. */
  counter(suffix: Path): number;
  /** Returns the amount of the stock, or 0 if it is absent. */
  stock(suffix: Path): number;
  /**
   * Returns the elements of a set in the order of the source, which for a local store is that of their paths. An absent
   * set has none. A row gets a copy: rows.ts validates the elements, keeps their order, and freezes a local row.
   */
  elements(suffix: Path): readonly Value[];
  /** Returns every field by its name, as `MapHandle.toObject` does. That includes fields that the schema lacks. */
  all(): { readonly [name: string]: Value };
}

/** Wraps values that are decoded already. `values` has them by suffix, with an array for a set. */
export const fieldValues = (values: ReadonlyMap<Path, Value | undefined>, all: FieldValues['all']): FieldValues => ({
  has: (suffix) => values.get(suffix) !== undefined,
  register: (suffix) => values.get(suffix),
  counter: (suffix) => Number(values.get(suffix) ?? 0),
  // A stock has the suffix of a map. So the value may be an ordinary map of that name, which gives NaN.
  stock: (suffix) => Number(values.get(suffix) ?? 0) || 0,
  elements: (suffix) => (values.get(suffix) ?? []) as readonly Value[],
  all,
});

/**
 * Reads the fields from all records of a row's map. Returns undefined if none is present. Values are decoded on demand,
 * and like `row`, the result is valid only until the next write.
 */
export function fieldsIn(row: RowRecords, nowMs: number): FieldValues | undefined {
  const present = row.records.map((record, at) => {
    // A large counter has a summary with the same value, which saves reading all its dots.
    const entries = record.summary ?? record.entries;
    const suffix = row.suffixes[at]!;
    const isRegister = suffix[endOfName(suffix, 0)] === TYPE_BYTES.register;
    // Most fields are registers. Their presence can be told without building and parsing the whole path.
    return (isRegister ? hasLiveEntry(entries, nowMs) : isPresent(row.map + suffix, entries, nowMs))
      ? entries
      : undefined;
  });
  return present.some((entries) => entries !== undefined) ? new LocalFieldValues(row, present, nowMs) : undefined;
}

/** For fewer records, a linear search is faster than building a Map. */
const MAPPED_RECORDS_MIN = 24;

class LocalFieldValues implements FieldValues {
  readonly #row: RowRecords;
  /** For each index of `#row.records`: its entries, or undefined if the record is not present. */
  readonly #presentEntries: readonly (readonly Entry[] | undefined)[];
  readonly #indexBySuffix: ReadonlyMap<Path, number> | undefined;
  readonly #nowMs: number;

  constructor(row: RowRecords, present: readonly (readonly Entry[] | undefined)[], nowMs: number) {
    this.#row = row;
    this.#presentEntries = present;
    this.#indexBySuffix =
      present.length < MAPPED_RECORDS_MIN ? undefined : new Map(row.suffixes.map((each, at) => [each, at]));
    this.#nowMs = nowMs;
  }

  has(suffix: Path): boolean {
    // The suffix of a map stands for a stock, which has no record of its own.
    if (suffix.at(-1) !== TYPE_BYTES.map) return this.#entriesAt(suffix) !== undefined;
    const present = this.#records().filter((_, at) => this.#presentEntries[at] !== undefined);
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
    const inside = suffixes.filter((each, at) => this.#presentEntries[at] !== undefined && each.startsWith(suffix));
    return inside.map((each) => parsePath(map + each).element as Value);
  }

  all(): ReturnType<FieldValues['all']> {
    const whole = { records: this.#records(), isWhole: true, nowMs: this.#nowMs };
    return objectOfFields(patch(NO_BRANCHES, this.#row.map.length, whole));
  }

  /** Returns all records with their whole paths, present or not. */
  #records(): Records {
    const { map, suffixes, records } = this.#row;
    return records.map((record, at) => [map + suffixes[at]!, record.summary ?? record.entries]);
  }

  #entriesAt(suffix: Path): readonly Entry[] | undefined {
    const at =
      this.#indexBySuffix === undefined ? this.#row.suffixes.indexOf(suffix) : (this.#indexBySuffix.get(suffix) ?? -1);
    return at < 0 ? undefined : this.#presentEntries[at];
  }

  /**
   * Decodes a present record with `read`. If its bytes are corrupt, throws `RecordDamaged` with its path, so that a
   * member can have it repaired.
   */
  #valueAt<Result>(suffix: Path, read: (entries: readonly Entry[], nowMs: number) => Result): Result | undefined {
    const entries = this.#entriesAt(suffix);
    return entries && readStored(this.#row.map + suffix, () => read(entries, this.#nowMs));
  }
}
