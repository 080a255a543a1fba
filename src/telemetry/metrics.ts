/**
 * Defines every metric of a node: name, unit, type, labels and help text. This list is the source for the scrape
 * output, the tables in docs/reference/METRICS.md, and the names that the dashboard and alert rules in ops/ may use.
 *
 * Names follow Prometheus conventions: `hearsay_`, the quantity, the base unit (seconds, bytes), and `_total` for
 * counters. Each metric is a function of one snapshot (`Observed`) taken at scrape time, so nothing runs between
 * scrapes. A snapshot costs as much as `status()` and does not depend on the amount of data.
 *
 * ⚑ bounded: label values come from fixed lists, API routes, and up to `PEERS_MAX` members (the rest are counted in
 * `hearsay_peers_unlisted`). Except for a member's name, no value chosen by a client, a peer or a key becomes a label.
 */
import type { AgreementStatus } from '../agreement/contract.ts';
import { TABLE_BYTES_MAX } from '../protocol/agreement.ts';
import type { ReplicaMeasures, ReplicaStatus } from '../replica/contract.ts';
import { type Counts, type Histogram, OTHERS } from './histogram.ts';
import type { HttpMeter } from './http-meter.ts';
import type { Meter } from './meter.ts';

export type Labels = Readonly<Record<string, string>>;

export type Sample =
  | { readonly labels: Labels; readonly value: number }
  | { readonly labels: Labels; readonly histogram: Histogram };

export interface Metric {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly unit: 'seconds' | 'bytes' | null;
  readonly labels: readonly string[];
  /** What the metric measures and how to interpret it. */
  readonly help: string;
  readonly samples: (observed: Observed) => readonly Sample[];
  /** If it returns false, a scrape omits even the metric's name and help text. */
  readonly isPresent?: (observed: Observed) => boolean;
}

/** A snapshot of a node. */
export interface Observed {
  readonly status: ReplicaStatus;
  readonly measures: ReplicaMeasures;
  readonly meter: Meter;
  /** Null if the node does not serve the API. */
  readonly http: HttpMeter | null;
  readonly store: {
    readonly isReady: boolean;
    readonly hasFailed: boolean;
    /** The number of open change feeds. */
    readonly watches: number;
    readonly pendingBytes: number;
    readonly pendingBytesMax: number;
    /** The size of the store's files, and the free disk space. Null for an in-memory store. */
    readonly diskBytes: number | null;
    readonly diskFreeBytes: number | null;
  };
  readonly mesh: {
    readonly targets: readonly { readonly state: string }[];
    readonly dialling: number;
    readonly refusedTargets: number;
    readonly refusedAddresses: number;
    readonly refusedSightings: number;
    /** Null without a cluster key. */
    readonly refusedProofs: Readonly<Record<string, number>> | null;
    readonly discovery: {
      readonly state: string;
      readonly sightings: readonly unknown[];
      readonly refused: number;
    } | null;
    readonly swarmConnections: number | null;
  };
  /** Connections rejected at the port, by reason. */
  readonly refused: Readonly<Record<string, number>>;
  /** Absent on a leaf. */
  readonly agreement?: ObservedAgreement | undefined;
}

interface ObservedAgreement extends AgreementStatus {
  readonly queueCount: number;
  readonly failure: object | null;
}

/** The most members with their own series. Each adds about 15 lines. Monitor a larger cluster by its totals. */
export const PEERS_MAX = 100;

/** The limit on distinct close and handshake codes. Fewer exist, but a peer can invent more. */
const CODES_MAX = 64;

const NONE: Labels = {};

interface Text {
  readonly unit?: 'seconds' | 'bytes';
  readonly labels?: readonly string[];
}

type Read = (observed: Observed) => number | null | boolean | readonly Sample[];

function metric(type: Metric['type'], name: string, help: string, read: Read, { unit, labels }: Text): Metric {
  return { name: `hearsay_${name}`, type, unit: unit ?? null, labels: labels ?? [], help, samples: samplesOf(read) };
}

const gauge = (name: string, help: string, read: Read, text: Text = {}): Metric =>
  metric('gauge', name, help, read, text);

const counter = (name: string, help: string, read: Read, text: Text = {}): Metric =>
  metric('counter', `${name}_total`, help, read, text);

const histogram = (name: string, help: string, read: Read, labels: readonly string[] = []): Metric =>
  metric('histogram', `${name}_seconds`, help, read, { unit: 'seconds', labels });

/** A single value becomes one sample without labels. Null becomes no sample. */
function samplesOf(read: Read): Metric['samples'] {
  return (observed) => {
    const value = read(observed);
    if (value === null) return [];
    if (typeof value === 'object') return value;
    return [{ labels: NONE, value: Number(value) }];
  };
}

