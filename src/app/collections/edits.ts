/**
 * Validates the argument of `insert` or `update`, and turns it into edits.
 *
 * Invariant: saving what is shown changes nothing. A value that equals the shown one gets no edit, whatever is behind
 * it: a transformed input, no value, a value of a newer version that shows as the default, or concurrent values.
 * inputs.ts decides what is stored for any other value.
 *
 * The exception is a repair: an update that names nothing but invalid or conflicting registers writes them.
 */
import { HearsayError } from '../../../crdts/error.ts';
import { elementPath, endOfPrefix, parsePath, type Path } from '../../../crdts/path.ts';
import { liveEntries } from '../../../crdts/record.ts';
import type { Edit } from '../../../crdts/records.ts';
import { addToCounter, counterValue } from '../../../crdts/types/counter.ts';
import { registerValue, removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { isOn, turnOff, turnOn } from '../../../crdts/types/toggle.ts';
import type { Value } from '../../../crdts/value.ts';
import type { Source } from '../live/source.ts';
import { type Column, type Definition, ID } from './definition.ts';
import { isSame, keyOf, type Parts } from './equality.ts';
import { AsInput } from './fields.ts';
import { inputFor, inputOf, shows } from './inputs.ts';
import { Readings } from './readings.ts';
import { suffixOf } from './rows.ts';
import { describe, type Issue, type Reading, readingOf, validate } from './validation.ts';

/** A row that is written. */
export interface Target {
  readonly id: string;
  readonly map: Path;
  readonly records: Pick<Source, 'entries' | 'scan'>;
  readonly readings: Readings;
}

export const invalidRow = ({ name }: Definition, issues: readonly Issue[]): HearsayError =>
  new HearsayError('InvalidRow', `Invalid row for ${name}: ${describe(issues)}.`, { collection: name, issues });

/** Returns the edits that create the fields of a row. Throws `InvalidRow`, and the errors of a register's `set`. */
export function insertEdits(definition: Definition, map: Path, values: object): Edit[] {
  const target = { id: '', map, records: { entries: () => [], scan: () => [] }, readings: new Readings() };
  return editsOf(definition, target, checked(definition, values), 'insert');
}

/** Returns the edits that change the given fields. Throws like `insertEdits`. */
export function updateEdits(definition: Definition, target: Target, values: object): Edit[] {
  const isBroken = (column: Column | undefined): boolean =>
    column?.type === 'register' && registerOf(target, column).isBroken;
  const names = Object.keys(checked(definition, values));
  const isRepair = names.every((name) => isBroken(definition.columns.get(name)));
  return editsOf(definition, target, values as Parts, isRepair ? 'repair' : names.includes(ID) ? 'row' : 'fields');
}

function checked(definition: Definition, values: unknown): Parts {
  if (typeof values === 'object' && values !== null) return values as Parts;
  throw invalidRow(definition, [{ field: 'row', message: 'expected an object' }]);
}

/** `row` is an update with the id, as in `{ ...row, title }`. Its values were read earlier, and may be out of date. */
type Mode = 'insert' | 'fields' | 'row' | 'repair';

function editsOf(definition: Definition, target: Target, values: Parts, mode: Mode): Edit[] {
  const issues: Issue[] = Object.keys(values)
    .filter((name) => name !== ID && !definition.columns.has(name))
    .map((field) => ({ field, message: 'no such field' }));
  const edits: Edit[] = [];
  for (const column of definition.columns.values()) {
    const isProvided = Object.hasOwn(values, column.name);
    if (!isProvided && mode !== 'insert') continue;
    const value = isProvided ? values[column.name] : undefined;
    for (const edit of EDITORS[column.type]({ target, column, path: pathOf(target, column), value, mode, issues }))
      edits.push(edit);
  }
  if (issues.length > 0) throw invalidRow(definition, issues);
  return edits;
}

const pathOf = ({ map }: Target, { storedName, type }: Column): Path => map + suffixOf(storedName, type);

interface Request {
  readonly target: Target;
  readonly column: Column;
  readonly path: Path;
  readonly value: unknown;
  readonly mode: Mode;
  readonly issues: Issue[];
}

const unwrapped = (value: unknown): unknown => (value instanceof AsInput ? value.input : value);

interface Register {
  readonly stored: unknown;
  /** If the stored value is invalid, the default. Undefined if there is none. */
  readonly shown: Reading | undefined;
  /** True if the stored value is invalid or has concurrent values. */
  readonly isBroken: boolean;
}

export function registerOf(target: Target, column: Column): Register {
  const read = (input: unknown): Reading | undefined => {
    const issues: Issue[] = [];
    const output = target.readings.output(target.id, column, input, issues);
    return issues.length === 0 ? { input, output } : undefined;
  };
  const live = liveEntries(target.records.entries(pathOf(target, column)), Date.now());
  const stored = registerValue(live, 0);
  const reading = read(stored);
  return { stored, shown: reading ?? read(undefined), isBroken: reading === undefined || live.length > 1 };
}

function registerEdits({ target, column, path, value, mode, issues }: Request): Edit[] {
  const { stored, shown } = mode === 'insert' ? { stored: undefined, shown: undefined } : registerOf(target, column);
  const isShown = shown !== undefined && isSame(value, shown.output);
  if (isShown && mode !== 'repair') return [];
  // An earlier output would be transformed again, unless the validator returns it unchanged.
  const mayBeEarlier = mode === 'row' && !shows(column, value, value);
  const known = isShown ? shown : mayBeEarlier ? target.readings.find(target.id, column, value) : undefined;
  const input =
    known === undefined
      ? inputFor(column, unwrapped(value), value instanceof AsInput ? undefined : shown, issues)
      : inputOf(column, known);
  if (issues.length > 0 || (mode !== 'repair' && isSame(input, stored))) return [];
  return [input === undefined ? removeRecord(path) : setRegister(path, input as Value, 0)];
}

const isChange = (value: unknown, names: readonly string[]): value is { add?: unknown; remove?: unknown } =>
  typeof value === 'object' &&
  value !== null &&
  Object.getPrototypeOf(value) === Object.prototype &&
  Object.keys(value).every((name) => names.includes(name));

function counterEdits({ target, column, path, value, issues }: Request): Edit[] {
  const shown = Number(counterValue(target.records.entries(path)));
  if (value === shown) return [];
  const isAddition = isChange(value, ['add']);
  const provided = validate(column, isAddition ? value.add : unwrapped(value), issues) as number | undefined;
  if (provided === undefined) return [];
  const amount = isAddition ? provided : provided - shown;
  return amount === 0 ? [] : [addToCounter(path, amount)];
}

/**
 * Elements are identified by their output, which several stored inputs may share. An array replaces only the elements
 * that this version of the schema shows. Undefined removes the others too.
 */
function setEdits({ target, column, path, value, issues }: Request): Edit[] {
  const isWhole = !isChange(value, ['add', 'remove']);
  const { add = [], remove = [] } = isWhole ? { add: value } : value;
  if (!Array.isArray(add) || !Array.isArray(remove)) {
    issues.push({ field: column.name, message: 'expected an array, or arrays in add and remove' });
    return [];
  }
  const held = Array.from(target.records.scan(path, endOfPrefix(path)))
    .filter(([, entries]) => isOn(entries, Date.now()))
    .map(([element]) => element);
  if (value === undefined) return held.map(turnOff);

  // The paths of the elements, by the key of their output and by that of their input.
  const byOutput = new Map<string, Path[]>();
  const byInput = new Map<string, Path[]>();
  for (const element of held) {
    const input = parsePath(element).element;
    const reading = readingOf(column, input);
    const paths = (reading && byOutput.get(keyOf(reading.output))) ?? [];
    paths.push(element);
    if (reading !== undefined) byOutput.set(keyOf(reading.output), paths);
    byInput.set(keyOf(input), paths);
  }
  const shownAs = (input: unknown): Path[] | undefined => {
    const reading = readingOf(column, input);
    return reading && byOutput.get(keyOf(reading.output));
  };
  const removed = remove.flatMap((provided) => {
    const element = unwrapped(provided);
    return byOutput.get(keyOf(provided)) ?? byInput.get(keyOf(element)) ?? shownAs(element) ?? [];
  });
  const added = new Set<Path>();
  for (const provided of add) {
    let paths = byOutput.get(keyOf(provided));
    if (paths === undefined) {
      const input = inputFor(column, unwrapped(provided), undefined, issues);
      if (issues.length > 0) continue;
      paths = shownAs(input) ?? [elementPath(path, input as Value)];
    }
    for (const element of paths) added.add(element);
  }
  if (isWhole) for (const element of [...byOutput.values()].flat()) if (!added.delete(element)) removed.push(element);
  return [...removed.map(turnOff), ...Array.from(added, (element) => turnOn(element, 0))];
}

const EDITORS = { register: registerEdits, counter: counterEdits, set: setEdits } as const;
