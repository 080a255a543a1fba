/** Gives a member its schema, and publishes that of its rules for the members and commands that run without them. */
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import type { AnyRule } from '../../../core/replica/rules/validation/rule.ts';
import type { KnownCollection } from '../../../core/schema/description.ts';
import { KnownSchema } from '../../../core/schema/known-schema.ts';
import { publish, publishedEntry } from '../../../core/schema/published.ts';
import { setSchema } from '../../types/api-schema.ts';
import type { ApiStore } from '../../types/api-store.ts';
import type { LocalSpace } from '../space/local-space.ts';

/** Call once for the default space, before the member listens. */
export function startSchema(store: ApiStore, space: LocalSpace, rules: readonly AnyRule[]): KnownSchema {
  const known = new KnownSchema(
    space.replica.engine,
    rules.flatMap((rule) => rule.describeCollections?.() ?? []) as KnownCollection[],
  );
  setSchema(store, { known, publish: (source, collections) => space.node.write([publish(source, collections)]) });
  // A member without such rules leaves the record alone. It may be a command that has opened the directory.
  if (known.own.length === 0) return known;
  // A member must start even on a full disk, and its own requests do not need the record.
  publishRules(space, known).catch((cause: unknown) =>
    space.config.logger.warn({ cause }, 'cannot publish the schema of the rules; the next start tries again'),
  );
  return known;
}

async function publishRules({ node, replica }: LocalSpace, known: KnownSchema): Promise<void> {
  const descriptions = known.own.map(({ description }) => description);
  const stored = publishedEntry(replica.engine, 'rules');
  if (stored !== undefined && toByteString(stored.body) === toByteString(encodeValue(descriptions))) return;
  await node.write([publish('rules', descriptions)]);
}
