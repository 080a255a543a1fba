/**
 * Turns `where` and `range` into conditions that each test one field, and that tell an index where to look.
 *
 * What could only give a wrong list throws instead, such as an array that was meant as "one of".
 */
import type { Column, Shape } from '../schema/column.ts';
import { isPlain, isSame, keyOf } from '../schema/equality.ts';
import { schemaOf } from '../schema/fields.ts';
import { Filter } from './filter.ts';
import { checkName, type Compare, compareRaw, invalidOption, isRaw, rankOf, RANKS } from './sorting.ts';
import { cannotHold, checkBound, isMisused } from '../schema/value-kinds.ts';

/** A bound that is undefined throws `InvalidOption`. To skip one, pass `anything()`. */
export interface Range<T = unknown> {
  readonly gt?: T | Filter<'anything'>;
  readonly gte?: T | Filter<'anything'>;
  readonly lt?: T | Filter<'anything'>;
  readonly lte?: T | Filter<'anything'>;
}

export interface Condition {
  readonly name: string;
  readonly test: (value: unknown) => boolean;
  /**
   * A matching row has one of these values. For a set they are elements, and undefined stands for the empty set. The test of a set
   * then gives the same answer for just that element.
   */
  readonly values?: readonly unknown[] | undefined;
  readonly bound?: { readonly operator: keyof Range | 'startsWith'; readonly value: unknown };
}

export const meetsAll = (conditions: readonly Condition[], row: { readonly [name: string]: unknown }): boolean =>
  conditions.every(({ name, test }) => test(row[name]));

const ID_COLUMN: Column = {
  name: 'id',
  storedName: 'id',
  type: 'register',
  schema: schemaOf((value) => (typeof value === 'string' ? { value } : { issues: [{ message: 'expected text' }] })),
};

/** The elements of an array, which have no validator of their own. */
const ANY_ELEMENT = schemaOf((value) => ({ value }));

/** `option` names the input in errors. Throws `InvalidOption`. */
export function columnIn(definition: Shape, option: string, name: string): Column {
  checkName(definition, option, name);
  return definition.columns.get(name) ?? ID_COLUMN;
}

/** Such a value is mostly a variable that is not set, and to skip it would show other people's rows. */
export const undefinedFilter = (option: string, advice = ''): Error =>
  invalidOption(
    `${option} is undefined. To skip this filter, pass anything(), as in \`value ?? anything()\`.${advice}`,
  );

// ---------------------------------------------------------------- where

/** Returns the conditions of one field of `where`. Undefined matches only itself. Throws `InvalidOption`. */
export function conditionsOf(column: Column, match: unknown): Condition[] {
  if (!(match instanceof Filter)) return column.type === 'set' ? sameSet(column, match) : [equalTo(column, match)];
  const { name } = column;
  const { operator, operand } = match as Filter;
  switch (operator) {
    case 'anything':
      return [];
    case 'oneOf':
      return [anyOf(column, operand as unknown[])];
    case 'not': {
      const { test } = conditionOf(column, operand);
      return [{ name, test: (shown) => !test(shown) }];
    }
    case 'isEmpty':
      return [empty(column)];
    case 'startsWith': {
      if (cannotHold(column, '')) throw unsupported(column, 'is not text, which startsWith() needs.');
      const test = (shown: unknown): boolean => typeof shown === 'string' && shown.startsWith(operand as string);
      return [{ name, test, bound: { operator, value: operand } }];
    }
    case 'has':
      if (column.type !== 'set' && isMisused(column, operand as unknown[]))
        throw unsupported(column, 'is not a set or an array, which has() needs.');
      return (operand as unknown[]).map((each) => withElement(column, each));
  }
}

function conditionOf(column: Column, match: unknown): Condition {
  const all = conditionsOf(column, match);
  return all.length === 1 ? all[0]! : { name: column.name, test: (shown) => all.every(({ test }) => test(shown)) };
}

function equalTo(column: Column, value: unknown): Condition {
  if (typeof value === 'function' || typeof value === 'symbol' || value instanceof RegExp)
    throw unsupported(column, 'takes a value or a filter. For any other test, pass a function as where.');
  if (hasFilter(value)) throw unsupported(column, 'has a filter inside a value. For that, pass a function as where.');
  if (isMisused(column, value))
    throw unsupported(column, 'cannot match this value. Use oneOf([a, b]), not(a), has(a, b), or the option range.');
  return { ...equality(column, value), values: [value] };
}

