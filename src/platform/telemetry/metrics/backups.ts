/** The metrics of the backups that a member takes by itself. */
import { gauge, type Metric } from './metric.ts';

export const BACKUPS: readonly Metric[] = [
  gauge(
    'backup_age_seconds',
    'The age of the last good backup. Absent if there is none.',
    ({ backups }) => (typeof backups?.ageMs === 'number' ? backups.ageMs / 1_000 : null),
    { unit: 'seconds' },
  ),
  gauge(
    'backup_overdue',
    '1 if there was no good backup for two intervals and a minute.',
    ({ backups }) => backups?.isOverdue ?? null,
  ),
  gauge(
    'backup_failing',
    '1 if the latest attempt has failed. `hearsay status` says why.',
    ({ backups }) => backups?.isFailing ?? null,
  ),
  gauge('backup_bytes', 'The size of the backups that can be restored.', ({ backups }) => backups?.bytes ?? null, {
    unit: 'bytes',
  }),
].map((each) => ({ ...each, isPresent: ({ backups }) => backups !== undefined }));
