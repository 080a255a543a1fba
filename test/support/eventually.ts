/** Polls until a condition holds. */
import { vi } from 'vitest';

/** A generous timeout, because anything may take long on a busy machine. */
const NEVER_MS = 60_000;
/** A poll may cost a request or a call into a browser. It takes processor time from the work that it waits for. */
const PAUSE_MS_MAX = 250;

/** From before a test fakes the timers. */
const { setTimeout: setRealTimeout } = globalThis;

/** Retries until `check` does not throw, and resolves with its result. It retries less often the longer it waits. */
export function eventually<Result>(check: () => Result | Promise<Result>): Promise<Result> {
  let failureCount = 0;
  const attempt = async (): Promise<Result> => {
    try {
      return await check();
    } catch (error) {
      await new Promise((resolve) => setRealTimeout(resolve, Math.min(5 * failureCount++, PAUSE_MS_MAX)));
      throw error;
    }
  };
  return vi.waitFor(attempt, { timeout: NEVER_MS, interval: 20 });
}
