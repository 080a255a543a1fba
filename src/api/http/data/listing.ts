/**
 * Paginated listing of keys, map fields and set elements. The cursor `after` is the last item of the previous page, so
 * it never goes stale, and changes between pages never repeat or hide other items. Only the requested page is read, so
 * a container of any size can be listed.
 */
import { ITEM } from '../../../../crdts/lists/list-fields.ts';
import { isStockField } from '../../../../crdts/stocks/stock-path.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { type Json, toJson } from '../json.ts';
import { type AskedType, kindsField } from './kinds.ts';
import { invalidRequest, type Parameters, type Query } from '../request.ts';
import type { Call } from '../route.ts';
import { BOOLEAN, integer, TEXT } from '../schema.ts';
import { type Address, elementOf, isSet, placeAt, type SetType } from './values.ts';
import { bothOf } from '../../../core/cluster/prefixes.ts';
import { keysPrefix } from '../../../../crdts/encoding/path.ts';
import { type ListedThing, type ThingPage } from '../../../core/inspect/reports.ts';

const ITEMS_DEFAULT = 100;
const ITEMS_MAX = 1_000;
/** Parameters of every listing. */
export const PAGE_PARAMETERS = {
  after: { schema: TEXT, description: 'The `next` value of the previous page.' },
  limit: {
    schema: { ...integer(1, ITEMS_MAX), default: ITEMS_DEFAULT },
    description: 'The maximum number of items per page.',
  },
} satisfies Parameters;

/** Parameters of value listings. Any of them requests a page of a container instead of its whole value. */
export const CONTENT_PARAMETERS = {
  ...PAGE_PARAMETERS,
  until: {
    schema: TEXT,
    description:
      'Stop at this key, field or element (as JSON), and leave it out. With `reverse`, it is the lower bound.',
  },
  reverse: { schema: BOOLEAN, description: 'List in reverse order.' },
  values: { schema: BOOLEAN, description: 'Include values, unless they are too large.' },
} satisfies Parameters;

/** Returns the requested page size. */
export const limitOf = (query: Query): number => query.number('limit') ?? ITEMS_DEFAULT;

/** `next` is the `after` of the next page, or null on the last page. */
export interface Page {
  readonly items: Json;
  readonly next: string | null;
}

type Asking = Pick<Call, 'store' | 'query' | 'signal'>;

/** Items are `{ key, type, kinds?, value?, records?, bytes?, isMore? }`, one for each type under a key. */
export async function listKeys(asking: Asking & Pick<Call, 'caller'>): Promise<Page> {
  const { store } = asking;
  const { items, next } = await readableKeys(asking);
  const listed = items.map(({ name, ...thing }) => ({
    key: name,
    ...inJson(thing),
    ...kindsField(() => store.key(name), thing.type),
  }));
  return { items: listed, next };
}

/** A right is listed prefix by prefix. Filtering one page would reveal another user's key in its `next`. */
async function readableKeys({ store, caller, query, signal }: Asking & Pick<Call, 'caller'>): Promise<ThingPage> {
  const { limit, reverse } = rangeOf(query);
  const options = {
    reverse,
    after: query.text('after'),
    until: query.text('until'),
    signal: signal(),
    hasValues: query.flag('values'),
    hasSizes: query.flag('sizes'),
  };
  const readable = bothOf([query.text('prefix') ?? ''], caller.prefixes) ?? [''];
  const prefixes = readable.toSorted((a, b) => (keysPrefix(a) < keysPrefix(b) === reverse ? 1 : -1));
  const items: ListedThing[] = [];
  for (const prefix of prefixes) {
    const room = limit - new Set(items.map(({ name }) => name)).size;
    if (room === 0) return { items, next: items.at(-1)?.name ?? null };
    const page = await store.inspect().list({ ...options, prefix, limit: room });
    items.push(...page.items);
    if (page.next !== null) return { items, next: page.next };
  }
  return { items, next: null };
}

/** A map's items are `{ field, type, value? }`, one for each type under a field. A set's items are its elements. */
export async function listContents(asking: Asking, address: Address, type: AskedType | undefined): Promise<Page> {
  if (type === 'list') return listItems(asking, address);
  if (type === 'map') return listFields(asking, address);
  if (isSet(type)) return listElements(asking, address, type);
  throw invalidRequest('Only sets, maps and lists have pages. Add type=set, set-remove-wins, map or list to the URL.');
}

async function listFields({ store, query, signal }: Asking, address: Address): Promise<Page> {
  const range = { ...rangeOf(query), after: query.text('after'), until: query.text('until'), signal: signal() };
  const { items, next } = await store.inspect().list({ ...address, ...range, hasValues: query.flag('values') });
  const shown = items.filter(({ name, type }) => type !== 'flag' || !isStockField(name));
  const listed = shown.map(({ name, ...thing }) => ({
    field: name,
    ...inJson(thing),
    ...kindsField(() => placeAt(store, address).map().field(name), thing.type),
  }));
  return { items: listed, next };
}

/** A page of a list ends with the item that takes its JSON beyond this length. */
const PAGE_CHARS = 2 ** 20;

/** Items are `{ id, value? }`, in the order of the list. The cursor is an item's id. */
async function listItems({ store, query }: Asking, { key, fields }: Address): Promise<Page> {
  if (query.has('until')) throw invalidRequest("'until' does not apply to lists. Use 'limit'.");
  const { limit, reverse } = rangeOf(query);
  const list = placeAt(store, { key, fields }).list();
  const ids = Array.from(list.items({ after: query.text('after'), limit: limit + 1, reverse }), ({ id }) => id);
  const items: { id: string; value?: Json }[] = [];
  let chars = 0;
  for (const id of ids) {
    if (items.length === limit || chars > PAGE_CHARS) return { items, next: items.at(-1)?.id ?? null };
    const things = query.flag('values') ? await store.inspect().things(key, { fields: [...fields, ITEM + id] }) : [];
    const { value } = things.find(({ type }) => type === 'register') ?? things[0] ?? {};
    const item = { id, ...(value !== undefined && { value: toJson(value) }) };
    chars += JSON.stringify(item).length;
    items.push(item);
  }
  return { items, next: null };
}

/** The cursor is an element as JSON, like the `element` query parameter. */
async function listElements({ store, query, signal }: Asking, { key, fields }: Address, type: SetType): Promise<Page> {
  if (query.flag('values'))
    throw invalidRequest("'values' does not apply to sets. Their elements are always included.");
  const [after, until] = ['after', 'until'].map((name) => {
    const text = query.text(name);
    return text === undefined ? undefined : elementOf(name, text);
  });
  const range = { ...rangeOf(query), after, until, signal: signal() };
  const page = await store.inspect().elements(key, { fields, type, ...range });
  const items = page.items.map(toJson);
  return { items, next: page.isMore ? JSON.stringify(items.at(-1)) : null };
}

const rangeOf = (query: Query): { limit: number; reverse: boolean } => ({
  limit: limitOf(query),
  reverse: query.flag('reverse'),
});

const inJson = <Thing extends { readonly value?: Value }>({
  value,
  ...rest
}: Thing): Omit<Thing, 'value'> & { value?: Json } => ({
  ...rest,
  ...(value !== undefined && { value: toJson(value) }),
});
