/**
 * The agreement feature in a page. Its code loads on first use (agreement.ts), so invalid arguments reject instead of throwing.
 */
import type { AgreementFeature } from '../api/store/features/feature.ts';
import { LEAF_AGREEMENT_OPERATOR } from '../api/store/features/refusing.ts';
import { isComposing } from '../api/store/space/drafting.ts';
import type { Coordinating, QueueWorker } from '../runtime/coordination/coordination.ts';
import type { AgreementParts, PageAgreement, PageCall } from './agreement.ts';

export function pageAgreement(parts: AgreementParts): AgreementFeature {
  let started: PageAgreement | undefined;
  const start = async (): Promise<PageAgreement> => {
    const { startAgreement } = await import('./agreement.ts');
    return (started ??= startAgreement(parts));
  };
  /** The promise also stands in for a worker and for a watch. */
  const call = (...values: PageCall): unknown => {
    const wasComposing = isComposing;
    const result = start().then((agreement) => agreement.invoke(wasComposing, values));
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
    (...parameters: unknown[]): unknown =>
      new Proxy(
        {},
        {
          get: (_, method) =>
            /^then|[\W_]/.test(String(method))
              ? undefined
              : (...values: unknown[]) => call(kind, parameters, method, values),
        },
      );
  const calls: Record<keyof Coordinating, unknown> = {
    agreed: handleOf('agreed'),
    lease: handleOf('lease'),
    queue: handleOf('queue'),
    lock: (...parameters: unknown[]) => call('lock', parameters),
  };
  return {
    calls: calls as Coordinating,
    operator: LEAF_AGREEMENT_OPERATOR,
    gateway: async () => (await start()).gateway(),
    release: () => started?.release(),
  };
}
