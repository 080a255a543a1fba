/**
 * Reads from one replica's records which rows exist, which are in the trash, and what they belong to. The laws compare the
 * product's answers with it, so it shares no code with src/core/schema/row-state.ts, and remembers nothing.
 */
import { keyPrefix, type Path, typed } from '../../../crdts/encoding/path.ts';
import { type Entry, liveEntries } from '../../../crdts/records/record.ts';
import { ID_SUFFIX, PURGED_SUFFIX, suffixOf, TRASHED_SUFFIX } from '../../../crdts/rows/row-layout.ts';
import { decodeValue, rivals } from '../../../crdts/types/register.ts';
import type { Definition, Reference } from '../../app/collections/schema/definition.ts';
import { rowAt as recordsAt } from '../../app/collections/reading/row-records.ts';
import { RowReader } from '../../app/collections/reading/rows.ts';
import { hubOf } from '../../app/live/hub.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import type { Version } from './options.ts';
import type { WritingOwner } from '../../api/store/space/store-host.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';

/** The place of a row, which need not exist. */
export interface RowName {
  readonly definition: Definition;
  readonly id: string;
  readonly key: string;
}

export const rowNamed = (definition: Definition, id: string): RowName => ({
  definition,
  id,
  key: `${definition.name}/${id}`,
});

/** Also finds the rows of `definition.under(prefix)`. Returns undefined if the key is in no collection. */
export function rowAt({ collections }: Version, key: string): RowName | undefined {
  const slash = key.lastIndexOf('/');
  const [name, id] = [key.slice(0, Math.max(0, slash)), key.slice(slash + 1)];
  const definitions = Object.values(collections);
  const plain = definitions.find((each) => each.name === name);
  const prefixed = definitions.find((each) => name.endsWith(`/${each.name}`));
  const definition = plain ?? prefixed?.under(name.slice(0, -prefixed.name.length));
  return definition && rowNamed(definition, id);
}

export const cascadingOf = ({ definition }: RowName): Reference[] =>
  definition.references.filter(({ onDelete }) => onDelete === 'cascade');

const mapOf = ({ key }: RowName): Path => typed(keyPrefix(key), 'map');

export const pathOfField = (row: RowName, { storedName }: Reference['column']): Path =>
  mapOf(row) + suffixOf(storedName, 'register');

/** Whether its collection could show the row, if no trash hid it and its parents were there. */
export function isReadable(store: object, row: RowName): boolean {
  const reader = new RowReader({ columns: row.definition.columns, trash: undefined });
  const stored = reader.read(row.id, recordsAt(hubOf(store).source, mapOf(row)), undefined);
  return typeof stored === 'object' && stored.row !== undefined;
}

export class StoredRows {
  readonly #entries: (path: Path) => readonly Entry[];
  readonly #mayRead: (key: string) => boolean;

  /** A row that the replica may not read is never missing. */
  constructor(entries: (path: Path) => readonly Entry[], mayRead: (key: string) => boolean = () => true) {
    this.#entries = entries;
    this.#mayRead = mayRead;
  }

  static of(store: WritingOwner): StoredRows {
    const host = hostOf(store);
    const prefixes = host.context?.observed?.interests ?? [''];
    return new StoredRows(
      (path) => host.entries(path),
      (key) => coversKey(prefixes, key),
    );
  }

  winnerAt(path: Path): Entry | undefined {
    return rivals(this.#entries(path), Date.now())[0];
  }

  valueAt(path: Path): unknown {
    const winner = this.winnerAt(path);
    return winner && decodeValue(winner.body);
  }

  hasId(row: RowName): boolean {
    return this.winnerAt(mapOf(row) + ID_SUFFIX) !== undefined;
  }

  /** Returns the mark with which the row itself is in the trash. */
  markOf(row: RowName): Entry | undefined {
    const path = mapOf(row) + TRASHED_SUFFIX;
    return row.definition.trash && typeof this.valueAt(path) === 'number' ? this.winnerAt(path) : undefined;
  }

  /** Members have yet to remove its children. */
  isBeingPurged(row: RowName): boolean {
    return liveEntries(this.#entries(mapOf(row) + PURGED_SUFFIX), Date.now()).length > 0;
  }

  parentOf(row: RowName, { column, parent }: Reference): RowName | undefined {
    const id = this.valueAt(pathOfField(row, column));
    return typeof id === 'string' && id !== '' && !id.includes('/') ? rowNamed(parent, id) : undefined;
  }

  /** Returns the row, and all that it cascades from. */
  lineOf(row: RowName): RowName[] {
    const line = new Map([[row.key, row]]);
    for (const each of line.values())
      for (const parent of cascadingOf(each).flatMap((reference) => this.parentOf(each, reference) ?? []))
        line.set(parent.key, parent);
    return [...line.values()];
  }

  /** The row, or one that it cascades from, is deleted or in the trash. */
  isMissing(row: RowName): boolean {
    return this.lineOf(row).some(
      (each) => this.#mayRead(each.key) && (!this.hasId(each) || this.markOf(each) !== undefined),
    );
  }

  /** The row is missing, and not only by a trash or an unfinished purge. So its children are orphans. */
  isLost(row: RowName): boolean {
    return this.lineOf(row).some((each) => this.#mayRead(each.key) && !this.hasId(each) && !this.isBeingPurged(each));
  }

  /** The row is in the trash, or is hidden with a row that is. */
  isHidden(row: RowName): boolean {
    const parents = cascadingOf(row).flatMap((reference) => this.parentOf(row, reference) ?? []);
    return this.markOf(row) !== undefined || parents.some((parent) => this.isMissing(parent) && !this.isLost(parent));
  }
}
