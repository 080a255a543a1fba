/** The part of the agreement feature that members, leaves and pages share. A page loads it on first use. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { fitText } from '../../../core/protocol/agreement-check.ts';
import { type Coordination, coordinate } from '../../../runtime/coordination/coordination.ts';
import type { Gateway } from '../../../runtime/coordination/gateway.ts';
import { systemEnvironment } from '../../../runtime/coordination/system.ts';
import { isComposing } from '../space/drafting.ts';
import type { SpaceBackend } from '../space/backend.ts';
import type { AgreementCalls } from './feature.ts';

/**
 * The calls have one `Coordination`, which owns their workers and leases, and is made on first use. Only `fork` passes
 * `open`. It has the coordinations that were not released yet, and the original shares it with all its forks.
 */
export function callsThrough(
  space: Pick<SpaceBackend, 'status'>,
  gateway: () => Promise<Gateway>,
  open?: Set<Coordination>,
): AgreementCalls {
  const all = open ?? new Set<Coordination>();
  let coordination: Coordination | undefined;
  let isReleased = false;
  const started = (): Coordination => {
    if (coordination !== undefined) return coordination;
    const options = { owner: fitText(space.status().name), guard: () => refuseInBatch(isComposing) };
    coordination = coordinate(gateway, systemEnvironment, options);
    if (isReleased) void coordination.close();
    else all.add(coordination);
    return coordination;
  };
  return {
    calls: {
      agreed: (key) => started().agreed(key),
      lock: (name, run, options) => started().lock(name, run, options),
      lease: (name) => started().lease(name),
      queue: (name) => started().queue(name),
    },
    gateway,
    fork: (other = gateway) => callsThrough(space, other, all),
    release: () => {
      isReleased = true;
      const closing = [...all].filter((each) => open === undefined || each === coordination);
      if (closing.length === 0) return undefined;
      return Promise.all(closing.map((each) => each.close().then(() => all.delete(each)))).then(() => {});
    },
  };
}

export function refuseInBatch(isInBatch: boolean): void {
  const text = 'Agreed keys, locks and queues cannot be part of a batch. Call them before or after batch().';
  if (isInBatch) throw new HearsayError('BatchNotSynchronous', text);
}
