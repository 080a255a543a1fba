/**
 * Keeps clients away from a member that has just started, until it has what the others wrote meanwhile. It would otherwise show
 * deleted sessions, and take extended keys for expired ones, which the next write then replaces for everyone.
 *
 * The wait has limits, because a member must also serve while it is cut off. Once it is over, it does not begin again.
 */
import { CATCH_UP_MS } from '../../runtime/node/limits.ts';
import type { RedisStore } from './contract.ts';
import { RedisError } from './replies.ts';

/** How long a member looks for another one. */
const SEARCH_MS = 5_000;

/** Clients and health checks know this kind from a Redis that reads its data at the start. */
export const loadingError = (): RedisError =>
  new RedisError('LOADING This member is catching up with the others. Retry, or use another one');

/** Returns a function that tells whether the member is still loading. */
export function watchLoading(store: RedisStore): () => boolean {
  const beginMs = performance.now();
  let connectedMs = beginMs;
  let isLoading = !store.isReady() || store.isConnected();
  return () => {
    if (!isLoading) return false;
    const nowMs = performance.now();
    // A link that drops while the member catches up starts another search.
    if (store.isConnected()) connectedMs = nowMs;
    isLoading =
      (!store.isReady() || store.isBehind()) && nowMs - connectedMs < SEARCH_MS && nowMs - beginMs < CATCH_UP_MS;
    return isLoading;
  };
}
