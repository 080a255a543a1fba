/** Waits that an `AbortSignal` can end. */

/** Each signal gets one listener, because Node warns about more than ten. */
const waiters = new WeakMap<AbortSignal, Set<(reason: unknown) => void>>();

function waitersOf(signal: AbortSignal): Set<(reason: unknown) => void> {
  const known = waiters.get(signal);
  if (known !== undefined) return known;
  const all = new Set<(reason: unknown) => void>();
  waiters.set(signal, all);
  signal.addEventListener('abort', () => {
    for (const reject of all) reject(signal.reason);
  });
  return all;
}

/** Rejects with the signal's reason if it aborts before `promise` settles. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const all = waitersOf(signal).add(reject);
    if (signal.aborted) reject(signal.reason);
    void promise.then(resolve, reject).then(() => all.delete(reject));
  });
}

export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    await unlessAborted(new Promise((resolve) => (timer = setTimeout(resolve, ms))), signal);
  } finally {
    clearTimeout(timer);
  }
}
