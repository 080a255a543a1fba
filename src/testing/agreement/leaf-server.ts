/** The member's end of a simulated leaf's connection: the real session, over a gateway to a simulated member. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import type { Gateway } from '../../runtime/coordination/gateway.ts';
import { AgreementSession, memberLimits } from '../../runtime/agreement/session.ts';
import { silent } from '../../runtime/node/logger.ts';
import type { RowRange, ViewedRows } from '../../core/protocol/agreement.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { SimulationFailure } from '../kit/failure.ts';
import type { Member } from './member.ts';
import type { Timeline } from '../kit/timeline.ts';

/** Serves the connection until it closes, or the member's process ends. */
export function serveLeaf(member: Member, connection: Connection, grant: Grant, timeline: Timeline): void {
  const { machine } = member;
  const parts = {
    node: { id: member.node },
    gateway: gatewayOf(member, timeline),
    logger: {
      ...silent,
      error: (fields: object) => timeline.fail(new SimulationFailure('Crashed', JSON.stringify(fields))),
    },
    nowMs: () => member.computer.now().monoMs,
    limits: memberLimits(),
    refusalOf: () => undefined,
  };
  const watcher = (): void => {
    if (member.machine !== machine) session.close('Lost', 'The member has stopped.');
  };
  const session = new AgreementSession(connection, grant, parts, () => {
    timeline.woke();
    member.watchers.delete(watcher);
    for (const [what, { used }] of Object.entries(parts.limits))
      if (used !== 0) timeline.fail(new SimulationFailure('UsageLeaked', `A closed session uses ${used} of ${what}.`));
  });
  member.watchers.add(watcher);
}

function gatewayOf(member: Member, timeline: Timeline): Gateway {
  /** `begin` may return a function that cancels the call. */
  const call = <T>(signal: AbortSignal, begin: (settle: (result: T) => void) => (() => void) | void): Promise<T> =>
    new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const abort = (): void => {
        cancel?.();
        reject(signal.reason as Error);
      };
      signal.addEventListener('abort', abort);
      const cancel = begin((result) => {
        signal.removeEventListener('abort', abort);
        timeline.woke();
        resolve(result);
      });
    });
  const nextView = (signal: AbortSignal): Promise<void> =>
    call(signal, (settle) => {
      const cancel = (): void => void member.watchers.delete(watcher);
      const watcher = (): void => settle(cancel());
      member.watchers.add(watcher);
      return cancel;
    });
  const since = async (): Promise<number> => {
    if (member.viewRevision > 0) return member.viewRevision;
    throw new HearsayError('NoMajority', 'The member knows no table.');
  };
  const view = async (range: RowRange, signal: AbortSignal): Promise<ViewedRows> => {
    await since();
    // The ledger knows a view once the machine has reported it.
    while (member.machine?.revision !== member.viewRevision) await nextView(signal);
    return { revision: member.viewRevision, rows: member.machine.rows(range) };
  };
  return {
    since,
    view,
    submit: (request, signal) => call(signal, (settle) => member.submit(request, settle)),
    wait: (kind, name, after, signal) => call(signal, (settle) => member.wait(kind, name, after, () => settle())),
    async *watch(range, signal) {
      for (;;) {
        const viewed = await view(range, signal);
        yield viewed;
        if (member.viewRevision === viewed.revision) await nextView(signal);
      }
    },
  };
}
