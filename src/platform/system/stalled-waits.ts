/** For callers whose wait a stalled storage has ended (../storage/stall.ts). They need only the error, and no storage. */
import type { HearsayError } from '../../../crdts/errors/error.ts';

/** Returns true if the error only ends a wait for a stalled storage. The writes are kept. */
export const isRetrying = (error: unknown): boolean =>
  (error as Partial<HearsayError> | undefined)?.facts?.['isRetrying'] === true;

/** Repeats `wait` for as long as a stall ends it. */
export function throughStalls<Result>(wait: () => PromiseLike<Result>): Promise<Result> {
  const again = (error: unknown): Promise<Result> => (isRetrying(error) ? throughStalls(wait) : Promise.reject(error));
  return Promise.resolve(wait().then(undefined, again));
}
