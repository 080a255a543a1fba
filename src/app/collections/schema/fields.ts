/** The fields of a collection's schema, and the types of rows that follow from them. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { isId } from '../../../../crdts/rows/row-layout.ts';
import type { Storable, Value } from '../../../../crdts/encoding/value.ts';
import type { Parts } from './equality.ts';
import type { InputOf, OutputOf, Validator, ValidationResult } from './validator.ts';

export interface CounterField {
  readonly kind: 'counter';
}

export interface StockField {
  readonly kind: 'stock';
}

export interface SetField<In = unknown, Out = In> {
  readonly kind: 'set';
  readonly element: Validator<In, Out>;
}

export interface RenamedField<Inner extends PlainField = PlainField> {
  readonly kind: 'renamed';
  readonly storedName: string;
  readonly field: Inner;
}

export interface UniqueField<Inner extends Validator | string | number = Validator | string | number> {
  readonly kind: 'unique';
  readonly field: Inner;
}

export interface ReferenceOptions {
  /** What the delete of the referenced row does: `cascade` deletes this row too, and `clear` empties this field. */
  readonly onDelete: 'cascade' | 'clear';
  /** Whether the field may be empty. Default: true for `clear` and for a reference to `'self'`. */
  readonly isOptional?: boolean | undefined;
}

/** The result of `defineCollection`, whose file imports this one. */
type Referenced = { readonly name: string; readonly fields: Fields };

export interface ReferenceField<In = unknown, Out = In> extends Validator<In, Out> {
  readonly parent: Referenced | 'self';
  readonly onDelete: ReferenceOptions['onDelete'];
}

export interface ClearableField extends Validator {
  readonly clearable: Validator;
}

/** A string, number or boolean is the field's default, and gives its type. */
type PlainField = Validator | string | number | boolean | CounterField | StockField | SetField | UniqueField;

export type Field = PlainField | RenamedField;

export type Fields = { readonly [name: string]: Field };

export const schemaOf = <In, Out>(validate: (value: unknown) => ValidationResult<Out>): Validator<In, Out> => ({
  '~standard': { version: 1, vendor: 'hearsay', validate },
});

/** The validator of a field that is declared by its default. */
export const ofType = (fallback: string | number | boolean): Validator =>
  schemaOf((value = fallback) =>
    typeof value === typeof fallback ? { value } : { issues: [{ message: `expected a ${typeof fallback}` }] },
  );

/**
 * A field of any storable type, which is not checked at run time. Without a default it is required. For an optional
 * field, pass `undefined`: `field<Date | undefined>(undefined)`.
 */
export function field<T extends Storable<T> = Value>(): Validator<T, T>;
export function field<T extends Storable<T> | undefined>(fallback: T): Validator<T | undefined, T>;
export function field(...fallback: readonly unknown[]): Validator {
  return schemaOf((value) => {
    if (value !== undefined) return { value };
    return fallback.length > 0 ? { value: fallback[0] } : { issues: [{ message: 'a value is required' }] };
  });
}

/** An integer that counts all concurrent additions. It starts at 0. */
export const counter = (): CounterField => ({ kind: 'counter' });

/** An amount that never falls below zero, also offline. An insert gives its first amount, by default 0. */
export const stock = (): StockField => ({ kind: 'stock' });

/** A set, in which an addition wins over a concurrent removal. It starts empty. `element` validates each element. */
export function set<T extends Storable<T> = Value>(): SetField<T>;
export function set<In, Out>(element: Validator<In, Out>): SetField<In, Out>;
export function set(element: Validator = field()): SetField {
  return { kind: 'set', element };
}

type OptionalReference = ReferenceField<string | null | undefined, string | undefined>;

/**
 * The id of a row of another collection, or of this one with `'self'`. The field gets an index. An optional reference
 * shows undefined when it is empty, and takes null and `''` for that too. Throws `InvalidOption`.
 */
export function ref(
  parent: Referenced,
  options: { readonly onDelete: 'cascade'; readonly isOptional?: false | undefined },
): ReferenceField<string>;
export function ref(parent: Referenced | 'self', options: ReferenceOptions): OptionalReference;
export function ref(parent: Referenced | 'self', options: ReferenceOptions): ReferenceField {
  const { onDelete, isOptional } = options ?? {};
  if (onDelete !== 'cascade' && onDelete !== 'clear')
    throw new HearsayError('InvalidOption', "ref() needs the option onDelete, which is 'cascade' or 'clear'.");
  const mustBeOptional = onDelete === 'clear' || parent === 'self';
  if (mustBeOptional && isOptional === false)
    throw new HearsayError('InvalidOption', "A reference that is cleared, or that is to 'self', must be optional.");
  const schema = schemaOf((value) => {
    if (isId(value)) return { value };
    const isEmpty = value === undefined || value === null || value === '';
    if (isEmpty && (mustBeOptional || isOptional === true)) return { value: undefined };
    return { issues: [{ message: 'expected the id of a row' }] };
  });
  return { ...schema, parent, onDelete };
}

/**
 * A field in which no two rows have the same value, as the rows show it. Any number of rows may have undefined, null or
 * `''`. The field gets an index.
 */
