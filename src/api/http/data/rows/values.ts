/**
 * Translates the values that a request gives for a described row into the values to store, and notes them in its
 * `CheckedRow` (check.ts). It writes nothing.
 *
 * A row is *described* if the app has published the schema of its collection (src/core/schema/description.ts). Each
 * field has a name in the app and a *stored name*, which may differ, and a request may use either. Other versions of
 * the app may store other fields in the same row, and a request that reads a row and writes it back must not damage
 * them.
 *
 * An *issue* fails the request, and a *warning* does not. A value with an issue is returned as it was given. The write
 * is still composed with it, so that a write rule or a stored type can refuse it with its own error code
 * (../writer.ts).
 */
import type { Place } from '../../../../../crdts/handles/handles.ts';
import type { Host } from '../../../../../crdts/handles/host.ts';
import { fieldPrefix } from '../../../../../crdts/encoding/path.ts';
import { type FieldEdit, ID, isTrashMark, ORDER, TRASHED } from '../../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import {
  fieldFor,
  type FieldInput,
  fieldInput,
  formOfName,
  rowInput,
  valueInput,
  varyingDefaults,
} from '../../../../core/schema/row-input.ts';
import { hasKind, valueKindOf } from '../../../../core/schema/value-types.ts';
import { type Fields, type FieldType, isReadable, kindAt, thingsAt, typeAt } from '../assignment.ts';
import { canonicalText } from '../list-matching.ts';
import { type CheckedRow, takenIdIssue } from './check.ts';
import type { RowWrite } from './writing.ts';
import type { Described } from '../whole-map.ts';

/** A row, and where it is stored. */
export interface RowTarget {
  readonly row: CheckedRow;
  readonly host: Host<unknown>;
  readonly place: Place<unknown>;
}

export interface ObjectOptions {
  readonly types: Readonly<Record<string, string>>;
  /**
   * A `hint` is a merge on a member that does not hold the space (hinted handoff). Its guest copy cannot tell whether
   * the row exists.
   */
  readonly mode: 'replace' | 'merge' | 'hint';
}

/**
 * Translates the object of a PUT of a whole row. Its *mark* is the field `~trashed`: the time of the delete while the
 * row is in the trash of 0.6.0, and false after a restore.
 */
export function describedObject(target: RowTarget, given: Fields, options: ObjectOptions): Described {
  const { row, host } = target;
  const hasTrash = row.collection.description.trash !== undefined;
  const { [TRASHED]: mark, ...others } = given;
  const mayCreate = options.mode === 'replace' || ID in given;
  // An object that repeats the stored mark was read from the trash and is being written back, which is allowed.
  const isWrittenBack = isTrashMark(mark) && row.exists && mark === row.read(TRASHED);
  const taken = (mayCreate || mark !== undefined) && !isWrittenBack && takenIdIssue(host, row.key, hasTrash);
  if (taken) row.issues.push(taken);
  // Without a trash, a time hides nothing and is like any other field. Every restore writes false.
  if (!hasTrash && (isTrashMark(mark) || isTrashMark(row.read(TRASHED))))
    return describedFields(target, given, options);
  if (!taken && !isWrittenBack && isTrashMark(mark))
    row.issues.push({ field: TRASHED, message: 'it would put the row in the trash. Omit it' });
  // This PUT never changes the mark of an existing row, even if the mark is false, because the write rule `delete`
  // validates such a change. A PUT that creates a row removes any mark that an earlier row with this id has left.
  const isStale = mayCreate && !row.exists && row.read(TRASHED) !== undefined;
  if (isStale) row.registers.set(TRASHED, undefined);
  const described = describedFields(target, others, options);
  const list = isStale ? 'emptied' : 'spared';
  return { ...described, [list]: [...(described[list] ?? []), TRASHED] };
}

