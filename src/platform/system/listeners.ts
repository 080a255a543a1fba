/**
 * Calls the listeners of an app. A listener runs inside the store's own work, often because a peer sent something. Its
 * error must not interrupt that work, skip the other listeners or end the process.
 */

/** Calls `listener`. Logs its error instead of throwing it, and also the rejection of an async listener. */
export function callListener(what: string, listener: () => unknown): void {
  try {
    const result = listener();
    // Only a real promise: calling `then` of a `Write` would count as awaiting it.
    if (result instanceof Promise) result.catch((error: unknown) => report(what, error));
  } catch (error) {
    report(what, error);
  }
}

const report = (what: string, error: unknown): void => console.error(`hearsay: a listener of ${what} threw:`, error);
