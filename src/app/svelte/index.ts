/**
 * `hearsay/svelte`: functions for Svelte 5.29 and later. Call them while a component initialises. Pass a getter for an id or options
 * that change, and read a result's `current`.
 *
 *     const store = provideStore(() => open({ name: 'todo', join: [location.origin] }));
 *     {#if store.current}{@render children()}{/if}
 *
 *     const open = useQuery(todos, () => ({ where: { done: showsDone } }));
 *     {#each open.current as todo (todo.id)}…{/each}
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
export { provideSpace, provideStore, useIsOpen, useSpace, useStore } from './provider.ts';
export { type MaybeGetter, type Reactive, useLive } from './reactive.ts';
export { type Field, useField } from './use-field.ts';
