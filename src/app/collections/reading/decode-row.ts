/** Decodes a row from the value of its map, for code that has no replica, such as the consumer of a feed. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Path, TypeName } from '../../../../crdts/encoding/path.ts';
import { EDITED, ID, isId, ORDER, PURGED, suffixOf, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { KeySet } from '../../../core/feed/change.ts';
import { share } from '../../live/sharing.ts';
import type { Shape } from '../schema/column.ts';
import { isPlain, own } from '../schema/equality.ts';
import type { Fields, Row } from '../schema/fields.ts';
import { fieldValues } from './field-values.ts';
import { type Problem, RowReader } from './rows.ts';
import { checkNumber } from '../../../../crdts/handles/interface-number.ts';

/** `position` sorts the rows of a manual order, by code unit. It is '' for a row that has none. */
export type DecodedRow<F extends Fields = Fields> =
  /** The key is not that of a row of this collection. */
  | { readonly status: 'foreign' }
  /** The map is empty, is a row in the trash, or has only the remains of a purge or of an edit that met a delete. */
  | { readonly status: 'absent'; readonly id: string }
  | { readonly status: 'valid'; readonly id: string; readonly row: Row<F>; readonly position: string }
  /** `row` is what a collection shows: defaults for the invalid fields, or undefined if one of those has none. */
  | ({ readonly status: 'invalid'; readonly row: Row<F> | undefined; readonly position: string } & Problem);

/**
 * Decodes a map as a store's collection does. `value` and `fieldTypes` are those of a feed's `KeySet`: a field that
 * `fieldTypes` does not name is a register. `value` is undefined if there is no map. It sees only this map, so
 * references show as they are stored, also if they lead to a deleted or trashed row. Throws `InvalidOption`.
 */
export function decodeRow<F extends Fields>(
  definition: Shape<F>,
  key: string,
  value: unknown,
  fieldTypes: KeySet['fieldTypes'],
): DecodedRow<F> {
  const { reader, decodedFields } = decoderOf(definition);
  const id = key.slice(definition.name.length + 1);
  if (!key.startsWith(`${definition.name}/`) || !isId(id)) return { status: 'foreign' };
  // A map that holds only a list has an array as its value.
  const all = (
    isPlain(value) ? value : Object.fromEntries(Array.isArray(value) ? value.entries() : [])
  ) as Problem['stored'];
  if (Object.keys(all).length === 0) return { status: 'absent', id };
  const values = new Map<Path, Value | undefined>();
  for (const { name, type, suffix } of decodedFields) {
    const index = ((own(fieldTypes, name) ?? ONLY_REGISTER) as readonly TypeName[]).indexOf(type);
    if (index >= 0) values.set(suffix, own(all, index === 0 ? name : `${name} (${type})`) as Value | undefined);
  }
  const stored = reader.decode(
    id,
    fieldValues(values, () => all),
  );
  if (stored === 'leftovers' || stored.isHidden) return { status: 'absent', id };
  const { problem, position } = stored;
  const row = share(undefined, stored.row) as Row<F>;
  return problem === undefined
    ? { status: 'valid', id, row, position }
    : { status: 'invalid', ...problem, row, position };
}

const ONLY_REGISTER: readonly TypeName[] = ['register'];

/** A field that decoding reads. */
interface DecodedField {
  readonly name: string;
  readonly type: TypeName;
  readonly suffix: Path;
}

interface Decoder {
  readonly reader: RowReader;
  readonly decodedFields: readonly DecodedField[];
}

const decoders = new WeakMap<Shape, Decoder>();

function decoderOf(definition: Shape): Decoder {
  if (!(definition?.columns instanceof Map))
    throw new HearsayError('InvalidOption', 'Decoding a row needs the result of defineCollection().');
  let decoder = decoders.get(definition);
  if (decoder === undefined) {
    checkNumber(definition, 'A collection');
    const decodedFields = [decodedField(ID, 'register'), decodedField(EDITED, 'flag'), decodedField(ORDER, 'register')];
    decodedFields.push(decodedField(TRASHED, 'register'), decodedField(PURGED, 'flag'));
    for (const { storedName, type } of definition.columns.values()) {
      decodedFields.push(decodedField(storedName, type === 'stock' ? 'map' : type));
      if (type !== 'register') decodedFields.push(decodedField(storedName, 'register'));
    }
    decoders.set(definition, (decoder = { reader: new RowReader(definition), decodedFields }));
  }
  return decoder;
}

const decodedField = (name: string, type: TypeName): DecodedField => ({ name, type, suffix: suffixOf(name, type) });
