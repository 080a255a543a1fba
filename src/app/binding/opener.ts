/**
 * Owns the store or the space that a provider opens: it opens it at most once, and closes it when the provider has
 * unmounted.
 *
 * In React, the cleanup of an effect does not mean an unmount. Strict Mode reruns effects at each mount and whenever a Suspense
 * boundary shows its content again, and a hidden <Activity> has no effects at all. The provider therefore holds the
 * store from several effects, and it closes once no hold has been left for a microtask.
 *
 * Creating an `Opener` has no side effect, so React may discard the render that made it.
 */

export interface Closable {
  close(): Promise<void>;
}

export type Outcome<Opened> = { readonly opened: Opened } | { readonly error: unknown };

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

export class Opener<Opened extends Closable> {
  readonly #kind: 'store' | 'space';
  #holdCount = 0;
  #opening: Promise<Opened | undefined> | undefined;

  /** A space neither waits for others to close nor delays them, because its store shares it between handles. */
  constructor(kind: 'store' | 'space') {
    this.#kind = kind;
  }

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
  open(open: () => PromiseLike<Opened>): Promise<Opened | undefined> {
    // The first microtask lets a provider that unmounted in the same commit begin to close.
    const opening: Promise<Opened | undefined> = (this.#opening ??= Promise.resolve()
      .then(() => (this.#kind === 'store' ? allClosed : undefined))
      .then(() => (this.#opening === opening ? open() : undefined)));
    return opening;
  }

  #closeIfUnused(): void {
    const opening = this.#opening;
    if (this.#holdCount > 0 || opening === undefined) return;
    this.#opening = undefined;
    if (this.#kind === 'space') return void close(opening, 'space');
    const closed = new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, CLOSE_WAIT_MS);
      void close(opening, 'store').then(() => {
        clearTimeout(timer);
        resolve();
      });
    });
    allClosed = allClosed.then(() => closed);
  }
}

/** Waits for the opening, and closes its result. Never rejects. */
export async function close(opening: Promise<Closable | undefined>, kind: string): Promise<void> {
  // The provider has reported a failure to open, if it was still mounted.
  const opened = await opening.catch(() => undefined);
  try {
    await opened?.close();
  } catch (error) {
    console.warn(`hearsay: the ${kind} failed to close:`, error);
  }
}
