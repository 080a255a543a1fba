/** The option `include` of a query: what it adds to each row, and the types that follow. includes.ts keeps the values live. */
import { type Definition, type Reference, isDefinition } from '../schema/definition.ts';
import type { Fields, Flat, Row } from '../schema/fields.ts';
import {
  type CountOptions,
  planOf,
  planOfCount,
  type QueryOptions,
  type QueryPlan,
  checkIsOptions,
} from './query-plan.ts';
import { invalidOption } from './sorting.ts';

/** The result of `parent`, `children` or `childCount`. It is plain data, so equal ones share a query. */
export interface Inclusion<T = unknown> {
  readonly kind: 'parent' | 'children' | 'childCount';
  readonly definition: Definition;
  readonly options: By<Fields> & Including<Include>;
  /** Exists only for type inference. */
  readonly '~value'?: () => T;
}

/** What to add to each row, by the name of the property that gets it. */
export type Include = { readonly [name: string]: Inclusion };

export type Nothing = Record<never, never>;

export interface Including<I extends Include> {
  /** Adds related rows to each row, as in `{ latest: children(comments, { limit: 3 }) }`. A name must not be that of a field. */
  readonly include?: I | undefined;
}

/** A row with its included values. */
export type RowWith<F extends Fields, I extends Include> = keyof I extends never
  ? Row<F>
  : Flat<Row<F> & { readonly [Name in keyof I]: ReturnType<NonNullable<I[Name]['~value']>> }>;

interface By<F extends Fields> {
  /** The name of the reference, if there are several between the two collections. */
  readonly by?: (keyof F & string) | undefined;
}

/** Includes the row of `definition` that a row refers to. It is undefined if the reference is empty, or the store shows no such row. */
export const parent = <F extends Fields, I extends Include = Nothing>(
  definition: Definition<F>,
  options: By<Fields> & Including<I> = {},
): Inclusion<RowWith<F, I> | undefined> => ({ kind: 'parent', definition, options });

/** Includes the rows of `definition` that refer to a row. The order and the limit apply to each row's children. */
export const children = <F extends Fields, I extends Include = Nothing>(
  definition: Definition<F>,
  options: By<NoInfer<F>> & Omit<QueryOptions<NoInfer<F>>, 'after'> & Including<I> = {},
): Inclusion<readonly RowWith<F, I>[]> => ({ kind: 'children', definition, options });

/** Includes the number of rows of `definition` that refer to a row. */
export const childCount = <F extends Fields>(
  definition: Definition<F>,
  options: By<NoInfer<F>> & CountOptions<NoInfer<F>> = {},
): Inclusion<number> => ({ kind: 'childCount', definition, options });

/** One checked entry of `include`. */
export interface IncludePlan {
  readonly name: string;
  readonly kind: Inclusion['kind'];
  readonly reference: Reference;
  /** The collection of the included rows, and which of them to include. */
  readonly definition: Definition;
  readonly plan: QueryPlan;
  readonly inner: readonly IncludePlan[];
}

/** Throws `InvalidOption`. */
export function plansOfInclude(own: Definition, include: Include): IncludePlan[] {
  if (typeof include !== 'object' || include === null || Array.isArray(include))
    throw invalidOption('include must be an object, such as { count: childCount(comments) }.');
  return Object.entries(include).map(([name, inclusion]) => {
    if (!isDefinition(inclusion?.definition))
      throw invalidOption(`include.${name} must be parent(), children() or childCount() of a collection.`);
    if (name === 'id' || name === '__proto__' || own.columns.has(name))
      throw invalidOption(`include.${name} has the name of a field of ${own.name}. Choose another name.`);
    const { kind, definition, options } = inclusion;
    const { by, include: inner, ...rest } = options as Inclusion['options'] & QueryOptions<Fields>;
    const [unknown] =
      kind === 'parent' ? Object.keys(rest) : kind === 'children' ? [rest.after && 'after'] : [inner && 'include'];
    if (unknown !== undefined) throw invalidOption(`${kind}() has no option ${unknown}.`);
    checkIsOptions(options);
    return {
      name,
      kind,
      reference: kind === 'parent' ? referenceOf(own, definition, by) : referenceOf(definition, own, by),
      definition,
      plan: kind === 'childCount' ? planOfCount(definition, rest) : planOf(definition, rest),
      inner: inner === undefined ? [] : plansOfInclude(definition, inner),
    };
  });
}

function referenceOf(child: Definition, { name }: Definition, by: string | undefined): Reference {
  const all = child.references.filter(
    (each) => each.parent.name === name && (by ?? each.column.name) === each.column.name,
  );
  if (all.length === 1) return all[0]!;
  if (all.length === 0)
    throw invalidOption(`${child.name} has no reference ${by === undefined ? '' : `${by} `}to ${name}.`);
  const names = all.map(({ column }) => `'${column.name}'`).join(' or ');
  throw invalidOption(`${child.name} has several references to ${name}. Pass the option by: ${names}.`);
}
