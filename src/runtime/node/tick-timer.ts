/**
 * The timer that ticks a state machine. The machine says after every step when it next needs a tick. The timer only
 * ever moves earlier, so most steps cost nothing. An early tick is harmless: the machine checks the time and requests
 * the next one.
 */
import { idle, soon, type Timer } from '../../platform/system/timers.ts';

/** The longest delay that timers support. A longer one fires immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class TickTimer {
  readonly #tick: () => void;
  #timer: Timer | undefined;
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(tick: () => void) {
    this.#tick = tick;
  }

  /** Requests a tick no later than `dueMs`, on the monotonic clock. Does nothing if one is already due by then. */
  set(dueMs: number, keepsProcessAlive: boolean): void {
    if (dueMs >= this.#dueMs) return;
    this.#dueMs = dueMs;
    clearTimeout(this.#timer);
    const delayMs = Math.min(Math.max(0, dueMs - performance.now()), TIMER_MS_MAX);
    // Tick after the messages that have already arrived. After a process pause, they show that peers are alive.
    this.#timer = setTimeout(() => soon(() => this.#fire()), delayMs);
    if (!keepsProcessAlive) idle(this.#timer);
  }

  /** Call when the machine has ended. A tick whose timer has already fired still runs. */
  stop(): void {
    clearTimeout(this.#timer);
  }

  #fire(): void {
    this.#dueMs = Number.POSITIVE_INFINITY;
    this.#tick();
  }
}
