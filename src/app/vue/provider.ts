/**
 * The providers, which give a store or one of its spaces to the components below them.
 *
 * Invariant: a component sees one store and one space for as long as it is mounted. Another store or name mounts the children anew.
 */
import {
  computed,
  type ComputedRef,
  defineComponent,
  type DefineSetupFnComponent,
  h,
  inject,
  type InjectionKey,
  provide,
  type SetupContext,
  type VNodeChild,
  watch,
} from 'vue';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { openedIn, spaceOpening, storeOpening, type StoreSource } from '../binding/opening.ts';
import { type Providers, Scope } from '../binding/scope.ts';
import { type NoticeOptions, showProvided } from '../notice/notice.ts';
import { useComputed, useIsHydrating } from './use-live.ts';

export interface StoreProviderProps {
  /** A new function does not reopen the store. Change the provider's `key` to do that. */
  readonly store: StoreSource;
  /**
   * Renders the children instead of the slot `fallback`, also on a server. Until the store is open, they may read only `useIsOpen`,
   * and `useQuery` with `serverRows`. Default: false.
   */
  readonly rendersEarly?: boolean;
  /** false switches off the notice of unsaved work. Default: true. */
  readonly notice?: boolean | NoticeOptions;
}

export interface SpaceProviderProps {
  readonly name: string;
  /** As for `StoreProvider`. */
  readonly rendersEarly?: boolean;
}

const SCOPE: InjectionKey<Scope> = Symbol('hearsay');
/** The scopes that were open in their first render, and so in that of a server. */
const openAtOnce = new WeakSet<Scope>();
const ADVICE =
  'With rendersEarly, give useQuery its serverRows, and render the components that need more only once useIsOpen() is true.';

/** Renders the slot `fallback` until the store is open. A failure to open is thrown during render, for `onErrorCaptured` above it. */
export const StoreProvider: DefineSetupFnComponent<StoreProviderProps> = /* @__PURE__ */ defineComponent(
  (props: StoreProviderProps, { slots }: SetupContext) => {
    // An inline function is new in every render, so all functions in a row count as one.
    const external = computed(() => (typeof props.store === 'function' ? undefined : props.store));
    const key = computed(() => (void external.value, Symbol('store')));
    const open = (): Providers => {
      const opening = storeOpening(props.store);
      const outcome = useComputed((read) => read(opening));
      const provided = (): Store | undefined =>
        outcome.value && 'opened' in outcome.value ? outcome.value.opened : undefined;
      // Inline options are a new object in every render.
      watch(
        [provided, () => JSON.stringify(props.notice)],
        ([store], _, onEnd) => onEnd(showProvided(store, props.notice)),
        { immediate: true },
      );
      return { store: () => openedIn(outcome.value) };
    };
    return () => h(Opened, { key: key.value, open, rendersEarly: props.rendersEarly === true }, slots);
  },
  {
    name: 'StoreProvider',
    props: { store: { required: true }, rendersEarly: Boolean, notice: { type: [Boolean, Object], default: true } },
  },
);

/** Opens a space of the nearest `StoreProvider`'s store for the composables below it, and closes it on unmount. It has a `fallback` too. */
export const SpaceProvider: DefineSetupFnComponent<SpaceProviderProps> = /* @__PURE__ */ defineComponent(
  (props: SpaceProviderProps, { slots }: SetupContext) => {
    const { store } = useScope().providers;
    const open = (): Providers => {
      const { name } = props;
      const opening = computed(() => store() && spaceOpening(store() as Store, name));
      const outcome = useComputed((read) => opening.value && read(opening.value));
      return { store, space: () => openedIn(outcome.value) };
    };
    return () => h(Opened, { key: props.name, open, rendersEarly: props.rendersEarly === true }, slots);
  },
  { name: 'SpaceProvider', props: { name: { type: String, required: true }, rendersEarly: Boolean } },
);

/** Calls `open` once, and provides its result. */
const Opened = /* @__PURE__ */ defineComponent(
  (props: { readonly open: () => Providers; readonly rendersEarly: boolean }, { slots }: SetupContext) => {
    const scope = new Scope(props.open(), ADVICE);
    provide(SCOPE, scope);
    if (scope.isOpen) openAtOnce.add(scope);
    return (): VNodeChild => (scope.isOpen || props.rendersEarly ? slots.default?.() : slots.fallback?.());
  },
  { props: ['open', 'rendersEarly'] },
);

export function useScope(): Scope {
  const scope = inject(SCOPE, undefined);
  if (scope !== undefined) return scope;
  throw new HearsayError(
    'InvalidOption',
    'Call the composables of hearsay/vue in the setup of a component below a <StoreProvider>. Elsewhere, as in Pinia, use useLive.',
  );
}

/** Returns the store of the nearest `StoreProvider`, also below a `SpaceProvider`. Throws `InvalidOption` if there is none. */
export function useStore(): Store {
  return useScope().store;
}

/** Returns the space of the nearest `SpaceProvider`. Throws `InvalidOption` if there is none. */
export function useSpace(): Space {
  const scope = useScope();
  if (scope.providers.space !== undefined) return scope.data as Space;
  throw new HearsayError('InvalidOption', 'useSpace() needs a <SpaceProvider> above its component.');
}

/** Returns whether the nearest provider has opened its store or space. It can be false only with `rendersEarly`. */
export function useIsOpen(): ComputedRef<boolean> {
  const scope = useScope();
  const isHydrating = useIsHydrating();
  return computed(() => (isHydrating.value ? openAtOnce.has(scope) : scope.isOpen));
}
