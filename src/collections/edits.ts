/** Validates the argument of `insert` or `update`, and turns it into edits. */
import { HearsayError } from '../../crdts/error.ts';
import { elementPath, endOfPrefix, fieldPrefix, type Path, typed } from '../../crdts/path.ts';
import { liveEntries } from '../../crdts/record.ts';
import type { Edit } from '../../crdts/records.ts';
import { addToCounter, counterValue } from '../../crdts/types/counter.ts';
import { registerValue, removeRecord, setRegister } from '../../crdts/types/register.ts';
import { isOn, turnOff, turnOn } from '../../crdts/types/toggle.ts';
import type { Value } from '../../crdts/value.ts';
import { isEqual } from '../live/sharing.ts';
import type { Source } from '../live/source.ts';
import { type Column, type Definition, ID } from './definition.ts';
import { describe, isValid, type Issue, validate } from './validation.ts';

type Reader = Pick<Source, 'entries' | 'scan'>;

const EMPTY: Reader = { entries: () => [], scan: () => [] };

export const invalidRow = ({ name }: Definition, issues: readonly Issue[]): HearsayError =>
  new HearsayError('InvalidRow', `Invalid row for ${name}: ${describe(issues)}.`, { collection: name, issues });

/**
 * Returns the edits that give the row at `map` these values. `current` has the row for an update, and is null for an
 * insert. A value that the row already has needs no edit, so saving a whole form overwrites only what the user changed.
 * Throws `InvalidRow`, and the errors of a register's `set`.
 */
export function editsOf(definition: Definition, map: Path, values: object, current: Reader | null): Edit[] {
  if (typeof values !== 'object' || values === null)
    throw invalidRow(definition, [{ field: 'row', message: 'expected an object' }]);
  const issues: Issue[] = Object.keys(values)
    .filter((name) => name !== ID && !definition.columns.has(name))
    .map((field) => ({ field, message: 'no such field' }));
  const edits: Edit[] = [];
  for (const column of definition.columns.values()) {
    const isGiven = Object.hasOwn(values, column.name);
    if (!isGiven && current !== null) continue;
    const value = isGiven ? (values as Record<string, unknown>)[column.name] : undefined;
    const path = typed(fieldPrefix(map, column.storedName), column.type);
    for (const edit of EDITORS[column.type]({ column, path, value, issues, current: current ?? EMPTY }))
      edits.push(edit);
  }
  if (issues.length > 0) throw invalidRow(definition, issues);
  return edits;
}

interface Request {
  readonly column: Column;
  readonly path: Path;
  readonly value: unknown;
  readonly issues: Issue[];
  readonly current: Reader;
}

/** The store holds the validator's input, because a transformed value may not be storable or may not validate again. */
function registerEdits({ column, path, value, issues, current }: Request): Edit[] {
  const output = validate(column, value, issues);
  if (issues.length > 0) return [];
  // Store a default too: it may be the current time, or differ in the next version of the app.
  const stored = value === undefined && isValid(column, output) ? output : value;
  const live = liveEntries(current.entries(path), Date.now());
  if (live.length <= 1 && isEqual(registerValue(live, 0), stored)) return [];
  return [stored === undefined ? removeRecord(path) : setRegister(path, stored as Value, 0)];
}

const isChange = (value: unknown, names: readonly string[]): value is { add?: unknown; remove?: unknown } =>
  typeof value === 'object' &&
  value !== null &&
  Object.getPrototypeOf(value) === Object.prototype &&
  Object.keys(value).every((name) => names.includes(name));

function counterEdits({ column, path, value, issues, current }: Request): Edit[] {
  const isAddition = isChange(value, ['add']);
  const given = validate(column, isAddition ? value.add : value, issues) as number | undefined;
  if (given === undefined) return [];
  const amount = isAddition ? given : given - Number(counterValue(current.entries(path)));
  return amount === 0 ? [] : [addToCounter(path, amount)];
}

function setEdits({ column, path, value = [], issues, current }: Request): Edit[] {
  const isWhole = !isChange(value, ['add', 'remove']);
  const { add = [], remove = [] } = isWhole ? { add: value } : value;
  if (!Array.isArray(add) || !Array.isArray(remove)) {
    issues.push({ field: column.name, message: 'expected an array, or arrays in add and remove' });
    return [];
  }
  for (const element of add) validate(column, element, issues);
  if (issues.length > 0) return [];
  const added = new Set(add.map((element: Value) => elementPath(path, element)));
  const removed = remove.map((element: Value) => elementPath(path, element));
  if (isWhole) {
    for (const [held, entries] of current.scan(path, endOfPrefix(path)))
      if (isOn(entries, Date.now()) && !added.delete(held)) removed.push(held);
  }
  return [...removed.map(turnOff), ...Array.from(added, (element) => turnOn(element, 0))];
}

const EDITORS = { register: registerEdits, counter: counterEdits, set: setEdits } as const;
