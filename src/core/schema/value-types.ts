/** Checks a value against the `ValueType` of a description, and names such a type for people. */
import type { Value } from '../../../crdts/encoding/value.ts';
import type { ValueKind, ValueType, Variant } from './description.ts';

const KIND_NAMES: Readonly<Record<ValueKind, string>> = {
  string: 'text',
  number: 'a number',
  bigint: 'a bigint',
  boolean: 'true or false',
  date: 'a date',
  bytes: 'bytes',
  array: 'an array',
  object: 'an object',
  null: 'null',
};

/** The most choices that a message lists. */
const NAMED_CHOICES_MAX = 12;

export function valueKindOf(value: Value): ValueKind {
  if (value === null) return 'null';
  if (value instanceof Date) return 'date';
  if (value instanceof Uint8Array) return 'bytes';
  return Array.isArray(value) ? 'array' : (typeof value as ValueKind);
}

/** Whether some value of this kind may fit. */
export const hasKind = (type: ValueType, kind: ValueKind): boolean =>
  type === 'any' || type.some((variant) => variant.kind === kind);

/** Returns why the value does not fit, such as "expected a date". Returns undefined if it fits. */
export function misfitOf(type: ValueType, value: Value): string | undefined {
  if (type === 'any') return undefined;
  const kind = valueKindOf(value);
  let firstMisfit: string | undefined;
  for (const variant of type) {
    if (variant.kind !== kind || !fitsLimits(variant, value)) continue;
    const misfit = kind === 'array' || kind === 'object' ? misfitOfParts(variant, value) : undefined;
    if (misfit === undefined) return undefined;
    firstMisfit ??= misfit;
  }
  return firstMisfit ?? `expected ${nameOfType(type)}`;
}

function fitsLimits(variant: Variant, value: Value): boolean {
  const { choices, isInteger, min, max, above, below, patterns = [] } = variant;
  if (choices !== undefined && !choices.includes(value as string)) return false;
  if (isInteger && !Number.isInteger(value)) return false;
  if (variant.isFinite && !Number.isFinite(value)) return false;
  const size = typeof value === 'string' ? lengthOf(variant, value) : Array.isArray(value) ? value.length : value;
  if (typeof size !== 'number') return true;
  if (min !== undefined && !(size >= min)) return false;
  if (max !== undefined && !(size <= max)) return false;
  if (above !== undefined && !(size > above)) return false;
  if (below !== undefined && !(size < below)) return false;
  return typeof value !== 'string' || patterns.every(({ source, flags }) => new RegExp(source, flags).test(value));
}

const lengthOf = ({ isInCodePoints }: Variant, text: string): number =>
  isInCodePoints ? text.replace(/[\udc00-\udfff]/g, '').length : text.length;

function misfitOfParts({ kind, items = 'any', properties = [] }: Variant, value: Value): string | undefined {
  for (const [index, item] of kind === 'array' ? (value as readonly Value[]).entries() : []) {
    const misfit = misfitOf(items, item);
    if (misfit !== undefined) return `${index}: ${misfit}`;
  }
  for (const { name, accepts, isRequired } of kind === 'object' ? properties : []) {
    const part = Object.hasOwn(value as object, name) ? (value as Record<string, Value>)[name] : undefined;
    if (part === undefined && isRequired) return `${name}: a value is required`;
    const misfit = part === undefined ? undefined : misfitOf(accepts, part);
    if (misfit !== undefined) return `${name}: ${misfit}`;
  }
  return undefined;
}

/** For example "a whole number (at least 0) or null". */
export const nameOfType = (type: ValueType): string =>
  type === 'any' ? 'any value' : [...new Set(type.map(nameOfVariant))].join(' or ') || 'no value';

function nameOfVariant({ kind, choices, isInteger, min, max, above, below, patterns }: Variant): string {
  if (choices !== undefined) {
    const named = choices.slice(0, NAMED_CHOICES_MAX).map((each) => (kind === 'string' ? JSON.stringify(each) : each));
    return named.join(' or ') + (choices.length > named.length ? ' or …' : '');
  }
  const unit = kind === 'number' ? '' : 'length ';
  const bounds = Object.entries({ 'at least': min, 'at most': max, above, below });
  const limits = bounds
    .filter(([, bound]) => bound !== undefined && Math.abs(bound) < Number.MAX_SAFE_INTEGER)
    .map(([word, bound]) => `${unit}${word} ${bound}`);
  if (patterns !== undefined) limits.push("in the validator's format");
  const name = isInteger ? 'a whole number' : KIND_NAMES[kind];
  return limits.length === 0 ? name : `${name} (${limits.join(', ')})`;
}
