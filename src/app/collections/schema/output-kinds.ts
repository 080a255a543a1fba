/**
 * Finds the kinds of value that a validator can return, and whether it changes them. Standard Schema has no way to ask, and JSON Schema has no dates
 * or bigints, so this reads the structure that zod and valibot expose, and otherwise the Standard JSON Schema.
 *
 * Queries are refused by the answer, so it may have too many kinds but never too few. Trying sample values, as
 * src/app/mirror/field-types.ts does, would miss the text in a union of a number and an email address.
 */
import { conversionOf } from './conversion.ts';
import type { Validator } from './validator.ts';

const KINDS = ['string', 'number', 'bigint', 'boolean', 'date', 'array', 'object'] as const;

export type Kind = (typeof KINDS)[number];

/** Returns undefined for null and undefined. */
export function kindOf(value: unknown): Kind | undefined {
  if (value === null || value === undefined) return undefined;
  if (value instanceof Date) return 'date';
  return Array.isArray(value) ? 'array' : (KINDS.find((kind) => kind === typeof value) ?? 'object');
}

const known = new WeakMap<Validator, ReadonlySet<Kind>>();

/** Returns all kinds if they cannot be known, as for a transform. */
export function outputKindsOf(schema: Validator): ReadonlySet<Kind> {
  const kinds = known.get(schema) ?? new Set(kindsIn(conversionOf(schema)?.shown ?? schema));
  known.set(schema, kinds);
  return kinds;
}

function kindsIn(schema: Validator): readonly Kind[] {
  try {
    const { vendor } = schema['~standard'];
    if (vendor === 'hearsay') return ofOwn(schema);
    if (vendor === 'valibot') return ofValibot(schema as Valibot);
    return '_zod' in schema ? ofZod(schema as Zod) : ofDescribed(schema);
  } catch {
    // The library cannot describe this validator.
    return KINDS;
  }
}

const ofValues = (values: Iterable<unknown>): Kind[] => [...values].flatMap((value) => kindOf(value) ?? []);

/** The libraries and JSON Schema agree on these names. */
function ofName(type: string | undefined): readonly Kind[] | undefined {
  if (type === 'null' || type === 'undefined') return [];
  const kind = type === 'integer' ? 'number' : KINDS.find((each) => each === type);
  return kind && [kind];
}

/** Each of hearsay's validators accepts the sample of every kind that it returns. */
function ofOwn(schema: Validator): readonly Kind[] {
  const samples = ['a', 1, 1n, true, new Date(0), [], {}];
  return ofValues(samples.filter((sample) => 'value' in schema['~standard'].validate(sample)));
}

/** False unless the validator is known to return each value that it accepts unchanged. */
export function keepsInputs(schema: Validator): boolean {
  const { vendor } = schema['~standard'];
  if (vendor === 'hearsay') return true;
  if (vendor === 'valibot') {
    const { type, pipe: [first, ...steps] = [] } = schema as Valibot;
    if (first !== undefined) return steps.every(isCheck) && keepsInputs(first);
    return PRIMITIVES.includes(type) && !('fallback' in schema);
  }
  if (!('_zod' in schema)) return false;
  const { def } = (schema as Zod)['_zod'];
  // `trim` and the like overwrite the value. So may a custom check, and that of a URL.
  const mayChange = ({ check, format }: ZodCheck): boolean =>
    check === 'overwrite' || check === 'custom' || format === 'url';
  const checks = [def, ...(def.checks ?? []).map((each) => each['_zod'].def)];
  return PRIMITIVES.includes(def.type) && def.coerce !== true && !checks.some(mayChange);
}

const PRIMITIVES = ['string', 'number', 'bigint', 'boolean', 'date', 'enum', 'picklist', 'literal'];

const isCheck = ({ kind }: { readonly kind: string }): boolean => kind === 'validation' || kind === 'metadata';

interface ZodCheck {
  readonly check?: string;
  readonly format?: string;
}

/** Which of these properties exist depends on `type`. */
interface Zod extends Validator {
  readonly _zod: {
    readonly values: ReadonlySet<unknown>;
    readonly def: ZodCheck & {
      readonly type: string;
      readonly coerce?: boolean;
      readonly checks?: readonly { readonly _zod: { readonly def: ZodCheck } }[];
      readonly innerType: Validator;
      readonly defaultValue?: unknown;
      readonly options: readonly Validator[];
      readonly out: Validator;
    };
  };
}

function ofZod(schema: Zod): readonly Kind[] {
  const { def, values } = schema['_zod'];
  switch (def.type) {
    case 'optional':
    case 'nonoptional':
    case 'nullable':
    case 'readonly':
    case 'prefault':
    case 'catch':
      return kindsIn(def.innerType);
    case 'default':
      return [...kindsIn(def.innerType), ...ofValues([def.defaultValue])];
    case 'union':
      return def.options.flatMap(kindsIn);
    case 'pipe':
      return kindsIn(def.out);
    case 'enum':
    case 'literal':
      return ofValues(values);
    default:
      return ofName(def.type) ?? ofDescribed(schema);
  }
}

/** Which of these properties exist depends on `type`. */
interface Valibot extends Validator {
  readonly type: string;
  readonly pipe?: readonly [Validator, ...{ readonly kind: string }[]];
  readonly wrapped: Validator;
  readonly options: readonly unknown[];
  readonly literal: unknown;
}

function ofValibot(schema: Valibot): readonly Kind[] {
  if (schema.pipe !== undefined) {
    const [first, ...steps] = schema.pipe;
    return steps.every(isCheck) ? kindsIn(first) : KINDS;
  }
  switch (schema.type) {
    case 'optional':
    case 'nullable':
    case 'nullish':
      return kindsIn(schema.wrapped);
    case 'union':
      return (schema.options as Validator[]).flatMap(kindsIn);
    case 'enum':
    case 'picklist':
      return ofValues(schema.options);
    case 'literal':
      return ofValues([schema.literal]);
    default:
      return ofName(schema.type) ?? KINDS;
  }
}

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly anyOf?: readonly JsonSchema[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
}

interface Described {
  readonly jsonSchema?: { output(options: { target: string; libraryOptions: object }): JsonSchema };
}

/** Without this, arktype throws for a date. */
const ARKTYPE_OPTIONS = { fallback: { date: (): JsonSchema => ({ type: 'date' }) } };

function ofDescribed({ '~standard': standard }: Validator): readonly Kind[] {
  const libraryOptions = standard.vendor === 'arktype' ? ARKTYPE_OPTIONS : {};
  return ofJsonSchema((standard as Described).jsonSchema?.output({ target: 'draft-07', libraryOptions }) ?? {});
}

function ofJsonSchema(schema: JsonSchema): readonly Kind[] {
  if (schema.anyOf !== undefined) return schema.anyOf.flatMap(ofJsonSchema);
  if (schema.enum !== undefined) return ofValues(schema.enum);
  if ('const' in schema) return ofValues([schema.const]);
  return [schema.type].flat().flatMap((type) => ofName(type) ?? KINDS);
}
