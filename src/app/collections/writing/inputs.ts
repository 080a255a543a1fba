/**
 * Decides which value to store for a value that an app gives.
 *
 * **The store holds a validator's input, and a row shows its output.** An output may not be storable, and may not be a
 * valid input. So an output is stored only after checking that the validator returns it unchanged. With
 * `z.number().default(5).transform((euros) => euros * 100)`:
 *
 *     insert({})                       stores 5, shows 500     a default is stored as an input
 *     update(id, { price: 500 })       writes nothing          a value that equals the shown one is no change (edits.ts)
 *     update(id, { price: 7 })         stores 7, shows 700     any other value is an input
 *
 * The same holds for each part of an object or array. A part that equals the shown one keeps its stored input, and keys
 * that the validator strips are kept, because another version of the app may have written them.
 *
 * Standard Schema cannot invert a transform or reveal the input of a default. This file tries a few candidates, and the
 * validator checks each. If none fits a default, nothing is stored and each reader computes the default.
 */
import type { Column } from '../schema/column.ts';
import { appInputOf, inForm, storedFor } from '../schema/conversion.ts';
import { isPlain, isSame, keyOf, own, type Parts, textOf } from '../schema/equality.ts';
import { type Issue, isValid, type Reading, readingOf, validate } from '../schema/validation.ts';
import type { Validator } from '../schema/validator.ts';

/**
 * Returns the value to store for `provided`, which is undefined for the default. `shown` is the valid reading that it
 * replaces, if any. Adds to `issues` if `provided` is invalid.
 */
export function inputFor(column: Column, provided: unknown, shown: Reading | undefined, issues: Issue[]): unknown {
  if (column.conversion !== undefined) return convertedInput(column, provided, shown, issues);
  if (provided === undefined) return defaultInput(column, issues);
  if (shown === undefined || isSame(shown.input, shown.output) || !(isPlain(provided) || Array.isArray(provided)))
    return newInput(column, provided, issues);
  const base = { input: inputOf(column, shown), output: shown.output };
  const input = newInput(column, withUnchangedInputs(column, provided, base), issues);
  const output = readingOf(column, input)?.output;
  const whole = withDefaults(column, merge(provided, base, true), output);
  // A key that the output lacks may have been renamed instead of stripped. Keeping it then changes the output.
  return shows(column, whole, output) ? whole : input;
}

/** Returns the input of a reading, or that of the default if nothing is stored. */
export function inputOf(column: Column, { input, output }: Reading): unknown {
  if (input !== undefined) return input;
  return column.conversion === undefined ? defaultInput(column, []) : storedFor(column, output, []);
}

/** Returns the value for an input control: the output if the app can write that unchanged, and otherwise its input. */
export const editableOf = (column: Column, shown: Reading): unknown =>
  shows(inForm('shown', column), shown.output, shown.output)
    ? shown.output
    : appInputOf(column, inputOf(column, shown));

/** Finds out what the field would show without its conversion, and returns the stored form of that. */
function convertedInput(column: Column, provided: unknown, shown: Reading | undefined, issues: Issue[]): unknown {
  const app = inForm('shown', column);
  const replaced = shown && { input: appInputOf(column, shown.input), output: shown.output };
  const { length } = issues;
  const input = provided === undefined ? undefined : inputFor(app, provided, replaced, issues);
  if (issues.length > length) return undefined;
  const needsStoredDefault = input === undefined && !isValid(app, undefined);
  const output = validate(needsStoredDefault ? column : app, input, issues);
  return issues.length > length ? undefined : storedFor(column, output, issues);
}

/** Returns true if storing `input` makes the field show `output`. */
export function shows(column: Column, input: unknown, output: unknown): boolean {
  const reading = readingOf(column, input);
  return reading !== undefined && isSame(reading.output, output);
}

function newInput(column: Column, provided: unknown, issues: Issue[]): unknown {
  const found: Issue[] = [];
  const output = validate(column, provided, found);
  if (found.length === 0) return withDefaults(column, provided, output);
  // The app may give an output, such as a Date for a field that is stored as text.
  for (const encode of ENCODINGS) if (shows(column, encode(provided), provided)) return encode(provided);
  for (const issue of found) issues.push(issue);
  return undefined;
}

