/** Generates valid and invalid requests from the schemas of an OpenAPI document. */
import fc from 'fast-check';
import type { JsonSchema } from './contract.ts';

export interface Components {
  readonly schemas: Readonly<Record<string, JsonSchema>>;
  /**
   * Meaningful values by field name, which random generation would not find. They are drawn as often as random ones.
   */
  readonly known?: Readonly<Record<string, readonly unknown[]>>;
}

/** The schema, with its reference resolved if it has one. */
export function resolved(schema: JsonSchema, { schemas }: Components): JsonSchema {
  const { $ref } = schema;
  return typeof $ref === 'string' ? (schemas[$ref.split('/').at(-1) ?? ''] ?? {}) : schema;
}

/** Generates values that match the schema. Free-form strings are short, because only their encoding matters. */
export function valuesOf(given: JsonSchema, components: Components): fc.Arbitrary<unknown> {
  const schema = resolved(given, components);
  const { type, enum: choices, pattern, anyOf } = schema;
  if (Array.isArray(choices)) return fc.constantFrom(...(choices as unknown[]));
  if (Array.isArray(anyOf)) return fc.oneof(...(anyOf as JsonSchema[]).map((each) => valuesOf(each, components)));
  if (Array.isArray(type)) {
    return fc.oneof(...(type as string[]).map((each) => valuesOf({ ...schema, type: each }, components)));
  }
  switch (type) {
    case 'string':
      return typeof pattern === 'string' ? fc.stringMatching(new RegExp(pattern)) : textsOf(schema);
    case 'integer':
      return fc.oneof(integersOf(schema), fc.constantFrom(...boundsOf(schema)));
    case 'number':
      return fc.oneof(fc.integer({ min: 1, max: 1e6 }), fc.double({ noNaN: true, noDefaultInfinity: true }), fc.nat());
    case 'boolean':
      return fc.boolean();
    case 'null':
      return fc.constant(null);
    case 'array':
      return fc.array(valuesOf((schema['items'] ?? {}) as JsonSchema, components), { maxLength: 3 });
    case 'object': {
      const examples = schema['examples'] as unknown[] | undefined;
      const objects = objectsOf(schema, components);
      return examples === undefined ? objects : fc.oneof(fc.constantFrom(...examples), objects);
    }
    default:
      return fc.jsonValue({ maxDepth: 3 });
  }
}

/** Generates values for a field or a parameter. */
export function namedValues(name: string, schema: JsonSchema, components: Components): fc.Arbitrary<unknown> {
  const known = components.known?.[name];
  const values = valuesOf(schema, components);
  return known === undefined ? values : fc.oneof(fc.constantFrom(...known), values);
}

/** Generates values that violate the schema, as far as it constrains them. */
export function othersThan({ type, enum: choices, pattern }: JsonSchema): fc.Arbitrary<unknown> {
  const isOf = (value: unknown): boolean => {
    if (Array.isArray(choices)) return choices.includes(value);
    const types = Array.isArray(type) ? (type as string[]) : type === undefined ? ALL_TYPES : [type as string];
    const isType = types.some((each) => each === typeOf(value) || (each === 'integer' && Number.isInteger(value)));
    return isType && (typeof pattern !== 'string' || new RegExp(pattern).test(String(value)));
  };
  return fc.jsonValue({ maxDepth: 2 }).filter((value) => !isOf(value));
}

const ALL_TYPES = ['string', 'number', 'boolean', 'null', 'array', 'object'];

const typeOf = (value: unknown): string => (value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value);

/** Valid characters from all Unicode planes, including those that URLs and JSON must escape. */
const textsOf = ({ minLength = 0 }: JsonSchema): fc.Arbitrary<string> =>
  fc.oneof(
    fc.constantFrom('a', 'user:1', 'é', '🦊', 'a/b', '.', '..', '~', '%', '?x=1#y', '+ &=', '"', '\0', '__proto__'),
    fc.string({ minLength: minLength as number, maxLength: 12, unit: 'binary' }),
  );

const integersOf = ({ minimum = -1e9, maximum = 1e9 }: JsonSchema): fc.Arbitrary<number> =>
  fc.integer({ min: minimum as number, max: maximum as number });

const boundsOf = ({ minimum = 0, maximum = 1 }: JsonSchema): number[] => [minimum as number, maximum as number];

function objectsOf(schema: JsonSchema, components: Components): fc.Arbitrary<unknown> {
  const properties = schema['properties'] as Readonly<Record<string, JsonSchema>> | undefined;
  if (properties === undefined) return fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 1 }), { maxKeys: 3 });
  const required = (schema['required'] ?? []) as string[];
  const fields = Object.entries(properties).map(([name, each]) => [name, namedValues(name, each, components)] as const);
  return fc.record(Object.fromEntries(fields), { requiredKeys: required });
}
