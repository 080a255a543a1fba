/** The composables for stored data and the status. ../binding/scope.ts computes their values. */
import { type ComputedRef, type MaybeRefOrGetter, toValue } from 'vue';
import type { CatchUp } from '../../api/types/status.ts';
import type { UpdateRequired } from '../../runtime/leaves/app-update.ts';
import type { WithServerRows } from '../binding/hand-over.ts';
import type { Collection, CountOptions, Definition, Fields, QueryOptions, Row } from '../collections/index.ts';
import type { Include, Including, Nothing, RowWith } from '../collections/queries/include.ts';
import type { NumberName } from '../collections/schema/fields.ts';
import { liveCatchUp } from '../live/catch-up.ts';
import { type LiveStatus, liveStatus } from '../live/status.ts';
import { useScope } from './provider.ts';
import { useComputed, useIsHydrating } from './use-live.ts';

/** Returns the collection, for writing. */
export function useCollection<F extends Fields>(definition: Definition<F>): Collection<F> {
  return useScope().collection(definition);
}

/** Returns the row, or undefined if there is none. */
export function useRow<F extends Fields>(
  definition: Definition<F>,
  id: MaybeRefOrGetter<string>,
): ComputedRef<Row<F> | undefined> {
  const scope = useScope();
  return useComputed((read) => read(scope.collection(definition).row(toValue(id))));
}

/** Returns the matching rows. A `where` or `orderBy` function may read reactive state, and runs over all rows at each change. */
export function useQuery<F extends Fields, I extends Include = Nothing>(
  definition: Definition<F>,
  options?: MaybeRefOrGetter<QueryOptions<F> & Including<I> & WithServerRows<NoInfer<RowWith<F, I>>>>,
): ComputedRef<readonly RowWith<F, I>[]> {
  const scope = useScope();
  const isHydrating = useIsHydrating();
  return useComputed((read) => {
    const given = toValue(options);
    const rows = scope.query(read, definition, given);
    return (isHydrating.value && given?.serverRows) || rows;
  });
}

/** Like `useQuery`, but returns only the ids. */
export function useQueryIds<F extends Fields>(
  definition: Definition<F>,
  options?: MaybeRefOrGetter<QueryOptions<F>>,
): ComputedRef<readonly string[]> {
  const scope = useScope();
  return useComputed((read) =>
    scope.selected(read, definition, toValue(options), (rows, copy) => rows.query(copy).ids),
  );
}

/** Returns the number of matching rows. */
export function useCount<F extends Fields>(
  definition: Definition<F>,
  options?: MaybeRefOrGetter<CountOptions<F>>,
): ComputedRef<number> {
  const scope = useScope();
  return useComputed((read) => scope.selected(read, definition, toValue(options), (rows, copy) => rows.count(copy)));
}

/** Returns the sum of a field over the matching rows. */
export function useSum<F extends Fields>(
  definition: Definition<F>,
  name: NumberName<F>,
  options?: MaybeRefOrGetter<CountOptions<F>>,
): ComputedRef<number> {
  const scope = useScope();
  return useComputed((read) =>
    scope.selected(read, definition, toValue(options), (rows, copy) => rows.sum(name, copy)),
  );
}

/** Returns true while the row, or one of its documents or files, has changes on this device that no member has. */
export function useIsUnsent<F extends Fields>(
  definition: Definition<F>,
  id: MaybeRefOrGetter<string>,
): ComputedRef<boolean> {
  const scope = useScope();
  return useComputed((read) => scope.isUnsent(read, definition, toValue(id)));
}

/** Returns the status of the space, or else of the store. It changes often while syncing. */
export function useStatus(): ComputedRef<LiveStatus> {
  const scope = useScope();
  return useComputed((read) => read(liveStatus(scope.data)));
}

/** Returns whether the data is all that the members have. A missing row does not exist only while the state is `caught up`. */
export function useCatchUp(): ComputedRef<CatchUp> {
  const scope = useScope();
  return useComputed((read) => read(liveCatchUp(scope.data)));
}

/** Returns true while members have everything that the user wrote: in the store and in all its spaces, from any tab. */
export function useIsSaved(): ComputedRef<boolean> {
  const scope = useScope();
  return useComputed((read) => scope.isSaved(read));
}

/** Returns why the app must be updated, or undefined. Offer `reloadApp` then. */
export function useUpdateRequired(): ComputedRef<UpdateRequired | undefined> {
  const scope = useScope();
  return useComputed((read) => read(liveStatus(scope.store)).updateRequired);
}
