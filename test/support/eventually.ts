/** Polls until a condition holds. */
import { vi } from 'vitest';

/** A generous timeout, because anything may take long on a busy machine. */
const NEVER_MS = 60_000;

/** Retries until `check` does not throw, and resolves with its result. */
export const eventually = <Result>(check: () => Result | Promise<Result>): Promise<Result> =>
  vi.waitFor(check, { timeout: NEVER_MS, interval: 20 });
