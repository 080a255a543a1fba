/**
 * Finds the orphan files, for orphans.ts. Those are the files that this replica has attached to a row, as the schema
 * declares, and whose row is gone or an orphan. The delete of a row misses a file that the deleting device has not received, and
 * also one that is still waiting for its upload.
 *
 * For example, Ann attaches `plan.pdf` to a task while Bob deletes the task. The file's *description*, which is the
 * record that refers to its contents, survives, and Ann's leaf lists the file as unsaved. Once the app dismisses the
 * item, the file joins Bob's delete (dismissal.ts). If the row is erased, the file is deleted.
 *
 * An app may also store a file before its row, so a missing row does not prove a delete. The file's id tells whether
 * the leaf had the row when it stored the file (../../live/file-origin.ts). If it did not, only the row's covered `id`
 * or its tombstone shows that the row was deleted. But those may be gone before this leaf sees them. So the leaf also lists a
 * file that still has no row after a day.
 */
import {
  endOfName,
  endOfPrefix,
  keyPrefix,
  nameAt,
  type Path,
  typed,
  typeOf,
} from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { decodeValue, encodeValue, rivals } from '../../../../crdts/types/register.ts';
import { digits } from '../../../core/cluster/notices.ts';
import { descriptionIn, type FileDescription } from '../../../core/protocol/files.ts';
import type { RecordSource } from '../../../core/schema/row-records.ts';
import { decidesExistence, hasId } from '../../../core/schema/row-state.ts';
import { originOf } from '../../live/file-origin.ts';
import { removalOfFiles } from '../../live/undo/files.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { editsOfDismissal, markBelow } from './dismissal.ts';
import type { Orphan, OrphanFinder } from './orphans.ts';
import { parentsOf } from '../relations/parents.ts';
import { belongingsOf, ORPHAN_FILE_REASON } from '../relations/relations.ts';
import { rowKeysOf } from '../schema/schema.ts';
import type { Table } from '../reading/table.ts';

/** The most records that `search` scans in one turn of the event loop. */
const TURN_RECORDS = 2_000;

/**
 * How long a file may wait for its row. With a shorter wait, a file could be listed while the user is still filling in
 * the form that will insert its row. With a longer one, the user learns later that a file was lost.
 */
const ROW_WAIT_MS = 24 * 3_600_000;

/** The id of an orphan is the key of its file. */
export class OrphanFiles implements OrphanFinder {
  readonly undecided = new Set<string>();
  readonly #table: Table;
  readonly #records: RecordSource;
  /** The path at which the search of the collection's records continues. Undefined if no search is under way. */
  #next: Path | undefined;

  constructor(table: Table) {
    this.#table = table;
    this.#records = parentsOf(table.hub).records;
  }

  get isSearching(): boolean {
    return this.#next !== undefined;
  }

  restart(): void {
    this.#next = this.#table.prefix;
  }

