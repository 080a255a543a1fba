/** The items of `POST /v1/import`: their schema, and the checks and decoding that the schema cannot express. */
import type { Value } from '../../../../crdts/encoding/value.ts';
import { fromJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import { BOOLEAN, COUNT, list, NUMBER, object, oneOf, type Schema, TEXT } from '../schema.ts';
import type { ImportItem, RowItem } from './rows/import.ts';
import { TYPES, VALUE } from './values.ts';

/** The most items per request, counting each value of a row. They form one batch. */
const ITEMS_MAX = 1_000;

export const IMPORT_ITEMS: Schema = list(
  object({
    key: TEXT,
    'fields?': list(TEXT),
    type: oneOf(...TYPES.filter((type) => type !== 'map'), 'stock', 'file-hashes', 'file-chunk', 'row'),
    'element?': VALUE,
    'value?': VALUE,
    'expiresMs?': NUMBER,
    'keyExpiresMs?': NUMBER,
    'allowsShortfall?': BOOLEAN,
    'shortfall?': COUNT,
    'names?': list(TEXT, { minItems: 1, maxItems: ITEMS_MAX }),
    'values?': list(VALUE, { minItems: 1, maxItems: ITEMS_MAX }),
  }),
  { maxItems: ITEMS_MAX },
);

type SentItem = Record<string, unknown>;

/** Takes over items that match `IMPORT_ITEMS`. Throws `InvalidRequest`, `InvalidValue`, `ValueTooDeep`. */
export function decodeItems(sent: unknown): ImportItem[] {
  const items = (sent as SentItem[]).map((item) => (item['type'] === 'row' ? decodeRow(item) : decodeCell(item)));
  const count = items.reduce((sum, item) => sum + (item.type === 'row' ? item.values.length : 1), 0);
  if (count > ITEMS_MAX)
    throw invalidRequest(`The items have ${count} values, and the limit is ${ITEMS_MAX}. Split the request.`);
  return items;
}

/** Decodes in place. Spreading would give each item a hidden class of its own, which slows every later read. */
function decodeCell(item: SentItem): ImportItem {
  if ('names' in item || 'values' in item) throw invalidRequest("Only an item of type 'row' has 'names' and 'values'.");
  if ('element' in item) item['element'] = fromJson(item['element']);
  if ('value' in item) item['value'] = fromJson(item['value']);
  return item as unknown as ImportItem;
}

function decodeRow(item: SentItem): RowItem {
  const { key, names, values } = item as { key: string; names?: string[]; values?: unknown[] };
  if (names === undefined || values === undefined || Object.keys(item).length > 4)
    throw invalidRequest("An item of type 'row' must have exactly 'key', 'type', 'names' and 'values'.");
  if (names.length !== values.length || new Set(names).size < names.length)
    throw invalidRequest("An item of type 'row' needs a different name for each of its values.");
  return { key, type: 'row', names, values: values.map((value): Value => fromJson(value)) };
}
