/**
 * Shapes of JSON as plain data, in JSON Schema's words (2020-12), as far as this API uses them. One schema of a route is
 * both what its requests are checked by and what /v1/openapi.json tells of it, so the two cannot differ.
 *
 *     object({ name: TEXT, 'expiresMs?': NUMBER })     a field whose name ends in `?` may be missing
 *
 * What is asked is checked to the letter, unknown fields included: a typo is an error and not a default. What is answered
 * may get more fields in a later version, and is not checked here but by the tests.
 */

export type SchemaType = 'string' | 'number' | 'integer' | 'boolean' | 'null' | 'array' | 'object';

export interface Schema {
  /** Named ones stand once in the document, under this name, and are referred to. */
  readonly title?: string;
  readonly description?: string;
  readonly type?: SchemaType | readonly SchemaType[];
  readonly enum?: readonly (string | number | boolean)[];
  readonly pattern?: string;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly examples?: readonly (string | number | object)[];
  readonly default?: string | number | boolean;
  readonly items?: Schema;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  /** Of what is not among `properties`; absent: anything. */
  readonly additionalProperties?: Schema;
  /** Of answers only. */
  readonly anyOf?: readonly Schema[];
}

export const TEXT: Schema = { type: 'string' };
export const NUMBER: Schema = { type: 'number' };
export const COUNT: Schema = { type: 'integer', minimum: 0 };
export const BOOLEAN: Schema = { type: 'boolean' };

/** 32 hexadecimal digits: a node, or a cluster. */
export const ID: Schema = { type: 'string', pattern: '^[0-9a-f]{32}$' };

export const integer = (minimum: number, maximum: number): Schema => ({ type: 'integer', minimum, maximum });

export const oneOf = (...choices: readonly string[]): Schema => ({ type: 'string', enum: choices });

export const list = (items: Schema, limits: Pick<Schema, 'minItems' | 'maxItems'> = {}): Schema => ({
  type: 'array',
  items,
  ...limits,
});

export const orNull = (schema: Schema): Schema => ({ anyOf: [schema, { type: 'null' }] });

/** Any field names, values of one kind. */
export const table = (values: Schema): Schema => ({ type: 'object', additionalProperties: values });

export function object(
  fields: Readonly<Record<string, Schema>>,
  about: Pick<Schema, 'title' | 'description' | 'examples'> = {},
): Schema {
  const properties: Record<string, Schema> = {};
  for (const [name, schema] of Object.entries(fields)) properties[name.replace(/\?$/, '')] = schema;
  const required = Object.keys(fields).filter((name) => !name.endsWith('?'));
  return { ...about, type: 'object', properties, ...(required.length > 0 && { required }) };
}

/**
 * What is wrong with a value that was asked, for people, with `where` as its name; undefined when nothing is. Numbers in
 * a query are to be converted before. An object without `properties` may have any.
 */
export function mismatchOf(schema: Schema, value: unknown, where: string): string | undefined {
  const {
    enum: choices,
    pattern,
    minLength = 0,
    maxLength = Infinity,
    minimum = -Infinity,
    maximum = Infinity,
  } = schema;
  const isFine =
    hasType(schema, value) &&
    (choices === undefined || choices.includes(value as string)) &&
    (typeof value !== 'number' || (value >= minimum && value <= maximum)) &&
    (typeof value !== 'string' ||
      (value.length >= minLength &&
        value.length <= maxLength &&
        (pattern === undefined || regexOf(pattern).test(value))));
  if (!isFine) return `${where} must be ${expected(schema)}${value === undefined ? '' : `, not ${shown(value)}`}`;
  if (Array.isArray(value)) return mismatchOfItems(schema, value, where);
  return typeof value === 'object' && value !== null ? mismatchOfFields(schema, value, where) : undefined;
}

function mismatchOfItems(
  { items, minItems = 0, maxItems = Infinity }: Schema,
  values: readonly unknown[],
  where: string,
) {
  if (values.length < minItems || values.length > maxItems)
    return `${where} must have ${minItems} to ${maxItems} items`;
  if (items === undefined) return undefined;
  for (const value of values) {
    const mismatch = mismatchOf(items, value, `each item of ${where}`);
    if (mismatch !== undefined) return mismatch;
  }
  return undefined;
}

function mismatchOfFields({ properties, required = [] }: Schema, value: object, where: string): string | undefined {
  if (properties === undefined) return undefined;
  const missing = required.find((name) => !Object.hasOwn(value, name));
  if (missing !== undefined) {
    return `${where} needs '${missing}': ${expected(properties[missing] ?? {})}`;
  }
  for (const [name, field] of Object.entries(value)) {
    if (!Object.hasOwn(properties, name)) {
      return `unknown field '${name.slice(0, 80)}' in ${where}; known here: ${Object.keys(properties).join(', ') || 'none'}`;
    }
    const mismatch = mismatchOf(properties[name] ?? {}, field, `'${name}' in ${where}`);
    if (mismatch !== undefined) return mismatch;
  }
  return undefined;
}

function hasType({ type }: Schema, value: unknown): boolean {
  if (type === undefined) return value !== undefined;
  const types = typeof type === 'string' ? [type] : type;
  return types.some((each) => {
    if (each === 'integer') return Number.isSafeInteger(value);
    if (each === 'null') return value === null;
    if (each === 'array') return Array.isArray(value);
    if (each === 'object') return typeof value === 'object' && value !== null && !Array.isArray(value);
    return typeof value === each;
  });
}

const TYPE_WORDS: Readonly<Record<SchemaType, string>> = {
  string: 'text',
  number: 'a number',
  integer: 'a whole number',
  boolean: 'true or false',
  null: 'null',
  array: 'a list',
  object: 'an object',
};

/** What a schema asks for, in words. */
function expected({
  type,
  enum: choices,
  pattern,
  minimum,
  maximum,
  minLength,
  maxLength,
  description,
}: Schema): string {
  if (choices !== undefined) return `one of ${choices.join(', ')}`;
  if (pattern !== undefined) return description ?? `text like ${pattern}`;
  if (maxLength !== undefined) return `text of ${minLength ?? 0} to ${maxLength} characters`;
  const types = type === undefined ? [] : typeof type === 'string' ? [type] : type;
  const words = types.map((each) => TYPE_WORDS[each]).join(' or ') || 'any JSON';
  if (minimum === undefined) return words;
  return maximum === undefined ? `${words} from ${minimum}` : `${words} from ${minimum} to ${maximum}`;
}

function shown(value: unknown): string {
  const text = typeof value === 'string' ? `'${value.slice(0, 80)}'` : (JSON.stringify(value) ?? '');
  return text.length > 82 ? `${text.slice(0, 80)}…` : text;
}

/** Those of the routes, which are constants: some dozen. */
const REGEXES = new Map<string, RegExp>();

function regexOf(pattern: string): RegExp {
  let regex = REGEXES.get(pattern);
  if (regex === undefined) REGEXES.set(pattern, (regex = new RegExp(pattern, 'u')));
  return regex;
}
