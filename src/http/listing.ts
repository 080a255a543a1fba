/**
 * Listing a page at a time: keys, the fields of a map, the elements of a set. `after` is the last one of the page before,
 * so a cursor never goes stale, and what comes and goes between two pages neither repeats nor hides others. Only what is on
 * the page is read, so that a container of any size can be read whole.
 */
import { ITEM } from '../../crdts/list-fields.ts';
import type { Value } from '../../crdts/value.ts';
import { type Json, toJson } from './json.ts';
import { type AskedType, kindsField } from './kinds.ts';
import { invalidRequest, type Parameters, type Query } from './request.ts';
import type { Call } from './route.ts';
import { BOOLEAN, integer, TEXT } from './schema.ts';
import { type Address, elementOf, isSet, placeAt, type SetType } from './values.ts';

const ITEMS_DEFAULT = 100;
const ITEMS_MAX = 1_000;
/** Of every listing. */
export const PAGE_PARAMETERS = {
  after: { schema: TEXT, description: 'The `next` of the page before.' },
  limit: { schema: { ...integer(1, ITEMS_MAX), default: ITEMS_DEFAULT }, description: 'The most that a page has.' },
} satisfies Parameters;

/** Of listings of values. Each tells that a page of a container is asked for, and not the whole. */
export const CONTENT_PARAMETERS = {
  ...PAGE_PARAMETERS,
  reverse: { schema: BOOLEAN, description: 'The last first.' },
  values: { schema: BOOLEAN, description: 'Values come along, as far as they are not too large.' },
} satisfies Parameters;

/** How many items a page is to have. */
export const limitOf = (query: Query): number => query.number('limit') ?? ITEMS_DEFAULT;

/** `next` is the `after` of the next page, null on the last one. */
export interface Page {
  readonly items: Json;
  readonly next: string | null;
}

type Asking = Pick<Call, 'store' | 'query' | 'signal'>;

/** Its items: `{ key, type, kinds?, value?, records?, bytes?, isMore? }`, one for each type under a key. */
export async function listKeys({ store, query, signal }: Asking): Promise<Page> {
  const range = { ...rangeOf(query), after: query.text('after'), signal: signal() };
  const { items, next } = await store.inspect().list({
    prefix: query.text('prefix'),
    ...range,
    hasValues: query.flag('values'),
    hasSizes: query.flag('sizes'),
  });
  const listed = items.map(({ name, ...thing }) => ({
    key: name,
    ...inJson(thing),
    ...kindsField(() => store.key(name), thing.type),
  }));
  return { items: listed, next };
}

/** A map's items: `{ field, type, value? }`, one for each type under a field. A set's are its elements. */
export async function listContents(asking: Asking, address: Address, type: AskedType | undefined): Promise<Page> {
  if (type === 'list') return listItems(asking, address);
  if (type === 'map') return listFields(asking, address);
  if (isSet(type)) return listElements(asking, address, type);
  throw invalidRequest('pages are of sets, maps and lists: add type=set, set-remove-wins, map or list to the URL');
}

async function listFields({ store, query, signal }: Asking, address: Address): Promise<Page> {
  const range = { ...rangeOf(query), after: query.text('after'), signal: signal() };
  const { items, next } = await store.inspect().list({ ...address, ...range, hasValues: query.flag('values') });
  const listed = items.map(({ name, ...thing }) => ({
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

/** The cursor is an element's JSON, as `element` is in the query. */
async function listElements({ store, query, signal }: Asking, { key, fields }: Address, type: SetType): Promise<Page> {
  if (query.flag('values')) throw invalidRequest("'values' goes with maps: the elements of a set are all there is");
  const text = query.text('after');
  const after = text === undefined ? undefined : elementOf('after', text);
  const range = { ...rangeOf(query), after, signal: signal() };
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
