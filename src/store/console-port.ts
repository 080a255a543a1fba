/** Records where each store serves the console. This is not a member of `Store`, whose code every web page loads. */
import type { Store } from './store.ts';

export const consolePorts = new WeakMap<object, number>();

/** Returns the port on which the store serves the web console at `/ui/`, or null if it serves none. */
export const consolePortOf = (store: Store): number | null => consolePorts.get(store) ?? null;
