/** Finds the types stored at a key or field. It fetches only names, so the cost does not depend on the values' size. */
import { keySegment } from '../../src/api/client/http.ts';
import type { Query } from '../../src/api/client/index.ts';
import { type SourceOptions, sourceOf } from './source.ts';

/**
 * Returns the types at `key`, or at the nested map field `fields` under it. Lists, documents and stocks are reported
 * as such; `map` means ordinary fields.
 */
export async function typesAt(key: string, fields: readonly string[], options: SourceOptions): Promise<string[]> {
  const name = fields.at(-1);
  if (name === undefined) {
    // A key sorts first among all keys that start with it.
    const items = await itemsAt('/v1/keys', { prefix: key, limit: 1 }, options);
    return items.filter((item) => item.key === key).flatMap(typesOf);
  }
  // List backwards from the smallest name greater than `name`.
  const query = { type: 'map', field: fields.slice(0, -1), after: `${name}\0`, reverse: 'true', limit: 1 };
  const items = await itemsAt(`/v1/keys/${keySegment(key)}`, query, options);
  return items.filter((item) => item.field === name).flatMap(typesOf);
}

/** Returns those of the key's first 100 fields that hold a stock. */
export async function stockFieldsOf(key: string, options: SourceOptions): Promise<string[]> {
  const items = await itemsAt(`/v1/keys/${keySegment(key)}`, { type: 'map', limit: 100 }, options);
  return items.flatMap((item) => (typesOf(item).includes('stock') ? (item.field ?? []) : []));
}

interface Item {
  readonly key?: string;
  readonly field?: string;
  readonly type: string;
  readonly kinds?: readonly string[];
}

/** Returns the user-facing types of an item. A map may hold a list, documents, a stock and ordinary fields. */
export const typesOf = ({ type, kinds }: Item): readonly string[] => kinds ?? [type];

async function itemsAt(path: string, query: Query, options: SourceOptions): Promise<readonly Item[]> {
  await using source = await sourceOf(options);
  return (await source.ask<{ items: readonly Item[] }>('GET', path, query)).items;
}
