/**
 * The subset of JSON Schema (2020-12) that this API uses. A route's schema both validates its requests and appears in
 * /v1/openapi.json, so the two cannot differ.
 *
 *     object({ name: TEXT, 'expiresMs?': NUMBER })     a field whose name ends in `?` is optional
 *
 * Requests are validated strictly: an unknown field is an error, so a typo cannot silently select a default. Responses
 * may gain fields in later versions, and only the tests validate them.
 */

export type SchemaType = 'string' | 'number' | 'integer' | 'boolean' | 'null' | 'array' | 'object';

export interface Schema {
  /** A schema with a title is defined once in the OpenAPI document and referenced by that name. */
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
  /** The schema of fields that are not in `properties`. If absent, they may have any value. */
  readonly additionalProperties?: Schema;
  /**
   * `mismatchOf` ignores it. If a request has such a field, as with `orNull`, the route must check the value itself.
   */
  readonly anyOf?: readonly Schema[];
}

export const TEXT: Schema = { type: 'string' };
export const NUMBER: Schema = { type: 'number' };
export const COUNT: Schema = { type: 'integer', minimum: 0 };
export const BOOLEAN: Schema = { type: 'boolean' };

/** A node or cluster id: 32 hexadecimal digits. */
export const ID: Schema = { type: 'string', pattern: '^[0-9a-f]{32}$' };

export const integer = (minimum: number, maximum: number): Schema => ({ type: 'integer', minimum, maximum });

export const oneOf = (...choices: readonly string[]): Schema => ({ type: 'string', enum: choices });

export const list = (items: Schema, limits: Pick<Schema, 'minItems' | 'maxItems'> = {}): Schema => ({
  type: 'array',
  items,
  ...limits,
});

export const orNull = (schema: Schema): Schema => ({ anyOf: [schema, { type: 'null' }] });

/** An object with arbitrary field names and values of one schema. */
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
 * Validates a value. Returns a description of the mismatch that calls the value `where`, or undefined if it is valid.
 * The caller must convert query numbers first. An object schema without `properties` accepts any fields.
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
  const isValid =
    hasType(schema, value) &&
    (choices === undefined || choices.includes(value as string)) &&
    (typeof value !== 'number' || (value >= minimum && value <= maximum)) &&
    (typeof value !== 'string' ||
      (value.length >= minLength &&
        value.length <= maxLength &&
        (pattern === undefined || regexOf(pattern).test(value))));
  if (!isValid) return `${where} must be ${expected(schema)}${value === undefined ? '' : `, not ${shown(value)}`}`;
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
      return `unknown field '${name.slice(0, 80)}' in ${where}. Allowed fields: ${Object.keys(properties).join(', ') || 'none'}`;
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

/** Describes in words what a schema accepts. */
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
  if (pattern !== undefined) return description ?? `text that matches ${pattern}`;
  if (maxLength !== undefined) return `text of ${minLength ?? 0} to ${maxLength} characters`;
  const types = type === undefined ? [] : typeof type === 'string' ? [type] : type;
  const words = types.map((each) => TYPE_WORDS[each]).join(' or ') || 'any JSON';
  if (minimum === undefined) return words;
  return maximum === undefined ? `${words} of at least ${minimum}` : `${words} from ${minimum} to ${maximum}`;
}

function shown(value: unknown): string {
  const text = typeof value === 'string' ? `'${value.slice(0, 80)}'` : (JSON.stringify(value) ?? '');
  return text.length > 82 ? `${text.slice(0, 80)}…` : text;
}

/** Compiled patterns. The routes have only about a dozen, all constant. */
const REGEXES = new Map<string, RegExp>();

function regexOf(pattern: string): RegExp {
  let regex = REGEXES.get(pattern);
  if (regex === undefined) REGEXES.set(pattern, (regex = new RegExp(pattern, 'u')));
  return regex;
}

export const DEVICE_NAME: Schema = { type: 'string', description: 'The name in the invitation of a device.' };
