/** Listens to an `AbortSignal`. A page loads this at once, and the waits in abort.ts only with the features that use them. */

/** Calls back when `signal` aborts, or at once if it already has. Returns a function that stops listening. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal?.aborted === true) callback();
  else signal?.addEventListener('abort', callback);
  return () => signal?.removeEventListener('abort', callback);
}
