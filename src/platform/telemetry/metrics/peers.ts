/**
 * The metrics of members and links. Up to `PEERS_MAX` members have series of their own.
 *
 * Their names, labels and label values are public (src/platform/telemetry/metrics.ts). A string such as
 * `verdict: alive` must equal the name under which the replica counts that event. A name that nothing counts reads as
 * 0, without an error.
 */
import type { ReplicaStatus } from '../../../core/replica/contract.ts';
import { counter, gauge, type Metric, type Read, type Sample } from './metric.ts';
import type { Observed } from './observed.ts';
import { countBy, counted, countedWith, oneOf } from './samples.ts';

/** The most members with their own series. Each adds about 15 lines. Monitor a larger cluster by its totals. */
export const PEERS_MAX = 100;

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

export const PEERS: readonly Metric[] = [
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
    'peer_switched_off',
    '1 if the member is absent because it was switched off, less than 14 days ago. 0 if it has vanished.',
    perPeer((_, node, { status }) => Number(status.freshness?.switchedOff.includes(node) === true)),
    { labels: PEER },
  ),
  gauge(
    'others_switched_off',
    '1 if some members are switched off, and all others are connected.',
    ({ status }) => status.freshness?.isRestSwitchedOff === true,
  ),
  gauge(
    'freshness',
    "1 for whether this member has every member's writes. Absent on a leaf.",
    ({ status: { freshness } }) =>
      freshness === undefined
        ? []
        : oneOf('state', ['current', 'unconfirmed', 'catching_up', 'stale'], freshness.state.replace(' ', '_')),
    { labels: ['state'] },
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
    'Time since this node last heard from the member, without the rest of a quiet link.',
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
