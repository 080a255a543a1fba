/**
 * Decides what counts as a changed index. Stored entries are used only by a definition with the same *signature*.
 *
 * The signature covers the indexes, references, `search`, `isOrdered`, whether there is a trash, `indexVersion`, and the fields that decide a row's entries:
 * those in an index, and those without a default, which hide a row when they are invalid. Of each it covers the name,
 * the stored name, the type and the validator. Defaults are compared separately (stored-set.ts).
 *
 * Standard Schema does not describe a validator, so the signature takes what it can see: the validator's properties,
 * and the source text of its functions. It cannot see what a function refers to, such as a constant. So each run of a
 * program compares the entries of such a validator with the rows before it uses them (`checkerOf`). Follower tabs and
 * HTTP clients use the entries of another run, so the signature also has the validator's outputs for some samples.
 *
 * A signature is stored with its index set, and HTTP clients send theirs to members. If a release computes another text
 * for the same definition, its indexes are built again, and its clients cannot use the indexes of members of other
 * releases.
 */
import { hashOf } from '../../../../crdts/encoding/text-hashes.ts';
import { inForm } from '../schema/conversion.ts';
import type { Column, Definition } from '../schema/definition.ts';
import { isValid, readingOf } from '../schema/validation.ts';

/** Raise it when the layout or the meaning of stored entries changes. */
const LAYOUT_VERSION = 1;

/**
 * Raise it when the keys of words change. Version 1 is not named in signatures, and its words depended on the runtime.
 * Version 3 has all keys of version 2, and adds the words beside a symbol such as ™.
 */
const WORDS_VERSION = 3;

/** The objects of one validator that are described. */
const OBJECTS_MAX = 2_000;

/** Their own source text says nothing about a validator, and a minifier changes it with each release of an app. */
const LIBRARIES = ['zod', 'valibot', 'arktype', 'effect'];

/** The libraries' own functions, the texts of errors, and zod's getter for a default, which may return the current time. */
const IGNORED = ['~run', 'reference', 'when', 'error', 'message', 'defaultValue'];

/** What `describe` gives for a function or an arktype morph. */
const CODE = /=>|\bfunction\b|\) ?\{|\$ark\./;

/** Functions that refer to nothing, as in zod's `trim()`. */
const SELF_CONTAINED = /\(?(\w+)\)? ?=> ?\1\.(trim|toLowerCase|toUpperCase)\(\)/g;

const SAMPLES = [0, 1, 2.5, 100, -7, '', 'a', ' Ab c ', '12', '2020-02-03', '2020-02-03T04:05:06.000Z', true, false];

const RUN = Math.random().toString(36).slice(2);
const checkers = new WeakMap<object, string>();
let checkerCount = 0;

/**
 * Returns a name for these fields in this run, if a validator has code that may have changed unseen. With `indexVersion`,
 * the app announces such changes itself.
 */
export function checkerOf({ fields, indexVersion }: Definition, columns: readonly Column[]): string | undefined {
  if (indexVersion !== undefined || !columns.some(hasCode)) return undefined;
  if (!checkers.has(fields)) checkers.set(fields, `${RUN} ${++checkerCount}`);
  return checkers.get(fields);
}

function hasCode({ schema, conversion }: Column): boolean {
  const { vendor } = schema['~standard'];
  if (vendor === 'hearsay') return false;
  return (
    conversion !== undefined ||
    !LIBRARIES.includes(vendor) ||
    CODE.test(describe(schema, new Set()).replace(SELF_CONTAINED, ''))
  );
}

/** An index has no entries for objects other than dates, so those are not told apart. */
const samplesOf = (column: Column): string[] =>
  SAMPLES.map((sample) => {
    const reading = readingOf(column, sample);
    if (reading === undefined) return 'invalid';
    const { output } = reading;
    return output instanceof Date
      ? `date ${+output}`
      : Object(output) === output
        ? 'object'
        : `${typeof output} ${String(output)}`;
  });

export function signatureOf(definition: Definition, columns: readonly Column[]): string {
  const { indexes, isOrdered, indexVersion, search, references } = definition;
  const fields = columns.map((column) => [column.name, column.storedName, column.type, describeValidator(column)]);
  // A definition without these keeps the signature that earlier releases gave it.
  const later = [search, references.map(({ column, onDelete }) => [column.name, onDelete])];
  const parts: unknown[] = [LAYOUT_VERSION, indexes, isOrdered, String(indexVersion), fields];
  if (later.flat().length > 0) parts.push(...later);
  if (definition.trash !== undefined) parts.push('trash');
  parts.push(...columns.filter(hasCode).map(samplesOf));
  const text = JSON.stringify(parts);
  return [hashOf(text, 1), hashOf(text, 2)].join();
}

/** Extends the signature of a definition with `search` to its index of words. */
export const withWords = (signature: string): string => `${signature},${WORDS_VERSION}`;

/** Like `withWords`, as release 0.4.0 does it. */
export const withEarlierWords = (signature: string): string => `${signature},2`;

function describeValidator(column: Column): string {
  const { isClearable, ...plain } = column;
  if (isClearable) return `clearable ${describeValidator(plain)}`;
  if (column.conversion !== undefined) {
    const forms = [inForm('stored', column), inForm('shown', column)].map(describeValidator);
    return JSON.stringify([...forms, String(column.conversion.toShown)]);
  }
  const { vendor, validate } = column.schema['~standard'];
  // The built-in validators check only the type, and their source text differs from build to build.
  if (vendor === 'hearsay') return [undefined, '', 0, false].map((value) => isValid(column, value)).join();
  const source = LIBRARIES.includes(vendor) ? '' : String(validate);
  return `${vendor} ${isValid(column, undefined)} ${source} ${describe(column.schema, new Set())}`;
}

/** Where zod 4, zod 3, arktype and effect keep what defines a validator. Their other properties include caches. */
interface Defined {
  readonly _zod?: { readonly def?: unknown };
  readonly _def?: unknown;
  readonly json?: unknown;
  readonly ast?: unknown;
}

function describe(value: unknown, seen: Set<unknown>): string {
  if (value === null || (typeof value !== 'object' && typeof value !== 'function'))
    return `${typeof value} ${String(value as string)}`;
  if (seen.has(value) || seen.size >= OBJECTS_MAX) return '…';
  seen.add(value);
  const { _zod, _def, json, ast } = value as Defined;
  const definition = _zod?.def ?? ('~standard' in value ? (_def ?? json ?? ast) : undefined);
  if (definition !== undefined) return describe(definition, seen);
  if (value instanceof Date) return `date ${+value}`;
  if (typeof value === 'function' || value instanceof RegExp) return String(value);
  if (value instanceof Set || value instanceof Map) return describe([...(value as Set<unknown>)], seen);
  // The fields of an object's schema may have any name.
  const isSettings = ['type', 'check', 'typeName'].some((name) => typeof Reflect.get(value, name) === 'string');
  // The `when` of a refinement is the app's code.
  const isIgnored = (name: string): boolean =>
    isSettings && IGNORED.includes(name) && !(name === 'when' && Reflect.get(value, 'check') === 'custom');
  const names = Object.keys(value).filter((name) => name !== '~standard' && !isIgnored(name));
  return `{${names.map((name) => `${name}: ${describe((value as Record<string, unknown>)[name], seen)}`).join()}}`;
}
