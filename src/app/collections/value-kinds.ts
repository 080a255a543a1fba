/** Finds out what a field can never show, so that a filter which cannot match is an error instead of an empty list. */
import type { Column } from './column.ts';
import { isPlain, isSame } from './equality.ts';
import { isValid, readingOf } from './validation.ts';
import type { Validator } from './validator.ts';

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly anyOf?: readonly JsonSchema[];
}

/** Standard JSON Schema, which zod and arktype implement. It throws for a transform, or a type that JSON lacks. */
interface Described {
  readonly jsonSchema?: { output(options: { target: string }): JsonSchema };
}

/** Undefined stands for any type. */
function typesIn({ type, anyOf }: JsonSchema): (string | undefined)[] {
  return anyOf?.flatMap(typesIn) ?? [type].flat().map((each) => (each === 'integer' ? 'number' : each));
}

const known = new WeakMap<Validator, readonly (string | undefined)[]>();

function typesOf(schema: Validator): readonly (string | undefined)[] {
  try {
    if (!known.has(schema))
      known.set(schema, typesIn((schema['~standard'] as Described).jsonSchema?.output({ target: 'draft-07' }) ?? {}));
  } catch {
    known.set(schema, [undefined]);
  }
  return known.get(schema)!;
}

/** True if the field is known to show no value of the type of `example`. */
export function cannotHold(column: Column, example: unknown): boolean {
  const standard = column.schema['~standard'];
  if (column.type === 'set') return true;
  if (standard.vendor === 'hearsay') return !isValid(column, example);
  const types = typesOf(column.schema);
  return !types.includes(undefined) && !types.includes(Array.isArray(example) ? 'array' : typeof example);
}

/** True for a value that was probably meant as an element of an array, as a list of choices, or as an operator such as `{ gt: 1 }`. */
export function isMisused(column: Column, value: unknown): boolean {
  if (typeof value !== 'object') return value !== undefined && cannotHold(column, value) && !cannotHold(column, []);
  if (!Array.isArray(value) && !(value instanceof Set) && !isPlain(value)) return false;
  if (cannotHold(column, value)) return true;
  if (isValid(column, value)) return false;
  // It may be the output of a transform, unless the field shows one of its parts as it is.
  const parts = isPlain(value) ? Object.values(value) : [...(value as Iterable<unknown>)];
  return parts
    .flat()
    .some((part) => part !== undefined && part !== null && isSame(readingOf(column, part)?.output, part));
}
