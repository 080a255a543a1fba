/**
 * The metrics of agreement. A scrape has them only while agreement is on.
 *
 * Their names, labels and label values are public (src/platform/telemetry/metrics.ts).
 */
import { TABLE_BYTES_MAX } from '../../../core/protocol/agreement.ts';
import { counter, gauge, type Metric, type Read } from './metric.ts';
import type { Observed, ObservedAgreement } from './observed.ts';
import { countBy, oneOf } from './samples.ts';

const isAgreementOn = ({ agreement }: Observed): boolean =>
  agreement !== undefined && (agreement.state !== 'off' || agreement.failure !== null);

const ofAgreement =
  (read: (agreement: ObservedAgreement, observed: Observed) => ReturnType<Read>): Read =>
  (observed) =>
    isAgreementOn(observed) ? read(observed.agreement as ObservedAgreement, observed) : null;

export const AGREEMENT: readonly Metric[] = [
  gauge(
    'agreement_state',
    '1 for the current state: available, unavailable (no leader), conflict (bootstrapped twice) or failed (on this node).',
    ofAgreement(({ state, failure }) =>
      oneOf('state', ['available', 'unavailable', 'conflict', 'failed'], failure === null ? state : 'failed'),
    ),
    { labels: ['state'] },
  ),
  gauge(
    'agreement_leading',
    '1 if this node is the leader.',
    ofAgreement(({ leader }, { status }) => leader === status.node),
  ),
  gauge(
    'agreement_voters',
    'Voters by state, as this node sees them: named, restarted, recovering, wiped or absent. All should be named.',
    ofAgreement(({ voters }) =>
      countBy(
        'state',
        ['named', 'restarted', 'recovering', 'wiped', 'absent'],
        voters.map(({ state }) => state),
      ),
    ),
    { labels: ['state'] },
  ),
  counter(
    'agreement_leader_changes',
    'Changes of the leader that this node has seen.',
    ofAgreement(({ counts }) => counts['leaders'] ?? 0),
  ),
  counter(
    'agreement_elections',
    'Elections that this node has started.',
    ofAgreement(({ counts }) => counts['elections'] ?? 0),
  ),
  counter(
    'agreement_steps',
    'Steps of the agreement table. One step decides all requests that are waiting.',
    ofAgreement(({ counts }) => counts['steps'] ?? 0),
  ),
  gauge(
    'agreement_revision',
    "The revision of this node's view. It is about equal on all members.",
    ofAgreement(({ revision }) => revision),
  ),
  gauge(
    'agreement_table_bytes',
    'Size of the agreement table.',
    ofAgreement(({ bytes }) => bytes),
    { unit: 'bytes' },
  ),
  gauge(
    'agreement_table_limit_bytes',
    'The size at which the table refuses new data.',
    ofAgreement(() => TABLE_BYTES_MAX),
    { unit: 'bytes' },
  ),
  gauge(
    'agreement_keys',
    'Agreed keys.',
    ofAgreement(({ keyCount }) => keyCount),
  ),
  gauge(
    'agreement_leases',
    'Held leases.',
    ofAgreement(({ leaseCount }) => leaseCount),
  ),
  gauge(
    'agreement_queues',
    'Queues that have jobs.',
    ofAgreement(({ queueCount }) => queueCount),
  ),
  gauge(
    'agreement_jobs',
    'Jobs in all queues, by state: delayed, ready, claimed or dead. GET /v1/queues has the depth of each queue.',
    ofAgreement(({ jobCounts }) => Object.entries(jobCounts).map(([state, value]) => ({ labels: { state }, value }))),
    { labels: ['state'] },
  ),
].map((each) => ({ ...each, isPresent: isAgreementOn }));
