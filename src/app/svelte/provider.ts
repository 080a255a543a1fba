/** The functions that give a store or one of its spaces to a component and those below it. */
import { getContext, onMount, setContext } from 'svelte';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { openedIn, type Opening, spaceOpening, storeOpening, type StoreSource } from '../binding/opening.ts';
import { type Providers, Scope } from '../binding/scope.ts';
import { type NoticeOptions, showProvided } from '../notice/notice.ts';
import { type MaybeGetter, type Reactive, reactive, read, valueOf } from './reactive.ts';

const SCOPE = Symbol('hearsay');
const ADVICE =
  'Put the components that use it inside {#if store.current} or {#if space.current}, or give useQuery its serverRows.';

const provide = (providers: Providers): void => void setContext(SCOPE, new Scope(providers, ADVICE));

/**
 * Provides a store to this component and those below it. `current` is undefined until it is open. After a failure to open, reading
 * `current` throws, which a `<svelte:boundary>` can show. `notice: false` switches off the notice of unsaved work.
 */
export function provideStore(
  source: StoreSource,
  { notice }: { readonly notice?: boolean | NoticeOptions | undefined } = {},
): Reactive<Store | undefined> {
  const opening = storeOpening(source);
  const store = (): Store | undefined => openedIn(read(opening));
  // It stays open while nothing reads it.
  onMount(() => {
    let hide: (() => void) | undefined;
    const stop = opening.subscribe((outcome) => {
      if (outcome !== undefined && 'opened' in outcome) hide ??= showProvided(outcome.opened, notice);
    });
    return () => (hide?.(), stop());
  });
  provide({ store });
  return reactive(store);
}

/**
 * Makes this component and those below it use a space of the provided store. It is open while a template or an effect reads
 * `current` or its data. When the name changes, `current` is undefined until that space is open.
 */
export function provideSpace(name: MaybeGetter<string>): Reactive<Space | undefined> {
  const { store } = useScope().providers;
  let last: { readonly name: string; readonly opening: Opening<Space> } | undefined;
  const space = (): Space | undefined => {
    const [opened, wanted] = [store(), valueOf(name)];
    if (opened === undefined) return undefined;
    if (last === undefined || last.name !== wanted) last = { name: wanted, opening: spaceOpening(opened, wanted) };
    return openedIn(read(last.opening));
  };
  provide({ store, space });
  return reactive(space);
}

export function useScope(): Scope {
  const scope = getContext<Scope | undefined>(SCOPE);
  if (scope !== undefined) return scope;
  throw new HearsayError(
    'InvalidOption',
    'The functions of hearsay/svelte need provideStore() in their component or one above it.',
  );
}

/** Returns the provided store, also below `provideSpace`. Throws `InvalidOption` unless it is open. */
export function useStore(): Store {
  return useScope().store;
}

/** Returns the provided space. Throws `InvalidOption` unless it is open. */
export function useSpace(): Space {
  const scope = useScope();
  if (scope.providers.space !== undefined) return scope.data as Space;
  throw new HearsayError('InvalidOption', 'useSpace() needs provideSpace() in its component or one above it.');
}

/** Returns whether the provided space, or else the store, is open. */
export function useIsOpen(): Reactive<boolean> {
  const scope = useScope();
  return reactive(() => scope.isOpen);
}
