/**
 * `agreed`, `lock`, `lease` and `queue` for a store in a page. Their code loads on first use, so invalid arguments
 * reject instead of throwing.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Coordinating, QueueWorker } from '../runtime/coordination/coordination.ts';
import type { PageCall } from '../api/store/features/coordinating.ts';
import { isComposing } from '../api/store/space/drafting.ts';
import type { ObserverSlot } from '../api/store/space/context.ts';

function refuse(): never {
  throw new HearsayError('NotPermitted', 'A leaf cannot manage agreement. Use a member.');
}

export function standIns(slot: ObserverSlot): Record<keyof Coordinating | 'agreement', unknown> {
  /** The promise also stands in for a worker and for a watch. */
  const call = (...values: PageCall): unknown => {
    const wasComposing = isComposing;
    const result = import('./agreement.ts').then((loaded) => loaded.carryOut(slot, wasComposing, values));
    return Object.assign(result, {
      stop: async () => ((await result) as QueueWorker).stop(),
      async *[Symbol.asyncIterator]() {
        yield* (await result) as AsyncIterable<unknown>;
      },
    });
  };
  /** A handle lacks `then`, symbols and the marks that frameworks look for, such as `__v_raw`. */
  const handleOf =
    (kind: keyof Coordinating) =>
    (...given: unknown[]): unknown =>
      new Proxy(
        {},
        {
          get: (_, method) =>
            /^then|[\W_]/.test(String(method))
              ? undefined
              : (...values: unknown[]) => call(kind, given, method, values),
        },
      );
  const reject = async (): Promise<never> => refuse();
  return {
    agreement: { init: reject, recover: reject, setVoters: reject, status: refuse },
    agreed: handleOf('agreed'),
    lease: handleOf('lease'),
    queue: handleOf('queue'),
    lock: (...given: unknown[]) => call('lock', given),
  };
}
