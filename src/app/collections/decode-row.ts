/** Decodes a row from the value of its map, for code that has no replica, such as a client or a consumer of a feed. */
import { HearsayError } from '../../../crdts/error.ts';
import { type Path, TYPE_BYTES, type TypeName } from '../../../crdts/path.ts';
import { EDITED, ID, isId, ORDER, suffixOf } from '../../../crdts/row-layout.ts';
import type { Value } from '../../../crdts/value.ts';
import { share } from '../live/sharing.ts';
import type { Schema } from './column.ts';
import { isPlain, own } from './equality.ts';
import type { Fields, Row } from './fields.ts';
import { type FieldValues, type Problem, RowReader } from './rows.ts';

/** The data of one type in a field of a map. A set is an array. */
export interface TypedField {
  readonly field: string;
  readonly type: TypeName;
  readonly value: Value;
}

/** `position` sorts the rows of a manual order, by code unit. It is '' for a row that has none. */
export type DecodedRow<F extends Fields = Fields> =
  /** The key is not that of a row of this collection. */
  | { readonly status: 'foreign' }
  /** The map is empty, or has only the remains of an edit that met a delete. */
  | { readonly status: 'absent'; readonly id: string }
  | { readonly status: 'valid'; readonly id: string; readonly row: Row<F>; readonly position: string }
  /** `row` is what a collection shows: defaults for the invalid fields, or undefined if one of those has none. */
  | ({ readonly status: 'invalid'; readonly row: Row<F> | undefined; readonly position: string } & Problem);

/**
 * Decodes `value`, which is what `map.toObject()` returns for `key`, or undefined if there is no map. It changes
 * nothing. Throws `InvalidOption`.
 *
 * A plain value does not say which type a field has, so this assumes the schema's type if the value fits it. After a
 * register has become a counter, it shows the register's number where a collection shows 0. `decodeFields` is exact.
 */
export function decodeRow<F extends Fields>(definition: Schema<F>, key: string, value: unknown): DecodedRow<F> {
  return decode(definition, key, ({ slots }) => {
    // A map that holds only a list has an array as its value.
    const all = (
      isPlain(value) ? value : Object.fromEntries(Array.isArray(value) ? value.entries() : [])
    ) as Problem['stored'];
    if (Object.keys(all).length === 0) return undefined;
    const values = new Map(slots.map((slot) => [slot.suffix, guess(all, slot)]));
    return fieldValues(values, () => all);
  });
}

/** Like `decodeRow`, for all fields of the map with their types, in the order in which a store lists them. */
export function decodeFields<F extends Fields>(
  definition: Schema<F>,
  key: string,
  fields: readonly TypedField[],
): DecodedRow<F> {
  return decode(definition, key, () => (fields.length === 0 ? undefined : typedValues(fields)));
}

export function typedValues(fields: readonly TypedField[]): FieldValues {
  return fieldValues(new Map(fields.map(({ field, type, value }) => [suffixOf(field, type), value])), () => {
    const all = new Map<string, Value>();
    for (const { field, type, value } of fields) all.set(all.has(field) ? `${field} (${type})` : field, value);
    return Object.fromEntries(all);
  });
}

const fieldValues = (values: ReadonlyMap<Path, Value | undefined>, all: FieldValues['all']): FieldValues => ({
  has: (suffix) => values.get(suffix) !== undefined,
  register: (suffix) => values.get(suffix),
  counter: (suffix) => Number(values.get(suffix) ?? 0),
  elements: (suffix) => (values.get(suffix) ?? []) as readonly Value[],
  all,
});

/** A field that decoding reads. */
interface Slot {
  readonly name: string;
  readonly type: TypeName;
  readonly suffix: Path;
  /** Its name in a plain value if the field also holds a type that sorts earlier. */
  readonly laterName: string;
  /** If a plain value has one of these names, `name` holds a type that sorts earlier. */
  readonly earlierNames: readonly string[];
}

interface Decoder {
  readonly reader: RowReader;
  readonly slots: readonly Slot[];
}

const decoders = new WeakMap<Schema, Decoder>();

function decoderOf(definition: Schema): Decoder {
  if (!(definition?.columns instanceof Map))
    throw new HearsayError('InvalidOption', 'Decoding a row needs the result of defineCollection().');
  let decoder = decoders.get(definition);
  if (decoder === undefined) {
    const slots = [slotOf(ID, 'register'), slotOf(EDITED, 'flag'), slotOf(ORDER, 'register')];
    for (const { storedName, type } of definition.columns.values()) slots.push(slotOf(storedName, type));
    decoders.set(definition, (decoder = { reader: new RowReader(definition), slots }));
  }
  return decoder;
}

const slotOf = (name: string, type: TypeName): Slot => ({
  name,
  type,
  suffix: suffixOf(name, type),
  laterName: `${name} (${type})`,
  earlierNames: Object.entries(TYPE_BYTES)
    .filter(([, byte]) => byte < TYPE_BYTES[type])
    .map(([other]) => `${name} (${other})`),
});

function guess(all: Problem['stored'], { name, type, laterName, earlierNames }: Slot): Value | undefined {
  const isLater = Object.hasOwn(all, laterName);
  if (!isLater && earlierNames.some((other) => Object.hasOwn(all, other))) return undefined;
  const value = own(all, isLater ? laterName : name) as Value | undefined;
  if (type === 'counter') return Number.isSafeInteger(value) || typeof value === 'bigint' ? value : undefined;
  if (type === 'set') return Array.isArray(value) ? value : undefined;
  return type === 'register' || value === true ? value : undefined;
}

function decode<F extends Fields>(
  definition: Schema<F>,
  key: string,
  fieldsOf: (decoder: Decoder) => FieldValues | undefined,
): DecodedRow<F> {
  const decoder = decoderOf(definition);
  const id = key.slice(definition.name.length + 1);
  if (!key.startsWith(`${definition.name}/`) || !isId(id)) return { status: 'foreign' };
  const fields = fieldsOf(decoder);
  const stored = fields && decoder.reader.decode(id, fields);
  if (typeof stored !== 'object') return { status: 'absent', id };
  const { problem, position } = stored;
  const row = share(undefined, stored.row) as Row<F>;
  return problem === undefined
    ? { status: 'valid', id, row, position }
    : { status: 'invalid', ...problem, row, position };
}
