/**
 * Turns what a script gives for a described row into the values to store, or into issues by field.
 *
 *     given     { title: 'Tea', due: '2026-03-01', list: 7, note: null }      `title` is stored as `name`
 *     stored    name: 'Tea'     due: a Date        list: '7'    no note
 *
 * A valid value is stored as it is. Any other is coerced only if that loses nothing and has one meaning. A field that
 * the description lacks passes unchanged, because another version of the app may read it.
 *
 * described-field.ts defines *shown* and *stored* values, and the *conversion* that a converted field has. The field
 * names of `RowIssue` are public: HTTP responses have these objects in the `issues` of `InvalidRow`.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { ID } from '../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { DescribedCollection } from './catalog.ts';
import type { DescribedField } from './described-field.ts';
import type { ValueType } from './description.ts';
import { hasKind, misfitOf, valueKindOf } from './value-types.ts';

export interface RowIssue {
  readonly field: string;
  readonly message: string;
}

export const REQUIRED = 'a value is required';

/** The most issues that an error lists. */
const ISSUES_MAX = 20;

/** `all` must not be empty. */
export function invalidRow({ name }: DescribedCollection, id: string, all: readonly RowIssue[]): HearsayError {
  const key = `${name}/${id}`;
  const issues = all.slice(0, ISSUES_MAX);
  const text = issues.map(({ field, message }) => `${field}: ${message}`).join('; ');
  const facts = { collection: name, key, field: issues[0]!.field, issues };
  return new HearsayError('InvalidRow', `Invalid row ${JSON.stringify(key)}: ${text}.`, facts);
}

/**
 * Decides what a name or a converted field's value means if it has two meanings. A script that writes back what
 * `GET /v1/keys` has returned gives the `stored` form. A file with what the app shows has the `shown` one.
 */
export type Form = 'stored' | 'shown';

/** The value to store, which is undefined for an empty register, or the reason why there is none. */
export type Input =
  | { readonly value: Value | undefined; readonly issue?: undefined }
  | { readonly value?: undefined; readonly issue: string };

export interface FieldInput {
  /** As it was given. */
  readonly name: string;
  readonly field: DescribedField;
  readonly value: Value | undefined;
}

export interface RowInput {
  readonly fields: readonly FieldInput[];
  /** The given names that the description lacks, except `id`. */
  readonly others: readonly string[];
  /** By the given name. */
  readonly issues: readonly RowIssue[];
}

export interface RowInputOptions {
  /** The types that the writer has named, by the given name. */
  readonly types?: Readonly<Record<string, string>> | undefined;
  /** Default: `stored`. */
  readonly form?: Form | undefined;
}

/** Checks only the given fields. The caller stores `id`, and asks `lackingFields` and `varyingDefaults` for the rest. */
export function rowInput(
  collection: DescribedCollection,
  id: string,
  given: Readonly<Record<string, Value>>,
  { types = {}, form = 'stored' }: RowInputOptions = {},
): RowInput {
  const fields: FieldInput[] = [];
  const others: string[] = [];
  const issues = Object.hasOwn(given, ID) ? issuesOfId(id, given[ID]!) : [];
  for (const name of Object.keys(given)) {
    if (name === ID) continue;
    const { field, issue } = fieldFor(collection, name, Object.hasOwn(types, name) ? types[name] : undefined, form);
    if (field === undefined) {
      if (issue === undefined) others.push(name);
      else issues.push({ field: name, message: issue });
      continue;
    }
    const usual = form === 'stored' ? field.description.storedName : field.description.name;
    const isRepeated =
      name !== usual && Object.hasOwn(given, usual) && fieldFor(collection, usual, types[usual], form).field === field;
    const input = isRepeated
      ? { issue: `it is the same field as ${usual}. Give only one of them` }
      : fieldInput(field, given[name]!, name === usual ? form : formOfName(field, name));
    if (input.issue === undefined) fields.push({ name, field, value: input.value });
    else issues.push({ field: name, message: input.issue });
  }
  return { fields, others, issues };
}

export const formOfName = ({ description }: DescribedField, name: string): Form =>
  name === description.storedName ? 'stored' : 'shown';

export const issuesOfId = (id: string, given: Value): RowIssue[] =>
  given === id || (isWhole(given) && String(given) === id)
    ? []
    : [{ field: ID, message: `expected ${JSON.stringify(id)}, as in the key` }];

/** Finds a field by its stored name or its name in the app. The result is empty if the description lacks the name. */
export function fieldFor(
  collection: DescribedCollection,
  name: string,
  type?: string,
  form: Form = 'stored',
): { readonly field?: DescribedField; readonly issue?: string } {
  const stored = collection.storedAs(name);
  const named = form === 'shown' || stored.length === 0 ? collection.named(name) : undefined;
  const all = named === undefined ? stored : [named];
  if (all.length === 0) return {};
  const fitting = type === undefined ? all : all.filter(({ description }) => description.type === type);
  if (fitting.length === 1) return { field: fitting[0]! };
  const types = all.map(({ description }) => `a ${description.type}`).join(' and ');
  if (type !== undefined) return { issue: `the app reads it as ${types}, not as a ${type}` };
  return { issue: `it is stored as ${types}. Choose one with 'types', or with 'type' for a single field` };
}

