/**
 * Finds the column type of a field before any row exists. Standard Schema has no way to ask for a type, so this tries in
 * turn: the validator's Standard JSON Schema, its outputs for sample values, and its default.
 */
import { inForm } from '../collections/schema/conversion.ts';
import type { Column } from '../collections/schema/definition.ts';
import { readingOf } from '../collections/schema/validation.ts';
import { type ColumnType, jsonText, typeOfValue } from './cells.ts';

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
}

type Converters = Record<'input' | 'output', (options: { readonly target: string }) => JsonSchema>;

const JSON_TYPES: Readonly<Record<string, ColumnType>> = {
  string: 'text',
  boolean: 'boolean',
  integer: 'bigint',
  number: 'float8',
  array: 'jsonb',
  object: 'jsonb',
};

const SAMPLES = ['', 'a', '1', '2030-01-01T00:00:00Z', 0, 1, true, 1n, new Date(2e12), new Uint8Array(1), [], {}];

/** Returns undefined if only a stored value can tell. */
export function typeOfField(column: Column): ColumnType | undefined {
  if (column.type !== 'register') return column.type === 'set' ? 'jsonb' : 'bigint';
  if (column.conversion !== undefined) return typeOfField(inForm('shown', column));
  const declared = new Set(typesIn(jsonSchemaOf(column, 'output') ?? {}));
  if (declared.has('float8')) declared.delete('bigint');
  if (declared.size > 0 && !declared.has(undefined)) return declared.size === 1 ? [...declared][0] : 'jsonb';
  const sampled = new Set(SAMPLES.map((sample) => typeOfValue(readingOf(column, sample)?.output)));
  sampled.delete(undefined);
  if (sampled.size === 1) return [...sampled][0];
  // Only a validator that checks nothing, such as `field<T>()`, accepts all kinds. Its values still have one type.
  const isUnion = sampled.size > 1 && SAMPLES.some((sample) => readingOf(column, sample) === undefined);
  return isUnion ? 'jsonb' : typeOfValue(readingOf(column, undefined)?.output);
}

/**
 * Returns what can be known of a field's validator. If that changes, stored rows may read differently. It goes into the
 * stored signature (collections.ts), so a change here or to `SAMPLES` makes existing mirrors copy all data again.
 */
export const traitsOf = (column: Column): unknown => [
  column.name,
  column.storedName,
  column.type,
  jsonSchemaOf(column, 'input'),
  [undefined, ...SAMPLES].map((sample) => jsonText([readingOf(column, sample)])),
  ...(column.conversion === undefined
    ? []
    : [traitsOf(inForm('stored', column)), traitsOf(inForm('shown', column)), String(column.conversion.toShown)]),
];

function jsonSchemaOf({ schema }: Column, side: keyof Converters): JsonSchema | undefined {
  try {
    return (schema['~standard'] as { jsonSchema?: Converters }).jsonSchema?.[side]({ target: 'draft-2020-12' });
  } catch {
    // JSON Schema cannot describe a date, a bigint or a transform.
    return undefined;
  }
}

/** Lists the type of each alternative but null. Undefined stands for one that the schema does not describe. */
function typesIn(schema: JsonSchema): (ColumnType | undefined)[] {
  const alternatives = schema.anyOf ?? schema.oneOf;
  if (alternatives !== undefined) return alternatives.flatMap(typesIn);
  if (schema.type !== undefined) return [schema.type].flat().flatMap((type) => JSON_TYPES[type] ?? []);
  const values = schema.enum ?? ('const' in schema ? [schema.const] : undefined);
  return values?.flatMap((value) => typeOfValue(value) ?? []) ?? [undefined];
}
