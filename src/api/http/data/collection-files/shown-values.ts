/**
 * Converts field values for the export and import of a collection as a CSV, JSON or JSONL file. Such a file has the
 * values that the app *shows*, which can differ from the *stored* ones through a transform or a conversion
 * (src/core/schema/described-field.ts defines these terms).
 *
 * A conversion has an inverse, which an import applies. A transform has none. If it turns 5 into 500, an export has
 * 500, and storing that would show 50,000. An import therefore refuses such a value, and an export adds a column with
 * the stored form. A transform that is idempotent, such as `trim`, needs no such column.
 */
import type { Value } from '../../../../../crdts/encoding/value.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { fieldInput, type Input } from '../../../../core/schema/row-input.ts';
import { valueKindOf } from '../../../../core/schema/value-types.ts';
import { STORED_SUFFIX } from '../../../text/collection-file.ts';
import { toJson } from '../../json.ts';
import { canonicalText } from '../list-matching.ts';
import { hasTwoForms } from './columns.ts';

/**
 * Returns what the app shows for a field's stored value. Like the app, it replaces an invalid value by the default, and
 * leaves out the invalid elements of a set.
 */
export function shownValue(field: DescribedField, stored: Value | undefined): Value | undefined {
  const { type } = field.description;
  if (type === 'counter' || type === 'stock') return stored ?? 0;
  if (type === 'register') {
    const reading = field.toShown(stored);
    return asValue((reading.issue === undefined ? reading : field.toShown(undefined)).value);
  }
  const shown = ((stored ?? []) as readonly Value[]).map((element) => asValue(field.toShown(element).value));
  return [...elementsByText(shown.filter((element) => element !== undefined)).values()];
}

export const elementsByText = (elements: readonly Value[]): Map<string, Value> =>
  new Map(elements.map((element) => [canonicalText(element), element]));

/**
 * A transform may return an instance of any class, such as a URL. This returns its JSON form instead, or undefined if
 * it has none. `toJson` is called only because it throws for anything that is not a `Value`.
 */
function asValue(shown: unknown): Value | undefined {
  try {
    if (shown !== undefined) toJson(shown as Value);
    return shown as Value | undefined;
  } catch {
    return jsonFormOf(shown);
  }
}

function jsonFormOf(shown: unknown): Value | undefined {
  try {
    return JSON.parse(JSON.stringify(shown)) as Value;
  } catch {
    return undefined;
  }
}

/** Compares two values of a field. The order of a set's elements does not count. */
export function isSameValue({ description }: DescribedField, a: Value | undefined, b: Value | undefined): boolean {
  if (typeof a !== 'object' || typeof b !== 'object') return a === b || Object.is(a, b);
  const textOf = (value: Value): string =>
    description.type === 'set' && Array.isArray(value)
      ? [...elementsByText(value).keys()].sort().join()
      : canonicalText(value);
  return textOf(a) === textOf(b);
}

/** Returns what to store for the cells of a field. At least one of the two forms is given. */
export function inputOf(field: DescribedField, shown: Value | undefined, storedForm: Value | undefined): Input {
  if (storedForm === undefined)
    return shown === null && field.description.reference ? { value: undefined } : inputShowing(field, shown as Value);
  const input = fieldInput(field, storedForm, 'stored');
  if (shown === undefined || input.issue !== undefined) return input;
  const other = JSON.stringify(field.description.name + STORED_SUFFIX);
  if (!field.hasCode)
    return {
      issue: `this member lacks the app's code to compare it with ${other}. Give only that, or import with --schema FILE`,
    };
  if (isSameValue(field, shown, shownValue(field, input.value))) return input;
  return { issue: `the app would show another value for ${other}. Give only the one that you have changed` };
}

/** Returns what to store so that the app shows `given`, or the reason why the import must refuse `given`. */
function inputShowing(field: DescribedField, given: Value): Input {
  const input = checkedInput(field, given);
  // A default need not be a valid input, as in `z.email().default('')`. The field is then left empty, and so shows it.
  const isDefault = input.issue !== undefined && isSameValue(field, given, shownValue(field, undefined));
  return isDefault ? { value: undefined } : input;
}

function checkedInput(field: DescribedField, given: Value): Input {
  const { name, isConverted } = field.description;
  const advice = (): string => `Give what the app stores, in a column ${JSON.stringify(name + STORED_SUFFIX)}`;
  if (isConverted && !field.hasCode)
    return { issue: `this member lacks the app's code to convert it. ${advice()}, or import with --schema FILE` };
  const input = fieldInput(field, given, 'shown');
  if (input.value === undefined || isConverted || !hasTwoForms(field)) return input;
  const shown = shownValue(field, input.value);
  // The field has a transform. If that changes the kind of the value, as from text to a date, then `given` cannot be
  // the transform's result. It must be meant as the input, and is stored.
  if (shown === undefined || valueKindOf(shown) !== valueKindOf(given)) return input;
  // If a second transform changes nothing, it does not matter whether `given` was already transformed.
  if (isSameValue(field, shown, shownValue(field, shown))) return input;
  return { issue: `the app would transform it, and show another value. ${advice()}` };
}

/** Whether the app shows the same value after an export and an import. If not, the export adds the stored form. */
export function isRestorable(field: DescribedField, stored: Value | undefined): boolean {
  const shown = shownValue(field, stored);
  if (shown === undefined) return stored === undefined;
  const { value, issue } = inputShowing(field, shown);
  return issue === undefined && isSameValue(field, shown, shownValue(field, value));
}
