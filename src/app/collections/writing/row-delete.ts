/**
 * Deletes and restores the rows of a store's collection. src/core/schema/cascade.ts finds the children, and deleting.ts beside it
 * has the edits.
 *
 * On a leaf, a delete depends on the device's earlier moves out of the row (unsent-moves.ts). A *move* gives a row another
 * parent, by changing a cascading reference.
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';
import { type Deletion, deletionsIn } from '../../../../crdts/deletes/mark.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { keyPrefix, keyPrefixOf, nameAt, type Path, keysPrefix } from '../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import { unhide } from '../../../../crdts/records/hidden.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import type { SpaceAccess } from '../../../api/access/contract.ts';
import {
  coverIn,
  type DeleteSource,
  editsOfDelete,
  editsOfRestore,
  RETENTION_MS,
  slicesOf,
  hasBeenRow,
} from '../../../core/schema/deleting.ts';
import { existsAt } from '../../../core/schema/row-records.ts';
import {
  cascadingParentsOf,
  isBelow,
  isCascading,
  isMissing,
  isTrashed,
  nothingKnown,
  placeOf,
  rowsIn,
} from '../../../core/schema/row-state.ts';
import { newId } from '../../../platform/system/row-ids.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { deleterAt } from '../../live/row-keys.ts';
import type { Source } from '../../live/source.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import type { Indexes } from '../indexes/finder.ts';
import type { UnsentMoves } from '../orphans/unsent-moves.ts';
import type { Table } from '../reading/table.ts';
import type { Definition } from '../schema/definition.ts';
import { parentsOf } from '../relations/parents.ts';
import { cascadeFrom } from '../relations/relations.ts';
import { rightsOf } from '../../live/rights.ts';

/** What a delete needs of a collection's parts. ../parts.ts imports this file. */
interface Parts {
  readonly table: Table;
  readonly indexes: Indexes;
  readonly moves: UnsentMoves;
  readonly of: (definition: Definition) => Parts;
}

export function deleteSourceOf(source: Source): DeleteSource {
  const { access, shared } = source;
  return {
    entries: (path) => access.entries(path),
    scan: (start, end, reverse) => access.scan(start, end, reverse),
    nowMs: () => access.nowMs(),
    wholeCounter: (path) => shared.replica?.read(path).entries ?? [],
    markedBy: (id) => [...(shared.replica?.markedBy(id) ?? []), ...(unindexedMarks(source).get(id) ?? [])],
  };
}

/** By the paths that a running batch has touched, of which `count` are read. Otherwise many restores in one batch would be quadratic. */
const unindexed = new WeakMap<readonly Path[], { readonly count: number; readonly keys: Map<string, Path[]> }>();

/** Returns the keys that a running batch, or a follower tab's unanswered write, has marked, by the id of the delete. */
function unindexedMarks({ access, touched }: Source): ReadonlyMap<string, readonly Path[]> {
  const known = touched === null ? undefined : unindexed.get(touched);
  const keys = known?.keys ?? new Map<string, Path[]>();
  const unapplied = known ? [] : (access.unapplied ?? []).map(({ path }) => path);
  for (const path of [...unapplied, ...(touched?.slice(known?.count) ?? [])].filter(isMarkPath))
    for (const { id } of deletionsIn(storedOf(unhide(access.entries(path))))) addToGroup(keys, id, keyPrefixOf(path));
  if (touched !== null) unindexed.set(touched, { count: touched.length, keys });
  return keys;
}

/** Returns a test of the user's right to a key. It reads the rights at its first call. */
export function mayWriteIn({ store }: Source): (key: string) => boolean {
  let writable: readonly Path[] | undefined;
  return (key) =>
    (writable ??= (rightsOf(store)?.write ?? ['']).map(keysPrefix)).some((prefix) => keyPrefix(key).startsWith(prefix));
}

