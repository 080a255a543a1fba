/** Exponential backoff and its jitter, for everything that retries. Randomness is passed in. */

/** The delay before a retry: `firstMs` if `retries` is 0, twice as long after each further one, and at most `maxMs`. */
export const backoffMs = (retries: number, firstMs: number, maxMs = Infinity): number =>
  Math.min(firstMs * 2 ** retries, maxMs);

/**
 * Shortens a delay by up to half, so that callers that failed together do not retry together. `randomness` is between
 * 0, for half the delay, and 1, for all of it.
 */
export const withJitter = (ms: number, randomness: number): number => (ms * (1 + randomness)) / 2;