// ---------------------------------------------------------------- defaults

/** A default is stored because it may be the current time, or differ in the next version of the app. */
function defaultInput(column: Column, issues: Issue[]): unknown {
  const declared = declaredDefault(column);
  const reading = declared === undefined ? undefined : readingOf(column, declared);
  if (reading !== undefined) return withDefaults(column, declared, reading.output);
  const output = validate(column, undefined, issues);
  if (output === undefined) return undefined;
  return ENCODINGS.map((encode) => encode(output)).find((input) => isData(input) && shows(column, input, output));
}

/** The public properties by which valibot and zod 4 declare a default that is applied before a transform. */
interface Declaring extends Validator {
  readonly type?: string;
  readonly default?: unknown;
  readonly def?: { readonly type: string; readonly in: Validator; readonly defaultValue: unknown };
}

function declaredDefault(column: Column): unknown {
  const { '~standard': standard, type, default: fallback, def } = column.schema as Declaring;
  if (standard.vendor === 'valibot' && (type === 'optional' || type === 'nullish'))
    return typeof fallback === 'function' ? fallback() : fallback;
  if (standard.vendor !== 'zod') return undefined;
  if (def?.type === 'pipe') return defaultInput({ ...column, schema: def.in }, []);
  return def?.type === 'prefault' ? def.defaultValue : undefined;
}

type Place = readonly (string | number)[];

/** Each kind of gap costs a few validations of the whole value. Further kinds are left to the reader. */
const GAP_KINDS_MAX = 32;

/** Fills the keys that `input` lacks and `output` has, so that a nested default is computed once too. */
function withDefaults(column: Column, input: unknown, output: unknown): unknown {
  if (input === output) return input;
  const kinds = new Map<string, Place[]>();
  for (const place of gapsOf(input, output, [])) {
    // The same key in all items of an array is one kind.
    const kind = keyOf(place.filter((key) => typeof key === 'string'));
    if (kinds.has(kind)) kinds.get(kind)?.push(place);
    else if (kinds.size < GAP_KINDS_MAX) kinds.set(kind, [place]);
  }
  for (const places of kinds.values()) {
    const filled = (encode: (part: unknown) => unknown): unknown =>
      places.reduce((value, place) => withPart(value, place, encode(partAt(output, place))), input);
    const fits = (value: unknown): boolean => {
      const reading = readingOf(column, value);
      return reading !== undefined && places.every((at) => isSame(partAt(reading.output, at), partAt(output, at)));
    };
    // If any value fits, the key is not a default: a transform computes it.
    if (fits(filled(() => Symbol()))) continue;
    input = ENCODINGS.map(filled).find((value) => isData(value) && fits(value)) ?? input;
  }
  return input;
}

function* gapsOf(input: unknown, output: unknown, place: Place): Iterable<Place> {
  if (input === output) return;
  if (Array.isArray(input) && Array.isArray(output) && input.length === output.length)
    for (const [i, part] of output.entries()) yield* gapsOf(input[i], part, [...place, i]);
  if (!isPlain(input) || !isPlain(output)) return;
  for (const [key, part] of Object.entries(output)) {
    if (own(input, key) !== undefined) yield* gapsOf(input[key], part, [...place, key]);
    else if (part !== undefined) yield [...place, key];
  }
}

const partAt = (value: unknown, place: Place): unknown => place.reduce(own, value);

function withPart(value: unknown, [key, ...rest]: Place, part: unknown): unknown {
  if (key === undefined) return part;
  const inner = withPart(own(value, key), rest, part);
  return Array.isArray(value) ? value.with(key as number, inner) : { ...(value as Parts), [key]: inner };
}

// ---------------------------------------------------------------- candidates for the input of an output

const mapInstances =
  (encode: (instance: object) => unknown) =>
  (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
    const inner = mapInstances(encode);
    if (Array.isArray(value)) return value.map(inner);
    if (!isPlain(value)) return encode(value);
    return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, inner(part)]));
  };

