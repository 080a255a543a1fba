/**
 * The order of values, and the syntax that `orderBy` and the declaration of an index share.
 *
 * Stored indexes have this order with the locale 'binary' (src/app/collections/indexes/keys.ts), so the two must change
 * together. `POSITION` and `RELEVANCE` appear in the cursors that apps keep (page-cursor.ts).
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Shape } from '../schema/column.ts';
import type { Fields } from '../schema/fields.ts';

export type Name<F extends Fields> = (keyof F & string) | 'id';
export type Direction = 'asc' | 'desc';
type Sort<F extends Fields> = Name<F> | readonly [name: Name<F>, direction: Direction];

/** A field, a field with a direction, or a list of those. */
export type OrderBy<F extends Fields> = Sort<F> | readonly Sort<F>[];

export type Sorts = readonly (readonly [name: string, direction: Direction])[];

export type Compare<T> = (a: T, b: T) => number;

/** Among sorts, names the position in the manual order. No field has this name. */
export const POSITION = '~order';

/** Among sorts, names the rank of a row in a search. */
export const RELEVANCE = '~relevance';

/** The locale that sorts text by UTF-16 code unit, as `<` does. */
export const BINARY = 'binary';

export const invalidOption = (text: string): HearsayError => new HearsayError('InvalidOption', text);

export function checkName(definition: Shape, option: string, name: unknown): void {
  if (name !== 'id' && !definition.columns.has(name as string))
    throw invalidOption(`${option} names ${String(name)}, which is not a field of ${definition.name}.`);
}

/** `option` names the input in errors. Throws `InvalidOption`. */
export function sortsOf(definition: Shape, option: string, orderBy: OrderBy<Fields>): Sorts {
  const isOne = !Array.isArray(orderBy) || orderBy[1] === 'asc' || orderBy[1] === 'desc';
  return ((isOne ? [orderBy] : orderBy) as readonly Sort<Fields>[]).map((sort) => {
    const [name, direction] = (Array.isArray(sort) ? sort : [sort, 'asc']) as Sorts[number];
    if (typeof name === 'object') throw invalidOption(`${option} takes fields, or pairs such as ['title', 'desc'].`);
    checkName(definition, option, name);
    if (direction !== 'asc' && direction !== 'desc')
      throw invalidOption(`${option} has a direction other than 'asc' or 'desc'.`);
    return [name, direction];
  });
}

/** Appends what decides ties: the manual order if there is one, and the id. Nothing follows the id, which is unique. */
export function withTies(sorts: Sorts, isOrdered: boolean): Sorts {
  const all: Sorts = [...sorts, ...(isOrdered ? [[POSITION, 'asc'] as const] : []), ['id', 'asc']];
  return all.slice(0, all.findIndex(([name]) => name === 'id') + 1);
}

/** True for the values that sort by code unit in every locale. */
export const isRaw = (name: string): boolean => name === 'id' || name === POSITION;

export const compareRaw = (a: unknown, b: unknown): number =>
  (a as string) < (b as string) ? -1 : (a as string) > (b as string) ? 1 : 0;

/** The kinds of value, in their order. Values of the first kind are ties, and so are those of the last. */
export const RANKS = { absent: 0, number: 1, date: 2, text: 3, other: 4 } as const;

/** Booleans count as numbers. */
export function rankOf(value: unknown): number {
  if (value === undefined || value === null || Number.isNaN(value)) return RANKS.absent;
  if (value instanceof Date) return Number.isNaN(+value) ? RANKS.absent : RANKS.date;
  if (typeof value === 'object') return RANKS.other;
  return typeof value === 'string' ? RANKS.text : RANKS.number;
}

/** Returns the order of all values, with text in the order of `locale`. Throws `InvalidOption`. */
export function orderOfValues(locale: string): Compare<unknown> {
  // The default needs no check, and loading its collator takes milliseconds.
  let compareText = locale === BINARY ? compareRaw : locale === 'en' ? undefined : collatorOf(locale);
  return (a, b) => {
    if (a === b) return 0;
    const rank = rankOf(a);
    if (rank !== rankOf(b)) return rank - rankOf(b);
    if (rank === RANKS.text) return (compareText ??= collatorOf(locale))(a as string, b as string);
    return rank === RANKS.number || rank === RANKS.date ? compareRaw(a, b) : 0;
  };
}

/** `Intl` would replace an unknown locale with that of the device, and devices would then disagree. */
function collatorOf(locale: string): Compare<string> {
  try {
    if (typeof locale === 'string' && Intl.Collator.supportedLocalesOf(locale).length > 0)
      return new Intl.Collator(locale).compare;
  } catch {
    // It is not a language tag.
  }
  throw invalidOption(`Unknown locale ${String(locale)}. Use a language tag such as 'sv', or 'binary'.`);
}
