/**
 * Turns the insert or update of a row into edits, for `POST /v1/rows/{key}` and for a batch.
 *
 * crdts/rows/row-layout.ts defines the internal fields of a row, such as `~edited`. A `Refusal` is an edit that fails
 * the write, unless that is the retry of one that has succeeded under the same idempotency key.
 */
import { HearsayError } from '../../../../../crdts/errors/error.ts';
import { Place } from '../../../../../crdts/handles/handles.ts';
import { groupsIn, type Host, isPresent, readRecord } from '../../../../../crdts/handles/host.ts';
import { endOfPrefix, type Path } from '../../../../../crdts/encoding/path.ts';
import { isPosition } from '../../../../../crdts/lists/positions.ts';
import type { Edit } from '../../../../../crdts/records/records.ts';
import {
  EDITED_SUFFIX,
  editOf,
  editsOfInsert,
  type FieldEdit,
  ID,
  ID_SUFFIX,
  isId,
  isRecordEdit,
  isStockEdit,
  ORDER_SUFFIX,
  REMAINS_SUFFIXES,
  suffixOf,
} from '../../../../../crdts/rows/row-layout.ts';
import { stockRecordAt } from '../../../../../crdts/stocks/stock-path.ts';
import { editsOfNewStock } from '../../../../../crdts/stocks/stock-records.ts';
import { setRegister } from '../../../../../crdts/types/register.ts';
import { Refusal } from '../../../../core/quorum/operations.ts';
import { editsOfUpdate, reservationOf, rowExists } from '../../../../core/schema/row-changes.ts';
import { existsIn } from '../../../../core/schema/row-records.ts';
import type { Writes } from '../../../types/hosts.ts';
import type { ApiPlaces } from '../../../types/api-store.ts';
import { fromJson } from '../../json.ts';
import { invalidRequest } from '../../request.ts';
import type { Body, Caller } from '../../route.ts';
import { BOOLEAN, list, object, oneOf, type Schema, TEXT } from '../../schema.ts';
import { checkKey } from '../../server/callers.ts';
import { hasStock } from '../stocks.ts';
import { VALUE } from '../values.ts';
import { batchingHostAt } from '../store-host.ts';
import { deletionsKeeping, overLeftovers } from '../../../../../crdts/rows/leftovers.ts';
import { unclaimedIn } from '../../../../core/replica/outcomes/lost-rows.ts';
import { randomNumber } from '../../../../platform/system/row-ids.ts';

const EDIT = object({
  field: TEXT,
  type: oneOf('register', 'counter', 'set', 'stock'),
  op: oneOf('set', 'delete', 'add', 'remove', 'take'),
  'value?': VALUE,
  'isDefault?': { ...BOOLEAN, description: 'In an insert: any concurrent value of this register wins.' },
});

const OPS = { register: ['set', 'delete'], counter: ['add'], set: ['add', 'remove'], stock: ['add', 'take'] };

export const EDITS: Schema = list(EDIT);

export const POSITIONS: Schema = {
  ...list(object({ id: TEXT, position: TEXT, 'isDefault?': BOOLEAN })),
  description: 'New places in the manual order, for this row and others of its collection.',
};

export interface RowWrite {
  readonly isInsert: boolean;
  /** The key up to its last slash. */
  readonly collection: string;
  readonly id: string;
  readonly edits: readonly FieldEdit[];
  readonly positions: readonly { readonly id: string; readonly position: string; readonly isDefault?: boolean }[];
  /** Undefined if the member does not know the collection. */
  readonly hasTrash?: boolean;
}

export const MISSING = new HearsayError('NotFound', 'There is no such row.');

/** Throws `InvalidRequest`. */
export function splitRowKey(key: string): [collection: string, id: string] {
  const slash = key.lastIndexOf('/');
  const [collection, id] = [key.slice(0, slash), key.slice(slash + 1)];
  if (slash < 1 || !isId(id)) throw invalidRequest('The key of a row is its collection, a slash and its id.');
  return [collection, id];
}

/** Throws `InvalidRequest`, `InvalidValue`, `NotPermitted`. */
export function rowWriteOf(key: string, body: Body, caller: Caller): RowWrite {
  const [collection, id] = splitRowKey(key);
  const positions = (body['positions'] ?? []) as RowWrite['positions'];
  for (const each of positions) {
    if (!isId(each.id) || !isPosition(each.position))
      throw invalidRequest("Each item of 'positions' needs an id without a slash, and a valid position.");
    checkKey(caller, `${collection}/${each.id}`, true);
  }
  const edits = (body['edits'] as readonly Body[]).map(fieldEditOf);
  if (edits.some(({ op, isDefault }) => isDefault && (op !== 'set' || body['op'] !== 'insert')))
    throw invalidRequest("'isDefault' applies only to a register that an insert sets.");
  return { isInsert: body['op'] === 'insert', collection, id, edits, positions };
}

