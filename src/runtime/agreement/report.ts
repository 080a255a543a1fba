/** Builds `store.agreement.status()`. */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { AgreementMachine } from '../../core/agreement/contract.ts';
import { type AgreementReport, type QueueDepth, REPORTED_MAX } from '../coordination/operator.ts';
import type { JobRow, LeaseRow } from '../../core/protocol/agreement.ts';

export function reportOf(
  machine: Pick<AgreementMachine, 'rows' | 'status'>,
  failure: HearsayError | null,
): AgreementReport {
  const status = machine.status();
  const leases = machine.rows({ kind: 'lease', name: '', isPrefix: true }) as LeaseRow[];
  const queues = new Map<string, { -readonly [Field in keyof QueueDepth]: QueueDepth[Field] }>();
  for (const { name, state } of machine.rows({ kind: 'job', name: '', isPrefix: true }) as JobRow[]) {
    const depth = queues.get(name) ?? { name, delayed: 0, ready: 0, claimed: 0, dead: 0 };
    queues.set(name, depth);
    depth[state]++;
  }
  return {
    ...status,
    ...(failure !== null && { state: 'unavailable', leader: null }),
    leases: leases.slice(0, REPORTED_MAX).map(({ name, owner, token, ttlMs }) => ({ name, owner, token, ttlMs })),
    queues: [...queues.values()].slice(0, REPORTED_MAX),
    queueCount: queues.size,
    failure: failure && { code: failure.code, message: failure.message },
  };
}

/** What a machine says that has never had a vote, a view or a peer. */
export const OFF: Pick<AgreementMachine, 'rows' | 'status'> = {
  rows: () => [],
  status: () => ({
    state: 'off',
    leader: null,
    voters: [],
    isChangingVoters: false,
    trustDisks: false,
    epoch: 0,
    term: 0,
    revision: 0,
    bytes: 0,
    keyCount: 0,
    leaseCount: 0,
    jobCounts: { delayed: 0, ready: 0, claimed: 0, dead: 0 },
    counts: { elections: 0, steps: 0, leaders: 0, malformed: 0, refusals: 0 },
  }),
};
