/**
 * Finds the orphan files of a leaf (orphans.ts): declared files that it has attached to a row that is gone. A delete
 * misses a file that its device has not received, and one that still waits for its upload. The description stays
 * stored until it is dismissed, so the members keep the contents.
 *
 * An app may store a file before its row. If the leaf lacked the row at that time, only the row's tombstone shows that
 * it was deleted. The leaf may never see that before it is pruned, so it also hands back a file that has no row after a day.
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
import { originOf } from '../../live/file-origin.ts';
import { removalOfFiles } from '../../live/undo/files.ts';
import type { Orphan, OrphanFinder } from './orphans.ts';
import { parentsOf } from '../relations/parents.ts';
import { belongingsOf, hasId, ORPHAN_FILE_REASON, type RelationSource } from '../relations/relations.ts';
import { rowKeysOf } from '../schema/schema.ts';
import type { Table } from '../reading/table.ts';

/** The work of one turn of the event loop. */
const TURN_RECORDS = 2_000;

/**
 * How long a file may wait for its row. Less: the file of a form that is still open is listed. More: the user learns
 * later of a file that was lost.
 */
const ROW_WAIT_MS = 24 * 3_600_000;

/** The id of an orphan is the key of its file. */
export class OrphanFiles implements OrphanFinder {
  readonly undecided = new Set<string>();
  readonly #table: Table;
  readonly #records: RelationSource;
  /** Where the search of the collection's records continues. */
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

  search(): Path[] {
    if (this.#next === undefined) return [];
    const paths: Path[] = [];
    for (const [path] of this.#table.hub.source.scan(this.#next, endOfPrefix(this.#table.prefix)))
      if (paths.push(path) > TURN_RECORDS) break;
    this.#next = paths[TURN_RECORDS];
    return paths.filter(isOfKey);
  }

  suspectsAt(path: Path): string[] {
    if (isOfKey(path)) return [nameAt(path, 0)];
    const { definition, hub } = this.#table;
    const id = path.endsWith(ID_SUFFIX) ? this.#table.idOf(path) : undefined;
    if (id === undefined || !isAbsent(this.#table, id)) return [];
    return belongingsOf(definition, id)
      .flatMap((prefix) => Array.from(hub.source.scan(prefix, endOfPrefix(prefix)), ([each]) => each))
      .filter(isOfKey)
      .map((each) => nameAt(each, 0));
  }

  idOfReceipt(key: string, reason: string): string | undefined {
    return reason === ORPHAN_FILE_REASON && this.#rowOf(key) !== undefined ? key : undefined;
  }

  /** If the key has several files of this leaf, they are handed back one after the other. */
  find(key: string, wasFound: boolean): Orphan | undefined {
    const { definition, hub } = this.#table;
    this.undecided.delete(key);
    const id = this.#rowOf(key);
    if (id === undefined || !isAbsent(this.#table, id)) return undefined;
    const isDeleted = wasFound || this.#records.entries(this.#table.pathOf(id) + ID_SUFFIX).length > 0;
    for (const entry of rivals(this.#records.entries(pathOf(key)), Date.now())) {
      const description = descriptionIn(decodeValue(entry.body));
      if (description === undefined) continue;
      const origin = originOf(hub.source.store, key, description.file);
      if (origin === undefined) continue;
      if (origin === `${definition.name}/${id}` || isDeleted || isOverdue(this.#table, entry))
        return orphanOf(key, entry, description);
      this.undecided.add(key);
    }
    return undefined;
  }

  /** The item has no contents of its own. */
  staysListed(): boolean {
    return false;
  }

  #rowOf(key: string): string | undefined {
    const [row] = rowKeysOf(this.#table.definition, key, false);
    return row?.kind === 'files' && this.#table.canHave(row.id) ? row.id : undefined;
  }
}

/** True if the leaf holds the key of the row, and the row has no `id`. */
export function isAbsent({ definition, hub }: Table, id: string): boolean {
  const { records } = parentsOf(hub);
  return records.holds?.(`${definition.name}/${id}`) !== false && !hasId(records, definition, id);
}

/** True once a write has waited long enough for its row. A leaf that is not in sync may lack a row that the members have. */
export const isOverdue = ({ hub }: Table, { time }: Entry): boolean =>
  Date.now() - time / 1_000 >= ROW_WAIT_MS && hub.source.store.status().sync === 'in sync';

const pathOf = (key: string): Path => typed(keyPrefix(key), 'register');

/** True for the register of a key, which is where a description is stored. */
const isOfKey = (path: Path): boolean => endOfName(path, 0) === path.length - 1 && typeOf(path) === 'register';

function orphanOf(key: string, { time }: Entry, description: FileDescription): Orphan {
  const { file } = description;
  const path = pathOf(key);
  return {
    // With the file in place of the actor, two files never share an item.
    name: `${digits(time)}-${file.slice(0, 16)}-${digits(0)}`,
    reason: ORPHAN_FILE_REASON,
    records: () => [{ key, fields: [], type: 'register', element: NO_BYTES, value: encodeValue(description) }],
    removal: (host) => [removalOfFiles(path, host.entries(path), (each) => each.file === file)],
  };
}
