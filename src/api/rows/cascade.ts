/**
 * Deletes and restores rows without the app's code, as its own collections do (src/app/collections/writing/row-delete.ts).
 * src/core/schema/cascade.ts finds the children, and deleting.ts beside it has the edits.
 *
 * It works from descriptions (src/core/schema/description.ts). A member and a client may each know references, documents and
 * files that the other lacks, so a delete follows those of all its catalogs.
 *
 * The caller acts like a device. A child that it may not write stays an orphan.
 */
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import type { DeleteState } from '../../../crdts/deletes/mark.ts';
import { endOfPrefix, keyPrefixOf, keysPrefix, nameAt, type Path } from '../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { isId } from '../../../crdts/rows/row-layout.ts';
import { indexNotReady } from '../../core/replica/rules/validation/reader.ts';
import type { Belongings } from '../../core/schema/belongings.ts';
import { planCascade, stepsOf } from '../../core/schema/cascade.ts';
import type { Catalog, DescribedReference } from '../../core/schema/catalog.ts';
import { DeletedChildren } from '../../core/schema/deleted-children.ts';
import { coverIn, type DeleteSource, editsOfDelete, RETENTION_MS, slicesOf } from '../../core/schema/deleting.ts';
import { existsAt, registerAt } from '../../core/schema/row-records.ts';
import {
  cascadingParentsOf,
  isCascading,
  isMissing,
  isTrashed,
  nothingKnown,
  placeOf,
  type RowCollection,
  rowsIn,
  suffixOfReference,
} from '../../core/schema/row-state.ts';
import { newId } from '../../platform/system/row-ids.ts';
import type { ApiHost, ResolvedWriteOptions, Writes } from '../types/hosts.ts';
import { RowLookup, signatureOf, spaceOf } from './lookups.ts';

export type ReadingHost = Pick<ApiHost, 'entries' | 'scan' | 'nowMs' | 'context'>;

export interface DeleteScope {
  readonly host: ReadingHost;
  /** The first one that has a collection gives its retention. */
  readonly catalogs: readonly Catalog[];
  readonly mayWrite: (key: string) => boolean;
  /** Gets the keys that each search of a collection finds, also those that may not be written. It may throw. */
  readonly onSearch?: (collection: string, keys: readonly string[]) => void;
  /** Reads a large collection in this step, instead of throwing `indexNotReady`. */
  readonly isBlocking?: boolean;
}

type Collection = RowCollection & Belongings;
type Referrer = Omit<DescribedReference, 'child'> & { readonly child: Collection };

const draftedIn = ({ context }: ReadingHost): Path[] => (context?.drafted() ?? []).map(({ path }) => path);

export function deleteSourceOf(host: ReadingHost): DeleteSource {
  const { engine } = spaceOf(host);
  return {
    entries: (path) => host.entries(path),
    scan: (start, end, reverse) => host.scan(start, end, reverse),
    nowMs: () => host.nowMs(),
    wholeCounter: (path) => engine.read(path).entries,
    markedBy: (id) => [...engine.marks.childrenOf(id), ...draftedIn(host).filter(isMarkPath).map(keyPrefixOf)],
  };
}

/** Returns none if there is no such row. Throws `indexNotReady`. */
export function editsOfRowDelete(scope: DeleteScope, key: string, kind: DeleteState = 'open'): Edit[] {
  const { host, catalogs, mayWrite, onSearch, isBlocking } = scope;
  if (!existsAt(host, key)) return [];
  const slash = key.lastIndexOf('/');
  const name = key.slice(0, slash);
  const known = new Map<string, readonly Referrer[]>();
  const cascade = planCascade<Referrer>(
    { collection: collectionIn(catalogs, name), id: key.slice(slash + 1) },
    (parent) => known.get(parent.name) ?? known.set(parent.name, referrersIn(catalogs, parent.name)).get(parent.name)!,
    'rows',
  );
  const rows = { ...rowsIn(host), holds: mayWrite, known: nothingKnown() };
  // A child that something else hides is not the caller's to delete.
  const isHidden = (child: Collection, id: string): boolean =>
    isTrashed(rows, child, id) ||
    cascadingParentsOf(rows, placeOf(child, id)).some(
      (parent) => !cascade.deleted.has(parent.key) && isMissing(rows, parent.collection, parent.id),
    );
  const drafted = new Map<Referrer, Set<string>>();
  const childrenOf = (referrer: Referrer, parentId: string): string[] => {
    if (!drafted.has(referrer)) drafted.set(referrer, idsAmong(draftedIn(host), referrer));
    const keyOf = (id: string): string => `${referrer.child.name}/${id}`;
    const ids = [...storedChildren(host, referrer, parentId, drafted.get(referrer), isBlocking)].filter(
      (id) => !(isCascading(referrer) && isHidden(referrer.child, id)),
    );
    onSearch?.(referrer.child.name, ids.map(keyOf));
    return ids.filter((id) => mayWrite(keyOf(id)));
  };
  for (const _ of stepsOf(cascade, childrenOf));
  const [first] = catalogs.flatMap((catalog) => catalog.collection(name) ?? []);
  const retentionMs = first?.trash?.retentionMs ?? RETENTION_MS;
  return editsOfDelete(deleteSourceOf(host), cascade, { kind, id: newId(), atMs: host.nowMs(), retentionMs });
}

