/**
 * Tracks the callers that wait for large removals, which run a slice of records at a time (replica/data/removals.ts). Like
 * any other change, a removal returns a `Write` for the caller to await. That `Write` is attached to a commit only when
 * the last slice has been written, so it resolves once the whole removal is durable.
 */
import type { RemovalId, Removed } from '../../core/protocol/terms.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { Commit } from './group-commit.ts';
import { type Replicate, Write } from './write.ts';

export interface Removing {
  readonly write: Write;
  /** Resolves once all the removal's events are written. */
  readonly removed: Promise<Removed>;
}

interface Waiter extends Removing {
  readonly resolve: (removed: Removed) => void;
  readonly reject: (error: HearsayError) => void;
}

export class RemovalWaiters {
  readonly #waiters = new Map<RemovalId, Waiter>();

  /** Starts to track a removal, unless it is tracked. */
  of(removal: RemovalId, replicate: Replicate): Removing {
    const known = this.#waiters.get(removal);
    if (known !== undefined) return known;
    let settle: Pick<Waiter, 'resolve' | 'reject'> | undefined;
    const removed = new Promise<Removed>((resolve, reject) => (settle = { resolve, reject }));
    // The removal may never be awaited.
    const over = removed.then(
      () => {},
      () => {},
    );
    const waiter = {
      write: new Write(replicate, over),
      removed,
      ...(settle as unknown as Pick<Waiter, 'resolve' | 'reject'>),
    };
    this.#waiters.set(removal, waiter);
    return waiter;
  }

  /** True if no removal that is tracked is in progress. */
  get isIdle(): boolean {
    return this.#waiters.size === 0;
  }

  /** Settles a finished removal, whose last events are in `commit`. A removal from an earlier run may have no waiter. */
  over(removed: Removed, commit: Commit): void {
    const { removal, events, damagedCount } = removed;
    const waiter = this.#waiters.get(removal);
    this.#waiters.delete(removal);
    if (waiter === undefined) return;
    if (damagedCount > 0) return fail(waiter, corrupt(damagedCount));
    waiter.write.settle(commit, events);
    waiter.resolve(removed);
  }

  /**
   * Settles unfinished removals, which resume at the next start. They are stored as pending removals, which are durable
   * with `commit`, so readers already see them as done.
   */
  postpone(commit: Commit, closed: HearsayError): void {
    for (const { write, reject } of this.#waiters.values()) {
      write.settle(commit, []);
      reject(closed);
    }
    this.#waiters.clear();
  }

  /** Fails all unfinished removals. */
  fail(error: HearsayError): void {
    for (const waiter of this.#waiters.values()) fail(waiter, error);
    this.#waiters.clear();
  }
}

function fail({ write, reject }: Waiter, error: HearsayError): void {
  const never = new Commit();
  never.fail(error);
  write.settle(never, []);
  reject(error);
}

const corrupt = (count: number): HearsayError =>
  new HearsayError(
    'RecordDamaged',
    `${count} corrupt records could not be removed. Retry after a peer has connected.`,
    { damaged: count },
  );
