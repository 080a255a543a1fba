/** The metrics of what will stop the node or its cluster unless somebody acts. */
import { gauge, type Metric } from './metric.ts';

export const WARNINGS: readonly Metric[] = [
  gauge(
    'warnings',
    'The number of warnings of each kind, up to 10. `hearsay status` shows them with their fixes.',
    ({ warnings = [] }) => warnings.map(({ kind, count }) => ({ labels: { kind }, value: count })),
    { labels: ['kind'] },
  ),
  gauge(
    'certificate_expiry_timestamp_seconds',
    "When the node's certificate or one of its issuers expires, as Unix time. Absent without TLS.",
    ({ certificateExpiresMs }) => (certificateExpiresMs === undefined ? null : certificateExpiresMs / 1_000),
    { unit: 'seconds' },
  ),
];
