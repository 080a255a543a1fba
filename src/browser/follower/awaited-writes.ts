/**
 * Creates and settles the `Write` objects that the app holds for a follower's forwarded writes. The app's wait has
 * three states:
 *
 *     waiting ──the leader answers──────────────────────▶ answered
 *        └──────the signal of a write with `w` aborts───▶ aborted
 *
 * Only the leader has connections, so a `Write` awaits its quorum by a call to the leader (pending-calls.ts). That
 * quorum also covers the `earlier` events that the write *relies on* (relied-on.ts).
 *
 * Invariant: each `Write` settles once. An abort does not withdraw the write, which stays pending in following.ts.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { soon } from '../../platform/system/timers.ts';
import { Commit, DURABLE } from '../../runtime/node/group-commit.ts';
import { type Replicate, Write } from '../../runtime/node/write.ts';
import type { ResolvedWriteOptions } from '../../api/types/hosts.ts';
import type { ForwardedWriteNames } from '../forwarded-writes/names.ts';
import { earlierOf } from '../forwarded-writes/results.ts';
import type { Kept } from '../leader/own-writes.ts';
import { type Done, type Earlier, errorOf, type ForwardedWrite } from '../tabs/tabs.ts';
import { until } from './pending-calls.ts';

/** The `Write` that the app holds for a forwarded write. It is created before the write's outcome is known. */
export interface OpenWrite {
  readonly write: Write;
  /** Wakes those who await `write`. Call it after `write.settle`. */
  readonly wake: () => void;
}

/** A forwarded write whose answer a `Write` waits for. */
interface AwaitedWrite {
  readonly forwarded: ForwardedWrite;
  /** Aborts the wait, if the forwarded write asks for a quorum. */
  readonly signal: AbortSignal | undefined;
  /** The dots under which reads show the write. The answer makes them final. */
  readonly names: ForwardedWriteNames;
  /** Returns the forwarded write's dots if the mirror has them. */
  readonly dotsInMirror: () => readonly Dot[] | undefined;
  /** The events that the write relied on while this tab was the leader. Undefined for a write that it made as a follower. */
  readonly formerEarlier: Earlier | undefined;
}

type Wait = 'waiting' | 'aborted' | 'answered';

/** Calls a method on the leader and resolves to its result. */
type Ask = (method: string, ...values: readonly unknown[]) => Promise<unknown>;

export class AwaitedWrites {
  readonly #ask: Ask;
  /** Awaits the quorum of a write that relies on no earlier events. */
  readonly #replicate = this.#replicateWith(undefined);

  constructor(ask: Ask) {
    this.#ask = ask;
  }

  /** Returns a `Write` that has not settled. */
  open(): OpenWrite {
    let wake = (): void => {};
    const settled = new Promise<void>((resolve) => {
      wake = resolve;
    });
    return { write: new Write(this.#replicate, settled), wake };
  }

  /**
   * Makes `write` wait for the answer to a forwarded write. Returns the function that must be called once with that
   * answer.
   */
  awaitAnswer({ write, wake }: OpenWrite, awaited: AwaitedWrite): (answer: Done) => void {
    const { forwarded, signal, names, dotsInMirror, formerEarlier } = awaited;
    const { w } = forwarded;
    let wait: Wait = 'waiting';
    // An abort ends only the app's wait. The forwarded write stays pending, and the leader still applies it.
    const onAbort = (): void => {
      if (wait !== 'waiting') return;
      wait = 'aborted';
      write.settle(DURABLE, []);
      write.waitingFor(Promise.reject(signal?.reason));
      wake();
    };
    const onAnswer = (answer: Done): void => {
      signal?.removeEventListener('abort', onAbort);
      names.settle('dots' in answer ? answer.dots : undefined);
      if (wait !== 'waiting') return;
      wait = 'answered';
      if ('isRepeated' in answer) {
        // The leader does not know the forwarded write's dots, but the mirror may.
        this.#settleDurable(write, dotsInMirror(), { ...forwarded, signal }, formerEarlier);
      } else {
        if ('dots' in answer) write.replicatingBy(this.#replicateWith(answer.earlier));
        settleBy(write, answer, w !== undefined);
      }
      wake();
    };
    // Only the wait for a quorum can be aborted.
    if (w !== undefined) signal?.addEventListener('abort', onAbort);
    return onAnswer;
  }

  /** Returns a replacement for a write that this tab has made durable as leader. Its quorum is awaited at the next leader. */
  standIn({ what, writeOptions, write }: Kept): Write {
    const dots = write?.dots ?? [];
    // A large removal has no dots until it is complete.
    const areDotsKnown = dots.length > 0 || !('removeUnder' in what);
    const earlier = write && earlierOf([write]);
    return this.#settleDurable(new Write(this.#replicate), areDotsKnown ? dots : undefined, writeOptions, earlier);
  }

  /** Settles a write that an earlier leader has made durable. If its dots are unknown, no quorum can confirm it. */
  #settleDurable(
    write: Write,
    dots: readonly Dot[] | undefined,
    { w, timeoutMs, signal }: ResolvedWriteOptions,
    earlier: Earlier | undefined,
  ): Write {
    const replicate: Replicate =
      dots === undefined ? () => Promise.reject(unknownCopies()) : this.#replicateWith(earlier);
    write.settle(DURABLE, dots ?? [], replicate);
    if (w !== undefined) write.waitingFor(replicate(dots ?? [], { copies: w, timeoutMs, signal }));
    return write;
  }

  /** Returns a function that asks the leader to await a write's quorum. `earlier` are the events that the write relies on. */
  #replicateWith(earlier: Earlier | undefined): Replicate {
    return (dots, { signal, ...options }) =>
      until(signal, this.#ask('replicate', dots, options, earlier) as ReturnType<Replicate>);
  }
}

/** Settles a write by the leader's answer. With `hasQuorum`, the leader has awaited a quorum, and the receipt names its members. */
function settleBy(write: Write, answer: Exclude<Done, { isRepeated: true }>, hasQuorum: boolean): void {
  if ('error' in answer) {
    const error = errorOf(answer.error);
    const commit = fail(write, error);
    // The write was visible in this tab until now. If the app has not awaited it, only this warning says why it has vanished.
    soon(() => {
      if (commit.unawaitedCount > 0) console.warn('A write was rejected:', error);
    });
    return;
  }
  write.settle(DURABLE, answer.dots);
  if (hasQuorum) write.waitingFor(Promise.resolve({ acknowledged: answer.acknowledged, missing: [] }));
}

/** Makes `write` reject with `error`. Returns the failed commit, which counts whether the write is awaited. */
export function fail(write: Write, error: HearsayError): Commit {
  const commit = new Commit();
  commit.fail(error);
  write.settle(commit, []);
  return commit;
}

const unknownCopies = (): HearsayError =>
  new HearsayError(
    'QuorumNotReached',
    'The leader tab closed before replication was confirmed. The write is durable here and will sync.',
  );
