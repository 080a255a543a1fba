/**
 * Deletes a described row as the app's own delete does (src/app/collections/writing/row-delete.ts): with its cascading children,
 * the documents and files of them all, and the clearing references to them. src/core/schema/cascade.ts plans that,
 * and row-changes.ts beside it has the edits.
 *
 * The caller acts like a device. It leaves the rows that it may not read, which become orphans, and fails for those that
 * it may read but not write.
 *
 * A collection or row is *described* if the member has its schema as plain data (src/core/schema/description.ts).
 */
import { overLimit } from '../../../../../crdts/errors/error.ts';
import { type Host, removeUnder } from '../../../../../crdts/handles/host.ts';
import { endOfPrefix } from '../../../../../crdts/encoding/path.ts';
import { type RowHost, unclaimedIn } from '../../../../core/replica/outcomes/lost-rows.ts';
import { type Cascade, planCascade, stepsOf } from '../../../../core/schema/cascade.ts';
import type { Catalog, DescribedCollection, DescribedReference } from '../../../../core/schema/catalog.ts';
import type { Eraser } from '../../../../core/schema/row-changes.ts';
import { existsAt, registerAt } from '../../../../core/schema/row-records.ts';
import type { Caller } from '../../route.ts';
import { checkKey, mayRead } from '../../server/callers.ts';
import { ENTRIES_MAX, signatureOf } from './lookups.ts';
import { candidatesOf, keyOf, type ProposedRow, type RowName } from './relations.ts';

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
export function cascadeOf(
  { host, catalog, caller, written }: CascadeScope,
  root: RowName,
): Cascade<DescribedReference> {
  const known = new Map<string, readonly DescribedReference[]>();
  const referrersOf = (parent: DescribedCollection): readonly DescribedReference[] => {
    if (!known.has(parent.name)) known.set(parent.name, catalog.referrersOf(parent));
    return known.get(parent.name)!;
  };
  const childrenOf = (referrer: DescribedReference, parentId: string): string[] => {
    const { storedName } = referrer.field.description;
    const drafted = written.filter(({ registers }) => registers.get(storedName) === parentId).map(({ id }) => id);
    const ids = [...storedChildren(host, referrer, parentId, drafted)];
    return ids.filter((id) => mayRead(caller, keyOf({ collection: referrer.child, id })));
  };
  const cascade = planCascade(root, referrersOf, existsAt(host, keyOf(root)) ? 'rows' : 'none');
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
  { child, field }: DescribedReference,
  parentId: string,
  drafted: readonly string[] = [],
): Generator<string, void> {
  const { storedName } = field.description;
  const stored = candidatesOf(host, child, [field], signatureOf([field], () => parentId)!);
  if (stored === undefined)
    throw overLimit('BatchTooLarge', `The number of rows in ${child.name}`, ENTRIES_MAX, "use the collection's delete");
  for (const id of drafted.length === 0 ? stored : new Set([...stored, ...drafted])) {
    const key = keyOf({ collection: child, id });
    if (registerAt(host, key, storedName) === parentId && existsAt(host, key)) yield id;
  }
}

export const eraserOf = <Written>(host: Host<Written>): Eraser<Written> => ({
  records: host,
  write: (edits) => host.write(edits),
  removeUnder: (prefix) => removeUnder(host, prefix),
  removeMap: (map) => removeUnder(host, map),
  hasUnclaimed(map) {
    if (unclaimedIn(host, map).length === 0) return false;
    // `unclaimedIn` has read the row from the engine. Only a scan of the host counts towards a batch's limit (read-budget.ts).
    for (const _ of host.scan(map, endOfPrefix(map)));
    return true;
  },
});
