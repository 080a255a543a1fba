/**
 * The metrics of the node itself: its state, its writes and reads, and its disk.
 *
 * Their names, labels and label values are public (src/platform/telemetry/metrics.ts).
 */
import { counter, gauge, histogram, type Metric } from './metric.ts';
import { alone, countsAs, oneOf, split } from './samples.ts';

export const IDENTITY: readonly Metric[] = [
  gauge(
    'info',
    'Always 1. The labels identify this node.',
    ({ status: { node, name, role, cluster } }) => [
      { labels: { node, name, role, cluster: cluster ?? 'none' }, value: 1 },
    ],
    { labels: ['node', 'name', 'role', 'cluster'] },
  ),
  gauge(
    'ready',
    '1 if the node is alone, or has reached a member since it started and has caught up.',
    (o) => o.store.isReady,
  ),
  gauge(
    'failed',
    '1 if the node rejects writes, because its disk is full or its storage has failed.',
    (o) => o.store.hasFailed,
  ),
  gauge(
    'sync_state',
    '1 for the current state: in sync with every member that is not down, catching up, or cut off from all members.',
    ({ status }) => oneOf('state', ['in_sync', 'catching_up', 'cut_off'], status.sync.replace(' ', '_')),
    { labels: ['state'] },
  ),
  gauge(
    'returning',
    '1 if the node has been offline and has not caught up with a member yet.',
    ({ status }) => status.isReturning,
  ),
  gauge(
    'removed',
    '1 if an operator removed this node from the cluster. It does not sync.',
    ({ status }) => status.isRemoved,
  ),
  gauge(
    'went_back',
    '1 if peers had events that this node wrote and then lost, because its disk was restored or replaced.',
    ({ status }) => status.wentBack,
  ),
];

export const WRITES: readonly Metric[] = [
  counter('writes', 'Writes accepted by this node. A batch counts once.', ({ meter }) => meter.writes),
  counter(
    'writes_refused',
    'Writes rejected, by error code (docs/reference/ERRORS.md).',
    ({ meter }) => countsAs(['code'], meter.refusedWrites),
    { labels: ['code'] },
  ),
  counter(
    'reads',
    'Local reads of one record (point) or of several (range).',
    ({ meter }) => [
      { labels: { kind: 'point' }, value: meter.pointReads },
      { labels: { kind: 'range' }, value: meter.rangeReads },
    ],
    { labels: ['kind'] },
  ),
  counter(
    'events_written',
    'Events created on this node, one per operation.',
    ({ measures }) => measures.eventsWritten,
  ),
  counter('events_received', 'Events received from other nodes.', ({ measures }) => measures.eventsReceived),
  gauge(
    'events',
    'Events in the clock, which is all events that this replica has seen.',
    ({ measures }) => measures.events,
  ),
  gauge(
    'actors',
    'Actors in the clock. A member uses a new actor after each restart; leaves reuse theirs.',
    ({ status }) => status.actors,
  ),
  histogram(
    'commit',
    'Time from closing a batch until it is durable. The count is the number of commits.',
    ({ meter }) => alone(meter.commits),
  ),
  histogram(
    'write_durable',
    'Upper bound on the time that each write waited for the disk: the wait of the first write in its batch.',
    ({ meter }) => alone(meter.durable),
  ),
  gauge('pending_bytes', 'Bytes written but not yet durable.', (o) => o.store.pendingBytes, { unit: 'bytes' }),
  gauge(
    'pending_limit_bytes',
    'Limit on pending bytes. At the limit, writes fail with Overloaded.',
    (o) => o.store.pendingBytesMax,
    {
      unit: 'bytes',
    },
  ),
  histogram(
    'quorum_wait',
    'Time that a write (w), read (r) or session waited for other members, by outcome: reached, late (timed out) or ended (cancelled).',
    ({ meter }) =>
      Array.from(meter.waits.entries(), ([name, of]) => ({ labels: split(['kind', 'end'], name), histogram: of })),
    ['kind', 'end'],
  ),
  counter(
    'quorum_requests',
    'Quorum writes and reads, by requested number of members (one, two, three, quorum, all or number) and outcome.',
    ({ meter }) => countsAs(['kind', 'copies', 'end'], meter.levels),
    { labels: ['kind', 'copies', 'end'] },
  ),
  gauge('quorum_waiting', 'Requests that are waiting for other members.', ({ measures }) => measures.requests),
  gauge('watches', 'Open watches.', (o) => o.store.watches),
];

export const STORAGE: readonly Metric[] = [
  gauge(
    'storage_bytes',
    "Size of the store's files. They shrink only when hearsay compact rewrites them.",
    (o) => o.store.diskBytes,
    {
      unit: 'bytes',
    },
  ),
  gauge(
    'storage_free_bytes',
    "Space available to this user on the store's file system.",
    (o) => o.store.diskFreeBytes,
    {
      unit: 'bytes',
    },
  ),
];