/** Returns a function that gives the batches which follow the forced purge of a row. See `DeletedChildren.purges`. */
export function childPurger(
  host: ReadingHost,
  mayWrite: DeleteScope['mayWrite'],
): (key: string, catalogs: readonly Catalog[]) => Edit[][] {
  const markedUnder = (prefix: Path): Path[] => [
    ...spaceOf(host).engine.marks.keysUnder(prefix),
    ...draftedIn(host)
      .map(keyPrefixOf)
      .filter((key) => key.startsWith(prefix)),
  ];
  const children = new DeletedChildren(deleteSourceOf(host), markedUnder, mayWrite);
  return (key, catalogs) => {
    const slash = key.lastIndexOf('/');
    const root = { collection: collectionIn(catalogs, key.slice(0, slash)), id: key.slice(slash + 1) };
    return children.purges<Referrer>(root, ({ name }) => referrersIn(catalogs, name));
  };
}

function collectionIn(catalogs: readonly Catalog[], name: string): Collection {
  const all = catalogs.flatMap((catalog) => catalog.collection(name) ?? []);
  return {
    name,
    trash: all[0]?.trash,
    references: all[0]?.references ?? [],
    documents: [...new Set(all.flatMap(({ documents }) => documents))],
    files: [...new Set(all.flatMap(({ files }) => files))],
  };
}

function referrersIn(catalogs: readonly Catalog[], name: string): Referrer[] {
  const byField = new Map<string, Referrer>();
  for (const catalog of catalogs) {
    const parent = catalog.collection(name);
    for (const each of parent === undefined ? [] : catalog.referrersOf(parent)) {
      const field = `${each.child.name}\0${each.column.storedName}`;
      if (!byField.has(field)) byField.set(field, { ...each, child: collectionIn(catalogs, each.child.name) });
    }
  }
  return [...byField.values()];
}

type Searched = Pick<Referrer, 'child' | 'column' | 'field'>;

/** Returns the ids of the rows whose reference is among these paths. */
function idsAmong(paths: Iterable<Path>, referrer: Searched): Set<string> {
  const [prefix, suffix] = [keysPrefix(`${referrer.child.name}/`), suffixOfReference(referrer)];
  const ids = new Set<string>();
  for (const path of paths) {
    const id =
      path.startsWith(prefix) && path.endsWith(suffix) && nameAt(path, 0).slice(referrer.child.name.length + 1);
    if (isId(id)) ids.add(id);
  }
  return ids;
}

/** Yields the ids of the rows that refer to a parent. It also tests the ids in `drafted`. Throws `indexNotReady`. */
export function* storedChildren(
  host: ReadingHost,
  referrer: Searched,
  parentId: string,
  drafted: ReadonlySet<string> = new Set(),
  isBlocking = false,
): Generator<string, void> {
  const { child, column, field } = referrer;
  const space = spaceOf(host);
  let lookup = RowLookup.of(space, child, [field]);
  if (isBlocking) while (lookup.state === 'building') lookup = RowLookup.of(space, child, [field]);
  if (lookup.state === 'building') throw indexNotReady();
  function* allPaths(): Generator<Path, void> {
    const prefix = keysPrefix(`${child.name}/`);
    for (const [path] of space.engine.storedRows(prefix, endOfPrefix(prefix))) yield path;
  }
  const stored =
    lookup.state === 'ready'
      ? lookup.candidates(space, signatureOf([field], () => parentId)!)
      : idsAmong(allPaths(), referrer);
  for (const id of drafted.size === 0 ? stored : new Set([...stored, ...drafted])) {
    const key = `${child.name}/${id}`;
    if (registerAt(host, key, column.storedName) === parentId && existsAt(host, key)) yield id;
  }
}

export interface SlicingHost<Written extends Writes> extends Pick<ApiHost, 'entries'> {
  write(edits: readonly Edit[], writeOptions?: ResolvedWriteOptions): Written;
  batch(compose: () => unknown): Written;
}

/** The later slices keep the caller's token, but are no part of its operation. */
const UNAWAITED = { operationId: undefined, w: undefined, signal: undefined };

/**
 * Writes the edits of a delete, restore or purge, and then the batches in `later`. The first slice is the caller's write, and decides. The others follow the caller's
 * batch, in the same turn of the event loop. A slice that is refused leaves its rows as orphans, and is reported to `onRefusal`.
 */
export function writeSlices<Written extends Writes>(
  host: SlicingHost<Written>,
  edits: readonly Edit[],
  onRefusal?: (error: HearsayError) => void,
  later: readonly Edit[][] = [],
): Written {
  const [first = [], ...rest] = [...slicesOf(edits), ...later];
  if (rest.length === 0 || first.length === 0) return host.write(first);
  const deletes = (): string =>
    String(coverIn(host, keyPrefixOf(first[0]!.path))?.deletions.map(({ id, kind }) => id + kind) ?? '');
  const before = deletes();
  let after = before;
  const writeIfApplied = (slice: readonly Edit[]): void => {
    try {
      // The batch may have failed, or have been the retry of an earlier one.
      if (after !== before && deletes() === after) void host.write(slice, UNAWAITED).then(undefined, () => {});
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error;
      onRefusal?.(error);
    }
  };
  queueMicrotask(() => rest.forEach(writeIfApplied));
  return host.batch(() => {
    void host.write(first);
    after = deletes();
  });
}
