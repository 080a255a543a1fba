/** Builds `store.agreement.status()`, for a running member and for a directory that is opened read-only. */
import { randomBytes } from 'node:crypto';
import type { HearsayError } from '../../../crdts/error.ts';
import type { OrderedStore } from '../../../crdts/store.ts';
import { Agreement } from '../../core/agreement/agreement.ts';
import type { AgreementMachine } from '../../core/agreement/contract.ts';
import { type AgreementReport, type QueueDepth, REPORTED_MAX } from '../coordination/operator.ts';
import type { JobRow, LeaseRow } from '../../core/protocol/agreement.ts';
import { now } from '../node/node.ts';
import { readView } from './saved-view.ts';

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

/** Reports the view that is saved in `store`. There is no leader, and no voter is connected. */
export function savedReportOf(store: OrderedStore, node: string): AgreementReport {
  const options = { node, stored: [], isWan: false, random: Math.random, randomBytes, now: now() };
  try {
    return reportOf(new Agreement({ ...options, view: readView(store) }), null);
  } catch (error) {
    return reportOf(new Agreement({ ...options, view: null }), error as HearsayError);
  }
}
