/**
 * Tracks the callers that wait for large removals, which run a slice of records at a time (replica/removals.ts). Like
 * any other change, a removal returns a `Write` for the caller to await. That `Write` is attached to a commit only when
 * the last slice has been written, so it resolves once the whole removal is durable.
 */
import type { RemovalId, Removed } from '../../core/protocol/terms.ts';
import type { Clock } from '../../../crdts/clock.ts';
import { HearsayError } from '../../../crdts/error.ts';
import { Commit } from './group-commit.ts';
import { type Replicate, Write } from './write.ts';

export interface Removing {
  readonly write: Write;
  /** Resolves with all the removal's events once they are written. */
  readonly events: Promise<Clock>;
}

interface Waiter extends Removing {
  readonly resolve: (events: Clock) => void;
  readonly reject: (error: HearsayError) => void;
}

export class RemovalWaiters {
  readonly #waiters = new Map<RemovalId, Waiter>();

  begun(removal: RemovalId, replicate: Replicate): Removing {
    let settle: Pick<Waiter, 'resolve' | 'reject'> | undefined;
    const events = new Promise<Clock>((resolve, reject) => (settle = { resolve, reject }));
    // The removal may never be awaited.
    const over = events.then(
      () => {},
      () => {},
    );
    const waiter = {
      write: new Write(replicate, over),
      events,
      ...(settle as unknown as Pick<Waiter, 'resolve' | 'reject'>),
    };
    this.#waiters.set(removal, waiter);
    return waiter;
  }

  /** True if no removal that was started in this run is in progress. */
  get isIdle(): boolean {
    return this.#waiters.size === 0;
  }

  /** Settles a finished removal, whose last events are in `commit`. A removal from an earlier run has no waiter. */
  over({ removal, events, damagedCount }: Removed, commit: Commit): void {
    const waiter = this.#waiters.get(removal);
    this.#waiters.delete(removal);
    if (waiter === undefined) return;
    if (damagedCount > 0) return fail(waiter, corrupt(damagedCount));
    waiter.write.settle(commit, events);
    waiter.resolve(events);
  }

  /**
   * Settles unfinished removals, which resume at the next start. Their notes are durable with `commit`, so readers
   * already see them as done.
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
