/** The hooks for stored data and the status. Each is a live value passed to `useLive`. */
import { useEffect, useState } from 'react';
import type {
  CounterHandle,
  FlagHandle,
  List,
  MapHandle,
  RegisterHandle,
  SetHandle,
} from '../../../crdts/handles/handles.ts';
import type { CatchUp } from '../../api/types/status.ts';
import { liveCatchUp } from '../live/catch-up.ts';
import type { StockHandle } from '../../../crdts/stocks/stock.ts';
import type { Storable, Value } from '../../../crdts/encoding/value.ts';
import {
  type Collection,
  type CountOptions,
  type Definition,
  type Fields,
  type QueryOptions,
  type Row,
} from '../collections/index.ts';
import { localCollection } from '../collections/collection.ts';
import type { NumberName } from '../collections/schema/fields.ts';
import type { Include, Including, Nothing, RowWith } from '../collections/queries/include.ts';
import { type LiveStatus, liveStatus } from '../live/status.ts';
import { live, type LiveItem, type LiveKey } from '../live/values.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import { areStale, liveIsHandedOver, withoutServerRows, type WithServerRows } from '../binding/hand-over.ts';
import { isSaved, startCounting } from '../binding/saved.ts';
import type { Live } from '../live/live.ts';
import { opened, useData, useDataIfOpen, useStore } from './provider.ts';
import { useLive } from './use-live.ts';
import type { UpdateRequired } from '../../runtime/leaves/app-update.ts';

/** Returns the value of a handle, or the keys that start with `prefix`, as `live` does. The handle may be created inline. */
export function useValue<T extends Storable<T>>(register: RegisterHandle<Write, T>): T | undefined;
export function useValue(counter: CounterHandle<Write> | StockHandle<Write>): number;
export function useValue(flag: FlagHandle<Write>): boolean;
export function useValue<T extends Storable<T>>(set: SetHandle<Write, T>): readonly T[];
export function useValue(map: MapHandle<Write>): { readonly [name: string]: Value };
export function useValue<T extends Storable<T>>(list: List<Write, T>): readonly LiveItem<T>[];
export function useValue(store: AppStore<Write>, prefix: string): readonly LiveKey[];
export function useValue(owner: object, prefix?: string): unknown {
  return useLive(live(owner as AppStore<Write>, prefix as string));
}

/** Returns the collection, for writing. It is the same object in every render, and never causes one. */
export function useCollection<F extends Fields>(definition: Definition<F>): Collection<F> {
  return localCollection(useData(), definition);
}

/** Returns the row, or undefined if there is none. */
export function useRow<F extends Fields>(definition: Definition<F>, id: string): Row<F> | undefined {
  return useLive(useCollection(definition).row(id));
}

/**
 * Returns the matching rows. The options may be inline. A new `where` or `orderBy` function runs over all rows again,
 * so memoize it for a large collection.
 */
export function useQuery<F extends Fields, I extends Include = Nothing>(
  definition: Definition<F>,
  options?: QueryOptions<F> & Including<I> & WithServerRows<NoInfer<RowWith<F, I>>>,
): readonly RowWith<F, I>[] {
  const data = useDataIfOpen();
  const [serverRows, query] = withoutServerRows<RowWith<F, I>, QueryOptions<F> & Including<I>>(options);
  const isHandedOver = useLive<boolean | undefined>(data && serverRows ? liveIsHandedOver(data, definition) : UNUSED);
  const showsServerRows = serverRows !== undefined && isHandedOver !== true && !(areStale(serverRows, query) && data);
  const rows = useLive<readonly RowWith<F, I>[] | undefined>(
    showsServerRows ? UNUSED : localCollection(opened(data), definition).query(query),
  );
  return rows ?? (serverRows as readonly RowWith<F, I>[]);
}

/** Hooks must be called in every render, so this takes the place of a live value that is not needed. */
const UNUSED: Live<undefined> = { get: () => undefined, subscribe: () => () => {} };

/** Like `useQuery`, but returns only the ids. The component renders again only when rows enter, leave or move. */
export function useQueryIds<F extends Fields>(definition: Definition<F>, options?: QueryOptions<F>): readonly string[] {
  return useLive(useCollection(definition).query(options).ids);
}

/** Returns the number of matching rows. */
export function useCount<F extends Fields>(definition: Definition<F>, options?: CountOptions<F>): number {
  return useLive(useCollection(definition).count(options));
}

/** Returns the sum of a field over the matching rows. */
export function useSum<F extends Fields>(
  definition: Definition<F>,
  name: NumberName<F>,
  options?: CountOptions<F>,
): number {
  return useLive(useCollection(definition).sum(name, options));
}

/** Returns the status of the space, or else of the store. It changes often while syncing, so select the part that the component shows. */
export function useStatus(): LiveStatus;
export function useStatus<Part>(select: (status: LiveStatus) => Part): Part;
export function useStatus(select?: (status: LiveStatus) => unknown): unknown {
  return useLive(liveStatus(useData()), select as (status: LiveStatus) => unknown);
}

/**
 * Returns whether the hooks below this provider show all that the members have. A row that is missing does not exist only while
 * the state is `caught up`.
 */
export function useCatchUp(): CatchUp {
  return useLive(liveCatchUp(useData()));
}

/** Returns why the app must be updated, or undefined. It is the same below a `SpaceProvider`. Offer `reloadApp` then. */
export function useUpdateRequired(): UpdateRequired | undefined {
  return useLive(liveStatus(useStore()), ({ updateRequired }) => updateRequired);
}

/**
 * Returns true while members have everything that the user wrote: in the store and in all its spaces, open or closed, from
 * any tab. It is the same below a `SpaceProvider`.
 */
export function useIsSaved(): boolean {
  const store = useStore();
  useEffect(() => startCounting(store), [store]);
  return useLive(liveStatus(store), isSaved);
}

/**
 * Returns the names of the device's spaces, open or closed, that have refused or withheld work. Render a `SpaceProvider`
 * for each to show that work. A name goes when all of it is dismissed.
 */
export function useUnsavedSpaces(): readonly string[] {
  const store = useStore();
  const [names, setNames] = useState<readonly string[]>([]);
  const counts = useLive(liveStatus(store), ({ device }) => [device?.refused, device?.withheld]);
  useEffect(() => {
    let isCurrent = true;
    store.device.list().then(
      (spaces) => {
        const next = spaces.filter(({ refused, withheld }) => refused + withheld > 0).map(({ name }) => name);
        // A name has no control characters.
        if (isCurrent) setNames((before) => (before.join('\n') === next.join('\n') ? before : next));
      },
      // The store is closing, or has no named spaces.
      () => {},
    );
    return () => void (isCurrent = false);
  }, [store, counts]);
  return names;
}
