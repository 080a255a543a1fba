/**
 * `hearsay/vue`: providers and composables for Vue 3.5. Ids and options may be refs or getters, and results are computed refs.
 *
 *     <StoreProvider :store="openStore">…</StoreProvider>
 *
 *     const open = useQuery(todos, () => ({ where: { done: showsDone.value } }));
 *     useCollection(todos).update(id, { done: true });
 */
export type { StoreSource } from '../binding/opening.ts';
export {
  useCatchUp,
  useCollection,
  useCount,
  useIsSaved,
  useIsUnsent,
  useQuery,
  useQueryIds,
  useRow,
  useStatus,
  useSum,
  useUpdateRequired,
} from './hooks.ts';
export {
  SpaceProvider,
  type SpaceProviderProps,
  StoreProvider,
  type StoreProviderProps,
  useIsOpen,
  useSpace,
  useStore,
} from './provider.ts';
export { type Field, useField } from './use-field.ts';
export { useLive } from './use-live.ts';
