/** The times that `hearsay backups list` prints, as arguments of `--at`. */
import { afterEach, expect, test, vi } from 'vitest';
import { findBackup, listedTimes } from '../../../../bin/access/backup-at.ts';
import { parseAt } from '../../../../bin/input/times.ts';

afterEach(() => void vi.unstubAllEnvs());

const ZONES = ['UTC', 'Europe/Berlin', 'America/St_Johns', 'Australia/Lord_Howe', 'Pacific/Kiritimati'];

const backups = [
  '2024-01-15T23:30:00.500Z',
  '2024-07-15T12:00:00.000Z',
  '2024-07-15T12:00:00.400Z',
  // Both are 02:30 in Berlin.
  '2024-10-27T00:30:00.100Z',
  '2024-10-27T01:30:00.100Z',
  // The member's clock jumps ahead, and then back.
  '2224-01-01T00:00:00.100Z',
  '2024-03-31T01:00:00.100Z',
].map((id) => ({ id, file: '', member: 'ann', createdMs: Date.parse(id), bytes: 1, isIncremental: false }));

test.each(ZONES)('a time that is listed in %s selects its backup in every zone', (listedIn) => {
  vi.stubEnv('TZ', listedIn);
  const times = listedTimes(backups);
  for (const typedIn of ZONES) {
    vi.stubEnv('TZ', typedIn);
    expect(times.map((time) => findBackup(backups, parseAt(time)))).toEqual(backups);
  }
});

test('times are listed in the local zone', () => {
  vi.stubEnv('TZ', 'Europe/Berlin');
  expect(listedTimes(backups).slice(3, 5)).toEqual(['2024-10-27 02:30:00+02:00', '2024-10-27 02:30:00+01:00']);
});

test('a future time at which no backup was taken is refused', () => {
  expect(() => findBackup(backups, parseAt('2225-01-01 00:00:00+00:00'))).toThrow('future');
});
