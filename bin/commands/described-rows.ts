/**
 * What the commands for keys take from the *published schema*: the descriptions of the app's collections that
 * `GET /v1/schema` returns (src/api/types/api-schema.ts). The node checks the writes themselves.
 */
import type { PublishedCollection } from '../../src/app/collections/index.ts';
import { shellQuote } from '../formats/format.ts';
import type { Json } from '../output/output.ts';
import { type SourceOptions, sourceOf } from '../access/source.ts';

interface PlaceOptions extends SourceOptions {
  readonly field?: readonly string[] | undefined;
}

/** Returns none if the schema cannot be read. The token may allow only the write. */
export async function collectionsOfAllSpaces(options: PlaceOptions): Promise<PublishedCollection[]> {
  await using source = await sourceOf(options);
  const answer = await source.ask<{ collections: PublishedCollection[] }>('GET', '/v1/schema').catch(() => undefined);
  return answer?.collections ?? [];
}

export async function collectionsFor(options: PlaceOptions): Promise<PublishedCollection[]> {
  return (await collectionsOfAllSpaces(options)).filter(({ spaces }) => spaces === undefined || Boolean(options.space));
}

export function collectionAt(all: readonly PublishedCollection[], key: string): PublishedCollection | undefined {
  const path = key.slice(0, key.lastIndexOf('/'));
  return (
    all.find(({ name }) => name === path) ??
    all.find(({ name, isUnderAnyPrefix }) => isUnderAnyPrefix && path.endsWith(`/${name}`))
  );
}

const isBare = (value: Json): value is number | boolean => typeof value === 'number' || typeof value === 'boolean';

/** In `hearsay set books/7 1984 --field title`, the value is text, because the field takes no number. */
export async function asFieldValues(
  key: string,
  values: readonly Json[],
  options: PlaceOptions,
): Promise<readonly Json[]> {
  if (options.field?.length !== 1 || !key.includes('/') || !values.some(isBare)) return values;
  const [given] = options.field;
  const fields = collectionAt(await collectionsFor(options), key)?.fields ?? [];
  const field = fields.find(({ storedName }) => storedName === given) ?? fields.find(({ name }) => name === given);
  if (field === undefined || field.isConverted || field.accepts === 'any') return values;
  const kinds = new Set<string>(field.accepts.map(({ kind }) => kind));
  if (!kinds.has('string')) return values;
  return values.map((value) => (isBare(value) && !kinds.has(typeof value) ? String(value) : value));
}

/** A write may use a field's name in the app, but a read shows what is stored. */
export async function storedNameHint(key: string, options: PlaceOptions): Promise<string | undefined> {
  if (options.field?.length !== 1 || !key.includes('/')) return undefined;
  const [given] = options.field;
  const field = collectionAt(await collectionsFor(options), key)?.fields.find(({ name }) => name === given);
  if (field === undefined || field.storedName === given) return undefined;
  return `The app stores this field under another name. Use --field ${shellQuote(field.storedName)}`;
}
