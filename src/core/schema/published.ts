/**
 * The two system records that hold descriptions: one from the members' rules, and one from `hearsay schema push`. They are
 * in the default space and describe all spaces. They replicate to members. A leaf can neither read nor write them.
 *
 * The last write wins. During a rolling upgrade, the rules' record is therefore that of the member which started last. No
 * member writes it again in response, so two versions do not fight. Each member prefers its own rules anyway.
 *
 * The records' paths and values are a stored format (description.ts). The names in `SCHEMA_SOURCES` are public: the
 * HTTP API returns them as `source`.
 */
import { readStored } from '../../../crdts/errors/corruption.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { decodeValue, removeRecord, rivals, setRegister } from '../../../crdts/types/register.ts';
import type { CollectionDescription } from './description.ts';
import { isCollectionDescription } from './well-formed.ts';

export const SCHEMA_SOURCES = ['rules', 'push'] as const;

export type SchemaSource = (typeof SCHEMA_SOURCES)[number];

export const SCHEMA_PATHS: Readonly<Record<SchemaSource, Path>> = { rules: `${SYSTEM}Wdr`, push: `${SYSTEM}Wdp` };

/** Returns the winning value of the record. Throws `RecordDamaged`. */
export const publishedEntry = (engine: Engine, source: SchemaSource): Entry | undefined =>
  rivals(engine.read(SCHEMA_PATHS[source]).entries, 0)[0];

/** Leaves out a collection that only a later release can read. Throws `RecordDamaged`. */
export function collectionsIn(source: SchemaSource, { body }: Entry): CollectionDescription[] {
  const value = readStored(SCHEMA_PATHS[source], () => decodeValue(body));
  return Array.isArray(value) ? value.filter(isCollectionDescription) : [];
}

/** Without collections, it removes the record. Throws `ValueTooLarge`, `ValueTooDeep`. */
export const publish = (source: SchemaSource, collections: readonly CollectionDescription[]): Edit =>
  collections.length === 0 ? removeRecord(SCHEMA_PATHS[source]) : setRegister(SCHEMA_PATHS[source], collections, 0);