export const unique = <Inner extends Validator | string | number>(field: Inner): UniqueField<Inner> => ({
  kind: 'unique',
  field,
});

/**
 * Renames a field in the app while it keeps its name in the store. Old and new versions of the app then edit the same
 * record, and nothing has to be migrated.
 */
export const storedAs = <Inner extends PlainField>(storedName: string, field: Inner): RenamedField<Inner> => ({
  kind: 'renamed',
  storedName,
  field,
});

/**
 * An optional field that stores null when a user clears it, so that `backfill` can tell it from one that was never set.
 * It shows undefined in both cases. Throws `InvalidOption`.
 */
export function clearable<V extends Validator>(field: V): Validator<InputOf<V>, Exclude<OutputOf<V>, null>>;
export function clearable(field: Validator): ClearableField {
  if ('~standard' in Object(field)) return { '~standard': field['~standard'], clearable: field };
  throw new HearsayError(
    'InvalidOption',
    'clearable() takes a validator or ref(). Put unique() and storedAs() around it.',
  );
}

/** See `asInput`. */
export class AsInput<T = unknown> {
  readonly #input: T;

  constructor(input: T) {
    this.#input = input;
  }

  get input(): T {
    return this.#input;
  }
}

/**
 * Marks a value of `update`, or an element of a set, as an input of the validator. It is then stored even if it equals
 * the shown value, and replaces the stored value whole.
 */
export const asInput = <T>(input: T): AsInput<T> => new AsInput(input);

type Unnamed<F> = F extends RenamedField<infer Inner> ? Inner : F;

type Plain<F> = Unnamed<F> extends UniqueField<infer Inner> ? Inner : Unnamed<F>;

type Widened<F> = F extends string ? string : F extends number ? number : boolean;

export type Output<F> = F extends Validator
  ? OutputOf<F>
  : F extends CounterField | StockField
    ? number
    : F extends SetField<unknown, infer Out>
      ? readonly Out[]
      : Widened<F>;

export type Given<F> = F extends Validator
  ? InputOf<F>
  : F extends CounterField | StockField
    ? number | undefined
    : F extends SetField<infer In, unknown>
      ? readonly In[] | undefined
      : Widened<F> | undefined;

type Change<F> = F extends Validator
  ? AsInput<InputOf<F>>
  : F extends CounterField
    ? { readonly add: number }
    : F extends StockField
      ? { readonly add: number } | { readonly take: number }
      : F extends SetField<infer In, infer Out>
        ? Elements<In, Out> | { readonly add?: Elements<In, Out>; readonly remove?: Elements<In, Out> }
        : AsInput<Given<F>>;

type Elements<In, Out> = readonly (In | Out | AsInput<In>)[];

/** An input or an output, or an object or array with parts of both. */
type Mixed<In, Out> = In | Out | MixedParts<In, Out>;

type MixedParts<In, Out> = Out extends readonly (infer Item)[]
  ? In extends readonly (infer Given)[]
    ? readonly Mixed<Given, Item>[]
    : never
  : Out extends Parts
    ? In extends Parts
      ? { readonly [Key in keyof Out]: Key extends keyof In ? Mixed<In[Key], Out[Key]> : Out[Key] }
      : never
    : never;

export type Flat<T> = { [Name in keyof T]: T[Name] } & {};

type Optional<F> = { [Name in keyof F]: undefined extends Given<Plain<F[Name]>> ? Name : never }[keyof F];

/** A row as it is read. */
export type Row<F extends Fields> = Flat<
  { readonly id: string } & { readonly [Name in keyof F]: Output<Plain<F[Name]>> }
>;

/** The argument of `insert`. Fields with a default may be left out. */
export type Input<F extends Fields> = Flat<
  { readonly id?: string | undefined } & { readonly [Name in Exclude<keyof F, Optional<F>>]: Given<Plain<F[Name]>> } & {
    readonly [Name in Optional<F>]?: Given<Plain<F[Name]>>;
  }
>;

/** The argument of `update`. It may contain shown values, as in `{ ...row, title }`. */
export type Patch<F extends Fields> = {
  readonly [Name in keyof F]?: Mixed<Given<Plain<F[Name]>>, Output<Plain<F[Name]>>> | Change<Plain<F[Name]>>;
};

/** The names of the stock fields. */
export type StockName<F extends Fields> = {
  [Name in keyof F & string]: Plain<F[Name]> extends StockField ? Name : never;
}[keyof F & string];

/** The names of the fields that are no counter, stock or set. */
export type RegisterName<F extends Fields> = {
  [Name in keyof F & string]: Plain<F[Name]> extends CounterField | StockField | SetField ? never : Name;
}[keyof F & string];

/** The names of the unique fields. */
export type UniqueName<F extends Fields> = {
  [Name in keyof F & string]: Unnamed<F[Name]> extends UniqueField ? Name : never;
}[keyof F & string];

/** The names of the fields that can hold a number. */
export type NumberName<F extends Fields> = {
  [Name in keyof F & string]: [Extract<Output<Plain<F[Name]>>, number | bigint>] extends [never] ? never : Name;
}[keyof F & string];

/** The value of the field `Name` in an input control. */
export type Editable<F extends Fields, Name extends keyof F> = Given<Plain<F[Name]>>;
