/**
 * Deletes a described row as the app's own delete does (src/app/collections/writing/row-delete.ts): with its cascading children,
 * the documents and files of them all, and the clearing references to them. src/core/schema/cascade.ts plans that.
 *
 * The caller acts like a device. It leaves the rows that it may not read, which become orphans, and fails for those that
 * it may read but not write.
 *
 * A collection or row is *described* if the member has its schema as plain data (src/core/schema/description.ts).
 */
import { overLimit } from '../../../../../crdts/errors/error.ts';
import { type Host, removeUnder } from '../../../../../crdts/handles/host.ts';
import { endOfPrefix } from '../../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../../crdts/records/records.ts';
import { ID_SUFFIX, suffixOf } from '../../../../../crdts/rows/row-layout.ts';
import { removeRecord, writeTombstone } from '../../../../../crdts/types/register.ts';
import { type RowHost, unclaimedIn } from '../../../../core/replica/outcomes/lost-rows.ts';
import { belongingsAt } from '../../../../core/schema/belongings.ts';
import { type Cascade, type CascadeStep, planCascade, stepsOf } from '../../../../core/schema/cascade.ts';
import type { Catalog, DescribedCollection, Referrer } from '../../../../core/schema/catalog.ts';
import type { Caller } from '../../route.ts';
import { checkKey, mayRead } from '../../server/callers.ts';
import { ENTRIES_MAX, exists, mapOf, registerAt, signatureOf } from './lookups.ts';
import { keyOf, type ProposedRow, type RowName, RowRelations } from './relations.ts';

/** A batch holds no more records, so the search for children stops here. */
const ROWS_MAX = 10_000;

export interface CascadeScope {
  readonly host: RowHost;
  readonly catalog: Catalog;
  readonly caller: Caller;
  /** The rows that earlier operations of the batch have written. No lookup has them yet. */
  readonly written: readonly ProposedRow[];
}

/** Writes nothing. Throws `BatchTooLarge`, `NotPermitted`, `indexNotReady`. */
export function cascadeOf({ host, catalog, caller, written }: CascadeScope, root: RowName): Cascade<Referrer> {
  const known = new Map<string, readonly Referrer[]>();
  const referrersOf = (parent: DescribedCollection): readonly Referrer[] => {
    if (!known.has(parent.name)) known.set(parent.name, catalog.referrersOf(parent));
    return known.get(parent.name)!;
  };
  const childrenOf = (referrer: Referrer, parentId: string): string[] => {
    const { storedName } = referrer.field.description;
    const drafted = written.filter(({ registers }) => registers.get(storedName) === parentId).map(({ id }) => id);
    const ids = [...storedChildren(host, catalog, referrer, parentId, drafted)];
    return ids.filter((id) => mayRead(caller, keyOf({ collection: referrer.child, id })));
  };
  const cascade = planCascade(root, referrersOf, exists(host, keyOf(root)) ? 'rows' : 'none');
  for (const { key } of stepsOf(cascade, childrenOf)) {
    checkKey(caller, key, true);
    if (cascade.size() > ROWS_MAX)
      throw overLimit('BatchTooLarge', 'The size of the cascade', ROWS_MAX, 'delete some children first');
  }
  return cascade;
}

/** Yields the ids of the rows that refer to a parent. It also tests the ids in `drafted`. Throws `BatchTooLarge`, `indexNotReady`. */
export function* storedChildren(
  host: RowHost,
  catalog: Catalog,
  { child, field }: Referrer,
  parentId: string,
  drafted: readonly string[] = [],
): Generator<string, void> {
  const { storedName } = field.description;
  const stored = new RowRelations(host, catalog).candidates(child, [field], signatureOf([field], () => parentId)!);
  if (stored === undefined)
    throw overLimit('BatchTooLarge', `The number of rows in ${child.name}`, ENTRIES_MAX, "use the collection's delete");
  for (const id of drafted.length === 0 ? stored : new Set([...stored, ...drafted])) {
    const key = keyOf({ collection: child, id });
    if (registerAt(host, key, storedName) === parentId && exists(host, key)) yield id;
  }
}

/** It must run inside a batch. */
export function writeCascade(
  host: RowHost,
  { deleted, cleared }: Pick<Cascade<Referrer>, 'deleted' | 'cleared'>,
): void {
  host.write(cleared().map(clearingOf));
  for (const [key, { collection }] of deleted) {
    const { documents, files } = belongingsAt(key, collection.description);
    // A row that is gone already keeps its documents and files, for the same reason as its edits (`deleteMap`).
    for (const prefix of exists(host, key) ? [...files, ...documents] : []) removeUnder(host, prefix);
    deleteMap(host, key);
  }
}

/**
 * Deletes the map. If it is a row that is gone already, it may have edits that were concurrent with that delete. They
 * stay, because the leaves that wrote them need them to list them as unsaved (lost-rows.ts).
 */
export function deleteMap<Written>(host: Host<Written>, key: string): Written {
  const map = mapOf(key);
  if (unclaimedIn(host, map).length === 0) return removeUnder(host, map);
  // `unclaimedIn` has read the row from the engine. Only a scan of the host counts towards a batch's limit (read-budget.ts).
  for (const _ of host.scan(map, endOfPrefix(map)));
  return host.write([writeTombstone(map + ID_SUFFIX)]);
}

export const clearingOf = ({ key, referrer }: CascadeStep<Referrer>): Edit =>
  removeRecord(mapOf(key) + suffixOf(referrer.field.description.storedName, 'register'));