// ---------------------------------------------------------------- reading

type Member = ReplicaStatus['members'][number];
type Peer = NonNullable<Member['peer']>;

/** Returns the other members, ordered by id. */
const peersOf = ({ status }: Observed): readonly Member[] =>
  status.members.filter(({ isSelf, peer }) => !isSelf && peer !== null);

/** One sample for each other member for which `read` returns a value. */
const perPeer =
  (read: (peer: Peer, node: string, observed: Observed) => number | null): Read =>
  (observed) => {
    const samples: Sample[] = [];
    for (const { node, name, peer } of peersOf(observed).slice(0, PEERS_MAX)) {
      const value = read(peer as Peer, node, observed);
      if (value !== null) samples.push({ labels: { peer: node, name }, value });
    }
    return samples;
  };

const PEER = ['peer', 'name'] as const;

/** One sample for each of `values`: 1 for `value` and 0 for the others. */
const oneOf = (label: string, values: readonly string[], value: string): Sample[] =>
  values.map((each) => ({ labels: { [label]: each }, value: each === value ? 1 : 0 }));

/** Counts how many of `items` equal each of `values`. */
const countBy = (label: string, values: readonly string[], items: readonly (string | null)[]): Sample[] =>
  values.map((each) => ({ labels: { [label]: each }, value: items.filter((item) => item === each).length }));

/** Reads the replica's counters with these names. See docs/internals/PROTOCOL.md. */
const counted =
  (label: string, names: Readonly<Record<string, string>>): Read =>
  ({ status: { counts } }) =>
    Object.entries(names).map(([value, name]) => ({ labels: { [label]: value }, value: counts[name] ?? 0 }));

const count =
  (name: string): Read =>
  ({ status: { counts } }) =>
    counts[name] ?? 0;

/** Reads the replica's counters that begin with `prefix`. The rest of each name becomes the `code` label. */
function countedWith(counts: Readonly<Record<string, number>>, prefix: string, labels: Labels): Sample[] {
  const codes: Record<string, number> = {};
  for (const [name, value] of Object.entries(counts)) {
    if (name.startsWith(prefix)) codes[name.slice(prefix.length)] = value;
  }
  return byCode(codes, labels);
}

function byCode(codes: Readonly<Record<string, number>>, labels: Labels = NONE): Sample[] {
  const all = Object.entries(codes);
  const listed = all.length > CODES_MAX ? all.slice(0, CODES_MAX - 1) : all;
  const rest = all.slice(listed.length).reduce((sum, [, value]) => sum + value, 0);
  const samples = listed.map(([code, value]): Sample => ({ labels: { ...labels, code }, value }));
  if (all.length > listed.length) samples.push({ labels: { ...labels, code: OTHERS }, value: rest });
  return samples;
}

/** Splits a space-separated name into one word per label. */
function split(names: readonly string[], text: string): Labels {
  const words = text.split(' ');
  return Object.fromEntries(names.map((name, i) => [name, words[i] ?? OTHERS]));
}

const countsAs = (names: readonly string[], counts: Counts): Sample[] =>
  Array.from(counts.entries(), ([text, value]) => ({ labels: split(names, text), value }));

const alone = (of: Histogram): Sample[] => [{ labels: NONE, histogram: of }];

// ---------------------------------------------------------------- the list

const IDENTITY: readonly Metric[] = [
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
    '1 if the node is alone or has compared clocks with a member since it started.',
    (o) => o.store.isReady,
  ),
  gauge('failed', '1 if storage has failed. The node rejects writes until it is restarted.', (o) => o.store.hasFailed),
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

const WRITES: readonly Metric[] = [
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
  gauge('watches', 'Open change feeds.', (o) => o.store.watches),
];

