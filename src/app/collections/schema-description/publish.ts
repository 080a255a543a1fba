/** Reads and publishes the description of a schema through a client. `hearsay schema` uses it. */
import { publishedCollections } from '../../../api/client/schema.ts';
import { toJson } from '../../../api/http/json.ts';
import type { PublishedCollection } from '../../../api/types/api-schema.ts';
import type { KnownCollection } from '../../../core/schema/description.ts';
import { type Definition, isDefinition } from '../schema/definition.ts';
import { definitionsIn, isSchema, type Schema } from '../schema/schema.ts';
import { invalidOption } from '../queries/sorting.ts';
import { describeCollection } from './describe.ts';
import type { Client } from '../../../api/client/index.ts';

export type SchemaInput = Schema | Definition | readonly (Schema | Definition)[];

export interface PushSchemaOptions {
  /** Also describes `definition.under(prefix)`, for every prefix that ends with a slash. Default: false. */
  readonly isUnderAnyPrefix?: boolean | undefined;
}

/** Returns the collections that the member knows, from its rules and from what is published. */
export const readSchema = (client: Client): Promise<PublishedCollection[]> => publishedCollections(client);

/**
 * Publishes the schema of an app without rules, in place of the previous push. Resolves like `readSchema`. It needs admin
 * rights. Throws `InvalidOption`, `NotPermitted`.
 */
export async function pushSchema(
  client: Client,
  schema: SchemaInput,
  options: PushSchemaOptions = {},
): Promise<PublishedCollection[]> {
  const collections = describeAll(schema, options).map(({ description }) => toJson(description));
  await client.request('PUT', '/v1/schema', { body: { collections } });
  return readSchema(client);
}

/** A module usually exports a schema and its collections. Those then apply only to the schema's spaces. Throws `InvalidOption`. */
export function describeAll(input: SchemaInput, { isUnderAnyPrefix }: PushSchemaOptions = {}): KnownCollection[] {
  const items = [...new Set<unknown>([input].flat())];
  if (items.length === 0 || !items.every((item) => isSchema(item) || isDefinition(item)))
    throw invalidOption('Expected the results of defineSchema() or defineCollection().');
  const listed = items
    .filter(isSchema)
    .flatMap((schema) => definitionsIn(schema).map((definition) => ({ definition, spaces: schema.spaces })));
  const loose = items
    .filter(isDefinition)
    .filter((each) => !listed.some(({ definition }) => definition.name === each.name));
  const uses = new Map<string, (typeof listed)[number]>();
  for (const use of [...listed, ...loose.map((definition) => ({ definition, spaces: undefined }))]) {
    const { definition, spaces } = use;
    const key = JSON.stringify([spaces, definition.name]);
    if ((uses.get(key) ?? use).definition !== definition)
      throw invalidOption(`Two collections are named ${definition.name}. Pass only the current version.`);
    uses.set(key, use);
  }
  return Array.from(uses.values(), ({ definition, spaces }) =>
    describeCollection(definition, { spaces, isUnderAnyPrefix }),
  );
}
