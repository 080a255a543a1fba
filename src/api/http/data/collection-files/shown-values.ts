/**
 * Converts between what a field stores and what a file has, which is what the app shows.
 *
 * A transform has no inverse. If it turns 5 into 500, an export has 500, and storing that would show 50,000. Such a value
 * is refused, and an export adds a column with the stored form. A transform that only tidies, such as `trim`, needs none.
 */
import type { Value } from '../../../../../crdts/encoding/value.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { fieldInput, type Input } from '../../../../core/schema/row-input.ts';
import { valueKindOf } from '../../../../core/schema/value-types.ts';
import { STORED_SUFFIX } from '../../../text/collection-file.ts';
import { toJson } from '../../json.ts';
import { canonicalText } from '../list-matching.ts';
import { hasTwoForms } from './columns.ts';

/** Like the app, it replaces an invalid value by the default, and leaves out the invalid elements of a set. */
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

/** A transform may return an instance of any class, such as a URL. A file has its JSON form, or nothing. */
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

/** The order of a set does not count. */
export function isSameValue({ description }: DescribedField, a: Value | undefined, b: Value | undefined): boolean {
  if (typeof a !== 'object' || typeof b !== 'object') return a === b || Object.is(a, b);
  const textOf = (value: Value): string =>
    description.type === 'set' && Array.isArray(value)
      ? [...elementsByText(value).keys()].sort().join()
      : canonicalText(value);
  return textOf(a) === textOf(b);
}

/** Returns what to store so that the app shows `given`. */
export function inputShowing(field: DescribedField, given: Value): Input {
  const input = checkedInput(field, given);
  // A default need not be a valid input, as in `z.email().default('')`.
  const isDefault = input.issue !== undefined && isSameValue(field, given, shownValue(field, undefined));
  return isDefault ? { value: undefined } : input;
}

function checkedInput(field: DescribedField, given: Value): Input {
  const { name, isConverted } = field.description;
  const advice = (): string => `Give what the app stores, in a column ${JSON.stringify(name + STORED_SUFFIX)}`;
  if (isConverted && !field.hasCode) return { issue: `this member lacks the app's code to convert it. ${advice()}` };
  const input = fieldInput(field, given, 'shown');
  if (input.value === undefined || isConverted || !hasTwoForms(field)) return input;
  const shown = shownValue(field, input.value);
  // Text from which the app makes a date can only be meant as the input.
  if (shown === undefined || valueKindOf(shown) !== valueKindOf(given)) return input;
  if (isSameValue(field, shown, shownValue(field, shown))) return input;
  return { issue: `the app would transform it, and show another value. ${advice()}` };
}

/** Whether importing the shown value restores it. */
export function isRestorable(field: DescribedField, stored: Value | undefined): boolean {
  const shown = shownValue(field, stored);
  if (shown === undefined) return stored === undefined;
  const { value, issue } = inputShowing(field, shown);
  return issue === undefined && isSameValue(field, shown, shownValue(field, value));
}
