/**
 * `hearsay/tanstack`: presents a collection to TanStack DB, for joins and aggregates. See docs/apps/QUERIES.md.
 *
 *     const todoRows = createCollection(hearsayCollectionOptions(store, todos));
 *
 * TanStack DB gets a copy of the rows and then their changes. Its mutations become writes to the store. Only its types
 * are imported here.
 */
import type { CollectionConfig, PendingMutation } from '@tanstack/db';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type Source, sourceOf } from '../live/source.ts';
import { hubOf } from '../live/hub.ts';
import { commitNow, Commits, type Sync } from './tanstack-commits.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import { localCollection } from './collection.ts';
import type { Definition } from './schema/definition.ts';
import type { Parts } from './schema/equality.ts';
import { type Fields, type Input, type Patch, type Row, schemaOf } from './schema/fields.ts';
import { without } from './writing/whole-rows.ts';
import { OptimisticRows } from './optimistic-rows.ts';
import type { Validator, ValidationResult } from './schema/validator.ts';
import { accessOf } from '../../api/access/contract.ts';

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
  readonly pending: OptimisticRows;
}

/** By the `sync` option of a TanStack collection, which stays the same object when an app spreads the options. */
const targets = new WeakMap<object, Target>();

/** The stores and spaces of this process are numbered in the order of their first use. */
const numbers = new WeakMap<Source, number>();
let lastNumber = 0;

/** TanStack DB takes collections with the same id for one collection. */
function idOf(source: Source, { name }: Definition): string {
  const number = numbers.get(source) ?? ++lastNumber;
  numbers.set(source, number);
  return number === 1 ? name : `${name}#${number}`;
}

/**
 * Returns the options for TanStack DB's `createCollection`. The collection is ready once the store is not loading.
 * `store` may be a view or a session. Throws `InvalidOption`.
 */
export function hearsayCollectionOptions<F extends Fields>(
  store: AppStore<Write>,
  definition: Definition<F>,
): HearsayCollectionOptions<F> {
  const rows = localCollection(store, definition);
  const source = sourceOf(store);
  const pending = new OptimisticRows(localCollection(store, definition as Definition));
  const sync: HearsayCollectionOptions<F>['sync'] = {
    rowUpdateMode: 'full',
    sync(params) {
      const { collection: copy, markReady } = params;
      const [own, commits] = [params as unknown as Sync, Commits.of(hubOf(store))];
      const shown = new Map<string, Parts>();
      let isStarted = false;
      pending.copy = copy;
      const stopChanges = rows.onChange((changes) => {
        for (const { id, row } of changes) void (row === undefined ? shown.delete(id) : shown.set(id, row));
        const commit = { sync: own, changes, allRows: () => shown.values() };
        if (isStarted) commits.add(commit);
        else commitNow(commit);
      });
      isStarted = true;
      const noticeLoaded = (): void => {
        if (source.isLoading) return;
        stopSteps();
        markReady();
      };
      const stopSteps = source.onStep(noticeLoaded);
      noticeLoaded();
      return () => [stopChanges, stopSteps, () => commits.drop(own)].forEach((stop) => stop());
    },
  };
  targets.set(sync, { store, definition, pending });
  return {
    id: idOf(source, definition),
    getKey: ({ id }) => id,
    schema: schemaOf((values) => pending.rowOf(values as Parts) as ValidationResult<Row<F>>),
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
  if (store === undefined) return;
  const commits = Commits.of(hubOf(store));
  const attempt = (): Write => {
    commits.isOwnWrite = true;
    try {
      return store.batch(() => {
        for (const { mutation, target } of writes) void apply(mutation, target as Target);
      });
    } finally {
      commits.isOwnWrite = false;
    }
  };
  await accessOf(store).taking(attempt);
}

function apply({ type, key, original, modified, changes }: Mutation, { store, definition, pending }: Target): Write {
  const rows = localCollection(store, definition);
  const id = key as string;
  if (type === 'delete') return rows.delete(id);
  const valueOf = (name: string): unknown => {
    const column = definition.columns.get(name);
    const [before, after] = [(original as Parts)[name], modified[name]];
    if (column === undefined) return after;
    const inputOf = (output: unknown): unknown => pending.inputOf(id, column, output);
    if (column.type === 'register') return inputOf(after);
    if (type === 'insert') return column.type === 'set' ? (after as unknown[]).map(inputOf) : after;
    // The store may have additions that TanStack DB did not show yet. Writing only the difference keeps those.
    if (column.type === 'set') {
      const [old, next] = [before as unknown[], after as unknown[]];
      return { add: without(next, old).map(inputOf), remove: without(old, next) };
    }
    const add = (after as number) - (before as number);
    return column.type === 'stock' && add < 0 ? { take: -add } : { add };
  };
  // TanStack DB adds properties of its own to rows.
  const isOwn = (name: string): boolean => !name.startsWith('$') || definition.columns.has(name);
  const names = Object.keys(type === 'insert' ? modified : changes).filter(isOwn);
  const values = Object.fromEntries(names.map((name) => [name, valueOf(name)]));
  return type === 'insert' ? rows.insert(values as Input<Fields>) : rows.update(id, values as Patch<Fields>);
}
