/** The routes that read and publish the description of an app's schema (src/core/schema/description.ts). */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { checkSpaceName } from '../../../core/cluster/space-name.ts';
import { Catalog } from '../../../core/schema/catalog.ts';
import type { CollectionDescription } from '../../../core/schema/description.ts';
import type { SourcedCollection } from '../../../core/schema/known-schema.ts';
import { COLLECTIONS_MAX, FIELDS_MAX, isCollectionDescription } from '../../../core/schema/well-formed.ts';
import { type ApiSchema, type PublishedCollection, schemaOf } from '../../types/api-schema.ts';
import { fromJson, toJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import { type Answer, type Call, type Caller, json, type Route } from '../route.ts';
import { list, object, type Schema } from '../schema.ts';

const COLLECTION: Schema = { type: 'object', description: 'The description of a collection.' };
const ANSWER = json(object({ collections: list(COLLECTION) }, { title: 'PublishedSchema' }));
const WRITE_CODES = ['RecordDamaged', 'StorageFull', 'StorageReadOnly'];

const READ_ROUTE: Route = {
  method: 'GET',
  path: '/v1/schema',
  /**
   * Each item is a [description](docs/reference/FORMATS.md#schema-descriptions), with its `source` (`rules` or `push`), and
   * `hasCode` if this member runs its validators. A token with key prefixes gets the collections that it may read,
   * and those that apply under any prefix.
   */
  summary: 'Get the published schema',
  needs: 'read',
  answer: ANSWER,
  codes: ['RecordDamaged'],
  handle: listCollections,
};

export const SCHEMA_ROUTES: readonly Route[] = [
  READ_ROUTE,
  {
    method: 'PUT',
    path: '/v1/schema',
    /** `hearsay schema push` uses it. It replaces the previous push. A member's own rules take precedence. */
    summary: 'Publish the schema of an app without rules',
    needs: 'admin',
    body: object({ collections: list(COLLECTION, { maxItems: COLLECTIONS_MAX }) }, { examples: [{ collections: [] }] }),
    answer: ANSWER,
    codes: [...WRITE_CODES, 'InvalidValue', 'ValueTooDeep', 'ValueTooLarge'],
    handle: async (call) => {
      await publisherOf(call)('push', (call.body['collections'] as unknown[]).map(descriptionIn));
      return listCollections(call);
    },
  },
  {
    method: 'DELETE',
    path: '/v1/schema',
    /** The collections of this member's own rules stay. */
    summary: 'Withdraw the published schema',
    needs: 'admin',
    answer: ANSWER,
    codes: WRITE_CODES,
    handle: async (call) => {
      const publish = publisherOf(call);
      const own = schemaOf(call.context.store)?.known.own ?? [];
      await publish('push', []);
      await publish(
        'rules',
        own.map(({ description }) => description),
      );
      return listCollections(call);
    },
  },
  // It needs no holder, so any member answers.
  {
    ...READ_ROUTE,
    path: '/v1/spaces/{name}/schema',
    summary: 'Get the published schema of a space',
    scope: 'spaces',
    codes: ['AuthorizeFailed', 'InvalidSpace', 'RecordDamaged'],
  },
];

function listCollections({ context, space, caller }: Call): Answer {
  if (space !== undefined) checkSpaceName(space);
  const all = schemaOf(context.store)?.known.collections() ?? [];
  const applying = new Set(new Catalog(all, space).descriptions);
  const seesAllSpaces = space === undefined && caller.prefixes === null;
  const listed = all.filter(
    ({ description }) => seesAllSpaces || (applying.has(description) && mayRead(caller, description)),
  );
  return { json: { collections: listed.map((each) => toJson(publishedOf(each))) } };
}

const publishedOf = ({ description, source, code }: SourcedCollection): PublishedCollection => ({
  ...description,
  source,
  hasCode: code !== undefined,
});

function mayRead({ prefixes }: Caller, { name, isUnderAnyPrefix }: CollectionDescription): boolean {
  if (prefixes === null || isUnderAnyPrefix) return true;
  return prefixes.some((prefix) => prefix.startsWith(`${name}/`) || `${name}/`.startsWith(prefix));
}

function publisherOf({ context, caller }: Call): NonNullable<ApiSchema['publish']> {
  const schema = schemaOf(context.store);
  if (schema === undefined) throw new HearsayError('NotPermitted', 'A leaf cannot publish a schema. Use a member.');
  if (caller.prefixes !== null)
    throw new HearsayError('NotPermitted', 'A schema applies to all keys. Use a token without key prefixes.');
  if (schema.publish === undefined)
    throw new HearsayError('StorageReadOnly', 'The store is read-only. Use a running member.');
  return schema.publish;
}

function descriptionIn(item: unknown, index: number): CollectionDescription {
  const value = fromJson(item);
  if (isCollectionDescription(value)) return value;
  throw invalidRequest(
    `collections[${index}] does not describe a collection with at most ${FIELDS_MAX} fields. Use "hearsay schema push".`,
  );
}
