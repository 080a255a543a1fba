/**
 * Stand-ins for agreed keys, locks, leases and queues. The first call loads the real code (gateway.ts), so a bundle that
 * makes none stays small. Invalid arguments therefore reject instead of throwing.
 */
import type { Coordinating, QueueWorker } from '../../runtime/coordination/coordination.ts';
import type { Sender } from './sender.ts';

/** The methods of all three kinds of handles. */
const METHODS =
  'get set delete update create compareAndSet watch acquire tryAcquire holder add work counts deadLetters requeue discard';

type Methods = Readonly<Record<string, (...values: unknown[]) => unknown>>;

export const loaded = async (sender: Sender): Promise<Coordinating> =>
  (await import('./gateway.ts')).coordinationOf(sender);

export function lazyHandle<Handle>(sender: Sender, kind: 'agreed' | 'lease' | 'queue', name: string): Handle {
  const call = (method: string, values: unknown[]): unknown => {
    const result = loaded(sender).then((real) => (real[kind](name) as unknown as Methods)[method]!(...values));
    // `work` and `watch` do not return promises, so the promise also stands in for their results.
    return Object.assign(result, {
      stop: async () => ((await result) as QueueWorker).stop(),
      async *[Symbol.asyncIterator]() {
        yield* (await result) as AsyncIterable<unknown>;
      },
    });
  };
  return Object.fromEntries(
    METHODS.split(' ').map((method) => [method, (...values: unknown[]) => call(method, values)]),
  ) as Handle;
}
