/** The part of the agreement feature that members, leaves and pages share. A page loads it on first use. */
import { HearsayError } from '../../../../crdts/error.ts';
import { fitText } from '../../../core/protocol/agreement-check.ts';
import { type Coordination, coordinate } from '../../../runtime/coordination/coordination.ts';
import type { Gateway } from '../../../runtime/coordination/gateway.ts';
import { systemEnvironment } from '../../../runtime/coordination/system.ts';
import { isComposing } from '../space/drafting.ts';
import type { SpaceBackend } from '../space/backend.ts';
import type { AgreementFeature } from './feature.ts';

export type AgreementCalls = Pick<AgreementFeature, 'calls' | 'gateway' | 'release'>;

/** The coordination itself is made on first use. */
export function callsThrough(space: Pick<SpaceBackend, 'status'>, gateway: () => Promise<Gateway>): AgreementCalls {
  let coordination: Coordination | undefined;
  const started = (): Coordination =>
    (coordination ??= coordinate(gateway, systemEnvironment, {
      owner: fitText(space.status().name),
      guard: () => refuseInBatch(isComposing),
    }));
  return {
    calls: {
      agreed: (key) => started().agreed(key),
      lock: (name, run, options) => started().lock(name, run, options),
      lease: (name) => started().lease(name),
      queue: (name) => started().queue(name),
    },
    gateway,
    release: () => coordination?.close(),
  };
}

export function refuseInBatch(isInBatch: boolean): void {
  const text = 'Agreed keys, locks and queues cannot be part of a batch. Call them before or after batch().';
  if (isInBatch) throw new HearsayError('BatchNotSynchronous', text);
}

/** The gateway of a leaf in a named space, which does not follow the members and rights of the default space. */
export async function refuseInSpace(): Promise<never> {
  const text = 'Agreed keys, locks and queues belong to the default space. Use a store that is opened without space.';
  throw new HearsayError('InvalidOption', text, { option: 'space' });
}
