/**
 * What the commands for keys take from the *published schema*: the descriptions of the app's collections that
 * `GET /v1/schema` returns (src/api/types/api-schema.ts). The node checks the writes themselves.
 */
import type { PublishedCollection } from '../../src/app/collections/index.ts';
import { jsonText } from '../output/controls.ts';
import { shellQuote } from '../formats/format.ts';
import { type Json, note } from '../output/output.ts';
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

/** Says once per collection what a delete without `--cascade` may have left. */
export class LeftBehind {
  readonly #options: PlaceOptions;
  readonly #noted = new Set<string>();
  #collections: Promise<PublishedCollection[]> | undefined;

  constructor(options: PlaceOptions) {
    this.#options = options;
  }

  async note(key: string): Promise<void> {
    if (!key.includes('/')) return;
    this.#collections ??= collectionsFor(this.#options);
    const all = await this.#collections;
    const collection = collectionAt(all, key);
    if (collection === undefined || this.#noted.has(collection.name)) return;
    const { name, documents, files, trash } = collection;
    this.#noted.add(name);
    const children = all
      .filter(({ fields }) => fields.some(({ reference }) => reference?.collection === name))
      .map((child) => child.name);
    const hasBelongings = documents.length + files.length > 0;
    if (children.length > 0) note(`Rows of ${children.join(' and ')} may refer to ${jsonText(key)}. They stay stored.`);
    if (hasBelongings) note(`Any documents and files of ${jsonText(key)} stay stored.`);
    if (trash !== undefined)
      note(`${jsonText(key)} is erased. To move a row to the trash as the app does, pass --cascade.`);
    else if (children.length > 0 || hasBelongings) note('To delete a row as the app does, pass --cascade.');
  }
}