  search(_: unknown, hasRoom: boolean): Path[] {
    if (this.#next === undefined || !hasRoom) return [];
    const paths: Path[] = [];
    for (const [path] of this.#table.hub.source.scan(this.#next, endOfPrefix(this.#table.prefix)))
      if (paths.push(path) > TURN_RECORDS) break;
    this.#next = paths[TURN_RECORDS];
    return paths.filter(isOfKey);
  }

  suspectsAt(path: Path): string[] {
    if (isOfKey(path)) return [nameAt(path, 0)];
    const { definition, hub } = this.#table;
    const id = lostRowAt(this.#table, path);
    if (id === undefined) return [];
    return belongingsOf(definition, id)
      .flatMap((prefix) => Array.from(hub.source.scan(prefix, endOfPrefix(prefix)), ([each]) => each))
      .filter(isOfKey)
      .map((each) => nameAt(each, 0));
  }

  idOfReceipt(key: string, reason: string): string | undefined {
    return reason === ORPHAN_FILE_REASON && this.#rowOf(key) !== undefined ? key : undefined;
  }

  /**
   * Returns one orphan at a time. If this leaf has several concurrent files at the key, the next is listed when the
   * previous one has been dismissed.
   */
  find(key: string, wasFound: boolean): Orphan | undefined {
    const { definition, hub } = this.#table;
    this.undecided.delete(key);
    const id = this.#rowOf(key);
    if (id === undefined || !isLost(this.#table, id)) return undefined;
    const isDeleted = wasFound || hasHadId(this.#table, id);
    for (const entry of rivals(this.#records.entries(pathOf(key)), Date.now())) {
      const description = descriptionIn(decodeValue(entry.body));
      if (description === undefined) continue;
      const origin = originOf(hub.source.store, key, description.file);
      if (origin === undefined) continue;
      if (origin === `${definition.name}/${id}` || isDeleted || isOverdue(this.#table, entry))
        return { ...itemOf(key, entry, description), removal: () => this.#removal(key, id, entry, description) };
      this.undecided.add(key);
    }
    return undefined;
  }

  #removal(key: string, id: string, entry: Entry, { file }: FileDescription): Edit[] {
    const { definition, hub } = this.#table;
    if (this.#table.exists(id)) return [];
    const mark = markBelow(hub.source, `${definition.name}/${id}`);
    if (mark !== undefined)
      return editsOfDismissal(
        hub.source,
        keyPrefix(key),
        mark,
        ({ actor, n }) => actor === entry.actor && n === entry.n,
      );
    return [removalOfFiles(pathOf(key), hub.source.access.entries(pathOf(key)), (each) => each.file === file)];
  }

  /**
   * Returns the id of the row that the file at `key` belongs to, or undefined if the schema declares no files there.
   */
  #rowOf(key: string): string | undefined {
    const [row] = rowKeysOf(this.#table.definition, key, false);
    return row?.kind === 'files' && this.#table.canHave(row.id) ? row.id : undefined;
  }
}

/**
 * Whether the row is not stored, although this leaf syncs its key. A row is stored as long as it has its field `id`.
 */
export function isAbsent({ definition, hub }: Table, id: string): boolean {
  const { records } = parentsOf(hub);
  return records.holds?.(`${definition.name}/${id}`) !== false && !hasId(records, definition, id);
}

/** Whether the row is absent or an orphan. One that only the trash of 0.6.0 hides is not. */
export function isLost({ definition, hub }: Table, id: string): boolean {
  return parentsOf(hub).isMissing(definition, id) && !parentsOf(hub).isInTrash(definition, id);
}

/** Returns the id of the row that a change of this record may have made lost. */
export function lostRowAt(table: Table, path: Path): string | undefined {
  const id = decidesExistence(table.definition, path.slice(endOfName(path, 0) + 1)) ? table.idOf(path) : undefined;
  return id !== undefined && isLost(table, id) ? id : undefined;
}

/** Whether the row's `id` is stored, also covered, or has left a tombstone. */
export const hasHadId = (table: Table, id: string): boolean =>
  storedOf(table.hub.source.entries(table.pathOf(id) + ID_SUFFIX)).length > 0;

/**
 * Whether a write has waited long enough for its row. The leaf must also be in sync, because otherwise it may lack a
 * row that the members have.
 */
export const isOverdue = ({ hub }: Table, { time }: Entry): boolean =>
  Date.now() - time / 1_000 >= ROW_WAIT_MS && (!hub.source.isLeaf || hub.source.store.status().sync === 'in sync');

const pathOf = (key: string): Path => typed(keyPrefix(key), 'register');

/** Whether the path is the register of a whole key, which is where the description of a file is stored. */
const isOfKey = (path: Path): boolean => endOfName(path, 0) === path.length - 1 && typeOf(path) === 'register';

function itemOf(key: string, { time }: Entry, description: FileDescription): Orphan {
  const { file } = description;
  return {
    // The name has the file's id where other orphans have an actor, so that two files never share an item.
    name: `${digits(time)}-${file.slice(0, 16)}-${digits(0)}`,
    reason: ORPHAN_FILE_REASON,
    records: () => [{ key, fields: [], type: 'register', element: NO_BYTES, value: encodeValue(description) }],
  };
}