function describedFields(target: RowTarget, given: Fields, { types, mode }: ObjectOptions): Described {
  const { row } = target;
  const { collection, id } = row;
  const twins = twinsIn(target, given);
  const plain =
    twins.size === 0 ? given : Object.fromEntries(Object.entries(given).filter(([name]) => !twins.has(name)));
  const { fields, others, issues } = rowInput(collection, id, plain, { types });
  const isGiven = (field: DescribedField): boolean => fields.some((each) => each.field === field);
  const isComplete = (): boolean => collection.fields.every((field) => !field.description.isRequired || isGiven(field));
  // A merge creates a row only if it gives `id`. Otherwise a script that merges new prices would bring back the
  // products that somebody has deleted.
  const mayCreate = mode === 'replace' || ID in given;
  // Only a new row gets defaults. A hint cannot look the row up, so it counts as new if it gives all required fields.
  const isNew = mayCreate && (mode === 'hint' ? isComplete() : !row.exists);
  // A *varying default*, such as the time of creation, is computed and stored once. Replacing a row keeps the stored
  // value, unless the request gives another.
  const kept = collection.fields.filter(
    (field) =>
      field.description.hasVaryingDefault && !isGiven(field) && row.read(field.description.storedName) !== undefined,
  );
  const keptNames = kept.map(({ description }) => description.storedName);
  const defaults = isNew ? varyingDefaults(collection, (field) => isGiven(field) || kept.includes(field)) : [];

  row.extent = 'row';
  if (mode === 'replace') row.noteReplacement();
  // `noteReplacement` has noted every field as removed. Without such a note, `row.read` returns the stored value.
  for (const name of keptNames) row.registers.delete(name);
  const values = new Map<string, Value>();
  if (mayCreate) {
    values.set(ID, id);
    row.registers.set(ID, id);
  }
  const declared = new Map<string, FieldType>();
  const emptied: string[] = [];
  const take = ({ field, value }: FieldInput): void => {
    const { storedName, type } = field.description;
    if (type === 'register') row.registers.set(storedName, value);
    if (value === undefined) return void emptied.push(storedName);
    // Two fields of different types may share a stored name. The second is passed on as `name (type)`, as in a read.
    const name = declared.has(storedName) ? `${storedName} (${type})` : storedName;
    values.set(name, value);
    declared.set(name, type);
  };
  fields.forEach(take);
  defaults.forEach(take);
  for (const name of others) {
    values.set(name, given[name]!);
    row.noteUnknownField(name);
  }
  for (const [name, field] of twins) {
    const value =
      field === undefined ? given[name] : describedValue(target, field.description.storedName, field, given[name]!);
    if (value !== undefined) values.set(name, value);
    else emptied.push(field!.description.storedName);
  }
  for (const { field: name, message } of issues) {
    values.set(name, given[name]!);
    noteIssue(target, name, given[name]!, message);
  }
  const translated = fields.map(({ name }) => name);
  // `aliases` are the given names that are not stored names. An earlier version of the app may store a field of its own
  // under such a name, so a replacement spares it.
  const aliases = translated.filter((name) => collection.storedAs(name).length === 0);
  return {
    fields: Object.fromEntries(values),
    declared,
    emptied,
    translated,
    spared: [ORDER, ...keptNames, ...aliases],
  };
}

/**
 * Finds the *twins* among the given names. If values of two types are stored under one name, a read returns them as
 * `tags` and `tags (set)`, and a script may write both back. Maps each such name to its field, or to undefined if the
 * description has no field of that type.
 */
function twinsIn({ row, host, place }: RowTarget, given: Fields): Map<string, DescribedField | undefined> {
  const twins = new Map<string, DescribedField | undefined>();
  if (!Object.keys(given).some((name) => name.endsWith(')'))) return twins;
  for (const { description } of row.collection.fields) {
    const { storedName } = description;
    const things = thingsAt(host, fieldPrefix(place.map().path, storedName));
    const names = things.map((thing, at) => (at === 0 ? storedName : `${storedName} (${typeAt(thing)})`));
    if (!names.slice(1).some((name) => Object.hasOwn(given, name))) continue;
    for (const [at, name] of names.entries())
      if (Object.hasOwn(given, name))
        twins.set(name, fieldFor(row.collection, storedName, kindAt(host, things[at]!)).field);
  }
  return twins;
}

