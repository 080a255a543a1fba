/**
 * The metrics of anti-entropy, integrity checks, tombstones and expiry.
 *
 * Their names, labels and label values are public (src/platform/telemetry/metrics.ts). Some keep an older word:
 * `ghosts` are tombstones, and `residue` is causal context. A string such as `guard: alarm` must equal the name under
 * which the replica counts that event. A name that nothing counts reads as 0, without an error.
 */
import { counter, gauge, type Metric } from './metric.ts';
import { count, counted } from './samples.ts';

export const SYNC: readonly Metric[] = [
  counter(
    'rounds',
    'Anti-entropy rounds sent to peers, by step. slow counts full rounds, needed when the peer is below the GC watermark.',
    counted('step', {
      begun: 'round: begun',
      completed: 'round: completed',
      slow: 'round: slow',
      begun_again: 'round: begun again',
      refused: 'round: refused by the peer',
      ignored: 'round: complete ignored',
    }),
    { labels: ['step'] },
  ),
  counter(
    'refused_input',
    'Messages and records from peers that were rejected as invalid, or as outside the prefixes that this node holds.',
    counted('what', {
      message: 'refused: message',
      record: 'refused: record',
      outside: 'refused: record outside the prefixes held here',
    }),
    { labels: ['what'] },
  ),
  counter(
    'unknown_messages',
    'Messages of an unknown type, which means that a peer runs a newer version.',
    count('ignored: unknown type of message'),
  ),
  counter(
    'timestamps_ahead',
    "Batches of records with a timestamp far ahead of this node's wall clock.",
    count('timestamps too far ahead'),
  ),
  counter(
    'guard_alarms',
    'Consistency guard alarms: equal clocks with different contents, so some node has lost events.',
    count('guard: alarm'),
  ),
  counter(
    'guard_losses',
    'Times that this node found that it had lost events and fetched them again.',
    count('guard: events lost here'),
  ),
  counter('guard_copied', 'Times that a peer sent events that this node had lost.', count('guard: dots copied')),
  counter(
    'guard_mended',
    "Values that were corrupted on disk and repaired from a peer's copy.",
    count('guard: values mended'),
  ),
  counter('records_damaged', 'Corrupt records found on disk.', count('guard: record damaged')),
  counter(
    'scrubs',
    'Completed scrubs: background passes that read all records and found them intact.',
    count('scrub: all records read'),
  ),
  gauge('ghosts', 'Tombstones stored, as of the last full scan.', ({ measures }) => measures.tombstones),
  gauge(
    'ghosts_blocked',
    'Tombstones that cannot be pruned until some member has seen them.',
    ({ measures }) => measures.blockedTombstones,
  ),
  gauge(
    'ghosts_blocking_members',
    'Members that block the pruning of tombstones.',
    ({ status }) => status.blockedBy.length,
  ),
  counter('ghosts_dropped', 'Tombstones pruned after every member had seen them.', count('ghost: dropped')),
  gauge(
    'residue_events',
    'Events in per-record causal contexts. They move into the clock when an anti-entropy round completes.',
    ({ measures }) => measures.residueEvents,
  ),
  counter('expired_records', 'Times that expired records were removed.', count('expiry: records removed')),
  counter(
    'expiry_postponed',
    'Times that the removal of expired records was postponed because wall clocks disagree.',
    count('expiry: put off, clocks disagree'),
  ),
  counter(
    'key_expiry_postponed',
    'Times that the delete of expired keys was postponed because a member is away, or its wall clock disagrees.',
    count('expiry: keys wait for a holder'),
  ),
  counter(
    'clones_seen',
    'Times that a running clone of this store was detected.',
    count('identity: a copy of this store is running'),
  ),
];
