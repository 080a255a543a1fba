/**
 * Finds the listed work that the copy of a moved row includes (erased-rows.ts), so that the row's return saves it too.
 *
 * *Listed work* is the refused records that the device lists as unsaved. erased-rows.ts defines *move*, *copy* and
 * *return*.
 */
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { addToGroup } from '../../../crdts/ordered/groups.ts';
import { EDITED, ID } from '../../../crdts/rows/row-layout.ts';
import { isStockField } from '../../../crdts/stocks/stock-path.ts';
import { batchOf, type RefusedRecord } from '../../core/cluster/notices.ts';
import { isCascading } from '../../core/schema/row-state.ts';
import { type StoredRefusal } from '../../core/cluster/notices.ts';
import type { Definition } from '../collections/schema/definition.ts';
import type { Copy } from '../local/moved-copies.ts';

const placeOf = ({ key, fields, element }: RefusedRecord): string =>
  JSON.stringify([key, fields, toByteString(element)]);

const contentOf = ({ type, value }: RefusedRecord): string =>
  type === 'register' || value.length === 0 ? toByteString(value) : 'on';

/**
 * Returns the ids of refused records. `keys` are those of the rows that return, and the first is the moved row, of `root`.
 * Its move or earlier return is left for the app to dismiss. So is an addition, because a sum does not show what it includes.
 */
export function savedByCopy(
  list: readonly StoredRefusal[],
  copy: Copy,
  root: Definition,
  keys: readonly string[],
): string[] {
  const returning = new Set(keys);
  const changes = new Map<string, StoredRefusal[]>();
  for (const each of list) if (returning.has(each.key)) addToGroup(changes, batchOf(each.id) + each.key, each);
  const contents = new Map(
    copy.records.filter(({ key }) => returning.has(key)).map((each) => [placeOf(each), contentOf(each)]),
  );
  const ownFields = [ID, ...root.references.filter(isCascading).map(({ column }) => column.storedName)];
  const isOwn = ({ key, fields }: RefusedRecord): boolean => key === keys[0] && ownFields.includes(fields[0]!);
  const isInsert = ({ fields, value }: RefusedRecord): boolean => fields[0] === ID && value.length > 0;
  const isAddition = ({ type, fields }: RefusedRecord): boolean =>
    type === 'counter' || isStockField(fields.at(-1) ?? '');
  const isCopied = (record: RefusedRecord): boolean =>
    record.fields[0] === EDITED ||
    (!record.isDropped && !isAddition(record) && (contents.get(placeOf(record)) ?? '') === contentOf(record));
  return [...changes.values()]
    .filter((records) => !records.some(isOwn) && (records.some(isInsert) || records.every(isCopied)))
    .flatMap((records) => records.map(({ id }) => id));
}