const PEERS: readonly Metric[] = [
  gauge(
    'members',
    'Nodes in the membership table, by status. Those that are joining, up or leaving count for quorums.',
    ({ status }) =>
      countBy(
        'status',
        ['joining', 'up', 'leaving', 'left', 'removed'],
        status.members.map((member) => member.status),
      ),
    { labels: ['status'] },
  ),
  gauge('peers_unlisted', `Members beyond the first ${PEERS_MAX}, which have no per-peer series.`, (o) =>
    Math.max(0, peersOf(o).length - PEERS_MAX),
  ),
  gauge(
    'peer_state',
    '1 for the current liveness state of the member, according to the failure detector.',
    (observed) =>
      peersOf(observed)
        .slice(0, PEERS_MAX)
        .flatMap(({ node, name, peer }) =>
          oneOf('state', ['alive', 'suspect', 'down', 'unwatched'], peer?.state ?? 'unwatched').map((sample) => ({
            ...sample,
            labels: { peer: node, name, ...sample.labels },
          })),
        ),
    { labels: [...PEER, 'state'] },
  ),
  gauge(
    'peer_linked',
    '1 if this node has a link to the member.',
    perPeer(({ link }) => (link === null ? 0 : 1)),
    {
      labels: PEER,
    },
  ),
  gauge(
    'peer_phi',
    'Suspicion level (phi) of the failure detector for the member. At 8, the member becomes suspect.',
    perPeer(({ phi }) => phi),
    {
      labels: PEER,
    },
  ),
  gauge(
    'peer_silence_seconds',
    'Time since this node last heard from the member.',
    perPeer(({ silenceS }) => silenceS),
    {
      unit: 'seconds',
      labels: PEER,
    },
  ),
  gauge(
    'peer_events_to_send',
    'Events that this node has and the member lacks, according to its advertised clock.',
    perPeer(({ eventsToSend }) => eventsToSend),
    { labels: PEER },
  ),
  gauge(
    'peer_events_to_receive',
    'Events that the member has and this node lacks, according to its advertised clock.',
    perPeer(({ eventsToReceive }) => eventsToReceive),
    { labels: PEER },
  ),
  gauge(
    'peer_unequal_seconds',
    'Time since the member and this node had equal clocks; 0 if they do now. Absent if they have not since startup.',
    perPeer(({ secondsSinceEqual }) => secondsSinceEqual),
    { unit: 'seconds', labels: PEER },
  ),
  gauge(
    'peer_clock_skew_seconds',
    "The member's wall clock minus this node's. Not corrected for network delay.",
    perPeer((_, node, { status }) => {
      const skewMs = status.links.findLast((link) => link.node === node)?.clockSkewMs ?? null;
      return skewMs === null ? null : skewMs / 1_000;
    }),
    { unit: 'seconds', labels: PEER },
  ),
  counter(
    'peer_sent_bytes',
    'Bytes sent to the member since startup.',
    perPeer(({ bytesSent }) => bytesSent),
    {
      unit: 'bytes',
      labels: PEER,
    },
  ),
  counter(
    'peer_received_bytes',
    'Bytes received from the member since startup.',
    perPeer(({ bytesReceived }) => bytesReceived),
    {
      unit: 'bytes',
      labels: PEER,
    },
  ),
  counter('sent_bytes', 'Bytes sent to all peers, including leaves.', ({ meter }) => meter.bytesSent, {
    unit: 'bytes',
  }),
  counter('received_bytes', 'Bytes received from all peers, including leaves.', ({ meter }) => meter.bytesReceived, {
    unit: 'bytes',
  }),
  gauge(
    'links',
    'Open links, by sync state and by role of the peer (none if not yet known).',
    ({ status: { links } }) =>
      ['member', 'leaf', 'none'].flatMap((role) =>
        countBy(
          'state',
          ['hello', 'comparing', 'syncing', 'equal'],
          links.filter((link) => (link.role ?? 'none') === role).map(({ state }) => state),
        ).map((sample) => ({ ...sample, labels: { role, ...sample.labels } })),
      ),
    { labels: ['role', 'state'] },
  ),
  counter('connections', 'Peer connections opened since startup.', ({ meter }) => meter.connections),
  counter(
    'links_closed',
    'Links closed with a reason, by the side that closed them and the code (docs/internals/PROTOCOL.md).',
    ({ status: { counts } }) => [
      ...countedWith(counts, 'link: closed, ', { by: 'node' }),
      ...countedWith(counts, 'link: closed by the peer, ', { by: 'peer' }),
    ],
    { labels: ['by', 'code'] },
  ),
  counter(
    'verdicts',
    "Changes of a member's liveness state, by new state.",
    counted('state', { alive: 'verdict: alive', suspect: 'verdict: suspect', down: 'verdict: down' }),
    { labels: ['state'] },
  ),
];

const SYNC: readonly Metric[] = [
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
  gauge('ghosts', 'Tombstones stored, as of the last full scan.', ({ measures }) => measures.ghosts),
  gauge(
    'ghosts_blocked',
    'Tombstones that cannot be pruned until some member has seen them.',
    ({ measures }) => measures.ghostsBlocked,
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
    'clones_seen',
    'Times that a running clone of this store was detected.',
    count('identity: a copy of this store is running'),
  ),
];

