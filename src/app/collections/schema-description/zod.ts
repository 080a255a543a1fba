/**
 * Reads what a validator of zod 4 accepts. Its JSON Schema would lose dates, bigints and the flags of patterns.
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
  SAFE_INTEGER,
  unionOf,
  unknownType,
} from './findings.ts';

/** Which of these properties exist depends on `check`. */
interface Check {
  readonly check?: string;
  readonly format: string;
  readonly pattern?: RegExp;
  readonly minimum: number;
  readonly maximum: number;
  readonly length: number;
  readonly value: number;
  readonly inclusive: boolean;
}

/** Which of these properties exist depends on `type`. */
export interface Zod {
  safeParse(value: unknown): { readonly success: boolean };
  readonly _zod: {
    readonly values: ReadonlySet<unknown>;
    readonly def: Check & {
      readonly type: string;
      readonly coerce?: boolean;
      readonly checks?: readonly { readonly _zod: { readonly def: Check } }[];
      readonly innerType: Zod;
      readonly element: Zod;
      readonly in: Zod;
      readonly options: readonly Zod[];
      readonly shape: Readonly<Record<string, Zod>>;
      readonly catchall?: Zod;
    };
  };
}

/** The formats that zod checks with nothing but their pattern. */
const PATTERN_FORMATS = ['regex', 'email', 'uuid', 'guid', 'ulid', 'nanoid', 'date', 'time', 'datetime', 'starts_with'];

export function zodAccepts(schema: Zod, findings: Findings, depth = 0): ValueType {
  const { def } = schema['_zod'];
  const own: Findings = { isPartial: false, isTransformed: false };
  let type = uncheckedType(schema, own, depth);
  // A format such as `z.email()` is its own first check.
  for (const check of [def, ...(def.checks ?? []).map((each) => each['_zod'].def)]) {
    if (check.check === 'overwrite') own.isTransformed = true;
    // A check after `trim()` is not about the stored value.
    else if (check.check !== undefined) type = narrowed(type, own.isTransformed ? undefined : narrowingOf(check), own);
  }
  findings.isPartial ||= own.isPartial;
  findings.isTransformed ||= own.isTransformed;
  return type;
}

function uncheckedType(schema: Zod, findings: Findings, depth: number): ValueType {
  const { def, values } = schema['_zod'];
  if (def.coerce || depth > NESTING_MAX) return unknownType(findings);
  const typeOf = (inner: Zod): ValueType => zodAccepts(inner, findings, depth);
  switch (def.type) {
    case 'string':
      return [{ kind: 'string', isInCodePoints: true }];
    case 'number':
      return [{ kind: 'number', isFinite: true }];
    case 'bigint':
    case 'boolean':
    case 'date':
    case 'null':
      return [{ kind: def.type }];
    case 'any':
    case 'unknown':
      return 'any';
    case 'undefined':
      return [];
    case 'enum':
    case 'literal':
      return choicesOf(values);
    case 'default':
    case 'prefault':
      findings.isTransformed ||= depth > 0;
      return typeOf(def.innerType);
    case 'optional':
    case 'nonoptional':
    case 'readonly':
      return typeOf(def.innerType);
    case 'nullable':
      return orNull(typeOf(def.innerType));
    case 'union':
      return unionOf(def.options.map(typeOf));
    case 'pipe':
      findings.isPartial = true;
      findings.isTransformed = true;
      return typeOf(def.in);
    case 'array':
      return [{ kind: 'array', items: zodAccepts(def.element, findings, depth + 1) }];
    case 'object': {
      findings.isPartial ||= def.catchall !== undefined;
      const properties = Object.entries(def.shape).map(([name, inner]) => ({
        name,
        accepts: zodAccepts(inner, findings, depth + 1),
        isRequired: (inner['_zod'] as { optin?: string }).optin === undefined && !inner.safeParse(undefined).success,
      }));
      return [{ kind: 'object', properties }];
    }
    default:
      return unknownType(findings);
  }
}

function narrowingOf({
  check,
  format,
  pattern,
  minimum,
  maximum,
  length,
  value,
  inclusive,
}: Check): Narrowing | undefined {
  switch (check) {
    case 'min_length':
      return ofLength({ min: minimum });
    case 'max_length':
      return ofLength({ max: maximum });
    case 'length_equals':
      return ofLength({ min: length, max: length });
    case 'greater_than':
      return ofNumber(inclusive ? { min: value } : { above: value });
    case 'less_than':
      return ofNumber(inclusive ? { max: value } : { below: value });
    case 'number_format':
      return format === 'safeint' ? ofNumber(SAFE_INTEGER) : undefined;
    case 'string_format':
      return pattern !== undefined && PATTERN_FORMATS.includes(format) ? ofPattern(pattern) : undefined;
    default:
      return undefined;
  }
}
