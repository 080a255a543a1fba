/**
 * Reads from one replica's records which rows exist, which are in the trash, and what they belong to. The laws compare the
 * product's answers with it, so it shares no code with src/core/schema/row-state.ts, and remembers nothing.
 */
import { endOfPrefix, keyPrefix, type Path, typed } from '../../../crdts/encoding/path.ts';
import { storedOf } from '../../../crdts/deletes/cover.ts';
import { CoveredRecords } from '../../../crdts/deletes/covered-records.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { ID_SUFFIX, suffixOf } from '../../../crdts/rows/row-layout.ts';
import { byPrecedence, decodeValue, rivals } from '../../../crdts/types/register.ts';
import type { Definition, Reference } from '../../app/collections/schema/definition.ts';
import { rowOfRecords } from '../../app/collections/reading/row-records.ts';
import { RowReader } from '../../app/collections/reading/rows.ts';
import { hubOf } from '../../app/live/hub.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { deletionsAt, idPathOf, isListed, type Read } from './stored-marks.ts';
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

/** Whether its collection could show the row, if it were restored and its parents were there. */
export function isReadable(store: object, row: RowName): boolean {
  const reader = new RowReader({ columns: row.definition.columns, trash: undefined });
  const map = mapOf(row);
  const records = new CoveredRecords(hubOf(store).source, true).scan(map, endOfPrefix(map));
  const stored = reader.read(row.id, rowOfRecords(map, records), undefined);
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

  /** The row is deleted, and a user may restore it. A row that has gone with its parent is not in the trash. */
  isInTrash({ key }: RowName): boolean {
    const read: Read = (path) => storedOf(this.#entries(path));
    const deletions = deletionsAt(read, keyPrefix(key)).sort(([a], [b]) => a.atMs - b.atMs);
    const ids = ofKind(read(idPathOf(keyPrefix(key))), 'live').toSorted(byPrecedence);
    if (ids[0] === undefined || !ids.every((id) => isListed(deletions.flat(), id))) return false;
    // A restore brings back the row that was deleted last. A delete also lists the rows that were deleted before it.
    const [hiding = []] = ids
      .map((id) => deletions.filter((parts) => isListed(parts, id)))
      .sort((a, b) => b[0]![0].atMs - a[0]![0].atMs || a.length - b.length);
    return hiding.flat().every(({ parent, kind }) => parent === undefined && (kind === 'open' || kind === 'addition'));
  }

  /** Returns the rows as they would be after a restore of this one. */
  restored({ key }: RowName): StoredRows {
    const lifted = new CoveredRecords({ entries: this.#entries, scan: () => [] }, true);
    const read: Read = (path) => (path.startsWith(keyPrefix(key)) ? lifted.entries(path) : this.#entries(path));
    return new StoredRows(read, this.#mayRead);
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

  /** The row, or one that it cascades from, is deleted. */
  isMissing(row: RowName): boolean {
    return this.lineOf(row).some((each) => this.#mayRead(each.key) && !this.hasId(each));
  }
}
