/**
 * Every metric of a node: its name, unit, type, labels and meaning, in one list. What is told, what docs/reference/METRICS.md says, and
 * what the dashboard and the alert rules in ops/ may ask for, all come from here.
 *
 * Names follow Prometheus' conventions: `hearsay_`, what is measured, the base unit (seconds, bytes), `_total` for what only
 * grows. Each metric is a function of one look at the node (`Observed`), taken when somebody asks: between two scrapes
 * nothing is done. A look costs what `status()` costs; nothing in it depends on how much is stored.
 *
 * ⚑ bounded: labels are names from closed lists, members up to `PEERS_MAX` (the rest are counted in
 * `hearsay_peers_unlisted`), routes of the API. Nothing that a client, a peer or a key can choose becomes a label, but for a
 * member's name.
 */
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
  /** One sentence: what it is, and what to think of it. */
  readonly help: string;
  readonly samples: (observed: Observed) => readonly Sample[];
}

/** One look at a node. */
export interface Observed {
  readonly status: ReplicaStatus;
  readonly measures: ReplicaMeasures;
  readonly meter: Meter;
  /** null where nobody serves the API. */
  readonly http: HttpMeter | null;
  readonly store: {
    readonly isReady: boolean;
    readonly hasFailed: boolean;
    /** Change feeds that are open. */
    readonly watches: number;
    readonly pendingBytes: number;
    readonly pendingBytesMax: number;
    /** Of the store's files, and free beside them; null in memory. */
    readonly diskBytes: number | null;
    readonly diskFreeBytes: number | null;
  };
  readonly mesh: {
    readonly targets: readonly { readonly state: string }[];
    readonly dialling: number;
    readonly refusedTargets: number;
    readonly refusedAddresses: number;
    readonly refusedSightings: number;
    /** null without a key. */
    readonly refusedProofs: Readonly<Record<string, number>> | null;
    readonly discovery: {
      readonly state: string;
      readonly sightings: readonly unknown[];
      readonly refused: number;
    } | null;
    readonly swarmConnections: number | null;
  };
  /** At the port, by why. */
  readonly refused: Readonly<Record<string, number>>;
}

/** Members with samples of their own. Each costs about 15 lines; a cluster this large is watched by its totals. */
export const PEERS_MAX = 100;

/** Codes of links that ended, proofs that were refused: there are fewer; a peer may invent others. */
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

/** A single value is a sample without labels; null is none. */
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

/** Members other than this one, in the order of their ids. */
const peersOf = ({ status }: Observed): readonly Member[] =>
  status.members.filter(({ isSelf, peer }) => !isSelf && peer !== null);

/** A sample for each other member of which `read` knows something. */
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

/** One of `values` is 1 and the others 0. */
const oneOf = (label: string, values: readonly string[], value: string): Sample[] =>
  values.map((each) => ({ labels: { [label]: each }, value: each === value ? 1 : 0 }));

/** How many of `items` are each of `values`. */
const countBy = (label: string, values: readonly string[], items: readonly (string | null)[]): Sample[] =>
  values.map((each) => ({ labels: { [label]: each }, value: items.filter((item) => item === each).length }));

/** What the replica counted under each of these names; see docs/internals/PROTOCOL.md. */
const counted =
  (label: string, names: Readonly<Record<string, string>>): Read =>
  ({ status: { counts } }) =>
    Object.entries(names).map(([value, name]) => ({ labels: { [label]: value }, value: counts[name] ?? 0 }));

const count =
  (name: string): Read =>
  ({ status: { counts } }) =>
    counts[name] ?? 0;

/** The replica's counts whose name begins with `prefix`, by what follows. */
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

/** Names of several words, one for each label. */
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
    'Always 1; who this node is.',
    ({ status: { node, name, role, cluster } }) => [
      { labels: { node, name, role, cluster: cluster ?? 'none' }, value: 1 },
    ],
    { labels: ['node', 'name', 'role', 'cluster'] },
  ),
  gauge('ready', '1 when it is alone or has compared clocks with a member since it started.', (o) => o.store.isReady),
  gauge(
    'failed',
    '1 when the disk has failed: it takes no more writes until it is restarted.',
    (o) => o.store.hasFailed,
  ),
  gauge(
    'sync_state',
    'One of the states is 1: in sync with each member that is not down, catching up, or cut off from all of them.',
    ({ status }) => oneOf('state', ['in_sync', 'catching_up', 'cut_off'], status.sync.replace(' ', '_')),
    { labels: ['state'] },
  ),
  gauge(
    'returning',
    '1 while it was away and has not caught up with a member yet.',
    ({ status }) => status.isReturning,
  ),
  gauge('removed', '1 when an operator removed it: it syncs with nobody.', ({ status }) => status.isRemoved),
  gauge(
    'went_back',
    '1 when peers had events of this node that it has lost: its disk was restored or replaced.',
    ({ status }) => status.wentBack,
  ),
];

