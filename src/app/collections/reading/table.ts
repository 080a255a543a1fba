/**
 * The decoded rows of one collection in one store. A row is decoded when it is first asked for, and again only after
 * one of its records has changed. All queries share the table, so they return the same row objects.
 *
 * The table keeps the rows that were asked for by id, and all rows once `all` was called. A row that an indexed query
 * has read is only *lent*: it stays for as long as a query or the app refers to it.
 */
import { endOfName, keysPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import type { RowRecords } from '../../../../crdts/rows/row-access.ts';
import { isId } from '../../../../crdts/rows/row-layout.ts';
import { existsIn, type RecordSource } from '../../../core/schema/row-records.ts';
import { Cursor, type Hub } from '../../live/hub.ts';
import type { Follow } from '../../live/live.ts';
import type { Definition } from '../schema/definition.ts';
import { Leftovers } from '../writing/leftovers.ts';
import { parentsOf } from '../relations/parents.ts';
import { noteMutableParts } from './mutable-parts.ts';
import { type LastRead, Origins } from './origins.ts';
import { Readings } from './readings.ts';
import { canHave, mapOf, missingFor } from '../relations/relations.ts';
import { rowAt, rowsUnder } from './row-records.ts';
import { type AnyRow, type IsMissing, ORPHANED, RowReader, type StoredRow, warnOfProblem } from './rows.ts';

/** One reader's progress through the changes of a table. */
export interface TableCursor {
  /** Like `Cursor.pull`, with the ids of the changed rows. */
  readonly pull: (apply: (ids: ReadonlySet<string> | null) => void) => void;
  readonly follow: Follow;
}

/** Keeps a lent row alive while the app holds its values. */
const owners = new WeakMap<AnyRow, StoredRow>();

export class Table {
  readonly hub: Hub;
  readonly definition: Definition;
  /** Set once a problem was logged, or the app has asked for the problems itself. */
  isQuiet = false;
  readonly readings = new Readings();
  readonly origins: Origins;
  readonly prefix: Path;
  readonly isMissing: IsMissing;
  readonly isInTrash: IsMissing;
  readonly #records: RecordSource;
  readonly #cursor: Cursor;
  readonly #reader: RowReader;
  readonly #leftovers: Leftovers;
  #rows = new Map<string, StoredRow>();
  /** True if `#rows` has every row. */
  #isWhole = false;
  /** True if `#rows` has to stay whole. */
  #isPinned = false;
  /** None of these is in `#rows`. */
  readonly #lent = new Map<string, WeakRef<StoredRow>>();
  /** The version that was read last, for each row that has been decoded again without being asked for. */
  readonly #lastRead = new Map<string, AnyRow>();
  readonly #collected = new FinalizationRegistry<string>((id) => {
    if (this.#lent.get(id)?.deref() !== undefined) return;
    this.#lent.delete(id);
    if (!this.#rows.has(id)) this.#forget(id);
  });
  #retainCount = 0;
  #release = (): void => {};

  constructor(hub: Hub, definition: Definition) {
    this.hub = hub;
    this.definition = definition;
    this.origins = new Origins(definition);
    this.prefix = keysPrefix(`${definition.name}/`);
    this.#records = { entries: (path) => hub.source.entries(path), nowMs: () => Date.now() };
    this.#cursor = new Cursor(hub, this.prefix);
    this.isMissing = missingFor(definition, (parent, id) => parentsOf(hub).isMissing(parent, id));
    this.isInTrash = missingFor(definition, (parent, id) => parentsOf(hub).isInTrash(parent, id));
    this.#reader = new RowReader(definition, this.readings, this.isMissing, this.isInTrash);
    this.#leftovers = new Leftovers(hub.source);
  }

  /** Returns the path of a row's map. Throws `PathTooLong`. */
  pathOf(id: string): Path {
    return mapOf(this.definition, id);
  }

  /** False for a value that cannot be the id of a row, such as text that is too long for a key. */
  canHave(id: unknown): boolean {
    return canHave(this.definition, id);
  }

  /** Returns undefined for a path that belongs to no row. A key with a further slash may belong to a nested collection. */
  idOf(path: Path): string | undefined {
    if (path[endOfName(path, 0)] !== 'm') return undefined;
    const id = nameAt(path, 0).slice(this.definition.name.length + 1);
    return isId(id) ? id : undefined;
  }

  #idsOf(paths: ReadonlySet<Path>): Set<string> {
    const ids = new Set<string>();
    for (const path of paths) {
      const id = this.idOf(path);
      if (id !== undefined) ids.add(id);
    }
    return ids;
  }

  get(id: string): StoredRow | undefined {
    this.#cursor.pull(this.#apply);
    this.#noteRead(id);
    return this.#rows.get(id) ?? (this.#isWhole || !isId(id) ? undefined : this.#refresh(id));
  }

  /** Like `get`, but the table does not keep the row. */
  lend(id: string): StoredRow | undefined {
    this.#cursor.pull(this.#apply);
    this.#noteRead(id);
    return this.#known(id) ?? (this.#isWhole || !isId(id) ? undefined : this.#refreshLent(id));
  }

  #known(id: string): StoredRow | undefined {
    return this.#rows.get(id) ?? this.#lent.get(id)?.deref();
  }

  /** Like `get`, but inside a batch it decodes only this row, not all that the batch has changed. */
  current(id: string): StoredRow | undefined {
    if (!isId(id)) return undefined;
    if (!this.hub.source.isWriting) return this.get(id);
    const [known, stored] = [this.#known(id), this.#read(id, this.#known(id))];
    this.#noteRead(id);
    if (known !== undefined && stored !== known && stored?.row !== undefined) this.#lastRead.set(id, stored.row);
    return stored;
  }

  /** Returns the version of a row that was read last. That does not count as a read. */
  lastRead(id: string): LastRead | undefined {
    // The app may have dropped a lent row, and kept a copy.
    const known = this.#known(id) ?? (!this.#isWhole && this.origins.has(id) ? this.#refreshLent(id) : undefined);
    const row = this.#lastRead.get(id) ?? known?.row;
    return row && { row, mayBeStale: row !== this.#read(id, known)?.row };
  }

  #noteRead(id: string): void {
    const earlier = this.#lastRead.get(id);
    if (earlier !== undefined) this.origins.noteVersion(id, earlier);
    this.#lastRead.delete(id);
    this.origins.noteRead(id);
  }

  #forget(id: string): void {
    this.#noteRead(id);
    this.readings.forget(id);
  }

  /** Returns true if the table holds the row, or may have shown it in the running batch. */
  hasRead(id: string): boolean {
    return this.#known(id) !== undefined || this.readings.has(id);
  }

  /** Returns true if the row is stored, whether or not it is valid. */
  exists(id: string): boolean {
    return isId(id) && existsIn(this.#records, this.pathOf(id));
  }

  all(): ReadonlyMap<string, StoredRow> {
    this.#isPinned = true;
    return this.allForNow();
  }

  /** Like `all`, but the table keeps the rows only until `shrink`. */
  allForNow(): ReadonlyMap<string, StoredRow> {
    this.#cursor.pull(this.#apply);
    if (!this.#isWhole) this.#load();
    for (const id of this.#lastRead.keys()) this.#noteRead(id);
    return this.#rows;
  }

  shrink(): void {
    if (this.#isPinned || !this.#isWhole) return;
    this.#isWhole = false;
    for (const row of this.#rows.values()) this.#addLent(row);
    this.#rows = new Map();
  }

  /** Returns a cursor over the changes of all rows, or of the row `id`. */
  cursor(id?: string): TableCursor {
    const cursor = new Cursor(this.hub, id === undefined ? this.prefix : this.pathOf(id));
    return {
      pull: (apply) => cursor.pull((paths) => apply(paths && this.#idsOf(paths))),
      follow: (wake) => {
        // The table follows too, so that writes to other keys cannot push it out of the hub's log.
        const stops = [cursor.follow(wake), this.#hold()];
        return () => stops.forEach((stop) => stop());
      },
    };
  }

  #hold(): () => void {
    if (this.#retainCount++ === 0) this.#release = this.#cursor.follow(() => this.#cursor.pull(this.#apply));
    return () => void (--this.#retainCount === 0 && this.#release());
  }

  readonly #apply = (paths: ReadonlySet<Path> | null): void => {
    if (paths === null && this.#isWhole) return this.#load();
    for (const id of paths === null ? [...this.#rows.keys(), ...this.#lent.keys()] : this.#idsOf(paths)) {
      const known = this.#known(id);
      if (known?.row !== undefined && !this.#lastRead.has(id)) this.#lastRead.set(id, known.row);
      if (this.#isWhole || this.#rows.has(id)) this.#refresh(id);
      else if (known !== undefined) this.#refreshLent(id);
    }
  };

  #refresh(id: string): StoredRow | undefined {
    const row = this.#read(id, this.#known(id));
    this.#lent.delete(id);
    if (row === undefined) this.#rows.delete(id);
    else this.#rows.set(id, row);
    return row;
  }

  #refreshLent(id: string): StoredRow | undefined {
    const previous = this.#known(id);
    const row = this.#read(id, previous);
    if (row === undefined) this.#lent.delete(id);
    else if (row !== previous) this.#addLent(row);
    return row;
  }

  #addLent(stored: StoredRow): void {
    this.#lent.set(stored.id, new WeakRef(stored));
    this.#collected.register(stored, stored.id);
    const row = stored.row ?? stored.trashed?.row;
    if (row !== undefined) owners.set(row, stored);
    this.origins.noteLent(stored.id, stored.row);
  }

  #read(id: string, previous: StoredRow | undefined): StoredRow | undefined {
    return this.#decode(id, rowAt(this.hub.source, this.pathOf(id)), previous);
  }

  #load(): void {
    const rows = new Map<string, StoredRow>();
    for (const records of rowsUnder(this.hub.source, this.prefix)) {
      const id = this.idOf(records.map);
      const row = id === undefined ? undefined : this.#decode(id, records, this.#known(id));
      if (row !== undefined) rows.set(row.id, row);
    }
    for (const id of this.#rows.keys()) if (!rows.has(id)) this.#forget(id);
    this.#rows = rows;
    this.#lent.clear();
    this.#isWhole = true;
  }

  #decode(id: string, records: RowRecords, previous: StoredRow | undefined): StoredRow | undefined {
    const row = this.#reader.read(id, records, previous, this.origins.mark);
    if (typeof row === 'object') noteMutableParts(row.row);
    if (typeof row !== 'object') this.#forget(id);
    if (row === 'leftovers') {
      this.#leftovers.add(records.map);
      return undefined;
    }
    const isInvalid = row?.problem?.issues.some(({ message }) => message !== ORPHANED) === true;
    if (isInvalid && !this.isQuiet && !this.hub.source.isLoading) {
      this.isQuiet = true;
      warnOfProblem(this.definition, row.problem!);
    }
    return row;
  }
}
