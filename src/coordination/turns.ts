/**
 * Makes the updates of one key by one store or client take turns. Otherwise n concurrent updates all conflict, and need
 * about n² tries. Turns only save work: compare-and-set keeps an update atomic, also after its turn has ended.
 *
 * A queue holds only calls that are in progress, and each leaves it at its timeout.
 */

export interface Turn {
  /** Resolves when all earlier turns have ended. */
  readonly begun: Promise<void>;
  /** Ends the turn, or leaves the queue. With `beginsAll`, all waiting turns begin at once. Idempotent. */
  readonly end: (beginsAll?: boolean) => void;
}

export class Turns {
  readonly #queues = new Map<string, Set<() => void>>();

  take(name: string): Turn {
    const queue = this.#queues.get(name) ?? new Set();
    let begin!: () => void;
    const begun = new Promise<void>((resolve) => (begin = resolve));
    this.#queues.set(name, queue.add(begin));
    if (queue.size === 1) begin();
    const end = (beginsAll = false): void => {
      if (!queue.delete(begin)) return;
      if (queue.size === 0) this.#queues.delete(name);
      // The first one may have begun already.
      for (const next of queue) {
        next();
        if (!beginsAll) break;
      }
    };
    return { begun, end };
  }
}
