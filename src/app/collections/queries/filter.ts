/** The filters that `where` takes besides plain values. conditions.ts gives them their meaning. */
import { Opaque } from '../../../../crdts/handles/opaque.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';

type Operator = 'oneOf' | 'not' | 'anything' | 'isEmpty' | 'startsWith' | 'has';

/** The result of `oneOf`, `not`, `anything`, `isEmpty`, `startsWith` or `has`. It is a class, so that no stored value can pass for one. */
export class Filter<Name extends Operator = Operator, Operand = unknown> extends Opaque {
  readonly operator: Name;
  readonly #operand: Operand;

  /** Internal. */
  constructor(operator: Name, operand: Operand) {
    super();
    this.operator = operator;
    this.#operand = operand;
  }

  get operand(): Operand {
    return this.#operand;
  }
}

/** A value that a field of the type `T` must equal, or a filter that suits the field. */
export type Match<T> =
  | T
  | Filter<'oneOf', readonly Match<T>[]>
  | Filter<'not', Match<T>>
  | Filter<'anything', undefined>
  | Filter<'isEmpty', undefined>
  | (T extends string ? Filter<'startsWith', string> : never)
  | (T extends readonly (infer Element)[] ? Filter<'has', readonly Match<Element>[]> : never);

function check(isValid: boolean, text: string): void {
  if (!isValid) throw new HearsayError('InvalidOption', text);
}

/** Matches if any of the values or filters does. An empty list matches no row. Throws `InvalidOption`. */
export function oneOf<const T>(matches: readonly T[] | ReadonlySet<T>): Filter<'oneOf', readonly T[]> {
  check(Array.isArray(matches) || matches instanceof Set, "oneOf() takes an array or a Set, as in oneOf(['a', 'b']).");
  return new Filter('oneOf', [...matches]);
}

/** Matches if the value or filter does not, so also if the field has no value. Throws `InvalidOption`. */
export function not<const T>(match: T): Filter<'not', T> {
  check(match !== undefined, 'not() takes a value or a filter. For rows that have a value, use not(isEmpty()).');
  check(arguments.length === 1, 'not() takes one value or filter. For several, use not(oneOf([…])).');
  return new Filter('not', match);
}

/** Matches every row. It makes a filter or a bound optional, as in `{ owner: chosen ?? anything() }`. */
export const anything = (): Filter<'anything', undefined> => new Filter('anything', undefined);

/** Matches undefined, null, empty text, and an empty set or array. Throws `InvalidOption`. */
export function isEmpty(): Filter<'isEmpty', undefined> {
  check(arguments.length === 0, 'isEmpty() takes no argument. For the opposite, use not(isEmpty()).');
  return new Filter('isEmpty', undefined);
}

/** Matches text that starts with exactly these characters, in the same case. Throws `InvalidOption`. */
export function startsWith(prefix: string): Filter<'startsWith', string> {
  check(typeof prefix === 'string', 'startsWith() takes text.');
  return new Filter('startsWith', prefix);
}

/** Matches a set or an array that has an element for each of these values or filters. Throws `InvalidOption`. */
export function has<const T extends readonly unknown[]>(...elements: T): Filter<'has', T> {
  check(elements.length > 0 && !elements.includes(undefined), 'has() takes one or more elements.');
  return new Filter('has', elements);
}
