/**
 * The agreement feature in a page. Its code loads on first use (agreement.ts), so invalid arguments reject instead of throwing.
 *
 * The app gets its handles before that code is there. So each is a *stand-in*: a proxy whose methods load the code, and
 * then make the same call on a real handle.
 */
import type { AgreementFeature } from '../../api/store/features/feature.ts';
import { LEAF_AGREEMENT_OPERATOR } from '../../api/store/features/refusing.ts';
import { isComposing } from '../../api/store/space/drafting.ts';
import type { Coordinating, QueueWorker } from '../../runtime/coordination/coordination.ts';
import type { AgreementParts, PageAgreement, PageCall } from './agreement.ts';

export const pageAgreement = (parts: AgreementParts): AgreementFeature =>
  standIn(async () => {
    const { startAgreement } = await import('./agreement.ts');
    return () => startAgreement(parts);
  });

/** `load` resolves with the function that makes the real calls. */
function standIn(load: () => Promise<() => PageAgreement>): AgreementFeature {
  let started: PageAgreement | undefined;
  let isReleased = false;
  const start = async (): Promise<PageAgreement> => {
    const make = await load();
    started ??= make();
    if (isReleased) void started.release();
    return started;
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
    fork: () => standIn(async () => (await start()).fork),
    release: () => {
      isReleased = true;
      return started?.release();
    },
  };
}
