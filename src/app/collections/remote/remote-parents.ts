/** Finds out over HTTP which referenced rows are missing. relations.ts defines that. A row that the caller may not read is not missing. */
import { ID, isId, isTrashMark, PURGED, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import type { ReadOptions } from '../../../api/client/places.ts';
import type { ListedRow, RemoteRows } from '../../../api/client/rows.ts';
import { withOwnSignal } from '../../../platform/system/abort.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import { canHave, isCascading, missingFor } from '../relations/relations.ts';
import type { IsMissing } from '../reading/rows.ts';

type Parent = readonly [definition: Definition, id: string];

const keyOf = ([{ name }, id]: Parent): string => `${name}/${id}`;

export const hasId = ({ fields }: ListedRow): boolean =>
  fields.some(({ field, type }) => field === ID && type === 'register');

/** That hides the row only if its collection has a trash. */
export const hasTrashMark = ({ fields }: ListedRow): boolean =>
  fields.some(({ field, type, value }) => field === TRASHED && type === 'register' && isTrashMark(value));

const isPurged = ({ fields }: ListedRow): boolean =>
  fields.some(({ field, type }) => field === PURGED && type === 'flag');

/** The two tests that a `RowReader` takes. */
export interface ParentTests {
  readonly isMissing: IsMissing;
  readonly isInTrash: IsMissing;
}

export const storedParent = ({ fields }: ListedRow, { column }: Reference): unknown =>
  fields.find(({ field, type }) => field === column.storedName && type === 'register')?.value;

/** `idsOf` returns the values of a reference that the result will be asked about. It takes one request per level of parents. */
export async function missingParents(
  rows: RemoteRows,
  definition: Definition,
  idsOf: (reference: Reference) => readonly unknown[],
  options: ReadOptions | undefined,
): Promise<ParentTests> {
  /** A missing row is either lost, or hidden by a trash or a purge. One that cascades from both kinds counts as lost. */
  const [lost, hidden] = [new Set<string>(), new Set<string>()];
  /** For each row that was asked for, the keys of the rows that cascade from it. */
  const dependents = new Map<string, string[]>();
  let level: Parent[] = [];
  const add = (parent: Definition, id: unknown, child?: string): void => {
    if (!isId(id)) return;
    const key = keyOf([parent, id]);
    if (!dependents.has(key)) {
      dependents.set(key, []);
      if (canHave(parent, id)) level.push([parent, id]);
      else lost.add(key);
    }
    if (child !== undefined) dependents.get(key)!.push(child);
  };
  for (const reference of definition.references) for (const id of idsOf(reference)) add(reference.parent, id);
  while (level.length > 0) {
    const parents = level;
    level = [];
    const cascading = new Set(parents.flatMap(([{ references }]) => references.filter(isCascading)));
    const marks = parents.some(([{ trash }]) => trash !== undefined) ? [TRASHED, PURGED] : [PURGED];
    const fields = [ID, ...marks, ...new Set(Array.from(cascading, ({ column }) => column.storedName))];
    const found = await rows.several(parents.map(keyOf), { ...withOwnSignal(options), fields });
    for (const [at, [{ references, trash }]] of parents.entries()) {
      const row = found[at];
      if (row === undefined || row.isDamaged) continue;
      if (trash !== undefined && hasTrashMark(row)) hidden.add(row.key);
      if (!hasId(row)) (isPurged(row) ? hidden : lost).add(row.key);
      else for (const each of references.filter(isCascading)) add(each.parent, storedParent(row, each), row.key);
    }
  }
  for (const keys of [lost, hidden]) for (const key of keys) for (const child of dependents.get(key)!) keys.add(child);
  const testOf = (test: (key: string) => boolean): IsMissing =>
    missingFor(definition, (parent, id) => test(keyOf([parent, id])));
  return { isMissing: testOf((key) => lost.has(key) || hidden.has(key)), isInTrash: testOf((key) => !lost.has(key)) };
}
