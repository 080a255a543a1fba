/**
 * Writes an undo that adds or removes the marks of rows (rows.ts). It is one batch, in which each part reads what the parts
 * before it have left:
 *
 * 1. It hides the rows that the step inserted, which frees their ids.
 * 2. It restores the rows that the step deleted.
 * 3. It writes the other edits, so these replace the values of the restored rows.
 * 4. It deletes the rows that the step restored. The cascade spares a child that part 3 has moved out.
 * 5. It restores the rows whose ids part 4 has freed.
 *
 * The later slices of a large delete or restore follow at once, and are refused with the batch.
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';
import type { ReadableRecords } from '../../../../crdts/deletes/covered-records.ts';
import type { Deletion } from '../../../../crdts/deletes/mark.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { keyPrefixOf, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { unhide } from '../../../../crdts/records/hidden.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { coverIn, type DeleteSource, editsOfMarking, editsOfRestore, slicesOf } from '../../../core/schema/deleting.ts';
import { newId } from '../../../platform/system/row-ids.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { deleterAt } from '../row-keys.ts';
import type { Source } from '../source.ts';
import { type Deleted, type Inserted, isShown, keyOf, type RowChange, withoutEarlier } from './rows.ts';

/** What an undo does to rows. */
export interface RowReversals {
  /** With the records that show the row. */
  readonly hides: ReadonlyMap<Inserted, ReadableRecords>;
  /** With the deletions to remove from the root. */
  readonly restores: ReadonlyMap<Deleted, readonly Deletion[]>;
  readonly deletes: readonly RowChange[];
  /** The ids of the deletes that a redo may yet revert. A new delete leaves out what they cover, or it would hide that too. */
  readonly redoable: ReadonlySet<string>;
}

/** Adds what it does to `done`, before the batch ends. Throws `InvalidRow` if a row cannot return, and the errors of any write. */
export function writeWithRows(
  source: Source,
  { hides, restores, deletes, redoable }: RowReversals,
  edits: readonly Edit[],
  dependsOn: readonly Dot[] | undefined,
  done: RowChange[],
): Write {
  const host = source.access;
  const later: Edit[][] = [];
  const returned: Path[] = [];
  let unwritten = dependsOn;
  const add = (part: readonly Edit[]): void => {
    if (part.length === 0) return;
    void host.write(unwritten ? dependingOn(part, unwritten) : part);
    unwritten = undefined;
  };
  const addSliced = (all: readonly Edit[]): Edit[] => {
    const [first = [], ...rest] = slicesOf(all);
    add(first);
    later.push(...rest);
    return first;
  };
  const deleterOf = (path: Path) => deleterAt(source, nameAt(path, 0));
  // The step has inserted and deleted these. They stay hidden, so an edit of one would be listed as unsaved.
  const transient = new Set([...hides].flatMap(([{ path }, shown]) => (shown === host ? [] : path)));
  const restore = ([row, deletions]: readonly [Deleted, readonly Deletion[]]): boolean => {
    if (isShown(host, row.path)) return false;
    const all = editsOfRestore(deleterOf(row.path)!.records, keyOf(row), deletions);
    const first = addSliced(all.filter(({ path }) => !transient.has(row.path) || isMarkPath(path)));
    for (const { path } of first) if (isMarkPath(path)) returned.push(path);
    done.push(row.insert ?? { type: 'restored', path: row.path });
    return true;
  };
  const write = host.batch(() => {
    for (const [row, shown] of hides) {
      const { records, retentionMs } = deleterOf(row.path)!;
      const own = withoutEarlier(row, shown).entries;
      const stamp = { kind: 'open', id: newId(), atMs: Math.floor(host.nowMs()), retentionMs } as const;
      add(editsOfMarking(seeing(records, own), keyOf(row), stamp));
      done.push({ type: 'deleted', path: row.path, id: stamp.id, insert: row });
    }
    const waiting = [...restores].filter((each) => !restore(each));
    add(edits);
    for (const row of deletes) {
      const deleter = deleterOf(row.path)!;
      const others = (path: Path, entries: readonly Entry[]): Entry[] => {
        const deletions = coverIn(host, keyPrefixOf(path))?.deletions.filter(({ id }) => redoable.has(id));
        // Their tombstones are left out too, for the reason that `withoutEarlier` gives.
        return storedOf(unhide(entries)).filter(({ actor, n }) => !deletions?.some(({ seen }) => seen.has(actor, n)));
      };
      const before = coverIn(host, keyOf(row))?.deletions.map(({ id }) => id);
      addSliced(deleter.editsOfDelete(idOf(row.path), seeing(deleter.records, others)));
      const added = coverIn(host, keyOf(row))?.deletions.find(({ id }) => !before?.includes(id));
      if (added !== undefined) done.push({ type: 'deleted', path: row.path, id: added.id });
    }
    waiting.forEach(restore);
    const roots = new Set(done.map(keyOf));
    for (const path of returned) deleterOf(path)?.checkReturned(idOf(path), roots.has(keyPrefixOf(path)));
  });
  for (const slice of later)
    host.write(dependingOn(slice, source.isLeaf ? write.currentDots.slice(0, 1) : [])).catch(() => {});
  return write;
}

/** `dependsOn` on the first edit holds for the whole batch. */
export const dependingOn = (edits: readonly Edit[], dots: readonly Dot[]): Edit[] =>
  edits.map((edit, index) => (index === 0 ? { ...edit, dependsOn: dots.concat(edit.dependsOn ?? []) } : edit));

const idOf = (path: Path): string => nameAt(path, 0).split('/').at(-1)!;

/** Returns records in which a new mark finds only the dots that `select` returns. */
const seeing = (
  records: DeleteSource,
  select: (path: Path, entries: readonly Entry[]) => readonly Entry[],
): DeleteSource => ({
  ...records,
  *scan(start, end, reverse) {
    for (const [path, entries] of records.scan(start, end, reverse)) yield [path, select(path, entries)];
  },
});
