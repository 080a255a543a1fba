/** An *outline* is what the delete of a row needs of a schema. A client sends its own, because the member may lack it or have an older one. */
import { Catalog } from '../../../../core/schema/catalog.ts';
import type { CollectionDescription } from '../../../../core/schema/description.ts';
import type { Outline } from '../../../types/outline.ts';
import { invalidRequest } from '../../request.ts';
import { integer, list, object, oneOf, type Schema, TEXT } from '../../schema.ts';
import { LOOKUPS_MAX } from '../../../rows/lookups.ts';

const NAME: Schema = { ...TEXT, maxLength: 1_000 };
const NAMES = list(NAME, { maxItems: 100 });

export const OUTLINE: Schema = {
  ...list(
    object({
      name: NAME,
      'retentionMs?': integer(0, Number.MAX_SAFE_INTEGER),
      'documents?': NAMES,
      'files?': NAMES,
      'references?': list(object({ field: NAME, collection: NAME, onDelete: oneOf('cascade', 'clear') }), {
        maxItems: 100,
      }),
    }),
    { maxItems: 200 },
  ),
  description:
    "For the delete or forced purge of a row: its collection and those that the cascade reaches. It adds to the member's schema.",
};

/** Throws `InvalidRequest`. */
export function catalogOfOutline(outline: Outline): Catalog {
  // Each reference needs a lookup. With more, the node would build them all again for each deleted row.
  if (outline.flatMap(({ references = [] }) => references).length > LOOKUPS_MAX)
    throw invalidRequest(`'outline' may have at most ${LOOKUPS_MAX} references.`);
  return new Catalog(outline.map((each) => ({ description: descriptionOf(each) })));
}

const descriptionOf = (collection: Outline[number]): CollectionDescription => ({
  name: collection.name,
  ...(collection.retentionMs !== undefined && { trash: { retentionMs: collection.retentionMs } }),
  fields: (collection.references ?? []).map(({ field, ...reference }) => ({
    name: field,
    storedName: field,
    type: 'register',
    accepts: 'any',
    reference,
  })),
  uniques: [],
  documents: collection.documents ?? [],
  files: collection.files ?? [],
});
