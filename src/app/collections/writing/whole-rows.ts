/**
 * Makes `update(id, { ...row, title })` write only what its caller has changed, although the row has changed since it was read.
 * Each field is compared with its *base*: what a copy of that version last saved in it, or else what was read.
 *
 *     the value equals the base                   nothing is written, so a double click is harmless
 *     it differs                                  it is written, and a counter or set gets the difference
 *     it is what was read, but the base is not    a change back. With a guessed origin it may be another copy's, and fails
 *     it was changed in place                     it is written, because what was read is no longer known
 */
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import { parsePath } from '../../../../crdts/encoding/path.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { ID, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { isChangedInPlace } from '../reading/mutable-parts.ts';
import { outputsOf } from '../reading/rows.ts';
import type { Column, Definition } from '../schema/definition.ts';
import { isPlain, isSame, keyOf, type Parts } from '../schema/equality.ts';
import { invalidRow, registerOf, type Target, updateEdits } from './edits.ts';

/** The version of a row that some values were copied from (reading/origins.ts). */
export interface Origin {
  readonly row: Parts;
  /** What its copies have last written, by field. */
  readonly saved: Map<string, unknown>;
  readonly isGuessed: boolean;
}

const OUTDATED =
  'has changed, and this copy of the row may be older than that. Pass only the fields that you have changed';

export const outdated = (definition: Definition, fields: readonly string[]): HearsayError =>
  invalidRow(
    definition,
    fields.map((field) => ({ field, message: OUTDATED })),
  );

/** Returns the part of `values` to write. Throws `InvalidRow`. */
export function changesSince(
  definition: Definition,
  target: Target,
  origin: Origin | undefined,
  values: object,
): object {
  if (origin === undefined) return values;
  if (origin.isGuessed && isSame(values, origin.row) && !isChangedInPlace(origin.row))
    return changesOfUnchangedCopy(definition, target, origin, values);
  if (origin.isGuessed && target.exists) refuseNewer(definition, target, origin, values as Parts);
  const changes = Object.entries(values).flatMap(([name, value]: [string, unknown]) => {
    const column = definition.columns.get(name);
    if (column === undefined) return [[name, value]];
    const read = origin.row[name];
    // If the field is as it was read, an earlier save has been refused or undone.
    const isSaved = origin.saved.has(name) && !holds(target, column, read);
    const base = isSaved ? origin.saved.get(name) : read;
    if (!isSaved && isChangedInPlace(read)) return [[name, value]];
    if (isSame(value, base)) return [];
    if (origin.isGuessed && isSaved && isSame(value, read)) throw outdated(definition, [name]);
    if (column.type === 'set' && Array.isArray(value) && Array.isArray(base))
      return [[name, { add: without(value, base), remove: without(base, value) }]];
    // The true origin may be newer than the guess, and have the additions of others.
    const isAmount = column.type === 'counter' && typeof base === 'number' && Number.isSafeInteger(value);
    if (!isAmount || (origin.isGuessed && holds(target, column, value))) return [[name, value]];
    return [[name, { add: (value as number) - base }]];
  });
  return Object.fromEntries(changes) as object;
}

/**
 * Another process may have read the copy, after the guessed origin. Then it has changes of others, which look like its own. They may
 * be out of date by now, and its own edit may be a return to the guessed value.
 */
function refuseNewer(definition: Definition, target: Target, { row, saved }: Origin, values: Parts): void {
  const columns = [...definition.columns.values()].filter(({ name }) => !saved.has(name));
  // An addition or removal is an edit for certain.
  const edited = columns.filter(
    ({ name, type }) => !isSame(values[name], row[name]) && (type === 'register' || !isPlain(values[name])),
  );
  const hasMoved = (column: Column): boolean =>
    !isChangedInPlace(row[column.name]) && !holds(target, column, row[column.name]);
  if (!edited.some(hasMoved)) return;
  const lacking = columns.filter((column) => hasMoved(column) && !holds(target, column, values[column.name]));
  const isOneEdit = edited.length === 1 && lacking.includes(edited[0]!);
  if (lacking.length > 0 && !isOneEdit)
    throw outdated(
      definition,
      lacking.map(({ name }) => name),
    );
}

/** Such a copy is a form without an edit, or sets the row back. So it may take back only what `update` has assigned here. */
function changesOfUnchangedCopy(
  definition: Definition,
  target: Target,
  { row, saved }: Origin,
  values: object,
): object {
  const exists = target.stored.register(target.map + suffixOf(ID, 'register')).value !== undefined;
  if (!exists) return {};
  const differs = (column: Column): boolean =>
    column.type === 'stock'
      ? !holds(target, column, row[column.name])
      : // Without the id, an update of an invalid or conflicting field is a repair, which always writes.
        updateEdits(definition, target, { [ID]: target.id, [column.name]: row[column.name] }).length > 0;
  const theirs = [...definition.columns.values()].filter((each) => !saved.has(each.name) && differs(each));
  if (theirs.length === 0) return values;
  throw outdated(
    definition,
    theirs.map(({ name }) => name),
  );
}

/** Whether the field shows this value now. */
function holds(target: Target, column: Column, value: unknown): boolean {
  const path = target.map + suffixOf(column.storedName, column.type);
  if (column.type === 'register') return isSame(value, registerOf(target, column).shown?.output);
  if (column.type !== 'set') return value === target.stored[column.type](path);
  const inputs = target.stored.elements(path).map((each) => parsePath(each).element as Value);
  return isSame(value, outputsOf(column, inputs, []));
}

/** Returns the elements of a set that another does not have. */
export function without(all: readonly unknown[], some: readonly unknown[]): unknown[] {
  const keys = new Set(some.map((element) => keyOf(element)));
  return all.filter((element) => !keys.has(keyOf(element)));
}