const ENCODINGS: readonly ((output: unknown) => unknown)[] = [
  (output) => output,
  mapInstances(textOf),
  mapInstances((instance) => (instance instanceof Date ? +instance : instance)),
  mapInstances((instance) => (instance instanceof Date ? instance.toJSON()?.slice(0, 10) : instance)),
];

/** Returns false if the value contains an instance of a class that cannot be stored. */
function isData(value: unknown): boolean {
  if (Array.isArray(value) || isPlain(value)) return Object.values(value).every(isData);
  return typeof value !== 'object' || value === null || value instanceof Date || value instanceof Uint8Array;
}

// ---------------------------------------------------------------- edits of a part

/** Replaces the parts of `provided` that equal the shown ones by their inputs, so that they are not transformed again. */
function withUnchangedInputs(column: Column, provided: unknown, shown: Reading): unknown {
  if (shows(column, shown.output, shown.output) && isValid(column, provided)) return provided;
  const merged = withDefaults(column, merge(provided, shown, false), provided);
  const reading = readingOf(column, merged);
  // An invalid value is returned for its issues. A transform that moves parts defeats the merge.
  if (reading === undefined) return isValid(column, provided) ? provided : merged;
  return keepsUnchanged(reading.output, provided, shown.output) ? merged : provided;
}

/** Applies the difference between `output` and `provided` to `input`. */
function merge(provided: unknown, { input, output }: Reading, keepsStripped: boolean): unknown {
  const mergeAt = (part: unknown, key: string | number): unknown =>
    merge(part, { input: own(input, key), output: own(output, key) }, keepsStripped);
  if (isSame(provided, output)) return input;
  if (isPlain(provided) && isPlain(input) && isPlain(output)) {
    const stripped = Object.entries(input).filter(([key]) => keepsStripped && !Object.hasOwn(output, key));
    const parts = Object.entries(provided).map(([key, part]) => [key, mergeAt(part, key)]);
    return Object.fromEntries([...stripped, ...parts]);
  }
  if (!Array.isArray(provided) || !Array.isArray(input) || !Array.isArray(output) || input.length !== output.length)
    return provided;
  return originsOf(provided, output).map((origin, i) =>
    origin === undefined ? provided[i] : mergeAt(provided[i], origin),
  );
}

/** Returns, for each given item, the index of the shown item that it is or was made from. */
function originsOf(provided: readonly unknown[], shown: readonly unknown[]): (number | undefined)[] {
  const origins: (number | undefined)[] = provided.map(() => undefined);
  const free = new Set(shown.keys());
  const match = (keyOfItem: (item: unknown, i: number) => string | undefined): void => {
    const byKey = new Map<string | undefined, number[]>();
    for (const i of [...free].reverse()) {
      const key = keyOfItem(shown[i], i);
      if (key !== undefined)
        byKey
          .set(key, byKey.get(key) ?? [])
          .get(key)
          ?.push(i);
    }
    for (const [i, item] of provided.entries()) {
      origins[i] ??= byKey.get(keyOfItem(item, i))?.pop();
      free.delete(origins[i] ?? -1);
    }
  };
  match((item) => keyOf(item));
  match((item) => (own(item, 'id') === undefined ? undefined : keyOf(own(item, 'id'))));
  if (provided.length === shown.length) match((item, i) => (own(item, 'id') === undefined ? String(i) : undefined));
  return origins;
}

/** Returns true if `output` still has the parts that `provided` and `shown` have in common. */
function keepsUnchanged(output: unknown, provided: unknown, shown: unknown): boolean {
  if (isPlain(provided) && isPlain(shown))
    return Object.keys(provided).every((key) => keepsUnchanged(own(output, key), provided[key], own(shown, key)));
  if (!Array.isArray(provided) || !Array.isArray(shown) || !Array.isArray(output)) return true;
  const [before, after] = [shown, output].map((items) => new Set(items.map((item) => keyOf(item))));
  return provided.map((item) => keyOf(item)).every((key) => !before?.has(key) || after?.has(key));
}

/** True for a register that an update empties with a tombstone, which loses against any concurrent value. */
export function isEmptiedByDelete(column: Column): boolean {
  const issues: Issue[] = [];
  return !column.isClearable && inputFor(column, undefined, undefined, issues) === undefined && issues.length === 0;
}
