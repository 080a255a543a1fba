/**
 * The metrics of discovery, connection attempts and the HTTP API.
 *
 * Their names, labels and label values are public (src/platform/telemetry/metrics.ts).
 */
import { counter, gauge, histogram, type Metric } from './metric.ts';
import { byCode, countBy, countsAs, split } from './samples.ts';

export const NETWORK: readonly Metric[] = [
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

export const API: readonly Metric[] = [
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
  gauge('http_under_way', 'Requests in progress, excluding event streams.', ({ http }) => http?.inProgress() ?? null),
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
