/**
 * A *place* is a key, or a field of a map under that key. This file converts a place to and from the parameters of the
 * console's URL, and sends the HTTP requests that address it.
 */
import { isListField } from '../../../crdts/lists/list-fields.ts';
import { isStockField } from '../../../crdts/stocks/stock-path.ts';
import type { RemoteSpace, SendOptions, TypeName, Value } from '../../api/client/index.ts';
import { keySegment } from '../../api/client/http.ts';
import type { Params } from '../router.ts';

/** The types of the HTTP API, which include lists, documents and stocks. */
export type Type = TypeName | 'list' | 'document' | 'stock';

export const TYPE_LABELS: Readonly<Record<Type, string>> = {
  register: 'register',
  counter: 'counter',
  stock: 'stock',
  flag: 'flag',
  'flag-disable-wins': 'flag, disable wins',
  set: 'set',
  'set-remove-wins': 'set, remove wins',
  map: 'map',
  list: 'list',
  document: 'document',
};

export interface Place {
  readonly key: string;
  /** The names that lead from the key through nested maps, outermost first. Empty for the key itself. */
  readonly fields: readonly string[];
  /** A place can hold one value of each type, and this selects one of them. */
  readonly type?: Type | undefined;
}

export const paramsOf = ({ key, fields, type }: Place): Params => ({
  key,
  fields: fields.length === 0 ? undefined : JSON.stringify(fields),
  type,
});

/** Ignores a malformed `fields` or `type`, because users edit URLs. */
export function placeOf({ key, fields = '[]', type = '' }: Params): Place | undefined {
  if (key === undefined) return undefined;
  try {
    const names = (JSON.parse(fields) as unknown[]).map(String);
    return { key, fields: names, type: Object.hasOwn(TYPE_LABELS, type) ? (type as Type) : undefined };
  } catch {
    return { key, fields: [] };
  }
}

/**
 * Sends a request to `/v1/keys/{key}`. The console cannot use the client's handles for this, because they offer neither
 * result pages with cursors nor the ids of list items.
 */
export async function request<Answer extends object>(
  space: RemoteSpace,
  method: string,
  { key, fields, type }: Place,
  { query, ...options }: SendOptions = {},
): Promise<Answer> {
  const path = `/v1/keys/${keySegment(key)}`;
  return (await space.request<Answer>(method, path, { ...options, query: { field: fields, type, ...query } })).json;
}

/** The prefix is part of the stored format of documents, and must match `CHUNKS` in crdts/documents/chunk-path.ts. */
export const isDocumentField = (name: string): boolean => name.startsWith('~doc:');

/**
 * Returns true for the map fields in which a list, a document or a stock is stored. The console refuses these names for
 * a new field.
 */
export const isReserved = (name: string): boolean => isListField(name) || isDocumentField(name) || isStockField(name);

/**
 * Returns true if a register's value looks like a `FileDescription` (src/core/protocol/files.ts). A file's contents are
 * stored separately and belong to exactly that description, so the console must not offer to edit such a value.
 */
export function isFile(value: Value | undefined): boolean {
  const { file, hash, size, storedMs } = (value ?? {}) as Readonly<Record<string, unknown>>;
  return [file, hash, size, storedMs].map((each) => typeof each).join() === 'string,string,number,number';
}
