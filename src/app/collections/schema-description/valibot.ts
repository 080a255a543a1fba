/**
 * Reads what a validator of valibot accepts. It has no JSON Schema without a second package.
 *
 * findings.ts has the rule that the result must follow.
 */
import type { ValueType } from '../../../core/schema/description.ts';
import {
  choicesOf,
  type Findings,
  type Narrowing,
  narrowed,
  NESTING_MAX,
  ofLength,
  ofNumber,
  ofPattern,
  orNull,
  unionOf,
  unknownType,
} from './findings.ts';

interface Step {
  readonly kind: string;
  readonly type: string;
  readonly requirement?: unknown;
}

/** Which of these properties exist depends on `type`. */
export interface Valibot {
  readonly type: string;
  readonly pipe?: readonly [Valibot, ...Step[]];
  readonly fallback?: unknown;
  readonly default?: unknown;
  readonly wrapped: Valibot;
  readonly item: Valibot;
  readonly options: readonly unknown[];
  readonly literal: unknown;
  readonly entries: Readonly<Record<string, Valibot>>;
}

const OPTIONAL_TYPES = ['optional', 'exact_optional', 'nullish'];

export function valibotAccepts(schema: Valibot, findings: Findings, depth = 0): ValueType {
  if ('fallback' in schema || depth > NESTING_MAX) return unknownType(findings);
  if (schema.pipe !== undefined) return pipeAccepts(schema.pipe, findings, depth);
  const typeOf = (inner: Valibot): ValueType => valibotAccepts(inner, findings, depth);
  switch (schema.type) {
    case 'number':
      // The bound excludes NaN.
      return [{ kind: 'number', min: Number.NEGATIVE_INFINITY }];
    case 'string':
    case 'bigint':
    case 'boolean':
    case 'date':
    case 'null':
      return [{ kind: schema.type }];
    case 'any':
    case 'unknown':
      return 'any';
    case 'enum':
    case 'picklist':
      return choicesOf(schema.options);
    case 'literal':
      return choicesOf([schema.literal]);
    case 'optional':
    case 'exact_optional':
      findings.isTransformed ||= depth > 0 && schema.default !== undefined;
      return typeOf(schema.wrapped);
    case 'nullable':
    case 'nullish':
      findings.isTransformed ||= schema.default !== undefined;
      return orNull(typeOf(schema.wrapped));
    case 'union':
    case 'variant':
      return unionOf((schema.options as Valibot[]).map(typeOf));
    case 'array':
      return [{ kind: 'array', items: valibotAccepts(schema.item, findings, depth + 1) }];
    case 'object': {
      const properties = Object.entries(schema.entries).map(([name, inner]) => ({
        name,
        accepts: valibotAccepts(inner, findings, depth + 1),
        isRequired: !OPTIONAL_TYPES.includes(inner.type) && !('fallback' in inner),
      }));
      return [{ kind: 'object', properties }];
    }
    default:
      return unknownType(findings);
  }
}

function pipeAccepts([first, ...steps]: NonNullable<Valibot['pipe']>, findings: Findings, depth: number): ValueType {
  const own: Findings = { isPartial: false, isTransformed: false };
  let type = valibotAccepts(first, own, depth);
  for (const step of steps) {
    if (step.kind === 'metadata') continue;
    // A check after `trim()` is not about the stored value.
    own.isTransformed ||= step.kind !== 'validation';
    type = narrowed(type, own.isTransformed ? undefined : narrowingOf(step), own);
  }
  findings.isPartial ||= own.isPartial;
  findings.isTransformed ||= own.isTransformed;
  return type;
}

function narrowingOf({ type, requirement }: Step): Narrowing | undefined {
  if (requirement instanceof RegExp) return ofPattern(requirement);
  const bound = requirement as number;
  switch (type) {
    case 'non_empty':
      return ofLength({ min: 1 });
    case 'min_length':
      return ofLength({ min: bound });
    case 'max_length':
      return ofLength({ max: bound });
    case 'length':
      return ofLength({ min: bound, max: bound });
    case 'min_value':
      return ofNumber({ min: bound });
    case 'max_value':
      return ofNumber({ max: bound });
    case 'integer':
      return ofNumber({ isInteger: true });
    default:
      return undefined;
  }
}
