/** How routes reach the schema of a member or of its directory. Like running-node.ts, it stays out of the class that pages load. */
import type { CollectionDescription } from '../../core/schema/description.ts';
import type { KnownSchema } from '../../core/schema/known-schema.ts';
import type { SchemaSource } from '../../core/schema/published.ts';
import type { ApiStore } from './api-store.ts';

export interface ApiSchema {
  readonly known: KnownSchema;
  /** Replaces what `source` has published, and resolves when that is durable. Undefined for a read-only store. */
  readonly publish?: (source: SchemaSource, collections: readonly CollectionDescription[]) => PromiseLike<unknown>;
}

/** A collection in the response of `GET /v1/schema`. */
export type PublishedCollection = CollectionDescription & {
  readonly source: SchemaSource;
  /** The member that has answered runs the collection's validators. */
  readonly hasCode: boolean;
};

const schemas = new WeakMap<ApiStore, ApiSchema>();

export const setSchema = (store: ApiStore, schema: ApiSchema): void => void schemas.set(store, schema);

/** `store` is the default space. Returns undefined for a running leaf. */
export const schemaOf = (store: ApiStore): ApiSchema | undefined => schemas.get(store);