/** Translates the whole value of one field, which the request calls `name`. Returns undefined for an empty register. */
export function describedValue(
  target: RowTarget,
  name: string,
  field: DescribedField,
  given: Value,
): Value | undefined {
  const { value, issue } = fieldInput(field, given, formOfName(field, name));
  if (issue !== undefined) {
    noteIssue(target, name, given, issue);
    return given;
  }
  if (field.description.type === 'register') target.row.registers.set(field.description.storedName, value);
  return value;
}

/**
 * Notes an invalid value as an issue, or only as a warning if the same value is stored already. A script that reads a
 * row, edits one field and writes the row back also repeats what other versions of the app have stored, and must not
 * fail for that.
 */
function noteIssue({ row, host, place }: RowTarget, name: string, given: Value, message: string): void {
  const things = isReadable(host, fieldPrefix(place.map().path, name)) ? [...place.map().field(name).things()] : [];
  const same = things.find((thing) => canonicalText(thing.value() ?? null) === canonicalText(given));
  if (same === undefined) row.issues.push({ field: name, message });
  else row.warnings.push({ field: name, message });
  if (same?.type === 'register') row.registers.set(name, given);
}

/**
 * Translates the edits of a request to `/v1/rows`. They come from a client's collection, which may belong to another
 * version of the app. That version may allow more values in a field, or have another type under its name. It could
 * write those on a device, so here they cause warnings instead of issues.
 */
export function describedEdits(row: CheckedRow, write: RowWrite): RowWrite {
  const hasTrash = row.collection.description.trash !== undefined;
  if (write.isInsert) row.noteReplacement();
  if (write.isInsert && hasTrash) row.registers.set(TRASHED, undefined);
  const edits = write.edits.map((edit) => describedEdit(row, edit));
  const hasValue = ({ description }: DescribedField): boolean => row.read(description.storedName) !== undefined;
  for (const { field, value } of write.isInsert ? varyingDefaults(row.collection, hasValue) : []) {
    const { storedName } = field.description;
    edits.push({ field: storedName, type: 'register', op: 'set', value: value!, isDefault: true });
    row.registers.set(storedName, value);
  }
  return { ...write, edits, hasTrash };
}

function describedEdit(row: CheckedRow, edit: FieldEdit): FieldEdit {
  const { field: name, type, op } = edit;
  if (type === 'register') row.registers.set(name, edit.value);
  if (op !== 'set' && op !== 'add') return edit;
  row.noteFieldWrite();
  const field = row.collection.fields.find(
    ({ description }) => description.storedName === name && description.type === type,
  );
  if (field === undefined) {
    const { field: renamed, issue: ofType } = fieldFor(row.collection, name, type);
    const message =
      renamed === undefined ? ofType : `the app reads it from the field ${renamed.description.storedName}`;
    if (message !== undefined) row.warnings.push({ field: name, message });
    return edit;
  }
  if (type === 'counter' || type === 'stock') return edit;
  const { value, issue } = type === 'set' ? valueInput(field, edit.value) : fieldInput(field, edit.value);
  if (issue !== undefined) {
    const { isRequired, accepts, reference } = field.description;
    // Another version of the app may accept null, or more values of a kind that this field accepts. An invalid value
    // for a required field or a reference is always an issue.
    const mayBeWidened =
      !isRequired && !reference && (edit.value === null || hasKind(accepts, valueKindOf(edit.value)));
    (mayBeWidened ? row.warnings : row.issues).push({ field: name, message: issue });
    return edit;
  }
  // A null for an empty register translates to undefined. The edit still stores the null, because the writer's version
  // of the app may tell null from no value. The described version shows both as empty.
  if (value === undefined || value === edit.value) return edit;
  if (type === 'register') row.registers.set(name, value);
  return { ...edit, value };
}
