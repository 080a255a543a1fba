/** Polls until a condition holds. */
import { vi } from 'vitest';

/** For what never comes: on a busy machine anything may take long. */
const NEVER_MS = 60_000;

/** Asks again until `check` throws nothing, and resolves with what it returned. */
export const eventually = <Result>(check: () => Result | Promise<Result>): Promise<Result> =>
  vi.waitFor(check, { timeout: NEVER_MS, interval: 20 });
