/**
 * Decides when a session has caught up. Under steady writes some read is always in progress, so a session cannot wait
 * until it is idle. It has caught up when it has delivered its *backlog*: at first, everything from before it began, and
 * later, everything that it knew of at the first batch that fell behind.
 *
 * All work carries the time from which its changes may date (`sinceMs`), and passes it on to the work that it leads to.
 * The backlog is the work up to one such time. Newer work gets a later time, whatever the wall clock does.
 *
 * A walk must reach the end of its space, because a newer write may have replaced an older one. At the pace of a consumer
 * that is slower than the writers, it never would. So the busy spaces of the first backlog are *read ahead*.
 *
 * src/runtime/feed/session.ts defines *session* and *walk*. A space is *busy* if a write was reported while it waited
 * to be read. To read ahead is to go on reading although the outbox (src/runtime/feed/outbox.ts) is full.
 */
import type { Found } from './finder.ts';
import type { Outbox } from './outbox.ts';

export class Backlog {
  readonly #outbox: Outbox;
  readonly #unread: () => Iterable<number>;
  /** The time of the backlog's newest work. Null while the session keeps up: all work then counts. */
  #untilMs: number | null;
  /** The outbox's `addedCount` once the whole backlog was read. */
  #entryCount: number | undefined;
  #isFirst = true;

  /** `unread` yields the time of all work that has not reached the outbox. The session's first work has `sinceMs`. */
  constructor(outbox: Outbox, sinceMs: number, unread: () => Iterable<number>) {
    this.#outbox = outbox;
    this.#untilMs = sinceMs;
    this.#unread = unread;
  }

  /** Returns the time for work that is noticed now. */
  timeOf(wallMs: number): number {
    return this.#untilMs === null ? wallMs : Math.max(wallMs, this.#untilMs + 1);
  }

  get canReadAhead(): boolean {
    return this.#isFirst && this.#outbox.canReadAhead;
  }

  isGrowing({ sinceMs, isBusy }: Found): boolean {
    return isBusy === true && sinceMs === this.#untilMs;
  }

  isDelivered(): boolean {
    // ⚑ feed-backlog: newer work does not count.
    for (const sinceMs of this.#unread()) if (this.#untilMs === null || sinceMs <= this.#untilMs) return false;
    if (this.#untilMs === null) return this.#outbox.isEmpty;
    // A read for newer work may have picked up older changes, so the entries' own times do not tell.
    this.#entryCount ??= this.#outbox.addedCount;
    return this.#outbox.removedCount >= this.#entryCount;
  }

  /** Call after each batch is taken. Returns its `isCaughtUp`. */
  batchTaken(): boolean {
    if (this.isDelivered()) {
      this.#isFirst = false;
      this.#untilMs = null;
      this.#entryCount = undefined;
      return true;
    }
    this.#untilMs ??= [...this.#unread()].reduce((a, b) => Math.max(a, b), 0);
    return false;
  }
}
