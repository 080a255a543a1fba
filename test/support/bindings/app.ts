/** What the pages of e2e/browser/bindings.test.ts share. Each framework renders the same elements from the same state. */
import { open } from 'hearsay';
import { PAUSE_MS } from '../../../src/app/binding/draft.ts';
import type { OpenOptions, Store } from '../../../src/index.ts';
import type { Task } from './tasks.ts';

export interface State {
  /** Another value replaces the store's provider. */
  readonly visit: number;
  readonly space: string;
  /** The row of the inputs. */
  readonly id: string;
  /** The filter of `#titles`. */
  readonly done: boolean;
  /** `#above` counts the rows whose amount is above this, with a `where` function. */
  readonly floor: number;
  /** Shows the form of forms.test.ts in place of the list. */
  readonly isForm?: boolean;
  /** The provider's option. */
  readonly notice?: boolean;
  /** With these, the list renders before the store is open. */
  readonly serverRows?: readonly Task[] | undefined;
}

export interface Mounted {
  set(state: Partial<State>): void;
  unmount(): void;
}

export type Mount = (target: Element, state: State, openStore: () => Promise<Store>) => Mounted;

/** The timers that end typing, which run only when the test says so. */
function holdPauses(): () => void {
  const pauses = new Map<number, () => void>();
  const [start, clear] = [window.setTimeout.bind(window), window.clearTimeout.bind(window)];
  let last = 0;
  Object.assign(window, {
    setTimeout: (run: () => void, ms: number, ...rest: unknown[]) =>
      ms === PAUSE_MS ? (pauses.set(--last, run), last) : start(run, ms, ...rest),
    clearTimeout: (timer: number) => pauses.delete(timer) || clear(timer),
  });
  return () => Array.from(pauses).forEach(([timer, run]) => pauses.delete(timer) && run());
}

function appOf(mount: Mount) {
  const target = document.body.appendChild(document.createElement('main'));
  let mounted: Mounted;
  const app = {
    stores: [] as Store[],
    /** The states of the earlier stores when each was opened. */
    earlier: [] as string[][],
    /** Each text that `#titles` has had. */
    shown: [] as string[],
    start(options: OpenOptions, state: Partial<State> = {}): void {
      mounted = mount(target, { visit: 1, space: 'home', id: 'a', done: false, floor: 0, ...state }, async () => {
        app.earlier.push(app.stores.map((each) => each.status().state));
        const store = (await open(options)) as unknown as Store;
        app.stores.push(store);
        return store;
      });
    },
    set: (state: Partial<State>): void => mounted.set(state),
    unmount: (): void => mounted.unmount(),
    pause: holdPauses(),
  };
  new MutationObserver(() => {
    const text = target.querySelector('#titles')?.textContent;
    if (typeof text === 'string' && text !== app.shown.at(-1)) app.shown.push(text);
  }).observe(target, { subtree: true, childList: true, characterData: true });
  return app;
}

export type App = ReturnType<typeof appOf>;

export const install = (mount: Mount): void => void Object.assign(globalThis, { app: appOf(mount) });