const WRITES: readonly Metric[] = [
  counter('writes', 'Writes taken by this node, a batch counting once.', ({ meter }) => meter.writes),
  counter(
    'writes_refused',
    'Writes refused, by error code (docs/reference/ERRORS.md).',
    ({ meter }) => countsAs(['code'], meter.refusedWrites),
    { labels: ['code'] },
  ),
  counter(
    'reads',
    'Reads of the copy here: of one record (point) or of a range of them.',
    ({ meter }) => [
      { labels: { kind: 'point' }, value: meter.pointReads },
      { labels: { kind: 'range' }, value: meter.rangeReads },
    ],
    { labels: ['kind'] },
  ),
  counter('events_written', 'Events made here; an operation is one.', ({ measures }) => measures.eventsWritten),
  counter(
    'events_received',
    'Events of other nodes that came to be known here.',
    ({ measures }) => measures.eventsReceived,
  ),
  gauge('events', 'Events in the clock: all that this replica has seen.', ({ measures }) => measures.events),
  gauge(
    'actors',
    'Writers in the clock: each run of a member is one; leaves hand theirs on.',
    ({ status }) => status.actors,
  ),
  histogram(
    'commit',
    'From the moment a batch was closed until it was durable. Its count is how many commits there were.',
    ({ meter }) => alone(meter.commits),
  ),
  histogram(
    'write_durable',
    'Of each write, how long it waited for the disk at most: as long as the first of its batch.',
    ({ meter }) => alone(meter.durable),
  ),
  gauge('pending_bytes', 'Written and not durable yet.', (o) => o.store.pendingBytes, { unit: 'bytes' }),
  gauge(
    'pending_limit_bytes',
    'With this many pending bytes, writes are refused (Overloaded).',
    (o) => o.store.pendingBytesMax,
    {
      unit: 'bytes',
    },
  ),
  histogram(
    'quorum_wait',
    'Waits for other members: of a write (w), a read (r) or a session; reached, late (out of time) or ended before.',
    ({ meter }) =>
      Array.from(meter.waits.entries(), ([name, of]) => ({ labels: split(['kind', 'end'], name), histogram: of })),
    ['kind', 'end'],
  ),
  counter(
    'quorum_requests',
    'Waits of writes and reads, by how many members were asked for (one, two, three, quorum, all, or a number).',
    ({ meter }) => countsAs(['kind', 'copies', 'end'], meter.levels),
    { labels: ['kind', 'copies', 'end'] },
  ),
  gauge('quorum_waiting', 'Waits for other members under way.', ({ measures }) => measures.requests),
  gauge('watches', 'Change feeds that are open.', (o) => o.store.watches),
];

