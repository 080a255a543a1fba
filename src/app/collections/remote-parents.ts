/** Finds out over HTTP which referenced rows are missing. relations.ts defines that. A row that the caller may not read is not missing. */
import { ID, isId } from '../../../crdts/row-layout.ts';
import type { ReadOptions } from '../../api/client/places.ts';
import type { ListedRow, RemoteRows } from '../../api/client/rows.ts';
import type { Definition, Reference } from './definition.ts';
import { isCascading, mapOf, missingFor } from './relations.ts';
import type { IsMissing } from './rows.ts';

type Parent = readonly [definition: Definition, id: string];

const keyOf = ([{ name }, id]: Parent): string => `${name}/${id}`;

export const hasId = ({ fields }: ListedRow): boolean =>
  fields.some(({ field, type }) => field === ID && type === 'register');

export const storedParent = ({ fields }: ListedRow, { column }: Reference): unknown =>
  fields.find(({ field, type }) => field === column.storedName && type === 'register')?.value;

/** False for a value that cannot be the id of a row, such as text that is too long for a key. */
export function canHave(definition: Definition, id: unknown): id is string {
  try {
    return isId(id) && mapOf(definition, id) !== '';
  } catch {
    return false;
  }
}

/** `idsOf` returns the values of a reference that the result will be asked about. It takes one request per level of parents. */
export async function missingParents(
  rows: RemoteRows,
  definition: Definition,
  idsOf: (reference: Reference) => readonly unknown[],
  options: ReadOptions | undefined,
): Promise<IsMissing> {
  const missing = new Set<string>();
  /** For each row that was asked for, the keys of the rows that cascade from it. */
  const dependents = new Map<string, string[]>();
  let level: Parent[] = [];
  const add = (parent: Definition, id: unknown, child?: string): void => {
    if (!isId(id)) return;
    const key = keyOf([parent, id]);
    if (!dependents.has(key)) {
      dependents.set(key, []);
      if (canHave(parent, id)) level.push([parent, id]);
      else missing.add(key);
    }
    if (child !== undefined) dependents.get(key)!.push(child);
  };
  for (const reference of definition.references) for (const id of idsOf(reference)) add(reference.parent, id);
  while (level.length > 0) {
    const parents = level;
    level = [];
    const cascading = new Set(parents.flatMap(([{ references }]) => references.filter(isCascading)));
    const fields = [ID, ...new Set(Array.from(cascading, ({ column }) => column.storedName))];
    const found = await rows.several(parents.map(keyOf), { ...options, fields });
    for (const [at, [{ references }]] of parents.entries()) {
      const row = found[at];
      if (row === undefined || row.isDamaged) continue;
      if (!hasId(row)) missing.add(row.key);
      else for (const each of references.filter(isCascading)) add(each.parent, storedParent(row, each), row.key);
    }
  }
  for (const key of missing) for (const child of dependents.get(key)!) missing.add(child);
  return missingFor(definition, (parent, id) => missing.has(keyOf([parent, id])));
}
