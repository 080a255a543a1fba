'use client';
/**
 * `hearsay/react`: providers and hooks. Each hook renders its component only when its own result changes.
 *
 *     <StoreProvider store={() => open({ name: 'todo', join: [location.origin] })}>…</StoreProvider>
 *
 *     const ids = useQueryIds(todos, { where: { done: false } });
 *     const todo = useRow(todos, id);
 *     useCollection(todos).update(id, { done: true });
 */
export {
  useCollection,
  useCount,
  useSum,
  useCatchUp,
  useIsSaved,
  useQuery,
  useQueryIds,
  useRow,
  useStatus,
  useUnsavedSpaces,
  useUpdateRequired,
  useValue,
} from './hooks.ts';
export { usePresence } from './presence.ts';
export {
  SpaceProvider,
  type SpaceProviderProps,
  StoreProvider,
  type StoreProviderProps,
  useIsOpen,
  useSpace,
  useStore,
} from './provider.ts';
export { useConflicts } from './use-conflicts.ts';
export { type FieldState, useField } from './use-field.ts';
export { useIsUnsent } from './use-is-unsent.ts';
export { useLive } from './use-live.ts';
export { type PagedQuery, usePagedQuery } from './use-paged-query.ts';
export { useQueryAcross } from './use-query-across.ts';
export { type SearchInput, useSearchInput } from './use-search-input.ts';