/** Takes the whole value of a field: an array for a set, and the amount for a counter or stock. */
export function fieldInput(field: DescribedField, given: Value, form: Form = 'stored'): Input {
  const { type, isRequired, defaultValue, hasVaryingDefault } = field.description;
  if (type === 'set') return setInput(field, given, form);
  // A read gives a sum beyond 2^53 as a bigint.
  if (type === 'counter' && isWhole(given)) return { value: given };
  const input = valueInput(field, given, form);
  if (input.issue === undefined || given !== null || type !== 'register') return input;
  const canBeEmpty = !isRequired && !hasVaryingDefault && defaultValue === undefined;
  return canBeEmpty ? { value: undefined } : input;
}

function setInput(field: DescribedField, given: Value, form: Form): Input {
  if (!Array.isArray(given)) return { issue: 'expected an array' };
  const elements: Value[] = [];
  for (const element of given as readonly Value[]) {
    const { value, issue } = valueInput(field, element, form);
    if (issue !== undefined) return { issue: `${elements.length}: ${issue}` };
    elements.push(value as Value);
  }
  return { value: elements };
}

/** Takes the value of a register, or one element of a set. */
export function valueInput(field: DescribedField, given: Value, form: Form = 'stored'): Input {
  const { isConverted, shows = 'any' } = field.description;
  const stored = fromStored(field, given);
  if (!isConverted || (form === 'stored' && stored.issue === undefined)) return stored;
  const shown = coerced(shows, given);
  if (misfitOf(shows, shown) !== undefined) {
    // -5 is no price in euros, and must not pass as one in cents.
    const isMeantAsShown = form === 'shown' && hasKind(shows, valueKindOf(shown));
    return isMeantAsShown ? { issue: misfitOf(shows, shown)! } : stored;
  }
  if (field.hasCode) return field.toStored(shown) as Input;
  const advice = `Give the stored form as ${field.description.storedName}, or use a member whose rules have the collection`;
  return { issue: `only the app's code can convert this value. ${advice}` };
}

function fromStored(field: DescribedField, given: Value): Input {
  const { issue } = field.toShown(given);
  if (issue === undefined) return { value: given };
  const { accepts, reference } = field.description;
  const value = reference !== undefined && isWhole(given) ? String(given) : coerced(accepts, given);
  const remaining = value === given ? issue : field.toShown(value).issue;
  if (remaining === undefined) return { value };
  const isDateText = typeof value === 'string' && accepts !== 'any' && hasKind(accepts, 'date');
  return { issue: isDateText ? `${remaining}. Write a date as 2026-03-01 or 2026-03-01T09:30:00Z` : remaining };
}

const isWhole = (value: Value): value is number | bigint => typeof value === 'bigint' || Number.isSafeInteger(value);

/** Restores the kinds that plain JSON lacks, also inside arrays and objects. The result may still not fit. */
function coerced(type: ValueType, given: Value): Value {
  if (type === 'any' || misfitOf(type, given) === undefined) return given;
  if (typeof given === 'string') return (hasKind(type, 'date') ? dateOf(given) : undefined) ?? given;
  if (isWhole(given)) return hasKind(type, 'bigint') ? BigInt(given) : given;
  const kind = valueKindOf(given);
  if (kind !== 'array' && kind !== 'object') return given;
  const candidates = type
    .filter((variant) => variant.kind === kind)
    .map(({ items = 'any', properties = [] }): Value => {
      if (kind === 'array') return (given as readonly Value[]).map((item) => coerced(items, item));
      const typeOf = (key: string): ValueType => properties.find(({ name }) => name === key)?.accepts ?? 'any';
      return Object.fromEntries(
        Object.entries(given as object).map(([key, part]) => [key, coerced(typeOf(key), part)]),
      );
    });
  return candidates.find((each) => misfitOf(type, each) === undefined) ?? candidates[0] ?? given;
}

/** A time needs its zone. A Date has no room for digits beyond milliseconds, which Python and Postgres print. */
const ISO_DATE = /^(\d{4}-\d\d-\d\d)(T\d\d:\d\d(:\d\d(\.\d{1,9})?)?(Z|[+-]\d\d:\d\d))?$/;

function dateOf(text: string): Date | undefined {
  const day = ISO_DATE.exec(text)?.[1];
  if (day === undefined || Number.isNaN(Date.parse(text))) return undefined;
  // `Date` would take 30 February for 2 March.
  return new Date(day).toISOString().startsWith(day) ? new Date(text) : undefined;
}

/** Returns an issue for each required field without a valid value. `valueOf` reads the row as it will be stored. */
export function lackingFields(
  { fields }: DescribedCollection,
  valueOf: (field: DescribedField) => Value | undefined,
): RowIssue[] {
  const issues: RowIssue[] = [];
  for (const field of fields) {
    if (!field.description.isRequired) continue;
    const value = valueOf(field);
    const message = value === undefined ? REQUIRED : field.toShown(value).issue;
    if (message !== undefined) issues.push({ field: field.description.name, message });
  }
  return issues;
}

/** Computes the defaults that a new row must store, such as the current time. Returns no defaults if this member lacks the validators. */
export function varyingDefaults(
  { fields }: DescribedCollection,
  hasValue: (field: DescribedField) => boolean,
): FieldInput[] {
  const defaults: FieldInput[] = [];
  for (const field of fields) {
    const value = field.description.hasVaryingDefault && !hasValue(field) ? field.storedDefault() : undefined;
    if (value !== undefined) defaults.push({ name: field.description.name, field, value });
  }
  return defaults;
}
