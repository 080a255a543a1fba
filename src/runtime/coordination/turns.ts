/**
 * Makes calls of one store or client take turns, in the order in which they began. Otherwise n concurrent updates of a
 * key all conflict, and need about n² tries. Safety never depends on a turn: the table compares versions and tokens.
 *
 * A queue holds only calls that are in progress, and each leaves it at its timeout.
 */

export interface Turn {
  /** True if there was no earlier turn. */
  readonly isFirst: boolean;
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
    return { isFirst: queue.size === 1, begun, end };
  }
}
