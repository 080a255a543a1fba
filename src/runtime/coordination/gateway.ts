/**
 * The two things that keys, locks and queues need: a way to reach the agreement table, and a clock. A member, a leaf,
 * the HTTP client and the simulator each provide them, so the code in this directory is the same for all.
 */
import type { AgreementRequest, Answer, RowKind, RowRange, ViewedRows } from '../../core/protocol/agreement.ts';
import type { Now } from '../../core/protocol/terms.ts';
import type { TaskEnvironment } from '../../platform/system/task.ts';

/** Every method rejects with the signal's reason when it aborts, and with `StorageClosed` once its owner has closed. */
export interface Gateway {
  /** Resolves with a recent decided revision, normally at once. Rejects with `AgreementOff` or `NoMajority`. */
  since(signal: AbortSignal): Promise<number>;
  /**
   * Makes one try. Without a leader, it answers `unavailable` quickly. It has no timeout of its own. A member
   * counts it against the fair share of `user`, and answers `lost` if another user needs its room.
   */
  submit(request: AgreementRequest, signal: AbortSignal, user?: string): Promise<Answer>;
  /**
   * Resolves when another try may succeed: after revision `after`, the key has changed, the lease has become free, or
   * the queue has a ready job. It also resolves early when the leader or the connection changes. It never polls.
   */
  wait(kind: RowKind, name: string, after: number, signal: AbortSignal): Promise<void>;
  /** Reads the local view, which also works offline. */
  view(range: RowRange, signal: AbortSignal): Promise<ViewedRows>;
  /** Yields the rows in the range, and again whenever they have changed. A slow reader skips states. */
  watch(range: RowRange, signal: AbortSignal): AsyncIterable<ViewedRows>;
}

export interface Environment extends TaskEnvironment {
  now(): Now;
  /** Like `after`, but the timer does not keep the process running. */
  afterIdle?(ms: number, callback: () => void): () => void;
  /** 32 random hexadecimal digits. */
  id(): string;
  /** Reports an error of a worker that has no `onError`. */
  warn?(text: string, error: unknown): void;
}
