/**
 * The user's work that is only in memory and is not a write yet, such as the edits of a disconnected document or a running
 * `put` of a file. It counts as unsent. Each space has one of these in each tab.
 */
import type { UnwrittenWork } from '../../access/local.ts';

export class Unwritten implements UnwrittenWork {
  /** Called after `count` has changed, in a microtask. */
  changed = (): void => {};
  readonly #held = new Set<{ readonly write: (() => void) | undefined; readonly key: string | undefined }>();
  readonly #moved: () => void;
  readonly #wakers: (() => void)[] = [];

  /** `moved` is called like `changed`. */
  constructor(moved: () => void) {
    this.#moved = moved;
  }

  get count(): number {
    return this.#held.size;
  }

  get keys(): string[] {
    return [...this.#held].flatMap(({ key }) => key ?? []);
  }

  hold(write?: () => void, key?: string): () => void {
    const item = { write, key };
    this.#held.add(item);
    this.#announce();
    return () => void (this.#held.delete(item) && this.#announce());
  }

  /** Whether an item has no `write`, so that only waiting saves it. */
  get isRunning(): boolean {
    return [...this.#held].some(({ write }) => write === undefined);
  }

  /** Resolves at the next change. */
  nextChange(): Promise<void> {
    return new Promise((resolve) => this.#wakers.push(resolve));
  }

  #announce(): void {
    for (const wake of this.#wakers.splice(0)) wake();
    queueMicrotask(this.changed);
    queueMicrotask(this.#moved);
  }

  /** Hands over all items that can be written now. */
  write(): void {
    for (const { write } of [...this.#held]) write?.();
  }
}
