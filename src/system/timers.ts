/**
 * Time, as an argument: for what waits by itself, and is tested with a clock that the test turns. And what Node's event loop has
 * and a page lacks.
 */

export interface Timers {
  /** Monotonic, ms. */
  now(): number;
  /** Calls back once, not before `delayMs` has passed; never inside this call. */
  setTimeout(callback: () => void, delayMs: number): unknown;
  /** Of what `setTimeout` gave; one that was called or cleared before is fine. */
  clearTimeout(timer: unknown): void;
}

/** Calls back in the next turn of the event loop, when what had come by now has been seen to. */
export const soon: (callback: () => void) => void =
  typeof setImmediate === 'function' ? (callback) => void setImmediate(callback) : afterMessage;

const waiting: (() => void)[] = [];
let channel: MessageChannel | undefined;

/** In a page: a message is no timer, which would wait for 4 ms, and in a hidden tab for a second. */
function afterMessage(callback: () => void): void {
  if (channel === undefined) {
    channel = new MessageChannel();
    channel.port1.onmessage = () => waiting.shift()?.();
  }
  waiting.push(callback);
  channel.port2.postMessage(0);
}

export type Timer = ReturnType<typeof setTimeout>;

/** A timer that is no reason for the process to stay. A page stays for other reasons. */
export function idle(timer: Timer): Timer {
  (timer as { unref?: () => void }).unref?.();
  return timer;
}

/** That of this process. Its timers keep the process alive: a node that waits for a peer is at work. */
export const processTimers: Timers = {
  now: () => performance.now(),
  setTimeout: (callback, delayMs) => setTimeout(callback, delayMs),
  clearTimeout: (timer) => clearTimeout(timer as Timer),
};

/** As `processTimers`, for what goes on beside other work and is no reason for the process to stay. */
export const idleTimers: Timers = {
  ...processTimers,
  setTimeout: (callback, delayMs) => idle(setTimeout(callback, delayMs)),
};
