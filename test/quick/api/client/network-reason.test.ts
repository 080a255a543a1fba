/** The reasons for failed connections, which become part of a one-line message. */
import { expect, test } from 'vitest';
import { reasonOf } from '../../../../src/platform/system/network-reason.ts';

test('the reason for a TLS alert does not end with a line break', () => {
  const cause = { code: 'ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE', message: 'SSL alert number 40\n' };
  expect(reasonOf(new TypeError('fetch failed', { cause }))).toBe('SSL alert number 40');
});

test('an unreachable host on macOS points to the Local Network permission', () => {
  const error = { code: 'EHOSTUNREACH', message: 'connect EHOSTUNREACH' };
  expect(reasonOf(error, 'darwin')).toMatch(/^connect EHOSTUNREACH; .*Local Network$/);
  expect(reasonOf(error, 'linux')).toBe('connect EHOSTUNREACH');
});
