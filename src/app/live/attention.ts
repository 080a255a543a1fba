/**
 * Connects the lists of unsaved work, the notice (src/app/notice) and the status of one space. The notice leaves out what the app
 * shows itself, and the status counts what only the notice finds.
 */
import type { Live } from './live.ts';
import type { Source } from './source.ts';

type List = 'refused' | 'withheld';
type Subscribe<T> = Live<T>['subscribe'];

const instances = new WeakMap<Source, Attention>();
const uncounted = new WeakMap<object, Subscribe<unknown>>();

export function attentionOf(source: Source): Attention {
  if (!instances.has(source)) instances.set(source, new Attention());
  return instances.get(source) as Attention;
}

/** Subscribes to a list of unsaved work for hearsay's own use, which does not show it to the user. */
export const observe = ({ subscribe }: Live<unknown>, wake: () => void): (() => void) =>
  (uncounted.get(subscribe) ?? subscribe)(wake);

export class Attention {
  /** The ids of the withheld files that the app has been given. */
  readonly listedFiles = new Set<string>();
  /** Each is called when `isNeeded` changes. */
  readonly wakes = new Set<() => void>();
  readonly #subscriberCounts: Record<List, number> = { refused: 0, withheld: 0 };
  #isNeeded = false;

  /** True while the notice has work that the store does not count. */
  get isNeeded(): boolean {
    return this.#isNeeded;
  }

  set isNeeded(isNeeded: boolean) {
    if (isNeeded === this.#isNeeded) return;
    this.#isNeeded = isNeeded;
    for (const wake of [...this.wakes]) wake();
  }

  isShownByApp(list: List): boolean {
    return this.#subscriberCounts[list] > 0;
  }

  /** Returns the `subscribe` that the app gets. */
  counting<T>(list: List, subscribe: Subscribe<T>): Subscribe<T> {
    const counted: Subscribe<T> = (listener) => {
      const stop = subscribe(listener);
      let isCounted = true;
      this.#subscriberCounts[list]++;
      return () => {
        if (isCounted) this.#subscriberCounts[list]--;
        isCounted = false;
        stop();
      };
    };
    uncounted.set(counted, subscribe);
    return counted;
  }
}
