/**
 * Stand-ins for agreed keys, locks, leases and queues in a page. Each call loads the real code, so a page that makes
 * none never downloads it. Invalid arguments therefore reject instead of throwing.
 */
import type { Coordinating, QueueWorker } from '../coordination/coordination.ts';
import { isComposing } from '../store/drafting.ts';
import type { ObserverSlot } from '../store/observer.ts';

/** The methods of all three kinds of handles. */
export const HANDLE_METHODS =
  'get set delete update create compareAndSet watch acquire tryAcquire holder add work counts deadLetters requeue discard';

/** The result is a promise that can also stand in for a worker and for a watch. */
export function callLazily(
  slot: ObserverSlot,
  ...call: [kind: keyof Coordinating, values: unknown[], name?: string, method?: string]
): unknown {
  const wasComposing = isComposing;
  const result = import('../store/coordinating.ts').then((loaded) => loaded.invoke(slot, wasComposing, ...call));
  return Object.assign(result, {
    stop: async () => ((await result) as QueueWorker).stop(),
    async *[Symbol.asyncIterator]() {
      yield* (await result) as AsyncIterable<unknown>;
    },
  });
}

export const lazyHandle = (slot: ObserverSlot, kind: keyof Coordinating, name: string): unknown =>
  Object.fromEntries(
    HANDLE_METHODS.split(' ').map((method) => [
      method,
      (...values: unknown[]) => callLazily(slot, kind, values, name, method),
    ]),
  );
