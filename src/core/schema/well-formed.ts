/**
 * Checks that a value from a client or a disk is a description (description.ts). Unknown properties are allowed.
 *
 * published.ts leaves out a stored description that fails this check. So a stricter check or a lower `FIELDS_MAX` can
 * hide collections that an earlier release has published.
 */
import { type CollectionDescription, FIELD_TYPES, VALUE_KINDS } from './description.ts';

type Check = (value: unknown) => boolean;

/** Each row write looks through the collections, and through the fields of one. */
export const COLLECTIONS_MAX = 1_000;
export const FIELDS_MAX = 1_000;

const isText: Check = (value) => typeof value === 'string';
const isNumber: Check = (value) => typeof value === 'number';
const isBoolean: Check = (value) => typeof value === 'boolean';
const isMark: Check = (value) => value === undefined || value === true;

const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value);
const oneOf =
  (choices: readonly unknown[]): Check =>
  (value) =>
    choices.includes(value);
const listOf =
  (check: Check, lengthMax = Number.POSITIVE_INFINITY): Check =>
  (value) =>
    Array.isArray(value) && value.length <= lengthMax && value.every(check);
const objectOf =
  (checks: Readonly<Record<string, Check>>): Check =>
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.entries(checks).every(([name, check]) => check((value as Record<string, unknown>)[name]));

function isPattern(value: unknown): boolean {
  const { source, flags } = Object(value) as { source: string; flags: string };
  try {
    return isText(source) && isText(flags) && new RegExp(source, flags) instanceof RegExp;
  } catch {
    return false;
  }
}

const isValueType: Check = (value) => value === 'any' || listOf(isVariant)(value);

const isVariant: Check = objectOf({
  kind: oneOf(VALUE_KINDS),
  choices: optional(listOf((choice) => typeof choice !== 'object')),
  isInteger: isMark,
  isFinite: isMark,
  isInCodePoints: isMark,
  min: optional(isNumber),
  max: optional(isNumber),
  above: optional(isNumber),
  below: optional(isNumber),
  patterns: optional(listOf(isPattern)),
  items: optional(isValueType),
  properties: optional(listOf(objectOf({ name: isText, accepts: isValueType, isRequired: isBoolean }))),
});

const isFieldName: Check = (name) =>
  typeof name === 'string' && name !== 'id' && name !== '__proto__' && !name.startsWith('~');

const isField: Check = objectOf({
  name: isFieldName,
  storedName: isFieldName,
  type: oneOf(FIELD_TYPES),
  accepts: isValueType,
  isPartial: isMark,
  shows: optional(isValueType),
  isConverted: isMark,
  isAlwaysStored: isMark,
  isClearable: isMark,
  isRequired: isMark,
  hasVaryingDefault: isMark,
  reference: optional(objectOf({ collection: isText, onDelete: oneOf(['cascade', 'clear']) })),
});

const hasCollectionShape: Check = objectOf({
  name: (name) => isText(name) && name !== '',
  spaces: optional(isText),
  isUnderAnyPrefix: isMark,
  isStrict: isMark,
  isClosed: isMark,
  isOrdered: isMark,
  trash: optional(objectOf({ retentionMs: (ms) => Number.isSafeInteger(ms) && (ms as number) >= 0 })),
  fields: listOf(isField, FIELDS_MAX),
  uniques: listOf(listOf(isText)),
  documents: listOf(isText),
  files: listOf(isText),
});

export function isCollectionDescription(value: unknown): value is CollectionDescription {
  if (!hasCollectionShape(value)) return false;
  const { fields, uniques } = value as CollectionDescription;
  const names = new Set(fields.map(({ name }) => name));
  return (
    names.size === fields.length && uniques.every((group) => group.length > 0 && group.every((name) => names.has(name)))
  );
}
