/**
 * Timers as an injectable interface, so that tests can control the time. Also provides the parts of Node's event loop
 * that browsers lack.
 */

export interface Timers {
  /** Returns monotonic time in ms. */
  now(): number;
  /** Calls `callback` once, after at least `delayMs`, and never synchronously. */
  setTimeout(callback: () => void, delayMs: number): unknown;
  /** Cancels a timer from `setTimeout`. Does nothing if it has already fired or been cancelled. */
  clearTimeout(timer: unknown): void;
}

/** Calls `callback` in the next turn of the event loop, after the events that are already queued. */
export const soon: (callback: () => void) => void =
  typeof setImmediate === 'function' ? (callback) => void setImmediate(callback) : afterMessage;

const waiting: (() => void)[] = [];
let channel: MessageChannel | undefined;

/** For browsers. Uses a message, because a timer would wait 4 ms, or a second in a hidden tab. */
function afterMessage(callback: () => void): void {
  if (channel === undefined) {
    channel = new MessageChannel();
    channel.port1.onmessage = () => waiting.shift()?.();
  }
  waiting.push(callback);
  channel.port2.postMessage(0);
}

export type Timer = ReturnType<typeof setTimeout>;

/** Unrefs a timer, so that it does not keep the process alive. Does nothing in a browser. */
export function idle(timer: Timer): Timer {
  (timer as { unref?: () => void }).unref?.();
  return timer;
}

/** The real timers. They keep the process alive, because a node that waits for a peer is still working. */
export const processTimers: Timers = {
  now: () => performance.now(),
  setTimeout: (callback, delayMs) => setTimeout(callback, delayMs),
  clearTimeout: (timer) => clearTimeout(timer as Timer),
};

/** Like `processTimers`, for background work that should not keep the process alive. */
export const idleTimers: Timers = {
  ...processTimers,
  setTimeout: (callback, delayMs) => idle(setTimeout(callback, delayMs)),
};
