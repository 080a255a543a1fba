/**
 * What the readers of zod, valibot and JSON Schema have in common. Each turns a validator into a `ValueType`.
 *
 * The result becomes part of a description, which is a stored format. It must accept every value that the validator
 * accepts (src/core/schema/description.ts). So a reader leaves out a check that it cannot express exactly, and sets
 * `isPartial`.
 */
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { ValueKind, ValueType, Variant } from '../../../core/schema/description.ts';
import { valueKindOf } from '../../../core/schema/value-types.ts';

/** What a reader has met besides the type. It sets these as it goes. */
export interface Findings {
  /** A check that a `ValueType` cannot express. */
  isPartial: boolean;
  /** A step that changes the value. */
  isTransformed: boolean;
}

/** Deeper arrays and objects count as any value. This ends recursive validators, and keeps a description storable. */
export const NESTING_MAX = 4;

/** Returns the type of a validator about which nothing is known. */
export function unknownType(findings: Findings): ValueType {
  findings.isPartial = true;
  findings.isTransformed = true;
  return 'any';
}

export const unionOf = (types: readonly ValueType[]): ValueType =>
  types.includes('any') ? 'any' : (types as readonly (readonly Variant[])[]).flat();

export const orNull = (type: ValueType): ValueType => unionOf([type, [{ kind: 'null' }]]);

export function choicesOf(values: Iterable<unknown>): Variant[] {
  const all = [...values].filter((value) => value !== undefined && typeof value !== 'symbol') as Value[];
  return [...new Set<ValueKind>(all.map(valueKindOf))].map((kind) => {
    const choices = all.filter((value) => valueKindOf(value) === kind && typeof value !== 'object') as string[];
    return choices.length === 0 ? { kind } : { kind, choices };
  });
}

export type Limit = Pick<Variant, 'isInteger' | 'min' | 'max' | 'above' | 'below' | 'patterns'>;

export const SAFE_INTEGER: Limit = { isInteger: true, min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER };

/** A check, and the kinds for which `limit` expresses it. */
export interface Narrowing {
  readonly kinds: readonly ValueKind[];
  readonly limit: Limit;
}

export const ofNumber = (limit: Limit): Narrowing => ({ kinds: ['number'], limit });
export const ofLength = (limit: Limit): Narrowing => ({ kinds: ['string', 'array'], limit });
export const ofPattern = ({ source, flags }: RegExp): Narrowing => ({
  kinds: ['string'],
  limit: { patterns: [{ source, flags }] },
});

/** Adds a check to a type. `narrowing` is undefined for a check that cannot be expressed. */
export function narrowed(type: ValueType, narrowing: Narrowing | undefined, findings: Findings): ValueType {
  if (narrowing !== undefined && type !== 'any' && type.every(({ kind }) => narrowing.kinds.includes(kind)))
    return type.map((variant) => limited(variant, narrowing.limit));
  findings.isPartial = true;
  return type;
}

const limited = (variant: Variant, { isInteger, min, max, above, below, patterns }: Limit): Variant => ({
  ...variant,
  ...(isInteger && { isInteger }),
  ...(min !== undefined && { min: Math.max(min, variant.min ?? min) }),
  ...(above !== undefined && { above: Math.max(above, variant.above ?? above) }),
  ...(max !== undefined && { max: Math.min(max, variant.max ?? max) }),
  ...(below !== undefined && { below: Math.min(below, variant.below ?? below) }),
  ...(patterns && { patterns: [...(variant.patterns ?? []), ...patterns] }),
});