const NETWORK: readonly Metric[] = [
  gauge(
    'targets',
    'Nodes that this node should be linked to, by connection state.',
    ({ mesh }) =>
      countBy(
        'state',
        ['linked', 'dialling', 'waiting', 'idle'],
        mesh.targets.map(({ state }) => state),
      ),
    { labels: ['state'] },
  ),
  gauge('dialling', 'Connection attempts in progress.', ({ mesh }) => mesh.dialling),
  counter('dials_failed', 'Failed connection attempts.', ({ meter }) => meter.failedDials),
  counter(
    'mesh_refused',
    'Nodes, addresses and announcements that were ignored because there were too many.',
    ({ mesh }) => [
      { labels: { what: 'node' }, value: mesh.refusedTargets },
      { labels: { what: 'address' }, value: mesh.refusedAddresses },
      { labels: { what: 'announcement' }, value: mesh.refusedSightings },
    ],
    { labels: ['what'] },
  ),
  gauge('discovery_up', '1 if LAN discovery is listening. Absent if discovery is off.', ({ mesh }) =>
    mesh.discovery === null ? null : mesh.discovery.state === 'listening',
  ),
  gauge('discovery_sightings', 'Nodes discovered on the LAN.', ({ mesh }) => mesh.discovery?.sightings.length ?? null),
  counter(
    'discovery_refused',
    'Announcements that were ignored because they were malformed or over a limit.',
    ({ mesh }) => mesh.discovery?.refused ?? null,
  ),
  gauge('swarm_connections', 'Connections through hyperswarm.', ({ mesh }) => mesh.swarmConnections),
  counter(
    'proofs_refused',
    'Failed handshakes, by reason, such as a wrong key or a rejected token.',
    ({ mesh }) => byCode(mesh.refusedProofs ?? {}),
    { labels: ['code'] },
  ),
  counter(
    'port_refused',
    'Connections rejected at the port before the handshake, by reason.',
    ({ refused }) => byCode(refused),
    {
      labels: ['code'],
    },
  ),
];

const API: readonly Metric[] = [
  counter(
    'http_requests',
    'HTTP requests. The route is none if no route matched, and the status is none if the client disconnected first.',
    ({ http }) => (http === null ? [] : countsAs(['method', 'route', 'status'], http.answers)),
    { labels: ['method', 'route', 'status'] },
  ),
  histogram(
    'http_request',
    'Time from receiving the request headers until the response is sent or the event stream ends.',
    ({ http }) =>
      http === null
        ? []
        : Array.from(http.latencies.entries(), ([name, of]) => ({
            labels: split(['method', 'route'], name),
            histogram: of,
          })),
    ['method', 'route'],
  ),
  counter(
    'http_internal_errors',
    'Requests that failed with status 500, which indicates a bug. See the log.',
    ({ http }) => http?.internalErrors ?? null,
  ),
  gauge('http_under_way', 'Requests in progress, excluding event streams.', ({ http }) => http?.underWay() ?? null),
  gauge('http_streams', 'Open event streams.', ({ http }) => http?.streams() ?? null),
  gauge('http_body_bytes', 'Total bytes of request bodies being received.', ({ http }) => http?.bodyBytes() ?? null, {
    unit: 'bytes',
  }),
  gauge(
    'http_unread_bytes',
    'Total bytes of responses that clients have not read yet.',
    ({ http }) => http?.unreadBytes() ?? null,
    {
      unit: 'bytes',
    },
  ),
];

const STORAGE: readonly Metric[] = [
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

const isAgreementOn = ({ agreement }: Observed): boolean =>
  agreement !== undefined && (agreement.state !== 'off' || agreement.failure !== null);

const ofAgreement =
  (read: (agreement: ObservedAgreement, observed: Observed) => ReturnType<Read>): Read =>
  (observed) =>
    isAgreementOn(observed) ? read(observed.agreement as ObservedAgreement, observed) : null;

const AGREEMENT: readonly Metric[] = [
  gauge(
    'agreement_state',
    '1 for the current state: available, unavailable (no leader), conflict (founded twice) or failed (on this node).',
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
    'Voters by state, as this node sees them: named, restarted, wiped or absent. All should be named.',
    ofAgreement(({ voters }) =>
      countBy(
        'state',
        ['named', 'restarted', 'wiped', 'absent'],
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

/** The sections of docs/reference/METRICS.md, in order. */
export const METRICS_BY_PART: ReadonlyMap<string, readonly Metric[]> = new Map([
  ['Node', IDENTITY],
  ['Writes and reads', WRITES],
  ['Members and links', PEERS],
  ['Replication and integrity', SYNC],
  ['Discovery and connections', NETWORK],
  ['HTTP API', API],
  ['Storage', STORAGE],
  ['Agreement (only while it is on)', AGREEMENT],
]);

export const METRICS: readonly Metric[] = [...METRICS_BY_PART.values()].flat();
