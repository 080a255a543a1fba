/**
 * Refuses another body under an idempotency key that this member has passed to the voters. They know only the request's
 * id, and would answer with the outcome of the first body.
 *
 * Known limit: the keys are in one member's memory. The id cannot include the body, because members of 0.6.0
 * would then execute a retry again.
 */
import { keyReused, OPERATION_TTL_MS } from '../../../core/quorum/operations.ts';
import type { ApiStore } from '../../types/api-store.ts';
import { digestOfJson } from '../request-digest.ts';
import type { Call } from '../route.ts';

/** About 2 MB. The oldest key makes room. */
const KEYS_MAX = 10_000;

interface Use {
  readonly digest: number;
  readonly untilMs: number;
}

const usesByNode = new WeakMap<ApiStore, Map<string, Use>>();

/** Throws `IdempotencyKeyReused`. Returns the function to call once the voters have decided the request. */
export function checkUnused({ context, space, body }: Call, id: string): () => void {
  const uses = usesByNode.get(context.store) ?? new Map<string, Use>();
  usesByNode.set(context.store, uses);
  const name = id + (space ?? '');
  const digest = digestOfJson(body);
  const use = uses.get(name);
  if (use !== undefined && use.digest !== digest && performance.now() < use.untilMs) throw keyReused();
  return () => {
    uses.delete(name);
    if (uses.size >= KEYS_MAX) uses.delete(uses.keys().next().value as string);
    uses.set(name, { digest, untilMs: performance.now() + OPERATION_TTL_MS });
  };
}