const PEERS: readonly Metric[] = [
  gauge(
    'members',
    'Nodes in the table of members, by status. Those that are joining, up or leaving count for quorums.',
    ({ status }) =>
      countBy(
        'status',
        ['joining', 'up', 'leaving', 'left', 'removed'],
        status.members.map((member) => member.status),
      ),
    { labels: ['status'] },
  ),
  gauge('peers_unlisted', `Members beyond the first ${PEERS_MAX}: they have no samples of their own.`, (o) =>
    Math.max(0, peersOf(o).length - PEERS_MAX),
  ),
  gauge(
    'peer_state',
    'One of the states is 1: what the failure detector holds of the member.',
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
    '1 while there is a link with the member.',
    perPeer(({ link }) => (link === null ? 0 : 1)),
    {
      labels: PEER,
    },
  ),
  gauge(
    'peer_phi',
    'How unusual the silence of the member is: 8 makes it suspect.',
    perPeer(({ phi }) => phi),
    {
      labels: PEER,
    },
  ),
  gauge(
    'peer_silence_seconds',
    'How long nothing was heard of the member.',
    perPeer(({ silenceS }) => silenceS),
    {
      unit: 'seconds',
      labels: PEER,
    },
  ),
  gauge(
    'peer_events_to_send',
    'Events here that the member lacks, as far as it has told.',
    perPeer(({ eventsToSend }) => eventsToSend),
    { labels: PEER },
  ),
  gauge(
    'peer_events_to_receive',
    'Events of the member that are missing here, as far as it has told.',
    perPeer(({ eventsToReceive }) => eventsToReceive),
    { labels: PEER },
  ),
  gauge(
    'peer_unequal_seconds',
    'How long ago the member and this node had the same; 0: now. Absent: not in this run.',
    perPeer(({ secondsSinceEqual }) => secondsSinceEqual),
    { unit: 'seconds', labels: PEER },
  ),
  gauge(
    'peer_clock_skew_seconds',
    'Wall time of the member less that of this node, without the way.',
    perPeer((_, node, { status }) => {
      const skewMs = status.links.findLast((link) => link.node === node)?.clockSkewMs ?? null;
      return skewMs === null ? null : skewMs / 1_000;
    }),
    { unit: 'seconds', labels: PEER },
  ),
  counter(
    'peer_sent_bytes',
    'Sent to the member in this run.',
    perPeer(({ bytesSent }) => bytesSent),
    {
      unit: 'bytes',
      labels: PEER,
    },
  ),
  counter(
    'peer_received_bytes',
    'Received from the member in this run.',
    perPeer(({ bytesReceived }) => bytesReceived),
    {
      unit: 'bytes',
      labels: PEER,
    },
  ),
  counter('sent_bytes', 'Sent to all peers, leaves too.', ({ meter }) => meter.bytesSent, { unit: 'bytes' }),
  counter('received_bytes', 'Received from all peers, leaves too.', ({ meter }) => meter.bytesReceived, {
    unit: 'bytes',
  }),
  gauge(
    'links',
    'Connections with peers: of members and leaves (none: not known yet), by how far the comparison is.',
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
  counter('connections', 'Connections with peers since the start.', ({ meter }) => meter.connections),
  counter(
    'links_closed',
    'Links that ended with a reason, by who ended them and the code (docs/internals/PROTOCOL.md).',
    ({ status: { counts } }) => [
      ...countedWith(counts, 'link: closed, ', { by: 'node' }),
      ...countedWith(counts, 'link: closed by the peer, ', { by: 'peer' }),
    ],
    { labels: ['by', 'code'] },
  ),
  counter(
    'verdicts',
    'What the failure detector has come to hold of members.',
    counted('state', { alive: 'verdict: alive', suspect: 'verdict: suspect', down: 'verdict: down' }),
    { labels: ['state'] },
  ),
];

const SYNC: readonly Metric[] = [
  counter(
    'rounds',
    'Rounds of anti-entropy to peers, by what became of them; slow: the peer was below the floor of deletes.',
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
    'What peers have sent and was not taken: messages, records, records of keys that are not held here.',
    counted('what', {
      message: 'refused: message',
      record: 'refused: record',
      outside: 'refused: record outside the prefixes held here',
    }),
    { labels: ['what'] },
  ),
  counter(
    'unknown_messages',
    'Messages of types that this build does not know: a peer is newer.',
    count('ignored: unknown type of message'),
  ),
  counter(
    'timestamps_ahead',
    'Batches of records with a timestamp far ahead of the wall clock here.',
    count('timestamps too far ahead'),
  ),
  counter('guard_alarms', 'Equal clocks with unequal contents: events were lost somewhere.', count('guard: alarm')),
  counter(
    'guard_losses',
    'It was here that they were lost, and they are fetched again.',
    count('guard: events lost here'),
  ),
  counter('guard_copied', 'Times that a peer sent what was lost here.', count('guard: dots copied')),
  counter(
    'guard_mended',
    'Values that the disk had changed into others, and that a peer proved wrong.',
    count('guard: values mended'),
  ),
  counter('records_damaged', 'Records that the disk has damaged.', count('guard: record damaged')),
  counter('scrubs', 'Times that all records were read again and found whole.', count('scrub: all records read')),
  gauge('ghosts', 'Deletes still remembered, as of the last look at all of them.', ({ measures }) => measures.ghosts),
  gauge(
    'ghosts_blocked',
    'Those of them that wait for a member to hear of them.',
    ({ measures }) => measures.ghostsBlocked,
  ),
  gauge('ghosts_blocking_members', 'Members that they wait for.', ({ status }) => status.blockedBy.length),
  counter('ghosts_dropped', 'Deletes that every member knew, and that were forgotten.', count('ghost: dropped')),
  gauge(
    'residue_events',
    'Events covered for some records alone, until a round completes.',
    ({ measures }) => measures.residueEvents,
  ),
  counter('expired_records', 'Times that records whose time had ended were removed.', count('expiry: records removed')),
  counter(
    'expiry_postponed',
    'Times that they were not, since clocks disagree.',
    count('expiry: put off, clocks disagree'),
  ),
  counter(
    'clones_seen',
    'Times that a copy of this store was found running.',
    count('identity: a copy of this store is running'),
  ),
];

const NETWORK: readonly Metric[] = [
  gauge(
    'targets',
    'Nodes that it would be linked with, by what is done about it.',
    ({ mesh }) =>
      countBy(
        'state',
        ['linked', 'dialling', 'waiting', 'idle'],
        mesh.targets.map(({ state }) => state),
      ),
    { labels: ['state'] },
  ),
  gauge('dialling', 'Attempts to connect under way.', ({ mesh }) => mesh.dialling),
  counter('dials_failed', 'Attempts to connect that came to nothing.', ({ meter }) => meter.failedDials),
  counter(
    'mesh_refused',
    'Nodes and addresses passed over since there were too many, and announcements in a flood of them.',
    ({ mesh }) => [
      { labels: { what: 'node' }, value: mesh.refusedTargets },
      { labels: { what: 'address' }, value: mesh.refusedAddresses },
      { labels: { what: 'announcement' }, value: mesh.refusedSightings },
    ],
    { labels: ['what'] },
  ),
  gauge('discovery_up', '1 while it hears others on the LAN. Absent: it does not listen.', ({ mesh }) =>
    mesh.discovery === null ? null : mesh.discovery.state === 'listening',
  ),
  gauge('discovery_sightings', 'Nodes heard on the LAN.', ({ mesh }) => mesh.discovery?.sightings.length ?? null),
  counter(
    'discovery_refused',
    'Announcements that were nonsense, or for which there was no room.',
    ({ mesh }) => mesh.discovery?.refused ?? null,
  ),
  gauge('swarm_connections', 'Connections through hyperswarm.', ({ mesh }) => mesh.swarmConnections),
  counter(
    'proofs_refused',
    'Handshakes that came to nothing, by why: a wrong key, a token that is not taken.',
    ({ mesh }) => byCode(mesh.refusedProofs ?? {}),
    { labels: ['code'] },
  ),
  counter(
    'port_refused',
    'What was turned away at the port before it could say anything.',
    ({ refused }) => byCode(refused),
    {
      labels: ['code'],
    },
  ),
];

const API: readonly Metric[] = [
  counter(
    'http_requests',
    'Requests, by route and status; what fits no route is of the route none, what the client did not wait for of the status none.',
    ({ http }) => (http === null ? [] : countsAs(['method', 'route', 'status'], http.answers)),
    { labels: ['method', 'route', 'status'] },
  ),
  histogram(
    'http_request',
    'From the head of a request until its answer was sent, by route; of event streams, until they ended.',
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
    'Requests that ended in 500: a bug. The log has more.',
    ({ http }) => http?.internalErrors ?? null,
  ),
  gauge('http_under_way', 'Requests under way, event streams apart.', ({ http }) => http?.underWay() ?? null),
  gauge('http_streams', 'Event streams that are open.', ({ http }) => http?.streams() ?? null),
  gauge('http_body_bytes', 'Bodies that are being read, all together.', ({ http }) => http?.bodyBytes() ?? null, {
    unit: 'bytes',
  }),
  gauge(
    'http_unread_bytes',
    'Answers that clients have not read yet, all together.',
    ({ http }) => http?.unreadBytes() ?? null,
    {
      unit: 'bytes',
    },
  ),
];

const STORAGE: readonly Metric[] = [
  gauge(
    'storage_bytes',
    'Files of the store. They grow and never shrink; compact makes them anew.',
    (o) => o.store.diskBytes,
    {
      unit: 'bytes',
    },
  ),
  gauge('storage_free_bytes', 'Free on their file system, for this user.', (o) => o.store.diskFreeBytes, {
    unit: 'bytes',
  }),
];

/** In the order in which docs/reference/METRICS.md tells them. */
export const METRICS_BY_PART: ReadonlyMap<string, readonly Metric[]> = new Map([
  ['The node', IDENTITY],
  ['Writes and reads', WRITES],
  ['Members and links', PEERS],
  ['Keeping copies equal', SYNC],
  ['Finding each other', NETWORK],
  ['The HTTP API', API],
  ['The disk', STORAGE],
]);

export const METRICS: readonly Metric[] = [...METRICS_BY_PART.values()].flat();