/** Returns the edits that delete a row with its documents, files and cascading children, and clear the other references to them all. */
export function editsOfRowDelete(parts: Parts, id: string, source = deleteSourceOf(parts.table.hub.source)): Edit[] {
  const { definition, hub } = parts.table;
  if (!existsAt(source, `${definition.name}/${id}`)) return [];
  const rows = { ...rowsIn(source), holds: parentsOf(hub).records.holds!, known: nothingKnown() };
  // A child that the user may not write stays an orphan.
  const mayWrite = mayWriteIn(hub.source);
  const cascade = cascadeFrom(definition, id, 'groups');
  for (const { referrer, parentIds, add } of cascade.searches) {
    const lookup = parts.of(referrer.child).indexes.lookupOf(referrer.column);
    // A child that something else hides is not the user's to delete.
    const isHidden = (child: string): boolean =>
      isCascading(referrer) &&
      (isTrashed(rows, referrer.child, child) ||
        cascadingParentsOf(rows, placeOf(referrer.child, child)).some(
          (parent) => !cascade.deleted.has(parent.key) && isMissing(rows, parent.collection, parent.id),
        ));
    for (const child of lookup.idsWith(parentIds)) {
      const parent = lookup.valuesOf(child)[referrer.column.name] as string;
      if (!isHidden(child) && mayWrite(`${referrer.child.name}/${child}`)) add(child, parent);
    }
  }
  const retentionMs = definition.trash?.retentionMs ?? RETENTION_MS;
  const [first, ...rest] = editsOfDelete(source, cascade, {
    kind: 'open',
    id: newId(),
    atMs: Math.floor(source.nowMs()),
    retentionMs,
  });
  const dependsOn = movesOutOf(parts, id);
  return [dependsOn.length === 0 ? first! : { ...first!, dependsOn }, ...rest];
}

export const deleteRow = (host: SpaceAccess, parts: Parts, id: string): Write =>
  hasBeenRow(host, keyPrefixOf(parts.table.pathOf(id)))
    ? writeSlices(host, parts.table.hub.source, editsOfRowDelete(parts, id))
    : host.removeUnder(parts.table.pathOf(id));

/** Undoes these deletions of a row. Throws `InvalidRow` if its parent is missing, or if a returning row's unique value is taken. */
export function restoreRow(host: SpaceAccess, { table }: Parts, id: string, deletions: readonly Deletion[]): Write {
  const { source } = table.hub;
  const edits = editsOfRestore(deleteSourceOf(source), keyPrefix(`${table.definition.name}/${id}`), deletions);
  return writeSlices(host, source, edits, (slice) => checkReturned(source, slice));
}

/** Call inside the batch that has these edits. Throws like `restoreRow`. */
function checkReturned(source: Source, edits: readonly Edit[]): void {
  const keys = edits.filter(({ path }) => isMarkPath(path)).map(({ path }) => nameAt(path, 0));
  for (const [at, key] of keys.entries())
    deleterAt(source, key)?.checkReturned(key.slice(key.lastIndexOf('/') + 1), at === 0);
}

/**
 * Writes the edits of a delete or restore. The first slice is the caller's write, and decides. The others follow at once, or
 * after the caller's batch, and are refused with it.
 */
function writeSlices(
  host: SpaceAccess,
  source: Source,
  edits: readonly Edit[],
  check?: (first: readonly Edit[]) => void,
): Write {
  const [first = [], ...rest] = slicesOf(edits);
  const isInBatch = source.isWriting;
  const compose = (): void => {
    void host.write(first);
    check!(first);
  };
  if (rest.length === 0) return check === undefined ? host.write(first) : host.batch(compose);
  const key = keyPrefixOf(first[0]!.path);
  const before = idsAt(source, key);
  const writeRest = (write: Write): void => {
    const dependsOn: readonly Dot[] = source.isLeaf ? write.currentDots.slice(0, 1) : [];
    try {
      for (const [head, ...others] of rest)
        unrecorded(source, () => source.access.write([{ ...head!, dependsOn }, ...others])).catch(() => {});
    } catch (error) {
      // The storage is full or has failed. The first slice stands, so its caller must not get the error.
      if (!(error instanceof HearsayError)) throw error;
    }
  };
  const write = check === undefined ? host.write(first) : host.batch(compose);
  if (!isInBatch) writeRest(write);
  else {
    const after = idsAt(source, key);
    // The batch may have failed, or have been undone.
    queueMicrotask(() => !source.isClosed && before !== after && idsAt(source, key) === after && writeRest(write));
  }
  return write;
}

const idsAt = ({ access }: Source, key: Path): string =>
  String(coverIn(access, key)?.deletions.map(({ id }) => id) ?? '');

/** Returns the events of this leaf's unvalidated moves out of a row, and out of the rows that cascade from it. */
function movesOutOf({ table: { definition, hub }, of }: Parts, id: string): Dot[] {
  if (!hub.source.isLeaf) return [];
  const isDeleted = isBelow(parentsOf(hub).records, `${definition.name}/${id}`);
  const dots: Dot[] = [];
  const parents = new Set([definition]);
  for (const parent of parents) {
    for (const reference of parent.referrers.filter(isCascading)) {
      parents.add(reference.child);
      for (const dot of of(reference.child).moves.outOf(reference, (each) => isDeleted(parent, each))) dots.push(dot);
    }
  }
  return dots;
}
