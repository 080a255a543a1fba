/**
 * Who waits for removals that go on in slices (replica/removals.ts): each has a `Write`, as every other change has, that becomes
 * part of a commit only when the last slice was made.
 */
import type { RemovalId, Removed } from '../protocol/terms.ts';
import type { Clock } from '../../crdts/clock.ts';
import { HearsayError } from '../../crdts/error.ts';
import { Commit } from './group-commit.ts';
import { type Replicate, Write } from './write.ts';

export interface Removing {
  readonly write: Write;
  /** Resolves with all of its events, once they are written. */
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
    // Nobody may be waiting.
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

  /** Nothing is being removed that was begun in this run. */
  get isIdle(): boolean {
    return this.#waiters.size === 0;
  }

  /** Its last events are part of `commit`. One that was begun before the last start has nobody who waits. */
  over({ removal, events, damagedCount }: Removed, commit: Commit): void {
    const waiter = this.#waiters.get(removal);
    this.#waiters.delete(removal);
    if (waiter === undefined) return;
    if (damagedCount > 0) return fail(waiter, corrupt(damagedCount));
    waiter.write.settle(commit, events);
    waiter.resolve(events);
  }

  /** They go on at the next start: what is noted of them is durable with `commit`, and so they are to whoever reads. */
  postpone(commit: Commit, closed: HearsayError): void {
    for (const { write, reject } of this.#waiters.values()) {
      write.settle(commit, []);
      reject(closed);
    }
    this.#waiters.clear();
  }

  /** None goes on in this process. */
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
    `${count} records could not be removed, since the disk has damaged them: try again once a peer was connected`,
    { damaged: count },
  );
