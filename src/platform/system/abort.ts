/** Waits that an `AbortSignal` can end. None leaves a listener on the signal, which may live much longer. */
import { onAbort } from './on-abort.ts';
import type { Timer } from './timers.ts';

/** Aborts `controller` with the reason of the first signal that aborts. Returns a function that stops listening. */
export function abortWith(controller: AbortController, ...signals: readonly (AbortSignal | undefined)[]): () => void {
  const stops = signals.map((signal) => onAbort(signal, () => controller.abort(signal?.reason)));
  return () => stops.forEach((stop) => stop());
}

type Reject = (reason: unknown) => void;

/** The waits on a signal share one listener, because Node warns about more than ten. */
const waits = new WeakMap<AbortSignal, Set<Reject>>();

function rejectWaits(this: AbortSignal): void {
  for (const reject of waits.get(this) ?? []) reject(this.reason);
}

/** Settles like `promise`, or rejects with the signal's reason if it aborts first. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise<T>((resolve, reject) => {
    const rejects = waits.get(signal) ?? new Set();
    waits.set(signal, rejects.add(reject));
    if (signal.aborted) reject(signal.reason);
    else if (rejects.size === 1) signal.addEventListener('abort', rejectWaits, { once: true });
    void promise.then(resolve, reject).then(() => {
      rejects.delete(reject);
      if (rejects.size === 0) signal.removeEventListener('abort', rejectWaits);
    });
  });
}

/** Resolves after `ms`. Rejects with the signal's reason if it aborts first. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  let timer: Timer | undefined;
  try {
    await unlessAborted(new Promise((resolve) => (timer = setTimeout(resolve, ms))), signal);
  } finally {
    clearTimeout(timer);
  }
}

/** Copies options. A spread alone would lose a `signal` that is a getter, as that of a `Request` is. */
export const withOwnSignal = <Options extends { readonly signal?: AbortSignal | undefined }>(
  options: Options | undefined,
): Options => ({ ...options, signal: options?.signal }) as Options;
