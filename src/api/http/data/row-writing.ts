/** Turns the insert or update of a row into edits, for `POST /v1/rows/{key}` and for a batch. */
import { HearsayError } from '../../../../crdts/error.ts';
import { groupsIn, type Host, isPresent, readRecord } from '../../../../crdts/host.ts';
import type { Path } from '../../../../crdts/path.ts';
import { isPosition } from '../../../../crdts/positions.ts';
import type { Edit } from '../../../../crdts/records.ts';
import {
  EDITED_SUFFIX,
  editOf,
  type FieldEdit,
  ID,
  ID_SUFFIX,
  isId,
  ORDER_SUFFIX,
} from '../../../../crdts/row-layout.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import { Refusal } from '../../../core/quorum/operations.ts';
import { overLeftovers } from '../../../core/replica/outcomes/lost-rows.ts';
import type { ApiPlaces, Writes } from '../../types/api-store.ts';
import { fromJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import type { Body, Caller } from '../route.ts';
import { BOOLEAN, list, object, oneOf, type Schema, TEXT } from '../schema.ts';
import { checkKey } from '../server/callers.ts';
import { VALUE } from './values.ts';

const EDIT = object({
  field: TEXT,
  type: oneOf('register', 'counter', 'set'),
  op: oneOf('set', 'delete', 'add', 'remove'),
  'value?': VALUE,
  'isDefault?': { ...BOOLEAN, description: 'In an insert: any concurrent value of this register wins.' },
});

const OPS = { register: ['set', 'delete'], counter: ['add'], set: ['add', 'remove'] };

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
}

export const MISSING = new HearsayError('NotFound', 'There is no such row.');

/** Throws `InvalidRequest`, `InvalidValue`, `NotPermitted`. */
export function rowWriteOf(key: string, body: Body, caller: Caller): RowWrite {
  const slash = key.lastIndexOf('/');
  const [collection, id] = [key.slice(0, slash), key.slice(slash + 1)];
  if (slash < 1 || !isId(id)) throw invalidRequest('The key of a row is its collection, a slash and its id.');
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
  if (type === 'counter' && typeof json['value'] !== 'number') throw invalidRequest('A counter takes a number.');
  return (op === 'delete' ? json : { ...json, value: fromJson(json['value']) }) as unknown as FieldEdit;
}

/** Returns the batch that a store's collection writes, or one `Refusal`. */
export function editsOf(places: ApiPlaces, host: Host<Writes>, request: RowWrite): Edit[] {
  const { isInsert, collection, id, positions } = request;
  const mapOf = (each: string): Path => places.key(`${collection}/${each}`).map().path;
  const has = (path: Path): boolean => readRecord(host, path, (entries, nowMs) => isPresent(path, entries, nowMs));
  const map = mapOf(id);
  const edits = request.edits.map((edit) => editOf(map, edit));
  const changed = new Set(edits.length > 0 ? [map] : []);
  for (const { id: other, position, isDefault } of positions) {
    if (other !== id && !has(mapOf(other) + ID_SUFFIX)) continue;
    const edit = setRegister(mapOf(other) + ORDER_SUFFIX, position, 0);
    edits.push(isDefault && isInsert ? { ...edit, origin: 'default' } : edit);
    changed.add(mapOf(other));
  }
  if (!isInsert) {
    if (!has(map + ID_SUFFIX)) return [new Refusal(map + EDITED_SUFFIX, MISSING)];
    return edits.concat(Array.from(changed, (each) => turnOn(each + EDITED_SUFFIX, 0)));
  }
  // A map without an id is kept too, unless it is what an edit of a deleted row has left behind.
  const hasData = !groupsIn(host, map, ({ length }) => length).next().done;
  if (has(map + ID_SUFFIX) || (hasData && !has(map + EDITED_SUFFIX))) {
    const error = new HearsayError('RowExists', `${collection} already has a row ${id}. Use update().`, { id });
    return [new Refusal(map + ID_SUFFIX, error)];
  }
  return overLeftovers(host, map, [setRegister(map + ID_SUFFIX, id, 0), ...edits]);
}
