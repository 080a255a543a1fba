/** The schema that applies to a request. */
import { Catalog } from '../../../core/schema/catalog.ts';
import { schemaOf } from '../../types/api-schema.ts';
import type { Call } from '../route.ts';

/** Call once per request. The catalog is empty if nothing is published. Throws `RecordDamaged`. */
export const catalogOf = ({ context, space }: Pick<Call, 'context' | 'space'>): Catalog =>
  new Catalog(schemaOf(context.store)?.known.collections() ?? [], space);

/** Like `catalogOf`, but a corrupt description does not stop the writes to all keys. */
export const catalogForWrites = ({ context, space }: Pick<Call, 'context' | 'space'>): Catalog =>
  new Catalog(schemaOf(context.store)?.known.lastReadable() ?? [], space);
