/**
 * Limits how long the app waits for a storage that stalls (platform/storage/stall.ts). A short stall goes unnoticed. In a
 * long one the wait rejects, like that for a quorum: the write is not undone, and the error has `facts.isRetrying`.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { StoreFailure } from '../../api/types/device.ts';
import { idle } from '../../platform/system/timers.ts';

/** The stall is polled, because a `status` listener would make the store compute its status in every turn. */
export const STALL_CHECK_MS = 625;
/** That is 5 s, in which the storage retries at least twice. A frozen tab makes no checks, so that time does not count. */
const CHECKS_MAX = 8;

export interface StallLimitParts {
  readonly stall: () => StoreFailure | undefined;
  /** Returns true if this tab has writes that are not durable. */
  readonly hasPending?: () => boolean;
  /** Called once per stall, when such writes have waited too long. */
  readonly overdue?: (error: HearsayError) => void;
}

export class StallLimit {
  readonly #parts: StallLimitParts;
  /** The function that rejects each wait, and how many checks in a row have found it stalled. */
  readonly #waits = new Map<(error: HearsayError) => void, number>();
  /** The same count for the tab's writes, awaited or not. */
  #pendingCount = 0;
  #isCheckDue = false;

  constructor(parts: StallLimitParts) {
    this.#parts = parts;
  }

  /** Settles like `wait`, or rejects with `StorageFull` or `StorageFailed`. */
  readonly limit = <Result>(wait: Promise<Result>): Promise<Result> =>
    new Promise((resolve, reject) => {
      this.#waits.set(reject, 0);
      void wait.then(resolve, reject).then(() => this.#waits.delete(reject));
      this.watch();
    });

  /** Call with each write. */
  watch(): void {
    if (this.#isCheckDue) return;
    this.#isCheckDue = true;
    idle(setTimeout(() => this.#check(), STALL_CHECK_MS));
  }

  #check(): void {
    const hasPending = this.#parts.hasPending?.() === true;
    this.#isCheckDue = false;
    if (!hasPending) this.#pendingCount = 0;
    if (!hasPending && this.#waits.size === 0) return;
    this.watch();
    const stall = this.#parts.stall();
    for (const [reject, count] of this.#waits) {
      this.#waits.set(reject, stall ? count + 1 : 0);
      if (stall && count >= CHECKS_MAX && this.#waits.delete(reject)) reject(overdue(stall));
    }
    if (stall === undefined) this.#pendingCount = 0;
    else if (hasPending && this.#pendingCount++ === CHECKS_MAX) this.#parts.overdue?.(overdue(stall));
  }
}

const overdue = ({ code, message, ...facts }: StoreFailure): HearsayError =>
  new HearsayError(code, `${message} Do not repeat them.`, { ...facts, lost: 0 });

/** The error of a `close` that has stopped waiting. `lost` writes did not fit `localStorage`. */
export function closedInStall({ code }: HearsayError, lost: number): HearsayError {
  const outcome = lost === 0 ? 'They are kept for the next visit.' : `The last ${lost} may be lost.`;
  const text = `The store has closed before the browser's storage accepted its writes. ${outcome}`;
  return new HearsayError(code, text, { isRetrying: lost === 0, lost });
}
