/**
 * Owns the store that a provider's function opens: it calls the function at most once, and closes the store when the
 * provider has unmounted.
 *
 * The cleanup of an effect does not mean an unmount. Strict Mode reruns effects at each mount and whenever a Suspense
 * boundary shows its content again, and a hidden <Activity> has no effects at all. The provider therefore holds the
 * store from several effects, and it closes once no hold has been left for a microtask.
 *
 * Creating an `Opener` has no side effect, so React may discard the render that made it.
 */
import type { Store } from '../../api/store/store.ts';

/**
 * How long a store that is closing can delay other providers. Closing takes milliseconds, but a store that is still
 * opening may wait for the network.
 */
const CLOSE_WAIT_MS = 3_000;

/**
 * Resolves when the stores of unmounted providers have closed. A provider that replaces another usually opens the same
 * storage. Without waiting, it would join the old store with its old options, or redeem the same invitation.
 */
let allClosed: Promise<void> = Promise.resolve();

export class Opener {
  #holdCount = 0;
  #opening: Promise<Store | undefined> | undefined;

  /** Keeps the store open until the returned function is called. */
  hold(): () => void {
    this.#holdCount++;
    return () => {
      this.#holdCount--;
      // This also lets the cleanups of the children run first, which may still write.
      queueMicrotask(() => this.#closeIfUnused());
    };
  }

  /** Later calls return the result of the first. Resolves with undefined if all holds ended before `open` was called. */
  open(open: () => PromiseLike<Store>): Promise<Store | undefined> {
    // The first microtask lets a provider that unmounted in the same commit begin to close.
    const opening: Promise<Store | undefined> = (this.#opening ??= Promise.resolve()
      .then(() => allClosed)
      .then(() => (this.#opening === opening ? open() : undefined)));
    return opening;
  }

  #closeIfUnused(): void {
    const opening = this.#opening;
    if (this.#holdCount > 0 || opening === undefined) return;
    this.#opening = undefined;
    const closed = new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, CLOSE_WAIT_MS);
      void close(opening).then(() => {
        clearTimeout(timer);
        resolve();
      });
    });
    allClosed = allClosed.then(() => closed);
  }
}

async function close(opening: Promise<Store | undefined>): Promise<void> {
  // The provider has reported a failure to open, if it was still mounted.
  const store = await opening.catch(() => undefined);
  try {
    await store?.close();
  } catch (error) {
    console.warn('hearsay: the store failed to close:', error);
  }
}
