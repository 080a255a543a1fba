/** What the writing commands take from the published schema. The node checks the writes themselves. */
import { remoteCatalog } from '../../src/api/client/schema.ts';
import { Catalog } from '../../src/core/schema/catalog.ts';
import { fieldFor } from '../../src/core/schema/row-input.ts';
import { hasKind, valueKindOf } from '../../src/core/schema/value-types.ts';
import { jsonText } from '../controls.ts';
import { type Json, note } from '../output.ts';
import { sourceOf } from '../source.ts';
import type { PlaceOptions } from './data.ts';

/** It is empty if the schema cannot be read, because a token may allow the write but not that. */
async function catalogFor(options: PlaceOptions): Promise<Catalog> {
  await using source = await sourceOf(options);
  return await remoteCatalog(source.data, options.space || undefined).catch(() => new Catalog([]));
}

const isBare = (value: Json): value is number | boolean => typeof value === 'number' || typeof value === 'boolean';

/** In `hearsay set books/7 1984 --field title`, the value is text, because the field takes no number. */
export async function asFieldValues(
  key: string,
  values: readonly Json[],
  options: PlaceOptions,
): Promise<readonly Json[]> {
  if (options.field?.length !== 1 || !key.includes('/') || !values.some(isBare)) return values;
  const collection = (await catalogFor(options)).collectionAt(key);
  const field = collection && fieldFor(collection, options.field[0]!).field;
  if (field === undefined || field.description.isConverted) return values;
  const { accepts } = field.description;
  if (!hasKind(accepts, 'string')) return values;
  return values.map((value) => (isBare(value) && !hasKind(accepts, valueKindOf(value)) ? String(value) : value));
}

/** Says once per collection what a delete without `--cascade` may have left. */
export class LeftBehind {
  readonly #options: PlaceOptions;
  readonly #noted = new Set<string>();
  #catalog: Promise<Catalog> | undefined;

  constructor(options: PlaceOptions) {
    this.#options = options;
  }

  async note(key: string): Promise<void> {
    if (!key.includes('/')) return;
    this.#catalog ??= catalogFor(this.#options);
    const catalog = await this.#catalog;
    const collection = catalog.collectionAt(key);
    if (collection === undefined || this.#noted.has(collection.description.name)) return;
    const { name, documents, files } = collection.description;
    this.#noted.add(name);
    const children = [...new Set(catalog.referrersOf(collection).map(({ child }) => child.name))];
    const hasBelongings = documents.length + files.length > 0;
    if (children.length > 0) note(`Rows of ${children.join(' and ')} may refer to ${jsonText(key)}. They stay stored.`);
    if (hasBelongings) note(`Any documents and files of ${jsonText(key)} stay stored.`);
    if (children.length > 0 || hasBelongings) note('To delete a row as the app does, pass --cascade.');
  }
}
