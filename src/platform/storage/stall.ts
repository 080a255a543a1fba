/**
 * A storage *stalls* while it cannot commit for a reason that may pass, such as a browser's quota. Unlike a failure, that
 * loses nothing: the writes stay readable, their commits stay pending, and the storage retries them in order.
 *
 *     working ──a commit fails──▶ stalled ──a retry succeeds──▶ working
 *                                    └──`giveUp`──▶ failed: in a page with `StorageLocked`, on a disk with `StorageFull`
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';

export class Stall {
  /** Why commits wait. Undefined while they succeed. */
  error: HearsayError | undefined;
  /** Ends the retries for good. Call it once the pending writes are unwanted, or will be sent to the next writer. */
  readonly giveUp: () => void;
  readonly #listeners = new Set<() => void>();

  constructor(giveUp: () => void) {
    this.giveUp = giveUp;
  }

  set(error: HearsayError | undefined): void {
    if (error?.code === this.error?.code) return;
    this.error = error;
    for (const listener of [...this.#listeners]) listener();
  }

  /** Calls `listener` when `error` changes. Returns a function that stops it. */
  follow(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

/** Waits for `commit`, but not through a stall. For steps that must work on a full disk, such as opening a store. */
export function unlessStalled(stall: Stall | undefined, commit: Promise<void>): Promise<void> {
  if (stall === undefined) return commit;
  let stop = (): void => {};
  const stalled = new Promise<void>((resolve) => {
    if (stall.error === undefined) stop = stall.follow(resolve);
    else resolve();
  });
  return Promise.race([commit, stalled]).finally(stop);
}
