/**
 * A field whose type has changed. The store keeps the form that the first version of the app reads, and later versions
 * convert on each read and write. No row is migrated, so old and new versions edit the same record.
 *
 *     read     '2' ──stored──▶ '2' ──toShown──▶ 2 ──shown──▶ 2
 *     write     3  ──shown───▶  3  ──toStored─▶ '3', if reading '3' gives 3
 *
 * Invariant: a value is stored only if both versions accept it, and this one shows it as it was given.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Column, Conversion } from './column.ts';
import { isSame } from './equality.ts';
import { type Given, ofType, type Output } from './fields.ts';
import { type Issue, readingOf, validate } from './validation.ts';
import type { ValidationResult, Validator } from './validator.ts';

/** A validator, or a default that gives the type. */
type Form = Validator | string | number | boolean;

export interface ConvertedOptions<Stored extends Form, Shown extends Form> {
  /** The field as the first version of the app declares it. */
  readonly stored: Stored;
  /** The field as this version reads and writes it. */
  readonly shown: Shown;
  /** It is not called for an empty field. If it throws, or `shown` rejects its result, the stored value is invalid. */
  readonly toShown: NoInfer<(stored: Exclude<Output<Stored>, undefined>) => Given<Shown>>;
  /** It gets undefined only if `shown` can be empty and `stored` cannot. */
  readonly toStored: NoInfer<(shown: Output<Shown>) => Given<Stored>>;
}

/** The `Column.schema` of a converted field: it takes the stored form, and returns the shown one. */
interface Converting extends Validator {
  readonly conversion: Conversion;
}

const VENDOR = 'hearsay-converted';

/**
 * Changes the type of a field, or of a set's elements, while the store keeps the old one. Writing a value that would read
 * back differently throws `InvalidRow`. Both functions must be pure. Throws `InvalidOption`.
 *
 *     hours: converted({ stored: z.string(), shown: z.number(), toShown: Number, toStored: String })
 */
export function converted<Stored extends Form, Shown extends Form>(
  options: ConvertedOptions<Stored, Shown>,
): Validator<Given<Shown> | Extract<Given<Stored>, undefined>, Output<Shown>>;
export function converted(options: ConvertedOptions<Validator, Validator>): Validator {
  const { stored, shown, toShown, toStored } = options ?? {};
  if (typeof toShown !== 'function' || typeof toStored !== 'function')
    throw new HearsayError('InvalidOption', 'converted() needs the functions toShown and toStored.');
  const conversion = { stored: validatorOf('stored', stored), shown: validatorOf('shown', shown), toShown, toStored };
  const schema: Converting = {
    '~standard': { version: 1, vendor: VENDOR, validate: (value) => read(conversion, value) },
    conversion,
  };
  return schema;
}

/** Returns undefined unless `schema` is a result of `converted`. */
export const conversionOf = (schema: Validator): Conversion | undefined =>
  schema?.['~standard']?.vendor === VENDOR ? (schema as Converting).conversion : undefined;

function validatorOf(option: string, form: Form): Validator {
  if (typeof form === 'string' || typeof form === 'number' || typeof form === 'boolean') return ofType(form);
  const isWrapper = ['onDelete', 'clearable', 'conversion'].some((name) => name in Object(form));
  if ('~standard' in Object(form) && !isWrapper) return form;
  throw new HearsayError(
    'InvalidOption',
    `The option ${option} of converted() must be a plain validator or a default. Put set(), unique(), clearable() and storedAs() around converted(). Counters, stocks and references cannot be converted.`,
  );
}

function read(conversion: Conversion, value: unknown): ValidationResult<unknown> | Promise<ValidationResult<unknown>> {
  const result = toAppInput(conversion, value);
  if (result instanceof Promise || result.issues !== undefined) return result;
  return conversion.shown['~standard'].validate(result.value);
}

/** Without a value, the default of `stored` comes first, so that both versions show the same. */
function toAppInput({ stored, toShown }: Conversion, value: unknown): ReturnType<typeof read> {
  const result = stored['~standard'].validate(value);
  if (result instanceof Promise) return result;
  if (result.issues !== undefined) return value === undefined ? { value } : result;
  return result.value === undefined ? result : { value: toShown(result.value) };
}

/** Returns the column as if one of its forms were its only one. `shown` validates what the app passes to a write. */
export function inForm(form: 'stored' | 'shown', column: Column): Column {
  if (column.conversion === undefined) return column;
  const { conversion, ...rest } = column;
  return { ...rest, schema: conversion[form] };
}

/** Returns what the app would pass to `update` to store `stored`. An invalid value is returned as it is. */
export function appInputOf(column: Column, stored: unknown): unknown {
  if (stored === undefined || (stored === null && column.isClearable)) return undefined;
  if (column.conversion === undefined || readingOf(column, stored) === undefined) return stored;
  return (toAppInput(column.conversion, stored) as { readonly value: unknown }).value;
}

/** Returns the value to store so that a converted field shows `output`. Adds to `issues` if there is none. */
export function storedFor(column: Column, output: unknown, issues: Issue[]): unknown {
  if (output === undefined && reasonAgainst(column, undefined, output) === undefined) return undefined;
  try {
    const stored = column.conversion!.toStored(output);
    const message = reasonAgainst(column, stored, output);
    if (message === undefined) return stored;
    issues.push({ field: column.name, message });
  } catch (error) {
    issues.push({ field: column.name, message: `toStored has thrown ${String(error)}` });
  }
  return undefined;
}

function reasonAgainst(column: Column, stored: unknown, output: unknown): string | undefined {
  const issues: Issue[] = [];
  validate(inForm('stored', column), stored, issues);
  if (issues.length > 0) return `the stored type cannot hold this value (${issues[0]!.message})`;
  const reading = readingOf(column, stored);
  if (reading !== undefined && isSame(reading.output, output)) return undefined;
  return 'the stored type cannot hold this value, so it would read back differently';
}
