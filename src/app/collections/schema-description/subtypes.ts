/**
 * Decides whether every value of one `ValueType` fits another. If in doubt, as with two different patterns, it says no.
 * It ignores NaN, infinities and the length of emoji, on which libraries differ: replacing `0` with `z.number()` breaks no app.
 */
import type { ValueType, Variant } from '../../../core/schema/description.ts';
import { misfitOf } from '../../../core/schema/value-types.ts';

export function isSubtype(inner: ValueType, outer: ValueType): boolean {
  if (outer === 'any') return true;
  if (inner === 'any') return false;
  return inner.every((variant) => {
    const choices = variant.choices ?? (variant.kind === 'boolean' ? [true, false] : undefined);
    if (choices !== undefined) return choices.every((choice) => misfitOf(outer, choice) === undefined);
    return outer.some(
      (other) => other.kind === variant.kind && hasLimitsOf(variant, other) && hasPartsOf(variant, other),
    );
  });
}

function hasLimitsOf(inner: Variant, outer: Variant): boolean {
  const { min = inner.kind === 'number' ? -Infinity : 0, above = -Infinity, max = Infinity, below = Infinity } = inner;
  const patterns = (inner.patterns ?? []).map(({ source, flags }) => `${flags}/${source}`);
  return (
    outer.choices === undefined &&
    (outer.isInteger === undefined || inner.isInteger === true) &&
    (outer.min === undefined || Math.max(min, above) >= outer.min) &&
    (outer.max === undefined || Math.min(max, below) <= outer.max) &&
    (outer.above === undefined || min > outer.above || above >= outer.above) &&
    (outer.below === undefined || max < outer.below || below <= outer.below) &&
    (outer.patterns ?? []).every(({ source, flags }) => patterns.includes(`${flags}/${source}`))
  );
}

/** An app does not write a property that its validator lacks. */
function hasPartsOf(inner: Variant, { items = 'any', properties = [] }: Variant): boolean {
  const hasProperties = properties.every(({ name, accepts, isRequired }) => {
    const own = inner.properties?.find((each) => each.name === name);
    if (own === undefined) return !isRequired;
    return (own.isRequired || !isRequired) && isSubtype(own.accepts, accepts);
  });
  return hasProperties && isSubtype(inner.items ?? 'any', items);
}
