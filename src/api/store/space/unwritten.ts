/**
 * The user's work that is only in memory and is not a write yet, such as the edits of a disconnected document or a running
 * `put` of a file. It counts as unsent. Each space has one of these in each tab.
 */
export class Unwritten {
  /** Called after `count` has changed, in a microtask. */
  changed = (): void => {};
  readonly #held = new Set<{ readonly write: (() => void) | undefined }>();

  get count(): number {
    return this.#held.size;
  }

  /** Counts one item until the result is called. `write` hands the item to the store at once, and must not throw. */
  hold(write?: () => void): () => void {
    const item = { write };
    this.#held.add(item);
    queueMicrotask(this.changed);
    return () => void (this.#held.delete(item) && queueMicrotask(this.changed));
  }

  /** Hands over all items that can be written now. */
  write(): void {
    for (const { write } of [...this.#held]) write?.();
  }
}