const hasFilter = (value: unknown): boolean =>
  value instanceof Filter || ((isPlain(value) || Array.isArray(value)) && Object.values(value).some(hasFilter));

/** Compares with any value, and never throws. The order of a set's elements does not matter. */
export function equality({ name, type }: Column, value: unknown): Condition {
  if (type !== 'set' || !Array.isArray(value)) return { name, test: (shown) => isSame(shown, value) };
  const keys = new Set(value.map((each) => keyOf(each)));
  const test = (shown: unknown): boolean =>
    Array.isArray(shown) && shown.length === keys.size && shown.every((each) => keys.has(keyOf(each)));
  return { name, test };
}

/** A long list of values is looked up, so that testing a row does not take longer with each value. */
function anyOf(column: Column, matches: readonly unknown[]): Condition {
  const choices = matches.map((match) => conditionOf(column, match));
  const isListed = (match: unknown): boolean => column.type !== 'set' && !(match instanceof Filter);
  const keys = new Set(matches.filter(isListed).map((match) => keyOf(match)));
  const others = choices.filter((_, at) => !isListed(matches[at]));
  return {
    name: column.name,
    test: (shown) => (keys.size > 0 && keys.has(keyOf(shown))) || others.some(({ test }) => test(shown)),
    values: choices.every(({ values }) => values) ? choices.flatMap(({ values }) => values!) : undefined,
  };
}

const empty = ({ name, type }: Column): Condition => ({
  name,
  test: (shown) =>
    shown === undefined || shown === null || shown === '' || (Array.isArray(shown) && shown.length === 0),
  values: type === 'set' ? [undefined] : [undefined, '', []],
});

function withElement(column: Column, match: unknown): Condition {
  const isSet = column.type === 'set';
  const { name, test, values } = conditionOf(
    { ...column, type: 'register', schema: isSet ? column.schema : ANY_ELEMENT },
    match,
  );
  return { name, test: (shown) => Array.isArray(shown) && shown.some(test), values: isSet ? values : undefined };
}

/** The second condition lets an index find the rows. */
function sameSet(column: Column, elements: unknown): Condition[] {
  if (!Array.isArray(elements) || hasFilter(elements))
    throw unsupported(column, 'is a set. Use has() for an element, isEmpty(), or an array of all its elements.');
  return elements.length === 0 ? [empty(column)] : [equality(column, elements), withElement(column, elements[0])];
}

const unsupported = ({ name }: Column, text: string): Error => invalidOption(`where.${name} ${text}`);

// ---------------------------------------------------------------- range

const IS_INSIDE: Readonly<Record<string, (order: number) => boolean>> = {
  gt: (order) => order > 0,
  gte: (order) => order >= 0,
  lt: (order) => order < 0,
  lte: (order) => order <= 0,
};

const isAnything = (value: unknown): boolean => value instanceof Filter && value.operator === 'anything';

/** Throws `InvalidOption`. */
export function boundsOf(definition: Shape, range: object, compareValues: Compare<unknown>): Condition[] {
  if (typeof range !== 'object') throw invalidOption('range must be an object, such as { rank: { gte: 1 } }.');
  return Object.entries(range).flatMap(([name, bounds]: [string, unknown]) => {
    const column = columnIn(definition, 'range', name);
    if (bounds === undefined) throw undefinedFilter(`range.${name}`);
    if (isAnything(bounds)) return [];
    const malformed = (): Error => invalidOption(`range.${name} must be an object with gt, gte, lt or lte.`);
    if (typeof bounds !== 'object' || bounds === null || bounds instanceof Date || bounds instanceof Filter)
      throw malformed();
    const compare = isRaw(name) ? compareRaw : compareValues;
    return Object.entries(bounds).flatMap(([operator, value]: [string, unknown]): Condition[] => {
      if (!Object.hasOwn(IS_INSIDE, operator)) throw malformed();
      if (value === undefined) throw undefinedFilter(`range.${name}.${operator}`);
      if (isAnything(value)) return [];
      if (column.type === 'set')
        throw invalidOption(`range.${name} is a set, which has no order. Use where with has().`);
      const rank = rankOf(value);
      if (rank === RANKS.absent || rank === RANKS.other || typeof value === 'function' || typeof value === 'symbol')
        throw invalidOption(`range.${name}.${operator} must be a number, a boolean, a date or text.`);
      checkBound(column, value);
      const isInside = IS_INSIDE[operator]!;
      const test = (shown: unknown): boolean => rankOf(shown) === rank && isInside(compare(shown, value));
      return [{ name, test, bound: { operator: operator as keyof Range, value } }];
    });
  });
}
