/**
 * `hearsay/tanstack`: presents a collection to TanStack DB, for joins and aggregates. See docs/guides/APPS.md.
 *
 *     const todoRows = createCollection(hearsayCollectionOptions(store, todos));
 *
 * TanStack DB gets a copy of the rows and then their changes. Its mutations become writes to the store. Only its types
 * are imported here.
 *
 * Limitation: TanStack DB commits each collection by itself. A batch that changes two collections reaches it as two
 * commits, and a collection with a mutation under way takes its commit only when that mutation is durable.
 */
import type { CollectionConfig, PendingMutation } from '@tanstack/db';
import { HearsayError } from '../../crdts/error.ts';
import { isEqual } from '../live/sharing.ts';
import { sourceOf } from '../live/source.ts';
import type { Write } from '../node/write.ts';
import type { AppStore } from '../store/app-store.ts';
import { collection } from './collection.ts';
import { type Column, type Definition, ID } from './definition.ts';
import { type Fields, type Input, type Patch, type Row, schemaOf } from './fields.ts';
import { newId } from './ids.ts';
import { type Issue, isValid, validate } from './validation.ts';
import type { Validator, Verdict } from './validator.ts';

type Values = { readonly [name: string]: unknown };

type Mutation = Pick<PendingMutation, 'type' | 'key' | 'original' | 'modified' | 'changes'> & {
  readonly collection: { readonly id: string; readonly config: { readonly sync: object } };
};

export type HearsayCollectionOptions<F extends Fields> = CollectionConfig<
  Row<F>,
  string,
  Validator<Input<F>, Row<F>>
> & { schema: Validator<Input<F>, Row<F>> };

interface Target {
  readonly store: AppStore<Write>;
  readonly definition: Definition;
}

/** By the `sync` option of a TanStack collection, which stays the same object when an app spreads the options. */
const targets = new WeakMap<object, Target>();

/**
 * Returns the options for TanStack DB's `createCollection`. The collection is ready once the store is not loading.
 * `store` may be a view or a session. Throws `InvalidOption`.
 */
export function hearsayCollectionOptions<F extends Fields>(
  store: AppStore<Write>,
  definition: Definition<F>,
): HearsayCollectionOptions<F> {
  const rows = collection(store, definition);
  const source = sourceOf(store);
  let shown = (_id: string): Values | undefined => undefined;
  const sync: HearsayCollectionOptions<F>['sync'] = {
    rowUpdateMode: 'full',
    sync({ collection: copy, begin, write, commit, markReady }) {
      shown = (id) => copy.get(id);
      const stopChanges = rows.onChange((changes) => {
        begin();
        for (const { id, row, previous } of changes) {
          if (row === undefined) write({ type: 'delete', key: id });
          else write({ type: previous === undefined ? 'insert' : 'update', value: row });
        }
        void commit();
      });
      const noticeLoaded = (): void => {
        if (source.isLoading) return;
        stopSteps();
        markReady();
      };
      const stopSteps = source.onStep(noticeLoaded);
      noticeLoaded();
      return () => [stopChanges, stopSteps].forEach((stop) => stop());
    },
  };
  targets.set(sync, { store, definition });
  return {
    id: definition.name,
    getKey: ({ id }) => id,
    schema: schemaOf((values) => completed(definition, values as Values, shown) as Verdict<Row<F>>),
    sync,
    onInsert: writeTransaction,
    onUpdate: writeTransaction,
    onDelete: writeTransaction,
  };
}

/**
 * Writes all mutations of a transaction as one batch, and resolves when that is durable. Pass it to `createTransaction`
 * as `mutationFn`. Rejects with `InvalidOption` unless all collections belong to one store, and with the errors of any
 * write.
 */
export async function writeTransaction({
  transaction: { mutations },
}: {
  readonly transaction: { readonly mutations: readonly Mutation[] };
}): Promise<void> {
  const writes = mutations.map((mutation) => ({ mutation, target: targets.get(mutation.collection.config.sync) }));
  const store = writes[0]?.target?.store;
  for (const { mutation, target } of writes) {
    if (target !== undefined && sourceOf(target.store) === sourceOf(store as object)) continue;
    const text = `The collection ${mutation.collection.id} cannot be part of this batch. All must belong to one hearsay store.`;
    throw new HearsayError('InvalidOption', text);
  }
  await store?.batch(() => {
    for (const { mutation, target } of writes) void apply(mutation, target as Target);
  });
}

function apply({ type, key, original, modified, changes }: Mutation, { store, definition }: Target): Write {
  const rows = collection(store, definition);
  if (type === 'delete') return rows.delete(key as string);
  // TanStack DB adds properties of its own to rows.
  const isOwn = (name: string): boolean => !name.startsWith('$') || definition.columns.has(name);
  const names = Object.keys(type === 'insert' ? modified : changes).filter(isOwn);
  const valueOf = (name: string): unknown =>
    type === 'insert'
      ? modified[name]
      : difference(definition.columns.get(name), (original as Values)[name], modified[name]);
  const values = Object.fromEntries(names.map((name) => [name, valueOf(name)]));
  return type === 'insert' ? rows.insert(values as Input<Fields>) : rows.update(key as string, values as Patch<Fields>);
}

/** The store may have additions that TanStack DB did not show yet. Writing only the difference keeps those. */
function difference(column: Column | undefined, before: unknown, after: unknown): unknown {
  if (column?.type === 'counter') return { add: (after as number) - (before as number) };
  if (column?.type !== 'set') return after;
  const without = (all: unknown, some: unknown): unknown[] =>
    (all as unknown[]).filter((element) => !(some as unknown[]).some((other) => isEqual(element, other)));
  return { add: without(after, before), remove: without(before, after) };
}

/**
 * Validates a row that is being inserted or updated, and fills in its id and defaults. Values stay as they were given,
 * because the store holds a validator's input.
 */
function completed(
  { columns }: Definition,
  values: Values,
  shown: (id: string) => Values | undefined,
): Verdict<Values> {
  const row: Record<string, unknown> = { ...values, [ID]: values[ID] ?? newId() };
  const current = shown(row[ID] as string);
  const issues: Issue[] = [];
  for (const column of columns.values()) {
    const value = values[column.name];
    // An unchanged value is a validator's output, which need not be a valid input.
    if (value !== undefined && isEqual(value, current?.[column.name])) continue;
    if (column.type !== 'set') {
      const output = validate(column, value, issues);
      if (value === undefined && output !== undefined && isValid(column, output)) row[column.name] = output;
    } else if (value === undefined) row[column.name] = [];
    else if (!Array.isArray(value)) issues.push({ field: column.name, message: 'expected an array' });
    else {
      const held = (current?.[column.name] ?? []) as readonly unknown[];
      for (const element of value) if (!held.some((each) => isEqual(each, element))) validate(column, element, issues);
    }
  }
  if (issues.length === 0) return { value: row };
  return { issues: issues.map(({ field, message }) => ({ message, path: field.split('.') })) };
}
