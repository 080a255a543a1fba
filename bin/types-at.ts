/** Which types there are at a place: asked for by name, so that it costs the same however much is there. */
import { keySegment, type Query } from '../src/client/index.ts';
import { type SourceOptions, sourceOf } from './source.ts';

/** Lists and documents are named as such; `map` means ordinary fields. `fields`: on the way through maps; none: of the key itself. */
export async function typesAt(key: string, fields: readonly string[], options: SourceOptions): Promise<string[]> {
  const name = fields.at(-1);
  if (name === undefined) {
    // Of all that begin with it, a key itself comes first.
    const items = await itemsAt('/v1/keys', { prefix: key, limit: 1 }, options);
    return items.filter((item) => item.key === key).flatMap(typesOf);
  }
  // From the next name there can be, backwards.
  const query = { type: 'map', field: fields.slice(0, -1), after: `${name}\0`, reverse: 'true', limit: 1 };
  const items = await itemsAt(`/v1/keys/${keySegment(key)}`, query, options);
  return items.filter((item) => item.field === name).flatMap(typesOf);
}

interface Item {
  readonly key?: string;
  readonly field?: string;
  readonly type: string;
  readonly kinds?: readonly string[];
}

/** What people call a thing in an answer: a map may be a list, a document, or several of them. */
export const typesOf = ({ type, kinds }: Item): readonly string[] => kinds ?? [type];

async function itemsAt(path: string, query: Query, options: SourceOptions): Promise<readonly Item[]> {
  await using source = await sourceOf(options);
  return (await source.ask<{ items: readonly Item[] }>('GET', path, query)).items;
}
