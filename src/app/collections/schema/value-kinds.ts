/** Finds out what a field can never show, so that a filter which cannot match is an error instead of an empty list. */
import type { Column } from './column.ts';
import { isPlain, isSame } from './equality.ts';
import { Filter } from '../queries/filter.ts';
import { type Kind, kindOf, outputKindsOf } from './output-kinds.ts';
import { invalidOption, rankOf, RANKS } from '../queries/sorting.ts';
import { isValid, readingOf } from './validation.ts';

/** False if the field, or each element of a set, is known to show no value of the kind of `example`. */
function mayShow(column: Column, example: unknown): boolean {
  const kind = kindOf(example);
  if (kind === undefined || outputKindsOf(column.schema).has(kind)) return true;
  // A fallback in plain JavaScript can have any type, and a library may count a date as an object.
  return [example, undefined].some((input) => kindOf(readingOf(column, input)?.output) === kind);
}

/** True if the field is known to show no value of the kind of `example`. */
export const cannotHold = (column: Column, example: unknown): boolean =>
  column.type === 'set' || !mayShow(column, example);

/** False if a search can find nothing in the field. */
export const mayHaveText = (column: Column): boolean => mayShow(column, '') || mayShow(column, []);

/** Throws `InvalidOption` for a value of `where` that is of the wrong kind, such as '1' for a number. */
export function checkMatch(column: Column, match: unknown): void {
  const wrong = wrongValueIn(column, match);
  if (wrong !== undefined) throw wrongKind(`where.${column.name}`, column, wrong);
}

/** Like `checkMatch`, for a bound of `range`. Numbers, bigints and booleans compare with each other. */
export function checkBound(column: Column, bound: unknown): void {
  const comparable = rankOf(bound) === RANKS.number ? [0, 0n, false] : [bound];
  if (!comparable.some((each) => mayShow(column, each))) throw wrongKind(`range.${column.name}`, column, bound);
}

function wrongValueIn(column: Column, match: unknown): unknown {
  if (!(match instanceof Filter)) {
    if (column.type === 'set') return wrongElementIn(column, match as unknown[]);
    return mayShow(column, match) ? undefined : match;
  }
  const { operator, operand } = match as Filter;
  if (operator === 'not') return wrongValueIn(column, operand);
  if (operator === 'has' && column.type === 'set') return wrongElementIn(column, operand as unknown[]);
  if (operator !== 'oneOf') return undefined;
  // A list such as [1, '1'] finds the right rows.
  const choices = operand as unknown[];
  const hasRightChoice = choices.some((choice) => wrongValueIn(column, choice) === undefined);
  return hasRightChoice || choices.length === 0 ? undefined : wrongValueIn(column, choices[0]);
}

const wrongElementIn = (column: Column, elements: readonly unknown[]): unknown =>
  elements.map((each) => wrongValueIn({ ...column, type: 'register' }, each)).find((wrong) => wrong !== undefined);

function wrongKind(option: string, { schema }: Column, value: unknown): Error {
  const kinds = [...outputKindsOf(schema)].join(' or ') || 'null';
  return invalidOption(
    `${option} has a value of the type ${kindOf(value) as Kind}, but the field has the type ${kinds}. Convert the value.`,
  );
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
