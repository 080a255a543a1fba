/** Fetches over HTTP the rows that the row model asks for (src/core/schema/row-state.ts). A row that the caller may not read is not missing. */
import { ID, isId, isTrashMark, PURGED, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import {
  cascadingParentsOf,
  isCascading,
  isInTrash,
  isMissing,
  nothingKnown,
  placeOf,
  type RowPlace,
  type RowSource,
} from '../../../core/schema/row-state.ts';
import { withOwnSignal } from '../../../platform/system/abort.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import { canHave, missingFor } from '../relations/relations.ts';
import type { IsMissing } from '../reading/rows.ts';
import type { ReadOptions, ListedRow, RemoteRows } from '../../../api/client/index.ts';

const fieldOf = (row: ListedRow | undefined, name: string, type: string): ListedRow['fields'][number] | undefined =>
  row?.fields.find((each) => each.field === name && each.type === type);

export const hasId = (row: ListedRow | undefined): boolean => fieldOf(row, ID, 'register') !== undefined;

/** That hides the row only if its collection has a trash. */
export const hasTrashMark = (row: ListedRow): boolean => isTrashMark(fieldOf(row, TRASHED, 'register')?.value);

export const storedParent = (row: ListedRow, { column }: Reference): unknown =>
  fieldOf(row, column.storedName, 'register')?.value;

/** Reads rows from responses, by key. It does not hold a corrupt row, or one that `listed` lacks. */
export const listedRows = (listed: ReadonlyMap<string, ListedRow | undefined>): RowSource => ({
  holds: (key) => listed.get(key) !== undefined && listed.get(key)?.isDamaged !== true,
  exists: (key) => hasId(listed.get(key)),
  isPurged: (key) => fieldOf(listed.get(key), PURGED, 'flag') !== undefined,
  register: (key, storedName) => fieldOf(listed.get(key), storedName, 'register')?.value,
});

/** The rows that one call has fetched, with the fields that decide whether they are missing. */
export class FetchedRows {
  /** By key. Undefined if the caller may not read the row. */
  readonly #listed = new Map<string, ListedRow | undefined>();
  readonly source = listedRows(this.#listed);
  readonly #rows: RemoteRows;
  readonly #options: ReadOptions | undefined;

  constructor(rows: RemoteRows, options: ReadOptions | undefined) {
    this.#rows = rows;
    this.#options = options;
  }

  /** Fetches these rows, and those that they cascade from in `source`. It takes at most one request per level of parents. */
  async fetchWithAncestors(places: readonly RowPlace[], source = this.source): Promise<void> {
    const reached = new Set<string>();
    const isNew = ({ key }: RowPlace): boolean => reached.size < reached.add(key).size;
    for (let level = places.filter(isNew); level.length > 0; ) {
      await this.#fetch(level.filter(({ key }) => !this.#listed.has(key)));
      level = level.flatMap((place) => cascadingParentsOf(source, place)).filter(isNew);
    }
  }

  async #fetch(places: readonly RowPlace[]): Promise<void> {
    const keys: string[] = [];
    for (const { key, collection, id } of places) {
      if (canHave(collection, id)) keys.push(key);
      else this.#listed.set(key, { key, fields: [] });
    }
    if (keys.length === 0) return;
    const fields = new Set([ID, PURGED]);
    for (const { trash, references } of new Set(places.map(({ collection }) => collection))) {
      if (trash !== undefined) fields.add(TRASHED);
      for (const { column } of references.filter(isCascading)) fields.add(column.storedName);
    }
    const found = await this.#rows.several(keys, { ...withOwnSignal(this.#options), fields: [...fields] });
    for (const [at, key] of keys.entries()) this.#listed.set(key, found[at]);
  }
}

/** The two tests that a `RowReader` takes. */
export interface ParentTests {
  readonly isMissing: IsMissing;
  readonly isInTrash: IsMissing;
}

/** `idsOf` returns the values of a reference that the result will be asked about. */
export async function missingParents(
  fetched: FetchedRows,
  definition: Definition,
  idsOf: (reference: Reference) => readonly unknown[],
): Promise<ParentTests> {
  const parentsIn = (reference: Reference): RowPlace[] =>
    idsOf(reference)
      .filter(isId)
      .map((id) => placeOf(reference.parent, id));
  await fetched.fetchWithAncestors(definition.references.flatMap(parentsIn));
  const source = { ...fetched.source, known: nothingKnown() };
  return {
    isMissing: missingFor(definition, (parent, id) => isMissing(source, parent, id)),
    isInTrash: missingFor(definition, (parent, id) => isInTrash(source, parent, id)),
  };
}
