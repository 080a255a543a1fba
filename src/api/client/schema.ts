/** Reads the published schema of a space, for commands and the console. */
import { Catalog } from '../../core/schema/catalog.ts';
import { fromAnswer, type Json } from '../http/json.ts';
import type { PublishedCollection } from '../types/api-schema.ts';
import type { RemoteSpace } from './space.ts';

/** For the default space, it lists the collections of all spaces. */
export async function publishedCollections(space: Pick<RemoteSpace, 'request'>): Promise<PublishedCollection[]> {
  const { json } = await space.request<{ collections: readonly Json[] }>('GET', '/v1/schema');
  return json.collections.map((each) => fromAnswer(each) as PublishedCollection);
}

/** `name` is that of `space`, or undefined for the default one. The catalog has no code. */
export async function remoteCatalog(space: Pick<RemoteSpace, 'request'>, name: string | undefined): Promise<Catalog> {
  const collections = await publishedCollections(space);
  return new Catalog(
    collections.map((description) => ({ description })),
    name,
  );
}