function fieldEditOf(json: Body): FieldEdit {
  const { field, type, op } = json as unknown as FieldEdit;
  if (field === ID || field.startsWith('~')) throw invalidRequest("'id' and fields that start with ~ are reserved.");
  if (!OPS[type].includes(op)) throw invalidRequest(`The 'op' of a ${type} must be ${OPS[type].join(' or ')}.`);
  if ('value' in json === (op === 'delete')) throw invalidRequest("Every 'op' except delete needs a 'value'.");
  if ((type === 'counter' || type === 'stock') && typeof json['value'] !== 'number')
    throw invalidRequest(`A ${type} takes a number.`);
  return (op === 'delete' ? json : { ...json, value: fromJson(json['value']) }) as unknown as FieldEdit;
}

/** Writes the row, with its stocks. It must run inside a batch. */
export function writeRow(places: ApiPlaces, request: RowWrite): void {
  const row = places.key(`${request.collection}/${request.id}`);
  const host = Place.hostOf(row);
  const edits = editsOf(places, host, request);
  const ofStocks = request.edits.filter(isStockEdit);
  // A take has no other edit, but it is a change.
  if (edits.length > 0 || ofStocks.length === 0) void writeEdits(row, edits);
  for (const { field, op, value } of ofStocks) {
    const stock = row.map().field(field).stock();
    if (request.isInsert) void host.write(editsOfNewStock(host, stock.path, randomNumber()));
    stock[op](value);
  }
}

/**
 * Without edits, the write still waits until a quorum has the stored row. An earlier update may have stored the same
 * values here and missed its quorum, and its retry must not report success before the quorum has them.
 */
export function writeEdits(row: Place<Writes>, edits: readonly Edit[]): Writes {
  const host = batchingHostAt(row);
  return edits.length > 0 ? host.write(edits) : host.batch(() => {}, { reliesOn: [row.map().path] });
}

/** Returns the batch that a store's collection writes, without the edits of stocks, or one `Refusal`. */
export function editsOf(places: ApiPlaces, host: Host<Writes>, request: RowWrite): Edit[] {
  const { isInsert, collection, id, positions } = request;
  const mapOf = (each: string): Path => places.key(`${collection}/${each}`).map().path;
  const has = (path: Path): boolean => readRecord(host, path, (entries, nowMs) => isPresent(path, entries, nowMs));
  const map = mapOf(id);
  const ofRecords = request.edits.filter(isRecordEdit);
  const moves: Edit[] = [];
  for (const { id: other, position, isDefault } of positions) {
    if (other !== id && !existsIn(host, mapOf(other))) continue;
    const edit = setRegister(mapOf(other) + ORDER_SUFFIX, position, 0);
    moves.push(isDefault && isInsert ? { ...edit, origin: 'default' } : edit);
  }
  if (!isInsert) {
    const edits = [...ofRecords.map((edit) => editOf(map, edit)), ...moves];
    if (!existsIn(host, map)) return [new Refusal(map + EDITED_SUFFIX, MISSING)];
    // A field that also has the edit's type is being migrated, and that type may still be written.
    const hidden = ofRecords.find(
      ({ field, type, op }) =>
        (op === 'set' || type === 'counter') &&
        !has(map + suffixOf(field, type)) &&
        hasStock(host, map + suffixOf(field, 'stock')),
    );
    if (hidden !== undefined) return [new Refusal(map + EDITED_SUFFIX, isStock(`${collection}/${id}`, hidden.field))];
    return editsOfUpdate(map, edits, request.edits.filter(isStockEdit));
  }
  // Unlike a collection, a request may set one field twice.
  const setFields = ofRecords.filter(({ op }) => op === 'set').map(({ field }) => field);
  const inserted =
    new Set(setFields).size === setFields.length
      ? [...editsOfInsert(map, id, ofRecords), ...moves]
      : [...editsOfInsert(map, id, []), ...ofRecords.map((edit) => editOf(map, edit)), ...moves];
  const hasId = existsIn(host, map);
  // Most ids are new, and one scan tells that.
  const [firstRecord] = host.scan(map, endOfPrefix(map));
  if (!hasId && firstRecord === undefined) return inserted;
  const reservation = reservationOf(host, `${collection}/${id}`, request.hasTrash !== false);
  // A map without an id is kept too, unless it has only what a write to a deleted row leaves behind, or that row is stored.
  const isOtherMap = (): boolean =>
    !REMAINS_SUFFIXES.some((each) => has(map + each)) &&
    hasDataBesideStocks(host, map) &&
    deletionsKeeping(host, map).length === 0;
  if (reservation !== undefined || hasId || isOtherMap())
    return [new Refusal(map + ID_SUFFIX, rowExists(collection, id, reservation))];
  return overLeftovers(host, map, inserted, unclaimedIn(host, map));
}

/**
 * Whether the map has any record apart from the stocks in its fields. A stock's handle does not write `~edited`. An
 * addition that is concurrent with the delete of its row therefore leaves only the stock, which must not count as a
 * row.
 */
function hasDataBesideStocks(host: Host<Writes>, map: Path): boolean {
  for (const [path] of groupsIn(host, map, ({ length }) => length)) {
    const stock = stockRecordAt(path);
    if (stock === null || stock.map === map) return true;
  }
  return false;
}

function isStock(key: string, field: string): HearsayError {
  const text = `The field ${JSON.stringify(field)} of ${JSON.stringify(key)} is a stock. Use the type stock, with add or take.`;
  return new HearsayError('TypeMismatch', text, { key, field });
}
