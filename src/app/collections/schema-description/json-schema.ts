/**
 * Reads what a validator accepts from its Standard JSON Schema, for arktype and other libraries. JSON Schema drops what it
 * cannot express, so the result is always partial.
 */
import { VALUE_KINDS, type ValueType, type Variant } from '../../../core/schema/description.ts';
import type { Validator } from '../schema/validator.ts';
import { choicesOf, type Findings, NESTING_MAX, unionOf, unknownType } from './findings.ts';

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly anyOf?: readonly JsonSchema[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly exclusiveMinimum?: number;
  readonly exclusiveMaximum?: number;
  readonly minLength?: number;
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
}

type Convert = (options: { target: string; libraryOptions: object }) => JsonSchema;

/** Without these, arktype throws for a date, and for any check that is code. */
const ARKTYPE_OPTIONS = {
  fallback: { date: (): JsonSchema => ({ type: 'date' }), default: ({ base }: { base: JsonSchema }) => base },
};

export function jsonSchemaAccepts({ '~standard': standard }: Validator, findings: Findings): ValueType {
  const { jsonSchema } = standard as { jsonSchema?: { input: Convert; output: Convert } };
  if (jsonSchema === undefined) return unknownType(findings);
  const options = { target: 'draft-07', libraryOptions: standard.vendor === 'arktype' ? ARKTYPE_OPTIONS : {} };
  const input = jsonSchema.input(options);
  findings.isPartial = true;
  findings.isTransformed = JSON.stringify(input) !== JSON.stringify(jsonSchema.output(options));
  return typeOf(input, 0);
}

function typeOf(schema: JsonSchema, depth: number): ValueType {
  if (depth > NESTING_MAX) return 'any';
  if (schema.anyOf !== undefined) return unionOf(schema.anyOf.map((each) => typeOf(each, depth)));
  if (schema.enum !== undefined) return choicesOf(schema.enum);
  if ('const' in schema) return choicesOf([schema.const]);
  const variants = [schema.type].flat().map((name) => variantOf(name, schema, depth));
  return variants.every((variant) => variant !== undefined) ? variants : 'any';
}

function variantOf(name: string | undefined, schema: JsonSchema, depth: number): Variant | undefined {
  const { minimum, maximum, exclusiveMinimum, exclusiveMaximum, minLength, items = {}, required = [] } = schema;
  switch (name) {
    case 'integer':
    case 'number':
      return {
        kind: 'number',
        ...(name === 'integer' && { isInteger: true }),
        ...(minimum !== undefined && { min: minimum }),
        ...(maximum !== undefined && { max: maximum }),
        ...(exclusiveMinimum !== undefined && { above: exclusiveMinimum }),
        ...(exclusiveMaximum !== undefined && { below: exclusiveMaximum }),
      };
    case 'string':
      return { kind: 'string', ...(minLength !== undefined && { min: minLength }) };
    case 'array':
      return { kind: 'array', items: typeOf(items, depth + 1) };
    case 'object': {
      const properties = Object.entries(schema.properties ?? {}).map(([key, inner]) => ({
        name: key,
        accepts: typeOf(inner, depth + 1),
        isRequired: required.includes(key),
      }));
      // Without properties it may stand for a class, such as Uint8Array.
      return properties.length === 0 ? undefined : { kind: 'object', properties };
    }
    default: {
      const kind = VALUE_KINDS.find((each) => each === name);
      return kind && { kind };
    }
  }
}
